//! The work that a replica passes to other threads, and its results.

use onebox_service::person::KeyAddress;
use onebox_service::{Fault, FaultKind, TenantId};
use onebox_store::Disk;
use onebox_store::history::HistoryTrim;
use onebox_store::log::{self, Copied, HistoryCopy, LogScrub, SegmentNumber};
use onebox_store::state::{
    FlushJob, Flushed, MergeJob, Merged, ScrubJob, ScrubProgress, SnapshotImport, SurveyJob,
    Surveyed,
};

use super::history_upkeep::{UpkeepDone, UpkeepJob};
use super::token_loading::{TokenJob, TokensLoaded};
use crate::archive::archiver::{ArchiveJob, ArchiveStep};
use crate::archive::reader::{ArchiveRead, ReadJob};
use crate::consensus::durability::UncleanFile;
use crate::executor::prefetch::PrefetchJob;
use crate::protocol::membership::PeerId;
use crate::protocol::peer::{HistoryBlock, SnapshotChunk};
use crate::transfer::entries_transfer::{EntriesJob, EntriesRead};
use crate::transfer::history_transfer::{HistoryReadJob, HistoryWriteJob, HistoryWritten};
use crate::transfer::snapshot_transfer::{ImportJob, RowsJob};

/// Work that takes long. The host runs it on another thread and returns the result as an input.
#[derive(Debug)]
pub enum Job {
    /// Writes a memtable to the checkpoint.
    Flush(Box<FlushJob>),
    /// Merges sorted runs of rows.
    Merge(MergeJob),
    /// Preallocates a log segment.
    PreallocateSegment {
        /// The size of the segment.
        segment_bytes: u64,
        /// The job fails with `DiskFull` unless so many bytes stay free.
        free_min: u64,
    },
    /// Copies committed entries to the history.
    CopyToHistory(Box<HistoryCopy>),
    /// Removes log segments whose entries are in the history.
    RemoveSegments(Vec<SegmentNumber>),
    /// Reads the rows of queued requests into memory. This job must finish before the requests are
    /// executed. Run it on a thread of its own, so that it does not wait for other jobs.
    Prefetch(PrefetchJob),
    /// Reads keys of the checkpoint, so that the writer recognizes appended rows.
    Survey(SurveyJob),
    /// Opens tokens in the indexes on personal fields.
    LoadTokens(Box<TokenJob>),
    /// Verifies some rows of the checkpoint.
    Scrub {
        /// The scrub to continue.
        job: Box<ScrubJob>,
        /// The number of rows to verify.
        rows: usize,
    },
    /// Verifies a segment of the log.
    ScrubLog(Box<LogScrub>),
    /// Reads a chunk of a snapshot for a peer.
    ReadRows(Box<RowsJob>),
    /// Writes a chunk of a peer's snapshot.
    Import(Box<ImportJob>),
    /// Reads a block of the history for a peer.
    ReadHistory(HistoryReadJob),
    /// Verifies and writes a block of a peer's history.
    WriteHistory(Box<HistoryWriteJob>),
    /// Verifies or repairs a part of a history file.
    HistoryUpkeep(Box<UpkeepJob>),
    /// Reads old entries for a backup.
    ReadEntries(Box<EntriesJob>),
    /// Takes a step of the archiver. It waits for the network, and needs a thread of its own.
    Archive(Box<ArchiveJob>),
    /// Reads entries from the archive. It waits for the network, and needs a thread of its own.
    ReadArchive(Box<ReadJob>),
    /// Removes history files whose entries are in the archive.
    TrimHistory(HistoryTrim),
    /// Removes the keys of erased tenants from the keyring.
    DestroyKeys(Vec<TenantId>),
    /// Removes the keys of erased persons from the keyring.
    DestroyPersonKeys(Vec<KeyAddress>),
    /// Creates or removes the file `unclean`.
    SetUncleanFile {
        /// True to create the file.
        should_exist: bool,
    },
}

/// The result of a job.
#[derive(Debug)]
pub enum JobDone {
    /// Of [`Job::Flush`].
    Flush(Result<Box<Flushed>, Fault>),
    /// Of [`Job::Merge`].
    Merge(Merged),
    /// Of [`Job::PreallocateSegment`].
    PreallocateSegment(Result<(), Fault>),
    /// Of [`Job::CopyToHistory`].
    CopyToHistory(Result<Copied, Fault>),
    /// Of [`Job::RemoveSegments`].
    RemoveSegments(Result<(), Fault>),
    /// Of [`Job::Prefetch`].
    Prefetch,
    /// Of [`Job::Survey`].
    Survey(Result<Surveyed, Fault>),
    /// Of [`Job::LoadTokens`].
    LoadTokens(Result<TokensLoaded, Fault>),
    /// Of [`Job::Scrub`]: the progress, and the scrub to continue.
    Scrub(Result<ScrubProgress, Fault>, Box<ScrubJob>),
    /// Of [`Job::ScrubLog`]: the scrub to continue; `None` if it is complete.
    ScrubLog(Result<Option<Box<LogScrub>>, Fault>),
    /// Of [`Job::ReadRows`]: the receiver, and the rows.
    ReadRows(Result<(PeerId, Box<SnapshotChunk>), Fault>),
    /// Of [`Job::Import`]: the import to continue; `None` if the snapshot is complete.
    Import(Result<Option<Box<SnapshotImport>>, Fault>),
    /// Of [`Job::ReadHistory`]: the receiver, and the block.
    ReadHistory(Result<(PeerId, HistoryBlock), Fault>),
    /// Of [`Job::WriteHistory`].
    WriteHistory(HistoryWritten),
    /// Of [`Job::HistoryUpkeep`].
    HistoryUpkeep(Box<UpkeepDone>),
    /// Of [`Job::ReadEntries`].
    ReadEntries(Result<Box<EntriesRead>, Fault>),
    /// Of [`Job::Archive`].
    Archive(Box<ArchiveStep>),
    /// Of [`Job::ReadArchive`].
    ReadArchive(Box<ArchiveRead>),
    /// Of [`Job::TrimHistory`].
    TrimHistory(Result<(), Fault>),
    /// Of [`Job::DestroyKeys`] and [`Job::DestroyPersonKeys`].
    DestroyKeys(Result<Vec<TenantId>, Fault>),
    /// Of [`Job::SetUncleanFile`].
    SetUncleanFile(Result<(), Fault>),
}

impl Job {
    /// Runs the job to its end.
    pub fn run(self, disk: &dyn Disk) -> JobDone {
        match self {
            Job::Flush(job) => JobDone::Flush(job.run().map(Box::new)),
            Job::Merge(job) => JobDone::Merge(job.run()),
            Job::PreallocateSegment { segment_bytes, free_min } => {
                JobDone::PreallocateSegment(preallocate(disk, segment_bytes, free_min))
            }
            Job::CopyToHistory(job) => JobDone::CopyToHistory(job.run(disk)),
            Job::RemoveSegments(segments) => {
                JobDone::RemoveSegments(log::remove_segments(disk, &segments))
            }
            Job::Prefetch(job) => {
                job.run();
                JobDone::Prefetch
            }
            Job::Survey(job) => JobDone::Survey(job.run()),
            Job::LoadTokens(job) => JobDone::LoadTokens(job.run()),
            Job::Scrub { mut job, rows } => JobDone::Scrub(job.step(rows), job),
            Job::ScrubLog(mut job) => {
                JobDone::ScrubLog(job.step(disk).map(|continues| continues.then_some(job)))
            }
            Job::ReadRows(job) => JobDone::ReadRows(job.run()),
            Job::Import(job) => JobDone::Import(job.run(disk)),
            Job::ReadHistory(job) => JobDone::ReadHistory(job.run(disk)),
            Job::WriteHistory(job) => JobDone::WriteHistory(job.run(disk)),
            Job::HistoryUpkeep(job) => JobDone::HistoryUpkeep(job.run(disk)),
            Job::ReadEntries(job) => JobDone::ReadEntries(job.run()),
            Job::Archive(job) => JobDone::Archive(job.run()),
            Job::ReadArchive(job) => JobDone::ReadArchive(job.run()),
            Job::DestroyPersonKeys(addresses) => {
                JobDone::DestroyKeys(disk.destroy_person_keys(&addresses).map(|()| Vec::new()))
            }
            Job::DestroyKeys(tenants) => {
                JobDone::DestroyKeys(disk.destroy_keys(&tenants).map(|()| tenants))
            }
            Job::TrimHistory(trim) => JobDone::TrimHistory(trim.run(disk)),
            Job::SetUncleanFile { should_exist } => {
                JobDone::SetUncleanFile(UncleanFile::set(disk, should_exist))
            }
        }
    }
}

/// A spare segment only saves time, so it must not take the space that writes need.
fn preallocate(disk: &dyn Disk, segment_bytes: u64, free_min: u64) -> Result<(), Fault> {
    let claim = disk.claim(segment_bytes);
    if disk.free_bytes()?.min(claim.free_bytes()) < segment_bytes.saturating_add(free_min) {
        return Err(Fault::new(FaultKind::DiskFull, "preallocate", "log/", "the space is needed"));
    }
    log::preallocate_segment(disk, segment_bytes)
}
