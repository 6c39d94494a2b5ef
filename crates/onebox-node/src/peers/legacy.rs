//! The packets that release 0.4.0 has for single commands. Nodes and verbs keep sending them, so
//! that they work with that release. A new command travels as an `EncodedCommand`.

use onebox_replica::capabilities::timelines::{Fence, ResumeOutgoing};
use onebox_replica::capabilities::versions::{ActivateFormat, ActivateVersion};
use onebox_replica::{Input, MembershipChange, PartitionCommand, PeerId, TimelineId, Token};
use onebox_service::Format;
use onebox_service::attempt::Reply;

use super::wire::{self, RequestBody};

impl From<PartitionCommand> for RequestBody {
    /// Released commands keep their forms, because the receiver may run an older build.
    fn from(command: PartitionCommand) -> RequestBody {
        match command {
            PartitionCommand::SetApiKey(it) => RequestBody::SetApiKey(it),
            PartitionCommand::Timers(it) => RequestBody::Timers(it),
            PartitionCommand::Move(it) => RequestBody::Move(it),
            PartitionCommand::Migrate(it) => RequestBody::Migrate(it),
            PartitionCommand::Function(it) => RequestBody::Function(it),
            PartitionCommand::ChangeQuota(it) => RequestBody::ChangeQuota(it),
            PartitionCommand::Usage(it) => RequestBody::Usage(it),
            PartitionCommand::Erasure(it) => RequestBody::Erasure(it),
            other => RequestBody::Command(other.encode().expect("the command can be sent")),
        }
    }
}

impl RequestBody {
    /// Returns the command of a capability, if the request is one that this build has.
    pub(crate) fn command(self) -> Option<PartitionCommand> {
        match self {
            RequestBody::SetApiKey(it) => Some(PartitionCommand::SetApiKey(it)),
            RequestBody::Timers(it) => Some(PartitionCommand::Timers(it)),
            RequestBody::Move(it) => Some(PartitionCommand::Move(it)),
            RequestBody::Migrate(it) => Some(PartitionCommand::Migrate(it)),
            RequestBody::Function(it) => Some(PartitionCommand::Function(it)),
            RequestBody::ChangeQuota(it) => Some(PartitionCommand::ChangeQuota(it)),
            RequestBody::Usage(it) => Some(PartitionCommand::Usage(it)),
            RequestBody::Erasure(it) => Some(PartitionCommand::Erasure(it)),
            RequestBody::Command(encoded) => PartitionCommand::decode(&encoded),
            _ => None,
        }
    }
}

/// An admin command. `Drain` goes to the node itself, the others go to the leader.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct AdminCommand {
    #[prost(enumeration = "AdminCommandKind", tag = "1")]
    pub kind: i32,
    /// The node to which the command applies, or 0.
    #[prost(uint64, tag = "2")]
    pub node: u64,
    /// Allows `Promote` although another voter is on the same host.
    #[prost(bool, tag = "3")]
    pub allow_same_host: bool,
    /// The current timeline, for `Fence`.
    #[prost(uint32, tag = "4")]
    pub timeline: u32,
    /// The format, for `ActivateFormat`.
    #[prost(uint32, tag = "5")]
    pub format: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum AdminCommandKind {
    Unspecified = 0,
    AddLearner = 1,
    Promote = 2,
    Remove = 3,
    Transfer = 4,
    Activate = 5,
    Drain = 6,
    Resume = 7,
    Fence = 8,
    ActivateFormat = 9,
}

impl AdminCommand {
    /// Returns the membership change, if the command is one.
    pub(crate) fn change(self) -> Option<MembershipChange> {
        let peer = PeerId(self.node);
        match self.kind() {
            AdminCommandKind::AddLearner => Some(MembershipChange::AddLearner(peer)),
            AdminCommandKind::Promote => Some(MembershipChange::Promote(peer)),
            AdminCommandKind::Remove => Some(MembershipChange::Remove(peer)),
            AdminCommandKind::Transfer
            | AdminCommandKind::Activate
            | AdminCommandKind::Drain
            | AdminCommandKind::Resume
            | AdminCommandKind::Fence
            | AdminCommandKind::ActivateFormat
            | AdminCommandKind::Unspecified => None,
        }
    }
}

/// Converts an admin command to an input of the replica. Returns the reply if this build does not
/// support the command.
pub(crate) fn admin_input(token: Token, command: AdminCommand) -> Result<Input, Reply> {
    match command.kind() {
        AdminCommandKind::AddLearner | AdminCommandKind::Promote | AdminCommandKind::Remove => {
            command.change().map(|change| Input::ChangeMembership(token, change))
        }
        AdminCommandKind::Transfer => Some(Input::TransferLeadership(token, PeerId(command.node))),
        AdminCommandKind::Activate => {
            Some(Input::command(token, PartitionCommand::ActivateVersion(ActivateVersion)))
        }
        AdminCommandKind::Resume => {
            Some(Input::command(token, PartitionCommand::ResumeOutgoing(ResumeOutgoing)))
        }
        AdminCommandKind::ActivateFormat => Some(Input::command(
            token,
            PartitionCommand::ActivateFormat(ActivateFormat(Format(command.format))),
        )),
        AdminCommandKind::Fence => {
            let fence =
                Fence { timeline: TimelineId(command.timeline), site: PeerId(command.node) };
            Some(Input::command(token, PartitionCommand::Fence(fence)))
        }
        AdminCommandKind::Drain | AdminCommandKind::Unspecified => None,
    }
    .ok_or_else(wire::unsupported)
}
