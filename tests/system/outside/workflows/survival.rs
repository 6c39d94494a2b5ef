//! Runs in a failover, a move, a restore, a replay and an erasure.

use std::thread;

use serde_json::json;
use test_harness::{Cluster, Server, TestFolder, exits_with};

use super::{Tenant, payments, serve, verb};
use crate::setup::client::{Request, text};
use crate::turn;
use crate::world::assert_contains;

#[test]
fn runs_and_waiting_callers_survive_the_loss_of_the_leader() {
    let (_turn, folder) = (turn(), TestFolder::new("workflows-failover"));
    let mut nodes = Vec::from(Cluster::new(&folder, payments(&[])).start().take_all());
    let payout = Tenant(&nodes[0], "default").start_payout("a");
    let leads = |node: &Server| {
        let metrics = node.connect().request(&Request::get("/metrics")).body;
        String::from_utf8_lossy(&metrics).contains("onebox_leader{partition=\"0\"} 1")
    };
    let leader = nodes.remove(nodes.iter().position(leads).unwrap_or(0));
    let tenant = Tenant(&nodes[0], "default");
    thread::scope(|scope| {
        scope.spawn(|| Tenant(&nodes[1], "default").ends_with(&payout, ""));
        let tally = |_| tenant.post("/v1/tallies", json!({ "account": "a", "byCalls": true }));
        let tallies = Vec::from_iter((0..20).map(tally));
        leader.kill();
        tenant.approve(&payout);
        for started in tallies {
            let read = Request::get(format!("/v1/tallies/{}", text(&started["run"])));
            assert_eq!(tenant.send(read.with("Prefer", "wait=60"))["done"], true);
        }
    });
    assert_eq!(["a", "done", "held", "paid-out"].map(|name| tenant.counter(name)), [60, 20, 1, 1]);
}

#[test]
fn runs_follow_their_tenant_through_a_move_a_restore_and_an_erasure() {
    let (_turn, folder) = (turn(), TestFolder::new("workflows-copies"));
    let (backup, restored) = (folder.join("backup"), folder.join("restored"));
    let partitions = [("ONEBOX_PARTITIONS", "2")];
    let node = serve(payments(&partitions), &folder.join("data"));
    let acme = Tenant(&node, "acme").create_in(1);
    let [paid, cancelled, later, open] = ["a"; 4].map(|account| acme.start_payout(account));
    thread::scope(|scope| {
        scope.spawn(|| acme.ends_with(&paid, ""));
        exits_with(0, &mut verb(&node, "tenant move acme --to-partition 0"));
        acme.approve(&paid);
    });
    acme.check(&format!("workflows cancel {cancelled}"), 0, "accepted");
    acme.ends_with(&cancelled, "ABORTED");
    acme.check("timers", 0, &format!("ends a sleep of run {open}"));
    acme.check("workflows check", 0, "unfinished runs: 2");
    exits_with(0, verb(&node, "backup").arg("--to").arg(&backup));
    node.kill();

    exits_with(
        0,
        payments(&[]).args(["restore", "--from"]).arg(backup).arg("--data").arg(&restored),
    );
    let node = serve(payments(&partitions), &restored);
    let acme = Tenant(&node, "acme");
    acme.approve(&later);
    assert_eq!(acme.wait(&later, 1)["done"], false);
    exits_with(0, &mut verb(&node, "resume"));
    acme.ends_with(&later, "");
    assert_eq!(["held", "paid-out", "released"].map(|name| acme.counter(name)), [4, 2, 1]);

    exits_with(0, &mut verb(&node, "tenant erase acme --yes --rows-only"));
    acme.check(&format!("workflows show {open}"), 1, "was erased");
    assert_contains(exits_with(0, &mut verb(&node, "workflows check")), "unfinished runs: 0");
}

#[test]
fn replay_repeats_starts_signals_replies_and_decisions() {
    let folder = TestFolder::new("workflows-replay");
    let archive = folder.url("archive");
    let node = serve(payments(&[("ONEBOX_ARCHIVE", &archive)]), &folder.join("data"));
    let tenant = Tenant(&node, "default");
    let [paid, cancelled] = ["a"; 2].map(|account| tenant.start_payout(account));
    tenant.approve(&paid);
    tenant.check(&format!("workflows cancel {cancelled}"), 0, "accepted");
    tenant.ends_with(&paid, "");
    tenant.ends_with(&cancelled, "ABORTED");
    node.stop();
    let report = exits_with(0, payments(&[]).args(["replay", "--from", &archive]));
    assert_contains(report, "differences: 0; logged requests: 7;");
}
