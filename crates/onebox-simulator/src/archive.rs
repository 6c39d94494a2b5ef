//! The archive of a run: its settings, the checks of its jobs, and the rare paths that they reach.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use onebox_replica::archive::{ArchiveConfig, Descriptor};
use onebox_replica::{Job, TimelineId};
use onebox_store::LogIndex;
use onebox_store::history::HistoryTrim;

use crate::faults::Fault;
use crate::invariants::Violation;
use crate::machine::ReplicaId;
use crate::object_store::MemoryStore;
use crate::partition::Partition;
use crate::random::Random;
use crate::simulation::{FIRST_TIMELINE, Simulation};

const KEPT: &str = "committed entries are on the disk or in the archive";
const CATCHES_UP: &str = "the archive catches up";
const TRIMMED: &str = "archived history is trimmed";

/// Microseconds by which a slow store delays a job at most.
const SLOW_STORE_DELAY_MAX: u64 = 4_000_000;

/// A rare path in the code of the archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ArchivePath {
    /// A replica removed history files.
    Trim,
    /// A subscriber received entries that are not on the disk of their sender.
    Read,
    /// A replica started with a state from the archive.
    FetchedState,
    /// An upload found that another upload had created its chunk.
    CompetingUpload,
    /// The import of a checkpoint skipped the parts that an earlier attempt had written.
    ResumedImport,
    /// A restore completed after an interruption.
    ResumedRestore,
    /// A recovered or restored cluster continued the archive of the earlier timeline.
    ChildTimeline,
    /// A compaction continued an earlier stream.
    ContinuedCompaction,
    /// A compaction found that another compaction had published its stream.
    CompetingCompaction,
    /// The entries before a compacted stream were given up.
    OriginalsGivenUp,
}

/// How often each rare path was reached.
pub type ArchiveCounts = BTreeMap<ArchivePath, u64>;

impl ArchivePath {
    /// All rare paths.
    pub const ALL: [ArchivePath; 10] = [
        ArchivePath::Trim,
        ArchivePath::Read,
        ArchivePath::FetchedState,
        ArchivePath::CompetingUpload,
        ArchivePath::ResumedImport,
        ArchivePath::ResumedRestore,
        ArchivePath::ChildTimeline,
        ArchivePath::ContinuedCompaction,
        ArchivePath::CompetingCompaction,
        ArchivePath::OriginalsGivenUp,
    ];
}

impl fmt::Display for ArchivePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ArchivePath::Trim => "trims of the history",
            ArchivePath::Read => "reads of archived entries",
            ArchivePath::FetchedState => "starts with an archived state",
            ArchivePath::CompetingUpload => "competing uploads",
            ArchivePath::ResumedImport => "resumed imports of a checkpoint",
            ArchivePath::ResumedRestore => "resumed restores",
            ArchivePath::ChildTimeline => "timelines with a parent",
            ArchivePath::ContinuedCompaction => "compactions of an earlier stream",
            ArchivePath::CompetingCompaction => "competing compactions",
            ArchivePath::OriginalsGivenUp => "deletions of original entries",
        })
    }
}

/// The store and the archive settings of a cluster.
#[derive(Debug, Clone)]
pub(crate) struct ClusterArchive {
    pub(crate) store: MemoryStore,
    pub(crate) timeline: TimelineId,
    partitions: u32,
    interval_ticks: u64,
    chunk_bytes: usize,
    checkpoint_bytes: u64,
    history_bytes: u64,
}

impl ClusterArchive {
    pub(crate) fn draw(seed: u64, partitions: usize) -> ClusterArchive {
        let mut random = Random::stream(seed, "archive settings", 0);
        ClusterArchive {
            store: MemoryStore::new(seed),
            timeline: FIRST_TIMELINE,
            partitions: partitions as u32,
            interval_ticks: random.choose(&[2, 8, 20]),
            chunk_bytes: random.choose(&[1 << 10, 4 << 10, 64 << 10]),
            checkpoint_bytes: random.choose(&[4 << 10, 32 << 10, 128 << 10]),
            history_bytes: random.choose(&[0, 0, 16 << 10]),
        }
    }

    /// Returns the same settings with a copy of the store, for a rehearsal.
    pub(crate) fn copy(&self, timeline: TimelineId) -> ClusterArchive {
        ClusterArchive { store: self.store.copy(), timeline, ..*self }
    }

    pub(crate) fn config(&self, partition: usize) -> ArchiveConfig {
        let partition = partition as u32;
        ArchiveConfig {
            store: Arc::new(self.store.clone()),
            descriptor: Descriptor::new("simulated", self.timeline, partition, self.partitions),
            interval_ticks: self.interval_ticks,
            chunk_bytes: self.chunk_bytes,
            checkpoint_bytes: self.checkpoint_bytes,
            history_bytes: self.history_bytes,
            samples: 1,
        }
    }

    /// Returns a configuration that no fault affects, for checks.
    pub(crate) fn reliable(&self, partition: usize) -> ArchiveConfig {
        ArchiveConfig { store: Arc::new(self.store.reliable()), ..self.config(partition) }
    }
}

impl Simulation {
    pub(crate) fn store(&self) -> Option<&MemoryStore> {
        self.archive.as_ref().map(|archive| &archive.store)
    }

    pub(crate) fn count(&self, path: ArchivePath) {
        if let Some(store) = self.store() {
            store.count(path);
        }
    }

    /// Returns the microseconds for which a job waits for the store.
    pub(crate) fn draw_store_delay(&mut self, job: &Job) -> u64 {
        let is_slow = matches!(job, Job::Archive(_) | Job::ReadArchive(_))
            && self.store().is_some_and(|store| store.has_fault(Fault::StoreSlow));
        if is_slow { self.random.below(SLOW_STORE_DELAY_MAX) } else { 0 }
    }

    /// Checks the entries that the archive has received since the last call.
    pub(crate) fn check_uploads(&mut self, partition: usize) -> Result<(), Violation> {
        let Some(archive) = &self.archive else { return Ok(()) };
        let Partition { archived, checker, .. } = &mut self.partitions[partition];
        archived.read_new(&archive.reliable(partition), &checker.keys, &checker.entries)
    }

    /// Checks a completed trim.
    pub(crate) fn check_trim(
        &self,
        ReplicaId { machine, partition }: ReplicaId,
        HistoryTrim { first, last, .. }: HistoryTrim,
    ) -> Result<(), Violation> {
        self.count(ArchivePath::Trim);
        let archived = self.partitions[partition].archived.last();
        if last > archived {
            let what =
                format!("machine {machine} removed entry {last}, the archive ends at {archived}");
            return Err((KEPT, what));
        }
        let prefix = format!("{}history/{:016}-", self.plan.folder(partition), first.0);
        match self.machines[machine].disk.files().iter().find(|file| file.starts_with(&prefix)) {
            Some(file) => Err((TRIMMED, format!("machine {machine} still has {file}"))),
            None => Ok(()),
        }
    }

    /// Makes the subscriber read the first entry again, after the last fault.
    pub(crate) fn begin_archive_catch_up(&mut self) {
        if self.archive.is_some() {
            for partition in &mut self.partitions {
                partition.next_read = LogIndex(1);
            }
        }
    }

    /// Checks that the archive has the entries and a checkpoint, that the subscriber has read the
    /// first entry again, and that no machine keeps more history than it must.
    pub(crate) fn check_archive_caught_up(&mut self) -> Result<(), Violation> {
        let Some(archive) = &self.archive else { return Ok(()) };
        for (number, partition) in self.partitions.iter().enumerate() {
            let Partition { archived, goal, next_read, .. } = partition;
            let (last, checkpoint) = (archived.last(), archived.newest_checkpoint());
            if last < *goal || checkpoint == LogIndex(0) || *next_read == LogIndex(1) {
                let what = format!(
                    "partition {number} has archived {last} of {goal} entries and the \
                     checkpoint of entry {checkpoint}; the subscriber waits for entry {next_read}"
                );
                return Err((CATCHES_UP, what));
            }
            for (index, machine) in self.machines.iter_mut().enumerate() {
                let Some(running) = machine.running_mut(number) else { continue };
                let (applied, log) = (running.replica.status().applied, running.replica.entries());
                let needed = checkpoint.min(applied).min(LogIndex(log.first_kept().0 - 1));
                if let Ok(Some(old)) = log.history().oldest_file(needed, archive.history_bytes) {
                    let what =
                        format!("machine {index} keeps entries {} to {}", old.first, old.last);
                    return Err((TRIMMED, what));
                }
            }
        }
        Ok(())
    }
}
