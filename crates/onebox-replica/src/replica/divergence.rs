//! Compares the state with the log and with the peers, and gives up a state that differs.

use onebox_service::Time;
use onebox_service::mutant::mutant;
use onebox_store::log::WritePosition;
use onebox_store::{LogIndex, Term};

use super::effect::AppliedEntry;
use super::{Replica, Role};
use crate::health::divergence::Divergence;
use crate::health::state_comparison::Verdict;
use crate::protocol::membership::PeerId;
use crate::protocol::notice::Notice;
use crate::protocol::peer::{PeerBody, PeerWritePosition, StateReport};
use crate::protocol::stop_reason::StopReason;

impl Replica {
    pub(super) fn receive_state_report(
        &mut self,
        from: PeerId,
        report: &StateReport,
    ) -> Result<(), String> {
        for PeerWritePosition { peer, position, floor } in &report.write_positions {
            if self.consensus.membership().contains(PeerId(*peer)) {
                let written = (LogIndex(*floor), WritePosition(*position));
                self.peers.record_write_position(PeerId(*peer), written);
            }
        }
        let (index, digest) = (LogIndex(report.index), report.digest()?);
        let own = self.comparison.receive(from, index, digest, self.ticks);
        if own.is_some_and(|own| own != digest) {
            self.peers.flush_gate.record_dispute(index, self.ticks);
        }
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
        if self.peers.flush_gate.tick(self.ticks) {
            return Err(StopReason::Reopen);
        }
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
                    self.executor.writer.state.commit_entry(at, term, time);
                    let (chain, digest) = self.executor.writer.state.committed_digests();
                    let (index, chain, digest) = (at, chain.0, digest.0);
                    self.effects.applied.push(AppliedEntry {
                        index,
                        term,
                        chain,
                        digest,
                        is_partial: false,
                    });
                    self.executor.writer.state.request_flush();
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
        let write_positions = known.map(|(peer, (floor, position))| PeerWritePosition {
            peer: peer.0,
            position: position.0,
            floor: floor.0,
        });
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
            && self.executor.writer.state.checkpoint_applied().index >= divergence.at
        {
            return Err(StopReason::Reopen);
        }
        // A replica that leads cannot receive a snapshot, and keeps others from being elected.
        let has_other_leader = self.consensus.has_active_leader()
            && self.consensus.leader() != Some(self.consensus.id());
        if divergence.should_reopen(has_other_leader, self.ticks) {
            return Err(StopReason::Reopen);
        }
        Ok(())
    }

    /// Limits the time that a replica without its checkpoint waits for a leader.
    pub(super) fn check_lost_checkpoint(&mut self) -> Result<(), StopReason> {
        let Some(lost) = &mut self.lost_checkpoint else { return Ok(()) };
        lost.check(&self.consensus, self.archiver.is_some(), self.ticks)
    }

    /// Handles an entry after which the state differs from the state that the log requires.
    ///
    /// # Errors
    /// The replica must stop, because it has no peers to compare its state with.
    pub(super) fn diverge_from_log(
        &mut self,
        at: LogIndex,
        (term, time): (Term, Time),
        what: String,
    ) -> Result<(), StopReason> {
        // A single voter is a majority, and would confirm its own state.
        if !self.consensus.has_other_voters() {
            let advice = self.divergence_advice();
            return Err(StopReason::Diverged { at, what: format!("{what}; {advice}") });
        }
        if !self.executor.is_partial() {
            self.comparison.diverged(at, self.executor.writer.state.digest(), self.ticks);
        }
        let mut divergence = Divergence::new(at, self.is_replaying(), self.ticks);
        divergence.uncommitted = Some((term, time));
        self.diverge(divergence, what);
        Ok(())
    }

    /// Stops using the state, and requests a snapshot.
    pub(super) fn diverge(&mut self, divergence: Divergence, what: String) {
        let at = divergence.at;
        self.role = Role::AwaitingSnapshot(Some(divergence));
        self.consensus.await_snapshot();
        self.snapshot_sender.clear();
        self.snapshot_receiver.discard();
        self.reject_position_reads("the state of this node diverged");
        self.effects.notices.push(Notice::Diverged { at, what });
        self.require_snapshot(at);
    }

    /// Returns what an operator can do if no peer has the correct state.
    pub(super) fn divergence_advice(&self) -> String {
        let changed_apply = "if an apply function was changed, restore it and make the change in a \
             new version of apply (see docs/build/changes.md), or start with an empty --data, \
             which discards all data";
        let (events_from, ..) = self.consensus.events(|| self.given_up());
        let otherwise = if self.executor.writer.state.checkpoint_applied().index == LogIndex(0) {
            // The state was built from the first entry on. Building it again gives the same result.
            "test this machine's memory"
        } else if events_from <= LogIndex(1) {
            "move checkpoint.redb away and start this node again, which rebuilds it from all events"
        } else {
            "restore a backup, because this node lacks the events to rebuild checkpoint.redb"
        };
        format!("{changed_apply}; otherwise {otherwise}")
    }
}
