//! The simulator erases the members of a club, in both languages and both editions.

#![expect(clippy::duplicate_mod, reason = "the same code runs with the schema of each edition")]

use std::collections::BTreeSet;

use onebox::Workload;
use onebox_service::mutant::enable_mutant;
use onebox_simulator::Capability::Persons;
use onebox_simulator::{Mix, Options, Report, Verdict};
use test_harness::number_from;

use super::{Project, check_error};
use crate::turn;

#[path = "dues"]
mod edition_2026 {
    #[allow(unreachable_pub)]
    mod generated {
        onebox::schema!("dues.v1");
    }
    mod service;
    pub(super) mod workload;

    use generated::{CreateInvoice, Member, SendMail};

    type Address = String;

    fn text(value: &str) -> &str {
        value
    }

    fn mail(to: Member) -> SendMail {
        SendMail { recipient: to.email, sender: "club@example.com".into() }
    }

    fn invoice(to: Member) -> CreateInvoice {
        CreateInvoice { email: to.email }
    }
}

#[path = "dues"]
mod edition_2027 {
    #[allow(unreachable_pub)]
    mod generated {
        onebox::schema!("dues.v2");
    }
    mod service;
    pub(super) mod workload;

    use generated::{CreateInvoice, Member, SendMail};

    type Address = onebox::Personal;

    /// Returns a token in the body of a workflow.
    fn text(value: &Address) -> &str {
        onebox::private::StoredText::as_str(value)
    }

    fn mail(to: Member) -> SendMail {
        SendMail { recipient: to.email, sender: "club@example.com".into(), id: to.id }
    }

    fn invoice(to: Member) -> CreateInvoice {
        CreateInvoice { email: to.email, id: to.id }
    }
}

/// A group of requests.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Topic {
    /// An outside call, its reply and a webhook.
    Charges,
    /// A timer that sends a message.
    Reminders,
    /// One request with calls for two persons.
    Sales,
    /// One call with a constant, whose owners edition 2026 guesses among several persons.
    Circulars,
    /// A run over several persons.
    Bills,
    /// A run whose person arrives with a signal.
    Prizes,
}

type NewWorkload = fn(&'static [Topic]) -> Box<dyn Workload>;

const ALL: &[Topic] =
    &[Topic::Charges, Topic::Reminders, Topic::Sales, Topic::Bills, Topic::Prizes];
const EDITIONS: [(u32, NewWorkload); 2] =
    [(2026, edition_2026::workload::new), (2027, edition_2027::workload::new)];

fn simulate(options: &Options, new: NewWorkload, topics: &'static [Topic]) -> Report {
    onebox_simulator::run(options, &mut || new(topics))
}

#[test]
fn an_erasure_changes_nothing_for_other_members() {
    let _turn = turn();
    let first = number_from("ONEBOX_TEST_PERSON_SEED", 1);
    let mut reached = BTreeSet::new();
    for seed in first..first + number_from("ONEBOX_TEST_PERSON_SEEDS", 2) {
        for (edition, new) in EDITIONS {
            let with = Mix::from_iter([Persons]);
            let options = Options { micros: 10_000_000, with, ..Options::of_seed(seed) };
            let report = simulate(&options, new, ALL);
            assert_eq!(report.verdict, Verdict::Passed, "edition {edition}, seed {seed}");
            reached.extend(report.paths.into_keys());
        }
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
        let report = simulate(&options, edition_2026::workload::new, &[Topic::Circulars]);
        assert_eq!(report.verdict, Verdict::Passed, "seed {seed}");
        reached.extend(report.paths.into_keys());
    }
    assert!(reached.contains("persons: retries of parked messages"));
}

#[test]
fn an_inactive_format_does_not_fail_the_simulation_of_persons() {
    let _turn = turn();
    // These seeds draw an older format, and break a minority before its upgrade.
    for (seed, (_, new)) in [16_723_011, 16_723_005].into_iter().zip(EDITIONS) {
        let with = Mix::from_iter([Persons]);
        let options = Options { micros: 10_000_000, with, ..Options::of_seed(seed) };
        assert_eq!(simulate(&options, new, ALL).verdict, Verdict::Passed, "seed {seed}");
    }
}

#[test]
fn the_confirmation_of_results_holds_with_erasures() {
    let _turn = turn();
    // A follower has a later erasure, and a leader that decides wrongly meets an erased value.
    for seed in [25_376_009, 25_092_040] {
        let with = Mix::from_iter([Persons]);
        let options = Options { micros: 10_000_000, with, ..Options::of_seed(seed) };
        assert_eq!(simulate(&options, edition_2027::workload::new, ALL).verdict, Verdict::Passed);
    }
}

#[test]
fn only_edition_2027_has_erasures_by_default() {
    let _turn = turn();
    let plain = Options { micros: 3_000_000, faults: Vec::new(), ..Options::only(1, &[]) };
    let others = Mix::ALL.iter().skip(1).collect::<Mix>();
    let erases = |without: Mix| {
        let options = Options { without, ..plain.clone() };
        EDITIONS.map(|(_, new)| simulate(&options, new, ALL).capabilities.has(Persons))
    };
    assert_eq!(erases(others), [false, true]);
    assert_eq!(erases(others.iter().chain([Persons]).collect()), [false, false]);
    assert_eq!(erases(Mix::ALL), [false, false]);
    assert!(!Mix::ALL.has(Persons), "`--with all` keeps its meaning for edition 2026");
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
            let verdict = simulate(&options, edition_2026::workload::new, topics).verdict;
            (verdict != Verdict::Passed).then(|| format!("seed {seed}: {verdict}"))
        });
        assert!(found.as_ref().is_some_and(|it| it.contains(expected)), "{mutant}: {found:?}");
    }
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn simulate_erases_the_persons_of_a_script() {
    let _turn = turn();
    for (edition, flag) in [(2026, " --with persons"), (2027, "")] {
        let folder = format!("tests/system/typescript/dues/edition_{edition}");
        let project = Project::at(&folder, &format!("dues-{edition}"));
        let simulate = format!("simulate --seed 1 --seeds 1 --duration 5s{flag}");
        let summary = project.run(&simulate).unwrap();
        assert!(summary.contains(" persons: erasures\n"), "{summary}");
        if edition == 2027 {
            project.edit("src/workload.ts", "isLiving && !text", "!text");
            check_error(project.run(&simulate), "The simulator has erased persons of the workload");
        }
    }
}
