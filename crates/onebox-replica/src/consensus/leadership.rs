//! Elections, the current leader, and leadership transfer.
//!
//! The only voter of a partition campaigns immediately. The target of a leadership transfer
//! campaigns when it has applied all committed entries. All other replicas campaign after their
//! election timeout, which is derived from the replica's seed, so that simulations are
//! reproducible.

use onebox_store::{LogIndex, Term};
use raft::StateRole;
use raft::eraftpb::{Message, MessageType};

use super::Consensus;
use super::generations::Generation;
use crate::protocol::membership::{Membership, PeerId};
use crate::protocol::peer::{PeerBody, PeerMessage, RaftMessage, RaftMessageKind};

/// Derives the election timeout of each term from the replica's seed.
pub(super) struct ElectionTimeout {
    seed: u64,
    id: PeerId,
    /// The minimum election timeout, in ticks. The maximum is almost twice as long.
    ticks_min: usize,
    /// Election timeouts that expired without a change of term.
    expirations: u64,
    /// The current timeout in ticks, with the term and the expirations it was derived from.
    current: Option<(usize, (u64, u64))>,
}

impl ElectionTimeout {
    pub(super) fn new(seed: u64, id: PeerId, ticks_min: usize) -> ElectionTimeout {
        ElectionTimeout { seed, id, ticks_min, expirations: 0, current: None }
    }

    fn ticks(&mut self, term: u64) -> usize {
        let source = (term, self.expirations);
        match self.current.filter(|current| current.1 == source) {
            Some((ticks, _)) => ticks,
            None => self.current.insert((self.derive(source), source)).0,
        }
    }

    fn derive(&self, (term, expirations): (u64, u64)) -> usize {
        let input = [self.seed, self.id.0, term, expirations].map(u64::to_le_bytes);
        let spread = xxhash_rust::xxh3::xxh3_64(input.as_flattened()) % self.ticks_min as u64;
        self.ticks_min + spread as usize
    }
}

/// A leadership transfer to this replica, which must first apply all committed entries.
#[derive(Debug, Clone, Copy)]
pub(super) struct PendingTransfer {
    from: PeerId,
    term: Term,
    /// Ticks until the leader gives up the transfer and continues to lead.
    ticks_left: usize,
}

impl Consensus {
    /// Returns true if this replica is the leader and has applied the first entry of its term.
    pub(crate) fn is_leader(&self) -> bool {
        self.role.0 == StateRole::Leader && self.applied() >= self.term_start
    }

    /// Returns true if this leader has executed the entry itself, instead of applying the entry of
    /// another leader.
    pub(crate) fn has_executed(&self, entry: LogIndex) -> bool {
        self.is_leader() && entry.0 > self.term_start
    }

    /// Returns the leader of the current term, if known.
    pub(crate) fn leader(&self) -> Option<PeerId> {
        Some(self.node.raft.leader_id).filter(|leader| *leader != 0).map(PeerId)
    }

    /// Returns true if the leader sent a message within the minimum election timeout.
    pub(crate) fn has_active_leader(&self) -> bool {
        self.leader().is_some() && self.node.raft.election_elapsed < self.election_ticks()
    }

    /// Returns the leader and its term, if the leader can serve requests: the first entry of its
    /// term is committed.
    pub(crate) fn serving_leader(&self) -> Option<(PeerId, Term)> {
        let (leader, log) = (self.leader()?, &self.node.raft.raft_log);
        let is_serving = if leader == self.id {
            self.is_leader()
        } else {
            log.term(log.committed) == Ok(self.node.raft.term)
        };
        is_serving.then_some((leader, self.term()))
    }

    /// Returns messages that only show that this replica is alive: the heartbeats of a leader, or the
    /// response of a follower. They commit no entry and confirm no read, so they are safe at any time.
    pub(crate) fn bare_heartbeats(&self) -> Vec<Box<PeerMessage>> {
        let (kind, peers) = match self.leader() {
            Some(leader) if leader == self.id => {
                (RaftMessageKind::Heartbeat, self.membership.peers())
            }
            Some(leader) if !self.is_rejoining() => {
                (RaftMessageKind::HeartbeatResponse, vec![leader])
            }
            Some(_) | None => return Vec::new(),
        };
        let raft = RaftMessage { kind: kind as i32, term: self.term().0, ..RaftMessage::default() };
        let others = peers.into_iter().filter(|peer| *peer != self.id);
        others.map(|peer| PeerMessage::new(self.id, peer, PeerBody::Raft(raft.clone()))).collect()
    }

    /// Returns the minimum election timeout in ticks.
    pub(crate) fn election_ticks(&self) -> usize {
        self.election_timeout.ticks_min
    }

    /// Advances raft's clock. Unless this replica leads, it may start a campaign.
    pub(super) fn tick_election(&mut self) {
        let stands_in = self.tick_stand_in();
        if self.node.raft.state == StateRole::Leader || self.can_campaign() {
            self.tick_raft();
        } else if stands_in {
            // raft-rs need not search the skipped entries: none of them changes the membership.
            let applied =
                std::mem::replace(&mut self.node.raft.raft_log.applied, self.returned_index);
            self.tick_raft();
            self.node.raft.raft_log.applied = applied;
        } else {
            // Without a tick, this replica would consider a dead leader alive and refuse to vote
            // for any other candidate.
            self.node.raft.election_elapsed =
                (self.node.raft.election_elapsed + 1).min(self.election_ticks());
        }
        self.pending_transfer = self.pending_transfer.and_then(|transfer| {
            Some(PendingTransfer { ticks_left: transfer.ticks_left.checked_sub(1)?, ..transfer })
        });
    }

    fn tick_raft(&mut self) {
        self.node.tick();
        if self.node.raft.election_elapsed == 0 {
            self.election_timeout.expirations += 1;
        }
    }

    /// raft-rs draws the election timeout from its own random generator, possibly in any call.
    /// Overwriting it after each input keeps this replica deterministic.
    pub(super) fn set_election_timeout(&mut self) {
        let ticks = self.election_timeout.ticks(self.node.raft.term);
        self.node.raft.set_randomized_election_timeout(ticks);
    }

    /// Returns true if this replica may start a campaign.
    ///
    /// At the start of a campaign raft-rs searches the committed entries that are not applied yet
    /// for membership changes, and panics if one cannot be read. Therefore all of them must be
    /// applied first.
    pub(super) fn can_campaign(&self) -> bool {
        self.applied() >= self.node.raft.raft_log.committed
            && !self.awaiting_snapshot
            && !self.is_rejoining()
            && !Generation::is_unfinished(self.term(), || self.last_term())
    }

    /// Campaigns immediately if this replica is the only voter: no other replica can win.
    pub(super) fn campaign_if_sole_voter(&mut self) {
        if self.is_sole_voter()
            && self.node.raft.state == StateRole::Follower
            && self.can_campaign()
        {
            self.node.campaign().expect("a single voter can campaign");
        }
    }

    /// Postpones a leadership transfer to this replica until all committed entries are applied.
    pub(super) fn defer_transfer(&mut self, from: PeerId, term: Term) {
        if !self.awaiting_snapshot {
            let ticks_left = self.election_ticks();
            self.pending_transfer = Some(PendingTransfer { from, term, ticks_left });
        }
    }

    /// Campaigns if a leadership transfer is pending and all committed entries are applied.
    pub(super) fn complete_pending_transfer(&mut self) {
        if !self.can_campaign() {
            return;
        }
        let Some(PendingTransfer { from, term, .. }) = self.pending_transfer.take() else { return };
        if term == self.term() && self.leader() == Some(from) {
            let timeout_now = Message {
                msg_type: MessageType::MsgTimeoutNow,
                from: from.0,
                to: self.id.0,
                term: term.0,
                ..Message::default()
            };
            // Fails if this replica is not a voter anymore. It must not campaign in this case.
            let _ = self.node.step(timeout_now);
            self.set_election_timeout();
        }
    }

    /// Transfers leadership to another voter. raft-rs first replicates the whole log to it and
    /// drops proposals in the meantime.
    ///
    /// # Errors
    /// The reason why leadership cannot be transferred to this peer.
    pub(crate) fn transfer_leadership(&mut self, to: PeerId) -> Result<(), String> {
        if self.node.raft.state != StateRole::Leader {
            return Err("this replica is not the leader".to_owned());
        }
        if to == self.id {
            return Err(format!("node {to} is the leader already"));
        }
        if !self.membership.voters.contains(&to.0) {
            return Err(format!("cannot transfer leadership to node {to}: it is not a voter"));
        }
        if !self.is_reachable(to.0) {
            return Err(format!("cannot transfer leadership to node {to}: it is unreachable"));
        }
        self.node.transfer_leader(to.0);
        self.set_election_timeout();
        Ok(())
    }

    /// Steps down if this leader is not a voter anymore, and lets the most up-to-date voter
    /// campaign at once. raft-rs would continue to lead, and panic when it counts the next
    /// acknowledgement.
    pub(super) fn step_down_if_removed(&mut self) {
        if self.node.raft.state != StateRole::Leader || self.membership.is_voter(self.id) {
            return;
        }
        if let Some(successor) = self.best_successor(|_| true) {
            self.node.raft.send_timeout_now(successor.0);
        }
        self.step_down();
    }

    /// Makes a leader a follower. The other voters elect a leader after their election timeout.
    pub(crate) fn step_down(&mut self) {
        if self.node.raft.state != StateRole::Leader {
            return;
        }
        let term = self.node.raft.term;
        self.node.raft.become_follower(term, raft::INVALID_ID);
        self.set_election_timeout();
    }

    /// Returns true if the other voters can elect a leader without the vote of this replica: a
    /// majority of all voters is reachable.
    pub(crate) fn others_have_quorum(&self) -> bool {
        let Membership { voters, voters_outgoing, .. } = &self.membership;
        [voters, voters_outgoing].into_iter().filter(|voters| !voters.is_empty()).all(|voters| {
            let is_reachable = |voter: &&u64| **voter != self.id.0 && self.is_reachable(**voter);
            voters.iter().filter(is_reachable).count() > voters.len() / 2
        })
    }

    /// Returns the reachable voter with the longest matching log among those that `is_eligible`
    /// accepts.
    pub(crate) fn best_successor(&self, is_eligible: impl Fn(PeerId) -> bool) -> Option<PeerId> {
        let voters = self.membership.voters.iter().copied();
        voters
            .filter(|voter| *voter != self.id.0 && self.is_reachable(*voter))
            .filter(|voter| is_eligible(PeerId(*voter)))
            .max_by_key(|voter| self.match_index(*voter))
            .map(PeerId)
    }

    /// Returns true if the peer sent a message within the minimum election timeout.
    pub(super) fn is_active(&self, peer: u64) -> bool {
        peer == self.id.0 || self.peer_activity.is_active(peer, self.election_ticks())
    }

    /// Returns true if the peer is active and can be part of a quorum.
    pub(super) fn is_reachable(&self, peer: u64) -> bool {
        self.is_active(peer) && !self.rejoins.contains(peer)
    }

    /// Returns this replica, if it votes, and the other voters that can be part of a quorum.
    pub(crate) fn reachable_voters(&self) -> impl Iterator<Item = PeerId> {
        self.membership
            .voters
            .iter()
            .filter(|voter| self.is_reachable(**voter))
            .map(|it| PeerId(*it))
    }

    /// Returns true if all voters sent a message within the minimum election timeout.
    pub(crate) fn are_all_voters_reachable(&self) -> bool {
        self.membership.voters.iter().all(|voter| self.is_reachable(*voter))
    }

    /// Returns the last entry that a peer is known to have in its log; 0 if unknown.
    pub(super) fn match_index(&self, peer: u64) -> u64 {
        self.node.raft.prs().get(peer).map_or(0, |progress| progress.matched)
    }
}
