//! Options of methods that the generic server interprets, or cannot support.

use serde_json::json;

use super::pushes::PROTO;
use super::staging::add;
use super::{Project, check_error};
use crate::setup::client::Request;

#[test]
#[ignore = "needs esbuild; run tests/all"]
fn a_hidden_field_stays_unset() {
    let project = Project::of("services/starter", "hidden-field");
    let method = r#"message GetItemRequest { uint64 id = 1; }
    service Starter {
      rpc GetItem(GetItemRequest) returns (Item) {
        option (google.api.http) = { get: "/v1/items/{id}" };
        option (onebox.method) = { get: { table: "items" fields: "id" hidden: "name" } };
      }"#;
    project.edit(PROTO, "service Starter {", method);
    let server = project.serve(&[], &[]);
    server.connect().succeed(&add("Apple"));
    let item = server.connect().succeed(&Request::get("/v1/items/1"));
    assert_eq!(item, json!({ "id": "1", "name": "" }));
}

#[test]
#[ignore = "needs esbuild; run tests/all"]
fn the_option_function_is_reported_and_a_module_is_refused() {
    let project = Project::of("services/starter", "function-option");
    project.edit(PROTO, "read_only: true", "read_only: true function: { has_builtin: true }");
    let proto = std::fs::read_to_string(project.path(PROTO)).unwrap();
    let line = proto.lines().position(|it| it.contains("has_builtin")).unwrap() + 1;
    let server = project.serve(&[], &[]);
    let log = server.log();
    assert!(log.contains(&format!("{PROTO}:{line}: only a Rust service runs")), "{log}");
    project.write("empty.wasm", "\0asm\x01\0\0\0");
    check_error(project.run_at(&server, "function push empty.wasm"), "needs a service in Rust");
}
