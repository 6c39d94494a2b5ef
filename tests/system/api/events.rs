//! Subscribers read the events of a cluster from each node, while the leader is killed.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};
use test_harness::{Server, TestFolder, await_condition};

use crate::api::headers::{add_product_and_location, put};
use crate::cluster::membership::SetOnDrop;
use crate::setup::client::{Connection, Request};
use crate::setup::cluster::three_nodes;
use crate::setup::server::{InventoryServer, command};
use crate::setup::worker::{Step, Worker};
use crate::turn;

/// The responses before the leader is killed, and again afterwards.
const RESPONSES: u64 = 500;

/// Returns the events of the default tenant after `after`, page by page, and the last position. A
/// node that has just joined refuses until it has fetched the old events.
fn read_all(address: SocketAddr, after: &str, limit: u64) -> (Vec<Value>, String) {
    let mut connection = Connection::open(address).expect("the node is running");
    let (mut events, mut after) = (Vec::new(), after.to_owned());
    let mut refused = 0;
    loop {
        let from = if after.is_empty() { String::new() } else { format!("&after={after}") };
        let path = format!("/onebox/v1/events?limit={limit}{from}");
        let reply = connection.request(&Request::get(path));
        if reply.status == 503 {
            refused += 1;
            assert!(refused < 1_000, "{reply}");
            thread::sleep(Duration::from_millis(20));
            continue;
        }
        let page = reply.json();
        events.extend(page["events"].as_array().expect("a page has events").iter().cloned());
        after = page["next"].as_str().expect("a page has a position").to_owned();
        if page["isAtEnd"] == true {
            return (events, after);
        }
    }
}

#[test]
fn every_node_returns_all_events_in_order() {
    let _turn = turn();
    let mut cluster = three_nodes("events");
    cluster.await_all_ready();
    let leader = cluster.leading();
    let (is_over, responses) = (AtomicBool::new(false), AtomicU64::new(0));
    let addresses: Vec<SocketAddr> =
        (0..3).map(|number| cluster.server(number).address()).collect();
    let followers: Vec<SocketAddr> =
        (0..3).filter(|number| *number != leader).map(|number| addresses[number]).collect();
    // A node that joined fetches the first events from the leader, which will be killed.
    for address in &addresses {
        read_all(*address, "", 1_000);
    }
    let followed = thread::scope(|scope| {
        let _end = SetOnDrop(&is_over);
        for (number, address) in followers.iter().enumerate() {
            let (address, is_over, responses) = (*address, &is_over, &responses);
            scope.spawn(move || {
                let mut connection = Connection::open(address).expect("the node is running");
                let mut worker = Worker::new(&mut connection, number, number as u64);
                while !is_over.load(Ordering::Relaxed) {
                    let step = worker.step(&mut connection);
                    assert_ne!(step, Step::ServerStopped, "{}", worker.ended_by);
                    responses.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        // Subscribers with pages of different sizes, which follow the end of the log.
        let subscribers: Vec<_> = [7, 1_000]
            .into_iter()
            .zip(&followers)
            .map(|(limit, address)| {
                let is_over = &is_over;
                scope.spawn(move || {
                    let (mut all, mut after) = (Vec::new(), String::new());
                    while !is_over.load(Ordering::Relaxed) {
                        let (events, next) = read_all(*address, &after, limit);
                        all.extend(events);
                        after = next;
                    }
                    all.extend(read_all(*address, &after, limit).0);
                    all
                })
            })
            .collect();
        let after = |count| {
            await_condition("the workers get responses", || {
                responses.load(Ordering::Relaxed) > count
            });
        };
        after(RESPONSES);
        cluster.take(leader).kill();
        after(responses.load(Ordering::Relaxed) + RESPONSES);
        is_over.store(true, Ordering::Relaxed);
        let followed = subscribers.into_iter().map(|reader| reader.join().expect("it reads"));
        followed.collect::<Vec<_>>()
    });
    cluster.start_node(leader);
    cluster.await_all_ready();

    let (expected, _) = read_all(followers[0], "", 100);
    for (number, event) in (1..).zip(&expected) {
        assert_eq!(event["sequence"], number.to_string(), "no event is missing: {event}");
    }
    assert!(expected.len() as u64 > RESPONSES, "{} events", expected.len());
    for (number, server) in (0..3).map(|number| (number, cluster.server(number))) {
        let (events, _) = read_all(server.address(), "", 333);
        assert!(events == expected, "node {number} returns the same events");
    }
    for events in followed {
        assert!(expected.starts_with(&events), "a subscriber misses no event and sees none twice");
        assert!(events.len() as u64 > RESPONSES, "{} events", events.len());
    }
}

#[test]
fn a_node_without_a_leader_never_passes_for_a_quiet_one() {
    let _turn = turn();
    let mut cluster = three_nodes("cut-off");
    let address = cluster.server(0).address();
    add_product_and_location(&mut cluster.server(0).connect(), "GPU");
    let (events, end) = read_all(address, "", 100);
    let mut stream = Stream::open(address, "/onebox/v1/events", "");
    stream.next();
    let mut follow = command(&[]);
    follow.args(["log", "--follow", "--at", &cluster.server(0).peer_address().to_string()]);
    let follow = Server::launch(follow);
    (1..3).for_each(|number| cluster.take(number).kill());
    await_condition("the node is not ready", || !cluster.server(0).is_ready());

    let get = |query: &str| {
        cluster.server(0).connect().request(&Request::get(format!("/onebox/v1/events{query}")))
    };
    let old = get("").json();
    assert_eq!((&old["events"], &old["isAtEnd"]), (&json!(events), &json!(false)));
    for query in [format!("?after={end}"), format!("?after={end}&wait=60"), "?after=now".into()] {
        let reply = get(&query);
        assert!(reply.status == 503 && reply.to_string().contains("no leader"), "{reply}");
    }
    // The last chunk of a response is empty.
    let mut lines = stream.0.lines().map(|line| line.expect("the stream ends")).take(20);
    assert!(lines.any(|line| line == "0"), "the stream continues");
    follow.await_line("the node has no leader");
}

/// Reads server-sent events from a socket.
pub(crate) struct Stream(BufReader<TcpStream>);

impl Stream {
    pub(crate) fn open(address: SocketAddr, path: &str, headers: &str) -> Stream {
        let mut stream = TcpStream::connect(address).expect("the node is running");
        stream.set_read_timeout(Some(Duration::from_secs(60))).expect("the socket is open");
        let head = format!(
            "GET {path} HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream\r\n{headers}\r\n"
        );
        stream.write_all(head.as_bytes()).expect("the node reads");
        Stream(BufReader::new(stream))
    }

    /// Returns the next event with its id.
    pub(crate) fn next(&mut self) -> (String, Value) {
        let (mut id, started) = (String::new(), std::time::Instant::now());
        loop {
            // Keep-alive comments prevent the timeout of the socket.
            assert!(started.elapsed() < onebox_harness::WAIT_MAX, "no event arrives");
            let mut line = String::new();
            assert!(self.0.read_line(&mut line).expect("an event arrives") > 0, "the stream ended");
            if let Some(text) = line.trim_end().strip_prefix("id: ") {
                id = text.to_owned();
            } else if let Some(text) = line.trim_end().strip_prefix("data: ") {
                return (id, serde_json::from_str(text).expect("an event is JSON"));
            }
        }
    }
}

#[test]
fn a_stream_continues_after_the_last_id() {
    let folder = TestFolder::new("event-stream");
    let server = Server::start(&folder.join("data"), &[]);
    let mut connection = server.connect();
    let (product, location) = add_product_and_location(&mut connection, "GPU");
    let path = "/onebox/v1/events?type=StockUpdated";
    let mut stream = Stream::open(server.address(), path, "");
    put(&mut connection, location, product, 3);
    let (first, event) = stream.next();
    assert_eq!(event["type"], "inventory.v1.StockUpdated");
    assert_eq!(event["data"]["onHand"], "3");
    assert_eq!((&event["subject"], &event["method"]), (&json!("default"), &json!("UpdateStock")));
    assert_eq!(event["id"], first);
    put(&mut connection, location, product, 4);
    assert_eq!(stream.next().1["data"]["onHand"], "7");
    drop(stream);
    put(&mut connection, location, product, 5);
    let mut again = Stream::open(server.address(), path, &format!("Last-Event-ID: {first}\r\n"));
    assert_eq!(again.next().1["data"]["onHand"], "7");
    assert_eq!(again.next().1["data"]["onHand"], "12");

    // Other tenants have other events.
    let acme = json!({ "name": "acme" });
    assert_eq!(connection.request(&Request::post("/onebox/v1/tenants", &acme)).status, 201);
    let of_acme = Request::get("/onebox/v1/events").with("Onebox-Tenant", "acme");
    assert_eq!(connection.succeed(&of_acme)["events"], json!([]));
    let unknown =
        connection.request(&Request::get("/onebox/v1/events").with("Onebox-Tenant", "no"));
    assert_eq!(unknown.status, 404, "{unknown}");
    let invalid = connection.request(&Request::get("/onebox/v1/events?after=x"));
    assert_eq!(invalid.status, 400, "{invalid}");
    let events = connection.succeed(&Request::get("/onebox/v1/events"));
    let of_default = events["next"].as_str().expect("a page has a position");
    let mixed = Request::get(format!("/onebox/v1/events?after={of_default}"));
    let mixed = connection.request(&mixed.with("Onebox-Tenant", "acme"));
    assert!(mixed.code() == "INVALID_ARGUMENT", "{mixed}");

    // A request that waits for an event does not delay a shutdown.
    let path = format!("/onebox/v1/events?after={of_default}&wait=60");
    let waiting = thread::spawn(move || connection.send(&Request::get(path)));
    thread::sleep(Duration::from_millis(200));
    server.stop();
    let reply = waiting.join().expect("the client does not panic").expect("the node responds");
    assert_eq!(reply.status, 503, "{reply}");
}

#[test]
fn a_live_query_returns_each_new_response() {
    let folder = TestFolder::new("live-query");
    let server = Server::start(&folder.join("data"), &[]);
    let mut connection = server.connect();
    let (product, location) = add_product_and_location(&mut connection, "GPU");
    let path = format!("/v1/locations/{location}/stock");
    let on_hand = |response: &Value| response["items"][0]["onHand"].clone();
    let mut streams = [0; 3].map(|_| Stream::open(server.address(), &path, ""));
    for stream in &mut streams {
        assert_eq!(on_hand(&stream.next().1), Value::Null);
    }
    for (change, expected) in [(3, "3"), (4, "7")] {
        put(&mut connection, location, product, change);
        for stream in &mut streams {
            assert_eq!(on_hand(&stream.next().1), expected);
        }
    }
    // Requests that cannot succeed get a normal response.
    let stream = |path: &str| Request::get(path).with("Accept", "text/event-stream");
    assert_eq!(connection.request(&stream("/v1/locations/999/stock")).status, 404);
    assert_eq!(connection.request(&stream("/v1/locations/x/stock")).status, 400);
    server.stop();
}

#[test]
fn one_stream_carries_several_watches_and_only_the_touched_one_runs_again() {
    let folder = TestFolder::new("watches");
    let server = Server::start(&folder.join("data"), &[]);
    let mut connection = server.connect();
    let [(product, busy), (_, quiet)] =
        ["GPU", "CPU"].map(|sku| add_product_and_location(&mut connection, sku));
    let paths = [busy, quiet, 999].map(|location| format!("path=/v1/locations/{location}/stock"));
    let mut stream = Stream::open(
        server.address(),
        &format!("/onebox/v1/watches?{}&path=/", paths.join("&")),
        "",
    );
    let mut first =
        [(); 4].map(|()| stream.next()).map(|(id, data)| format!("{id} {}", data["status"]));
    first.sort();
    assert_eq!(first, ["0 null", "1 null", "2 404", "3 400"]);
    for count in 1..=10 {
        put(&mut connection, busy, product, 1);
        let (id, stock) = stream.next();
        assert_eq!((&id[..], &stock["items"][0]["onHand"]), ("0", &Value::from(count.to_string())));
    }
    let metrics = String::from_utf8(connection.request(&Request::get("/metrics")).body).unwrap();
    let runs = metrics.lines().find_map(|line| line.strip_prefix("onebox_live_query_runs_total "));
    // The first commit after the first watch of a node wakes all watches.
    assert!((10..=14).contains(&runs.unwrap().parse::<u64>().unwrap()), "{runs:?} runs");
    server.stop();
}
