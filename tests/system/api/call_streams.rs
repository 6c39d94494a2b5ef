//! Streams of calls over HTTP/1.1: order, backpressure, failover, shutdown, tokens and partitions.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};
use test_harness::{Server, TestFolder, await_condition};

use crate::api::headers::{add_product_and_location, put};
use crate::setup::client::{Request, number};
use crate::setup::cluster::three_nodes;
use crate::setup::server::{InventoryServer, command};
use crate::turn;

/// A stream whose request body stays open.
pub(crate) struct Stream {
    socket: BufReader<TcpStream>,
    lines: std::vec::IntoIter<Value>,
}

impl Stream {
    pub(crate) fn open(server: &Server, headers: &str) -> Stream {
        let mut socket = TcpStream::connect(server.address()).expect("the server listens");
        socket.set_read_timeout(Some(Duration::from_secs(90))).expect("the timeout is valid");
        let head = format!(
            "POST /onebox/v1/calls HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\
             Content-Type: application/x-ndjson\r\nOnebox-Timeout: 60s\r\n{headers}\r\n"
        );
        socket.write_all(head.as_bytes()).expect("the server reads");
        let mut stream = Stream { socket: BufReader::new(socket), lines: Vec::new().into_iter() };
        assert_eq!(stream.line(), "HTTP/1.1 200 OK");
        while !stream.line().is_empty() {}
        stream
    }

    /// Sends a chunk on another thread, because the server may stop reading.
    pub(crate) fn send(&self, text: &str) {
        let mut socket = self.socket.get_ref().try_clone().expect("the socket is open");
        let chunk = format!("{:x}\r\n{text}\r\n", text.len());
        thread::spawn(move || socket.write_all(chunk.as_bytes()));
    }

    fn line(&mut self) -> String {
        let mut line = String::new();
        self.socket.read_line(&mut line).expect("the server responds");
        line.trim_end().to_owned()
    }
}

impl Iterator for Stream {
    type Item = Value;

    fn next(&mut self) -> Option<Value> {
        if self.lines.len() == 0 {
            let length = usize::from_str_radix(&self.line(), 16).expect("a chunk has a length");
            let mut chunk = vec![0; length + 2];
            self.socket.read_exact(&mut chunk).expect("the chunk is complete");
            let lines = serde_json::Deserializer::from_slice(&chunk).into_iter();
            let lines: Result<Vec<Value>, _> = lines.collect();
            self.lines = lines.expect("a chunk has whole lines").into_iter();
        }
        self.lines.next()
    }
}

fn add_one((product, location): (i64, i64)) -> String {
    let request = json!({"location": location, "product": product, "change": 1});
    format!("{}\n", json!({"method": "UpdateStock", "request": request}))
}

fn on_hand(line: Value) -> i64 {
    assert!(line["response"].is_object(), "{line}");
    number(&line["response"]["onHand"])
}

/// Checks that exactly the calls with these responses took effect, each of them once.
fn check_counts(server: &Server, (product, location): (i64, i64), mut counts: Vec<i64>) {
    let stock = number(&put(&mut server.connect(), location, product, 1).json()["onHand"]);
    counts.sort_unstable();
    assert!(counts.iter().copied().eq(1..stock), "{} responses, stock {stock}", counts.len());
}

#[test]
fn streams_on_followers_lose_and_double_nothing_when_the_leader_is_killed() {
    const CALLS: usize = 20_000;
    let _turn = turn();
    let mut cluster = three_nodes("stream-kill");
    let item = add_product_and_location(&mut cluster.server(0).connect(), "counted");
    let leader = cluster.leading();
    let followers = [(leader + 1) % 3, (leader + 2) % 3];
    let [mut first, second] = followers.map(|node| Stream::open(cluster.server(node), ""));
    first.send(&add_one(item).repeat(CALLS));
    second.send(&add_one(item).repeat(CALLS));
    let mut counts: Vec<i64> = first.by_ref().take(1_000).map(on_hand).collect();
    cluster.take(leader).kill();
    add_product_and_location(&mut cluster.server(followers[0]).connect(), "a plain request");
    // A node closes a connection that nobody reads, so the second stream cannot wait for the first.
    let second = thread::spawn(move || Vec::from_iter(second.take(CALLS).map(on_hand)));
    counts.extend(first.take(CALLS - 1_000).map(on_hand));
    counts.extend(second.join().expect("the second stream is complete"));
    check_counts(cluster.server(followers[0]), item, counts);
}

#[test]
fn a_full_queue_delays_the_calls_of_a_stream() {
    let folder = TestFolder::new("stream-queue");
    let server = Server::start(&folder.join("data"), &[("ONEBOX_QUEUE_REQUESTS_MAX", "100")]);
    let item = add_product_and_location(&mut server.connect(), "counted");
    let stream = Stream::open(&server, "");
    stream.send(&add_one(item).repeat(600));
    check_counts(&server, item, stream.take(600).map(on_hand).collect());
}

#[test]
fn a_shutdown_answers_exactly_the_calls_that_took_effect_in_order() {
    let _turn = turn();
    let folder = TestFolder::new("stream-stop");
    let server = Server::start(&folder.join("data"), &[]);
    let item = add_product_and_location(&mut server.connect(), "counted");
    let mut stream = Stream::open(&server, "");
    stream.send(&add_one(item).repeat(50_000));
    let mut lines: Vec<Value> = stream.by_ref().take(2_000).collect();
    server.terminate();
    lines.extend(stream);
    assert_eq!(lines.pop().expect("there are lines")["end"]["code"], "UNAVAILABLE");
    assert_eq!(server.exit().0, Some(0));
    let counts: Vec<i64> = lines.into_iter().map(on_hand).collect();
    assert!(counts.is_sorted());
    check_counts(&Server::start(&folder.join("data"), &[]), item, counts);
}

#[test]
fn a_stream_ends_when_its_key_is_revoked() {
    let folder = TestFolder::new("stream-key");
    let data = folder.join("data");
    let server = Server::start(&data, &[("ONEBOX_GATEWAY_AUTHENTICATION", "required")]);
    let keys = |arguments: &[&str]| {
        let output = command(&[]).arg("keys").args(arguments).arg("--at").arg(&data).output();
        String::from_utf8_lossy(&output.expect("the command runs").stdout).trim().to_owned()
    };
    let key = keys(&["create", "shop", "--tenant", "default"]);
    let read = Request::get("/v1/locations/0").with("Authorization", format!("Bearer {key}"));
    await_condition("the key is valid", || server.connect().request(&read).status == 200);
    let stream = Stream::open(&server, &format!("Authorization: Bearer {key}\r\n"));
    keys(&["revoke", key.split('_').nth(1).expect("a key contains its id")]);
    await_condition("the key is revoked", || server.connect().request(&read).status == 401);
    stream.send("{\"method\":\"GetStock\"}\n");
    let codes: Vec<Value> = stream.map(|mut line| line["end"]["code"].take()).collect();
    assert_eq!(codes, ["UNAUTHENTICATED"]);
}

#[test]
fn the_calls_of_one_stream_reach_the_partitions_of_their_tenants() {
    let folder = TestFolder::new("stream-partitions");
    let server = Server::start(&folder.join("data"), &[("ONEBOX_PARTITIONS", "2")]);
    let mut calls = String::new();
    for number in 0..8 {
        let name = format!("t{number}");
        let tenant = json!({"name": name, "partition": number / 2 % 2});
        server.connect().succeed(&Request::post("/onebox/v1/tenants", &tenant));
        let request = json!({"locations": [{"name": name}]});
        let call = json!({"method": "AddLocations", "request": request, "tenant": name});
        calls += &format!("{call}\n");
    }
    let mut stream = Stream::open(&server, "");
    stream.send(&calls);
    for number in 0..8 {
        let line = stream.next().expect("each call has a response");
        assert_eq!(line["response"]["locations"][0]["name"], format!("t{number}"), "{line}");
    }
}

#[test]
fn the_command_streams_its_standard_input_and_fails_if_a_call_fails() {
    let folder = TestFolder::new("stream-command");
    let server = Server::start(&folder.join("data"), &[]);
    let lines =
        "# comment\nAddProducts {\"skus\":[\"a\"]}\nAddProducts {\"skus\":[\"a\"]}\nGetStock";
    std::fs::write(folder.join("calls"), lines).expect("the file can be written");
    let output = command(&[])
        .args(["call", "--stream", "--at", &server.address().to_string()])
        .stdin(std::fs::File::open(folder.join("calls")).expect("the file exists"))
        .output()
        .expect("the command runs");
    let text = String::from_utf8_lossy(&output.stdout);
    let kinds: Vec<&str> = text.lines().filter_map(|line| line.split('"').nth(1)).collect();
    assert_eq!(kinds, ["response", "error", "response"], "{output:?}");
    assert_eq!(output.status.code(), Some(1));
}
