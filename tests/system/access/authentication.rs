//! API keys: what they allow, and that they survive a restart and can be revoked. TLS for clients.

use std::path::Path;
use std::process::Command;

use serde_json::json;
use test_harness::{Server, TestFolder, await_condition, succeed};

use crate::api::headers::{outcome_of, request_id};
use crate::setup::client::{Connection, Request, text};
use crate::setup::server::{InventoryServer, command};
use crate::turn;

fn keys(data: &Path, arguments: &[&str]) -> String {
    output_of(command(&[]).arg("keys").args(arguments).arg("--at").arg(data))
}

pub(crate) fn output_of(command: &mut Command) -> String {
    succeed(command).trim().to_owned()
}

#[test]
fn api_keys_decide_what_a_client_may_do() {
    let _turn = turn();
    let folder = TestFolder::new("authentication");
    let data = folder.join("data");
    let keys = |arguments: &[&str]| keys(&data, arguments);
    let settings = [("ONEBOX_GATEWAY_AUTHENTICATION", "required")];
    let server = Server::start(&data, &settings);
    let mut connection = server.connect();
    let add = |sku: &str| Request::post("/v1/products", &json!({ "skus": [sku] }));
    let status_of = |connection: &mut Connection, request: Request, token: &str| {
        connection.request(&request.with("Authorization", format!("Bearer {token}"))).status
    };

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
    assert_eq!(status_of(&mut connection, Request::get("/onebox/v1/usage"), &clerk), 403);
    let lift_quota = Request::post("/onebox/v1/quotas", &json!({ "reset": true }));
    assert_eq!(status_of(&mut connection, lift_quota, &clerk), 403);
    assert_eq!(status_of(&mut connection, Request::get("/metrics"), &clerk), 403);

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

/// Returns the role that a route requires: empty for any token of the tenant, and `None` if the
/// route is public. A new route of the platform requires `admin` until it is listed here.
fn required_role(path: &str) -> Option<&'static str> {
    let begins = |prefixes: &[&str]| prefixes.iter().any(|prefix| path.starts_with(prefix));
    match path {
        "/" | "/docs" | "/openapi.json" => None,
        "/onebox/v1/login" => None,
        _ if begins(&["/console", "/docs/"]) => None,
        _ if begins(&["/health/", "/web"]) => None,
        _ if begins(&["/v1/", "/inventory.", "/onebox/v1/requests/"]) => Some(""),
        "/onebox/v1/watches" | "/onebox/v1/calls" | "/onebox.v1.Calls/Stream" => Some(""),
        _ if begins(&["/onebox/v1/specs", "/onebox.spec."]) => Some(""),
        _ if begins(&["/onebox/v1/events", "/onebox.v1.Events/"]) => Some("events"),
        _ if path.ends_with(":pull") || path.ends_with(":ack") => Some("events"),
        "/onebox/v1/messages:receive" => Some("service:a"),
        _ => Some("admin"),
    }
}

/// Returns the routes that `GET /` lists, and the others. `GRPC` is the verb of gRPC methods.
fn all_routes(server: &Server) -> Vec<String> {
    let index = server.connect().succeed(&Request::get("/"));
    let items = |list: &serde_json::Value| list.as_array().expect("it is a list").clone();
    let mut routes = items(&index["platform"]);
    for method in items(&index["methods"]) {
        routes.extend(items(&method["routes"]));
        routes.push(format!("GRPC {}", text(&method["grpc"])).into());
    }
    let others = [
        "GET /metrics",
        "GRPC /onebox.v1.Calls/Stream",
        "GRPC /onebox.v1.Events/Stream",
        "GRPC /onebox.spec.v1.SpecService/About",
        "GRPC /onebox.spec.v1.SpecService/Run",
    ];
    routes.iter().map(text).chain(others).map(str::to_owned).collect()
}

/// Checks that a route of the tenant `default` denies a token, with status 401 or 403.
fn check_denial(server: &Server, verb: &str, path: &str, token: Option<&str>, status: u16) {
    // A batch of messages from the tenant `sender` of the service `a`.
    let batch = *b"\n\x0b\n\x01a\x12\x06sender";
    let mut request =
        Request::post_text(path.replace(['{', '}'], ""), batch).with("Onebox-Tenant", "default");
    request.headers.extend(token.map(|token| ("Authorization", format!("Bearer {token}"))));
    if let Some(method) =
        ["GET", "POST", "PUT", "PATCH", "DELETE"].into_iter().find(|it| *it == verb)
    {
        for accept in ["application/json", "text/event-stream"] {
            let request = Request { method, ..request.clone() }.with("Accept", accept);
            assert_eq!(server.connect().request(&request).status, status, "{request:?}");
        }
        return;
    }
    let mut curl = Command::new("curl");
    curl.args(["-si", "--http2-prior-knowledge", "-XPOST", "-HContent-Type: application/grpc"]);
    curl.args(request.headers[1..].iter().map(|(name, value)| format!("-H{name}: {value}")));
    let response = output_of(curl.arg(format!("http://{}{path}", server.address())));
    let expected = if status == 401 { "grpc-status: 16" } else { "grpc-status: 7" };
    assert!(response.contains(expected), "{request:?}: {response}");
}

#[test]
fn every_route_denies_callers_without_permission() {
    let _turn = turn();
    let folder = TestFolder::new("denials");
    let data = folder.join("data");
    let mut serve = command(&[("ONEBOX_GATEWAY_AUTHENTICATION", "required")]);
    serve.args(["serve", "--specs", "--listen", "127.0.0.1:0", "--data"]).arg(&data);
    let server = Server::run(serve).until_ready();
    let key = |tenant: &[&str], lacking: &str| {
        let roles = ["admin", "events", "service:a"].into_iter().filter(|role| *role != lacking);
        let roles: Vec<&str> = roles.flat_map(|role| ["--role", role]).collect();
        keys(&data, &[&["create", "caller"], tenant, &roles].concat())
    };
    let lacking = ["admin", "events", "service:a"].map(|role| (role, key(&[], role)));
    let [other, own] = ["sender", "default"].map(|tenant| key(&["--tenant", tenant], ""));
    let read = Request::get("/v1/locations/0").with("Authorization", format!("Bearer {own}"));
    await_condition("the node has all keys", || server.connect().request(&read).status == 200);

    for route in all_routes(&server) {
        let (verb, path) = route.split_once(' ').expect("a route has a verb");
        let Some(role) = required_role(path) else { continue };
        check_denial(&server, verb, path, None, 401);
        check_denial(&server, verb, path, Some(&format!("{own}0")), 401);
        check_denial(&server, verb, path, Some(&other), 403);
        if let Some((_, key)) = lacking.iter().find(|(lacking, _)| *lacking == role) {
            check_denial(&server, verb, path, Some(key), 403);
        }
        if ["admin", "service:a"].contains(&role) {
            check_denial(&server, verb, path, Some(&own), 403);
        }
    }
    server.stop();
}

#[test]
fn a_node_refuses_clear_text_beyond_loopback() {
    let folder = TestFolder::new("clear-text");
    // No machine has this address (RFC 5737), so a node without the check fails with another error.
    for (allowed, is_refused) in [("false", true), ("true", false)] {
        let settings = [("ONEBOX_GATEWAY_CLEAR_TEXT", allowed)];
        let (code, log) = Server::spawn(&folder.join("data"), "203.0.113.1:0", &settings).exit();
        assert_eq!((code, log.contains("in clear text")), (Some(1), is_refused), "{log}");
    }
}

#[test]
fn commands_reach_a_node_with_tls() {
    let folder = TestFolder::new("command-tls");
    let [(_, authority), (_, certificate), (_, key)] =
        crate::cluster::membership::certificates(&folder, 1).remove(0);
    let tls = [("ONEBOX_GATEWAY_TLS_CERTIFICATE", &*certificate), ("ONEBOX_GATEWAY_TLS_KEY", &key)];
    let server = Server::serve(command(&tls), folder.join("data"));
    let run = |settings: &[(&str, &str)], scheme: &str, words: &[&str]| {
        let at = format!("--at={scheme}{}", server.address());
        output_of(command(settings).env("SSL_CERT_FILE", &authority).args(words).arg(at))
    };
    run(&[], "https://", &["call", "AddProducts", r#"{"skus": ["GPU"]}"#]);
    assert!(run(&tls, "", &["events"]).contains("GPU"));
    assert!(server.connect().send(&Request::get("/health/live")).is_err(), "clear text works");
    server.stop();
}
