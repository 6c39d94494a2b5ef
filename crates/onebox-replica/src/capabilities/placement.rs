//! Places the replicas of each partition on some of the nodes. docs/internals/placement.md has the
//! design.
//!
//! The placement needs no rows: the members of the partitions are its only replicated state. The
//! [`planner`] derives the next change from them, and the leader of the partition executes it.
//!
//! Invariant: a leader executes a change only with the members for which it was planned, so a late
//! command or a second planner cannot take a partition below its number of replicas.

pub mod layout;
pub mod planner;
pub mod roster;
pub mod vacancy;

use onebox_service::Code;
use onebox_service::attempt::Reply;
use onebox_service::mutant::mutant;
use prost::Message;

use super::seam::{
    AfterFault, Command, CommandError, LeaderContext, Policy, Response, Room, RunsOn, refuse,
};
use crate::protocol::membership::{Membership, MembershipChange, PeerId};

/// The largest number of replicas of a partition.
pub const REPLICAS_MAX: usize = 9;

/// A command about the replica of one node.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct PlacementCommand {
    #[prost(enumeration = "Action", tag = "1")]
    action: i32,
    #[prost(uint64, tag = "2")]
    node: u64,
    /// The encoded members for which a change was planned.
    #[prost(bytes = "vec", tag = "3")]
    members: Vec<u8>,
}

/// The kinds of [`PlacementCommand`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration)]
pub enum Action {
    /// See [`PlacementCommand::confirm_absence`].
    ConfirmAbsence = 0,
    /// Adds the node as a learner.
    AddLearner = 1,
    /// Makes the node a voter.
    Promote = 2,
    /// Removes the node. A leader transfers its leadership instead of removing itself.
    Remove = 3,
}

impl PlacementCommand {
    /// Returns a linearizable read that is refused if the node is a member. Its response is the `u64`
    /// for [`vacancy::vacate`]. The node must have stopped its replica before it sends this command.
    #[must_use]
    pub fn confirm_absence(node: PeerId) -> PlacementCommand {
        PlacementCommand {
            action: Action::ConfirmAbsence as i32,
            node: node.0,
            members: Vec::new(),
        }
    }

    fn of(change: MembershipChange, members: &Membership) -> PlacementCommand {
        let action = match change {
            MembershipChange::AddLearner(_) => Action::AddLearner,
            MembershipChange::Promote(_) => Action::Promote,
            MembershipChange::Remove(_) => Action::Remove,
        };
        PlacementCommand { action: action as i32, node: change.peer().0, members: members.encode() }
    }
}

impl Command for PlacementCommand {
    fn policy(&self) -> Policy {
        Policy {
            runs_on: RunsOn::Leader,
            is_refused_if_fenced: true,
            needs_disk_space: false,
            needs_room: Room::ForResponse,
            after_fault: AfterFault::Retry,
        }
    }

    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        let Some((last, members)) = leader.stable_members() else {
            return Ok(Response::Immediate(Reply::Retry("the members are changing")));
        };
        let node = PeerId(self.node);
        let change = match self.action() {
            Action::ConfirmAbsence if members.contains(node) => {
                return refuse(Code::AlreadyExists, format!("node {node} is a member"));
            }
            Action::ConfirmAbsence => return Ok(Response::done(&last.0)),
            Action::AddLearner => MembershipChange::AddLearner(node),
            Action::Promote => MembershipChange::Promote(node),
            Action::Remove => MembershipChange::Remove(node),
        };
        if members.encode() != self.members && !mutant("late change of replicas accepted") {
            return Ok(Response::Immediate(Reply::Retry("the members have changed")));
        }
        Ok(Response::Immediate(match leader.change_members(change) {
            Ok(()) => Reply::Done { response: Vec::new(), repeated: false },
            Err(reason) => Reply::refused(Code::FailedPrecondition, reason),
        }))
    }
}
