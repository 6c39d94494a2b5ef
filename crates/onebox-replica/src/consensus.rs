//! The Raft consensus of one partition, on top of raft-rs. Only this file and its folder name
//! raft-rs.
//!
//! Invariants:
//! - No message leaves, and no entry counts as committed, before the log frame it depends on is
//!   synced. `consensus/unsynced.rs` has the exception for a quorum in memory.
//! - A read index is confirmed by heartbeats that were sent after the read arrived.
//! - The same inputs lead to the same outputs. The only random choice, the election timeout, is
//!   derived from the replica's seed.
//!
//! This module does not interpret the data of entries.

#![allow(missing_docs, reason = "some items are public only for onebox-copies")]

mod catch_up;
mod convert;
pub mod dialer;
pub mod durability;
pub mod formation;
pub mod generations;
mod leadership;
pub(crate) mod leadership_transfer;
mod membership_changes;
mod mutants;
mod outbox;
mod peer_activity;
mod rejoin;
mod stand_in;
mod storage;
pub mod succession;
mod unsynced;
mod validate;

use onebox_service::buggify::buggify;
use onebox_service::mutant::mutant;
use onebox_service::{Fault, FaultKind};
use onebox_store::log::{Appended, Batch, HardState, LogReader};
use onebox_store::{LogHash, LogIndex, Term};
use raft::eraftpb::{self, EntryType};
use raft::{Config, RawNode, ReadOnlyOption, ReadState, Ready, StateRole};

pub use self::convert::{membership_after, membership_entries};
use self::generations::Generation;
use self::leadership::{ElectionTimeout, PendingTransfer};
use self::outbox::Outbox;
use self::peer_activity::PeerActivity;
use self::rejoin::Rejoins;
use self::stand_in::StandIn;
use self::storage::LogStorage;
use crate::limits::Limits;
use crate::protocol::membership::{Membership, PeerId};
use crate::protocol::peer::{
    PeerBody, PeerMessage, RaftEntry, RaftMessage, RaftMessageKind, SnapshotRequired,
};

/// Ticks between two heartbeats of a leader.
const HEARTBEAT_TICKS: usize = 1;
/// Upper bound for the bytes that an entry takes in a log frame in addition to its data.
const ENTRY_OVERHEAD_BYTES: u64 = 64;

/// One log frame to write and sync.
#[derive(Debug)]
pub struct PersistBatch {
    /// Identifies the frame in [`Input::Persisted`](crate::Input::Persisted).
    pub number: u64,
    /// The frame's content.
    pub batch: Batch,
    /// A log segment was preallocated since the last frame. The host notifies the log writer.
    pub has_preallocated_segment: bool,
}

/// A committed entry.
#[derive(Debug)]
pub(crate) struct CommittedEntry {
    pub(crate) index: LogIndex,
    pub(crate) term: Term,
    pub(crate) payload: CommittedPayload,
    /// The log hash as of this entry.
    pub(crate) log_hash: LogHash,
}

/// The content of a committed entry.
#[derive(Debug)]
pub(crate) enum CommittedPayload {
    /// The empty entry with which a leader begins its term, or confirms the rejoin of a peer.
    Empty,
    /// Executed requests.
    Data(bytes::Bytes),
    /// The membership from this entry on.
    Membership(Membership),
}

/// The results of the consensus since the last call of [`Consensus::next_output`].
#[derive(Debug)]
pub(crate) struct ConsensusOutput {
    /// Newly committed entries in log order.
    pub(crate) committed: Vec<CommittedEntry>,
    /// A confirmed read index: the reads of this request, and of all earlier ones, may run once
    /// the state includes this entry.
    pub(crate) read_index: Option<(u64, LogIndex)>,
    /// This replica became leader, stopped being leader, or entered a new term.
    pub(crate) role_changed: bool,
}

/// One replica's Raft state machine.
pub(crate) struct Consensus {
    id: PeerId,
    node: RawNode<LogStorage>,
    outbox: Outbox,
    election_timeout: ElectionTimeout,
    pending_transfer: Option<PendingTransfer>,
    peer_activity: PeerActivity,
    resend_pauses: catch_up::ResendPauses,
    rejoins: Rejoins,
    acknowledges_unsynced: bool,
    unsynced_bytes_max: u64,
    /// The last term and vote that were added to a log frame.
    collected_vote: (u64, u64),
    /// The role and term reported by the last output.
    role: (StateRole, u64),
    /// Index of the first entry of this leader's term; `u64::MAX` if this replica does not lead.
    term_start: u64,
    /// Bytes of the entries that the leader sent and that are not in a log frame yet.
    received_bytes: u64,
    /// The largest log frame, in bytes. A frame must fit into one log segment.
    frame_bytes_max: u64,
    /// Index of the last committed entry that [`Consensus::next_output`] returned.
    returned_index: u64,
    /// The log hash as of `returned_index`.
    log_hash: LogHash,
    /// The membership as of `returned_index`, or as of `membership_since` if that is later.
    membership: Membership,
    /// Changes up to this entry are part of the initial membership.
    membership_since: LogIndex,
    /// This replica has no usable state. It persists entries but does not apply them.
    awaiting_snapshot: bool,
    /// Present if this replica has diverged, and may still lead to pass on its log.
    stand_in: Option<StandIn>,
}

/// The arguments of [`Consensus::start`].
pub(crate) struct Start {
    pub(crate) limits: Limits,
    pub(crate) id: PeerId,
    /// The membership as of `applied`; empty if this replica has not joined a partition yet.
    pub(crate) membership: Membership,
    pub(crate) hard_state: HardState,
    /// The checkpoint's log index.
    pub(crate) applied: LogIndex,
    /// The log hash as of `applied`.
    pub(crate) log_hash: LogHash,
    /// `membership` includes the changes up to this entry, which can be after `applied`.
    pub(crate) membership_since: LogIndex,
    pub(crate) seed: u64,
    pub(crate) reader: LogReader,
    /// The largest frame that the log accepts, in bytes.
    pub(crate) frame_bytes_max: u64,
    /// The minimum election timeout.
    pub(crate) election_ticks: usize,
    /// The encoded membership to write with the first frame of a new log.
    pub(crate) first_membership: Option<Vec<u8>>,
    /// See [`Consensus::await_snapshot`].
    pub(crate) awaiting_snapshot: bool,
    /// The previous process may have lost entries that it had acknowledged.
    pub(crate) is_unclean: bool,
}

impl Consensus {
    pub(crate) fn start(start: Start) -> Consensus {
        let config = Config {
            id: start.id.0,
            election_tick: start.election_ticks,
            heartbeat_tick: HEARTBEAT_TICKS,
            applied: start.applied.0,
            max_inflight_msgs: start.limits.messages_in_flight_max,
            max_uncommitted_size: start.limits.uncommitted_bytes_max,
            max_committed_size_per_ready: start.limits.committed_bytes_per_turn,
            max_size_per_msg: start.limits.message_bytes_max.min(start.frame_bytes_max / 4),
            check_quorum: true,
            pre_vote: true,
            // With batching, raft-rs can add entries to an empty append message that was created
            // for another log position.
            batch_append: false,
            read_only_option: ReadOnlyOption::Safe,
            ..Config::default()
        };
        // Entries in the checkpoint are committed, even if the log has an older commit index.
        let hard_state =
            HardState { commit: start.hard_state.commit.max(start.applied), ..start.hard_state };
        let storage =
            LogStorage::new(start.reader, &start.limits, hard_state, start.membership.clone());
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let node =
            RawNode::new(&config, storage, &logger).expect("the raft configuration is valid");
        let mut consensus = Consensus {
            id: start.id,
            node,
            outbox: Outbox::new(start.first_membership),
            election_timeout: ElectionTimeout::new(start.seed, start.id, start.election_ticks),
            pending_transfer: None,
            peer_activity: PeerActivity::default(),
            resend_pauses: catch_up::ResendPauses::default(),
            rejoins: Rejoins::new(start.is_unclean, start.seed),
            acknowledges_unsynced: false,
            unsynced_bytes_max: start.limits.unsynced_bytes_max.min(start.frame_bytes_max / 4),
            collected_vote: (hard_state.term.0, hard_state.vote),
            role: (StateRole::Follower, 0),
            term_start: u64::MAX,
            received_bytes: 0,
            frame_bytes_max: start.frame_bytes_max,
            returned_index: 0,
            log_hash: start.log_hash,
            membership: start.membership,
            membership_since: start.membership_since,
            awaiting_snapshot: start.awaiting_snapshot,
            stand_in: None,
        };
        consensus.set_election_timeout();
        consensus.campaign_if_sole_voter();
        consensus
    }

    pub(crate) fn id(&self) -> PeerId {
        self.id
    }

    pub(crate) fn term(&self) -> Term {
        Term(self.node.raft.term)
    }

    /// Returns the id of the node that this replica votes for in this term; 0 for none.
    pub(crate) fn vote(&self) -> u64 {
        self.node.raft.vote
    }

    /// Returns the membership as of the last entry that [`Consensus::next_output`] returned.
    pub(crate) fn membership(&self) -> &Membership {
        &self.membership
    }

    /// Returns the first entry whose membership this replica has.
    pub(crate) fn membership_since(&self) -> LogIndex {
        self.membership_since
    }

    /// Returns true if this replica is the only voter.
    pub(crate) fn is_sole_voter(&self) -> bool {
        self.membership.voters == [self.id.0] && self.membership.voters_outgoing.is_empty()
    }

    /// Returns true if another node votes. Unlike [`Self::is_sole_voter`], this ignores a
    /// membership change that only adds or removes a learner.
    pub(crate) fn has_other_voters(&self) -> bool {
        let Membership { voters, voters_outgoing, .. } = &self.membership;
        voters.is_empty() || voters.iter().chain(voters_outgoing).any(|voter| *voter != self.id.0)
    }

    pub(crate) fn commit_index(&self) -> LogIndex {
        LogIndex(self.node.raft.raft_log.committed)
    }

    pub(crate) fn applied_index(&self) -> LogIndex {
        LogIndex(self.applied())
    }

    /// Returns the index of the last entry in the log, committed or not.
    pub(crate) fn last_index(&self) -> LogIndex {
        LogIndex(self.node.raft.raft_log.last_index())
    }

    /// Returns the term of the last entry in the log.
    pub(crate) fn last_term(&self) -> Term {
        Term(self.node.raft.raft_log.last_term())
    }

    /// Returns the number of entries that wait for this replica's disk.
    pub(crate) fn entries_unpersisted(&self) -> u64 {
        self.last_index().0 - self.node.raft.raft_log.persisted
    }

    /// Returns the bytes of this leader's entries that are not committed.
    pub(crate) fn uncommitted_bytes(&self) -> u64 {
        self.node.raft.uncommitted_size() as u64
    }

    fn applied(&self) -> u64 {
        self.node.raft.raft_log.applied()
    }

    /// Returns the log reader, to scrub segments and to move them to the history.
    pub(crate) fn reader(&mut self) -> &mut LogReader {
        self.node.mut_store().reader.get_mut()
    }

    /// Returns true if the log has no entries after the snapshot with which it began.
    pub(crate) fn is_log_empty(&self) -> bool {
        self.last_index() == self.membership_since
    }

    /// Returns the first readable entry, the first one on the disk, and the number of missing ones.
    /// `given_up` returns the last entry that nobody needs.
    pub(crate) fn events(&self, given_up: impl FnOnce() -> LogIndex) -> (LogIndex, LogIndex, u64) {
        let reader = self.node.store().reader.borrow();
        let (first, history) = (reader.first(), reader.history());
        let missing = if history.missing() > 0 { history.missing_after(given_up()) } else { 0 };
        (history.start_with_archive(first), first, missing)
    }

    /// Returns the log hash as of the entry before the first one on the disk.
    pub(crate) fn hash_before_first(&self) -> onebox_store::LogHash {
        self.node.store().reader.borrow().missing().unwrap_or_default().1
    }

    /// Returns the last entry that all reachable peers have, or `None` if this replica does not
    /// lead.
    pub(crate) fn match_index_min(&self) -> Option<LogIndex> {
        let peers = self.node.raft.prs().iter().filter(|(peer, _)| self.is_active(**peer));
        let lowest = peers.map(|(_, progress)| progress.matched).min()?;
        (self.role.0 == StateRole::Leader).then_some(LogIndex(lowest))
    }

    // ---- inputs ----

    /// Proposes an entry. Returns the entry's index, or `None` if raft-rs dropped the proposal. The
    /// caller must then undo the entry.
    pub(crate) fn propose(&mut self, data: Vec<u8>) -> Option<LogIndex> {
        if buggify("a proposal is dropped", 256) {
            return None;
        }
        if self.node.raft.state != StateRole::Leader {
            // raft-rs would forward the proposal to the leader.
            return None;
        }
        self.node.propose(Vec::new(), data).ok()?;
        Some(self.last_index())
    }

    /// Requests a read index. The output that confirms it contains `request`.
    pub(crate) fn request_read_index(&mut self, request: u64) {
        self.node.read_index(request.to_be_bytes().to_vec());
    }

    /// Stops applying entries: this replica's state is unusable until a snapshot is installed. It
    /// campaigns only as a [`StandIn`].
    pub(crate) fn await_snapshot(&mut self) {
        self.awaiting_snapshot = true;
        self.stand_in = Some(StandIn::default());
    }

    pub(crate) fn tick(&mut self) {
        self.peer_activity.tick();
        self.resend_pauses.tick();
        self.deactivate_rejoining_peers();
        self.tick_election();
        self.set_election_timeout();
    }

    /// Processes a Raft message from a peer.
    ///
    /// # Errors
    /// The reason why the message is invalid.
    pub(crate) fn receive(&mut self, from: PeerId, mut message: RaftMessage) -> Result<(), String> {
        if self.node.raft.prs().get(from.0).is_some() {
            self.peer_activity.record_message(from.0);
        }
        let kind = RaftMessageKind::try_from(message.kind).unwrap_or(RaftMessageKind::Unspecified);
        validate::check(kind, &message)?;
        if kind == RaftMessageKind::AppendResponse
            && self.role == (StateRole::Leader, message.term)
            && !message.reject
            && message.index > self.last_index().0
        {
            return Err(format!("the acknowledged entry {} is not in the log", message.index));
        }
        if self.is_left_behind(Generation::of(Term(message.term))) {
            return Ok(());
        }
        self.continue_peer_rejoin(from, &message);
        if !self.continue_own_rejoin(&mut message) || !self.accepts(from, kind, &message) {
            return Ok(());
        }
        let mut message = convert::message_from_peer(from.0, self.id.0, message)?;
        if is_vote_message(kind) {
            // A candidate adopts the commit index of vote messages. It then searches the newly
            // committed entries for membership changes, and panics if one cannot be read.
            (message.commit, message.commit_term) = (0, 0);
        }
        self.apply_vote_mutants(kind, &mut message);
        // Fails for a response from a removed member. Such responses are expected and can be
        // ignored.
        let _ = self.step_paced(message);
        self.apply_commit_mutant();
        self.set_election_timeout();
        Ok(())
    }

    /// Returns false if the message must be ignored or is handled later.
    fn accepts(&mut self, from: PeerId, kind: RaftMessageKind, message: &RaftMessage) -> bool {
        // Without a membership, the membership changes among the entries cannot be applied.
        if self.membership.is_empty() && kind == RaftMessageKind::Append {
            return false;
        }
        if kind == RaftMessageKind::Heartbeat
            && message.term >= self.node.raft.term
            && !self.check_log_reaches(message.commit)
        {
            return false;
        }
        if kind == RaftMessageKind::TimeoutNow && !self.can_campaign() {
            self.defer_transfer(from, Term(message.term));
            return false;
        }
        self.fits_next_frame(&message.entries)
    }

    /// Checks that the log reaches the commit index of a leader's heartbeat. Returns false and
    /// records a corruption fault if the log ends earlier.
    ///
    /// A heartbeat's commit index never exceeds the entries that this follower has acknowledged. If
    /// the log lacks these entries, its last frame was corrupt at startup, where such corruption
    /// cannot be distinguished from a torn write.
    fn check_log_reaches(&self, commit: u64) -> bool {
        let last = self.last_index().0;
        if commit > last {
            let detail = format!(
                "the log ends at entry {last}, but this replica has acknowledged entry {commit}"
            );
            let fault = Fault::new(FaultKind::Corruption, "follow", "log/", detail);
            self.node.store().fault.set(Some(fault));
        }
        commit <= last
    }

    /// Returns true if the next frame has room for these entries, and counts them. The caller
    /// ignores entries that do not fit, and the leader sends them again.
    fn fits_next_frame(&mut self, entries: &[RaftEntry]) -> bool {
        if !self.outbox.is_sync_required() && self.node.raft.raft_log.unstable_entries().is_empty()
        {
            // The entries counted so far are in a frame, or raft-rs did not need them.
            self.received_bytes = 0;
        }
        let bytes: u64 =
            entries.iter().map(|entry| entry.data.len() as u64 + ENTRY_OVERHEAD_BYTES).sum();
        let total = self.received_bytes + bytes;
        if bytes > 0 && self.received_bytes > 0 && total > self.frame_bytes_max / 2 {
            return false;
        }
        self.received_bytes = total;
        true
    }

    /// Records that a log frame is synced. Its messages may now be sent, and its entries count
    /// towards the quorum.
    pub(crate) fn persisted(&mut self, frame: u64, appended: Appended) {
        let ready = self.outbox.frame_synced(frame);
        self.reader().extend(appended);
        self.node.on_persist_ready(ready);
        self.set_election_timeout();
    }

    /// Records that all entries up to `index` are applied.
    pub(crate) fn applied_to(&mut self, index: LogIndex) {
        self.node.advance_apply_to(index.0);
        self.release_entries(index.0);
        self.campaign_if_sole_voter();
        self.complete_pending_transfer();
    }

    /// Removes entries up to `index` from memory, as far as they can be read from the disk.
    fn release_entries(&mut self, index: u64) {
        let index = index.min(self.synced_index().0);
        self.node.mut_store().release_applied(index);
    }

    /// Resumes replication to a follower that does not need a snapshot after all: its log has every
    /// entry up to `commit`.
    pub(crate) fn resume_replication(&mut self, peer: PeerId, commit: LogIndex) {
        if self.role.0 == StateRole::Leader
            && commit <= self.last_index()
            && let Some(progress) = self.node.raft.mut_prs().get_mut(peer.0)
            && progress.matched < commit.0
        {
            progress.become_probe();
            progress.next_idx = commit.0 + 1;
        }
    }

    // ---- outputs ----

    /// Returns true if a log frame is being written.
    pub(crate) fn is_syncing(&self) -> bool {
        self.outbox.is_writing()
    }

    /// Returns the next log frame if one must be written and no other frame is being written.
    pub(crate) fn take_batch(&mut self) -> Option<PersistBatch> {
        let frame = self.outbox.take_frame()?;
        self.received_bytes = 0;
        Some(frame)
    }

    /// Returns a frame that marks the end of the log, unless the log already ends with one and
    /// `repeats` is false. Called when the partition logs nothing else.
    pub(crate) fn take_end_marker(&mut self, repeats: bool) -> Option<PersistBatch> {
        let frame = self.outbox.take_end_marker(repeats)?;
        self.received_bytes = 0;
        Some(frame)
    }

    /// Removes and returns the messages that may be sent now.
    pub(crate) fn take_messages(&mut self) -> impl Iterator<Item = Box<PeerMessage>> {
        let rejoins = &self.rejoins;
        self.outbox.take_messages().map(move |mut message| {
            rejoins.adapt(&mut message);
            message
        })
    }

    /// Returns what happened since the last call. Call it until it returns `None`.
    ///
    /// # Errors
    /// The fault of reading the log.
    pub(crate) fn next_output(&mut self) -> Result<Option<ConsensusOutput>, Fault> {
        if let Some(fault) = self.node.mut_store().fault.get_mut().take() {
            return Err(fault);
        }
        self.send_snapshot_required();
        self.acknowledge_unsynced();
        if self.send_only_messages() {
            // Releases the messages that were held just now.
            self.acknowledge_unsynced();
            return Ok(None);
        }
        self.load_committed()?;
        let mut ready = self.node.ready();
        let number = ready.number();
        let must_sync = ready.must_sync();
        self.collect_frame(&mut ready);
        let committed = self.take_committed(&mut ready);
        let read_index = ready.take_read_states().pop().map(confirmed_read_index);
        self.send_messages(&mut ready, must_sync);
        self.node.advance_append_async(ready);
        if self.outbox.is_idle() {
            // This `Ready` has nothing to write, so it counts as persisted. Otherwise raft-rs would
            // keep its record of the `Ready` until the next log frame is synced.
            self.node.on_persist_ready(number);
        }
        self.set_election_timeout();
        let committed = committed.into_iter().map(|entry| self.decode_committed(entry)).collect();
        let role_changed = self.update_role();
        Ok(Some(ConsensusOutput { committed, read_index, role_changed }))
    }

    /// Sends `SnapshotRequired` to the followers that need entries which this log no longer has.
    fn send_snapshot_required(&mut self) {
        let peers = std::mem::take(self.node.mut_store().snapshot_required.get_mut());
        if peers.is_empty() {
            return;
        }
        let body = PeerBody::SnapshotRequired(SnapshotRequired {
            term: self.node.raft.term,
            first_index: self.reader().first_kept().0,
        });
        let id = self.id;
        self.outbox.send_now(
            peers.into_iter().map(|peer| PeerMessage::new(id, PeerId(peer), body.clone())),
        );
    }

    /// If raft-rs has no output except messages, sends them and returns true.
    ///
    /// This is the most frequent case. Handling it here avoids creating a `Ready`, which costs more
    /// than sending the messages.
    fn send_only_messages(&mut self) -> bool {
        let messages = std::mem::take(&mut self.node.raft.msgs);
        if self.node.has_ready() {
            self.node.raft.msgs = messages;
            return false;
        }
        let messages = convert::messages_to_peers(self.id, messages);
        if self.node.raft.state == StateRole::Leader {
            self.outbox.send_now(messages);
        } else {
            self.outbox.send_after_sync(messages);
        }
        true
    }

    /// Loads the next committed entries into memory. Otherwise raft-rs would read them from the
    /// disk, and panic if the read fails.
    fn load_committed(&mut self) -> Result<(), Fault> {
        if self.membership.is_empty() {
            return Ok(());
        }
        let log = &self.node.raft.raft_log;
        let from = self.applied().max(self.returned_index) + 1;
        let to = log.committed.min(log.persisted) + 1;
        self.node.mut_store().load(from, to)
    }

    /// Adds the hard state and the new entries to the next log frame.
    fn collect_frame(&mut self, ready: &mut Ready) {
        let snapshot_index = ready.snapshot().get_metadata().index;
        assert_eq!(snapshot_index, 0, "raft-rs does not transfer snapshots");
        if let Some(hard_state) = ready.hs() {
            let vote = (hard_state.term, hard_state.vote);
            if std::mem::replace(&mut self.collected_vote, vote) != vote {
                self.outbox.require_barrier();
            }
            self.outbox.set_hard_state(HardState {
                term: Term(hard_state.term),
                vote: hard_state.vote,
                commit: LogIndex(hard_state.commit),
            });
        }
        let entries = ready.take_entries();
        self.outbox.append(entries.iter().map(convert::log_entry));
        self.node.mut_store().append(entries);
    }

    /// Returns the newly committed entries; none while this replica awaits a snapshot.
    fn take_committed(&mut self, ready: &mut Ready) -> Vec<eraftpb::Entry> {
        let committed = ready.take_committed_entries();
        self.returned_index = committed.last().map_or(self.returned_index, |last| last.index);
        if self.awaiting_snapshot {
            // This replica never applies these entries, so they need not stay in memory. Peers that
            // need them receive them from the disk.
            self.release_entries(self.returned_index);
            if committed.iter().any(|entry| entry.get_entry_type() != EntryType::EntryNormal) {
                // This replica no longer knows the voters.
                self.stand_in = None;
            }
            return Vec::new();
        }
        committed
    }

    fn send_messages(&mut self, ready: &mut Ready, must_sync: bool) {
        self.outbox.send_now(convert::messages_to_peers(self.id, ready.take_messages()));
        if must_sync {
            self.outbox.require_sync();
        }
        self.outbox.assign_ready(ready.number());
        let messages = convert::messages_to_peers(self.id, ready.take_persisted_messages());
        if mutant("acknowledged before the sync") {
            self.outbox.send_now(messages);
        } else {
            self.outbox.send_after_sync(messages);
        }
    }

    fn decode_committed(&mut self, entry: eraftpb::Entry) -> CommittedEntry {
        let (index, term) = (LogIndex(entry.index), Term(entry.term));
        self.log_hash = self.log_hash.after(index, term, convert::entry_kind(&entry), &entry.data);
        let payload = match entry.get_entry_type() {
            EntryType::EntryNormal if entry.data.is_empty() => CommittedPayload::Empty,
            EntryType::EntryNormal => CommittedPayload::Data(entry.data),
            EntryType::EntryConfChange | EntryType::EntryConfChangeV2 => {
                if index > self.membership_since || mutant("old members in a restored log") {
                    self.change_membership(index, &entry.data);
                }
                CommittedPayload::Membership(self.membership.clone())
            }
        };
        CommittedEntry { index, term, payload, log_hash: self.log_hash }
    }

    fn change_membership(&mut self, index: LogIndex, data: &[u8]) {
        let change = convert::decode_conf_change(data)
            .unwrap_or_else(|error| panic!("entry {index}: {error}"));
        let state = self.node.apply_conf_change(&change).unwrap_or_else(|error| {
            panic!("the membership change in entry {index} cannot be applied: {error}")
        });
        let before = std::mem::replace(&mut self.membership, convert::membership(&state));
        if onebox_service::buggify::IS_COMPILED {
            assert_eq!(membership_after(&before, data).as_ref(), Ok(&self.membership));
        }
        self.peer_activity.retain(|peer| self.membership.contains(PeerId(peer)));
        self.rejoins.retain(|peer| self.membership.contains(PeerId(peer)));
        if !self.membership.is_joint() {
            // Without a sync, a restart could forget that the change is complete. The replica would
            // then need the votes of removed members.
            self.outbox.require_barrier();
        }
        self.step_down_if_removed();
    }

    /// Returns true if the role or the term changed since the last output.
    fn update_role(&mut self) -> bool {
        let role = (self.node.raft.state, self.node.raft.term);
        if role == self.role {
            return false;
        }
        self.role = role;
        self.term_start = match role.0 {
            // This replica proposes nothing before the role change is returned. The last entry is
            // therefore the one that begins the term.
            StateRole::Leader => self.last_index().0,
            StateRole::Follower | StateRole::Candidate | StateRole::PreCandidate => u64::MAX,
        };
        true
    }
}

fn confirmed_read_index(read: ReadState) -> (u64, LogIndex) {
    let request = read.request_ctx[..].try_into().expect("the context is a number of 8 bytes");
    (u64::from_be_bytes(request), LogIndex(read.index))
}

fn is_vote_message(kind: RaftMessageKind) -> bool {
    use RaftMessageKind::{
        RequestPreVote, RequestPreVoteResponse, RequestVote, RequestVoteResponse,
    };
    matches!(kind, RequestVote | RequestVoteResponse | RequestPreVote | RequestPreVoteResponse)
}

#[cfg(test)]
mod limits_tests;
#[cfg(test)]
mod tests;
