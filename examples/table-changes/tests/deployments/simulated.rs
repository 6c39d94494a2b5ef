//! Deployments in both directions, with faults. The features panic if a table differs.

use std::collections::BTreeSet;
use std::sync::Arc;

use onebox::{Call, Random, Service, Workload};
use onebox_service::mutant::enable_mutant;
use onebox_simulator::{Capability, Mix, Options, Report, Verdict};
use table_changes::{build, language, readers};
use test_harness::number_from;

const PAIRS: [[&str; 2]; 6] = [
    ["first", "unique"],
    ["first", "wider"],
    ["keyed", "first"],
    ["unique", "first"],
    ["language", "dropped"],
    ["readers", "readers_keyed"],
];

struct Writes([&'static str; 2]);

impl Workload for Writes {
    fn service(&self) -> Arc<dyn Service> {
        build(self.0[1]).unwrap()
    }

    fn previous_build(&self) -> Option<Arc<dyn Service>> {
        build(self.0[0])
    }

    fn next_call(&mut self, _: usize, random: &mut Random) -> Call {
        let id = random.between(1, 12);
        if self.0[0] == "readers" {
            let email = format!("reader{id}.{}@example.com", random.below(9));
            return Call::write::<readers::Join>(&readers::JoinRequest { id, email: email.into() });
        }
        let title = match random.choose(&["", "!", "a", "b", "long", "longer"]) {
            "" => String::new(),
            word => format!("{word}{id}"),
        };
        let is_german = random.one_in(3);
        Call::write::<language::Write>(&language::WriteRequest {
            id: id as u32,
            more: 0,
            title: title.into(),
            is_german,
        })
    }
}

fn simulate(pair: [&'static str; 2], seed: u64) -> Report {
    let with = Mix::from_iter([Capability::Upgrade]);
    let options = Options { micros: 10_000_000, with, ..Options::of_seed(seed) };
    onebox_simulator::run(&options, &mut || Box::new(Writes(pair)))
}

#[test]
fn both_builds_see_all_writes() {
    let (first, mut reached) = (number_from("ONEBOX_TEST_PUSH_SEED", 0), BTreeSet::new());
    let mut failures = Vec::new();
    for seed in first..first + number_from("ONEBOX_TEST_PUSH_SEEDS", 12) {
        let pair = PAIRS[seed as usize % PAIRS.len()];
        let report = simulate(pair, seed);
        if report.verdict != Verdict::Passed {
            failures.push(format!("seed {seed}, {pair:?}: {:?}", report.verdict));
        }
        reached.extend(report.paths.into_keys());
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!(reached.contains("deployments: the next build leads"));
}

fn check_is_found(mutant: &'static str, expected: &str) {
    enable_mutant(mutant);
    let mut verdicts = (0..100).map(|seed| simulate(["first", "wider"], seed).verdict);
    assert!(verdicts.any(|verdict| format!("{verdict:?}").contains(expected)));
}

#[test]
fn the_previous_build_keeps_the_values_of_new_fields() {
    check_is_found("deployment forgets a field", "the field differs");
}

#[test]
fn the_previous_build_meets_no_wide_value() {
    check_is_found("deployment cuts a value", "the number differs");
}

#[test]
fn a_deployment_waits_for_the_last_restart() {
    check_is_found("deployment ends too early", "a deployment stops no node");
}

#[test]
fn a_restart_waits_for_the_checkpoints() {
    check_is_found("deployment without checkpoints", "a deployment stops no node");
}
