//! API keys: what they allow, and that they survive a restart and can be revoked.

use serde_json::json;

use crate::client::{Connection, Request};
use crate::headers::{outcome_of, request_id};
use crate::server::{Server, await_condition, command};
use crate::test_folder::TestFolder;
use crate::turn;

#[test]
fn api_keys_decide_what_a_client_may_do() {
    let _turn = turn();
    let folder = TestFolder::new("authentication");
    let data = folder.join("data");
    let keys = |arguments: &[&str]| {
        let output = command(&[]).arg("keys").args(arguments).arg("--at").arg(&data).output();
        let output = output.expect("the command can be started");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).expect("the output is text").trim().to_owned()
    };
    let settings = [("ONEBOX_GATEWAY_AUTHENTICATION", "required")];
    let mut serve = command(&settings);
    serve.args(["serve", "--specs", "--listen", "127.0.0.1:0", "--data"]).arg(&data);
    let server = Server::run_until_it_listens(serve);
    let mut connection = server.connect();
    let add = |sku: &str| Request::post("/v1/products", &json!({ "skus": [sku] }));
    let status_of = |connection: &mut Connection, request: Request, token: &str| {
        connection.request(&request.with("Authorization", format!("Bearer {token}"))).status
    };

    let run_specs = Request::post("/onebox/v1/specs:run", &json!({}));
    for request in
        [add("a"), Request::get("/v1/locations/0"), Request::get("/onebox/v1/specs"), run_specs]
    {
        let without_token = connection.request(&request);
        assert_eq!(without_token.status, 401, "{request:?}: {without_token}");
    }
    // Until the node is ready, it may not know all keys, and asks the client to try again.
    await_condition("the node rejects an unknown key", || {
        status_of(&mut server.connect(), add("a"), "ob_1_2") == 401
    });

    let clerk = keys(&["create", "shop", "--tenant", "default", "--role", "clerk"]);
    await_condition("the node knows the key", || {
        status_of(&mut server.connect(), add("a"), &clerk) == 200
    });
    let by_clerk = connection.request(&add("b").with("Authorization", format!("Bearer {clerk}")));
    let outcome = outcome_of(request_id(&by_clerk));
    assert_eq!(status_of(&mut connection, outcome.clone(), &clerk), 200);
    let other_tenant = add("b").with("Onebox-Tenant", "acme");
    assert_eq!(status_of(&mut connection, other_tenant, &clerk), 403);
    let new_tenant = || Request::post("/onebox/v1/tenants", &json!({ "name": "acme" }));
    assert_eq!(status_of(&mut connection, new_tenant(), &clerk), 403);
    assert_eq!(status_of(&mut connection, Request::get("/metrics"), &clerk), 403);
    let routes = server.connect().succeed(&Request::get("/"))["platform"].take();
    let routes = routes.as_array().expect("the index lists routes").iter().map(crate::client::text);
    let words = ["subscriptions", "messages", "events", "outboxes", "sources"];
    for route in routes.filter(|route| words.iter().any(|word| route.contains(word))) {
        let (verb, path) = route.split_once(' ').expect("a route has a verb");
        let method = ["GET", "PUT", "DELETE"].into_iter().find(|it| *it == verb).unwrap_or("POST");
        // A batch of messages from the tenant `default` of the service `a`.
        let post =
            Request::post_text(path.replace("{name}", "x"), *b"\n\x0c\n\x01a\x12\x07default");
        let request = Request { method, ..post };
        assert_eq!(server.connect().request(&request).status, 401, "{route}");
        assert_eq!(status_of(&mut server.connect(), request, &clerk), 403, "{route}");
    }

    let admin = keys(&["create", "operator", "--role", "admin", "--days", "1"]);
    await_condition("the node knows the key", || {
        status_of(&mut server.connect(), Request::get("/metrics"), &admin) == 200
    });
    assert_eq!(status_of(&mut connection, new_tenant(), &admin), 201);
    assert_eq!(status_of(&mut connection, outcome, &admin), 404, "another caller sent the request");
    server.stop();

    let server = Server::start(&data, &settings);
    await_condition("the node knows the key after a restart", || {
        status_of(&mut server.connect(), add("c"), &clerk) == 200
    });
    let list = keys(&["list"]);
    assert!(!list.contains(&clerk) && list.contains("operator"), "{list}");
    let shop = list.lines().find(|line| line.contains("shop")).expect("the key is listed");
    keys(&["revoke", shop.split(' ').next().expect("a line begins with the id")]);
    await_condition("the node rejects the key", || {
        status_of(&mut server.connect(), add("d"), &clerk) == 401
    });
    server.stop();
}
