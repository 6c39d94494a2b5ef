//! The events that a replica reports to its operator.

use onebox_service::{Fault, Refusal, TenantId};
use onebox_store::LogIndex;

use super::membership::{Membership, PeerId};
use super::slow_requests::SlowRequest;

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
    /// This leader transfers its leadership, because writes would be much faster with another one.
    LeaderSlow {
        /// The successor.
        to: PeerId,
        /// The microseconds of a write with this leader.
        own: u64,
        /// The same with the successor.
        other: u64,
    },
    /// This leader transfers its leadership into the preferred zone.
    LeaderOutsideZone {
        /// The successor.
        to: PeerId,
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
    /// This leader must fetch old entries from a peer before it can continue the archive.
    ArchiveAwaitsEntries,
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
    /// A history file is damaged, or its repair has failed. This replica fetches the entries.
    HistoryDamaged(Fault),
    /// The history lacks entries, and this replica has neither a peer nor an archive.
    HistoryMissing(Fault),
    /// A damaged history file is replaced.
    HistoryRepaired {
        /// The path of the file.
        file: String,
    },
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
