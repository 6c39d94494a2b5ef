//! nginx and HAProxy in front of a node: with the files in `deploy/`, and with a plain `proxy_pass`
//! under a path.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::{fs, thread};

use onebox_harness::{Process, Signal, WAIT_MAX};
use serde_json::json;
use test_harness::{Server, TestFolder, await_condition, reserve_port, succeed};

use super::{assert_contains, script};
use crate::drills::balancers;
use crate::setup::client::{Connection, Request, is_ready};
use crate::setup::programs::{in_chromium, installed};
use crate::setup::server::InventoryServer;
use crate::turn;

const PLAIN: &str = "events {}
http {
    access_log off;
    server { listen 127.0.0.1:8080; location /shop/ { proxy_pass http://127.0.0.1:8081/; } RECIPE }
    server { listen 127.0.0.1:8090 http2; location / { grpc_pass 127.0.0.1:8081; } }
}";
const CALL: &str = "{\"method\": \"ListReports\"}";

#[test]
#[ignore = "needs nginx, grpcio and Chromium; run tests/all"]
fn nginx_with_a_plain_proxy_pass_under_a_path() {
    let manual = fs::read_to_string(script("../../../docs/operate/proxies.md")).unwrap();
    let recipe = manual.split("```nginx").nth(1).unwrap().split("```").next().unwrap();
    let recipe = recipe.replace("/shop", "/recipe").replace("8080", "8081");
    use_through("nginx", &PLAIN.replace("RECIPE", &recipe), "/shop");
}

#[test]
#[ignore = "needs nginx, grpcio and Chromium; run tests/all"]
fn nginx_with_its_file_in_deploy() {
    use_through("nginx", include_str!("../../../deploy/nginx.conf"), "");
}

#[test]
#[ignore = "needs HAProxy, grpcio and Chromium; run tests/all"]
fn haproxy_with_its_file_in_deploy() {
    use_through("haproxy", include_str!("../../../deploy/haproxy.cfg"), "");
}

fn use_through(program: &str, configuration: &str, prefix: &str) {
    let (_turn, folder) = (turn(), TestFolder::new(&format!("world-{program}-{}", prefix.len())));
    let settings =
        [("ONEBOX_GATEWAY_CORS_ORIGINS", "none"), ("ONEBOX_GATEWAY_AUTHENTICATION", "none")];
    let server = Server::start(&folder.join("data"), &settings);
    let ports = [reserve_port(), reserve_port()];
    let [http, second] = ports.each_ref().map(|port| port.local_addr().unwrap());
    let mut text = configuration.replace("127.0.0.1:8080", &http.to_string());
    text = text.replace("127.0.0.1:8090", &second.to_string());
    for node in 1..=3 {
        text = text.replace(&format!("127.0.0.1:808{node}"), &server.address().to_string());
    }
    let _proxy =
        Process::start(&mut balancers::command(program, &text, &folder), Signal::TERM).unwrap();
    let ready = Request::get(format!("{prefix}/health/ready"));
    await_condition("the proxy serves", || {
        Connection::open(http).is_ok_and(|mut it| it.call(&ready).is_ok())
            && is_ready(server.address())
    });

    let path = format!("{prefix}/onebox/v1/events?after=now");
    let (_, mut events) = open(http, &format!("GET {path}"), "Accept: text/event-stream");
    await_line(&mut events, "text/event-stream");
    let add = Request::post(format!("{prefix}/v1/products"), &json!({ "skus": ["GPU"] }));
    Connection::open(http).unwrap().succeed(&add.with("Origin", "https://shop.example"));
    await_line(&mut events, "GPU");

    // Without configuration, nginx limits each body to 1 MiB, and stores it before it passes it on.
    let is_plain = !prefix.is_empty();
    let base = if is_plain { "/recipe" } else { "" };
    let report = Request::get(format!("{base}/v1/reports/y%2F..%2Fx"));
    assert_contains(Connection::open(http).unwrap().request(&report), "y/../x");
    send_calls(http, prefix, if is_plain { 200 } else { 800 });
    if !is_plain {
        let (_, mut response) =
            open(http, "GET /v1/locations/0", &format!("Cookie: {}", "x".repeat(20_000)));
        await_line(&mut response, "HTTP/1.1 200");
        let (mut calls, mut responses) = open_calls(http, prefix, "Transfer-Encoding: chunked");
        for _ in 0..3 {
            write!(calls, "{:x}\r\n{CALL}\n\r\n", CALL.len() + 1).unwrap();
            await_line(&mut responses, "\"response\"");
        }
    }
    let python = installed("protobuf", "bin/python");
    let grpc = if program == "nginx" { second } else { http };
    succeed(Command::new(python).arg(script("grpc_client.py")).arg(grpc.to_string()));
    let mut node = in_chromium("world/pages.mjs");
    let follow = fs::read_to_string(script("../../../docs/build/events.md")).unwrap();
    let follow = follow.split("```js\n").nth(1).and_then(|it| it.split("```").next());
    succeed(node.arg(format!("http://{http}{prefix}")).arg(follow.unwrap()));
}

/// Sends calls of 5 kB each in one body, and reads all responses.
fn send_calls(address: SocketAddr, prefix: &str, count: usize) {
    let body = format!("{CALL:5000}\n").repeat(count);
    let (mut calls, mut responses) =
        open_calls(address, prefix, &format!("Content-Length: {}", body.len()));
    thread::scope(|scope| {
        scope.spawn(move || calls.write_all(body.as_bytes()).unwrap());
        // A chunk may end anywhere in a line, but only the end of a response is `}` and LF.
        let (mut line, mut received) = (String::new(), 0);
        while received < count {
            line.clear();
            assert!(
                responses.read_line(&mut line).unwrap() > 0 && !line.contains("error"),
                "{line}"
            );
            received += usize::from(line.ends_with("}\n") || line == "\n");
        }
    });
}

fn open_calls(
    address: SocketAddr,
    prefix: &str,
    framing: &str,
) -> (TcpStream, BufReader<TcpStream>) {
    let headers = format!("Content-Type: application/x-ndjson\r\n{framing}");
    open(address, &format!("POST {prefix}/onebox/v1/calls"), &headers)
}

/// Sends the head of a request.
fn open(address: SocketAddr, line: &str, headers: &str) -> (TcpStream, BufReader<TcpStream>) {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(WAIT_MAX)).unwrap();
    write!(stream, "{line} HTTP/1.1\r\nHost: shop.example\r\n{headers}\r\n\r\n").unwrap();
    (stream.try_clone().unwrap(), BufReader::new(stream))
}

#[track_caller]
fn await_line(response: &mut BufReader<TcpStream>, words: &str) {
    let mut lines = response.lines().map_while(Result::ok);
    assert!(lines.any(|line| line.contains(words)), "no line contains {words}");
}
