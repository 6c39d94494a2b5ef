//! Sends more writes than the disk can sync. The server rejects some with status 429, and its
//! memory stays within `cache_bytes`, `dirty_bytes_max` and 256 MiB.
//!
//! `ONEBOX_OVERLOAD_SECONDS` sets the minimum duration, which is 5 seconds by default.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use onebox_harness::WAIT_MAX;
use serde_json::json;
use test_harness::{Server, TestFolder, number_from};

use crate::api::headers::{add_product_and_location, put};
use crate::exclusive_turn;
use crate::setup::client::{Connection, Request, number};
use crate::setup::server::InventoryServer;

const MIB: u64 = 1024 * 1024;
const RESIDENT_MAX: u64 = (32 + 64 + 256) * MIB;
/// A run of a few seconds fills these small buffers.
const SETTINGS: [(&str, &str); 3] = [
    ("ONEBOX_CACHE_BYTES", "33554432"),
    ("ONEBOX_FLUSH_BYTES", "16777216"),
    ("ONEBOX_DIRTY_BYTES_MAX", "67108864"),
];
/// The number of connections of each kind. Together they send far more bytes than the server
/// accepts at a time.
const CONNECTIONS: usize = 96;
/// The number of memory measurements during the run.
const SAMPLES: u32 = 10;
/// The skus per request and the characters per sku. The body is slightly smaller than the limit.
const SKUS: usize = 1_000;
const SKU_CHARACTERS: usize = 600;

#[derive(Default)]
struct Counts {
    stop: AtomicBool,
    acknowledged: AtomicU64,
    refused: AtomicU64,
    broken: AtomicU64,
    /// Acknowledged reservations, and reservations with an unknown outcome.
    reserved: AtomicU64,
    open: AtomicU64,
}

#[test]
fn overload_is_refused_and_memory_stays_bounded() {
    let _turn = exclusive_turn();
    let seconds = number_from("ONEBOX_OVERLOAD_SECONDS", 5);
    let folder = TestFolder::new("overload");
    let data = folder.join("data");
    let server = Server::start(&data, &SETTINGS);
    let mut connection = server.connect();
    let (product, location) = add_product_and_location(&mut connection, "reserved");
    put(&mut connection, location, product, 1_000_000_000);

    let (counts, mut resident) = (Counts::default(), Vec::new());
    let address = server.address();
    thread::scope(|scope| {
        for number in 0..CONNECTIONS {
            let counts = &counts;
            scope.spawn(move || add_products(address, number, counts));
            scope.spawn(move || reserve(address, number, counts));
        }
        for _ in 0..SAMPLES {
            thread::sleep(Duration::from_secs(seconds) / SAMPLES);
            resident.push((server.memory("VmRSS") / MIB).to_string());
        }
        // On a slow machine, the clients need longer to fill the server's queues.
        let end = Instant::now() + WAIT_MAX;
        while counts.refused.load(Ordering::Relaxed) == 0 && Instant::now() < end {
            thread::sleep(Duration::from_millis(50));
        }
        counts.stop.store(true, Ordering::Relaxed);
    });
    // The code of a debug build is no cache or buffer.
    let peak = server.memory("VmHWM") - server.memory("RssFile");
    let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
    eprintln!(
        "overload: {seconds} s, {} connections; peak resident {} MiB, over time {}; {} acknowledged, {} refused with 429, {} connections broken",
        2 * CONNECTIONS,
        peak / MIB,
        resident.join(" "),
        count(&counts.acknowledged),
        count(&counts.refused),
        count(&counts.broken)
    );
    assert!(
        count(&counts.refused) > 0,
        "no request was rejected; the load is too small for this test"
    );
    assert!(count(&counts.acknowledged) > 0, "nothing was acknowledged");
    assert!(peak < RESIDENT_MAX, "{} MiB were resident", peak / MIB);

    // After the overload, the server responds immediately and has lost nothing.
    check_reservations(&mut server.connect(), &counts);
    server.kill();
    let server = Server::start(&data, &[]);
    check_reservations(&mut server.connect(), &counts);
    eprintln!(
        "overload: restart after kill -9 {:.0} ms; {}",
        server.ready_after.as_secs_f64() * 1000.0,
        server.await_line("\"to_apply\"")
    );
    server.stop();
}

fn check_reservations(connection: &mut Connection, counts: &Counts) {
    let stock = connection.succeed(&Request::get("/v1/locations/0/stock"));
    let item = &stock["items"][0];
    let reserved = u64::try_from(number(&item["onHand"]) - number(&item["available"]))
        .expect("the reserved quantity is not negative");
    let (acknowledged, open) =
        (counts.reserved.load(Ordering::Relaxed), counts.open.load(Ordering::Relaxed));
    assert!(
        (acknowledged..=acknowledged + open).contains(&reserved),
        "{reserved} reservations exist; {acknowledged} were acknowledged, {open} have an unknown outcome"
    );
}

/// Produces many rows: each request writes about a megabyte of rows.
fn add_products(address: SocketAddr, number: usize, counts: &Counts) {
    let padding = "p".repeat(SKU_CHARACTERS);
    send_until_stopped(address, counts, |sent| {
        let skus: Vec<String> =
            (0..SKUS).map(|sku| format!("{number}-{sent}-{sku}-{padding}")).collect();
        Request::post("/v1/products", &json!({ "skus": skus }))
    });
}

/// Produces a large log: tags are logged with the request but not stored in rows. Every other
/// request has an idempotency key.
fn reserve(address: SocketAddr, number: usize, counts: &Counts) {
    let padding = "t".repeat(SKUS * SKU_CHARACTERS);
    send_until_stopped(address, counts, |sent| {
        let lines = json!([{"sku": "reserved", "quantity": "1"}]);
        let request = Request::post(
            "/v1/reservations",
            &json!({"code": format!("{number}-{sent}"), "lines": lines, "tags": {"note": padding}}),
        );
        if sent % 2 == 0 { request.keyed(format!("{number}-{sent}")) } else { request }
    });
}

/// Sends one request after the other, and ignores `Retry-After`.
fn send_until_stopped(address: SocketAddr, counts: &Counts, request: impl Fn(u64) -> Request) {
    let mut connection = None;
    let mut sent = 0;
    while !counts.stop.load(Ordering::Relaxed) {
        let open = match connection.take() {
            Some(open) => Ok(open),
            None => Connection::open(address),
        };
        let Ok(mut open) = open else {
            counts.broken.fetch_add(1, Ordering::Relaxed);
            continue;
        };
        sent += 1;
        let request = request(sent);
        let reserves = u64::from(request.path == "/v1/reservations");
        match open.send(&request) {
            Ok(reply) => {
                match reply.status {
                    200 => {
                        counts.acknowledged.fetch_add(1, Ordering::Relaxed);
                        counts.reserved.fetch_add(reserves, Ordering::Relaxed);
                    }
                    429 => {
                        assert!(reply.header("retry-after").is_some(), "{reply}");
                        counts.refused.fetch_add(1, Ordering::Relaxed);
                    }
                    // The deadline passed, so the outcome is unknown.
                    503 | 504 => drop(counts.open.fetch_add(reserves, Ordering::Relaxed)),
                    _ => panic!("under load: {reply}"),
                }
                connection = Some(open);
            }
            Err(_) => {
                counts.broken.fetch_add(1, Ordering::Relaxed);
                counts.open.fetch_add(reserves, Ordering::Relaxed);
            }
        }
    }
}
