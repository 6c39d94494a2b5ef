//! The replica among its peers: messages, membership, leadership transfer, snapshots, and the
//! activation of new `apply` versions.

use onebox_service::attempt::Reply;
use onebox_service::buggify::buggify;
use onebox_service::migration::Migration;
use onebox_service::mutant::mutant;
use onebox_service::version::{self, FIRST_VERSION};
use onebox_service::{Code, Fault, FaultKind, Format, TenantId};
use onebox_store::log::WritePosition;
use onebox_store::{LogIndex, Term};

use super::{Replica, Role};
use crate::clock::LogClock;
use crate::divergence::Divergence;
use crate::effect::{AppliedEntry, Notice, StopReason};
use crate::entries_transfer::EntriesRead;
use crate::executor::Executor;
use crate::history_transfer::HistoryWritten;
use crate::input::{Clock, Token};
use crate::leadership_transfer::LeadershipTransfer;
use crate::membership::{MembershipChange, PeerId};
use crate::peer::{
    EntriesRequest, HistoryBlock, HistoryRequest, LogPosition, PeerBody, PeerMessage,
    PeerWritePosition, RaftMessageKind, SnapshotChunk, SnapshotRequest, SnapshotRequired,
    StateReport,
};
use crate::reads::HeldResponse;
use crate::state_comparison::Verdict;
use crate::timer_commands::{TimerAction, TimerCommand};

impl Replica {
    // ---- messages ----

    pub(super) fn receive(&mut self, clock: Clock, message: Box<PeerMessage>) {
        if message.to != self.consensus.id().0 || buggify("a message is not taken", 512) {
            return;
        }
        if let Some(PeerBody::Raft(_)) = message.body
            && let Err(fault) = self.executor.state.keys().check_id(message.keyring, "the message")
        {
            if self.is_joining() {
                return self.stop(StopReason::Fault(fault));
            }
            let (from, what) = (PeerId(message.from), fault.to_string());
            return self.effects.notices.push(Notice::InvalidPeerMessage { from, what });
        }
        if let Some(PeerBody::Raft(_)) = message.body
            && Format::from_field(message.format_max) < self.formats.active
        {
            // The message may be a late one from before the sender's upgrade. Otherwise the node
            // reports the build when it ends the connection.
            return;
        }
        if self.lacks_writes(&message) && !mutant("old copy of the data accepted") {
            let detail = "the log lacks durable writes: the data directory is an old copy, or the \
                          disk has lost them; replace this node (see docs/operations.md)";
            let fault = Fault::new(FaultKind::Corruption, "continue", "log/", detail);
            return self.stop(StopReason::Fault(fault));
        }
        self.peers.record(&message, self.consensus.membership(), clock, self.ticks);
        if self.ack_policy.build().is_some() {
            self.confirmations.receive(&message, self.consensus.membership());
        }
        let from = PeerId(message.from);
        let received = match message.body {
            Some(PeerBody::Raft(message)) => {
                let is_append = message.kind == RaftMessageKind::Append as i32;
                if is_append && !self.can_take_entries() {
                    // The leader sends the dropped entries again.
                    return;
                }
                self.consensus.receive(from, message)
            }
            Some(PeerBody::SnapshotRequired(required)) => {
                self.follow_shortened_log(from, required);
                Ok(())
            }
            Some(PeerBody::LogPosition(position)) => {
                self.consensus.resume_replication(from, LogIndex(position.commit_index));
                Ok(())
            }
            Some(PeerBody::SnapshotRequest(request)) => {
                self.serve_snapshot(from, request);
                Ok(())
            }
            Some(PeerBody::SnapshotChunk(chunk)) => {
                self.receive_snapshot_chunk(from, chunk);
                Ok(())
            }
            Some(PeerBody::HistoryRequest(request)) => {
                self.serve_history(from, request);
                Ok(())
            }
            Some(PeerBody::HistoryBlock(block)) => {
                let job = self.history_receiver.receive(from, block);
                self.effects.jobs.extend(job);
                Ok(())
            }
            Some(PeerBody::EntriesRequest(request)) => {
                self.serve_entries(from, request);
                Ok(())
            }
            Some(PeerBody::StateReport(report)) => self.receive_state_report(from, &report),
            Some(PeerBody::EntriesChunk(_)) => {
                Err("this replica has not requested any entries".to_owned())
            }
            None => Err("the kind of message is unknown to this version".to_owned()),
        };
        if let Err(what) = received {
            self.effects.notices.push(Notice::InvalidPeerMessage { from, what });
        }
    }

    /// Returns false while a follower has too many rows that are not in the checkpoint.
    fn can_take_entries(&self) -> bool {
        self.executor.state.dirty_bytes() <= self.limits.dirty_bytes_max
            || matches!(self.role, Role::Leader(_) | Role::AwaitingSnapshot(_))
    }

    pub(super) fn send(&mut self, to: PeerId, body: PeerBody) {
        self.effects.messages.push(PeerMessage::new(self.consensus.id(), to, body));
    }

    /// Sends the messages of the consensus, and adds the state of this replica to each of them.
    pub(super) fn send_messages(&mut self, clock: Clock) {
        self.effects.messages.extend(self.consensus.take_messages());
        let newest_version = self.newest_version();
        let applied = self.consensus.applied_index().0;
        let unfit_to_lead = self.must_resign()
            || self.consensus.is_rejoining()
            || matches!(self.role, Role::AwaitingSnapshot(_))
            || self.peers.clocks.is_skewed();
        for message in &mut self.effects.messages {
            message.sent_at = clock.wall.0;
            message.keyring = self.executor.state.keys().id();
            message.service_version_max = newest_version;
            message.format_max = self.executor.format_max.to_field();
            message.applied_index = applied;
            message.execution = self.ack_policy.build().map(|_| self.confirmations.report());
            message.declines_leadership = unfit_to_lead;
            message.write_position = self.write_position.0;
            message.known_write_position = self.peers.write_position(PeerId(message.to)).0;
        }
    }

    // ---- membership ----

    /// Changes the members. The caller receives a response once the change is committed.
    pub(super) fn change_membership(&mut self, token: Token, change: MembershipChange) {
        let Role::Leader(leader) = &mut self.role else {
            return self.reply(token, self.redirect());
        };
        match self.consensus.propose_membership_change(change) {
            Ok(index) => leader.begin_membership_change(index, token),
            Err(reason) => self.reply(token, Reply::refused(Code::FailedPrecondition, reason)),
        }
    }

    /// Adapts this replica to the new membership, which is in effect since entry `index`.
    pub(super) fn membership_changed(&mut self, index: LogIndex) {
        let members = self.consensus.membership().clone();
        self.peers.retain(&members);
        if let Role::Leader(leader) = &mut self.role {
            leader.transfer.retain(&members);
            if !members.is_joint()
                && let Some(token) = leader.finish_membership_change(index)
            {
                let reply = Reply::Done { response: Vec::new(), repeated: false };
                self.effects.replies.push((token, reply, index));
            }
        }
        self.effects.notices.push(Notice::MembershipChanged { at: index, members });
    }

    // ---- leadership transfer ----

    /// Transfers leadership to the node that an operator chose.
    pub(super) fn transfer_leadership(&mut self, token: Token, to: PeerId) {
        let result = if self.can_lead(to) {
            self.consensus.transfer_leadership(to)
        } else {
            Err(format!(
                "cannot transfer leadership to node {to}: it is shutting down, short of disk \
                 space, has a disk that hangs, a corrupt log or state or a wrong clock, computed a \
                 disputed result, rejoins after an unclean stop, or did not take over lately; \
                 choose another node, or check the log of node {to}"
            ))
        };
        let reply = match result {
            Ok(()) => Reply::Done { response: Vec::new(), repeated: false },
            Err(reason) => Reply::refused(Code::FailedPrecondition, reason),
        };
        self.reply(token, reply);
    }

    /// Returns true if this leader must transfer leadership: its node is shutting down, its disk is
    /// nearly full or hangs, its log is corrupt, or a majority has disputed its results.
    fn must_resign(&self) -> bool {
        self.draining
            || self.is_disk_low()
            || self.jobs.is_log_corrupt()
            || self.confirmations.is_outvoted(self.ticks)
            || self.sync_stall.is_stalled()
    }

    /// Transfers leadership if this leader must resign. Repeated at every tick.
    pub(super) fn resign_if_unfit(&mut self) {
        let must_resign = self.must_resign();
        let disk_hangs = self.sync_stall.is_stalled();
        if disk_hangs && !self.consensus.others_have_quorum() {
            // No other replica can be elected until the disk returns. Until then, this one serves
            // reads.
            return;
        }
        let Role::Leader(leader) = &mut self.role else {
            if disk_hangs {
                // This replica may have won an election although its disk hangs. It then leads
                // without a committed entry of its term.
                self.consensus.step_down();
            }
            return;
        };
        if !must_resign {
            leader.transfer = LeadershipTransfer::default();
            return;
        }
        leader.transfer.expire(self.consensus.election_ticks() as u64, self.ticks);
        let Some(successor) = self.successor() else {
            if disk_hangs {
                self.consensus.step_down();
            }
            return;
        };
        if let Role::Leader(leader) = &mut self.role {
            leader.transfer.request(successor, self.ticks);
        }
        let _repeated_if_it_fails = self.consensus.transfer_leadership(successor);
    }

    /// Returns the peer that can take over from this leader: the current target if it still can,
    /// otherwise the one with the most entries.
    fn successor(&self) -> Option<PeerId> {
        let target = self.leader()?.transfer.target();
        self.consensus
            .best_successor(|peer| Some(peer) == target && self.can_lead(peer))
            .or_else(|| self.consensus.best_successor(|peer| self.can_lead(peer)))
    }

    fn can_lead(&self, peer: PeerId) -> bool {
        self.peers.can_lead(peer, self.ticks)
            && self.leader().is_none_or(|leader| !leader.transfer.has_failed(peer))
    }

    /// Returns true if this leader can transfer leadership.
    pub(super) fn has_successor(&self) -> bool {
        self.successor().is_some()
    }

    /// Returns true if this leader transfers leadership for lack of disk space. Writes are then
    /// redirected to the successor instead of being rejected.
    pub(super) fn resigns_for_disk_space(&self) -> bool {
        self.is_disk_low() && self.has_successor()
    }

    /// Transfers leadership to a peer with a correct clock if this leader's clock is wrong.
    pub(super) fn check_clock_skew(&mut self, clock: Clock) {
        let voters = &self.consensus.membership().voters;
        self.effects.notices.extend(self.peers.clocks.check(clock, self.ticks, voters));
        if !self.is_leader() || !self.peers.clocks.is_skewed() {
            return;
        }
        let successor = self
            .consensus
            .best_successor(|peer| self.peers.clocks.is_close(peer, clock) && self.can_lead(peer));
        if let Some(successor) = successor {
            let _repeated_if_it_fails = self.consensus.transfer_leadership(successor);
        }
    }

    // ---- divergence and snapshots ----

    fn receive_state_report(&mut self, from: PeerId, report: &StateReport) -> Result<(), String> {
        for PeerWritePosition { peer, position } in &report.write_positions {
            if self.consensus.membership().contains(PeerId(*peer)) {
                self.peers.record_write_position(PeerId(*peer), WritePosition(*position));
            }
        }
        let (index, digest) = (LogIndex(report.index), report.digest()?);
        let own = self.comparison.receive(from, index, digest, self.ticks);
        if let Some(own) = own.filter(|_| !report.is_response) {
            self.send(from, PeerBody::StateReport(StateReport::new(index, own, true)));
        }
        Ok(())
    }

    /// Continues to compare the states of the replicas, and follows the decision of the majority.
    ///
    /// # Errors
    /// This leader must reopen its state: a peer disagrees, and too few voters are reachable to
    /// decide. If the memory of this leader failed, it agrees with the peer afterwards.
    pub(super) fn compare_states(&mut self) -> Result<(), StopReason> {
        if mutant("states not compared") {
            return Ok(());
        }
        let doubtful = self.comparison.doubtful_entry(self.ticks).filter(|_| self.is_leader());
        if doubtful.is_some_and(|entry| self.consensus.has_executed(entry)) {
            return Err(StopReason::Reopen);
        }
        let verdict = self.comparison.verdict(self.consensus.id(), self.consensus.membership());
        match (verdict, &mut self.role) {
            (Some(Verdict::Correct(at)), Role::AwaitingSnapshot(Some(divergence)))
                if divergence.at == at && !divergence.is_confirmed =>
            {
                if let Some((term, time)) = divergence.uncommitted {
                    divergence.is_confirmed = true;
                    self.executor.state.commit_entry(at, term, time);
                    let (chain, digest) = self.executor.state.committed_digests();
                    let (index, chain, digest) = (at, chain.0, digest.0);
                    self.effects.applied.push(AppliedEntry {
                        index,
                        term,
                        chain,
                        digest,
                        is_partial: false,
                    });
                    self.executor.state.request_flush();
                    self.effects.notices.push(Notice::StateConfirmed { at });
                }
            }
            (Some(Verdict::Wrong(at)), Role::Follower | Role::Leader(_)) => {
                self.consensus.step_down();
                self.lose_leadership();
                let what = "the states of most voters are equal, and differ from this one";
                self.diverge(Divergence::new(at, false, self.ticks), what.to_owned());
            }
            _ => {}
        }
        let Some((index, digest)) = self.comparison.next_report(self.is_leader(), self.ticks)
        else {
            return Ok(());
        };
        let known = self.peers.write_positions();
        let write_positions =
            known.map(|(peer, position)| PeerWritePosition { peer: peer.0, position: position.0 });
        let write_positions: Vec<PeerWritePosition> = write_positions.collect();
        let id = self.consensus.id();
        let peers = self.consensus.membership().peers();
        for peer in peers.into_iter().filter(|peer| *peer != id) {
            let write_positions = write_positions.clone();
            let report = StateReport { write_positions, ..StateReport::new(index, digest, false) };
            self.send(peer, PeerBody::StateReport(report));
        }
        Ok(())
    }

    /// Steps down if this replica diverged, and limits the time that it waits for the leader's
    /// state. Reopens the state if a majority has confirmed it.
    ///
    /// # Errors
    /// The replica must reopen its own state.
    pub(super) fn check_divergence(&mut self) -> Result<(), StopReason> {
        let Role::AwaitingSnapshot(Some(divergence)) = &mut self.role else { return Ok(()) };
        if self.consensus.leader() == Some(self.consensus.id())
            && let Some(successor) =
                self.consensus.best_successor(|peer| self.peers.can_lead(peer, self.ticks))
        {
            let _repeated_if_it_fails = self.consensus.transfer_leadership(successor);
        }
        if self.snapshot_receiver.is_writing() {
            divergence.record_progress(self.ticks);
        }
        if divergence.is_confirmed
            && self.executor.state.checkpoint_applied().index >= divergence.at
        {
            return Err(StopReason::Reopen);
        }
        if divergence.should_reopen(self.consensus.has_active_leader(), self.ticks) {
            return Err(StopReason::Reopen);
        }
        Ok(())
    }

    /// Limits the time that a replica without its checkpoint waits for a leader.
    pub(super) fn check_lost_checkpoint(&mut self) -> Result<(), StopReason> {
        let Some(lost) = &mut self.lost_checkpoint else { return Ok(()) };
        lost.check(&self.consensus, self.archiver.is_some(), self.ticks)
    }

    /// Handles the message of a leader whose log no longer has the entries that this replica needs.
    fn follow_shortened_log(&mut self, from: PeerId, log: SnapshotRequired) {
        if log.first_index == 0
            || Term(log.term) < self.consensus.term()
            || self.consensus.leader() != Some(from)
        {
            return;
        }
        let committed = self.consensus.commit_index();
        if committed.0 + 1 >= log.first_index && !matches!(self.role, Role::AwaitingSnapshot(_)) {
            self.send(from, PeerBody::LogPosition(LogPosition { commit_index: committed.0 }));
        } else {
            let next = self.consensus.applied_index().next();
            self.require_snapshot(next.max(LogIndex(log.first_index - 1)));
        }
    }

    /// Requires a snapshot that contains entry `at_least`.
    pub(super) fn require_snapshot(&mut self, at_least: LogIndex) {
        let notice = self.snapshot_receiver.require(at_least, self.diverged_at().is_some());
        self.effects.notices.extend(notice);
    }

    fn diverged_at(&self) -> Option<LogIndex> {
        match &self.role {
            Role::AwaitingSnapshot(divergence) => divergence.as_ref().map(|diverged| diverged.at),
            Role::Replaying { .. } | Role::Follower | Role::Leader(_) | Role::Stopped => None,
        }
    }

    pub(super) fn continue_snapshot_transfers(&mut self) {
        self.snapshot_sender.expire(self.ticks);
        self.entries_sender.expire(self.ticks);
        if matches!(self.role, Role::AwaitingSnapshot(_)) && self.consensus.leader().is_some() {
            // The snapshot must reach the start of this replica's log. Otherwise installing the
            // snapshot would remove entries that this replica has acknowledged.
            let (applied, last) = (self.consensus.applied_index(), self.consensus.last_index());
            self.require_snapshot(applied.next().min(last).max(LogIndex(1)));
        }
        if self.snapshot_receiver.is_request_due(self.ticks) {
            self.request_snapshot_chunk();
        }
    }

    pub(super) fn request_snapshot_chunk(&mut self) {
        let leader = self.consensus.leader().filter(|leader| *leader != self.consensus.id());
        let diverged_at = self.diverged_at();
        let request = self.snapshot_receiver.next_request(leader, diverged_at, self.ticks);
        if let Some((to, request)) = request {
            self.send(to, PeerBody::SnapshotRequest(request));
        }
    }

    fn receive_snapshot_chunk(&mut self, from: PeerId, chunk: SnapshotChunk) {
        let job = self.snapshot_receiver.receive(from, chunk, self.node, self.ticks);
        if job.is_some()
            && let Role::AwaitingSnapshot(Some(divergence)) = &mut self.role
        {
            divergence.record_progress(self.ticks);
        }
        self.effects.jobs.extend(job);
    }

    /// Sends a chunk of a snapshot to a peer.
    ///
    /// A leader sends snapshots even before the first entry of its term is committed. The commit
    /// may require an acknowledgement from this peer. The snapshot contains only committed entries.
    fn serve_snapshot(&mut self, to: PeerId, request: SnapshotRequest) {
        if self.may_send_snapshot(to, &request) {
            self.snapshot_sender.request(to, request, self.ticks);
            self.read_snapshot_chunk();
        }
    }

    /// Returns true if a peer may receive this replica's state. A diverged peer receives the state
    /// only after a majority has confirmed the state.
    fn may_send_snapshot(&mut self, to: PeerId, request: &SnapshotRequest) -> bool {
        if matches!(self.role, Role::AwaitingSnapshot(_))
            || self.executor.erasures.is_checkpoint_partial()
        {
            return false;
        }
        if request.diverged_at == 0 {
            return true;
        }
        self.peers.diverged.record(to, self.ticks);
        let own = (self.consensus.id(), self.consensus.applied_index());
        let confirmed = self.peers.applied.majority(own, self.consensus.membership());
        confirmed >= LogIndex(request.diverged_at)
    }

    /// Begins to read the next requested chunk, unless one is being read.
    pub(super) fn read_snapshot_chunk(&mut self) {
        let (state, bytes) = (&mut self.executor.state, self.limits.snapshot_chunk_bytes);
        self.effects.jobs.extend(self.snapshot_sender.next_job(state, bytes, self.ticks));
    }

    pub(super) fn snapshot_chunk_read(&mut self, to: PeerId, chunk: SnapshotChunk) {
        self.snapshot_sender.chunk_read(to, &chunk, self.ticks);
        self.send(to, PeerBody::SnapshotChunk(chunk));
        self.read_snapshot_chunk();
    }

    // ---- history ----

    /// Requests the next block of the missing history, unless this replica has to catch up first.
    pub(super) fn request_history_block(&mut self) {
        let is_busy = self.snapshot_receiver.progress().is_some();
        if !self.has_readable_state() || is_busy || self.is_disk_low() {
            return;
        }
        // Ask the leader last: it has the most work.
        let (id, leader) = (self.consensus.id(), self.consensus.leader());
        let mut peers: Vec<PeerId> = self.consensus.membership().peers();
        peers.retain(|peer| *peer != id);
        peers.sort_by_key(|peer| Some(*peer) == leader);
        let reader = self.consensus.reader();
        if let Some((to, request)) = self.history_receiver.next_request(reader, &peers, self.ticks)
        {
            self.send(to, PeerBody::HistoryRequest(request));
        }
    }

    pub(super) fn history_block_written(&mut self, written: HistoryWritten) {
        match self.history_receiver.written(written, self.ticks) {
            Ok((range, notice)) => {
                self.effects.notices.extend(notice);
                if let Some(range) = range {
                    let history = self.consensus.reader().history_mut();
                    history.add(range);
                    if history.missing() == 0 {
                        self.effects.notices.push(Notice::HistoryComplete);
                    }
                }
            }
            Err(fault) => self.stop(StopReason::Fault(fault)),
        }
    }

    /// Sends a block of the history to a peer.
    ///
    /// Recent entries are only in the log. They are copied first, and the peer repeats its
    /// request.
    fn serve_history(&mut self, to: PeerId, request: HistoryRequest) {
        let (last, applied) = (LogIndex(request.last), self.executor.state.applied().index);
        if last > self.consensus.reader().history().end().0 && last <= applied {
            self.jobs.request_history(last);
            if last > self.executor.state.checkpoint_applied().index {
                self.executor.state.request_flush();
            }
        }
        self.history_sender.request(to, request);
        self.read_history_block();
    }

    /// Begins to read the next requested block, unless one is being read.
    pub(super) fn read_history_block(&mut self) {
        self.effects.jobs.extend(self.history_sender.next_job(self.consensus.reader()));
    }

    pub(super) fn history_block_read(&mut self, read: Result<(PeerId, HistoryBlock), Fault>) {
        self.history_sender.block_read();
        match read {
            Ok((to, block)) => self.send(to, PeerBody::HistoryBlock(block)),
            Err(fault) => self.effects.notices.push(Notice::EntriesUnreadable(fault)),
        }
        self.read_history_block();
    }

    /// Sends committed entries to an observer. They are read from the disk, so they must be synced.
    pub(super) fn serve_entries(&mut self, to: PeerId, request: EntriesRequest) {
        let applied = self.consensus.applied_index();
        let readable = applied.min(self.consensus.synced_index());
        if readable.0 < request.from && request.from <= applied.0 {
            return self.entries_sender.defer(to, request);
        }
        let (log, bytes) = (self.consensus.reader(), self.limits.snapshot_chunk_bytes);
        if let Some(archiver) = &self.archiver
            && let Some(missing) = log.missing().filter(|_| request.from < log.first().0)
        {
            let job = self.archive_reader.request(&archiver.config, (to, request), missing, bytes);
            return self.effects.jobs.extend(job);
        }
        self.effects.jobs.extend(self.entries_sender.request(to, request, (log, readable), bytes));
    }

    pub(super) fn entries_read(&mut self, read: EntriesRead) {
        let (to, chunk) = self.entries_sender.chunk_read(read, self.ticks);
        self.send(to, PeerBody::EntriesChunk(chunk));
    }

    // ---- commands that need no check ----

    /// Executes a command into the open entry. The caller receives a response once the entry is
    /// committed.
    pub(super) fn execute_command(
        &mut self,
        clock: Clock,
        token: Token,
        command: impl FnOnce(&mut Executor) -> Result<(), Fault>,
    ) {
        if !self.accepts_writes() {
            return self.reply(token, self.redirect());
        }
        match self.begin_entry(clock).and_then(|()| command(&mut self.executor)) {
            Ok(()) => {
                let reply = Reply::Done { response: Vec::new(), repeated: false };
                self.reply_with_entry(token, reply);
            }
            Err(fault) => {
                self.reply(token, Reply::Unknown(fault.to_string()));
                self.stop(StopReason::Fault(fault));
            }
        }
    }

    /// Executes a step that sets log time back. The response is the tenant of the next step, and
    /// empty after the last step.
    pub(super) fn reset_time(&mut self, clock: Clock, token: Token, tenant: TenantId) {
        let is_idle =
            self.executor.is_empty() && self.leader().is_some_and(|leader| leader.is_idle());
        if !self.accepts_writes() || !self.consensus.is_sole_voter() || !is_idle {
            let reason =
                "cannot set log time back while the partition has other voters or requests";
            return self.reply(token, Reply::refused(Code::FailedPrecondition, reason));
        }
        if tenant == TenantId::PLATFORM {
            self.clock = LogClock::after(clock.wall.min(self.clock.last()));
        }
        match self.begin_entry(clock).and_then(|()| self.executor.reset_time(tenant)) {
            Ok(next) => {
                let response = next.map_or_else(Vec::new, |next| next.0.to_be_bytes().to_vec());
                self.reply_with_entry(token, Reply::Done { response, repeated: false });
            }
            Err(fault) => {
                self.reply(token, Reply::Unknown(fault.to_string()));
                self.stop(StopReason::Fault(fault));
            }
        }
    }

    /// Lists, retries or cancels timers.
    pub(super) fn command_timer(&mut self, clock: Clock, token: Token, command: &TimerCommand) {
        if !self.accepts_writes() {
            return self.reply(token, self.redirect());
        }
        let found = self.begin_entry(clock).and_then(|()| {
            let tenant = match command.find_tenant(&self.executor)? {
                Ok(tenant) => tenant,
                Err(reply) => return Ok(Err(reply)),
            };
            if command.action == TimerAction::List as i32 {
                let response = command.list(&self.executor, tenant)?;
                return Ok(Err(Reply::Done { response, repeated: false }));
            }
            let event = command.event(&self.executor, tenant)?;
            Ok(event.map(|event| (tenant, event)))
        });
        match found {
            Ok(Ok((tenant, (id, event)))) => self.execute_command(clock, token, |executor| {
                executor.record_timer_event(tenant, id, &event)
            }),
            Ok(Err(reply)) => self.hold(HeldResponse::Reply(token, reply)),
            Err(fault) => {
                self.reply(token, Reply::Unknown(fault.to_string()));
                self.stop(StopReason::Fault(fault));
            }
        }
    }

    // ---- versions of apply ----

    fn newest_version(&self) -> u32 {
        *self.executor.service.versions().end()
    }

    /// Activates the newest version that this build supports, if all members support it.
    ///
    /// The activation is final: a build that does not support the version can no longer open the
    /// state.
    pub(super) fn activate_version(&mut self, clock: Clock, token: Token) {
        if !self.accepts_writes() {
            return self.reply(token, self.redirect());
        }
        match self.activate_newest_version(clock) {
            Ok(Ok(version)) => {
                let response = version.to_be_bytes().to_vec();
                self.reply_with_entry(token, Reply::Done { response, repeated: false });
            }
            Ok(Err(reason)) => {
                let reply = Reply::refused(Code::FailedPrecondition, reason);
                self.hold(HeldResponse::Reply(token, reply));
            }
            Err(fault) => {
                self.reply(token, Reply::Unknown(fault.to_string()));
                self.stop(StopReason::Fault(fault));
            }
        }
    }

    /// Returns the activated version, or the reason for which none was activated.
    fn activate_newest_version(&mut self, clock: Clock) -> Result<Result<u32, String>, Fault> {
        let newest = self.newest_version();
        let active = version::active(&self.executor.state)?;
        if active >= newest {
            return Ok(Err(format!(
                "apply version {active} is already active, and this build supports no newer one"
            )));
        }
        let migration = Migration::after(self.executor.service.schema(), active);
        let newest = migration.map_or(newest, |migration| newest.min(migration.version - 1));
        if newest == active {
            return Ok(Err(format!(
                "version {} replaces tables, so `migrate finish` activates it (see \
                 docs/migrations.md)",
                active + 1
            )));
        }
        if let Err(reason) = self.check_version_support(newest) {
            return Ok(Err(reason));
        }
        self.begin_entry(clock)?;
        self.executor.activate_version(newest)?;
        Ok(Ok(newest))
    }

    fn check_version_support(&self, version: u32) -> Result<(), String> {
        let (members, own) = (self.consensus.membership(), self.consensus.id());
        self.peers.versions.check_support(version, members, own, self.ticks)
    }

    /// Activates the version with which an empty state begins: the newest one if all members
    /// support it, otherwise the oldest one of this build.
    pub(super) fn activate_first_version(&mut self) -> Result<(), Fault> {
        let newest = self.newest_version();
        let first = if self.check_version_support(newest).is_ok() {
            newest
        } else {
            *self.executor.service.versions().start()
        };
        if first > FIRST_VERSION { self.executor.activate_version(first) } else { Ok(()) }
    }
}
