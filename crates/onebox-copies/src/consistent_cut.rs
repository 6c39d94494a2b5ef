//! Finds the latest moment that the copies of the partitions of one or more services have in common.
//!
//! The copies in a backup, in an archive or on surviving nodes end at different times. One of them
//! may then have executed a message that another one has not sent. A *consistent cut* ends each
//! partition before its first entry whose cause is missing:
//!
//! ```text
//! partition 0   ── send 1 ── receipt 1 ┤ end of the copy
//! partition 1   ───── execute 1 ─────────┤ execute 2 ── write ── end of the copy
//!                                       cut
//! ```
//!
//! The search reads all logs side by side, and passes an entry only after its causes. It compares no
//! clocks, and runs no code of the service.
//!
//! Invariant: the cut contains all entries that were committed before the first entry that a copy
//! lacks. Only committed entries have effects, so these entries contain their causes.

pub(crate) mod archive_copy;
mod causes;
mod identities;
mod log_scan;
mod ties;

use std::collections::BTreeMap;
use std::fmt;

use onebox_replica::rebuild::archived_state::Progress;
use onebox_service::function::registry::Registry;
use onebox_service::mutant::mutant;
use onebox_service::version::FIRST_VERSION;
use onebox_service::{Fault, Time, Timestamp};
use onebox_store::LogIndex;
use onebox_store::keys::Keys;
use onebox_store::log::LogEntry;

use self::causes::{Causes, Place};
use self::log_scan::LogScan;
pub use self::ties::Ties;

/// The facts about the cluster of a service that its rows do not state.
#[derive(Debug, Clone, Copy)]
pub struct Cluster {
    /// The short name of the service. Messages and events of services outside of the cut need no
    /// cause.
    pub service: &'static str,
    /// The number of partitions with a copy. Any later partition counts as empty.
    pub partitions: u32,
    /// The number of home partitions.
    pub homes: u32,
    /// The oldest version of `apply` in this build.
    pub oldest_version: u32,
    /// Returns the home partition of a tenant among a number of partitions.
    pub home_partition: fn(&str, u32) -> u32,
}

/// The states and entries that exist of one partition.
pub trait PartitionCopy {
    /// Returns the keys of the partition.
    fn keys(&self) -> Keys;
    /// Returns the entries as of which the copy has rows, the newest first. The list ends with entry
    /// 0 if the copy has all entries, and is never empty.
    fn states(&self) -> Vec<LogIndex>;
    /// Reads the ties of one of these states, except that of entry 0.
    ///
    /// # Errors
    /// The rows cannot be read.
    fn ties(&mut self, state: LogIndex, progress: &mut dyn FnMut(Progress)) -> Result<Ties, Fault>;
    /// Returns some entries from `from` on, or none after the end.
    ///
    /// # Errors
    /// The entries cannot be read.
    fn entries(&mut self, from: LogIndex) -> Result<Vec<LogEntry>, Fault>;
    /// Returns the last entry that is known to be committed. A leader may have replaced later ones.
    fn last_committed(&self) -> LogIndex {
        LogIndex(u64::MAX)
    }
}

/// The result of [`find`]. Its text is a report for the operator, and empty if nothing is wrong.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsistentCut {
    /// The end of each partition.
    pub ends: Vec<End>,
    /// The effects without a cause that the cut contains nevertheless. Either the original cluster
    /// had them, too, or a copy has no state that is old enough.
    pub misfits: Vec<String>,
}

/// The end of one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct End {
    /// The name of the partition in reports.
    pub partition: String,
    /// The last entry in the cut.
    pub last: LogIndex,
    /// The later entries of the copy, if it has any.
    pub given_up: Option<GivenUp>,
}

/// The entries of a copy that follow the cut.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GivenUp {
    /// The last entry of the copy.
    pub last: LogIndex,
    /// The missing cause of the first entry.
    pub reason: String,
    /// The acknowledged writes, by tenant and method. The tenant of an operator's command is empty.
    pub writes: BTreeMap<(String, String), Writes>,
}

/// Some writes of one kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Writes {
    /// Their number.
    pub count: u64,
    /// The log time of the first one.
    pub first: Time,
    /// The log time of the last one.
    pub last: Time,
}

/// Checks that each tenant is served once, that all outboxes fit their inboxes, and that no follower
/// is ahead of its source. Returns a description of each exception.
#[must_use]
pub fn misfits(clusters: &[Cluster], all: &[Ties]) -> Vec<String> {
    Causes { clusters, all }.misfits()
}

/// Describes each service whose partitions run different code. Like an interrupted push, this is no
/// misfit: an earlier cut would give up writes, and a repeated push gives up none.
pub(super) fn unfinished_pushes(clusters: &[Cluster], mut all: &[Ties]) -> String {
    let mut warnings = String::new();
    for Cluster { service, partitions, .. } in clusters {
        let (own, later) = all.split_at(*partitions as usize);
        all = later;
        let code = |ties: &Ties| describe_code(&ties.modules);
        let Some(first) = own.first().map(code) else { continue };
        if let Some((number, other)) = own.iter().map(code).enumerate().find(|it| it.1 != first) {
            warnings += &format!(
                "WARNING: the copy of {service} ends inside a push or a rollback: partition 0 runs \
                 {first}, and partition {number} runs {other}. Repeat that command after the start\n"
            );
        }
    }
    warnings
}

fn describe_code(modules: &Registry) -> String {
    let trial = modules.active().filter(|it| !it.trial_tenants().is_empty());
    let trial = trial.map(|it| format!("{} for {}", it.id(), it.trial_tenants().join(",")));
    let functions = modules.serving().into_iter().map(|(method, id)| format!("{id} for {method}"));
    let service = modules.serving_module().map(|it| it.id().to_string());
    let all = Vec::from_iter(service.into_iter().chain(trial).chain(functions));
    if all.is_empty() { "no pushed code".to_owned() } else { all.join(" and ") }
}

/// Returns the latest consistent cut of the copies, which are in the order of their clusters and
/// partitions. `progress` receives the position of a cluster, and a partition.
///
/// # Errors
/// A copy cannot be read.
pub fn find(
    clusters: &[Cluster],
    copies: &mut [impl PartitionCopy],
    progress: &mut dyn FnMut(usize, u32, Progress),
) -> Result<ConsistentCut, Fault> {
    let placed = copies.iter_mut().zip(Place::all(clusters));
    let states = placed.map(|(copy, place)| usable_states(clusters[place.cluster], copy));
    let states = states.collect::<Result<Vec<_>, _>>()?;
    let oldest = states.iter().map(Vec::len).max().unwrap_or(1) - 1;
    let (mut age, mut first) = (0, None);
    loop {
        let starts = Vec::from_iter(states.iter().map(|states| states[age.min(states.len() - 1)]));
        let cut = scan_from(clusters, copies, &starts, progress)?;
        // A misfit means that a state is later than the cut, unless the scan has read all entries.
        let has_read_all = starts.iter().all(|start| start.0 == 0);
        if cut.misfits.is_empty() || has_read_all || mutant("cut keeps a later checkpoint") {
            return Ok(cut);
        }
        let first = first.get_or_insert(cut);
        if age >= oldest {
            // Going back does not help, so it must not give up more writes.
            return Ok(first.clone());
        }
        // Doubling the age bounds the entries that are read again.
        age = 2 * age + 1;
    }
}

/// Returns the states of a copy, without the empty one if this build cannot apply the first entry.
fn usable_states(cluster: Cluster, copy: &mut impl PartitionCopy) -> Result<Vec<LogIndex>, Fault> {
    let mut states = copy.states();
    if let [_, .., LogIndex(0)] = states[..]
        && cluster.oldest_version > FIRST_VERSION
        && log_scan::first_version(copy)?.is_some_and(|first| first < cluster.oldest_version)
    {
        states.pop();
    }
    Ok(states)
}

/// Advances all partitions from a state, until each is at its end or lacks a cause.
fn scan_from(
    clusters: &[Cluster],
    copies: &mut [impl PartitionCopy],
    starts: &[LogIndex],
    progress: &mut dyn FnMut(usize, u32, Progress),
) -> Result<ConsistentCut, Fault> {
    let (mut ties, mut scans) = (Vec::new(), Vec::new());
    for ((copy, start), place) in copies.iter_mut().zip(starts).zip(Place::all(clusters)) {
        ties.push(match start {
            LogIndex(0) => Ties::new(&copy.keys()),
            _ => copy.ties(*start, &mut |step| progress(place.cluster, place.partition, step))?,
        });
        scans.push(LogScan::new(clusters, place, copy, *start));
    }
    loop {
        let mut has_advanced = false;
        for scan in &mut scans {
            has_advanced |= scan.advance(&mut ties, progress)?;
        }
        if has_advanced {
            continue;
        }
        let ends = scans.iter_mut().map(|scan| scan.end(&ties));
        if let Some(ends) = Option::from_iter(ends.collect::<Result<Vec<_>, _>>()?) {
            return Ok(ConsistentCut { ends, misfits: misfits(clusters, &ties) });
        }
    }
}

impl fmt::Display for ConsistentCut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for End { partition, last, given_up } in &self.ends {
            let Some(GivenUp { last: end, reason, writes }) = given_up else { continue };
            let (first, count) = (last.next(), writes.values().map(|it| it.count).sum::<u64>());
            writeln!(f, "{partition}: entries {first} to {end} are given up: {reason}")?;
            writeln!(f, "  acknowledged writes among them: {count}")?;
            for ((tenant, method), Writes { count, first, last }) in writes {
                let [first, last] = [first, last].map(|time| Timestamp::from(*time));
                let of = if tenant.is_empty() { "" } else { &format!(" of {tenant:?}") };
                writeln!(f, "    {method}{of}: {count}, from {first} to {last}")?;
            }
        }
        self.misfits.iter().try_for_each(|misfit| writeln!(f, "WARNING: {misfit}"))
    }
}
