//! Receives the messages of peers, and sends those of this replica.

use onebox_service::buggify::buggify;
use onebox_service::mutant::mutant;
use onebox_service::{Fault, FaultKind, Format};
use onebox_store::LogIndex;

use super::job::Job;
use super::{Replica, Role};
use crate::consensus::generations::Generation;
use crate::protocol::clock::Clock;
use crate::protocol::membership::PeerId;
use crate::protocol::notice::Notice;
use crate::protocol::peer::{PeerBody, PeerMessage, RaftMessageKind};
use crate::protocol::stop_reason::StopReason;

impl Replica {
    pub(super) fn receive(&mut self, clock: Clock, mut message: Box<PeerMessage>) {
        if message.to != self.consensus.id().0 || buggify("a message is not taken", 512) {
            return;
        }
        if !self.screen_for_deleted_replicas(&mut message) {
            return;
        }
        if let Some(PeerBody::Raft(_)) = message.body
            && let Err(fault) =
                self.executor.writer.state.keys().check_id(message.keyring, "the message")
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
        if self.is_left_behind(Generation(message.generation)) {
            return self.stop_as_left_behind();
        }
        if self.lacks_writes(&message) && !mutant("old copy of the data accepted") {
            let detail = "the log lacks durable writes: the data directory is an old copy, or the \
                          disk has lost them; replace this node (see docs/operate/cluster.md)";
            let fault = Fault::new(FaultKind::Corruption, "continue", "log/", detail);
            return self.stop(StopReason::Fault(fault));
        }
        self.peers.record(&message, self.consensus.membership(), clock, self.ticks);
        if self.ack_policy.build().is_some() {
            self.confirmations.receive(&message, self.consensus.membership());
        }
        let from = PeerId(message.from);
        let has_room = self.has_room_for_entries(&message);
        let received = match message.body {
            Some(PeerBody::Raft(message)) => {
                let is_append = message.kind == RaftMessageKind::Append as i32;
                // A new leader needs its empty entry to serve reads.
                let lacks_room = !has_room && message.entries.iter().any(|it| !it.data.is_empty());
                if is_append && (lacks_room || !self.can_take_entries()) {
                    // The leader sends the dropped entries again.
                    return;
                }
                if message.kind == RaftMessageKind::RequestPreVote as i32
                    && !self.consensus.has_active_leader()
                    && let Some(lost) = &mut self.lost_checkpoint
                {
                    lost.candidate = Some(from);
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
                let repair = self.history_upkeep.receive(&block);
                self.effects.jobs.extend(repair.map(Job::HistoryUpkeep));
                let job = self.history_receiver.receive(from, block);
                self.effects.jobs.extend(job.map(Job::WriteHistory));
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

    /// Returns true if a recovery in place has begun this generation without this replica.
    pub fn is_left_behind(&self, generation: Generation) -> bool {
        self.consensus.is_left_behind(generation)
    }

    pub(super) fn stop_as_left_behind(&mut self) {
        let detail = "the partition was recovered without this node; start it with an empty --data \
                      (see docs/reference/disasters.md#when-old-machines-return)";
        self.stop(StopReason::Fault(Fault::new(FaultKind::Corruption, "continue", "log/", detail)));
    }

    /// Returns false if a message is meant for a replica that this node has deleted.
    fn screen_for_deleted_replicas(&self, message: &mut PeerMessage) -> bool {
        if self.floor == LogIndex(0) || !self.membership().is_empty() {
            return true;
        }
        // The leader may have counted a late acknowledgement of that replica. The snapshot will
        // contain its entries, because they are not after the floor.
        if let Some(PeerBody::Raft(raft)) = &mut message.body {
            raft.commit = 0;
        }
        message.applied_index >= self.floor.0
    }

    /// Returns false while a follower has too many rows that are not in the checkpoint.
    fn can_take_entries(&self) -> bool {
        self.executor.writer.state.dirty_bytes() <= self.limits.dirty_bytes_max
            || matches!(self.role, Role::Leader(_) | Role::AwaitingSnapshot(_))
    }

    pub(super) fn send(&mut self, to: PeerId, body: PeerBody) {
        self.effects.messages.push(PeerMessage::new(self.consensus.id(), to, body));
    }

    /// Sends the messages of the consensus, and adds the state of this replica to each of them.
    pub(super) fn send_messages(&mut self, clock: Clock) {
        let mut messages = std::mem::take(&mut self.effects.messages);
        messages.extend(self.consensus.take_messages());
        self.describe_sender(clock, &mut messages);
        self.effects.messages = messages;
    }

    /// Gives the watchdog the heartbeats that it sends if a turn takes long.
    pub(super) fn prepare_heartbeats(&mut self, clock: Clock) {
        let state =
            (self.ticks, self.consensus.leader().map(|leader| (leader, self.consensus.term())));
        if std::mem::replace(&mut self.heartbeats_of, state) != state {
            let mut messages = self.consensus.bare_heartbeats();
            self.describe_sender(clock, &mut messages);
            self.executor.writer.running.set_heartbeats(messages);
        }
    }

    fn describe_sender(&self, clock: Clock, messages: &mut [Box<PeerMessage>]) {
        // The first generation needs no read of the log.
        let generation = match Generation::of(self.consensus.term()) {
            Generation(0) => 0,
            Generation(_) => Generation::of(self.consensus.last_term()).0,
        };
        let newest_version = self.newest_version();
        let build = self.build_report();
        let applied = self.consensus.applied_index().0;
        let unfit_to_lead = self.must_resign()
            || self.consensus.is_rejoining()
            || matches!(self.role, Role::AwaitingSnapshot(_))
            || self.peers.clocks.is_skewed();
        let (room, commit_micros) = (self.room(), self.reported_commit_micros(clock));
        let spare_bytes = self.disk_space.spare_bytes(self.limits.disk_free_min);
        for message in messages {
            message.spare_bytes = spare_bytes;
            (message.room, message.commit_micros) = (room as i32, commit_micros);
            message.prefers_to_lead = self.limits.prefers_to_lead;
            message.sent_at = clock.wall.0;
            message.keyring = self.executor.writer.state.keys().id();
            message.service_version_max = newest_version;
            message.format_max = self.executor.format_max.to_field();
            message.layout = build.layout;
            message.flushed_deployment = build.flushed_deployment;
            message.applied_index = applied;
            message.execution = self.ack_policy.build().map(|_| self.confirmations.report());
            message.declines_leadership = unfit_to_lead;
            message.write_position = self.write_position.0;
            message.floor = self.floor.0;
            message.generation = generation;
            let (floor, position) = self.peers.write_position(PeerId(message.to));
            (message.known_floor, message.known_write_position) = (floor.0, position.0);
        }
    }
}
