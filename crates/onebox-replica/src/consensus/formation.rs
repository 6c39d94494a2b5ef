//! The decisions of a node that creates or joins a cluster. The host probes peers, writes files and
//! sends membership commands.
//!
//! Invariant: a node creates a cluster only on an operator's command, and only if no peer can
//! belong to a cluster. Two nodes cannot create a cluster at the same time: each node reports
//! [`PeerState::Creating`] before it probes the other node, so at least one probe finds that state.

use onebox_service::mutant::mutant;

use crate::protocol::membership::{Membership, PeerId};

/// The result of probing a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PeerState {
    /// The connection failed or timed out.
    Unreachable,
    /// The peer belongs to no cluster.
    Waiting,
    /// The peer belongs to no cluster, and has the data of a single node.
    HasData,
    /// The peer executes `cluster init`.
    Creating,
    /// The peer belongs to a cluster.
    Member,
}

/// The state of a node without a cluster. Its first action is [`Action::Probe`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Discovery {
    /// The node searches for a member among its peers.
    #[default]
    Searching,
    /// The node executes `cluster init`.
    Creating {
        /// Unreachable peers, and peers with data, do not prevent the creation.
        force: bool,
    },
}

/// The result of the last [`Action`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// All probes have ended.
    Probed(Vec<PeerState>),
    /// No command arrived within the interval between two probes.
    NoCommand,
    /// The command `cluster init` arrived.
    Init {
        /// The option `--force`.
        force: bool,
    },
    /// The host has rejected the command, or has failed to create the cluster.
    InitFailed,
}

/// The next step of the host. A number is the position of a peer in [`Outcome::Probed`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// Probe all peers. Publish [`Discovery::is_creating`] first.
    Probe,
    /// Wait for `cluster init` until the next probe is due.
    AwaitCommand,
    /// Join the cluster of this peer.
    Join(usize),
    /// Create a cluster.
    Create,
    /// Reject `cluster init` because of this peer.
    Reject(usize),
}

impl Discovery {
    /// Returns the next action.
    pub fn step(&mut self, outcome: Outcome) -> Action {
        match outcome {
            Outcome::Probed(peers) => return self.decide(&peers),
            Outcome::Init { force } => *self = Discovery::Creating { force },
            Outcome::NoCommand | Outcome::InitFailed => *self = Discovery::Searching,
        }
        Action::Probe
    }

    /// Returns true if the probes of peers must find [`PeerState::Creating`].
    pub fn is_creating(self) -> bool {
        self != Discovery::Searching && !mutant("cluster init not announced")
    }

    fn decide(self, peers: &[PeerState]) -> Action {
        let Discovery::Creating { force } = self else {
            let member = peers.iter().position(|peer| *peer == PeerState::Member);
            return member.map_or(Action::AwaitCommand, Action::Join);
        };
        let obstacle = peers.iter().position(|peer| match peer {
            PeerState::Member | PeerState::Creating => true,
            PeerState::Unreachable => !force && !mutant("cluster init ignores unreachable peers"),
            PeerState::HasData => !force,
            PeerState::Waiting => false,
        });
        obstacle.map_or(Action::Create, Action::Reject)
    }
}

/// The next step of a node that has joined a cluster, in one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JoinStep {
    /// Send the command that adds this node as a learner.
    AddLearner,
    /// Send the command that promotes this node to a voter.
    Promote,
    /// Send no command: this node was removed, or has not applied the entry that adds it.
    Wait,
    /// This node is a learner and should not vote.
    IsLearner,
    /// This node is a voter.
    IsVoter,
}

impl JoinStep {
    /// Returns the next step. `members` is empty until the node has received a snapshot.
    pub fn next(node: PeerId, members: &Membership, vote: bool) -> JoinStep {
        if members.is_voter(node) {
            JoinStep::IsVoter
        } else if members.learners.contains(&node.0) {
            if vote { JoinStep::Promote } else { JoinStep::IsLearner }
        } else if members.is_empty() {
            JoinStep::AddLearner
        } else {
            JoinStep::Wait
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_is_created_only_if_no_peer_can_belong_to_one() {
        let action =
            |peer, force| Discovery::Creating { force }.decide(&[PeerState::Waiting, peer]);
        assert_eq!(action(PeerState::Waiting, false), Action::Create);
        assert_eq!(action(PeerState::Member, true), Action::Reject(1));
        assert_eq!(action(PeerState::Creating, true), Action::Reject(1));
        assert_eq!(action(PeerState::Unreachable, false), Action::Reject(1));
        assert_eq!(action(PeerState::Unreachable, true), Action::Create);
    }

    #[test]
    fn a_new_node_becomes_a_learner_and_then_a_voter() {
        let next = |voters: &[u64], learners: &[u64], vote| {
            let (voters, learners) = (voters.to_vec(), learners.to_vec());
            JoinStep::next(
                PeerId(7),
                &Membership { voters, learners, ..Membership::default() },
                vote,
            )
        };
        assert_eq!(next(&[], &[], true), JoinStep::AddLearner);
        assert_eq!(next(&[1, 2], &[7], true), JoinStep::Promote);
        assert_eq!(next(&[1, 2], &[], true), JoinStep::Wait, "a removed node does not join again");
        assert_eq!(next(&[1, 2, 7], &[], true), JoinStep::IsVoter);
        assert_eq!(next(&[1, 2], &[7], false), JoinStep::IsLearner);
    }
}
