//! The limits of the admin API, and the thresholds of problems.

use std::time::Duration;

/// Threads that read rows at the same time.
pub(super) const READS_MAX: usize = 2;
/// Threads that wait for the response of a leader to a read.
pub(super) const LEADER_READS_MAX: usize = 8;
/// Threads that wait for the responses of leaders to a command.
pub(super) const LEADER_COMMANDS_MAX: usize = 16;
/// The time of a read, including the wait for a thread.
pub(super) const READ_TIME_MAX: Duration = Duration::from_secs(5);
/// Rows, timers or requests in one response.
pub(super) const PAGE_ITEMS_MAX: usize = 50;
/// Rows or timers that one request searches.
pub(super) const SEARCHED_ITEMS_MAX: usize = 10_000;
/// The stored bytes after which a search ends. The last item may exceed them.
pub(super) const SEARCHED_BYTES_MAX: usize = 1 << 20;
/// The rows and the stored bytes after which one step of a count ends.
pub(super) const COUNTED_ROWS_MAX: usize = 100_000;
pub(super) const COUNTED_BYTES_MAX: usize = 16 << 20;
/// The time after which a search of the log returns how far it came.
pub(super) const LOG_SEARCH_TIME_MAX: Duration = Duration::from_millis(500);
/// The entries of the first and of the largest read of such a search.
pub(super) const WINDOW_ENTRIES_FIRST: u64 = 16;
pub(super) const WINDOW_ENTRIES_MAX: u64 = 4_096;
/// The position of a response can be this many entries after the entry of its request.
pub(super) const RESPONSE_DISTANCE_ENTRIES_MAX: u64 = 32;
/// The largest request or response from the log that the API converts to JSON.
pub(super) const SHOWN_BODY_BYTES_MAX: usize = 256 << 10;

/// The time after which a recording ends, unless a request renews it.
pub(super) const RECORDING_TIME_MAX: Duration = Duration::from_secs(15 * 60);
/// The recorded requests of all partitions together.
pub(super) const RECORDED_BYTES_MAX: usize = 32 << 20;
/// The pause between two steps of a recorder.
pub(super) const STEP_INTERVAL: Duration = Duration::from_millis(200);
/// The work of all recorders in one step. Recorders skip the remaining requests.
pub(super) const STEP_BYTES_MAX: usize = 1 << 20;

pub(super) const MODULE_NAME_BYTES_MAX: usize = 100;
/// The fuel of a batch function on a node. It limits the time for which the function holds a view.
pub(super) const BATCH_FUEL_MAX: u64 = 20_000_000_000;
pub(super) const BATCH_OUTPUT_BYTES_MAX: usize = 8 << 20;
/// A batch function that reads rows ends if its caller does not poll for this time. The node then
/// also drops the output.
pub(super) const BATCH_POLL_INTERVAL_MAX: Duration = Duration::from_secs(30);

/// Rows that one repair changes.
pub(super) const REPAIRED_ROWS_MAX: usize = 10_000;
/// Bytes of the events of a repair, with the old and the new rows.
pub(super) const REPAIR_BYTES_MAX: usize = 2 << 20;
/// The wait for the leader that records a repair.
pub(super) const REPAIR_TIME_MAX: Duration = Duration::from_secs(4);

/// The packets of admin clients that a node relays at the same time.
pub(super) const RELAYED_PACKETS_MAX: usize = 64;
/// The wait for an operation that another node executes. It may compile a module.
pub(super) const FORWARD_TIME_MAX: Duration = Duration::from_secs(60);

/// The wait for the report of another node.
pub(super) const REPORT_TIME_MAX: Duration = Duration::from_secs(2);
pub(super) const LAG_ENTRIES_MAX: u64 = 1_000;
pub(super) const SYNC_MICROS_MAX: u64 = 25_000;
pub(super) const PROCESSOR_MICROS_MAX: u64 = 50_000;
/// A link is slow beyond twice its usual round trip plus this time.
pub(super) const LINK_MARGIN_MICROS: u64 = 50_000;
pub(super) const CLOCK_SKEW_MICROS_MAX: u64 = 500_000;

/// The elections of one partition in ten minutes above which they are a problem.
pub(super) const ELECTIONS_MAX: usize = 10;
