//! The messages between client and replica: an [`Attempt`] to run a request, and the [`Reply`].
//!
//! `onebox-client` numbers and retries requests. `onebox-replica` runs them. Neither crate depends
//! on the other: they share only these types. The session and the sequence number identify a
//! request, so that a request takes effect at most once, however often the client retries it.

mod import_row;

use std::fmt;

pub use self::import_row::ImportRow;
use crate::{Bytes, Caller, Code, MethodId, Refusal, Time};

/// The id of a session: a numbered sequence of requests of one client. The leader assigns the id
/// when it opens the session, and never reuses an id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionId(pub u64);

/// The number of a request in its session, starting at 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Sequence(pub u64);

/// Identifies a request, and limits the time in which it can take effect. Anybody can guess these
/// three numbers. The request id that a node returns to HTTP and gRPC clients therefore also
/// contains a MAC.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId {
    /// The session of the client that sends the request.
    pub session: SessionId,
    /// The number of the request in its session.
    pub sequence: Sequence,
    /// The deadline in log time. Replicas reject attempts that arrive later.
    pub not_after: Time,
}

impl fmt::Display for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}-{:x}-{:x}", self.session.0, self.sequence.0, self.not_after.0)
    }
}

/// The operation that an attempt requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// Runs a feature of the service.
    Call {
        /// The name of the tenant.
        tenant: String,
        /// The method.
        method: MethodId,
        /// The request in canonical protobuf encoding. The client shares it with its attempts.
        body: Bytes,
        /// The idempotency key, if the caller sent one.
        key: Option<String>,
        /// The sender of the request.
        caller: Caller,
    },
    /// Creates a tenant.
    CreateTenant {
        /// The name of the tenant.
        name: String,
    },
    /// Assigns a new tenant to another partition. The home partition of the tenant executes this
    /// command, before the other partition creates the tenant.
    PlaceTenant {
        /// The name of the tenant.
        name: String,
        /// The number of the owning partition.
        partition: u32,
    },
    /// Delivers messages or events, or manages subscriptions.
    Delivery {
        /// The name of the tenant.
        tenant: String,
        /// An encoded [`DeliveryCommand`](crate::delivery::DeliveryCommand).
        body: Vec<u8>,
    },
    /// Opens a session. The session id of this attempt is 0.
    OpenSession,
    /// Keeps an idle session from expiring.
    TouchSession,
    /// Withdraws the request with the id of this attempt: unless the request already took effect,
    /// it can no longer do so.
    ///
    /// A client withdraws a request if a retry is refused or changes nothing, while an earlier
    /// attempt may still be in the network:
    ///
    /// ```text
    /// attempt 1   sent, delayed in the network
    /// attempt 2   refused: not enough stock
    ///             stock arrives
    /// attempt 1   arrives and would succeed, although the caller received a refusal
    /// ```
    Withdraw,
}

/// A request as sent to a replica. A retry has the same id and command as the first attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attempt {
    /// The id of the request. The session is 0 for [`Command::OpenSession`].
    pub id: RequestId,
    /// The client has received the responses to all requests of this session with a lower sequence
    /// number. The replica can therefore delete the stored responses to those requests.
    pub acknowledged_below: Sequence,
    /// The requested operation.
    pub command: Command,
}

/// The reply of a replica to an attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    /// The request succeeded.
    Done {
        /// The encoded response.
        response: Vec<u8>,
        /// True if this attempt executed nothing, and `response` is the stored response to an
        /// earlier attempt, or to an earlier request with the same idempotency key.
        repeated: bool,
    },
    /// The session has been opened.
    Opened(SessionId),
    /// The feature refused the request, or the request exceeded a limit. It had no effect.
    Refused(Refusal),
    /// The stored refusal of an earlier request with the same idempotency key. This attempt
    /// executed nothing.
    RefusedEarlier(Refusal),
    /// The queue of the replica is full. The attempt had no effect. The client should retry later.
    Overloaded,
    /// The attempt had no effect. Contains the reason. The client should retry.
    Retry(&'static str),
    /// This replica is not the leader. The attempt had no effect. Contains the id of the leader, if
    /// known.
    NotLeader(Option<u64>),
    /// The request succeeded and changed nothing. Contains the encoded response, which the replica
    /// does not store: another attempt would execute the request again.
    NoChange(Vec<u8>),
    /// The request was withdrawn. It had no effect and can no longer take effect.
    Withdrawn,
    /// The outcome of the attempt is unknown, for example because the leader lost its leadership
    /// before the request was committed. Contains the reason. A retry with the same request id is
    /// safe and returns the outcome.
    Unknown(String),
    /// The session is closed or expired. The request can no longer take effect, and it is not known
    /// whether it did.
    SessionGone,
}

/// The status of a request, queried by its id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RequestStatus {
    /// The request took effect.
    TookEffect {
        /// The name of the method.
        method: String,
        /// The encoded response.
        response: Vec<u8>,
    },
    /// The request had no effect and can no longer take effect.
    NoEffect,
    /// The request can still take effect.
    Pending,
    /// The status is no longer stored: the client has acknowledged the response, the session has
    /// expired, or the tenant was erased.
    Forgotten,
}

impl Reply {
    /// Creates a refusal by the platform, which is onebox itself.
    pub fn refused(code: Code, message: impl Into<String>) -> Reply {
        Reply::Refused(Refusal::platform(code, message))
    }
}

/// Identifies a live query on all nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WatchId(pub u128);

impl WatchId {
    /// Hashes a request, so that no caller can choose the id of another one.
    pub fn of(tenant: &str, method: &str, caller: &Caller, body: &[u8]) -> WatchId {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&[u8::from(caller.has_all_roles)]);
        let parts = [tenant.as_bytes(), method.as_bytes(), body, caller.name.as_bytes()];
        for part in parts.into_iter().chain(caller.roles.iter().map(String::as_bytes)) {
            hasher.update(&(part.len() as u64).to_le_bytes()).update(part);
        }
        let mut id = [0; 16];
        hasher.finalize_xof().fill(&mut id);
        WatchId(u128::from_le_bytes(id))
    }
}
