//! The inputs of a replica. Its state changes only through them.

use onebox_service::attempt::{Attempt, RequestId};
use onebox_service::function::registry::FunctionCommand;
use onebox_service::usage::{QuotaChange, UsageQuery};
use onebox_service::{Fault, Format, TenantId};
use onebox_store::log::Appended;

use super::job::JobDone;
use crate::capabilities::api_keys::ApiKey;
use crate::capabilities::erasure::ErasureCommand;
use crate::capabilities::migrations::MigrationCommand;
use crate::capabilities::moves::MoveCommand;
use crate::capabilities::timelines::{EndedTimeline, Fence};
use crate::capabilities::timers::TimerCommand;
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
    /// A query for the status of a request.
    RequestStatus(Token, RequestId),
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
    /// The free space of the disk. Sent regularly.
    DiskFree {
        /// Free bytes.
        bytes: u64,
    },
    /// A message from a peer.
    Peer(Box<PeerMessage>),
    /// A request that runs too long on this node or another one.
    SlowRequest(SlowRequest),
    /// Changes the members. Only the leader accepts it.
    ChangeMembership(Token, MembershipChange),
    /// Transfers leadership to a voter. Only the leader accepts it.
    TransferLeadership(Token, PeerId),
    /// Activates the newest `apply` version that this build supports. Only the leader accepts it.
    ActivateVersion(Token),
    /// Begins a timeline that continues this one, with outgoing work paused. Sent once, to the only
    /// member of a restored or recovered cluster.
    BeginTimeline(Token, EndedTimeline),
    /// Executes a step that sets log time back to the wall clock. Sent to the only member of a new
    /// timeline before it has clients. [`reset_time`](crate::capabilities::timelines::reset_time) sends all steps.
    ResetTime(Token, TenantId),
    /// Activates a format, if the builds of all members support it. Only the leader accepts it.
    ActivateFormat(Token, Format),
    /// Pauses outgoing work. Only the leader accepts it.
    PauseOutgoing(Token),
    /// Resumes outgoing work. Only the leader accepts it.
    ResumeOutgoing(Token),
    /// Ends all writes of the current timeline. Only the leader accepts it.
    Fence(Token, Fence),
    /// Creates or removes an API key. Only the leader accepts it.
    SetApiKey(Token, Box<ApiKey>),
    /// Lists, retries or cancels timers.
    TimerCommand(Token, Box<TimerCommand>),
    /// A command about the move of a tenant. Only the leader accepts it.
    Move(Token, Box<MoveCommand>),
    /// A command about a migration. Only the leader accepts it.
    Migrate(Token, Box<MigrationCommand>),
    /// A command about the modules of functions. Only the leader accepts it.
    Function(Token, Box<FunctionCommand>),
    /// Changes a quota. Only the leader accepts it.
    ChangeQuota(Token, Box<QuotaChange>),
    /// Queries the usage of tenants. Only the leader accepts it.
    Usage(Token, UsageQuery),
    /// Erases a tenant, or queries the status of its erasure.
    Erasure(Token, ErasureCommand),
    /// The node is shutting down: transfer leadership, reject new writes, finish accepted ones, and
    /// flush.
    Drain,
}
