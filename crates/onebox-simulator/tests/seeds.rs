//! Runs a fixed set of seeds, and checks that a run is reproducible.

use std::sync::Arc;

use onebox_replica::replica::LEADER_MEMORY_FAILS;
use onebox_service::Service;
use onebox_service::migration::Kind;
use onebox_simulator::register::RegisterWorkload;
use onebox_simulator::{
    ArchivePath, Call, Capability, Fault, Mix, Options, Random, Report, Verdict, Workload, panics,
    run,
};

/// As in the binary of a service. A simulation allocates often.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn simulate(options: &Options) -> Report {
    run(options, &mut || Box::new(RegisterWorkload::for_run(options, None)))
}

/// Returns the options of a run without further capabilities.
fn plain(seed: u64) -> Options {
    Options::only(seed, &[])
}

/// Returns true if a test may omit its remaining seeds once it has seen enough faults.
fn is_sample() -> bool {
    std::env::var("ONEBOX_TEST_ALL_SEEDS").as_deref() != Ok("1")
}

/// Runs a seed with all faults and its own mix, which must pass.
fn check_seed(seed: u64) -> Report {
    let report = simulate(&Options { micros: 20_000_000, ..Options::of_seed(seed) });
    let replay = format!("inventory simulate --registers --seed {seed} --seeds 1 --duration 20s");
    assert_eq!(report.verdict, Verdict::Passed, "replay: {replay}");
    report
}

/// Runs seeds with these capabilities until they have reached all paths.
#[track_caller]
fn check_paths(capabilities: &[Capability], paths: &[&str]) {
    let mut missing = paths.to_vec();
    for seed in 1..=60 {
        let report = simulate(&Options { micros: 12_000_000, ..Options::only(seed, capabilities) });
        assert_eq!(report.verdict, Verdict::Passed, "seed {seed}");
        missing.retain(|path| !report.paths.contains_key(*path));
        if missing.is_empty() {
            return;
        }
    }
    panic!("never reached: {missing:?}");
}

#[test]
fn the_cluster_serves_under_lasting_conditions() {
    for (fault, seeds, path) in [
        (Fault::Regions, 2, "conditions: judged runs"),
        (Fault::SickNode, 6, "conditions: judged runs"),
        (Fault::SickCluster, 3, "conditions: judged runs"),
        (Fault::SmallDisks, 3, "conditions: writes without room"),
    ] {
        let has_path = |seed| {
            let options = Options { micros: 30_000_000, requests_per_second: 30, ..plain(seed) };
            let report = simulate(&Options { faults: vec![fault], ..options });
            assert_eq!(report.verdict, Verdict::Passed, "{fault}, seed {seed}");
            report.paths.contains_key(path)
        };
        assert!((1..=seeds).filter(|seed| has_path(*seed)).count() > 0, "{fault} lacks {path}");
    }
}

#[test]
fn a_fixed_set_of_seeds_passes() {
    let reports: Vec<Report> = (1..=10).map(check_seed).collect();
    assert!(
        reports.iter().map(|report| report.leaders).sum::<usize>() > 20,
        "leadership changes in most runs"
    );
    assert!(
        reports.iter().all(|report| report.acknowledged > 20),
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
    let traced = |seed| simulate(&Options { trace: true, ..plain(seed) });
    let reports: Vec<Report> = (1..=60).map(traced).filter(has_failed).take(3).collect();
    assert!(reports.len() >= 3, "memory fails in some of these seeds");
    // A failure right before a crash is lost with the process.
    assert!(
        reports.iter().filter(|report| was_detected(report)).count() * 2 > reports.len(),
        "most failures are detected"
    );
    assert!(reports.iter().all(|report| report.verdict == Verdict::Passed));
}

/// A later erasure makes the checkpoint of the copy unreadable. The node then replays its history,
/// which has the members of the cluster before a disaster.
#[test]
fn an_old_copy_from_before_an_erasure_does_not_lead_alone() {
    let mut missing = vec!["without a checkpoint is refused", "old copy from before an erasure"];
    let is_complete = (1..=60).any(|seed| {
        let report = simulate(&Options {
            faults: vec![Fault::OldCopy],
            partitions: Some(1),
            micros: 20_000_000,
            ..Options::only(seed, &[Capability::Disaster, Capability::Erasures])
        });
        assert_eq!(report.verdict, Verdict::Passed, "seed {seed}");
        let seen = Vec::from_iter(report.paths.keys().chain(report.skipped.keys()));
        missing.retain(|end| !seen.iter().any(|it| it.ends_with(end)));
        missing.is_empty()
    });
    assert!(is_complete, "never reached: {missing:?}");
}

#[test]
fn another_leader_continues_the_fill_of_an_index() {
    let has_two_leaders = |seed| {
        let report = simulate(&Options {
            trace: true,
            partitions: Some(1),
            micros: 30_000_000,
            ..Options::only(seed, &[Capability::Upgrade])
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
            let options =
                Options { micros: 20_000_000, ..Options::only(seed, &[Capability::Migration]) };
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
            micros: 30_000_000,
            trace: true,
            ..Options::only(seed, &[Capability::MemoryQuorum])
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
    // This path needs moves. The search for its mutant reaches it.
    missing.retain(|path| *path != ArchivePath::JoinedMove);
    for seed in 1..=40 {
        let report = simulate(&Options {
            micros: 20_000_000,
            ..Options::only(seed, &[Capability::Archive])
        });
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
        let capabilities = &[Capability::Erasures, Capability::Archive][..=seed as usize % 2];
        let report = simulate(&Options { micros: 10_000_000, ..Options::only(seed, capabilities) });
        assert_eq!(report.verdict, Verdict::Passed, "seed {seed}");
        erased += report.erasures.expect("the run is encrypted");
    }
    assert!(erased > 4, "{erased} erasures");
}

#[test]
fn the_archive_is_valid_after_a_restore_a_move_and_an_erasure() {
    use Capability::{Archive, Disaster, Erasures, Moves};
    let with = Mix::from_iter([Moves, Archive, Erasures, Disaster]);
    let report = simulate(&Options { micros: 8_000_000, with, ..Options::of_seed(3) });
    assert_eq!(report.verdict, Verdict::Passed);
}

#[test]
fn partitions_share_machines() {
    for seed in 1..=3 {
        let report = simulate(&Options { partitions: Some(3), ..plain(seed) });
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
        let options = Options { machines: Some(1), faults: faults.clone(), ..plain(seed) };
        let report = simulate(&options);
        assert_eq!(report.verdict, Verdict::Passed, "seed {seed}");
        losses +=
            report.faults.get(&Fault::PowerLossInRecovery).map_or(0, |(injected, _)| *injected);
        if is_sample() && losses > 40 {
            break;
        }
    }
    assert!(losses > 40, "{losses} power losses during recovery");
}

/// A removed leader once remained leader. It committed nothing, and a late response caused a panic
/// in raft-rs.
#[test]
fn a_removed_leader_steps_down_and_can_join_again() {
    let mut removals = 0;
    for seed in 1..=4 {
        let report = simulate(&Options { faults: vec![Fault::Removal], ..plain(seed) });
        assert_eq!(report.verdict, Verdict::Passed, "seed {seed}");
        removals += report.faults.get(&Fault::Removal).map_or(0, |(injected, _)| *injected);
        if is_sample() && removals > 4 {
            break;
        }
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
            ..plain(seed)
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
        if is_sample() && hangs > 10 && longest > 1_000_000 {
            break;
        }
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
            trace: true,
            ..plain(seed)
        };
        // Endless requests of two methods can stop two nodes, so no timer is endless here.
        let report = run(&options, &mut || Box::<RegisterWorkload>::default());
        assert_eq!(report.verdict, Verdict::Passed, "seed {seed}");
        let pause = report.write_pause_max;
        let times = |text: &str| {
            let events = report.trace.events.iter().filter(|it| it.to_string().contains(text));
            Vec::from_iter(events.map(|it| it.at))
        };
        // The only follower can still be behind from its own endless request. Its restart for the
        // snapshot then costs the new leader its majority, and another election.
        let restarts = times("a snapshot was received");
        let has_restart =
            |hang: &u64| restarts.iter().any(|at| (*hang..hang + 3_000_000).contains(at));
        let limit =
            if times("never returns").iter().any(has_restart) { 4_000_000 } else { 3_000_000 };
        assert!(pause < limit, "seed {seed}: no write was acknowledged for {pause} µs");
        requests += report.faults.get(&Fault::SlowRequest).map_or(0, |(injected, _)| *injected);
        longest = longest.max(pause);
        if is_sample() && requests > 10 && longest > 200_000 {
            break;
        }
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
            let report = simulate(&Options { faults, micros, trace: true, ..plain(seed) });
            assert_eq!(report.verdict, Verdict::Passed, "{fault}, seed {seed}");
            report.trace.events.iter().any(|event| event.to_string().contains(reason))
        };
        assert!((1..=20).any(closes), "{fault}: {reason}");
    }
}

#[test]
fn requests_are_repeated_and_their_status_is_queried() {
    let report = simulate(&plain(2));
    assert!(
        report.repeated > 20 && report.statuses_known > 20,
        "{} and {}",
        report.repeated,
        report.statuses_known
    );
}

#[cfg_attr(feature = "long", test)]
#[cfg_attr(not(feature = "long"), allow(dead_code))]
fn faults_with_conditions_strike_in_short_runs() {
    const RUNS: usize = 300;
    let run = |seed| simulate(&Options { micros: 10_000_000, ..plain(seed as u64) });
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
    for seed in [3, 7] {
        let options =
            Options { micros: 6_000_000, ..Options::only(seed, &Vec::from_iter(Mix::ALL.iter())) };
        let (first, second) = (simulate(&options), simulate(&options));
        assert_eq!(first.verdict, Verdict::Passed, "seed {seed}");
        assert_eq!(first.trace_hash, second.trace_hash, "seed {seed}");
        assert_eq!((first.events, first.micros), (second.events, second.micros), "seed {seed}");
    }
}

#[test]
fn tracing_does_not_change_a_run() {
    let mut options = plain(5);
    options.micros = 20_000_000;
    let (plain, traced) =
        (simulate(&options), simulate(&Options { trace: true, ..options.clone() }));
    assert_eq!(plain.trace_hash, traced.trace_hash);
    assert!(traced.trace.events.len() > 1_000 && plain.trace.events.is_empty());
}

#[test]
fn a_run_that_keeps_no_fault_equals_a_run_without_faults() {
    let all = simulate(&plain(9));
    let none = simulate(&Options { keep: Some(Vec::new()), ..plain(9) });
    assert_eq!(none.verdict, Verdict::Passed);
    assert_eq!(none.faults.len(), 0);
    assert!(!all.faults.is_empty());
    let without_faults = simulate(&Options { faults: Vec::new(), ..plain(9) });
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
    let report = run(&plain(1), &mut || Box::new(PanickingWorkload));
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
fn tenants_move_between_partitions() {
    check_paths(
        &[Capability::Moves, Capability::Erasures, Capability::Webhooks],
        &[
            "moves: finished",
            "moves: cancelled: an operator cancelled it",
            "moves: erased tenants with former ids",
            "cuts: that give up entries",
            "cuts: before a checkpoint",
        ],
    );
}

#[test]
fn a_mirror_has_the_rows_at_its_positions() {
    check_paths(
        &[Capability::Mirror, Capability::Moves],
        &[
            "mirror: commits without a reply",
            "mirror: crashes",
            "mirror: lost directories",
            "mirror: moved tenants",
            "mirror: restored databases",
            "mirror: trimmed logs",
        ],
    );
}

#[test]
fn a_lost_cluster_continues_from_each_kind_of_copy() {
    use Capability::{Backups, Disaster, SecondService, SecondSite};
    check_paths(
        &[Disaster, Backups, SecondSite, SecondService],
        &[
            "disasters: archive",
            "disasters: backup",
            "disasters: promotion",
            "disasters: survivors",
            "disasters: whose cut gives up entries",
        ],
    );
}

#[test]
fn the_seeds_draw_each_pair_of_capabilities() {
    let mixes = Vec::from_iter((1..=200).map(|seed| Mix::draw(&Options::of_seed(seed))));
    for (one, other) in Mix::ALL.iter().flat_map(|one| Mix::ALL.iter().map(move |it| (one, it))) {
        assert!(mixes.iter().any(|mix| mix.has(one) && mix.has(other)), "{one} and {other}");
    }
}

#[test]
fn nodes_form_exactly_one_cluster() {
    for seed in 1..=2_000 {
        assert_eq!(onebox_simulator::formation::run(seed), Verdict::Passed, "seed {seed}");
    }
}

#[test]
fn replicas_move_among_machines_that_leave_and_are_lost() {
    let mut missing = vec![
        "deleted replicas",
        "interrupted deletions",
        "lost disks",
        "partitions added during faults",
    ];
    for seed in 1..=40 {
        let report =
            simulate(&Options { replicas: Some(3), micros: 12_000_000, ..Options::of_seed(seed) });
        assert_eq!(report.verdict, Verdict::Passed, "seed {seed}");
        missing.retain(|path| !report.paths.contains_key(&format!("placement: {path}")));
        if missing.is_empty() {
            return;
        }
    }
    panic!("never reached: {missing:?}");
}

#[test]
fn a_late_message_of_a_deleted_replica_does_not_stop_its_successor() {
    let (replicas, micros, requests_per_second) = (Some(3), 12_000_000, 20);
    for partitions in (1..=3).map(Some) {
        let report = simulate(&Options {
            replicas,
            partitions,
            micros,
            requests_per_second,
            ..Options::of_seed(1051)
        });
        assert_eq!(report.verdict, Verdict::Passed);
    }
}

#[test]
fn the_events_of_repairs_take_effect_once() {
    let repairs = [Capability::named("repairs").expect("the replica lists repairs")];
    for seed in 1..=3 {
        let options = Options { micros: 10_000_000, ..Options::only(seed, &repairs) };
        assert_eq!(simulate(&options).verdict, Verdict::Passed, "seed {seed}");
    }
}

#[test]
fn a_delayed_record_executes_when_the_clock_reaches_log_time() {
    let (micros, requests_per_second) = (8_000_000, 60);
    let report = simulate(&Options {
        micros,
        requests_per_second,
        ..Options::of_seed(1_798_842_224_295_590)
    });
    assert_eq!(report.verdict, Verdict::Passed);
}
