//! Lets a replica without work and without other members take its ticks in batches, because waking
//! a thread costs far more than a tick.
//!
//! Invariant: a batch delays no timer, no request and no heartbeat.

use onebox_service::Time;
use onebox_store::LogIndex;

use super::Replica;
use super::input::Input;
use crate::limits::SECOND;
use crate::protocol::clock::Clock;

/// The time without a request, a message or a new entry after which a replica rests.
const RESTS_AFTER: u64 = 5 * SECOND;
/// The longest time between two batches.
const BATCH_TIME_MAX: u64 = SECOND / 2;

#[derive(Debug, Default)]
pub(super) struct Rest {
    /// The uptime of the last work, and the end of the log then.
    worked_at: u64,
    last: LogIndex,
}

impl Rest {
    #[inline]
    pub(super) fn observe(&mut self, input: &Input, uptime: u64) {
        use Input::{Delays, DiskFree, JobDone, Tick};
        if !matches!(input, Tick | DiskFree { .. } | Delays(_) | JobDone(_)) {
            self.worked_at = uptime;
        }
    }
}

impl Replica {
    /// Returns the number of ticks that the host may collect, and then pass in one turn. The host
    /// asks again after each turn, and drops the collected ticks if the result is 1. `tick_micros` is
    /// the time between two ticks.
    pub fn ticks_per_batch(&mut self, clock: Clock, tick_micros: u64) -> u64 {
        let last = self.consensus.last_index();
        if std::mem::replace(&mut self.rest.last, last) != last {
            self.rest.worked_at = clock.uptime;
        }
        let rests = clock.uptime >= self.rest.worked_at + RESTS_AFTER
            && self.is_leader()
            && !self.draining
            && !self.consensus.is_syncing()
            && self.consensus.is_sole_voter()
            && self.consensus.membership().learners.is_empty()
            && !self.has_timer_soon(clock);
        if rests { (BATCH_TIME_MAX / tick_micros).max(1) } else { 1 }
    }

    /// Also returns true after a fault, which the next tick reports.
    fn has_timer_soon(&mut self, clock: Clock) -> bool {
        let until = Time(self.log_time(clock).0.saturating_add(2 * BATCH_TIME_MAX));
        self.executor.memory.timers.has_due(&self.executor.writer.state, until).unwrap_or(true)
    }
}
