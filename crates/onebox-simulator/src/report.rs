//! The results of a run: its verdict, its trace and its counts, and a page that draws the trace.
//!
//! This file has the [`Report`], which contains all results. The layers above fill them in.

pub(crate) mod archive_paths;
pub mod panics;
pub(crate) mod tally;
pub mod timeline_view;
pub mod trace;
pub mod trace_page;
pub(crate) mod verdict;

use std::collections::BTreeMap;

use onebox_service::buggify::FireCounts;

use crate::plan::capabilities::Mix;
use crate::plan::faults::Counts;
use crate::report::archive_paths::ArchiveCounts;
use crate::report::trace::Trace;
use crate::report::verdict::Verdict;

/// The result of a run, and its statistics.
#[derive(Debug, Clone)]
pub struct Report {
    /// Whether the invariants held.
    pub verdict: Verdict,
    /// The capabilities that have had an effect.
    pub capabilities: Mix,
    /// How often the run has reached each path of these capabilities.
    pub paths: tally::Counts,
    /// The checks that the run has omitted, with their reasons.
    pub skipped: tally::Counts,
    /// The number of machines.
    pub machines: usize,
    /// The length of the run in virtual microseconds.
    pub micros: u64,
    /// The number of simulated events.
    pub events: u64,
    /// The number of partitions.
    pub partitions: usize,
    /// The number of terms with a leader that served requests, of all partitions.
    pub leaders: usize,
    /// The number of acknowledged writes.
    pub acknowledged: u64,
    /// The longest time without an acknowledged write, in virtual microseconds.
    pub write_pause_max: u64,
    /// The number of requests that were repeated under their idempotency key.
    pub repeated: u64,
    /// How often a replica reported a final status of a request with an unknown outcome.
    pub statuses_known: u64,
    /// The number of operations, and of those with an unknown result.
    pub operations: (usize, usize),
    /// How often each method succeeded, and how often it refused a request.
    pub methods: BTreeMap<&'static str, (u64, u64)>,
    /// The number of histories whose linearizability could not be decided within the step limit.
    pub undecided: u64,
    /// True if too few replicas could vote after unclean stops.
    pub needs_recovery: bool,
    /// The number of committed entries, of all partitions.
    pub entries: u64,
    /// The numbers of messages that were sent, lost and duplicated.
    pub messages: (u64, u64, u64),
    /// How often each fault was injected, and how often it was not applicable.
    pub faults: Counts,
    /// How often each rare condition of `buggify` was triggered.
    pub buggified: FireCounts,
    /// How often each rare path of the archive was reached; `None` without an archive.
    pub archive: Option<ArchiveCounts>,
    /// The number of erased tenants; `None` without encryption.
    pub erasures: Option<u64>,
    /// The states that a migration has passed; empty without a migration.
    pub migration: MigrationCounts,
    /// A hash of everything that happened. Equal runs have equal hashes.
    pub trace_hash: u64,
    /// The events of the run.
    pub trace: Trace,
}

/// How often the operator has found a tenant in each phase, or a partition in each stage.
pub type MigrationCounts = BTreeMap<String, u64>;
