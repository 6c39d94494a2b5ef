//! Tests the example service once in each way: its specs, the simulator, and real nodes.
//!
//! A plain `cargo test` runs these tests, so they need no other program and no optional feature.

mod cluster;

use std::process::Command;

use inventory::Inventory;
use test_harness::{command_of, succeed};

/// Returns a command of the example service, without the settings in the environment of the test.
fn inventory() -> Command {
    command_of(&[], env!("CARGO_BIN_EXE_inventory-quick"), &[])
}

/// Simulates fixed seeds, which must keep all invariants and inject these faults.
#[track_caller]
fn check_simulation(options: &[&str], faults: &[&str]) {
    let seeds = ["simulate", "--seed", "1", "--seeds", "4", "--duration", "15s", "--jobs", "1"];
    let cluster = ["--nodes", "3", "--faults", &faults.join(",")];
    let summary = succeed(inventory().args(seeds).args(cluster).args(options));
    let words = Vec::from_iter(summary.split_whitespace());
    for fault in faults {
        let is_count = |pair: &[&str]| pair[1] == *fault && pair[0].parse().unwrap_or(0) > 0;
        assert!(words.windows(2).any(is_count), "no run has injected {fault}:\n{summary}");
    }
}

#[test]
fn the_specs_of_the_example_pass() {
    onebox::check_specs(Inventory);
}

#[test]
fn the_simulated_example_keeps_its_invariants_under_faults() {
    check_simulation(&[], &["kill", "power-loss", "isolate"]);
}

#[test]
fn simulated_registers_stay_linearizable_under_faults() {
    check_simulation(&["--registers"], &["power-loss-at-work", "stale-leader", "half-open"]);
}
