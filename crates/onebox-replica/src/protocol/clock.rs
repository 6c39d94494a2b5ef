//! The clocks of the host, which a replica receives with each turn.

use onebox_service::Time;

/// The node's clocks, read once per turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Clock {
    /// The wall clock, in microseconds since 1970. It may jump.
    pub wall: Time,
    /// Microseconds since the process started. It never jumps.
    pub uptime: u64,
}
