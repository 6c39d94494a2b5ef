//! The limits of admission. Times are in microseconds.

/// The time that admitted calls should take under overload, unless a single call needs longer.
pub const LATENCY_TARGET_MIN: u64 = 150_000;

/// The same target for the slowest calls, unless their distance explains more.
pub const LATENCY_TARGET_MAX: u64 = 600_000;

/// A greater distance counts as this one.
pub const DISTANCE_MAX: u64 = 1_000_000;

/// A time is close to a distance within a quarter of it, plus this time.
pub const DISTANCE_MARGIN: u64 = 10_000;

/// Calls in flight with which a queue begins, while their cost is unknown.
pub const WINDOW_FIRST: usize = 16;

/// Writes in flight that a queue always allows.
pub const WINDOW_MIN: usize = 2;

/// A queue is standing while its oldest call has waited longer than this.
pub const WAIT_MAX: u64 = 500_000;

/// The time for which a standing queue serves all calls, before it refuses some.
pub const BURST_MAX: u64 = 1_000_000;

/// The wait after which a queue refuses calls if none ends, as in a partition without a leader.
pub const OUTAGE_MAX: u64 = 3_000_000;

/// Calls that may wait under overload, or as many as are in flight.
pub const WAITING_MIN: usize = 64;

/// The time after a refusal, or after a caller has given up, for which a queue stays alert.
pub const ALERT_FOR: u64 = 1_000_000;

/// The same time after many callers have given up. They return together, seconds later.
pub const CROWD_ALERT_FOR: u64 = 3_000_000;

/// Queues of one partition and kind that have calls. Further tenants and methods share a queue.
pub const BUSY_QUEUES_MAX: usize = 16;

/// Queues above which those without calls are forgotten.
pub const QUEUES_MAX: usize = 8_192;
