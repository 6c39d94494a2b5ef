//! Quotas in a cluster, and a drill that measures a hot tenant and many tenants.

use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use onebox_harness::percentiles;
use serde_json::{Value, json};
use test_harness::{Server, TestFolder, await_condition, number_from, transcript};

use crate::api::call_streams::Stream;
use crate::api::headers::add_product_and_location;
use crate::cluster::gateway_nodes::start_gateway;
use crate::setup::client::Request;
use crate::setup::cluster::three_partitioned_nodes;
use crate::setup::server::{InventoryServer, command};
use crate::{exclusive_turn, turn};

pub(crate) fn tenant_command(server: &Server, words: &str) -> String {
    let at = server.address().to_string();
    transcript(command(&[]).arg("tenant").args(words.split(' ')).args(["--at", &at])).1
}

#[test]
fn quotas_reach_every_partition_and_survive_the_leader() {
    let _turn = turn();
    let mut cluster = three_partitioned_nodes("quotas", "2");
    let leader = cluster.leading();
    let names = ["a", "b", "c", "d"];
    for (name, partition) in names.into_iter().zip([0, 0, 1, 1]) {
        let tenant = json!({ "name": name, "partition": partition });
        cluster.server(leader).connect().succeed(&Request::post("/onebox/v1/tenants", &tenant));
    }
    let follower = (leader + 1) % 3;
    let run = |words: &str| tenant_command(cluster.server(follower), words);
    run("quota --all --bytes 1");
    for name in names {
        let quota = "requests-per-second: no limit\nbytes: 1\nkeys: 7\nsubscriptions: no limit\n\
                     messages: no limit\n";
        assert_eq!(run(&format!("quota {name} --keys 7")), quota);
    }
    assert!(run("quota d --reset --bytes 900").contains("bytes: 900\nkeys: no limit"));
    assert!(run("quota nobody").contains("there is no tenant"));
    run("quota default --requests-per-second 1");
    cluster.take(leader).kill();

    let mut connection = cluster.server(follower).connect();
    let usage = Request::get("/onebox/v1/usage");
    await_condition("all partitions have leaders", || connection.request(&usage).status == 200);
    let add = Request::post("/v1/products", &json!({ "skus": ["GPU"] }));
    let statuses =
        names.map(|name| connection.request(&add.clone().with("Onebox-Tenant", name)).status);
    assert_eq!(statuses, [429, 429, 429, 200]);
    await_condition("a read exceeds the rate", || {
        let reply = connection.request(&Request::get("/v1/locations/0"));
        (reply.status, reply.header("retry-after")) == (429, Some("1"))
    });
    let list = tenant_command(cluster.server(follower), "list");
    let listed = Vec::from_iter(list.lines().filter_map(|line| line.split(' ').next()));
    assert_eq!(listed, ["tenant", "a", "b", "c", "d", "default"], "{list}");
    assert!(list.contains("/900") && !list.contains(" 0/900"), "{list}");
}

#[test]
fn further_runs_of_live_queries_need_no_quota() {
    let folder = TestFolder::new("live-quota");
    let settings = [("ONEBOX_PEER_LISTEN", "127.0.0.1:0")];
    let node = Server::spawn(&folder.join("data"), "127.0.0.1:0", &settings);
    node.create_cluster(command(&[]));
    let gateway = start_gateway(&node, &[]).until_ready();
    let mut connection = node.connect();
    let (product, location) = add_product_and_location(&mut connection, "GPU");
    let path = format!("/v1/locations/{location}/stock");
    let mut streams = [&node, &gateway].map(|server| {
        let mut stream = crate::api::events::Stream::open(server.address(), &path, "");
        stream.next();
        stream
    });
    let change = json!({"product": product.to_string(), "change": "1"});
    let mut rejected_writes = 0;
    // The second write uses the whole quota.
    for (rate, on_hand) in [(0, "1"), (1, "2")] {
        let quota = json!({"tenant": "default", "quota": {"requestsPerSecond": rate}});
        connection.succeed(&Request::post("/onebox/v1/quotas", &quota));
        await_condition("the write fits into the quota", || {
            let status = connection.request(&Request::post(&path, &change)).status;
            rejected_writes += u64::from(status == 429);
            status == 200
        });
        for stream in &mut streams {
            assert_eq!(stream.next().1["items"][0]["onHand"], on_hand);
        }
    }
    let usage = &connection.succeed(&Request::get("/onebox/v1/usage"))["tenants"][0];
    assert_eq!(usage["quota"]["requestsPerSecond"], 1);
    assert_eq!(usage["rejected"], rejected_writes);
}

/// The quiet tenants of the drill. The next tenant is the hot one.
const QUIET: u64 = 40;
/// The requests per second of a quiet tenant.
const SHARE: u32 = 25;

/// Settings: `DRILL_BINARY`, `DRILL_SECONDS` of each measurement, and `DRILL_TENANTS`.
#[cfg_attr(feature = "long", test)]
#[cfg_attr(not(feature = "long"), allow(dead_code))]
fn drill_a_hot_tenant_and_many_tenants() {
    let _turn = exclusive_turn();
    let folder = TestFolder::new("tenants");
    let duration = Duration::from_secs(number_from("DRILL_SECONDS", 5));
    let server = start(&folder.join("hot"));
    create_tenants(&server, QUIET + 1);
    let burst = 5 * SHARE as usize;
    measure_quiet(&server, duration, "alone", None);
    measure_quiet(&server, duration, "beside 50 shares", Some((burst, Duration::from_millis(100))));
    measure_quiet(&server, duration, "beside a flood", Some((10_000, Duration::ZERO)));
    let change = json!({ "tenant": format!("t{QUIET}"), "quota": { "requestsPerSecond": SHARE } });
    server.connect().succeed(&Request::post("/onebox/v1/quotas", &change));
    measure_quiet(
        &server,
        duration,
        "beside 50 shares with a quota",
        Some((burst, Duration::from_millis(100))),
    );
    server.stop();

    for count in [1, number_from("DRILL_TENANTS", 10_000)] {
        let data = folder.join(&count.to_string());
        let server = start(&data);
        create_tenants(&server, count);
        server.stop();
        let server = start(&data);
        let megabytes = || server.memory("VmRSS") / 1_000_000;
        eprintln!("{count} tenants: start {:.0?}, {} MB asleep", server.ready_after, megabytes());
        for awake in std::collections::BTreeSet::from([1, count]) {
            let calls: String = (0..10_000).map(|number| add_stock(number % awake)).collect();
            let before = processor_micros(&server);
            let (sent, done) = send_repeatedly(&server, &calls, Duration::ZERO, duration);
            assert_eq!(done, sent);
            let micros = (processor_micros(&server) - before) / done as f64;
            eprintln!(
                "  {awake} awake: {done} writes, {micros:.1} us CPU each, {} MB",
                megabytes()
            );
        }
    }
}

fn start(data: &Path) -> Server {
    let mut serve = command(&[("ONEBOX_TENANTS_MAX", "1000000")]);
    serve.args(["serve", "--listen", "127.0.0.1:0", "--data"]).arg(data);
    let started = Instant::now();
    let mut server = Server::run_until_it_listens(serve);
    server.await_line("all log entries are applied");
    server.ready_after = started.elapsed();
    server
}

/// Creates tenants that have location 1 and product 2.
fn create_tenants(server: &Server, count: u64) {
    const THREADS: usize = 32;
    let create = |first| {
        let mut connection = server.connect();
        for tenant in (0..count).skip(first).step_by(THREADS) {
            let body = json!({ "name": format!("t{tenant}") });
            connection.succeed(&Request::post("/onebox/v1/tenants", &body));
        }
    };
    thread::scope(|scope| (0..THREADS).for_each(|first| drop(scope.spawn(move || create(first)))));
    let mut calls = String::new();
    for tenant in 0..count {
        calls += &call(tenant, "AddLocations", &json!({ "locations": [{ "name": "Hall" }] }));
        calls += &call(tenant, "AddProducts", &json!({ "skus": ["GPU"] }));
    }
    let (sent, done) = send_repeatedly(server, &calls, Duration::ZERO, Duration::ZERO);
    assert_eq!(done, sent);
}

fn call(tenant: u64, method: &str, request: &Value) -> String {
    format!("{}\n", json!({ "tenant": format!("t{tenant}"), "method": method, "request": request }))
}

fn add_stock(tenant: u64) -> String {
    call(tenant, "UpdateStock", &json!({ "location": 1, "product": 2, "change": 1 }))
}

/// Sends calls on a stream at least once. Returns the numbers of sent and of successful calls.
fn send_repeatedly(
    server: &Server,
    calls: &str,
    interval: Duration,
    duration: Duration,
) -> (usize, usize) {
    let (mut stream, started) = (Stream::open(server, ""), Instant::now());
    let (count, mut rounds, mut done) = (calls.lines().count(), 0, 0);
    while rounds == 0 || started.elapsed() < duration {
        stream.send(calls);
        done += stream.by_ref().take(count).filter(|line| line["response"].is_object()).count();
        rounds += 1;
        thread::sleep((interval * rounds).saturating_sub(started.elapsed()));
    }
    (rounds as usize * count, done)
}

/// Prints the latency of the quiet tenants, while the hot tenant sends bursts at an interval.
fn measure_quiet(server: &Server, duration: Duration, name: &str, hot: Option<(usize, Duration)>) {
    thread::scope(|scope| {
        let quiet =
            (0..QUIET).map(|tenant| scope.spawn(move || write_quietly(server, tenant, duration)));
        let quiet = Vec::from_iter(quiet);
        let (sent, done) = hot.map_or((0, 0), |(burst, interval)| {
            send_repeatedly(server, &add_stock(QUIET).repeat(burst), interval, duration)
        });
        let mut times = Vec::from_iter(
            quiet.into_iter().flat_map(|it| it.join().expect("quiet writes succeed")),
        );
        let [p50, p99] = percentiles(&mut times, [50.0, 99.0]);
        eprintln!("quiet tenants {name}: p50 {p50:.1?}, p99 {p99:.1?}; hot: {done} of {sent} done");
    });
}

/// Returns the latencies from the scheduled times, so that a slow response hides no delay.
fn write_quietly(server: &Server, tenant: u64, duration: Duration) -> Vec<Duration> {
    let request = Request::post("/v1/locations/1/stock", &json!({ "product": 2, "change": 1 }));
    let request = request.with("Onebox-Tenant", format!("t{tenant}"));
    let (mut connection, interval) = (server.connect(), Duration::from_secs(1) / SHARE);
    let first = Instant::now() + interval * tenant as u32 / QUIET as u32;
    let write = |number| {
        let due = first + interval * number;
        thread::sleep(due.saturating_duration_since(Instant::now()));
        connection.succeed(&request);
        due.elapsed()
    };
    (0..SHARE * duration.as_secs() as u32).map(write).collect()
}

/// Returns the user and system time of a process. Linux counts both in hundredths of a second.
fn processor_micros(server: &Server) -> f64 {
    let stat =
        std::fs::read_to_string(format!("/proc/{}/stat", server.pid())).expect("the process runs");
    stat.split(' ').skip(13).take(2).flat_map(str::parse::<f64>).sum::<f64>() * 10_000.0
}
