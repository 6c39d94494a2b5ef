//! Lets the live queries of all gateways wait for a commit that touches their rows.
//!
//! A reader adds a query when it has run it. The gateway then waits under the same id, also from
//! another node. A query for which nobody waits is removed after two sweeps.

use std::sync::Mutex;
use std::time::Duration;

use onebox_replica::Replica;
use onebox_replica::watches::{ReadSet, Watches};
use onebox_service::attempt::WatchId;
use onebox_store::LogIndex;
use tokio::sync::watch;

use crate::machine::mutex::lock;

/// Microseconds between two sweeps.
const SWEEP_INTERVAL: u64 = 5_000_000;

/// The seconds between two runs of a query that reads the time grow by one for so many such queries.
const TIMED_RUNS_PER_SECOND: u64 = 1_000;

/// The longest such interval in seconds.
const TIMED_INTERVAL_MAX: u64 = 10;

#[derive(Default)]
pub(crate) struct WatchedQueries(Mutex<Queries>);

#[derive(Default)]
struct Queries {
    watches: Watches<Watched>,
    sweep_at: u64,
    /// A query has run since the last sweep.
    has_run: bool,
    /// The queries that read the time, as of the last sweep.
    timed: u64,
}

struct Watched {
    /// Sends nothing. Its drop wakes the receivers.
    valid: watch::Sender<()>,
    has_read_time: bool,
    /// Somebody has waited since the last sweep.
    is_used: bool,
}

impl WatchedQueries {
    pub(crate) fn add(&self, id: WatchId, at: LogIndex, reads: ReadSet, has_read_time: bool) {
        let mut queries = lock(&self.0);
        queries.has_run = true;
        queries.watches.add(
            id,
            at,
            reads,
            Watched { valid: watch::Sender::new(()), has_read_time, is_used: true },
        );
    }

    /// Wakes the queries that the last turn has changed.
    pub(crate) fn follow(&self, replica: &mut Replica, uptime: u64) {
        let mut queries = lock(&self.0);
        let (last, keys) =
            replica.take_changed_keys(queries.has_run || queries.watches.count() > 0);
        queries.watches.commit(last, keys);
        if uptime >= queries.sweep_at {
            let mut timed = 0;
            queries.watches.retain(|query| {
                timed += u64::from(query.has_read_time);
                std::mem::take(&mut query.is_used) || query.valid.receiver_count() > 0
            });
            queries.timed = timed;
            queries.has_run = false;
            queries.sweep_at = uptime + SWEEP_INTERVAL;
        }
    }

    /// Wakes all queries, and accepts none until a replica takes its next turn.
    pub(crate) fn clear(&self) {
        lock(&self.0).watches.commit(LogIndex(u64::MAX), None);
    }

    /// Waits until a query must run again, and returns false after `wait`. Returns `None` at once
    /// if its result at this entry is not known to be valid.
    pub(crate) async fn changed(
        &self,
        id: WatchId,
        at: LogIndex,
        uptime: u64,
        wait: Duration,
    ) -> Option<bool> {
        let (mut valid, expiry) = {
            let mut queries = lock(&self.0);
            let interval =
                (1 + queries.timed / TIMED_RUNS_PER_SECOND).min(TIMED_INTERVAL_MAX) * 1_000_000;
            let query = queries.watches.unchanged_since(id, at)?;
            query.is_used = true;
            // The id spreads the runs over the interval.
            let left =
                Duration::from_micros(interval - (uptime + id.0 as u64 % interval) % interval);
            (query.valid.subscribe(), (query.has_read_time && left <= wait).then_some(left))
        };
        let is_touched =
            tokio::time::timeout(expiry.unwrap_or(wait), valid.changed()).await.is_ok();
        Some(is_touched || expiry.is_some())
    }
}
