//! Runs a fixed set of seeds, and checks that a run is reproducible.

use std::sync::Arc;

use onebox_replica::replica::LEADER_MEMORY_FAILS;
use onebox_service::Service;
use onebox_service::migration::Kind;
use onebox_simulator::register::RegisterWorkload;
use onebox_simulator::{
    ArchivePath, Call, Durability, Fault, Options, Random, Report, Verdict, Workload, panics, run,
};

/// Encrypts only on request, because the cipher is slow in the build of the tests.
fn simulate(options: &Options) -> Report {
    let options = Options { erasures: options.erasures.or(Some(false)), ..options.clone() };
    run(&options, &mut || Box::<RegisterWorkload>::default())
}

/// Runs a seed with all faults, which must pass.
fn check_seed(seed: u64) -> Report {
    let report = simulate(&Options::of_seed(seed));
    assert_eq!(
        report.verdict,
        Verdict::Passed,
        "replay: inventory simulate --registers --no-erasures --seed {seed} --seeds 1 --trace"
    );
    report
}

#[test]
fn a_fixed_set_of_seeds_passes() {
    let reports: Vec<Report> = (1..=10).map(check_seed).collect();
    assert!(
        reports.iter().map(|report| report.leaders).sum::<usize>() > 20,
        "leadership changes in most runs"
    );
    assert!(
        reports.iter().all(|report| report.acknowledged > 100),
        "every run acknowledges many writes"
    );
}

/// This test enables the feature `buggify`. The memory of a replica then sometimes fails while the
/// replica applies an entry. The replica must detect the divergence and fetch the leader's state.
#[test]
fn a_replica_with_a_memory_failure_recovers() {
    let has_failed =
        |report: &Report| report.buggified.get("memory fails").is_some_and(|times| *times > 0);
    let was_detected = |report: &Report| {
        report.trace.events.iter().any(|event| event.to_string().contains("Diverged"))
    };
    let traced = |seed| simulate(&Options { trace: true, ..Options::of_seed(seed) });
    let reports: Vec<Report> = (1..=60).map(traced).filter(has_failed).take(3).collect();
    assert!(reports.len() >= 3, "memory fails in some of these seeds");
    // A failure right before a crash is lost with the process.
    assert!(
        reports.iter().filter(|report| was_detected(report)).count() * 2 > reports.len(),
        "most failures are detected"
    );
    assert!(reports.iter().all(|report| report.verdict == Verdict::Passed));
}

#[test]
fn another_leader_continues_the_fill_of_an_index() {
    let has_two_leaders = |seed| {
        let report = simulate(&Options {
            trace: true,
            partitions: Some(1),
            micros: 30_000_000,
            ..Options::of_seed(seed)
        });
        assert_eq!(report.verdict, Verdict::Passed, "seed {seed}");
        let mut steps =
            report.trace.events.iter().filter(|event| event.to_string().contains("IndexFill"));
        steps.next().is_some_and(|first| steps.any(|step| step.location != first.location))
    };
    assert!((1..=60).any(has_two_leaders), "leadership changes during some fill");
}

#[test]
fn migrations_pass_all_their_phases() {
    for (kind, phases) in [
        (Kind::Conversion, ["Converting", "Restoring", "Discarding", "Cancelling", "Finished"]),
        (Kind::Rebuild, ["Comparing", "Ready", "Switched", "Cancelling", "Finished"]),
    ] {
        let mut missing = phases.to_vec();
        let is_complete = (1..=40).any(|seed| {
            let (micros, erasures) = (20_000_000, Some(false));
            let options = Options { micros, erasures, ..Options::of_seed(seed) };
            let report = run(&options, &mut || Box::new(RegisterWorkload::with_migration(kind)));
            assert_eq!(report.verdict, Verdict::Passed, "{kind:?}, seed {seed}");
            missing.retain(|phase| !report.migration.keys().any(|seen| seen.ends_with(phase)));
            missing.is_empty()
        });
        assert!(is_complete, "{kind:?} never reaches {missing:?}");
    }
}

#[test]
fn replicas_rejoin_a_memory_quorum() {
    let mut rejoins = 0;
    for seed in 1..=20 {
        let report = simulate(&Options {
            durability: Durability::Memory,
            micros: 30_000_000,
            trace: true,
            ..Options::of_seed(seed)
        });
        assert_eq!(report.verdict, Verdict::Passed, "seed {seed}");
        let events = report.trace.events.iter();
        rejoins += events.filter(|event| event.to_string().contains("Rejoined")).count();
        if rejoins > 2 {
            return;
        }
    }
    panic!("only {rejoins} rejoins");
}

#[test]
fn runs_with_an_archive_reach_its_rare_paths() {
    let mut missing = ArchivePath::ALL.to_vec();
    for seed in 1..=40 {
        let report =
            simulate(&Options { archive: true, micros: 20_000_000, ..Options::of_seed(seed) });
        assert_eq!(report.verdict, Verdict::Passed, "seed {seed}");
        let reached = report.archive.expect("the run has an archive");
        missing.retain(|path| !reached.contains_key(path));
        if missing.is_empty() {
            return;
        }
    }
    panic!("never reached: {missing:?}");
}

#[test]
fn tenants_are_erased_under_faults() {
    let mut erased = 0;
    for seed in 1..=4 {
        let (erasures, archive, micros) = (Some(true), seed % 2 == 0, 10_000_000);
        let report = simulate(&Options { erasures, archive, micros, ..Options::of_seed(seed) });
        assert_eq!(report.verdict, Verdict::Passed, "seed {seed}");
        erased += report.erasures.expect("the run is encrypted");
    }
    assert!(erased > 4, "{erased} erasures");
}

#[test]
fn partitions_share_machines() {
    for seed in 1..=3 {
        let report = simulate(&Options { partitions: Some(3), ..Options::of_seed(seed) });
        assert_eq!((&report.verdict, report.partitions), (&Verdict::Passed, 3), "seed {seed}");
        assert!(report.acknowledged > 100, "seed {seed} acknowledges many writes");
    }
}

/// Without other replicas, a node must recover everything from its own disk.
#[test]
fn a_single_node_survives_power_losses_at_any_disk_operation() {
    let faults = vec![Fault::PowerLossAtWork, Fault::PowerLossInRecovery, Fault::ConcurrentWrites];
    let mut losses = 0;
    for seed in 1..=20 {
        let options =
            Options { machines: Some(1), faults: faults.clone(), ..Options::of_seed(seed) };
        let report = simulate(&options);
        assert_eq!(report.verdict, Verdict::Passed, "seed {seed}");
        losses +=
            report.faults.get(&Fault::PowerLossInRecovery).map_or(0, |(injected, _)| *injected);
    }
    assert!(losses > 40, "{losses} power losses during recovery");
}

/// A removed leader once remained leader. It committed nothing, and a late response caused a panic
/// in raft-rs.
#[test]
fn a_removed_leader_steps_down_and_can_join_again() {
    let mut removals = 0;
    for seed in 1..=4 {
        let report = simulate(&Options { faults: vec![Fault::Removal], ..Options::of_seed(seed) });
        assert_eq!(report.verdict, Verdict::Passed, "seed {seed}");
        removals += report.faults.get(&Fault::Removal).map_or(0, |(injected, _)| *injected);
    }
    assert!(removals > 4, "{removals} removals");
}

/// A leader with a hanging disk once remained leader. It acknowledged nothing until the disk worked
/// again.
#[test]
fn writes_resume_within_three_seconds_after_a_disk_hangs() {
    let (mut hangs, mut longest) = (0, 0);
    for seed in 1..=8 {
        let options = Options {
            machines: Some(3),
            partitions: Some(1),
            faults: vec![Fault::DiskHang],
            ..Options::of_seed(seed)
        };
        let report = simulate(&options);
        assert_eq!(report.verdict, Verdict::Passed, "seed {seed}");
        if report.buggified.get(LEADER_MEMORY_FAILS).is_some_and(|times| *times > 0) {
            // With two faults at once, no majority can decide whose state is correct.
            continue;
        }
        let pause = report.write_pause_max;
        assert!(pause < 3_000_000, "seed {seed}: no write was acknowledged for {pause} µs");
        hangs += report.faults.get(&Fault::DiskHang).map_or(0, |(injected, _)| *injected);
        longest = longest.max(pause);
    }
    assert!(hangs > 10, "{hangs} disks hung");
    assert!(longest > 1_000_000, "a leader's disk hung, which is detected after a second");
}

/// A request that never ends once stopped one leader after the other, because its client repeated
/// it.
#[test]
fn writes_resume_within_three_seconds_after_a_request_that_never_ends() {
    let (mut requests, mut longest) = (0, 0);
    for seed in 1..=8 {
        let options = Options {
            machines: Some(3),
            partitions: Some(1),
            faults: vec![Fault::SlowRequest],
            ..Options::of_seed(seed)
        };
        let report = simulate(&options);
        assert_eq!(report.verdict, Verdict::Passed, "seed {seed}");
        let pause = report.write_pause_max;
        assert!(pause < 3_000_000, "seed {seed}: no write was acknowledged for {pause} µs");
        requests += report.faults.get(&Fault::SlowRequest).map_or(0, |(injected, _)| *injected);
        longest = longest.max(pause);
    }
    assert!(requests > 10, "{requests} requests");
    assert!(longest > 200_000, "a leader was stopped");
}

#[test]
fn machines_replace_broken_connections() {
    for (fault, reason) in [
        (Fault::HalfOpen, "no response to a ping"),
        (Fault::SlowConnection, "no response to a ping"),
        (Fault::HangingDial, "no connection before the timeout"),
        (Fault::HangingDial, "no response to the handshake"),
    ] {
        let closes = |seed| {
            let (faults, micros) = (vec![fault], 10_000_000);
            let report =
                simulate(&Options { faults, micros, trace: true, ..Options::of_seed(seed) });
            assert_eq!(report.verdict, Verdict::Passed, "{fault}, seed {seed}");
            report.trace.events.iter().any(|event| event.to_string().contains(reason))
        };
        assert!((1..=20).any(closes), "{fault}: {reason}");
    }
}

#[test]
fn requests_are_repeated_and_their_status_is_queried() {
    let report = simulate(&Options::of_seed(2));
    assert!(
        report.repeated > 20 && report.statuses_known > 20,
        "{} and {}",
        report.repeated,
        report.statuses_known
    );
}

#[test]
#[ignore = "takes minutes"]
fn faults_with_conditions_strike_in_short_runs() {
    const RUNS: usize = 300;
    let run = |seed| simulate(&Options { micros: 10_000_000, ..Options::of_seed(seed as u64) });
    let reports: Vec<Report> = (1..=RUNS).map(run).collect();
    let faults =
        [Fault::OldCopy, Fault::StaleLeader, Fault::CorruptCheckpoint, Fault::CorruptCluster];
    let struck = faults.map(|fault| {
        let counts = reports.iter().filter_map(|report| report.faults.get(&fault));
        counts.filter(|(injected, _)| *injected > 0).count()
    });
    let verdicts = (1..).zip(reports.iter().map(|report| &report.verdict));
    let failed: Vec<_> = verdicts.filter(|(_, verdict)| **verdict != Verdict::Passed).collect();
    assert!(failed.is_empty(), "{failed:#?}");
    assert!(struck.iter().all(|runs| runs * 100 >= RUNS * 8), "{faults:?}: {struck:?}");
}

#[test]
fn two_runs_of_a_seed_are_equal() {
    for seed in [3, 7, 11] {
        let (first, second) =
            (simulate(&Options::of_seed(seed)), simulate(&Options::of_seed(seed)));
        assert_eq!(first.trace_hash, second.trace_hash, "seed {seed}");
        assert_eq!((first.events, first.micros), (second.events, second.micros), "seed {seed}");
    }
}

#[test]
fn tracing_does_not_change_a_run() {
    let mut options = Options::of_seed(5);
    options.micros = 20_000_000;
    let (plain, traced) =
        (simulate(&options), simulate(&Options { trace: true, ..options.clone() }));
    assert_eq!(plain.trace_hash, traced.trace_hash);
    assert!(traced.trace.events.len() > 1_000 && plain.trace.events.is_empty());
}

#[test]
fn a_run_that_keeps_no_fault_equals_a_run_without_faults() {
    let all = simulate(&Options::of_seed(9));
    let none = simulate(&Options { keep: Some(Vec::new()), ..Options::of_seed(9) });
    assert_eq!(none.verdict, Verdict::Passed);
    assert_eq!(none.faults.len(), 0);
    assert!(!all.faults.is_empty());
    let without_faults = simulate(&Options { faults: Vec::new(), ..Options::of_seed(9) });
    assert_eq!(without_faults.trace_hash, none.trace_hash);
}

struct PanickingWorkload;

impl Workload for PanickingWorkload {
    fn service(&self) -> Arc<dyn Service> {
        RegisterWorkload::default().service()
    }

    fn next_call(&mut self, _client: usize, _random: &mut Random) -> Call {
        panic!("a bug in the workload")
    }
}

#[test]
fn a_panic_in_the_workload_is_reported_in_the_verdict() {
    panics::install_hook();
    let report = run(&Options::of_seed(1), &mut || Box::new(PanickingWorkload));
    let Verdict::Violated(failed) = report.verdict else { panic!("{:?}", report.verdict) };
    assert_eq!(failed.invariant, "nothing panics");
    assert!(
        failed.message.contains("a bug in the workload")
            && failed.message.contains("tests/seeds.rs:"),
        "{}",
        failed.message
    );
}

#[test]
fn a_tenant_moves_between_partitions() {
    let mut counts = onebox_simulator::moves::Counts::new();
    for seed in 34..=38 {
        assert_eq!(onebox_simulator::moves::run(seed, &mut counts), Verdict::Passed, "seed {seed}");
    }
    for path in [
        "moves",
        "cancelled: an operator cancelled it",
        "erasures",
        "crashes",
        "cuts that give up entries",
        "cuts before a checkpoint",
    ] {
        assert!(counts.contains_key(path), "{path}: {counts:?}");
    }
}

#[test]
fn a_mirror_has_the_rows_at_its_positions() {
    let mut counts = onebox_simulator::moves::Counts::new();
    for seed in 34..=35 {
        let verdict = onebox_simulator::mirror::run(seed, &mut counts);
        assert_eq!(verdict, Verdict::Passed, "seed {seed}");
    }
    for path in [
        "commits without a reply",
        "kills",
        "lost directories",
        "moved tenants",
        "new timelines",
        "power losses",
        "removed tenants",
        "replaced mirrors",
        "restored databases",
        "trimmed logs",
    ] {
        assert!(counts.contains_key(path), "{path}: {counts:?}");
    }
}

#[test]
fn nodes_form_exactly_one_cluster() {
    for seed in 1..=2_000 {
        assert_eq!(onebox_simulator::formation::run(seed), Verdict::Passed, "seed {seed}");
    }
}
