//! Adds up the reports of all runs of `simulate`.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::{IsTerminal, Write as _};
use std::time::Instant;

use onebox_simulator::{
    ArchiveCounts, ArchivePath, Capability, Counts, Fault, Mix, Options, Report, Verdict,
};

use super::Job;

/// The command fails if the simulator drew a fault at least this often, but could never inject it.
const NOT_APPLICABLE_MAX: u64 = 100;

/// The results of all runs.
#[derive(Default)]
pub(super) struct Summary {
    /// The number of seeds.
    runs: u64,
    /// The number of seeds that were run twice.
    twice: u64,
    micros: u64,
    undecided: u64,
    /// The number of runs that needed `cluster recover`.
    recoveries: u64,
    repeated: u64,
    statuses_known: u64,
    leaders: Vec<usize>,
    acknowledged: Vec<u64>,
    methods: BTreeMap<&'static str, (u64, u64)>,
    faults: BTreeMap<Fault, (u64, u64)>,
    buggified: BTreeMap<&'static str, u64>,
    /// The number of runs with an archive.
    archive_runs: u64,
    archive: ArchiveCounts,
    encrypted_runs: u64,
    erasures: u64,
    migration: onebox_simulator::MigrationCounts,
    /// The number of runs in which both capabilities of a pair have had an effect.
    pairs: BTreeMap<(Capability, Capability), u64>,
    paths: Counts,
    skipped: Counts,
    /// The hash of each seed's run.
    hashes: BTreeMap<u64, u64>,
    pub(super) failed: Option<(Options, Report)>,
    /// The hash of the failed seed's second run, if it differs from the first.
    pub(super) second_hash: Option<u64>,
    pub(super) last: Option<(Options, Report)>,
    /// The time of the last progress line, in seconds.
    printed_at: u64,
}

impl Summary {
    /// Adds a run, and the hash of the same seed's second run if there was one.
    pub(super) fn add(&mut self, options: Options, report: Report, second_hash: Option<u64>) {
        self.runs += 1;
        self.twice += u64::from(second_hash.is_some());
        self.micros += report.micros * if second_hash.is_some() { 2 } else { 1 };
        self.hashes.insert(options.seed, report.trace_hash);
        self.undecided += report.undecided;
        self.recoveries += u64::from(report.needs_recovery);
        self.encrypted_runs += u64::from(report.erasures.is_some());
        self.erasures += report.erasures.unwrap_or(0);
        self.archive_runs += u64::from(report.archive.is_some());
        for (path, count) in report.archive.iter().flatten() {
            *self.archive.entry(*path).or_default() += count;
        }
        for (sums, counts) in [
            (&mut self.migration, &report.migration),
            (&mut self.paths, &report.paths),
            (&mut self.skipped, &report.skipped),
        ] {
            counts.iter().for_each(|(name, count)| *sums.entry(name.clone()).or_default() += count);
        }
        for one in report.capabilities.iter() {
            for other in report.capabilities.iter() {
                *self.pairs.entry((one, other)).or_default() += 1;
            }
        }
        self.repeated += report.repeated;
        self.statuses_known += report.statuses_known;
        self.leaders.push(report.leaders);
        self.acknowledged.push(report.acknowledged);
        for (method, (done, refused)) in &report.methods {
            let sum = self.methods.entry(method).or_default();
            *sum = (sum.0 + done, sum.1 + refused);
        }
        for (fault, (injected, not_applicable)) in &report.faults {
            let sum = self.faults.entry(*fault).or_default();
            *sum = (sum.0 + injected, sum.1 + not_applicable);
        }
        for (place, count) in &report.buggified {
            *self.buggified.entry(place).or_default() += count;
        }
        let different = second_hash.filter(|hash| *hash != report.trace_hash);
        if (report.verdict == Verdict::Passed && different.is_none()) || self.failed.is_some() {
            self.last = Some((options, report));
        } else {
            self.failed = Some((options, report));
            self.second_hash = different;
        }
    }

    /// Prints the progress at most once per second, if standard error is a terminal.
    pub(super) fn print_progress(&mut self, began: Instant, seeds: u64) {
        let seconds = began.elapsed().as_secs();
        if seconds > self.printed_at && std::io::stderr().is_terminal() {
            self.printed_at = seconds;
            eprint!(
                "\r{} of {seeds} seeds, {:.1} seeds/s ",
                self.runs,
                self.runs as f64 / began.elapsed().as_secs_f64()
            );
            let _ = std::io::stderr().flush();
        }
    }

    /// Returns one line for each seed, ordered by seed.
    pub(super) fn hashes_text(&self) -> String {
        let mut out = String::new();
        for (seed, hash) in &self.hashes {
            let _ = writeln!(out, "seed {seed} trace {hash:016x}");
        }
        out
    }

    pub(super) fn text(&self, job: &Job, began: Instant) -> String {
        let elapsed = began.elapsed().as_secs_f64();
        let mut leaders = self.leaders.clone();
        let mut acknowledged = self.acknowledged.clone();
        leaders.sort_unstable();
        acknowledged.sort_unstable();
        let twice = if job.twice_percent > 0 {
            format!(" ({} of them twice)", self.twice)
        } else {
            String::new()
        };
        let mut out = String::new();
        let _ = writeln!(
            out,
            "{} seeds{twice} in {elapsed:.1} s: {:.1} seeds/s, {:.0} times real time",
            self.runs,
            self.runs as f64 / elapsed,
            self.micros as f64 / 1e6 / elapsed
        );
        if let Some(budget) = job.budget {
            let _ = writeln!(
                out,
                "{} of {} seeds within the budget of {} s",
                self.runs,
                job.seeds,
                budget.as_secs()
            );
        }
        let median = leaders.len() / 2;
        let _ = writeln!(
            out,
            "leaders per run: median {}, minimum {}; acknowledged writes: median {}, minimum {}",
            leaders.get(median).unwrap_or(&0),
            leaders.first().unwrap_or(&0),
            acknowledged.get(median).unwrap_or(&0),
            acknowledged.first().unwrap_or(&0)
        );
        let _ = writeln!(
            out,
            "{} requests repeated under their key, {} unknown outcomes resolved by a query",
            self.repeated, self.statuses_known
        );
        if self.recoveries > 0 {
            let _ = writeln!(out, "{} runs needed a recovery after unclean stops", self.recoveries);
        }
        if self.undecided > 0 {
            let _ = writeln!(
                out,
                "{} histories with too many unknown outcomes to decide their linearizability",
                self.undecided
            );
        }
        for (method, (done, refused)) in &self.methods {
            let _ = writeln!(out, "{done:>9} {method} (and {refused} refused)");
        }
        for (fault, (injected, not_applicable)) in &self.faults {
            let _ = writeln!(
                out,
                "{injected:>9} {fault}{}",
                if *not_applicable > 0 {
                    format!(" (and {not_applicable} not applicable)")
                } else {
                    String::new()
                }
            );
        }
        if self.encrypted_runs > 0 {
            let (runs, erasures) = (self.encrypted_runs, self.erasures);
            let _ =
                writeln!(out, "{runs:>9} runs with encryption, which erased {erasures} tenants");
        }
        for (state, count) in &self.migration {
            let _ = writeln!(out, "{count:>9} migration: {state}");
        }
        if self.archive_runs > 0 {
            let _ = writeln!(out, "{:>9} runs with an archive", self.archive_runs);
            for path in ArchivePath::ALL {
                let count = self.archive.get(&path).unwrap_or(&0);
                let _ = writeln!(out, "{count:>9} archive: {path}");
            }
        }
        for (place, count) in &self.buggified {
            let _ = writeln!(out, "{count:>9} buggified: {place}");
        }
        for (path, count) in &self.paths {
            let _ = writeln!(out, "{count:>9} {path}");
        }
        for (check, runs) in &self.skipped {
            let _ = writeln!(out, "{runs:>9} runs skipped {check}");
        }
        out + &self.pairs_text()
    }

    /// Returns a triangle with the number of runs for each pair of capabilities.
    fn pairs_text(&self) -> String {
        let met = Vec::from_iter(Mix::ALL.iter().filter(|it| self.pairs.contains_key(&(*it, *it))));
        let (width, mut never) = (self.runs.to_string().len().max(2), 0);
        let mut out = String::from(
            "\nruns in which two capabilities met; each row ends with its own runs:\n",
        );
        for (row, one) in met.iter().enumerate() {
            let _ = write!(out, "{:>2} {one:<14}", row + 1);
            for other in &met[..=row] {
                let runs = self.pairs.get(&(*one, *other)).unwrap_or(&0);
                never += u64::from(*runs == 0);
                let _ = write!(out, " {runs:>width$}");
            }
            out.push('\n');
        }
        let numbers = String::from_iter((1..=met.len()).map(|number| format!(" {number:>width$}")));
        let _ = writeln!(out, "{:17}{numbers}\n{never} of these pairs never met", "");
        let absent = Mix::from_iter(Mix::ALL.iter().filter(|it| !met.contains(it)));
        if absent != Mix::default() {
            let _ = writeln!(out, "in no run: {absent}");
        }
        out
    }

    /// Returns the faults that the simulator drew often but could never inject. The runs therefore
    /// did not test these faults.
    pub(super) fn never_injected(&self) -> Vec<Fault> {
        let never = |(injected, not_applicable): &(u64, u64)| {
            *injected == 0 && *not_applicable >= NOT_APPLICABLE_MAX
        };
        self.faults.iter().filter(|(_, counts)| never(counts)).map(|(fault, _)| *fault).collect()
    }
}
