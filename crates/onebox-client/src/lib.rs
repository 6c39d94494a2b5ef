//! The client's side of the request protocol, as a pure state machine: sessions, request ids, safe
//! retries, deadlines, and the [`admission`] of calls under overload.
//!
//! The crate has no clock, thread or socket. Its **host**, which is the node or the simulator,
//! passes the time as an argument and performs the returned [`Effect`]s.
//!
//! Invariants:
//! - A request that may have taken effect keeps its request id in all attempts.
//! - Each call gets one result.
//! - The result is "unknown" only if the request may have taken effect. If its deadline has passed,
//!   the request stays unacknowledged for [`STATUS_RETENTION_MICROS`], so that its status can be
//!   queried.

pub mod admission;
mod calls;
mod client;
mod home_partition;
mod network;
mod node_choice;
mod routes;

pub use client::{CallId, CallResult, Client, Effect, Input, Now, Outcome};
pub use home_partition::home_partition;
pub use network::{NetworkClient, NetworkEffect, ReadTarget};
pub use node_choice::NodeChoice;
pub use routes::Routes;

/// Microseconds before the first retry of a request. The backoff doubles with each retry.
pub const RETRY_FIRST_MICROS: u64 = 10_000;
/// The longest backoff between two retries.
pub const RETRY_MAX_MICROS: u64 = 200_000;
/// Microseconds without a reply after which an attempt sent over a network counts as lost.
pub const ATTEMPT_TIMEOUT_MICROS: u64 = 1_000_000;
/// Microseconds for which the status of a request with an unknown outcome can be queried.
pub const STATUS_RETENTION_MICROS: u64 = 300_000_000;
/// The maximum number of unacknowledged requests with an unknown outcome per session. Above this
/// number, the client acknowledges the oldest of them early.
pub const STATUS_RETAINED_MAX: usize = 10_000;
/// The client opens a new session when the sequence numbers of its oldest unacknowledged and its
/// newest request differ by more than this. One slow request therefore does not block the others.
/// Half of what a replica allows.
pub const NEW_SESSION_WINDOW: u64 = 32_768;
/// Microseconds between two requests that keep a session from expiring. Refused requests and reads
/// do not extend a session.
pub const KEEP_ALIVE_MICROS: u64 = 600_000_000;
/// The maximum number of calls in progress. The client rejects further calls as overload.
pub const CALLS_MAX: usize = 32_768;
/// Microseconds without a reply from a node after which the client tries another node.
pub const SILENCE_MICROS: u64 = 200_000;
/// Microseconds without a reply after which a read is sent again.
pub const READ_TIMEOUT_MICROS: u64 = 500_000;

/// The same while the node answers other reads.
pub const BUSY_READ_TIMEOUT_MICROS: u64 = 2_000_000;
/// The same after a node has reported that it works on the read.
pub const RUNNING_READ_TIMEOUT_MICROS: u64 = 1_000_000;
/// Microseconds before the client retries a read that failed on a node.
pub const READ_RETRY_MICROS: u64 = 20_000;

/// Requests of a session that one tick sends again. Each result since the last tick allows two more.
pub const RESENDS_PER_TICK_MIN: usize = 256;
