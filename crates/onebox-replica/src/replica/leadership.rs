//! Changes the members, and transfers the leadership of a leader that is unfit.

use onebox_service::Code;
use onebox_service::attempt::Reply;
use onebox_store::LogIndex;

use super::{Replica, Role};
use crate::consensus::leadership_transfer::LeadershipTransfer;
use crate::protocol::caller::Token;
use crate::protocol::clock::Clock;
use crate::protocol::membership::{MembershipChange, PeerId};
use crate::protocol::notice::Notice;

impl Replica {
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
                 disputed result, lacks the keyring, loads its indexes on personal fields, rejoins \
                 after an unclean stop, has a superseded build, or did not take over lately; choose \
                 another node, or check the log of node {to}"
            ))
        };
        let reply = match result {
            Ok(()) => Reply::Done { response: Vec::new(), repeated: false },
            Err(reason) => Reply::refused(Code::FailedPrecondition, reason),
        };
        self.reply(token, reply);
    }

    /// Returns true if this leader must transfer leadership: its node is shutting down, its disk is
    /// nearly full or hangs, its log is corrupt, it lacks the keyring or its token map, a
    /// majority has disputed its results, or a deployment has superseded its build.
    pub(super) fn must_resign(&self) -> bool {
        // A successor may have the entries that the upload cannot read.
        let cannot_upload = self.history_upkeep.damaged_entries() > 0
            && self.archiver.as_ref().is_some_and(|it| it.status().failures > 0);
        self.draining
            || self.lacks_keyring
            || self.deployment.is_superseded
            || self.is_loading_tokens()
            || self.is_disk_low()
            || self.jobs.is_log_corrupt()
            || cannot_upload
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
    /// otherwise the one with the most entries, and rather a fast one.
    pub(super) fn successor(&self) -> Option<PeerId> {
        let target = self.leader()?.transfer.target();
        let unwanted = self.unwanted_leaders();
        self.consensus
            .best_successor(|peer| Some(peer) == target && self.can_lead(peer))
            .or_else(|| {
                self.consensus
                    .best_successor(|peer| self.can_lead(peer) && !unwanted.contains(&peer))
            })
            .or_else(|| self.consensus.best_successor(|peer| self.can_lead(peer)))
    }

    pub(super) fn can_lead(&self, peer: PeerId) -> bool {
        self.peers.can_lead(peer, self.ticks)
            && self.leader().is_none_or(|leader| !leader.transfer.has_failed(peer))
    }

    /// Returns true if this leader can transfer leadership.
    pub(super) fn has_successor(&self) -> bool {
        self.successor().is_some()
    }

    /// Returns true if this leader transfers leadership for lack of disk space, of the keyring or
    /// of its token map. Writes are then redirected to the successor instead of being rejected.
    pub(super) fn redirects_writes(&self) -> bool {
        (self.is_disk_low() || self.lacks_keyring || self.is_loading_tokens())
            && self.has_successor()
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
}
