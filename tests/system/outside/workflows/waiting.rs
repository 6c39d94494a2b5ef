//! Callers wait for a run or watch it, and cannot wake it.

use std::process::Command;

use onebox::private::prost::Message;
use onebox_service::delivery::{BatchedMessage, MessageBatch};
use onebox_service::journal::Run;
use onebox_service::message::Outbox;
use onebox_service::workflow::{Wake, WakeAction};
use onebox_service::{Address, Time};
use serde_json::json;
use test_harness::{Server, TestFolder};

use super::{Tenant, payments, serve};
use crate::api::events::Stream;
use crate::setup::client::Request;
use crate::world::assert_contains;

/// Posts bytes over HTTP/2, and returns the response with its headers.
fn post(folder: &TestFolder, url: &str, format: &str, body: &[u8]) -> String {
    std::fs::write(folder.join("body"), body).unwrap();
    let mut curl = Command::new("curl");
    curl.args([
        "-si",
        "--http2-prior-knowledge",
        "-HPrefer: wait=60",
        "--data-binary",
        "@body",
        url,
    ]);
    curl.arg(format!("-HContent-Type: application/{format}")).current_dir(folder.join(""));
    String::from_utf8_lossy(&curl.output().unwrap().stdout).into_owned()
}

fn grpc(folder: &TestFolder, node: &Server, method: &str, message: &[u8]) -> String {
    let frame = [&[0, 0, 0, 0, message.len() as u8][..], message].concat();
    post(folder, &format!("{}/payments.v1.Payments/{method}", node.url()), "grpc", &frame)
}

#[test]
fn callers_wait_for_a_run_or_watch_it() {
    let folder = TestFolder::new("workflows-waiting");
    let node = serve(payments(&[]), &folder.join("data"));
    let tenant = Tenant(&node, "default");
    let tally = || Request::post("/v1/tallies", &json!({ "account": "a", "byCalls": true }));
    assert_eq!(tenant.send(tally().keyed("first").with("Prefer", "wait=10s"))["done"], false);
    let repeated = tenant.send(tally().keyed("first").with("Prefer", "wait=60"));
    assert_eq!(repeated["response"]["value"], "3");
    let among_others =
        tally().with("Prefer", "handling=lenient, Wait = \"999999999999999999999\"; x=1");
    assert_eq!(tenant.send(among_others)["response"]["value"], "6");
    tenant.check(r#"call Tally {"account":"a","byCalls":true} --wait"#, 0, r#""value":"9""#);
    tenant.check(r#"call Remind {"after":"1s"} --wait"#, 1, "cannot wait for Remind");
    assert_contains(grpc(&folder, &node, "Tally", b"\x0a\x07by-grpc\x10\x01"), "by-grpc");

    let run = tenant.start_payout("a");
    let path = format!("/v1/payouts/{run}");
    let hurried = Request::get(&path).with("Prefer", "wait=60").with("Onebox-Timeout", "1s");
    assert_eq!(tenant.send(hurried)["done"], false);
    let mut watch = Stream::open(node.address(), &path, "");
    assert_eq!(watch.next().1["done"], false);
    tenant.check(&format!("workflows cancel {run}"), 0, "accepted");
    assert_eq!(watch.next().1["refusal"], "ABORTED");
    tenant.check(&format!(r#"call GetPayout {{"run":{run}}} --wait"#), 1, "was cancelled");
}

#[test]
fn the_bytes_of_a_client_are_never_a_wake() {
    let folder = TestFolder::new("workflows-wakes");
    let node = serve(payments(&[]), &folder.join("data"));
    let tenant = Tenant(&node, "default");
    let (id, workflow) = (tenant.start_payout("a"), "payments.v1.PayoutRequest".to_owned());
    let run: Run = Run { id: id.parse().unwrap(), workflow, ..Run::default() };
    let request = Wake::timer(&run, WakeAction::Cancel, Time(0)).request.unwrap();
    assert_contains(grpc(&folder, &node, "Payout", &request.value), "grpc-status: 3");
    let batch = MessageBatch {
        from: Address::new("payments", "default"),
        outbox: Outbox { to: Address::new("payments", "default"), sent: 1, ..Outbox::default() },
        messages: vec![BatchedMessage { request, ..BatchedMessage::default() }],
    };
    let route = format!("{}/onebox/v1/messages:receive", node.url());
    let response = post(&folder, &route, "protobuf", &batch.encode_to_vec());
    assert_contains(response, "reserved for workflows");
    let plain = MessageBatch { messages: vec![BatchedMessage::default()], ..batch };
    assert_contains(post(&folder, &route, "protobuf", &plain.encode_to_vec()), "to itself");
    tenant.approve(&id);
    tenant.ends_with(&id, "");
}
