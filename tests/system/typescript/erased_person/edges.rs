//! Personal values over gRPC, in incoming webhooks, with `prepare`, and in a mirror in PostgreSQL.

use std::io::Read;
use std::process::{Command, Stdio};

use serde_json::json;
use test_harness::{Server, await_condition};

use super::club::{ANN, BOB, Club, PLAN, call, get, send, serve};
use super::outputs::Outputs;
use super::record_meeting;
use crate::capabilities::erasure::all_files;
use crate::copies::mirror::test_server::TestServer;
use crate::setup::client::Request;
use crate::turn;
use crate::typescript::run;
use crate::world::assert_contains;

const SENDERS: &str = r#"[{ method = "Rename", secrets = "test", tenant = "acme" }]"#;
const MEMBERS: [(&str, &str); 2] = [("ann", ANN), ("bob", BOB)];

#[test]
#[ignore = "needs esbuild, tsc and PostgreSQL; run tests/all"]
fn grpc_webhooks_prepared_calls_and_postgres_follow_an_erasure() {
    let _turn = turn();
    let club = &Club::new("erased-person-edges");
    let archive = &club.archive();
    let node = club.start(&[("ONEBOX_ARCHIVE", archive), ("ONEBOX_ARCHIVE_INTERVAL_MS", "50")]);
    let mut gateway = club.command(None, &format!("gateway --peers {}", node.peer_address()));
    gateway.env("ONEBOX_GATEWAY_WEBHOOKS", SENDERS);
    let gateway = &serve(gateway);
    let postgres = &TestServer::start("erased-person", None);
    let mirror = format!("mirror --to {} --at data", postgres.url());
    let mirror = Server::launch(club.command(Some("own"), &mirror));
    record_meeting(&node);

    // The second round consists of retries.
    outputs(club, gateway).check(true);
    await_postgres(postgres, true);
    club.run("backup --to backup --at data");
    club.erase("ann");
    outputs(club, gateway).check(false);
    await_postgres(postgres, false);
    // The sender of a webhook could not react to a refusal, so only the value is dropped.
    rename(club, gateway, "late", ("ann", ANN)).unwrap();
    assert_eq!(call(gateway, print_badge("ann"))["text"], "Dear ");

    // The header of an envelope would exempt a request from its sealing.
    let with_header = [b"\x92\xa4\x09\x00".to_vec(), texts(&["cy", "Cyril-Vogt"])].concat();
    assert_contains(grpc(club, gateway, "Join", &with_header, Some("cy")), "Cyril-Vogt");

    club.run(&format!("backup --to {archive} --at data"));
    assert_contains(club.run(&format!("archive verify --from {archive}")), "is correct");
    let replayed = club.run(&format!("replay --from {archive}"));
    let printed = [replayed, node.log(), gateway.log(), mirror.log()].concat();
    assert!(!printed.contains(ANN), "{printed}");
    node.stop();
    club.run("restore --from backup --data restored");
    let mut restored = club.command(Some("keys"), "serve --data restored");
    restored.env("ONEBOX_GATEWAY_WEBHOOKS", SENDERS);
    outputs(club, &serve(restored)).check(false);
    for place in ["data", "archive", "backup"] {
        let content = all_files(&club.project.path(place));
        assert!(content.contains(PLAN), "{place}");
        assert!(![ANN, BOB, "Cyril-Vogt"].iter().any(|it| content.contains(it)), "{place}");
    }
}

fn outputs(club: &Club, server: &Server) -> Outputs {
    let mut outputs = Outputs::default();
    for (id, name) in MEMBERS {
        outputs.add("gRPC write", grpc(club, server, "Join", &texts(&[id, name, PLAN]), Some(id)));
        let twin = format!("twin-of-{id}");
        outputs
            .add("gRPC refusal", grpc(club, server, "Join", &texts(&[&twin, name]), Some(&twin)));
        outputs.add("gRPC read", grpc(club, server, "GetMember", &texts(&[id]), None));
        outputs.add("webhook", rename(club, server, id, (id, name)).unwrap());
        outputs.add("prepared", send(server, print_badge(id)));
        outputs.add("prepared retry", call(server, print_badge(id).keyed(format!("badge-{id}"))));
    }
    outputs.add("gRPC events", stream_until_bob(club, server));
    outputs.add("events", get(server, "/onebox/v1/events"));
    outputs
}

fn print_badge(id: &str) -> Request {
    Request::post("/v1/badges", &json!({ "id": id }))
}

/// Sends a webhook that also has the name in an undeclared member.
fn rename(
    club: &Club,
    server: &Server,
    webhook: &str,
    (member, name): (&str, &str),
) -> Result<String, String> {
    let body = json!({ "id": webhook, "member": member, "name": name, "undeclared": name });
    let options = format!("--secret test --tenant acme --at http://{}", server.address());
    run(&mut club.command(None, &format!("webhook send Rename {body} {options}")))
}

/// Waits until both a text column and a JSON column have Ann's name or not.
fn await_postgres(server: &TestServer, shows_ann: bool) {
    let mut outputs = Outputs::default();
    for table in ["members", "meetings"] {
        let rows = || server.query(&format!("SELECT * FROM club.{table}"));
        await_condition("the mirror is current", || {
            rows().is_ok_and(|it| it.contains(BOB) && it.contains(ANN) == shows_ann)
        });
        outputs.add(table, rows().unwrap());
    }
    outputs.check(shows_ann);
}

/// Encodes a message whose first fields are these short strings.
fn texts(fields: &[&str]) -> Vec<u8> {
    let mut message = Vec::new();
    for (number, text) in (1_u8..).zip(fields) {
        message.extend([number * 8 + 2, text.len() as u8]);
        message.extend(text.bytes());
    }
    message
}

fn curl(club: &Club, server: &Server, method: &str, message: &[u8]) -> Command {
    let frame = [&[0, 0, 0, 0, message.len() as u8][..], message].concat();
    std::fs::write(club.project.path("frame"), frame).unwrap();
    let mut curl = Command::new("curl");
    curl.args(["-siN", "--http2-prior-knowledge", "--max-time", "60", "--data-binary", "@frame"]);
    curl.args(["-HContent-Type: application/grpc", "-HOnebox-Tenant: acme"]);
    curl.arg(format!("http://{}/{method}", server.address())).current_dir(club.project.path(""));
    curl
}

/// Returns a response, or the refusal of a name, with its headers.
fn grpc(club: &Club, server: &Server, method: &str, message: &[u8], key: Option<&str>) -> String {
    let mut curl = curl(club, server, &format!("club.v1.Club/{method}"), message);
    curl.args(key.map(|key| format!("-HIdempotency-Key: {key}")));
    let shown = String::from_utf8_lossy(&curl.output().unwrap().stdout).into_owned();
    // curl can omit the trailer of a success, whose frame begins with zeros.
    assert!(shown.contains("\r\n\r\n\0\0") || shown.contains("grpc-status: 6"), "{shown}");
    shown
}

/// Ann's events precede Bob's.
fn stream_until_bob(club: &Club, server: &Server) -> String {
    let mut curl = curl(club, server, "onebox.v1.Events/Stream", &texts(&["", "Joined"]));
    let mut curl = curl.stdout(Stdio::piped()).spawn().unwrap();
    let mut output = curl.stdout.take().unwrap();
    let mut shown = Vec::new();
    let mut byte = [0];
    while !shown.ends_with(BOB.as_bytes()) && output.read_exact(&mut byte).is_ok() {
        shown.extend(byte);
    }
    curl.kill().unwrap();
    curl.wait().unwrap();
    String::from_utf8_lossy(&shown).into_owned()
}
