//! The messages that the replicas of one partition exchange, as protobuf. FORMAT.md has the same
//! definitions as a schema.
//!
//! raft-rs's own message types never decode bytes from the network: `consensus/convert.rs`
//! validates a [`RaftMessage`] and converts it.

use bytes::Bytes;
use onebox_service::{Fault, FaultKind};
use onebox_store::log::LogEntry;
use onebox_store::state::StateDigest;
use onebox_store::{LogHash, LogIndex, Term};

use crate::protocol::membership::PeerId;
use crate::protocol::room::Room;

/// One message from a replica to another replica of the same partition.
#[derive(Clone, PartialEq, prost::Message)]
pub struct PeerMessage {
    /// The sender's [`PeerId`].
    #[prost(uint64, tag = "1")]
    pub from: u64,
    /// The recipient's [`PeerId`]. A replica with another id ignores the message.
    #[prost(uint64, tag = "2")]
    pub to: u64,
    /// The sender's wall clock at sending, in microseconds since 1970.
    #[prost(fixed64, tag = "3")]
    pub sent_at: u64,
    /// The newest version of the service's apply functions that the sender's build can run.
    #[prost(uint32, tag = "4")]
    pub service_version_max: u32,
    /// Index of the last entry that the sender has applied.
    #[prost(uint64, tag = "5")]
    pub applied_index: u64,
    /// Leadership must not be transferred to the sender: it is shutting down, its disk is nearly
    /// full, its log is damaged, it awaits a snapshot, or its clock is skewed.
    #[prost(bool, tag = "6")]
    pub declines_leadership: bool,
    /// The position at which the sender's log writes its next frame, see
    /// [`WritePosition`](onebox_store::log::WritePosition).
    #[prost(uint64, tag = "17")]
    pub write_position: u64,
    /// The last such position that the sender knows of the recipient. A recipient whose log ends
    /// earlier has lost durable frames.
    #[prost(uint64, tag = "18")]
    pub known_write_position: u64,
    /// The results of the sender's re-execution, with the ack policy `Executed`.
    #[prost(message, optional, tag = "19")]
    pub execution: Option<ExecutionReport>,
    /// The id of the sender's keyring; 0 for none. Only replicas with the same id form a cluster.
    #[prost(fixed64, tag = "20")]
    pub keyring: u64,
    /// The newest format of the sender's build, see [`Format::to_field`](onebox_service::Format).
    #[prost(uint32, tag = "21")]
    pub format_max: u32,
    /// The sender's [floor](crate::capabilities::placement::vacancy). Its write position starts over
    /// with each higher floor.
    #[prost(uint64, tag = "22")]
    pub floor: u64,
    /// The floor of the recipient to which `known_write_position` belongs.
    #[prost(uint64, tag = "23")]
    pub known_floor: u64,
    /// The [generation](crate::Generation) of the sender's last entry.
    #[prost(uint32, tag = "24")]
    pub generation: u32,
    /// The [layout](onebox_service::migration::layout) of the sender's build.
    #[prost(fixed64, tag = "25")]
    pub layout: u64,
    /// The `ready_at` of the running deployment, once the sender's checkpoint has it.
    #[prost(fixed64, tag = "26")]
    pub flushed_deployment: u64,
    /// The [`Room`] on the sender's disk. That of a leader also covers a majority of the voters.
    #[prost(enumeration = "Room", tag = "27")]
    pub room: i32,
    /// The microseconds that a write would take with the sender as the leader; 0 if unknown.
    #[prost(uint64, tag = "28")]
    pub commit_micros: u64,
    /// The sender is in the zone that the operator prefers for leaders.
    #[prost(bool, tag = "29")]
    pub prefers_to_lead: bool,
    /// The bytes of the sender's disk that a fill may take, if they are known.
    #[prost(uint64, optional, tag = "30")]
    pub spare_bytes: Option<u64>,
    /// The payload.
    #[prost(oneof = "PeerBody", tags = "7, 8, 9, 10, 11, 12, 13, 14, 15, 16")]
    pub body: Option<PeerBody>,
}

impl PeerMessage {
    /// Creates a message. The replica fills in the fields about the sender when it sends it.
    pub(crate) fn new(from: PeerId, to: PeerId, body: PeerBody) -> Box<PeerMessage> {
        Box::new(PeerMessage {
            from: from.0,
            to: to.0,
            sent_at: 0,
            service_version_max: 0,
            applied_index: 0,
            declines_leadership: false,
            write_position: 0,
            known_write_position: 0,
            execution: None,
            keyring: 0,
            format_max: 0,
            floor: 0,
            known_floor: 0,
            generation: 0,
            layout: 0,
            flushed_deployment: 0,
            room: Room::Enough as i32,
            commit_micros: 0,
            prefers_to_lead: false,
            spare_bytes: None,
            body: Some(body),
        })
    }
}

/// Confirms the entries after `executed_after` up to [`PeerMessage::applied_index`], except for the
/// disputed entries.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ExecutionReport {
    /// The last entry for which the sender has no result, for example because of a restart.
    #[prost(uint64, tag = "1")]
    pub executed_after: u64,
    /// The entries for which the sender computed other events or responses.
    #[prost(uint64, repeated, tag = "2")]
    pub disputed: Vec<u64>,
}

/// The payload of a [`PeerMessage`].
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum PeerBody {
    /// A Raft message.
    #[prost(message, tag = "7")]
    Raft(RaftMessage),
    /// Leader to follower: the leader's log no longer has the entries that the follower needs.
    #[prost(message, tag = "8")]
    SnapshotRequired(SnapshotRequired),
    /// Follower to leader, in response to `SnapshotRequired`: the follower's log reaches the
    /// leader's, so replication can resume without a snapshot.
    #[prost(message, tag = "9")]
    LogPosition(LogPosition),
    /// Requests the next chunk of a snapshot.
    #[prost(message, tag = "10")]
    SnapshotRequest(SnapshotRequest),
    /// The response to `SnapshotRequest`.
    #[prost(message, tag = "11")]
    SnapshotChunk(SnapshotChunk),
    /// Requests a block of the history.
    #[prost(message, tag = "12")]
    HistoryRequest(HistoryRequest),
    /// The response to `HistoryRequest`.
    #[prost(message, tag = "13")]
    HistoryBlock(HistoryBlock),
    /// Requests old entries, for a backup.
    #[prost(message, tag = "14")]
    EntriesRequest(EntriesRequest),
    /// The response to `EntriesRequest`.
    #[prost(message, tag = "15")]
    EntriesChunk(EntriesChunk),
    /// Compares the states of two replicas.
    #[prost(message, tag = "16")]
    StateReport(StateReport),
}

/// A Raft message. The fields have the names and meanings of raft-rs's `eraftpb::Message`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct RaftMessage {
    /// A [`RaftMessageKind`].
    #[prost(enumeration = "RaftMessageKind", tag = "1")]
    pub kind: i32,
    /// The sender's term.
    #[prost(uint64, tag = "2")]
    pub term: u64,
    /// Term of the entry at `index`.
    #[prost(uint64, tag = "3")]
    pub log_term: u64,
    /// `Append`: the entry that precedes `entries`. Vote requests: the candidate's last entry.
    /// `AppendResponse`: the last entry that matches, or the rejected `index`.
    #[prost(uint64, tag = "4")]
    pub index: u64,
    /// The sender's commit index.
    #[prost(uint64, tag = "5")]
    pub commit: u64,
    /// Term of the entry at `commit`.
    #[prost(uint64, tag = "6")]
    pub commit_term: u64,
    /// Responses only: the request was rejected.
    #[prost(bool, tag = "7")]
    pub reject: bool,
    /// Rejected appends only: the index at which the leader should retry.
    #[prost(uint64, tag = "8")]
    pub reject_hint: u64,
    /// Heartbeats: the read index request that they confirm. Vote requests: marks a leadership
    /// transfer.
    #[prost(bytes = "bytes", tag = "9")]
    pub context: Bytes,
    /// `Append` only: the entries to append.
    #[prost(message, repeated, tag = "10")]
    pub entries: Vec<RaftEntry>,
    /// The random id of a rejoin after an unclean stop; 0 for none. With `rejoin_index` the
    /// recipient rejoins, otherwise the sender.
    #[prost(fixed64, tag = "11")]
    pub rejoin_id: u64,
    /// Leader only: the entry that completes the rejoin.
    #[prost(uint64, tag = "12")]
    pub rejoin_index: u64,
}

/// Kinds of Raft messages. The numbers are part of the wire format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum RaftMessageKind {
    /// A kind that this build does not support.
    Unspecified = 0,
    /// AppendEntries.
    Append = 1,
    /// Response to `Append`.
    AppendResponse = 2,
    /// RequestVote.
    RequestVote = 3,
    /// Response to `RequestVote`.
    RequestVoteResponse = 4,
    /// RequestVote of the pre-vote phase, which does not change any term.
    RequestPreVote = 5,
    /// Response to `RequestPreVote`.
    RequestPreVoteResponse = 6,
    /// The leader's heartbeat.
    Heartbeat = 7,
    /// Response to `Heartbeat`.
    HeartbeatResponse = 8,
    /// Leadership transfer: the recipient campaigns immediately.
    TimeoutNow = 9,
}

/// A log entry within a [`RaftMessage`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct RaftEntry {
    /// Term of the entry.
    #[prost(uint64, tag = "1")]
    pub term: u64,
    /// Log index of the entry.
    #[prost(uint64, tag = "2")]
    pub index: u64,
    /// The entry kind, as in the log: 0 for data, 2 for a membership change.
    #[prost(uint32, tag = "3")]
    pub kind: u32,
    /// The entry's data.
    #[prost(bytes = "bytes", tag = "4")]
    pub data: Bytes,
}

/// See [`PeerBody::SnapshotRequired`].
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct SnapshotRequired {
    /// The leader's term.
    #[prost(uint64, tag = "1")]
    pub term: u64,
    /// Index of the first entry in the leader's log.
    #[prost(uint64, tag = "2")]
    pub first_index: u64,
}

/// See [`PeerBody::LogPosition`].
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct LogPosition {
    /// The follower's commit index. Its log has every entry up to this one.
    #[prost(uint64, tag = "1")]
    pub commit_index: u64,
}

/// See [`PeerBody::SnapshotRequest`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct SnapshotRequest {
    /// Log index of the snapshot to continue; 0 to begin a new one.
    #[prost(uint64, tag = "1")]
    pub snapshot_index: u64,
    /// The lowest log index at which a new snapshot is useful.
    #[prost(uint64, tag = "2")]
    pub index_min: u64,
    /// Requests the rows with keys above this one; empty for the first chunk.
    #[prost(bytes = "bytes", tag = "3")]
    pub after_key: Bytes,
    /// Index of the entry at which the requester's state diverged from the log; 0 if it did not.
    #[prost(uint64, tag = "4")]
    pub diverged_at: u64,
    /// The requester has written the rows up to `after_key`, and accepts further chunks without
    /// requests. Otherwise the response is one chunk.
    #[prost(bool, tag = "5")]
    pub is_acknowledgement: bool,
}

impl From<LogEntry> for RaftEntry {
    fn from(LogEntry { index, term, kind, data }: LogEntry) -> RaftEntry {
        RaftEntry { term: term.0, index: index.0, kind: u32::from(kind), data: data.into() }
    }
}

impl TryFrom<RaftEntry> for LogEntry {
    type Error = Fault;

    fn try_from(RaftEntry { term, index, kind, data }: RaftEntry) -> Result<LogEntry, Fault> {
        let kind = u8::try_from(kind).map_err(|_| invalid_entry(index, "the kind is unknown"))?;
        Ok(LogEntry { index: LogIndex(index), term: Term(term), kind, data: data.into() })
    }
}

impl From<(LogIndex, LogHash)> for MissingEntries {
    fn from((last, hash): (LogIndex, LogHash)) -> MissingEntries {
        let log_hash = Bytes::copy_from_slice(&hash.0.to_le_bytes());
        MissingEntries { last: last.0, log_hash, is_given_up: false }
    }
}

impl MissingEntries {
    /// Returns the last missing entry, and the log hash as of that entry.
    ///
    /// # Errors
    /// The hash does not have 16 bytes.
    pub fn position(&self) -> Result<(LogIndex, LogHash), Fault> {
        let hash = self.log_hash[..].try_into().map(u128::from_le_bytes);
        let hash = hash.map_err(|_| invalid_entry(self.last, "the log hash is invalid"))?;
        Ok((LogIndex(self.last), LogHash(hash)))
    }
}

fn invalid_entry(index: u64, what: &str) -> Fault {
    Fault::new(FaultKind::Corruption, "decode", format!("entry {index}"), what)
}

/// Consecutive rows of a snapshot, in key order, with the description of the whole snapshot.
#[derive(Clone, PartialEq, prost::Message)]
pub struct SnapshotChunk {
    /// Log index of the snapshot: it contains the effects of every entry up to this one.
    #[prost(uint64, tag = "1")]
    pub snapshot_index: u64,
    /// Term of the entry at `snapshot_index`.
    #[prost(uint64, tag = "2")]
    pub term: u64,
    /// Log time of the snapshot, in microseconds since 1970.
    #[prost(fixed64, tag = "3")]
    pub time: u64,
    /// Hash chain value at `snapshot_index`: 16 bytes, little endian.
    #[prost(bytes = "bytes", tag = "4")]
    pub chain: Bytes,
    /// State digest over all rows: 16 bytes, little endian.
    #[prost(bytes = "bytes", tag = "5")]
    pub digest: Bytes,
    /// Number of rows in the whole snapshot.
    #[prost(uint64, tag = "6")]
    pub rows_total: u64,
    /// The encoded [`Membership`](crate::Membership) at `snapshot_index`.
    #[prost(bytes = "bytes", tag = "7")]
    pub membership: Bytes,
    /// Repeats the request's `after_key`; empty if these are the first rows.
    #[prost(bytes = "bytes", tag = "8")]
    pub after_key: Bytes,
    /// The rows.
    #[prost(message, repeated, tag = "9")]
    pub rows: Vec<SnapshotRow>,
    /// No rows follow.
    #[prost(bool, tag = "10")]
    pub is_last: bool,
    /// Log hash at `snapshot_index`: 16 bytes, little endian.
    #[prost(bytes = "bytes", tag = "11")]
    pub log_hash: Bytes,
    /// The id of the cluster's keyring; 0 for none.
    #[prost(fixed64, tag = "12")]
    pub keyring: u64,
    /// Replaces `after_key` and `rows` in the backups and the archive of a cluster with a keyring.
    #[prost(bytes = "bytes", tag = "13")]
    pub encrypted: Bytes,
    /// The format that is active in the rows, see [`Format::to_field`](onebox_service::Format).
    #[prost(uint32, tag = "14")]
    pub format: u32,
}

/// See [`PeerBody::EntriesRequest`].
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct EntriesRequest {
    /// The first requested entry.
    #[prost(uint64, tag = "1")]
    pub from: u64,
    /// The last requested entry. It is part of a snapshot, and therefore committed.
    #[prost(uint64, tag = "2")]
    pub last: u64,
}

/// Consecutive entries, as they are in the log.
#[derive(Clone, PartialEq, prost::Message)]
pub struct EntriesChunk {
    /// Repeats the request's `from`.
    #[prost(uint64, tag = "1")]
    pub from: u64,
    /// The entries. Empty if the replica has none of the requested ones.
    #[prost(message, repeated, tag = "2")]
    pub entries: Vec<RaftEntry>,
    /// Requested entries that the replica does not have.
    #[prost(message, optional, tag = "3")]
    pub missing: Option<MissingEntries>,
}

/// All entries from the requested one up to `last` are missing.
#[derive(Clone, PartialEq, prost::Message)]
pub struct MissingEntries {
    /// The last missing entry.
    #[prost(uint64, tag = "1")]
    pub last: u64,
    /// The log hash as of that entry: 16 bytes.
    #[prost(bytes = "bytes", tag = "2")]
    pub log_hash: Bytes,
    /// An operator has given up the entries, so no replica will get them again.
    #[prost(bool, tag = "3")]
    pub is_given_up: bool,
}

/// The digest of the sender's state after an entry. The recipient responds with the digest of its
/// own state after the same entry, if it has kept it.
#[derive(Clone, PartialEq, prost::Message)]
pub struct StateReport {
    /// Index of the entry.
    #[prost(uint64, tag = "1")]
    pub index: u64,
    /// State digest over all rows: 16 bytes, little endian.
    #[prost(bytes = "bytes", tag = "2")]
    pub digest: Bytes,
    /// This is the response to a report.
    #[prost(bool, tag = "3")]
    pub is_response: bool,
    /// The write positions that the sender knows of its peers. Followers exchange no other messages
    /// with each other.
    #[prost(message, repeated, tag = "4")]
    pub write_positions: Vec<PeerWritePosition>,
}

/// The write position of a replica, see [`PeerMessage::write_position`].
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct PeerWritePosition {
    /// The replica.
    #[prost(uint64, tag = "1")]
    pub peer: u64,
    /// Its write position.
    #[prost(uint64, tag = "2")]
    pub position: u64,
    /// Its floor.
    #[prost(uint64, tag = "3")]
    pub floor: u64,
}

impl StateReport {
    pub(crate) fn new(index: LogIndex, digest: StateDigest, is_response: bool) -> StateReport {
        let digest = Bytes::copy_from_slice(&digest.0.to_le_bytes());
        StateReport { index: index.0, digest, is_response, write_positions: Vec::new() }
    }

    pub(crate) fn digest(&self) -> Result<StateDigest, String> {
        let bytes = self.digest[..].try_into();
        let bytes = bytes.map_err(|_| "a state digest is not 16 bytes long")?;
        Ok(StateDigest(u128::from_le_bytes(bytes)))
    }
}

/// One row of a snapshot.
#[derive(Clone, PartialEq, prost::Message)]
pub struct SnapshotRow {
    /// The encoded key.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The encoded value.
    #[prost(bytes = "bytes", tag = "2")]
    pub value: Bytes,
}

/// Requests the block of the history that contains an entry.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct HistoryRequest {
    /// The newest entry that the requester lacks.
    #[prost(uint64, tag = "1")]
    pub last: u64,
}

/// A block of the history.
#[derive(Clone, PartialEq, prost::Message)]
pub struct HistoryBlock {
    /// Repeats the request.
    #[prost(uint64, tag = "1")]
    pub last: u64,
    /// The block, as the store encodes it. It can contain later entries than `last`.
    #[prost(bytes = "bytes", tag = "2")]
    pub block: Bytes,
}
