//! The inputs of a replica. Its state changes only through them.

use onebox_service::Fault;
use onebox_service::attempt::{Attempt, RequestId};
use onebox_store::log::Appended;

use super::job::JobDone;
use crate::capabilities::PartitionCommand;
use crate::health::commit_times::Delays;
use crate::protocol::caller::{Read, Token};
use crate::protocol::membership::{MembershipChange, PeerId};
use crate::protocol::peer::PeerMessage;
use crate::protocol::slow_requests::SlowRequest;

/// An input.
#[derive(Debug)]
pub enum Input {
    /// An attempt of a client to execute a request.
    Attempt(Token, Attempt),
    /// A read-only request.
    Read(Read),
    /// A query for the status of a request, with the name of its tenant. Older nodes send no name.
    RequestStatus(Token, RequestId, String),
    /// A log frame is on disk.
    Persisted {
        /// The number of the batch.
        number: u64,
        /// The position of the frame.
        appended: Appended,
        /// True if the log writer needs another preallocated segment.
        needs_preallocation: bool,
    },
    /// A job ended.
    JobDone(JobDone),
    /// The log could not be written, or a row could not be read. The replica stops.
    StorageFailed(Fault),
    /// A heartbeat interval has passed, by default [`TICK_MICROS`](crate::replica::TICK_MICROS).
    Tick,
    /// The free space of the disk, less the bytes that its replicas
    /// [owe](crate::Replica::owed_disk_bytes). Sent regularly.
    DiskFree {
        /// Free bytes.
        bytes: u64,
    },
    /// The times of syncs and round trips. Sent regularly.
    Delays(Delays),
    /// A message from a peer.
    Peer(Box<PeerMessage>),
    /// A request that runs too long on this node or another one.
    SlowRequest(SlowRequest),
    /// The layout of a running gateway node, if it differs from that of this build. Sent regularly.
    GatewayLayout(u64),
    /// Changes the members. Only the leader accepts it.
    ChangeMembership(Token, MembershipChange),
    /// Transfers leadership to a voter. Only the leader accepts it.
    TransferLeadership(Token, PeerId),
    /// A command of a capability.
    Command(Token, Box<PartitionCommand>),
    /// The node is shutting down: transfer leadership, reject new writes, finish accepted ones, and
    /// flush.
    Drain,
}

impl Input {
    /// Returns the input for a command.
    pub fn command(token: Token, command: PartitionCommand) -> Input {
        Input::Command(token, Box::new(command))
    }
}
