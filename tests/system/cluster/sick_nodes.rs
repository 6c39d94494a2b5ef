//! Nodes that stay slow or full, and a zone for the leaders.

use std::thread;
use std::time::Duration;

use onebox_harness::Signal;
use serde_json::json;
use test_harness::{Cluster, await_condition};

use crate::setup::client::Request;
use crate::setup::cluster::three_nodes_with;
use crate::setup::server::command;
use crate::tools::console::{await_gauge, await_problem};
use crate::turn;

fn impair(cluster: &Cluster, node: usize, fault: &str, seconds: &str) {
    let fault = json!({ "fault": fault, "seconds": seconds });
    cluster.server(node).connect().succeed(&Request::post("/onebox/v1/admin/faults", &fault));
}

/// Returns the status of a write with a new product.
fn write(cluster: &Cluster, count: &mut u32) -> u16 {
    *count += 1;
    let product = json!({ "skus": [count.to_string()] });
    cluster.server(0).connect().request(&Request::post("/v1/products", &product)).status
}

#[test]
fn a_leader_leaves_its_slow_disk_and_no_write_fails() {
    let _turn = turn();
    let (cluster, mut count) = (three_nodes_with("slow-leader", &[("ONEBOX_CHAOS", "true")]), 0);
    let slow = cluster.leading();
    impair(&cluster, slow, "slowDisk", "600");
    await_condition("another node leads", || {
        assert_eq!(write(&cluster, &mut count), 200);
        cluster.leading() != slow
    });
    await_problem(cluster.server(slow), "diskSlow");
}

#[test]
fn a_leader_leaves_its_slow_processor() {
    let _turn = turn();
    let cluster = three_nodes_with("slow-processor", &[("ONEBOX_HEARTBEAT_MS", "200")]);
    let slow = cluster.leading();
    let (sick, healthy) = (cluster.server(slow), cluster.server((slow + 1) % 3));
    thread::scope(|scope| {
        let checks = scope.spawn(|| {
            await_condition("another node leads", || cluster.leading() != slow);
            await_problem(healthy, "processorSlow");
        });
        // As under a quota of 5 % of a processor.
        while !checks.is_finished() {
            sick.signal(Signal::STOP);
            thread::sleep(Duration::from_millis(95));
            sick.signal(Signal::CONT);
            thread::sleep(Duration::from_millis(5));
        }
    });
}

#[test]
fn writes_are_refused_while_most_disks_are_full() {
    let _turn = turn();
    let (mut cluster, mut count) =
        (three_nodes_with("full-majority", &[("ONEBOX_CHAOS", "true")]), 0);
    let leader = cluster.leading();
    let [one, other] = [1, 2].map(|it| (leader + it) % 3);
    impair(&cluster, one, "fullDisk", "600");
    await_gauge(cluster.server(one), "writes_refused", 1);
    assert_eq!(write(&cluster, &mut count), 200);
    impair(&cluster, other, "fullDisk", "600");
    await_gauge(cluster.server(leader), "writes_refused", 1);
    assert_eq!(write(&cluster, &mut count), 429);
    cluster.server(one).connect().succeed(&Request::get("/v1/products"));
    // A restart ends the fault.
    cluster.take(one).stop();
    cluster.start_node(one);
    await_condition("writes return", || write(&cluster, &mut count) == 200);
}

#[test]
fn all_leaders_move_into_the_leader_zone() {
    let _turn = turn();
    let settings =
        [("ONEBOX_PARTITIONS", "3"), ("ONEBOX_ZONE", "far"), ("ONEBOX_LEADER_ZONE", "near")];
    let mut cluster = three_nodes_with("leader-zone", &settings);
    cluster.take(2).stop();
    cluster.start_node_with(2, command(&[("ONEBOX_ZONE", "near")]));
    await_condition("the node leads all partitions", || {
        let metrics = cluster.server(2).connect().request(&Request::get("/metrics")).body;
        let metrics = String::from_utf8_lossy(&metrics);
        (0..3).all(|it| metrics.contains(&format!("\nonebox_leader{{partition=\"{it}\"}} 1\n")))
    });
}
