//! Measures how long a client waits for a write when the leader is killed or shut down. Fails only
//! if a request fails. Run it with `cargo xtask drill pauses`.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use onebox_harness::percentiles;
use serde_json::json;
use test_harness::{Server, number_from};

use crate::exclusive_turn;
use crate::setup::client::{Connection, Request, text};
use crate::setup::cluster::three_nodes_with;

/// The duration of the writes before and after the leader stops.
const BEFORE: Duration = Duration::from_millis(300);
const AFTER: Duration = Duration::from_millis(1_500);

/// Sends one write after the other to a node. Returns the number of responses and the longest
/// latency.
fn write_until(
    ended: &AtomicBool,
    node: &Server,
    location: &str,
    product: &str,
) -> (u64, Duration) {
    let mut connection =
        Connection::open(node.address()).expect("a ready node accepts connections");
    let request = Request::post(
        format!("/v1/locations/{location}/stock"),
        &json!({ "product": product, "change": "1" }),
    );
    let (mut answers, mut longest) = (0, Duration::ZERO);
    while !ended.load(Ordering::Relaxed) {
        let asked = Instant::now();
        connection.succeed(&request);
        (answers, longest) = (answers + 1, longest.max(asked.elapsed()));
    }
    (answers, longest)
}

fn table(what: &str, mut waits: Vec<Duration>, quiet: Duration) {
    let ms = |wait: Duration| wait.as_secs_f64() * 1e3;
    let [min, median, p99, max] = percentiles(&mut waits, [0.0, 50.0, 99.0, 100.0]).map(ms);
    let (trials, quiet) = (waits.len(), ms(quiet));
    eprintln!("| {what} | {trials} | {min:.1} | {median:.1} | {p99:.1} | {max:.1} | {quiet:.1} |");
}

#[cfg_attr(feature = "long", test)]
#[cfg_attr(not(feature = "long"), allow(dead_code))]
fn pauses_of_a_writing_client() {
    let _turn = exclusive_turn();
    let trials = number_from("ONEBOX_DRILL_TRIALS", 30);
    let mut cluster = three_nodes_with("pauses", &[("ONEBOX_HEARTBEAT_MS", "20")]);
    let mut connection = cluster.server(1).connect();
    let made = connection
        .succeed(&Request::post("/v1/locations", &json!({ "locations": [{ "name": "hall" }] })));
    let location = text(&made["locations"][0]["id"]).to_owned();
    let made = connection.succeed(&Request::post("/v1/products", &json!({ "skus": ["thing"] })));
    let product = text(&made["products"][0]).to_owned();
    let mut answers = 0;
    eprintln!(
        "| the leader | trials | min ms | median ms | p99 ms | max ms | longest without, ms |\n|---|---|---|---|---|---|---|"
    );
    for (what, end) in [
        ("is killed (kill -9)", Server::kill as fn(Server)),
        ("stops in order (SIGTERM)", Server::stop),
    ] {
        let (mut waits, mut quiet) = (Vec::new(), Duration::ZERO);
        for _ in 0..trials {
            let leader = cluster.leading();
            let (before, after) = (AtomicBool::new(false), AtomicBool::new(false));
            let leaving = cluster.take(leader);
            let node = cluster.server((leader + 1) % 3);
            thread::scope(|scope| {
                let writer = scope.spawn(|| {
                    let (first, calm) = write_until(&before, node, &location, &product);
                    let (rest, longest) = write_until(&after, node, &location, &product);
                    (first + rest, calm, longest)
                });
                thread::sleep(BEFORE);
                before.store(true, Ordering::Relaxed);
                thread::sleep(BEFORE);
                end(leaving);
                thread::sleep(AFTER);
                after.store(true, Ordering::Relaxed);
                let (written, calm, longest) =
                    writer.join().expect("no request failed; the reason is above");
                (answers, quiet) = (answers + written, quiet.max(calm));
                waits.push(longest);
            });
            cluster.start_node(leader);
            cluster.await_all_ready();
        }
        table(what, waits, quiet);
    }
    for number in 0..3 {
        let stock = cluster
            .server(number)
            .connect()
            .succeed(&Request::get(format!("/v1/locations/{location}/stock")));
        assert_eq!(
            text(&stock["items"][0]["onHand"]),
            answers.to_string(),
            "every acknowledged write took effect once: {stock}"
        );
    }
    eprintln!("{answers} requests, no error, each took effect once");
}
