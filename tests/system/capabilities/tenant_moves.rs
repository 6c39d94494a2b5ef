//! A tenant moves between three partitions under load, while nodes and the command are killed.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering::SeqCst};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use test_harness::{Cluster, Server, TestFolder, await_condition, number_from};

use crate::api::headers::{outcome_of, request_id};
use crate::api::{call_streams, events};
use crate::capabilities::subscriptions::{Receiver, subscription};
use crate::capabilities::tenants::tenant_command;
use crate::cluster::gateway_nodes::start_gateway;
use crate::cluster::membership::SetOnDrop;
use crate::setup::client::{Connection, Request, number, text};
use crate::setup::cluster::three_partitioned_nodes;
use crate::setup::server::{InventoryServer, command};
use crate::turn;

const STOCK: &str = "/v1/locations/2/stock";
const HEADER: &str = "Onebox-Tenant: acme\r\n";

fn of_acme(request: Request) -> Request {
    request.with("Onebox-Tenant", "acme").with("Onebox-Timeout", "60s")
}

fn add_one() -> Request {
    of_acme(Request::post(STOCK, &json!({ "product": "1", "change": "1" })))
}

fn on_hand(connection: &mut Connection, read: &str) -> i64 {
    let stock = connection.succeed(&of_acme(Request::get(STOCK)).with("Onebox-Read", read));
    number(&stock["items"][0]["onHand"])
}

/// Creates the tenant in partition 0, with enough rows for several batches.
fn create_tenant(connection: &mut Connection) {
    let mut post = |path, body| connection.succeed(&of_acme(Request::post(path, &body)));
    post("/onebox/v1/tenants", json!({ "name": "acme", "partition": 0 }));
    post("/v1/products", json!({ "skus": ["GPU"] }));
    post("/v1/locations", json!({ "locations": [{"name": "shelf"}] }));
    for part in 0..number_from("MOVE_PRODUCTS", 600) / 100 {
        let skus = Value::from_iter((0..100).map(|number| format!("{part}-{number}")));
        post("/v1/products", json!({ "skus": skus }));
    }
}

/// The stock of one product is a counter. Each write returns the new value.
#[derive(Default)]
struct Load {
    /// The highest value that any response has contained.
    seen: AtomicI64,
    slowest_micros: AtomicU64,
    enough: AtomicBool,
}

impl Load {
    /// Returns the values of all writes. No response may be older than an earlier response.
    fn run(&self, gateway: &Server, mut write: impl FnMut(usize) -> i64) -> Vec<i64> {
        let (mut values, mut reader) = (Vec::new(), gateway.connect());
        while !self.enough.load(SeqCst) {
            let (before, began) = (self.seen.load(SeqCst), Instant::now());
            let value = write(values.len());
            self.slowest_micros.fetch_max(began.elapsed().as_micros() as u64, SeqCst);
            assert!(value > before, "a write returned {value} after {before}");
            values.push(value);
            let before = self.seen.fetch_max(value, SeqCst).max(value);
            let read = on_hand(&mut reader, "linearizable");
            assert!(read >= before, "a read returned {read} after {before}");
            self.seen.fetch_max(read, SeqCst);
        }
        values
    }

    /// Waits for further writes. Returns the longest duration of a write since the last call.
    fn slowest_write(&self) -> Duration {
        let wanted = self.seen.load(SeqCst) + 30;
        await_condition("the tenant writes", || self.seen.load(SeqCst) >= wanted);
        Duration::from_micros(self.slowest_micros.swap(0, SeqCst))
    }
}

/// Settings: `MOVES`, `MOVE_PRODUCTS` and `DRILL_BINARY`.
#[test]
fn a_tenant_moves_under_load_and_kills() {
    let _turn = turn();
    let mut cluster = three_partitioned_nodes("moves", "3");
    let gateway = start_gateway(cluster.server(0), &[]).until_ready();
    let mut connection = gateway.connect();
    create_tenant(&mut connection);
    tenant_command(&gateway, "quota acme --keys 9999999");
    let options = "--tenant acme --start beginning --type StockUpdated";
    let webhook = Receiver::subscribe(cluster.server(0), options, |_| 200);
    let mut live = events::Stream::open(gateway.address(), STOCK, HEADER);
    let first = connection.request(&add_one().keyed("first"));
    let load = Load::default();
    let mut values = thread::scope(|scope| {
        let (mut plain, mut keyed) = (gateway.connect(), gateway.connect());
        let mut stream = call_streams::Stream::open(&gateway, HEADER);
        let request = json!({ "location": 2, "product": 1, "change": 1 });
        let line = format!("{}\n", json!({ "method": "UpdateStock", "request": request }));
        let plain = move |_| number(&plain.succeed(&add_one())["onHand"]);
        let keyed = move |key| number(&keyed.succeed(&add_one().keyed(format!("{key}")))["onHand"]);
        let streamed = move |_| {
            stream.send(&line);
            number(&stream.next().expect("the stream continues")["response"]["onHand"])
        };
        let writers = [
            scope.spawn(|| load.run(&gateway, plain)),
            scope.spawn(|| load.run(&gateway, keyed)),
            scope.spawn(|| load.run(&gateway, streamed)),
        ];
        let stop = SetOnDrop(&load.enough);
        move_around(&mut cluster, &load);
        drop(stop);
        writers.map(|writer| writer.join().expect("no request fails")).concat()
    });
    let total = on_hand(&mut connection, "linearizable");
    values.sort_unstable();
    assert!(values.into_iter().eq(2..=total), "each write took effect once");
    let again = connection.request(&add_one().keyed("first"));
    assert!(again.repeated() && again.body == first.body, "{again}");
    connection.succeed(&of_acme(outcome_of(request_id(&first))));
    let position = first.header("onebox-position").expect("every response has a position");
    assert!(on_hand(&mut connection, &format!("at-least {position}")) > 1);
    assert!(tenant_command(&gateway, "quota acme").contains("keys: 9999999"));
    while number(&live.next().1["items"][0]["onHand"]) < total {}
    let path = "/onebox/v1/events?type=StockUpdated";
    let mut all = events::Stream::open(gateway.address(), path, HEADER);
    let accepted = || BTreeSet::from_iter(webhook.accepted());
    await_condition("the webhook has all events", || accepted().len() as i64 == total);
    for (value, sequence) in (1..=total).zip(webhook.accepted()[0] as i64..) {
        let (_, event) = all.next();
        assert_eq!([&event["data"]["onHand"], &event["sequence"]].map(number), [value, sequence]);
    }
}

/// Kills the command and a node during every second move.
fn move_around(cluster: &mut Cluster, load: &Load) {
    let (moves, mut slowest) = (number_from("MOVES", 3) as usize, [const { Vec::new() }; 3]);
    for (round, to) in [1, 0, 2, 1, 2, 0].into_iter().cycle().take(moves).enumerate() {
        let (words, victim) = (format!("move acme --to-partition {to}"), round % 3);
        let (has_kill, survivor) = (round % 2 == 1, (victim + 1) % 3);
        load.slowest_write();
        slowest[2].push(load.slowest_write());
        if has_kill {
            let (mut run, at) = (command(&[]), cluster.server(victim).address().to_string());
            run.arg("tenant").args(words.split(' ')).args(["--at", &at]).stdout(Stdio::piped());
            let mut child = run.spawn().expect("the command can be started");
            let line = child.stdout.as_mut().and_then(|out| BufReader::new(out).lines().next());
            child.kill().and_then(|()| child.wait()).expect("the command can be killed");
            assert!(format!("{line:?}").contains("rows copied"), "{line:?}");
            thread::sleep(Duration::from_millis(fastrand::u64(..100)));
            cluster.take(victim).kill();
        }
        let words = if has_kill { "move acme" } else { &words };
        await_condition("the tenant arrives", || {
            let output = tenant_command(cluster.server(survivor), words);
            assert!(!output.contains("ended early"), "{output}");
            output.ends_with(&format!("acme is in partition {to}\n"))
        });
        slowest[usize::from(has_kill)].push(load.slowest_write());
        assert!(on_hand(&mut cluster.server(survivor).connect(), "stale") > 0);
        if has_kill {
            cluster.start_node(victim);
            cluster.await_all_ready();
        }
    }
    let kinds = ["moves without a kill", "moves with a kill", "periods without a move"];
    for (mut pauses, kind) in slowest.into_iter().zip(kinds) {
        pauses.sort_unstable();
        if let (Some(median), Some(longest)) = (pauses.get(pauses.len() / 2), pauses.last()) {
            let count = pauses.len();
            eprintln!("{count} {kind}: longest pause {longest:?}, median {median:?}");
        }
    }
    eprintln!("{} writes", load.seen.load(SeqCst));
}

#[test]
fn a_rejected_move_names_its_reason_and_subscriptions_start_before_a_move() {
    let folder = TestFolder::new("move-errors");
    let settings = [("ONEBOX_PARTITIONS", "3"), ("ONEBOX_TENANTS_MAX", "2")];
    let server = Server::start(&folder.join("data"), &settings);
    let mut connection = server.connect();
    create_tenant(&mut connection);
    let create = |body| Request::post("/onebox/v1/tenants", &body);
    connection.succeed(&create(json!({ "name": "north", "partition": 1 })));
    for (words, expected) in [
        ("nobody --to-partition 1", "there is no tenant"),
        ("default --cancel", "and not moving"),
        ("acme --to-partition 3", "a partition from 0 to 2"),
        ("acme --to-partition 0", "acme is in partition 0\n"),
        ("acme --to-partition 1", "the destination has reached tenants_max"),
        ("acme --to-partition 2", "acme is in partition 2\n"),
        ("acme --cancel", "is in partition 2, and not moving"),
    ] {
        let output = tenant_command(&server, &format!("move {words}"));
        assert!(output.contains(expected), "{words}: {output}");
        connection.succeed(&add_one());
    }
    assert_eq!(connection.request(&create(json!({ "name": "acme" }))).code(), "ALREADY_EXISTS");
    let mut all =
        events::Stream::open(server.address(), "/onebox/v1/events?type=StockUpdated", HEADER);
    for value in 1..=7 {
        let (_, event) = all.next();
        let name = format!("from-{value}");
        let words = format!("create {name} --tenant acme --start {}", text(&event["time"]));
        subscription(&server, &words);
        let path = format!("/onebox/v1/subscriptions/{name}:pull");
        let pulled = connection.succeed(&of_acme(Request::post(path, &json!({ "wait": 30 }))));
        assert_eq!(pulled["events"][0], event);
    }
}

#[test]
fn rebalance_spreads_tenants_only_when_it_is_confirmed() {
    let (_turn, folder) = (turn(), TestFolder::new("rebalance"));
    let server = Server::start(&folder.join("data"), &[("ONEBOX_PARTITIONS", "2")]);
    let mut connection = server.connect();
    for name in ["one", "two"] {
        connection
            .succeed(&Request::post("/onebox/v1/tenants", &json!({"name": name, "partition": 0})));
        connection.succeed(
            &Request::post("/v1/products", &json!({"skus": ["GPU"]})).with("Onebox-Tenant", name),
        );
    }
    let check = |flag: &str, expected: &str| {
        let at = server.address().to_string();
        let ran = command(&[])
            .args(["tenant", "rebalance", "--by=size", flag, "--at", &at])
            .output()
            .unwrap();
        assert!(String::from_utf8_lossy(&ran.stdout).contains(expected), "{ran:?}");
    };
    check("--except=1", "no move improves");
    check("--moves-max=5", "nothing has moved");
    check("--yes", "two is in partition 1");
    check("--yes", "no move improves");
}
