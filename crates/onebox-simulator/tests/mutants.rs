//! Enables mutants, which are deliberate bugs in the platform's code, one at a time, and checks
//! that the simulator finds each. Prints a table with the invariants that found them.
//!
//! Settings, as environment variables:
//! - `MUTANT_RUNS`: how often to search for each mutant, each time with other seeds [1]
//! - `MUTANT_SEEDS`: the largest number of seeds per search [2000]
//! - `MUTANT`: search only for the mutant with this name
//! - `MUTANT_ALL=1`: search for all mutants, instead of a sample

#![expect(clippy::print_stdout, reason = "prints the table of mutants")]

use std::collections::BTreeMap;

use onebox_service::migration::Kind;
use onebox_service::mutant::enable_mutant;
use onebox_simulator::Capability::*;
use onebox_simulator::register::RegisterWorkload;
use onebox_simulator::{Capability, Fault, Options, Verdict, panics, run};

/// As in the binary of a service. A simulation allocates often.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The mutants, each with the duration of a run in virtual seconds.
const MUTANTS: &[(&str, u64)] = &[
    ("repeated message executed again", 30),
    ("outbox with messages deactivated", 30),
    ("replies out of order", 30),
    ("position of followed events not compared", 30),
    ("rest of followed events lost", 30),
    ("completion of an old lease accepted", 30),
    ("kafka records of an old fetch executed", 30),
    ("repeated kafka event executed", 30),
    ("kafka batch repeated in added partitions", 30),
    ("kafka anchor not checked after a read", 30),
    ("replaced kafka partition continued", 30),
    ("parked event not stored", 30),
    ("failed post counts as delivered", 30),
    ("later events of an open value forgotten", 30),
    ("value continues after a gap", 30),
    ("ack ends other leases", 30),
    ("acknowledged before the sync", 30),
    ("failed sync ignored", 30),
    ("dial without a timeout", 10),
    ("handshake without a timeout", 10),
    ("half-open connection kept", 10),
    ("compaction loses a row", 30),
    ("a write misses the cache", 10),
    ("an undo misses the cache", 30),
    ("key bounds ignore the checkpoint", 30),
    ("term and vote not restored", 30),
    ("a vote counted twice", 30),
    ("entry of an old term committed by count", 30),
    ("vote for a candidate with an older log", 30),
    ("a learner counted in the quorum", 60),
    ("read index not confirmed", 30),
    ("refusal joins an earlier read index", 30),
    ("read does not wait for its position", 30),
    ("uncommitted entries not undone", 30),
    ("a gap between snapshot and log", 60),
    ("snapshot chunks written out of order", 30),
    ("vote forgotten after a snapshot", 60),
    ("applied twice after a restart", 30),
    ("request table missing in snapshots", 60),
    ("request table ignored", 30),
    ("idempotency key ignored", 30),
    ("tenants share idempotency keys", 30),
    ("request id valid for any tenant", 10),
    ("request id valid for any caller", 10),
    ("refusal not stored", 30),
    ("expired key executes again", 60),
    ("corruption treated as a torn write", 60),
    ("old copy of the data accepted", 60),
    ("states not compared", 60),
    ("timer fires twice", 30),
    ("key of a timer ignored", 30),
    ("log time follows a wrong clock", 60),
    ("undone timers are lost", 30),
    ("wiped node keeps its identity", 60),
    ("earlier attempt not withdrawn", 30),
    ("version activated that a member cannot run", 30),
    ("format activated that a member cannot read", 30),
    ("format activated without an operator", 120),
    ("index read before it is filled", 30),
    ("apply is not deterministic", 30),
    ("hashes not compared", 30),
    ("event numbers not undone", 30),
    ("deleted rows stay counted", 10),
    ("ack policy ignored", 30),
    ("disputes ignored", 30),
    ("disputed response repeated", 30),
    ("slow requests are repeated", 30),
    ("history file deleted", 30),
    ("history deleted by a snapshot", 60),
    ("fetched history not verified", 60),
    ("recovery from the longest log", 60),
    ("old members in a restored log", 60),
    ("position of a lost entry accepted after a restore", 30),
    ("sessions survive a reset of log time", 30),
    ("sessions reused after a recovery", 60),
    ("uncommitted entries sent to subscribers", 60),
];

/// The mutants that need an archive.
const ARCHIVE_MUTANTS: &[(&str, u64)] = &[
    ("uncommitted entries archived", 20),
    ("result of an upload ignored", 20),
    ("checkpoint archived without a part", 20),
    ("history trimmed before its upload", 30),
    ("restore passes its moment", 10),
    ("compaction rule drops a counted write", 10),
    ("compaction skips an entry", 10),
    ("parts of a published stream deleted", 10),
    ("entries after the cut deleted", 10),
    ("chunk deleted that is not joined", 10),
    ("rows of an older kept checkpoint deleted", 10),
];

/// The mutants that need encryption and erasures. Their runs also have an archive.
const ERASURE_MUTANTS: &[(&str, u64)] = &[
    ("private parts under the platform's key", 10),
    ("another tenant's key destroyed", 10),
    ("key destroyed before the flush", 30),
    ("key of a person destroyed before the commit", 30),
    ("sessions refer to an erased tenant", 10),
    ("compacted events under the platform's key", 10),
];

/// The mutants that need a quorum in memory.
const MEMORY_MUTANTS: &[(&str, u64)] = &[
    ("unclean stop ignored", 30),
    ("rejoining replica votes", 30),
    ("rejoining replica counted in the quorum", 30),
    ("rejoined without catching up", 30),
    ("checkpoint ahead of the synced log", 30),
];

/// The mutants of further capabilities.
const CAPABILITY_MUTANTS: &[(&str, u64)] = &[
    ("writes during the copy of a move lost", 10),
    ("idempotency keys not moved", 10),
    ("compaction omits the stay before a move", 10),
    ("mark of an import ignored", 10),
    ("repair recorded twice", 10),
    ("repair loses its events", 10),
    ("late command of a move accepted", 10),
    ("cut without the sends", 10),
    ("cut without the executions", 10),
    ("cut without receipts", 10),
    ("cut without the arrivals", 10),
    ("cut without the departures", 10),
    ("cut keeps a later checkpoint", 10),
    ("cut without the followed events", 10),
    ("mirror does not compare the positions", 20),
    ("mirror ignores a gap", 20),
    ("mirror follows a former owner", 20),
    ("backup without later entries", 20),
    ("copy writes to the archive", 10),
    ("cut-off node reports the end", 5),
    ("event index omits an entry", 30),
    ("unavailable node kept", 5),
    ("endless timer retried", 30),
];

/// The capabilities that mutants need, by a part of their names. The first match counts.
const NEEDED_CAPABILITIES: &[(&str, &[Capability])] = &[
    ("followed events lost", &[]),
    ("without the followed events", &[SecondService, Disaster, Archive]),
    ("copy writes", &[Backups, Disaster, Archive]),
    ("cut-off node", &[SecondService]),
    ("unavailable node", &[SecondService]),
    ("mirror", &[Mirror, Moves]),
    ("backup", &[Backups, Moves]),
    ("the stay before", &[Moves, Archive]),
    ("move", &[Moves]),
    ("cut without", &[Moves]),
    ("cut keeps", &[Moves]),
    ("kafka", &[Webhooks]),
    ("event index", &[Webhooks]),
    ("lease", &[Webhooks]),
    ("parked event", &[Webhooks]),
    ("failed post", &[Webhooks]),
    ("open value", &[Webhooks]),
    ("value continues", &[Webhooks]),
    ("format", &[FormatUpgrade]),
    ("version activated", &[Upgrade]),
    ("index read before", &[Upgrade]),
    ("dispute", &[Confirmation]),
];

/// The faults that reveal the mutants of a quorum in memory.
const MEMORY_FAULTS: [Fault; 4] =
    [Fault::SlowDisk, Fault::Kill, Fault::PowerLossAtWork, Fault::Isolate];

/// The mutants that every test run searches for. Each takes few seeds.
const SAMPLE: &[&str] = &[
    "repeated message executed again",
    "failed post counts as delivered",
    "acknowledged before the sync",
    "term and vote not restored",
    "uncommitted entries not undone",
    "request table ignored",
    "tenants share idempotency keys",
    "timer fires twice",
    "deleted rows stay counted",
    "half-open connection kept",
    "apply is not deterministic",
    "history file deleted",
    "restore passes its moment",
    "compaction rule drops a counted write",
    "private parts under the platform's key",
    "sessions refer to an erased tenant",
    "writes during the copy of a move lost",
    "idempotency keys not moved",
    "compaction omits the stay before a move",
    "mark of an import ignored",
    "repair recorded twice",
    "repair loses its events",
    "cut without the sends",
    "cut without the arrivals",
    "cut without the departures",
    "cut keeps a later checkpoint",
    "cut without the followed events",
    "mirror ignores a gap",
    "backup without later entries",
    "cut-off node reports the end",
    "endless timer retried",
];

/// The mutants that only certain faults reveal. A search with all faults takes much longer.
const NEEDED_FAULTS: [(&str, &[Fault]); 12] = [
    ("endless timer retried", &[Fault::SlowRequest]),
    ("cut-off node reports the end", &[Fault::BrokenMinority]),
    ("unavailable node kept", &[Fault::BrokenMinority]),
    ("checkpoint archived without a part", &[Fault::StoreError]),
    ("history trimmed before its upload", &[Fault::StoreOutage]),
    ("dial without a timeout", &[Fault::HangingDial]),
    ("handshake without a timeout", &[Fault::HangingDial]),
    ("half-open connection kept", &[Fault::HalfOpen]),
    ("snapshot chunks written out of order", &[Fault::WipedDisk]),
    ("disputed response repeated", &[Fault::Lossy]),
    ("corruption treated as a torn write", &[Fault::CorruptLog]),
    ("undone timers are lost", &[Fault::Isolate, Fault::Lossy, Fault::Transfer]),
];

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).ok().and_then(|value| value.parse().ok()).unwrap_or(default)
}

fn options_for(name: &str, seed: u64, seconds: u64) -> Options {
    let is_among = |mutants: &[(&str, u64)]| mutants.iter().any(|(mutant, _)| *mutant == name);
    let needed = NEEDED_CAPABILITIES.iter().find(|(part, _)| name.contains(part));
    let imports = [Capability::named("imports").expect("the replica lists imports")];
    let repairs = [Capability::named("repairs").expect("the replica lists repairs")];
    let capabilities: &[Capability] = match needed {
        _ if name.starts_with("repair ") => &repairs,
        _ if name.contains("of an import") => &imports,
        _ if is_among(ERASURE_MUTANTS) => &[Erasures, Archive],
        _ if is_among(ARCHIVE_MUTANTS) => &[Archive],
        _ if is_among(MEMORY_MUTANTS) => &[MemoryQuorum],
        Some((_, capabilities)) => capabilities,
        None => &[],
    };
    let mut options = Options { micros: seconds * 1_000_000, ..Options::only(seed, capabilities) };
    if let Some((_, faults)) = NEEDED_FAULTS.iter().find(|(mutant, _)| *mutant == name) {
        options.faults = faults.to_vec();
    } else if is_among(MEMORY_MUTANTS) {
        options.faults = MEMORY_FAULTS.to_vec();
    }
    options
}

#[test]
fn the_simulator_finds_every_mutant() {
    let (searches, seeds_max) = (setting("MUTANT_RUNS", 1), setting("MUTANT_SEEDS", 2_000));
    let (only, wants_all) = (std::env::var("MUTANT").ok(), setting("MUTANT_ALL", 0) == 1);
    let mutants = || {
        [MUTANTS, MEMORY_MUTANTS, ARCHIVE_MUTANTS, ERASURE_MUTANTS, CAPABILITY_MUTANTS]
            .into_iter()
            .flatten()
    };
    let is_selected = |name: &str| match &only {
        Some(only) => only == name,
        None => wants_all || SAMPLE.contains(&name),
    };
    assert!(
        SAMPLE.iter().all(|sampled| mutants().any(|(name, _)| name == sampled)),
        "SAMPLE names an unknown mutant"
    );
    assert!(mutants().any(|(name, _)| is_selected(name)), "unknown mutant {only:?}");
    panics::install_hook();
    let mut missed = Vec::new();
    println!("| mutant | found by | seeds, median | seeds, p95 |\n|---|---|---|---|");
    for (name, seconds) in mutants().filter(|(name, _)| is_selected(name)) {
        enable_mutant(name);
        let mut seeds = Vec::new();
        let mut found_by: BTreeMap<&str, u64> = BTreeMap::new();
        for search in 0..searches {
            let found = (1..=seeds_max).find_map(|number| {
                let options = options_for(name, 1_000_000 * (search + 1) + number, *seconds);
                match run(&options, &mut || Box::new(RegisterWorkload::for_run(&options, None)))
                    .verdict
                {
                    Verdict::Passed => None,
                    Verdict::Violated(failed) | Verdict::Stuck(failed) => {
                        enable_mutant("");
                        let control = run(&options, &mut || {
                            Box::new(RegisterWorkload::for_run(&options, None))
                        });
                        assert_eq!(control.verdict, Verdict::Passed, "seed {}", options.seed);
                        enable_mutant(name);
                        Some((number, failed.invariant))
                    }
                }
            });
            match found {
                Some((number, invariant)) => {
                    seeds.push(number);
                    *found_by.entry(invariant).or_default() += 1;
                }
                None => missed.push(format!("{name}, search {search}")),
            }
        }
        seeds.sort_unstable();
        let found_by: Vec<String> =
            found_by.iter().map(|(invariant, times)| format!("{invariant} ({times})")).collect();
        let percentile = |percent: usize| {
            seeds
                .get((seeds.len() * percent / 100).min(seeds.len().saturating_sub(1)))
                .map_or("-".to_owned(), u64::to_string)
        };
        println!("| {name} | {} | {} | {} |", found_by.join(", "), percentile(50), percentile(95));
    }
    enable_mutant("");
    assert!(missed.is_empty(), "not found within {seeds_max} seeds: {missed:?}");
}

#[test]
fn the_simulation_of_migrations_finds_its_mutants() {
    panics::install_hook();
    // Each search begins at the seed that it has last printed. An outdated one only costs time.
    for (name, kind, first) in [
        ("conversion overwrites newer rows", Kind::Conversion, 1),
        ("changes after the conversion are not restored", Kind::Conversion, 3),
        ("migration finished too early", Kind::Conversion, 377),
        ("rebuild writes serving tables", Kind::Rebuild, 1),
        ("old tables miss events", Kind::Rebuild, 8),
        ("earlier events applied twice", Kind::Rebuild, 3),
        ("switched tenant moved", Kind::Conversion, 4),
    ] {
        let run = |seed| {
            let (faults, micros) = (vec![Fault::Transfer], 12_000_000);
            let mix = if name.ends_with("moved") { &[Migration, Moves][..] } else { &[Migration] };
            let options =
                Options { faults, micros, partitions: Some(mix.len()), ..Options::only(seed, mix) };
            run(&options, &mut || Box::new(RegisterWorkload::with_migration(kind))).verdict
        };
        enable_mutant(name);
        let mut verdicts = (first..=400).chain(1..first).map(|seed| (seed, run(seed)));
        let (seed, verdict) = verdicts.find(|(_, it)| *it != Verdict::Passed).expect(name);
        println!("{name}: seed {seed}: {verdict}");
        enable_mutant("");
        assert_eq!(run(seed), Verdict::Passed, "seed {seed}");
    }
}

#[test]
fn the_simulation_of_cluster_formation_finds_its_mutants() {
    for name in ["cluster init not announced", "cluster init ignores unreachable peers"] {
        enable_mutant(name);
        let mut verdicts = (1..=100).map(onebox_simulator::formation::run);
        assert!(verdicts.any(|verdict| matches!(verdict, Verdict::Violated(_))), "{name}");
    }
    enable_mutant("");
}

#[test]
fn the_simulation_of_placement_finds_its_mutants() {
    panics::install_hook();
    // Each search begins at the seed that it has last printed.
    for (name, first) in [
        ("two replicas on one host", 4),
        ("replica removed too early", 1),
        ("late change of replicas accepted", 4),
        ("deleted replica forgotten", 101),
        ("partition opened without its defaults", 1),
    ] {
        let run = |seed| {
            let (replicas, partitions, micros) =
                (Some(3), (!name.starts_with("partition")).then_some(1), 15_000_000);
            let options = Options {
                replicas,
                partitions,
                micros,
                requests_per_second: 10,
                ..Options::only(seed, &[])
            };
            run(&options, &mut || Box::new(RegisterWorkload::for_run(&options, None))).verdict
        };
        enable_mutant(name);
        let mut verdicts = (first..=400).chain(1..first).map(|seed| (seed, run(seed)));
        let (seed, verdict) = verdicts.find(|(_, it)| *it != Verdict::Passed).expect(name);
        println!("{name}: seed {seed}: {verdict}");
        enable_mutant("");
        assert_eq!(run(seed), Verdict::Passed, "seed {seed}");
    }
}

#[test]
fn the_simulation_of_load_finds_its_mutants() {
    panics::install_hook();
    let run = |seed| {
        let options = Options {
            faults: Vec::new(),
            micros: 12_000_000,
            machines: Some(3),
            partitions: Some(1),
            ..Options::only(seed, &[Load])
        };
        run(&options, &mut || Box::new(RegisterWorkload::for_run(&options, None))).verdict
    };
    for (name, invariant) in [
        ("no heartbeats during a long turn", "load causes no election"),
        ("all calls are admitted", "useful work continues"),
        ("the place of a call is lost after a surge", "the cluster recovers from load"),
        ("a watch ignores missing rows", "watches miss no change"),
    ] {
        enable_mutant(name);
        let seed = (1..=40)
            .find(|seed| matches!(run(*seed), Verdict::Violated(it) if it.invariant == invariant))
            .expect(invariant);
        println!("{name}: seed {seed}: {invariant}");
        enable_mutant("");
        assert_eq!(run(seed), Verdict::Passed, "seed {seed}");
    }
}
