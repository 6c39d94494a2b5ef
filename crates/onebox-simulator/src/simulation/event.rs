//! The events of a run, and the packets that machines and gateways exchange.

use onebox_replica::capabilities::deliveries::dispatcher::{Action, Completion};
use onebox_replica::capabilities::migrations::MigrationCommand;
use onebox_replica::capabilities::moves::MoveCommand;
use onebox_replica::{PeerMessage, SlowRequest};
use onebox_service::Outcome;
use onebox_service::attempt::{Attempt, RequestId};
use onebox_service::function::registry::FunctionCommand;

use crate::simulation::cluster::connections::{Link, SocketEvent};
use crate::simulation::cluster::surge::SurgeEvent;
use crate::simulation::injection::conditions::ConditionEvent;
use crate::simulation::operator::event_feed::Search;
use crate::world::callers::{Mover, Origin, ReplicaReply};
use crate::world::gateway::ReadRequest;
use crate::world::machine::ReplicaId;

/// A scheduled event. If an event belongs to a process, its second number is the incarnation of
/// that process: the event is ignored after a restart.
pub(crate) enum Event {
    Tick(usize, u64),
    /// Checks a replica whose turn has not ended.
    Watchdog(ReplicaId, u64),
    Turn(ReplicaId, u64),
    Persist(ReplicaId, u64),
    /// Runs the job with the last number.
    RunJob(ReplicaId, u64, u64),
    Start(usize),
    PowerLoss(usize, u64),
    Deliver {
        from: usize,
        to: usize,
        packet: Packet,
    },
    /// An event of the socket with this number.
    Socket(Link, u64, SocketEvent),
    BeginOperation(usize),
    Surge(SurgeEvent),
    Condition(ConditionEvent),
    /// The client of this operation does not wait any longer.
    GiveUp(usize),
    /// The client of this operation sends it again, although it has a result.
    Repeat(usize),
    /// The partition, the request, and the number of its tenant.
    QueryRequestStatus(usize, RequestId, usize),
    GatewayTick(usize),
    Operator,
    /// A command of the operator reaches a replica.
    Migrate(ReplicaId, Box<MigrationCommand>),
    /// A command about functions reaches a replica.
    Function(ReplicaId, Box<FunctionCommand>),
    /// The action of a dispatcher reaches its destination.
    Action(Box<(Origin, Action)>),
    ActionCompleted(Box<(Origin, Completion)>),
    /// A search for events takes its next step.
    Search(Box<Search>),
    /// The backup sends its next request.
    Backup,
    /// The next command that opens an added partition is due.
    Opening,
    InjectFault(usize),
    EndFault(usize),
}

/// A message in transit. The variants are boxed to keep events small, because the heap moves events
/// often.
#[derive(Clone)]
pub(crate) enum Packet {
    /// To the replica of this partition.
    Peer(usize, Box<PeerMessage>),
    Attempt(usize, Box<Attempt>),
    Read(usize, Box<(u64, ReadRequest)>),
    Reply(Box<(RequestId, ReplicaReply)>),
    ReadReply(Box<(u64, ReplicaReply)>),
    /// To the replica of this partition: a request runs too long on the sender.
    SlowRequest(usize, Box<SlowRequest>),
    /// The sender has become the leader of this partition.
    NewLeader(usize),
    Move(usize, Box<(Mover, MoveCommand)>),
    MoveReply(Box<(Mover, Outcome<MoveCommand>)>),
}

/// An event with its time and its number, which orders events of the same time.
pub(crate) struct Scheduled(pub(crate) u64, pub(crate) u64, pub(crate) Event);

impl PartialEq for Scheduled {
    fn eq(&self, other: &Scheduled) -> bool {
        (self.0, self.1) == (other.0, other.1)
    }
}

impl Eq for Scheduled {}

impl PartialOrd for Scheduled {
    fn partial_cmp(&self, other: &Scheduled) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Scheduled {
    fn cmp(&self, other: &Scheduled) -> std::cmp::Ordering {
        (self.0, self.1).cmp(&(other.0, other.1))
    }
}
