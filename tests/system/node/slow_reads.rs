//! A slow read runs once, ends when nobody waits for it, and harms no other request.

use std::io::Write;
use std::net::TcpStream;

use test_harness::{Cluster, Server, TestFolder, await_condition, command_of};

use super::endless_requests::{ENDLESS_SERVICE, REFUSED};
use crate::setup::client::Request;
use crate::turn;

/// Locations for which the query never ends: see `endless_service.rs`.
const WITHOUT_READS: u64 = u64::MAX;
const COMPUTING: u64 = u64::MAX - 1;
const PAUSING: u64 = u64::MAX - 2;

fn path(location: u64) -> String {
    format!("/v1/locations/{location}/stock")
}

fn stock(location: u64) -> Request {
    Request::get(path(location)).with("Onebox-Timeout", "60s")
}

/// Returns the leader, and then the followers.
fn start(folder: &TestFolder) -> [Server; 3] {
    let mut cluster = Cluster::new(folder, command_of(&[], ENDLESS_SERVICE, &[])).start();
    let leader = cluster.leading();
    let mut nodes = cluster.take_all();
    nodes.swap(0, leader);
    nodes
}

/// Adds the series of all nodes whose lines contain a text.
fn sum(nodes: &[Server], text: &str) -> u64 {
    let of_node = |node: &Server| {
        let body = node.connect().request(&Request::get("/metrics")).body;
        let all = String::from_utf8_lossy(&body).into_owned();
        let lines = all.lines().filter(|it| it.starts_with("onebox_queries_") && it.contains(text));
        lines.map(|it| it.rsplit_once(' ').unwrap().1.parse::<u64>().unwrap()).sum::<u64>()
    };
    nodes.iter().map(of_node).sum()
}

fn await_no_query(nodes: &[Server]) {
    await_condition("no query runs", || sum(nodes, "_open") == 0);
}

fn check_nothing_is_refused(nodes: &[Server]) {
    for node in nodes {
        node.connect().succeed(&stock(0));
        assert!(!node.log().contains("refusing a request"), "{}", node.log());
    }
}

#[test]
fn a_costly_read_ends_at_its_time_limit_and_nothing_is_refused() {
    let (_turn, folder) = (turn(), TestFolder::new("slow-read-limit"));
    let nodes = start(&folder);
    // Two different endless requests would close the method.
    for (node, size) in nodes.iter().zip(1..3) {
        let request = Request::get(format!("{}?pageSize={size}", path(COMPUTING)));
        let reply = node.connect().request(&request.with("Onebox-Timeout", "60s"));
        assert_eq!(reply.code(), "RESOURCE_EXHAUSTED", "{reply}");
        assert!(reply.to_string().contains("the limit of 2s of processor time"), "{reply}");
    }
    assert!(sum(&nodes, "time_limit") >= 2);
    check_nothing_is_refused(&nodes);
}

#[test]
fn a_slow_read_runs_once_and_ends_at_its_deadline() {
    let (_turn, folder) = (turn(), TestFolder::new("slow-read-deadline"));
    let nodes = start(&folder);
    let request = Request::get(path(PAUSING)).with("Onebox-Timeout", "3s");
    for node in &nodes[..2] {
        // A stall of the machine or an election can cause a copy.
        await_condition("a read has no copy", || {
            let before = sum(&nodes, "_interrupted");
            assert_eq!(node.connect().request(&request).code(), "DEADLINE_EXCEEDED");
            await_no_query(&nodes);
            sum(&nodes, "_interrupted") == before + 1
        });
    }
    assert!(sum(&nodes, "deadline") > 0);
    check_nothing_is_refused(&nodes);
}

/// Returns the connection once the query runs.
fn begin_read(nodes: &[Server], node: &Server, accept: &str) -> TcpStream {
    let mut stream = TcpStream::connect(node.address()).expect("the node is running");
    let headers = format!("Host: localhost\r\nAccept: {accept}\r\nOnebox-Timeout: 60s");
    write!(stream, "GET {} HTTP/1.1\r\n{headers}\r\n\r\n", path(PAUSING)).expect("the node reads");
    await_condition("the query runs", || sum(nodes, "_open") > 0);
    stream
}

#[test]
fn a_read_and_a_live_query_end_when_the_caller_or_its_node_has_gone() {
    let (_turn, folder) = (turn(), TestFolder::new("slow-read-caller"));
    let nodes = start(&folder);
    let gateway = Server::gateway(command_of(&[], ENDLESS_SERVICE, &[]), &nodes[0]).until_ready();
    let check_end = |leave: Box<dyn FnOnce()>| {
        let before = sum(&nodes, "caller_gone");
        leave();
        await_no_query(&nodes);
        assert!(sum(&nodes, "caller_gone") > before);
    };
    for node in [&nodes[0], &nodes[1], &gateway] {
        for accept in ["application/json", "text/event-stream"] {
            let stream = begin_read(&nodes, node, accept);
            check_end(Box::new(|| drop(stream)));
        }
    }
    let _stream = begin_read(&nodes, &gateway, "application/json");
    check_end(Box::new(|| gateway.kill()));
    check_nothing_is_refused(&nodes);
}

#[test]
fn the_watchdog_refuses_a_query_that_loops_without_reads() {
    let (_turn, folder) = (turn(), TestFolder::new("slow-read-endless"));
    let nodes = start(&folder);
    let reply = nodes[1].connect().request(&stock(WITHOUT_READS));
    assert!(reply.to_string().contains(REFUSED), "{reply}");
    nodes[1].connect().succeed(&stock(0));
}
