//! Requests and serves snapshots, blocks of the history, and entries for observers.

use onebox_service::Fault;
use onebox_store::{LogIndex, Term};

use super::history_upkeep::{RepairStep, UpkeepDone};
use super::job::Job;
use super::{Replica, Role};
use crate::capabilities::timelines::given_up;
use crate::protocol::membership::PeerId;
use crate::protocol::notice::Notice;
use crate::protocol::peer::{
    EntriesChunk, EntriesRequest, HistoryBlock, HistoryRequest, LogPosition, PeerBody,
    SnapshotChunk, SnapshotRequest, SnapshotRequired,
};
use crate::protocol::room::Room;
use crate::protocol::stop_reason::StopReason;
use crate::transfer::entries_transfer::EntriesRead;
use crate::transfer::history_transfer::HistoryWritten;

impl Replica {
    // ---- snapshots ----

    /// Handles the message of a leader whose log no longer has the entries that this replica needs.
    pub(super) fn follow_shortened_log(&mut self, from: PeerId, log: SnapshotRequired) {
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
        let at_least = at_least.max(self.floor);
        let notice = self.snapshot_receiver.require(at_least, self.diverged_at().is_some());
        self.effects.notices.extend(notice);
    }

    /// Returns the entry after which the state of this replica has diverged, if it has.
    pub fn diverged_at(&self) -> Option<LogIndex> {
        match &self.role {
            Role::AwaitingSnapshot(divergence) => divergence.as_ref().map(|diverged| diverged.at),
            Role::Replaying { .. } | Role::Follower | Role::Leader(_) | Role::Stopped => None,
        }
    }

    pub(super) fn continue_snapshot_transfers(&mut self) {
        self.snapshot_sender.expire(self.ticks);
        self.entries_sender.expire(self.ticks);
        if !matches!(self.role, Role::AwaitingSnapshot(_)) {
            // A later leader may have had the entries. If this replica then leads, no peer would
            // send it the snapshot.
            self.snapshot_receiver.cancel_if_reached(self.consensus.applied_index());
        } else if self.snapshot_source().is_some() {
            // The snapshot must reach the start of this replica's log. Otherwise installing the
            // snapshot would remove entries that this replica has acknowledged.
            let (applied, last) = (self.consensus.applied_index(), self.consensus.last_index());
            self.require_snapshot(applied.next().min(last).max(LogIndex(1)));
        }
        if self.snapshot_receiver.is_request_due(self.ticks) {
            self.request_snapshot_chunk();
        }
    }

    fn snapshot_source(&self) -> Option<PeerId> {
        self.lost_checkpoint.as_ref().and_then(|lost| lost.candidate).or(self.consensus.leader())
    }

    pub(super) fn request_snapshot_chunk(&mut self) {
        let source = self.snapshot_source().filter(|source| *source != self.consensus.id());
        let diverged_at = self.diverged_at();
        // A full disk would stop this replica. One with a lost or a diverged state has a deadline, and tries.
        if self.room_on_disk() == Room::Exhausted
            && diverged_at.is_none()
            && self.lost_checkpoint.is_none()
            && !self.snapshot_receiver.is_abandoned(self.ticks)
        {
            return;
        }
        let request = self.snapshot_receiver.next_request(source, diverged_at, self.ticks);
        if let Some((to, request)) = request {
            self.send(to, PeerBody::SnapshotRequest(request));
        }
    }

    pub(super) fn receive_snapshot_chunk(&mut self, from: PeerId, chunk: SnapshotChunk) {
        let job = self.snapshot_receiver.receive(from, chunk, self.node, self.ticks);
        if job.is_some()
            && let Role::AwaitingSnapshot(Some(divergence)) = &mut self.role
        {
            divergence.record_progress(self.ticks);
        }
        if let Some(lost) = self.lost_checkpoint.as_mut().filter(|_| job.is_some()) {
            lost.record_progress(self.ticks);
        }
        self.effects.jobs.extend(job.map(Job::Import));
    }

    /// Sends a chunk of a snapshot to a peer.
    ///
    /// A leader sends snapshots even before the first entry of its term is committed. The commit
    /// may require an acknowledgement from this peer. The snapshot contains only committed entries.
    pub(super) fn serve_snapshot(&mut self, to: PeerId, request: SnapshotRequest) {
        if self.may_send_snapshot(to, &request) {
            // A checkpoint that is being rebuilt from the history has the members of a later entry.
            let index_min = request.index_min.max(self.consensus.membership_since().0);
            self.snapshot_sender.request(to, SnapshotRequest { index_min, ..request }, self.ticks);
            self.read_snapshot_chunk();
        }
    }

    /// Returns true if a peer may receive this replica's state. A diverged peer receives the state
    /// only after a majority has confirmed the state.
    pub(super) fn may_send_snapshot(&mut self, to: PeerId, request: &SnapshotRequest) -> bool {
        if matches!(self.role, Role::AwaitingSnapshot(_))
            || self.executor.memory.erasures.is_checkpoint_partial()
        {
            return false;
        }
        if request.diverged_at == 0 {
            return true;
        }
        self.peers.diverged.record(to, self.ticks);
        self.peers.flush_gate.record_dispute(LogIndex(request.diverged_at), self.ticks);
        let own = (self.consensus.id(), self.consensus.applied_index());
        let confirmed = self.peers.applied.majority(own, self.consensus.membership());
        confirmed >= LogIndex(request.diverged_at)
    }

    /// Begins to read the next requested chunk, unless one is being read.
    pub(super) fn read_snapshot_chunk(&mut self) {
        let (state, bytes) = (&mut self.executor.writer.state, self.limits.snapshot_chunk_bytes);
        self.effects
            .jobs
            .extend(self.snapshot_sender.next_job(state, bytes, self.ticks).map(Job::ReadRows));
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
        let peers = self.history_sources();
        let job = self.history_receiver.write_if_stalled(peers.len());
        self.effects.jobs.extend(job.map(Job::WriteHistory));
        let reader = self.consensus.reader();
        if let Some((to, request)) = self.history_receiver.next_request(reader, &peers, self.ticks)
        {
            self.send(to, PeerBody::HistoryRequest(request));
        }
    }

    /// Returns the last entry that an operator has given up, or 0 if the state cannot tell.
    pub(super) fn given_up(&self) -> LogIndex {
        let read = self.has_readable_state().then(|| given_up::read(&self.view));
        read.and_then(Result::ok).unwrap_or_default()
    }

    fn history_sources(&self) -> Vec<PeerId> {
        // Ask the leader last: it has the most work.
        let (id, leader) = (self.consensus.id(), self.consensus.leader());
        let mut peers: Vec<PeerId> = self.consensus.membership().peers();
        peers.retain(|peer| *peer != id);
        peers.sort_by_key(|peer| Some(*peer) == leader);
        peers
    }

    /// Begins a scrub of all history files, without the usual pause after the last one.
    pub fn scrub_history(&mut self) {
        self.history_upkeep.restart_scrub();
    }

    /// Continues the scrub of the history, and the repair of a damaged file.
    pub(super) fn continue_history_upkeep(&mut self) {
        self.effects.notices.extend(self.history_upkeep.take_notices());
        if !self.has_readable_state() || self.snapshot_receiver.progress().is_some() {
            return;
        }
        let peers = self.history_sources();
        let archive = self.archiver.as_ref().map(|archiver| &archiver.config);
        // A test copy usually lacks the archive that has its older entries.
        let is_copy = || crate::capabilities::timelines::is_copy(&self.view) == Ok(true);
        let has_sources = !peers.is_empty() || archive.is_some() || is_copy();
        let history = self.consensus.reader().history();
        let scrub = self.history_upkeep.continue_scrub(history, has_sources, self.ticks);
        self.effects.jobs.extend(scrub.map(Job::HistoryUpkeep));
        if self.is_disk_low() {
            return;
        }
        let reader = self.consensus.reader();
        match self.history_upkeep.continue_repair(reader, &peers, archive, self.ticks) {
            Some(RepairStep::Run(job)) => self.effects.jobs.push(Job::HistoryUpkeep(job)),
            Some(RepairStep::Request(to, request)) => {
                self.send(to, PeerBody::HistoryRequest(request));
            }
            None => {}
        }
    }

    pub(super) fn finish_history_upkeep(&mut self, done: UpkeepDone) {
        let history = self.consensus.reader().history_mut();
        let next = self.history_upkeep.finish_job(done, history, self.ticks);
        self.effects.notices.extend(self.history_upkeep.take_notices());
        match next {
            Ok(job) => self.effects.jobs.extend(job.map(Job::HistoryUpkeep)),
            Err(fault) => self.stop(StopReason::Fault(fault)),
        }
    }

    /// Records that entries could not be read for a peer or an observer.
    pub(super) fn entries_unreadable(&mut self, fault: Fault) {
        let history = self.consensus.reader().history();
        if let Some(fault) = self.history_upkeep.read_failed(fault, history) {
            self.effects.notices.push(self.jobs.entries_unreadable(fault));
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
    pub(super) fn serve_history(&mut self, to: PeerId, request: HistoryRequest) {
        let (last, applied) = (LogIndex(request.last), self.executor.writer.state.applied().index);
        if last > self.consensus.reader().history().end().0 && last <= applied {
            self.jobs.request_history(last);
            if last > self.executor.writer.state.checkpoint_applied().index {
                self.executor.writer.state.request_flush();
            }
        }
        self.history_sender.request(to, request);
        self.read_history_block();
    }

    /// Begins to read the next requested block, unless one is being read.
    pub(super) fn read_history_block(&mut self) {
        self.effects
            .jobs
            .extend(self.history_sender.next_job(self.consensus.reader()).map(Job::ReadHistory));
    }

    pub(super) fn history_block_read(&mut self, read: Result<(PeerId, HistoryBlock), Fault>) {
        self.history_sender.block_read();
        match read {
            Ok((to, block)) => self.send(to, PeerBody::HistoryBlock(block)),
            Err(fault) => self.entries_unreadable(fault),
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
            return self.effects.jobs.extend(job.map(Job::ReadArchive));
        }
        self.effects.jobs.extend(
            self.entries_sender.request(to, request, (log, readable), bytes).map(Job::ReadEntries),
        );
    }

    pub(super) fn entries_read(&mut self, read: EntriesRead) {
        let (to, chunk) = self.entries_sender.chunk_read(read, self.ticks);
        self.send_entries(to, chunk);
    }

    /// The rows know of entries that are given up, also without the archive that has their cut.
    pub(super) fn send_entries(&mut self, to: PeerId, mut chunk: EntriesChunk) {
        if let Some(missing) = &mut chunk.missing {
            missing.is_given_up |= given_up::read(&self.view).is_ok_and(|it| missing.last <= it.0);
        }
        self.send(to, PeerBody::EntriesChunk(chunk));
    }
}
