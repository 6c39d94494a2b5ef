//! A `google.protobuf.Struct` on its way through requests, events, rows, SQL, exports and clients.

use std::process::Command;

use serde_json::{Value, json};
use test_harness::{Server, TestFolder};

use super::webhooks::{assert_rejected, notice, signed, start, verb};
use crate::setup::client::Request;

fn with_dispute(folder: &TestFolder) -> Server {
    let server = start(folder, &[]);
    server.connect().succeed(&signed(&notice("evt_1", "created")));
    server
}

fn annotate(metadata: &str) -> Request {
    Request::post_text("/v1/disputes/dp_1:annotate", format!(r#"{{"metadata": {metadata}}}"#))
}

#[test]
fn a_struct_is_canonical_and_bounded() {
    let folder = TestFolder::new("struct-limits");
    let server = with_dispute(&folder);
    let first = server.connect().succeed(&annotate(r#"{"b": 1.0, "a": 2}"#).keyed("1"));
    assert_eq!(first["metadata"].to_string(), r#"{"a":2,"b":1}"#);
    assert!(server.connect().request(&annotate(r#"{"a": 2, "b": 1}"#).keyed("1")).repeated());
    let nested = |levels| format!("{}1{}", r#"{"a":"#.repeat(levels), "}".repeat(levels));
    server.connect().succeed(&annotate(&nested(16)));
    for (metadata, words) in [
        (&nested(17)[..], "field metadata: a Struct can have at most 16 levels"),
        (r#"{"a": 9007199254740993}"#, "send it in quotes"),
        (r#"{"a": 1, "a": 2}"#, "a key twice"),
        ("[]", "expected an object"),
    ] {
        assert_rejected(&server, &annotate(metadata), 400, words);
    }
    server.kill();
    let row = start(&folder, &[]).connect().succeed(&Request::get("/v1/disputes/dp_1"));
    assert_eq!(row["metadata"].to_string(), nested(16));
}

#[test]
fn a_struct_is_plain_json_for_all_readers() {
    let folder = TestFolder::new("struct-readers");
    let server = with_dispute(&folder);
    let metadata = json!({ "snake_case": "Größe", "": [null, 17, 0.5, false, "", {}, []] });
    let path = |name: &str| folder.join(name).display().to_string();
    verb(&server, &["client", "python", "--out", &path("")]).unwrap();
    let program = "import json, sys, payments\n\
                   client, sent = payments.PaymentsClient(sys.argv[1]), json.loads(sys.argv[2])\n\
                   assert client.annotate_dispute(id='dp_1', metadata=sent).metadata == sent\n\
                   assert not hasattr(client, 'receive_dispute')";
    let words = ["-c", program, &server.url(), &metadata.to_string()];
    let ran = Command::new("python3").args(words).current_dir(path("")).output().unwrap();
    assert!(ran.status.success(), "{ran:?}");

    let events = server.connect().succeed(&Request::get("/onebox/v1/events"));
    assert_eq!(events["events"][1]["data"]["metadata"], metadata, "{events}");
    let api = server.connect().succeed(&Request::get("/openapi.json"));
    assert_eq!(api["components"]["schemas"]["Dispute"]["properties"]["metadata"]["type"], "object");
    let selected = verb(&server, &["sql", "SELECT metadata ->> 'snake_case' FROM disputes"]);
    assert!(selected.unwrap().contains("Größe"));
    verb(&server, &["export", "--out", &path("export.db"), "--at", &path("data")]).unwrap();
    let export = rusqlite::Connection::open(path("export.db")).unwrap();
    let cell = export.query_row("SELECT metadata FROM disputes", [], |it| it.get::<_, String>(0));
    assert_eq!(serde_json::from_str::<Value>(&cell.unwrap()).unwrap(), metadata);
}
