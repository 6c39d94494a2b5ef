//! Runs and webhooks through a gateway node that requires tokens.

use std::thread;

use onebox_harness::output;
use serde_json::json;
use test_harness::{Server, TestFolder, await_condition, exits_with};

use super::{Tenant, payments, verb};
use crate::api::events::Stream;
use crate::outside::webhooks::{notice, signed};
use crate::setup::client::{Request, text};

#[test]
fn a_gateway_node_shows_a_run_only_to_its_caller_and_verifies_webhooks() {
    let folder = TestFolder::new("workflows-gateway");
    let command = payments(&[("ONEBOX_PEER_LISTEN", "127.0.0.1:0"), ("ONEBOX_PARTITIONS", "2")]);
    let node = Server::try_serve(command, folder.join("data"));
    let peer = node.peer_address().to_string();
    let admin =
        |line: &str| output(payments(&[]).args(line.split(' ')).args(["--at", &peer])).unwrap();
    admin("cluster init");
    node.await_ready();
    Tenant(&node, "acme").create_in(1);
    let [ann, bob] = ["ann", "bob"]
        .map(|name| format!("Bearer {}", admin(&format!("keys create {name} --tenant acme"))));
    let command = payments(&[
        ("ONEBOX_GATEWAY_AUTHENTICATION", "required"),
        ("ONEBOX_GATEWAY_WEBHOOKS", r#"[{ method = "ReceiveDispute", secrets = "whsec_new" }]"#),
    ]);
    let gateway = Server::gateway(command, &node);
    let send = |token: &str, request: Request| {
        gateway.connect().request(&request.with("Authorization", token))
    };
    await_condition("the gateway node has the keys", || {
        gateway.is_ready() && send(&bob, Request::get("/v1/counters/held")).status == 404
    });

    let start = || Request::post("/v1/payouts", &json!({ "account": "a" })).keyed("first");
    let path = format!("/v1/payouts/{}", text(&send(&ann, start()).json()["run"]));
    let wait = |token: &str, request: Request| send(token, request.with("Prefer", "wait=60"));
    let check_hidden = || {
        assert_eq!(wait(&bob, Request::get(&path)).status, 404);
        assert_eq!(send(&bob, Request::get(&path).with("Accept", "text/event-stream")).status, 404);
        assert_eq!(wait(&bob, start()).status, 409);
        assert_eq!(send(&bob, Request::get("/onebox/v1/events")).status, 403);
        assert_eq!(gateway.connect().request(&Request::get(&path)).status, 401);
    };
    let mut watch = Stream::open(gateway.address(), &path, &format!("Authorization: {ann}\r\n"));
    assert_eq!(watch.next().1["done"], false);
    thread::scope(|scope| {
        scope.spawn(|| assert_eq!(wait(&ann, start()).json()["response"]["value"], "1"));
        check_hidden();
        exits_with(0, &mut verb(&node, "tenant move acme --to-partition 0"));
        assert_eq!(send(&bob, Request::post(format!("{path}:approve"), &json!({}))).status, 200);
    });
    assert_eq!(watch.next().1["response"]["value"], "1");
    check_hidden();

    let body = notice("evt_1", "created");
    let unsigned = Request::post("/webhooks/disputes", &body).with("Authorization", &ann);
    assert_eq!(gateway.connect().request(&unsigned).status, 401);
    for is_repeated in [false, true] {
        let reply = gateway.connect().request(&signed(&body));
        assert_eq!((reply.status, reply.repeated()), (200, is_repeated));
    }
    assert_eq!(node.connect().succeed(&Request::get("/v1/disputes/dp_1"))["notices"], 1);
}
