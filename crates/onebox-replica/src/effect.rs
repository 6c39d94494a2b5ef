//! The effects of a replica's turn. [`turn`](crate::turn) performs them in the correct order.

use std::fmt;
use std::sync::Arc;

use onebox_service::attempt::{Reply, RequestStatus};
use onebox_service::{Fault, MethodId, Refusal, TenantId};
use onebox_store::history::HistoryTrim;
use onebox_store::log::{self, Copied, HistoryCopy, LogScrub, SegmentNumber};
use onebox_store::state::{
    FlushJob, Flushed, MergeJob, Merged, Retired, ScrubJob, ScrubProgress, SnapshotImport, View,
};
use onebox_store::{Disk, LogIndex, Term};

use crate::archive::archiver::{ArchiveJob, ArchiveStep};
use crate::archive::reader::{ArchiveRead, ReadJob};
use crate::consensus::PersistBatch;
use crate::durability::UncleanFile;
use crate::entries_transfer::{EntriesJob, EntriesRead};
use crate::history_transfer::{HistoryReadJob, HistoryWriteJob, HistoryWritten};
use crate::input::Token;
use crate::membership::{Membership, PeerId};
use crate::peer::{HistoryBlock, PeerMessage, SnapshotChunk};
use crate::prefetch::PrefetchJob;
use crate::samples::SampleBuffer;
use crate::slow_requests::SlowRequest;
use crate::snapshot_transfer::{ImportJob, RowsJob};

/// The effects of one turn.
#[derive(Debug, Default)]
pub(crate) struct Effects {
    /// A log frame to write and sync. At most one is outstanding.
    pub(crate) persist: Option<PersistBatch>,
    /// Messages to peers. The log frames that they depend on are synced.
    pub(crate) messages: Vec<Box<PeerMessage>>,
    /// Entries that were applied. Only the simulator uses them.
    pub(crate) applied: Vec<AppliedEntry>,
    /// The new state for readers.
    pub(crate) publish: Option<View>,
    /// Responses to callers, each with the log index of the published state.
    pub(crate) replies: Vec<(Token, Reply, LogIndex)>,
    /// Responses to queries for a request's status.
    pub(crate) request_statuses: Vec<(Token, RequestStatus)>,
    /// Reads to run.
    pub(crate) queries: Vec<Query>,
    /// Jobs to run on other threads.
    pub(crate) jobs: Vec<Job>,
    /// Memory to free on another thread.
    pub(crate) discard: Vec<Retired>,
    /// Events to report to the operator.
    pub(crate) notices: Vec<Notice>,
    /// Work is left: take another turn immediately, even without inputs.
    pub(crate) needs_turn: bool,
    /// The shutdown that [`Input::Drain`](crate::Input::Drain) began is complete.
    pub(crate) drained: bool,
    /// The replica has stopped.
    pub(crate) stop: Option<StopReason>,
}

impl Effects {
    /// Returns true if there are no effects but messages.
    ///
    /// Most turns of an idle partition have only messages. This single check is cheaper than a
    /// check of every list.
    pub(crate) fn are_only_messages(&self) -> bool {
        let Effects {
            persist,
            messages: _,
            applied,
            publish,
            replies,
            request_statuses,
            queries,
            jobs,
            discard,
            notices,
            needs_turn: _,
            drained,
            stop,
        } = self;
        applied.is_empty()
            && replies.is_empty()
            && request_statuses.is_empty()
            && queries.is_empty()
            && jobs.is_empty()
            && discard.is_empty()
            && notices.is_empty()
            && persist.is_none()
            && publish.is_none()
            && !drained
            && stop.is_none()
    }
}

/// An entry that was applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AppliedEntry {
    /// Its log index.
    pub index: LogIndex,
    /// Its term.
    pub term: Term,
    /// The hash chain after it.
    pub chain: u128,
    /// The digest of all rows after it.
    pub digest: u128,
    /// The state is [partial](crate::erasure), so its digest differs from that of other replicas.
    pub is_partial: bool,
}

/// A read to run on a view.
#[derive(Debug)]
pub struct Query {
    /// The caller.
    pub token: Token,
    /// The tenant's name.
    pub tenant: String,
    /// The method.
    pub method: MethodId,
    /// The canonical encoding of the request.
    pub body: Vec<u8>,
    /// The state to read.
    pub view: View,
    /// The uptime, in microseconds, after which the caller no longer waits.
    pub deadline: u64,
    /// The buffer to which the host offers the result, if the replica takes samples.
    pub samples: Option<Arc<SampleBuffer>>,
}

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
    },
    /// Copies committed entries to the history.
    CopyToHistory(Box<HistoryCopy>),
    /// Removes log segments whose entries are in the history.
    RemoveSegments(Vec<SegmentNumber>),
    /// Reads the rows of queued requests into memory. This job must finish before the requests are
    /// executed. Run it on a thread of its own, so that it does not wait for other jobs.
    Prefetch(PrefetchJob),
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
    /// Of [`Job::ReadEntries`].
    ReadEntries(Result<Box<EntriesRead>, Fault>),
    /// Of [`Job::Archive`].
    Archive(Box<ArchiveStep>),
    /// Of [`Job::ReadArchive`].
    ReadArchive(Box<ArchiveRead>),
    /// Of [`Job::TrimHistory`].
    TrimHistory(Result<(), Fault>),
    /// Of [`Job::DestroyKeys`].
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
            Job::PreallocateSegment { segment_bytes } => {
                JobDone::PreallocateSegment(log::preallocate_segment(disk, segment_bytes))
            }
            Job::CopyToHistory(job) => JobDone::CopyToHistory(job.run(disk)),
            Job::RemoveSegments(segments) => {
                JobDone::RemoveSegments(log::remove_segments(disk, &segments))
            }
            Job::Prefetch(job) => {
                job.run();
                JobDone::Prefetch
            }
            Job::Scrub { mut job, rows } => JobDone::Scrub(job.step(rows), job),
            Job::ScrubLog(mut job) => {
                JobDone::ScrubLog(job.step(disk).map(|continues| continues.then_some(job)))
            }
            Job::ReadRows(job) => JobDone::ReadRows(job.run()),
            Job::Import(job) => JobDone::Import(job.run(disk)),
            Job::ReadHistory(job) => JobDone::ReadHistory(job.run(disk)),
            Job::WriteHistory(job) => JobDone::WriteHistory(job.run(disk)),
            Job::ReadEntries(job) => JobDone::ReadEntries(job.run()),
            Job::Archive(job) => JobDone::Archive(job.run()),
            Job::ReadArchive(job) => JobDone::ReadArchive(job.run()),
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

/// An event that the host reports to the operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Notice {
    /// The service's code panicked on a request. The request changed nothing, and its caller
    /// received INTERNAL.
    ServicePanicked {
        /// The method.
        method: &'static str,
        /// The panic message.
        what: String,
    },
    /// A request ran too long, and is refused for some minutes.
    SlowRequestRefused(SlowRequest),
    /// This replica became the leader.
    BecameLeader {
        /// The term.
        term: u64,
        /// The last applied entry.
        at: LogIndex,
    },
    /// A memtable was written to the checkpoint.
    Flushed {
        /// The last entry in the checkpoint.
        at: LogIndex,
        /// The number of rows in the checkpoint.
        rows: u64,
    },
    /// A flush failed because the disk is full. The replica repeats the flush, and rejects writes
    /// until it succeeds.
    FlushPostponed(Fault),
    /// The disk is nearly full. Writes are rejected.
    DiskLow {
        /// Free bytes.
        free: u64,
        /// The minimum of free bytes for writes.
        min: u64,
    },
    /// The disk has space again. Writes are accepted.
    DiskSpaceRecovered {
        /// Free bytes.
        free: u64,
    },
    /// A sync of the log takes longer than `sync_stall_max`. This replica gives up its leadership
    /// if another one can lead.
    SyncStalled {
        /// The duration of the sync so far, in microseconds.
        micros: u64,
    },
    /// The sync of the log returned after all.
    SyncStallEnded {
        /// The duration of the sync, in microseconds.
        micros: u64,
    },
    /// The wall clock jumped forward. Log time does not follow until a restart, or until the other
    /// voters' clocks confirm the jump.
    ClockJumped {
        /// The length of the jump, in microseconds.
        micros: u64,
    },
    /// Log time is ahead of the wall clock, and does not advance until the clock reaches it.
    LogTimeAhead {
        /// The difference, in microseconds.
        micros: u64,
    },
    /// The wall clock differs from the median of the voters' clocks. Log time follows the median,
    /// and this replica does not lead.
    ClockSkewed {
        /// Microseconds that the median is ahead.
        ahead: i64,
    },
    /// The wall clock agrees with the median of the voters' clocks again.
    ClockSkewEnded,
    /// A scrub found every row of the checkpoint intact.
    Scrubbed {
        /// The number of rows.
        rows: u64,
    },
    /// A scrub of the log failed. If the log is corrupt, this replica continues but does not lead,
    /// and it may be unable to start again.
    LogScrubFailed(Fault),
    /// The membership changed.
    MembershipChanged {
        /// The entry that changed it.
        at: LogIndex,
        /// The new members.
        members: Membership,
    },
    /// This replica lacks entries or a correct state, and requests a snapshot from the leader.
    SnapshotRequired {
        /// The entry that the snapshot must contain.
        at_least: LogIndex,
    },
    /// This replica's state diverged from the log. It serves nothing, persists entries, and
    /// requests a snapshot from the leader.
    Diverged {
        /// The first entry after which the state differs.
        at: LogIndex,
        /// The difference.
        what: String,
    },
    /// The state of this replica differs from the log, but a majority has the same state. The
    /// hashes in the log are wrong, because the memory of their leader failed. This replica
    /// continues.
    StateConfirmed {
        /// The first entry after which the state differs.
        at: LogIndex,
    },
    /// This follower executed a request again, and computed another result than the leader.
    EntryDisputed {
        /// The entry of the request.
        at: LogIndex,
        /// The name of the method.
        method: String,
        /// The difference.
        what: &'static str,
    },
    /// No majority confirmed the results in a committed entry of this leader.
    EntryUnconfirmed {
        /// The entry.
        at: LogIndex,
    },
    /// The request of a timer was refused or has failed.
    TimerFailed {
        /// The tenant of the timer.
        tenant: TenantId,
        /// The name of the method.
        method: &'static str,
        /// The reason.
        refusal: Refusal,
    },
    /// This leader has added older rows to an index. The last step is not committed yet.
    IndexFill {
        /// The names of the index and its table.
        index: String,
        /// The number of rows since the previous notice.
        rows: usize,
        /// The tenant of the next step. `None` if the index is complete.
        next_tenant: Option<TenantId>,
    },
    /// A cancelled or finished migration has deleted its last rows.
    MigrationEnded,
    /// Old entries could not be read for a peer or a backup. The peer asks another node.
    EntriesUnreadable(Fault),
    /// A received snapshot was corrupt. This replica requests a snapshot again.
    SnapshotCorrupt(Fault),
    /// A block of the history from a peer was not correct. It is requested from another peer.
    HistoryBlockInvalid {
        /// The peer.
        from: PeerId,
        /// The difference.
        fault: Fault,
    },
    /// A step of the archiver failed. The archiver repeats it, and the entries stay on the disk.
    ArchiveFailed {
        /// The reason.
        fault: Fault,
        /// The number of consecutive failures.
        failures: u32,
    },
    /// This leader stops before it has archived all entries.
    ArchiveIncomplete {
        /// The last archived entry.
        end: LogIndex,
        /// The last committed entry.
        last: LogIndex,
    },
    /// The key of an erased tenant could not be destroyed. The replica retries.
    KeyringNotWritten(Fault),
    /// The archiver works again.
    ArchiveRecovered,
    /// Archived entries could not be read for a subscriber or a backup.
    ArchiveUnreadable(Fault),
    /// The archive has a new checkpoint.
    CheckpointArchived {
        /// The last entry in the checkpoint.
        at: LogIndex,
    },
    /// The partition has activated a format.
    FormatActivated(onebox_service::Format),
    /// The history has all entries from the first one on.
    HistoryComplete,
    /// This replica has caught up after an unclean stop, and votes again.
    Rejoined,
    /// A message from a peer was invalid, and was ignored.
    InvalidPeerMessage {
        /// The peer.
        from: PeerId,
        /// The error.
        what: String,
    },
}

/// The reason for which a replica stopped. A restart continues from its disk, without the loss of
/// an acknowledged write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StopReason {
    /// The environment failed.
    Fault(Fault),
    /// This build cannot apply a committed entry.
    CannotApply {
        /// The index of the entry.
        at: LogIndex,
        /// The error.
        what: String,
    },
    /// The state differs from the state that the log requires, and there is no peer with the
    /// correct state.
    Diverged {
        /// The first entry after which the state differs.
        at: LogIndex,
        /// The difference, and what to do.
        what: String,
    },
    /// A snapshot from a peer is complete. The next start installs it. The host should restart the
    /// replica soon.
    SnapshotReceived,
    /// The state in memory is wrong. The next start rebuilds it from the checkpoint and the log.
    /// The host should restart the replica immediately.
    Reopen,
}

impl fmt::Display for StopReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StopReason::Fault(fault) => write!(f, "{fault}"),
            StopReason::SnapshotReceived => {
                f.write_str("a snapshot was received; the next start installs it")
            }
            StopReason::Reopen => {
                f.write_str("the next start rebuilds the state from checkpoint.redb and the log")
            }
            StopReason::CannotApply { at, what } => write!(
                f,
                "cannot apply committed entry {at}: {what}; install a build that can, then start \
                 this node again"
            ),
            StopReason::Diverged { at, what } => {
                write!(f, "the state differs from the log at entry {at}: {what}")
            }
        }
    }
}
