//! Requests as standard HTTP and gRPC libraries send them.

use std::io::Write;
use std::process::Command;

use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::json;
use test_harness::{Server, TestFolder, succeed};

use super::{assert_contains, run_at, script};
use crate::setup::client::Request;
use crate::setup::programs::installed;
use crate::setup::server::InventoryServer;

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn add(sku: &str) -> Request {
    Request::post("/v1/products", &json!({ "skus": [sku] }))
}

#[test]
fn a_body_may_have_nulls_a_byte_order_mark_or_compression() {
    let folder = TestFolder::new("world-bodies");
    let server = Server::start(&folder.join("data"), &[]);
    let send = |request: Request| server.connect().request(&request);
    let body = "\u{feff}{\"parent\": null, \"locations\": [{\"name\": \"A\", \"children\": null}]}";
    server.connect().succeed(&Request::post_text("/v1/locations", body));
    run_at(&server, &["subscription", "create", "worker"]).unwrap();
    let pull = json!({ "limit": null, "lease": 1 });
    server.connect().succeed(&Request::post("/onebox/v1/subscriptions/worker:pull", &pull));
    let utf16 = Vec::from_iter(body.encode_utf16().flat_map(u16::to_le_bytes));
    assert_contains(send(Request::post_text("/v1/locations", utf16)), "UTF-16");

    let zipped = |body| Request::post_text("/v1/products", body).with("Content-Encoding", "gzip");
    let whole = [gzip(b"{\"skus\": "), gzip(b"[\"GPU\"]}")].concat();
    assert_contains(send(zipped(whole[..whole.len() - 1].to_vec())), "cannot decompress");
    assert_contains(send(zipped(b"{}".to_vec())), "cannot decompress");
    assert_eq!(send(zipped(gzip(&vec![b' '; 50 << 20]))).status, 413);
    assert_eq!(send(add("CPU").with("Content-Encoding", "br")).status, 415);
    assert_eq!(send(zipped(whole)).status, 200);
    assert_contains(send(add("GPU")), "ALREADY_EXISTS");
}

#[test]
fn no_header_is_misread_and_a_long_key_is_named() {
    let folder = TestFolder::new("world-headers");
    let server = Server::start(&folder.join("data"), &[]);
    let send = |request: Request| server.connect().request(&request);
    for (sku, first, second) in [("A", "\"k1\"", "k1"), ("B", "k2", "\"k2\"")] {
        assert!(!send(add(sku).keyed(first)).repeated());
        assert!(send(add(sku).keyed(second)).repeated() && send(add(sku).keyed(first)).repeated());
    }
    for header in ["Onebox-Tenant-Id", "X-Onebox-Tenant", "Onebox_Tenant"] {
        let reply = send(add("C").with(header, "acme"));
        assert_eq!(reply.status, 400);
        assert_contains(reply, &header.to_lowercase());
    }
    assert_eq!(send(add("C").with("Onebox-Timeout", "1.5s")).status, 200);
    let long = json!({ "skus": ["D", "E", "x".repeat(2_000)] });
    assert_contains(send(Request::post("/v1/products", &long)), "field skus[2]");
    let line =
        json!({ "method": "AddProducts", "request": long, "tenant": null, "idempotency_key": "s" });
    let streamed = Command::new("curl")
        .args(["-H", "Content-Type: application/x-ndjson", "-d", &format!("bad\n{line}\n")])
        .arg(format!("{}/onebox/v1/calls", server.url()))
        .output();
    assert_contains(String::from_utf8_lossy(&streamed.unwrap().stdout), "field skus[2]");

    let document = send(Request::get("/openapi.json")).json();
    let parameters = &document["components"]["parameters"];
    assert!(!parameters.to_string().contains("\"enum\""), "{parameters}");
    assert_contains(&parameters["Read"]["schema"]["pattern"], "at-least");
    let timeout =
        regex_lite::Regex::new(parameters["Timeout"]["schema"]["pattern"].as_str().unwrap())
            .unwrap();
    assert!(["500ms", "30s", "1.5s", "1m"].iter().all(|it| timeout.is_match(it)));
}

#[test]
#[ignore = "needs grpcio; run tests/all"]
fn grpcio_works_with_compression_and_reflection() {
    let python = installed("protobuf", "bin/python");
    let folder = TestFolder::new("world-grpcio");
    let server = Server::start(&folder.join("data"), &[]);
    succeed(Command::new(python).arg(script("grpc_client.py")).arg(server.address().to_string()));
}
