//! The simulator erases the members of a club, in both languages.

mod service;
mod workload;

use std::collections::BTreeSet;

use onebox_service::mutant::enable_mutant;
use onebox_simulator::Capability::Persons;
use onebox_simulator::{Mix, Options, Report, Verdict};
use test_harness::number_from;

use super::{Project, check_error};
use crate::turn;

#[allow(unreachable_pub)]
mod generated {
    onebox::schema!("dues.v1");
}

/// A group of requests.
#[derive(Debug, Clone, Copy)]
enum Topic {
    /// An outside call, its reply and a webhook.
    Charges,
    /// A timer that sends a message.
    Reminders,
    /// One request with calls for two persons.
    Sales,
    /// One call with the values of a second person.
    Referrals,
    /// A run over several persons.
    Bills,
    /// A run whose person arrives with a signal.
    Prizes,
}

const ALL: &[Topic] =
    &[Topic::Charges, Topic::Reminders, Topic::Sales, Topic::Bills, Topic::Prizes];

fn simulate(options: &Options, topics: &'static [Topic]) -> Report {
    onebox_simulator::run(options, &mut || workload::new(topics))
}

#[test]
fn an_erasure_changes_nothing_for_other_members() {
    let _turn = turn();
    let first = number_from("ONEBOX_TEST_PERSON_SEED", 1);
    let mut reached = BTreeSet::new();
    for seed in first..first + number_from("ONEBOX_TEST_PERSON_SEEDS", 2) {
        let with = Mix::from_iter([Persons]);
        let options = Options { micros: 10_000_000, with, ..Options::of_seed(seed) };
        let report = simulate(&options, ALL);
        assert_eq!(report.verdict, Verdict::Passed, "seed {seed}");
        reached.extend(report.paths.into_keys());
    }
    let places =
        ["a row", "a row with a lookup", "a timer", "a waiting call", "a run over several persons"];
    for place in places {
        assert!(reached.contains(&format!("persons: erasures with {place}")), "{place}");
    }
}

#[test]
fn the_operator_releases_the_replies_that_an_erasure_has_parked() {
    let _turn = turn();
    let first = number_from("ONEBOX_TEST_PERSON_SEED", 1);
    let mut reached = BTreeSet::new();
    for seed in first..first + number_from("ONEBOX_TEST_PERSON_SEEDS", 2) {
        let with = Mix::from_iter([Persons]);
        let options = Options { micros: 5_000_000, with, ..Options::of_seed(seed) };
        let report = simulate(&options, &[Topic::Referrals]);
        assert_eq!(report.verdict, Verdict::Passed, "seed {seed}");
        reached.extend(report.paths.into_keys());
    }
    assert!(reached.contains("persons: retries of parked messages"));
}

#[test]
fn the_confirmation_of_results_holds_with_erasures() {
    let _turn = turn();
    // A follower has a later erasure, and a leader that decides wrongly meets an erased value.
    for seed in [25_376_009, 25_092_040] {
        let with = Mix::from_iter([Persons]);
        let options = Options { micros: 10_000_000, with, ..Options::of_seed(seed) };
        assert_eq!(simulate(&options, ALL).verdict, Verdict::Passed);
    }
}

#[test]
fn a_simulation_erases_persons_by_default() {
    let _turn = turn();
    let plain = Options { micros: 3_000_000, faults: Vec::new(), ..Options::only(1, &[]) };
    let others = Mix::ALL.iter().skip(1).filter(|it| *it != Persons).collect::<Mix>();
    let erases = |without: Mix| {
        simulate(&Options { without, ..plain.clone() }, ALL).capabilities.has(Persons)
    };
    assert!(erases(others));
    assert!(!erases(others.iter().chain([Persons]).collect()));
    assert!(!erases(Mix::ALL));
}

#[test]
fn the_simulator_finds_erasures_that_harm_others() {
    let _turn = turn();
    let mutants: [(_, &[Topic], _); 3] = [
        ("erasure hides another person", &[Topic::Reminders], "has lost the value"),
        ("call of a living person withdrawn", &[Topic::Sales], "but is withdrawn"),
        ("reply of an erased person refused", &[Topic::Charges], "neither executed nor parked"),
    ];
    for (mutant, topics, expected) in mutants {
        enable_mutant(mutant);
        let found = (1..20).find_map(|seed| {
            let options = Options { micros: 4_000_000, ..Options::only(seed, &[Persons]) };
            let verdict = simulate(&options, topics).verdict;
            (verdict != Verdict::Passed).then(|| format!("seed {seed}: {verdict}"))
        });
        assert!(found.as_ref().is_some_and(|it| it.contains(expected)), "{mutant}: {found:?}");
    }
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn simulate_erases_the_persons_of_a_script() {
    let _turn = turn();
    let project = Project::of("tests/system/typescript/dues", "dues");
    let simulate = "simulate --seed 1 --seeds 1 --duration 5s";
    let summary = project.run(simulate).unwrap();
    assert!(summary.contains(" persons: erasures\n"), "{summary}");
    project.edit("src/workload.ts", "isLiving && !text", "!text");
    check_error(project.run(simulate), "The simulator has erased persons of the workload");
}
