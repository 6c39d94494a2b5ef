//! Upgrades the services of earlier releases, and then restores them from their whole logs, which
//! have the entries of both editions.

use crate::machine::{Machine, Process, eventually};
use crate::payments::restore;
use crate::release::{A8F1F152, R226E0D70};
use crate::{club, payments};

#[test]
fn a_rust_service_of_0_3_0_is_upgraded_and_restored_from_its_whole_log() {
    let mut machine = Machine::open(R226E0D70, "club", "sealed");
    club::activate_and_continue(&mut machine);
    restore_whole_log(&machine, &["members", "accounts", "places"], "POST /v1/places/a:visit");
}

#[test]
#[ignore = "needs node, esbuild and tsc; run tests/all"]
fn a_typescript_service_of_0_2_0_is_pushed_and_restored_from_its_whole_log() {
    let mut machine = Machine::open_with_bundle(A8F1F152, "first", "pushed");
    payments::push_and_continue(&mut machine);
    restore_whole_log(&machine, &["counters", "payments", "notes"], "POST /v1/counters/a:count");
}

#[test]
#[ignore = "needs node, esbuild and tsc; run tests/all"]
fn a_typescript_service_of_0_3_0_is_pushed_and_restored_from_its_whole_log() {
    let mut machine = Machine::open_with_bundle(R226E0D70, "converted", "converting");
    club::push_and_continue(&mut machine);
    restore_whole_log(&machine, &["members", "accounts", "venues"], "POST /v1/places/a:visit");
}

/// Restores the archive without its checkpoints, compares some tables, and sends a write.
fn restore_whole_log(machine: &Machine, tables: &[&str], write: &str) {
    let read_rows = |node: &Process| {
        ["acme", "moved"].map(|tenant| {
            let client = node.client().of(tenant);
            let get = |table| client.call(&format!("GET /onebox/v1/admin/rows?table={table}"), "");
            Vec::from_iter(tables.iter().map(|table| get(table)["rows"].take()))
        })
    };
    let node = machine.serve("serve");
    // A repeating timer must not change a row after the comparison.
    machine.run("pause");
    let before = read_rows(&node);
    eventually(|| {
        let page = node.client().send("GET /metrics", "")?.body;
        let lags =
            Vec::from_iter(page.lines().filter(|it| it.starts_with("onebox_archive_lag_entries")));
        let is_archived = !lags.is_empty() && lags.iter().all(|line| line.ends_with(" 0"));
        if is_archived { Ok(()) } else { Err(format!("the archive lacks entries: {lags:?}")) }
    });
    node.stop();
    machine.run("archive verify");

    restore(machine, "ARCHIVE --events-only");
    let node = machine.serve("serve");
    assert_eq!(read_rows(&node), before);
    node.client().of("acme").call(write, "{}");
}
