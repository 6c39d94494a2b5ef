//! Options of methods that the generic server interprets, or cannot support.

use serde_json::json;

use super::Project;
use super::pushes::PROTO;
use super::staging::add;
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
