//! The operations of the admin API's contract, and the addresses at which verbs reach them.

use onebox_admin::{Declaration, OPERATIONS, RunsOn};
use serde_json::{Value, json};
use test_harness::{Server, TestFolder};

use crate::copies::backup::run;
use crate::setup::client::{Request, text};
use crate::setup::server::{InventoryServer, command};

fn cluster(data: &str, settings: &[(&str, &str)]) -> Server {
    let node = Server::spawn(
        data.as_ref(),
        "127.0.0.1:0",
        &[settings, &[("ONEBOX_PEER_LISTEN", "127.0.0.1:0")]].concat(),
    );
    node.create_cluster(command(&[]));
    node.until_ready()
}

/// Returns the code of a request that has only the field that selects the operation.
fn code_of(server: &Server, operation: &Declaration) -> String {
    let Declaration { path, selected_by, .. } = *operation;
    let request = match (operation.is_command(), selected_by) {
        (true, "") => Request::post(path, &json!({})),
        (true, field) => Request::post(path, &json!({ field: "1" })),
        (false, "") => Request::get(path),
        (false, field) => Request::get(format!("{path}?{field}=1")),
    };
    let body: Value = serde_json::from_slice(&server.connect().request(&request).body).unwrap();
    body["code"].as_str().unwrap_or("OK").to_owned()
}

#[test]
fn each_operation_has_a_handler_and_passes_a_gateway_node() {
    let folder = TestFolder::new("operations");
    let node = cluster(folder.join("data").to_str().unwrap(), &[]);
    let gateway = Server::gateway(command(&[]), &node).until_ready();
    for operation in OPERATIONS.iter().filter(|it| it.admin_name().is_some()) {
        let (name, code) = (operation.name, &code_of(&node, operation)[..]);
        let is_common = ["OK", "INVALID_ARGUMENT", "UNAVAILABLE"].contains(&code);
        assert!(is_common || operation.refusals.contains(&code), "{name}: {code}");
        let is_local = operation.runs_on == RunsOn::ThisNode && name != "RelayPacket";
        let expected = if is_local { "NOT_FOUND" } else { code };
        assert_eq!(code_of(&gateway, operation), expected, "{name}");
    }
}

#[test]
fn a_route_and_its_verb_have_the_same_json() {
    let folder = TestFolder::new("route-and-verb");
    let data = folder.join("data");
    let node = Server::start(&data, &[]);
    let (mut client, path) = (node.connect(), "/onebox/v1/admin/keys");
    let new = json!({ "name": "shop", "tenants": "a,b", "roles": "clerk", "days": "2" });
    assert_ne!(text(&client.succeed(&Request::post(path, &new))["token"]), "");
    // Without its tenants, the key would be valid for all.
    let misspelled = json!({ "name": "shop", "tenant": "a" });
    assert_eq!(client.request(&Request::post(path, &misspelled)).status, 400);
    let with_header = Request::post(path, &json!({ "name": "shop" })).with("Onebox-Tenant", "a");
    assert_eq!(client.request(&with_header).status, 400);
    let listed = client.succeed(&Request::get(path));
    assert_eq!(listed["keys"][0]["tenants"], json!(["a", "b"]));
    let printed = run(&["keys", "list", "--json", "--at", data.to_str().unwrap()]).unwrap();
    assert_eq!(printed.parse::<Value>().unwrap(), listed);
}

#[test]
fn a_node_that_ignores_tokens_takes_keys_and_pauses_only_from_a_gateway_node() {
    let folder = TestFolder::new("no-tokens");
    let node = cluster(
        folder.join("data").to_str().unwrap(),
        &[("ONEBOX_GATEWAY_AUTHENTICATION", "none")],
    );
    let gateway = Server::gateway(command(&[]), &node).until_ready();
    for (name, body) in [("keys", json!({ "name": "shop" })), ("pause", json!({}))] {
        let request = Request::post(format!("/onebox/v1/admin/{name}"), &body);
        assert_eq!(node.connect().request(&request).status, 403, "{name}");
        gateway.connect().succeed(&request);
    }
}

#[test]
fn each_kind_of_verb_accepts_each_address() {
    let folder = TestFolder::new("addresses");
    let data = folder.join("data").display().to_string();
    let node = cluster(&data, &[]);
    let clients = node.address();
    for at in
        [format!("http://{clients}"), clients.to_string(), node.peer_address().to_string(), data]
    {
        let verbs = [
            ("cluster status", "leader"),
            ("timers", ""),
            ("tenant list", "default"),
            ("subscription list", "none"),
            ("sql .tables", "products"),
            ("call ListLocations", "locations"),
            ("trace", ""),
        ];
        for (verb, expected) in verbs {
            let output = run(&Vec::from_iter(verb.split(' ').chain(["--at", &at])));
            assert!(
                output.as_ref().is_ok_and(|it| it.contains(expected)),
                "{verb} at {at}: {output:?}"
            );
        }
    }
}

#[test]
fn a_tenant_or_an_option_without_an_effect_is_refused() {
    let folder = TestFolder::new("ignored-input");
    let node = Server::start(&folder.join("data"), &[]);
    let post = |path: &str, body: Value| Request::post(format!("/onebox/v1/{path}"), &body);
    node.connect().succeed(&post("tenants", json!({ "name": "trial" })));
    let quota = post("quotas", json!({ "quota": { "bytes": 100 } }));
    for (request, words) in [
        (quota.with("Onebox-Tenant", "trial"), "the field tenant"),
        (Request::get("/onebox/v1/admin/rows?table=products&tenant=trial"), "Onebox-Tenant"),
        (Request::get("/onebox/v1/admin/changes?key=01"), "its table"),
        (post("consumers/in:discard", json!({ "offset": 7 })), "unknown field offset"),
        (Request::get("/onebox/v1/admin/rows?table=products&limit=1"), "unknown field limit"),
        (Request::get("/onebox/v1/usage").with("Onebox-Tenant", "trial"), "does not restrict"),
        (post("admin/keys", json!({ "name": "a" })).keyed("k"), "Idempotency-Key"),
    ] {
        let reply = node.connect().request(&request);
        assert!(reply.status == 400 && text(&reply.json()["detail"]).contains(words), "{reply}");
    }
    let url = node.url();
    let verb = |line: &str| run(&Vec::from_iter(line.split(' ').chain(["--at", url.as_str()])));
    for (line, words) in [
        ("tenant quota --all --bytes 100 --tenant trial", "--tenant does not"),
        ("tenant rebalance --yes --tenant trial", "--tenant does not"),
        ("tenant erase trial --yes --tenant other", "--tenant does not"),
        ("function list --tenant trial", "--tenant does not"),
        ("imports --json forget a", "remove --json"),
        ("messages --json return --missing", "remove --json"),
        ("sql .tables --separator ;", "--separator has no effect"),
        ("repair --list --allow-other-values", "--allow-other-values has no effect"),
    ] {
        let error = verb(line).unwrap_err();
        assert!(error.contains(words), "{line}: {error}");
    }
    let data = folder.join("data").display().to_string();
    for words in [
        &["spec", "--text", "--plain"][..],
        &["spec", "--markdown", "--jobs", "1"],
        &["timers", "--token", "unused", "--at", data.as_str()],
    ] {
        assert!(run(words).unwrap_err().contains("has no effect"), "{words:?}");
    }
    verb("sql .tables --tenant trial").unwrap();
    assert!(!verb("tenant quota trial --tenant trial").unwrap().contains("bytes: 100\n"));
}
