//! Simulates outside calls, webhooks and workflows, with and without mutants.

use onebox_service::mutant::enable_mutant;
use onebox_simulator::Capability::{Disaster, Erasures, FormatUpgrade, Moves};
use onebox_simulator::{Capability, Counts, Fault, Options, Report, Verdict, run};
use payments::PaymentsWorkload;

fn simulate(seed: u64, capabilities: &[Capability]) -> Report {
    let options =
        Options { micros: 8_000_000, machines: Some(3), ..Options::only(seed, capabilities) };
    run(&options, &mut || Box::<PaymentsWorkload>::default())
}

#[test]
fn payments_survive_the_provider_moves_restores_erasures_and_upgrades() {
    let mixes =
        [&[Moves, Erasures][..], &[Moves, Disaster], &[FormatUpgrade], &[Disaster, Erasures]];
    let mut paths = Counts::new();
    for (seed, mix) in (1..).zip(mixes) {
        let report = simulate(seed, mix);
        assert_eq!(report.verdict, Verdict::Passed, "seed {seed} with {mix:?}");
        paths.extend(report.paths);
    }
    for path in [
        "provider: calls that are sent at most once",
        "provider: failures after the effect",
        "provider: hangs before the effect",
        "provider: repeated keys",
        "provider: repeated webhooks",
        "provider: webhooks before the response",
        "workflows: cancellations",
    ] {
        assert!(paths.contains_key(path), "{path} is not among {paths:?}");
    }
}

#[test]
fn the_simulation_finds_the_mutants_of_calls_webhooks_and_workflows() {
    let mut controlled = std::collections::BTreeSet::new();
    for (name, invariant) in [
        ("call result delivered twice", "an outside call has one result"),
        ("new key after a failover", "an outside call has one key"),
        ("any client error is a refusal", "the result of an outside call is true"),
        ("webhook id ignored", "webhooks take effect once"),
        ("compensation skipped", "compensations complete in reverse order"),
    ] {
        enable_mutant(name);
        let found = (1..=30).find_map(|seed| match simulate(seed, &[]).verdict {
            Verdict::Passed => None,
            Verdict::Violated(failed) | Verdict::Stuck(failed) => Some((seed, failed)),
        });
        enable_mutant("");
        let (seed, failed) = found.expect(name);
        assert_eq!(failed.invariant, invariant, "{name}, seed {seed}: {}", failed.message);
        if controlled.insert(seed) {
            assert_eq!(simulate(seed, &[]).verdict, Verdict::Passed, "seed {seed} without {name}");
        }
    }
}

#[test]
fn the_simulation_finds_a_second_attempt_of_a_call_that_is_sent_at_most_once() {
    let restores = [Disaster, Capability::Archive];
    for (name, mix) in
        [("call claimed twice", &[Moves][..]), ("restored call sent again", &restores)]
    {
        enable_mutant(name);
        let found = (1..=60).find_map(|seed| match simulate(seed, mix).verdict {
            Verdict::Passed => None,
            Verdict::Violated(failed) | Verdict::Stuck(failed) => Some((seed, failed)),
        });
        enable_mutant("");
        let (seed, failed) = found.expect(name);
        assert_eq!(failed.invariant, "an outside call is sent at most once", "{name}, seed {seed}");
        assert_eq!(simulate(seed, mix).verdict, Verdict::Passed, "seed {seed} without {name}");
    }
}

#[test]
fn the_books_reveal_a_new_key_after_a_restore() {
    enable_mutant("key depends on the time of its step");
    let found = (1..=100).find_map(|seed| match simulate(seed, &[Disaster]).verdict {
        Verdict::Passed => None,
        Verdict::Violated(failed) | Verdict::Stuck(failed) => Some((seed, failed)),
    });
    enable_mutant("");
    let (seed, failed) = found.expect("a restore loses the call of a run");
    assert_eq!(failed.invariant, "money moves once", "seed {seed}: {}", failed.message);
    assert_eq!(simulate(seed, &[Disaster]).verdict, Verdict::Passed, "seed {seed}");
}

#[expect(clippy::disallowed_types, reason = "the test starts the binary")]
fn assert_passes_through(seed: u64, path: &str) {
    let line = format!("simulate --seed {seed} --seeds 1 --duration 10s --rate 60");
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_payments"));
    let ran = command.args(line.split(' ')).output().unwrap();
    let report = String::from_utf8_lossy(&ran.stdout);
    assert!(ran.status.success(), "{report}");
    assert!(report.contains(path), "find a seed that reaches {path:?}");
}

#[test]
fn runs_do_not_move_to_a_partition_with_an_older_format() {
    assert_passes_through(1798458737953137, "has an older format");
}

#[test]
fn a_webhook_with_an_unconfirmed_result_takes_effect_once() {
    let is_reached = (1..=100).any(|seed| {
        let report = simulate(seed, &[Capability::Confirmation]);
        assert_eq!(report.verdict, Verdict::Passed, "seed {seed}");
        report.paths.contains_key("provider: webhooks with an unconfirmed result")
    });
    assert!(is_reached);
}

#[test]
fn calls_continue_when_the_clock_reaches_log_time() {
    let is_reached = (1..=200).any(|seed| {
        let (machines, faults) = (Some(1), vec![Fault::ClockJump]);
        let options = Options { micros: 6_000_000, machines, faults, ..Options::only(seed, &[]) };
        let report = run(&options, &mut || Box::<PaymentsWorkload>::default());
        assert_eq!(report.verdict, Verdict::Passed, "seed {seed}");
        report.paths.contains_key("clocks: retries that wait for log time")
    });
    assert!(is_reached);
}
