//! Proposes membership changes, and rejects those that would endanger the quorum.

use onebox_store::LogIndex;
use raft::StateRole;

use super::{Consensus, convert};
use crate::limits::{MEMBERS_MAX, PROMOTION_LAG_MAX};
use crate::protocol::membership::{MembershipChange, PeerId};

impl Consensus {
    /// Proposes a membership change. Returns the index of the entry that begins it.
    ///
    /// # Errors
    /// The reason why the change is unsafe or not possible now.
    pub(crate) fn propose_membership_change(
        &mut self,
        change: MembershipChange,
    ) -> Result<LogIndex, String> {
        if self.node.raft.state != StateRole::Leader {
            // Leadership was lost earlier in this turn. raft-rs would forward the proposal.
            return Err("this replica is not the leader anymore".to_owned());
        }
        self.check_membership_change(change)?;
        let last = self.node.raft.raft_log.last_index();
        self.node
            .propose_conf_change(Vec::new(), convert::conf_change(change))
            .map_err(|error| format!("the membership cannot be changed now: {error}"))?;
        assert_eq!(
            self.node.raft.raft_log.last_index(),
            last + 1,
            "a membership change appends one entry"
        );
        Ok(LogIndex(last + 1))
    }

    /// Returns true if this leader's last membership change is complete, also after a restart.
    pub(crate) fn has_stable_members(&self) -> bool {
        !self.is_changing_members() && !self.outbox.has_unsynced_barrier()
    }

    fn is_changing_members(&self) -> bool {
        self.node.raft.has_pending_conf() || self.membership.is_joint()
    }

    fn check_membership_change(&self, change: MembershipChange) -> Result<(), String> {
        let (members, peer) = (&self.membership, change.peer());
        if self.is_changing_members() {
            return Err("another membership change is in progress; retry when it is done".into());
        }
        let is_voter = members.voters.contains(&peer.0);
        let is_learner = members.learners.contains(&peer.0);
        let mut voters = members.voters.clone();
        match change {
            MembershipChange::AddLearner(_) if is_voter || is_learner => {
                return Err(format!("node {peer} is a member already"));
            }
            MembershipChange::AddLearner(_) if members.peers().len() >= MEMBERS_MAX => {
                return Err(format!(
                    "the partition has the maximum of {MEMBERS_MAX} members; remove one"
                ));
            }
            MembershipChange::AddLearner(_) => {}
            MembershipChange::Promote(_) if !is_learner => {
                return Err(format!("cannot promote node {peer}: it is not a learner"));
            }
            MembershipChange::Promote(_) => {
                self.check_promotion_lag(change)?;
                voters.push(peer.0);
            }
            MembershipChange::Remove(_) if !is_voter && !is_learner => {
                return Err(format!("cannot remove node {peer}: it is not a member"));
            }
            MembershipChange::Remove(_) => {
                voters.retain(|voter| *voter != peer.0);
                if peer == self.id && voters.len() == 1 {
                    // The last voter needs the vote of this leader until it knows that the change
                    // is committed. This leader might stop before it has sent the commit index.
                    return Err(format!(
                        "cannot remove node {peer}: it leads, and only one other voter remains; \
                         transfer leadership to node {} first",
                        PeerId(voters[0])
                    ));
                }
            }
        }
        self.check_quorum_is_reachable(&voters)
    }

    fn check_promotion_lag(&self, change: MembershipChange) -> Result<(), String> {
        let peer = change.peer();
        let matched = self.match_index(peer.0);
        let lag = self.node.raft.raft_log.committed.saturating_sub(matched);
        if matched == 0 || lag > PROMOTION_LAG_MAX {
            return Err(format!(
                "cannot promote node {peer}: it is {lag} entries behind the leader, and the maximum is \
                 {PROMOTION_LAG_MAX}; retry later"
            ));
        }
        // A few large entries can take seconds, and commits may need the new voter.
        if lag > 0 && self.is_catching_up(peer) {
            return Err(format!(
                "cannot promote node {peer}: it is still catching up; retry later"
            ));
        }
        Ok(())
    }

    fn check_quorum_is_reachable(&self, voters: &[u64]) -> Result<(), String> {
        let reachable = voters.iter().filter(|voter| self.is_reachable(**voter)).count();
        if reachable <= voters.len() / 2 {
            return Err(format!(
                "after the change there would be {} voters, of which only {reachable} are reachable: \
                 this is no majority; start the other nodes first",
                voters.len()
            ));
        }
        Ok(())
    }
}
