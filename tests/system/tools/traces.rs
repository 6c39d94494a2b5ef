//! Traces: their phases on leaders and followers, the reasons to keep them, and both exports.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Command;

use serde_json::{Value, json};
use test_harness::{Server, TestFolder, await_condition};

use crate::api::headers::request_id;
use crate::setup::client::{Request, text};
use crate::setup::cluster::three_nodes;
use crate::setup::programs;
use crate::setup::server::{InventoryServer, command};
use crate::turn;

const NEVER_SLOW: (&str, &str) = ("ONEBOX_TRACE_SLOW_MS", "3600000");
const PARENT: &str = "00000000000000cd";

fn sampled(trace: u32) -> String {
    format!("00-{trace:032x}-{PARENT}-01")
}

fn add(sku: &str) -> Request {
    Request::post("/v1/products", &json!({ "skus": [sku] }))
}

fn items(list: &Value) -> &[Value] {
    list.as_array().expect("it is a list")
}

fn column(list: &Value, field: &str) -> String {
    items(list).iter().map(|item| text(&item[field])).collect::<Vec<_>>().join(" ")
}

fn report(server: &Server) -> Value {
    server.connect().succeed(&Request::get("/onebox/v1/traces"))
}

fn newest(server: &Server) -> Value {
    report(server)["traces"][0].take()
}

fn curl(server: &Server, path: &str, media_type: &str, body: &str) -> String {
    let mut curl = Command::new("curl");
    curl.args(["-si", "--http2-prior-knowledge", "--data-binary", body]);
    curl.args([format!("-HContent-Type: {media_type}"), format!("-Htraceparent: {}", sampled(7))]);
    let output = curl.arg(format!("http://{}{path}", server.address())).output();
    String::from_utf8_lossy(&output.expect("curl is installed").stdout).into_owned()
}

#[test]
fn every_node_has_the_phases_of_the_leader() {
    let _turn = turn();
    let cluster = three_nodes("traces");
    let (mut forwarded, mut number) = (0, 0);
    for server in [0, 1, 2].map(|node| cluster.server(node)) {
        // After an election, the last attempt of a request can have fewer phases.
        await_condition("a write has all phases", || {
            number += 1;
            let write = add(&number.to_string()).with("traceparent", sampled(number));
            let (reply, trace) = (server.connect().request(&write), newest(server));
            let response = format!("00-{number:032x}-{}-01", text(&trace["id"]));
            assert_eq!(reply.header("traceresponse"), Some(&response[..]));
            assert_eq!(reply.header("onebox-position"), trace["position"].as_str());
            let phases = column(&trace["spans"], "name");
            forwarded += u32::from(phases.starts_with("routing forward admission"));
            phases.contains("admission execution log replication release")
                && request_id(&reply).starts_with(&format!("{}-", text(&trace["request"])))
                && trace["rowsWritten"].as_u64() > Some(0)
        });
        server.connect().request(&Request::get("/v1/locations/99/stock"));
        let read = newest(server);
        assert!(column(&read["spans"], "name").contains("admission execution release"), "{read}");
        assert!(read["rowsRead"].as_u64() > Some(0) && read["rowsWritten"] == 0, "{read}");
    }
    assert!(forwarded > 0);

    let nodes = [0, 1, 2].map(|node| cluster.server(node).address().to_string()).join(",");
    let file = cluster.data(0).join("trace.json");
    let output = command(&[]).args(["trace", "--at", &nodes, "--out"]).arg(&file).output();
    assert!(output.as_ref().is_ok_and(|output| output.status.success()), "{output:?}");
    let file = std::fs::read(file).expect("the command wrote the file");
    let file: Value = serde_json::from_slice(&file).expect("the file is JSON");
    for pid in 1..=3 {
        let is_sync = |event: &Value| event["pid"] == pid && event["name"] == "log";
        assert!(items(&file["traceEvents"]).iter().any(is_sync), "{file}");
    }
}

#[test]
fn failed_and_sampled_calls_are_kept_without_their_content() {
    let folder = TestFolder::new("trace-reasons");
    let server = Server::start(&folder.join("data"), &[NEVER_SLOW]);
    let mut connection = server.connect();
    connection.succeed(&add("secret").with("traceparent", sampled(1).replace("-01", "-00")));
    connection.request(&add("secret").keyed("secret"));
    connection.request(&Request::post("/v1/products", &json!({"secret": 1})));
    let kept = report(&server);
    assert_eq!(column(&kept["traces"], "code"), "INVALID_ARGUMENT ALREADY_EXISTS");
    assert!(!kept.to_string().contains("secret"), "{kept}");

    let message = folder.join("message");
    std::fs::write(&message, b"\0\0\0\0\x03\n\x01a").expect("the folder exists");
    let (path, body) = ("/inventory.v1.Inventory/AddProducts", format!("@{}", message.display()));
    let (response, trace) = (curl(&server, path, "application/grpc", &body), newest(&server));
    assert!(trace["code"] == "OK" && trace["parentId"] == PARENT, "{trace}");
    assert!(response.contains(text(&trace["id"])), "{response}");

    let line =
        |sku: char| format!("{}\n", json!({"method": "AddProducts", "request": {"skus": [sku]}}));
    let calls: String = ('b'..='z').chain(['a']).map(line).collect();
    curl(&server, "/onebox/v1/calls", "application/x-ndjson", &calls);
    let codes = column(&report(&server)["traces"], "code");
    assert_eq!(codes.matches("ALREADY_EXISTS").count(), 2, "{codes}");
    assert!((5..20).contains(&codes.matches("OK").count()), "a batch keeps four: {codes}");
}

#[test]
fn a_waiting_call_is_listed_and_leaves_a_trace_when_its_client_disconnects() {
    let folder = TestFolder::new("trace-running");
    let server = Server::start(&folder.join("data"), &[("ONEBOX_TRACE_SLOW_MS", "0")]);
    server.connect().succeed(&add("a"));
    let write = newest(&server);
    assert_eq!(write["reason"], "slow");
    let (path, future) = ("/v1/locations/1/stock", format!("{}000", text(&write["position"])));
    let read = Request::get(path).with("Onebox-At-Least", &future).with("Onebox-Timeout", "50ms");
    await_condition("a read times out in the replica", || {
        server.connect().request(&read);
        let trace = newest(&server);
        assert_eq!(trace["reason"], "failed");
        column(&trace["spans"], "name") == "routing admission response"
    });

    let mut socket = TcpStream::connect(server.address()).expect("the server listens");
    let headers = format!("Host: localhost\r\nOnebox-Timeout: 60s\r\nOnebox-At-Least: {future}");
    write!(socket, "GET {path} HTTP/1.1\r\n{headers}\r\n\r\n").expect("the server reads");
    await_condition("the read runs", || column(&report(&server)["running"], "tenant") == "default");
    drop(socket);
    await_condition("the read is abandoned", || newest(&server)["code"] == "CANCELLED");
    assert_eq!(report(&server)["running"], json!([]));
}

/// Responds to one request of the exporter. Returns its body.
fn collect(collector: &TcpListener, status: u16) -> std::io::Result<String> {
    collector.set_nonblocking(true)?;
    let mut accepted = None;
    await_condition("the exporter connects", || {
        accepted = collector.accept().ok();
        accepted.is_some()
    });
    let (socket, _) = accepted.expect("the condition holds");
    socket.set_nonblocking(false)?;
    let (mut reader, mut head, mut body) = (BufReader::new(&socket), String::new(), String::new());
    while reader.read_line(&mut head)? > 2 {}
    assert!(head.starts_with("POST /v1/traces ") && head.contains("x-key: a=b"), "{head}");
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    reader.take(length.expect("the request has a length")).read_to_string(&mut body)?;
    write!(&socket, "HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")?;
    Ok(body)
}

/// Starts a node that exports one trace to a new collector.
fn export(folder: &TestFolder) -> std::io::Result<(Server, TcpListener)> {
    let collector = TcpListener::bind("127.0.0.1:0")?;
    let url = format!("http://{}", collector.local_addr()?);
    let settings =
        [NEVER_SLOW, ("ONEBOX_OTLP_ENDPOINT", &url), ("ONEBOX_OTLP_HEADERS", "x-key=a=b")];
    let server = Server::start(&folder.join("data"), &settings);
    server.connect().succeed(&add("secret").with("traceparent", sampled(1)));
    Ok((server, collector))
}

#[test]
fn the_export_retries_and_counts_losses() -> std::io::Result<()> {
    let folder = TestFolder::new("trace-export");
    let (server, collector) = export(&folder)?;
    let body = collect(&collector, 503)?;
    assert_eq!(collect(&collector, 200)?, body);
    assert!(body.contains(PARENT) && !body.contains("secret"), "{body}");

    server.connect().succeed(&add("b").with("traceparent", sampled(2)));
    collect(&collector, 400)?;
    await_condition("the loss is counted", || report(&server)["exportDropped"] == 1);
    Ok(())
}

#[test]
#[ignore = "needs the schema of OTLP; run tests/all"]
fn the_export_is_valid_otlp() -> std::io::Result<()> {
    let python = programs::installed("otlp-schema", "bin/python");
    let folder = TestFolder::new("trace-schema");
    let (_server, collector) = export(&folder)?;
    let body = collect(&collector, 200)?;
    let output =
        Command::new(python).args(["-c", include_str!("check_otlp.py"), &body]).output()?;
    assert!(output.status.success(), "{output:?}\n{body}");
    Ok(())
}
