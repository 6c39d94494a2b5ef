//! Named subscriptions: a webhook receiver that fails while nodes are killed, parked events, and
//! workers that pull.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use http::{HeaderMap, HeaderName};
use serde_json::{Value, json};
use standardwebhooks::Webhook;
use test_harness::{Server, TestFolder, await_condition, number_from, succeed};

use crate::cluster::membership::SetOnDrop;
use crate::setup::client::{Connection, Request, number, text};
use crate::setup::cluster::{WEBHOOK_TIMEOUT, three_nodes};
use crate::setup::server::{InventoryServer, command};
use crate::tools::console::{await_gauge, await_problem};
use crate::turn;

/// Runs `inventory subscription` with these words. Returns its output.
pub(crate) fn subscription(server: &Server, words: &str) -> String {
    let mut run = command(&[]);
    run.arg("subscription").args(words.split(' ')).args(["--at", &server.address().to_string()]);
    succeed(&mut run)
}

/// A request that records one event.
fn add_product(number: u64) -> Request {
    Request::post("/v1/products", &json!({ "skus": [number.to_string()] }))
        .keyed(number.to_string())
}

/// A webhook receiver. It verifies each signature.
pub(crate) struct Receiver {
    address: SocketAddr,
    key: OnceLock<Webhook>,
    /// The sequences of all requests, and whether the receiver accepted them.
    received: Mutex<Vec<(u64, bool)>>,
    /// Returns the status for a sequence. `HANGS` and `RESTARTS` are failures without a response.
    status: Box<dyn Fn(u64) -> u16 + Send + Sync>,
    is_down: AtomicBool,
}

const HANGS: u16 = 1;
const RESTARTS: u16 = 2;

impl Receiver {
    /// Starts a receiver, and creates the subscription `hook` for it.
    pub(crate) fn subscribe(
        server: &Server,
        options: &str,
        status: impl Fn(u64) -> u16 + Send + Sync + 'static,
    ) -> Arc<Receiver> {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let receiver = Arc::new(Receiver {
            address: listener.local_addr().expect("the listener has an address"),
            key: OnceLock::new(),
            received: Mutex::default(),
            status: Box::new(status),
            is_down: AtomicBool::new(false),
        });
        let serving = Arc::clone(&receiver);
        thread::spawn(move || {
            let is_up = |_: &TcpStream| !serving.is_down.load(Ordering::Relaxed);
            for stream in listener.incoming().flatten().filter(is_up) {
                let (serving, mut stream) = (Arc::clone(&serving), BufReader::new(stream));
                thread::spawn(move || while serving.respond(&mut stream).is_some() {});
            }
        });
        let create = format!("create hook --url http://{}/ {options}", receiver.address);
        let created = subscription(server, &create);
        let (_, secret) = created.split_once("secret: ").expect("the command prints the secret");
        receiver.key.get_or_init(|| Webhook::new(secret.trim()).expect("the secret is valid"));
        receiver
    }

    /// Handles one request. Returns `None` when the connection ends.
    fn respond(&self, stream: &mut BufReader<TcpStream>) -> Option<()> {
        let mut headers = HeaderMap::new();
        for line in stream.lines().map_while(Result::ok).skip(1).take_while(|line| !line.is_empty())
        {
            let (name, value) = line.split_once(": ")?;
            headers.insert(name.parse::<HeaderName>().ok()?, value.parse().ok()?);
        }
        let mut body = vec![0; headers.get("content-length")?.to_str().ok()?.parse().ok()?];
        stream.read_exact(&mut body).ok()?;
        self.key.wait().verify(&body, &headers).expect("the signature is valid");
        let event: Value = serde_json::from_slice(&body).expect("the body is JSON");
        assert_eq!(headers["webhook-id"], text(&event["id"]));
        let sequence = number(&event["sequence"]) as u64;
        let status = (self.status)(sequence);
        self.received.lock().expect("no thread has panicked").push((sequence, status == 200));
        match status {
            HANGS => thread::sleep(2 * WEBHOOK_TIMEOUT),
            RESTARTS => {
                self.is_down.store(true, Ordering::Relaxed);
                stream.get_ref().shutdown(std::net::Shutdown::Both).ok();
                thread::sleep(Duration::from_millis(500));
                self.is_down.store(false, Ordering::Relaxed);
            }
            _ => {
                let response = format!("HTTP/1.1 {status} X\r\ncontent-length: 0\r\n\r\n");
                return stream.get_mut().write_all(response.as_bytes()).ok();
            }
        }
        None
    }

    pub(crate) fn accepted(&self) -> Vec<u64> {
        let received = self.received.lock().expect("no thread has panicked");
        received.iter().filter(|(_, is_accepted)| *is_accepted).map(|(number, _)| *number).collect()
    }
}

/// `ONEBOX_WEBHOOK_SECONDS` sets the duration.
#[test]
fn a_failing_receiver_gets_all_events_while_nodes_are_killed() {
    let _turn = turn();
    let mut cluster = three_nodes("webhooks");
    let random = Mutex::new(fastrand::Rng::with_seed(1));
    let receiver =
        Receiver::subscribe(cluster.server(1), "--start beginning", move |_| {
            match random.lock().expect("no thread has panicked").u32(..2_000) {
                0 => HANGS,
                1..4 => RESTARTS,
                4..24 => 500,
                _ => 200,
            }
        });
    let until = Instant::now() + Duration::from_secs(number_from("ONEBOX_WEBHOOK_SECONDS", 6));
    let (is_over, written) = (AtomicBool::new(false), AtomicU64::new(0));
    let target = Mutex::new(cluster.server(0).address());
    let mut kills = 0;
    thread::scope(|scope| {
        let _end = SetOnDrop(&is_over);
        scope.spawn(|| {
            while !is_over.load(Ordering::Relaxed) {
                let address = *target.lock().expect("no thread has panicked");
                let request = add_product(written.load(Ordering::Relaxed));
                let reply = Connection::open(address).and_then(|mut it| it.send(&request));
                written.fetch_add(reply.is_ok_and(|it| it.status == 200).into(), Ordering::Relaxed);
                thread::sleep(Duration::from_millis(5));
            }
        });
        while Instant::now() < until {
            let goal = written.load(Ordering::Relaxed) + 200;
            await_condition("writes continue", || written.load(Ordering::Relaxed) > goal);
            // Two of three kills hit the leader.
            let victim = (cluster.leading() + usize::from(kills % 3 == 2)) % 3;
            *target.lock().expect("no thread has panicked") =
                cluster.server((victim + 1) % 3).address();
            cluster.take(victim).kill();
            cluster.start_node(victim);
            cluster.await_all_ready();
            kills += 1;
        }
    });
    let written = written.into_inner();
    await_condition("all events arrive", || receiver.accepted().contains(&written));
    let accepted = receiver.accepted();
    let newest = accepted.iter().fold(0, |newest, sequence| {
        assert!(*sequence <= newest + 1, "event {sequence} arrived after event {newest}");
        newest.max(*sequence)
    });
    let failures = receiver.received.lock().expect("no thread has panicked").len() - accepted.len();
    let rewinds = accepted.windows(2).filter(|pair| pair[1] <= pair[0]).count();
    eprintln!(
        "{newest} events without gaps; {failures} failures of the receiver; {kills} kills; {} \
         duplicates on {rewinds} occasions",
        accepted.len() as u64 - newest
    );
}

#[test]
fn a_rejected_event_is_parked_and_sent_again() {
    let _turn = turn();
    let folder = TestFolder::new("parked");
    let server = Server::start(&folder.join("data"), &[]);
    let mut connection = server.connect();
    connection.succeed(&add_product(1));
    let rejected = Arc::new(AtomicU64::new(3));
    let receiver = Receiver::subscribe(&server, "--park-after 2 --type ProductAdded", {
        let rejected = Arc::clone(&rejected);
        move |sequence| if sequence == rejected.load(Ordering::Relaxed) { 422 } else { 200 }
    });
    (2..=4).for_each(|number| drop(connection.succeed(&add_product(number))));
    let events = connection.succeed(&Request::get("/onebox/v1/events"))["events"].take();
    await_condition("the position is stored", || {
        subscription(&server, "list").contains(text(&events[3]["id"]))
    });
    assert_eq!(receiver.accepted(), [2, 4], "without a failure, there are no duplicates");
    assert!(subscription(&server, "parked hook").contains("422"));
    await_gauge(&server, "webhooks_stuck", 1);
    assert_eq!(await_problem(&server, "eventsParked"), "subscription resend hook --tenant default");

    rejected.store(0, Ordering::Relaxed);
    subscription(&server, "resend hook");
    await_condition("no event is parked", || subscription(&server, "parked hook") == "none\n");
    assert_eq!(receiver.accepted(), [2, 4, 3]);

    assert!(subscription(&server, "pause hook").contains("(paused)"));
    subscription(&server, &format!("seek hook {}", text(&events[2]["time"])));
    subscription(&server, "resume hook");
    await_condition("the events repeat", || receiver.accepted() == [2, 4, 3, 3, 4]);
    subscription(&server, "delete hook");
    assert_eq!(subscription(&server, "list"), "none\n");
    server.stop();
}

#[test]
fn events_without_an_acknowledgement_are_pulled_again() {
    let _turn = turn();
    let folder = TestFolder::new("pull");
    let server = Server::start(&folder.join("data"), &[]);
    subscription(&server, "create work");
    let mut connection = server.connect();
    (1..=3).for_each(|number| drop(connection.succeed(&add_product(number))));
    let mut post = |action: &str, body: Value| {
        connection.request(&Request::post(format!("/onebox/v1/subscriptions/work:{action}"), &body))
    };
    let first = post("pull", json!({ "limit": 2, "lease": 1 })).json();
    let again = post("pull", json!({ "limit": 2, "lease": 600, "wait": 20 })).json();
    assert_eq!(first["events"][1]["sequence"], "2");
    assert_eq!(first["events"], again["events"]);
    assert_eq!(post("pull", json!({})).json(), json!({ "events": [] }), "the events are leased");
    assert_eq!(post("ack", json!({ "ack": first["ack"] })).status, 409);
    assert_eq!(post("ack", json!({ "ack": again["ack"] })).status, 200);
    assert_eq!(post("pull", json!({})).json()["events"][0]["sequence"], "3");
    for body in [json!({ "limit": 1_001 }), json!({ "wait": 61 }), json!({ "lease": 3_601 })] {
        assert_eq!(post("pull", body).status, 400);
    }
    let long_url = format!("http://localhost/{}", "x".repeat(1_024));
    for body in [
        json!({ "url": long_url }),
        json!({ "url": "localhost" }),
        json!({ "types": ["Nothing"] }),
        json!({ "start": "yesterday" }),
        json!({ "start": "2999-01-01T00:00:00Z" }),
        json!({ "start": text(&first["events"][0]["id"]).replacen("-0-", "-0-fff", 1) }),
    ] {
        let create =
            Request { method: "PUT", ..Request::post("/onebox/v1/subscriptions/x", &body) };
        assert_eq!(connection.request(&create).status, 400, "{body}");
    }
    server.stop();
}
