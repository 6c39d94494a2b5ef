//! Detects a request that runs too long on a thread that cannot be interrupted.
//!
//! The thread publishes its request in a [`RunningRequest`]. The host ticks a [`Watchdog`] on
//! another thread, which needs no lock of the replica, and performs its [`Action`]s.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use onebox_service::attempt::RequestId;

use crate::limits::{
    REPORT_INTERVAL, REQUEST_HELD_AFTER_HEARTBEATS, REQUEST_HELD_AFTER_MAX, REQUEST_REFUSED_AFTER,
    REQUEST_REFUSED_FOR, REQUEST_RESTART_AFTER,
};
use crate::protocol::slow_requests::{SlowRequest, hash_body};

/// The longest time that one tick adds. After a suspension of the process, many seconds lie between
/// two ticks, in which the request did not run.
const TICK_TIME_MAX: u64 = 200_000;

/// The request that a thread runs now, as other threads see it.
///
/// Publishing a request costs two uncontended atomic operations and a hash of its body, and
/// allocates nothing.
#[derive(Debug, Default)]
pub struct RunningRequest {
    /// Increases when a request begins and when it ends, so it is odd while a request runs.
    changes: AtomicU64,
    request: Mutex<Published>,
}

#[derive(Debug, Default)]
struct Published {
    tenant: String,
    method: &'static str,
    body_hash: u64,
    id: Option<RequestId>,
}

impl RunningRequest {
    /// Publishes a request. Queries have no id.
    pub fn begin(&self, tenant: &str, method: &'static str, body: &[u8], id: Option<RequestId>) {
        let mut published = self.lock();
        published.tenant.clear();
        published.tenant.push_str(tenant);
        (published.method, published.body_hash, published.id) = (method, hash_body(body), id);
        drop(published);
        self.changes.fetch_add(1, Ordering::Release);
    }

    /// Records that the request has ended.
    pub fn end(&self) {
        self.changes.fetch_add(1, Ordering::Release);
    }

    /// Returns a number that identifies the running request.
    fn number(&self) -> Option<u64> {
        Some(self.changes.load(Ordering::Acquire)).filter(|changes| changes % 2 == 1)
    }

    /// Describes the request that began last.
    pub fn describe(&self) -> SlowRequest {
        self.report(0, 0)
    }

    fn report(&self, held_micros: u64, refused_micros: u64) -> SlowRequest {
        let published = self.lock();
        SlowRequest {
            tenant: published.tenant.clone(),
            method: published.method.to_owned(),
            body_hash: published.body_hash,
            session: published.id.map_or(0, |id| id.session.0),
            sequence: published.id.map_or(0, |id| id.sequence.0),
            not_after: published.id.map_or(0, |id| id.not_after.0),
            held_micros,
            refused_micros,
        }
    }

    fn lock(&self) -> MutexGuard<'_, Published> {
        self.request.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A step that the host must take because of a request that runs too long.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Send the report to the replicas of the partition on all other nodes. A lost report needs no
    /// repetition, because the next one contains the same facts.
    Report(SlowRequest),
    /// Like `Report`. Also pass the report to the local replica and store it for the next start of
    /// this node, because the request is refused from now on.
    Refuse(SlowRequest),
    /// End the process, because the request does not end. The request was never committed.
    Restart(SlowRequest),
}

/// Measures how long a thread runs the same request.
#[derive(Debug)]
pub struct Watchdog {
    /// Microseconds after which the request is reported.
    held_after: u64,
    /// The request that ran at the last tick.
    number: Option<u64>,
    /// Microseconds for which it has run.
    running_for: u64,
    ticked_at: u64,
    /// The last report about the request.
    reported: Option<SlowRequest>,
}

impl Watchdog {
    /// Creates a watchdog for a replica with this interval between two heartbeats, in microseconds.
    pub fn new(heartbeat: u64) -> Watchdog {
        let held_after = (REQUEST_HELD_AFTER_HEARTBEATS * heartbeat).min(REQUEST_HELD_AFTER_MAX);
        Watchdog { held_after, number: None, running_for: 0, ticked_at: 0, reported: None }
    }

    /// Returns the interval at which the host must call [`tick`](Self::tick), in microseconds.
    pub fn tick_interval(&self) -> u64 {
        self.held_after / 4
    }

    /// Checks the running request. `uptime` is in microseconds.
    pub fn tick(&mut self, uptime: u64, running: &RunningRequest) -> Option<Action> {
        let passed = uptime.saturating_sub(std::mem::replace(&mut self.ticked_at, uptime));
        let number = running.number();
        if number.is_none() || number != self.number {
            (self.number, self.running_for) = (number, 0);
            let ended = self.reported.take();
            return ended.map(|report| Action::Report(SlowRequest { held_micros: 0, ..report }));
        }
        let before = self.running_for;
        self.running_for += passed.min(TICK_TIME_MAX);
        let exceeds = |limit: u64| before < limit && self.running_for >= limit;
        if self.running_for >= REQUEST_RESTART_AFTER {
            return self.reported.take().map(Action::Restart);
        }
        let is_report_due = exceeds(self.held_after)
            || before / REPORT_INTERVAL < self.running_for / REPORT_INTERVAL;
        let is_refused = self.running_for >= REQUEST_REFUSED_AFTER;
        if !is_report_due {
            return None;
        }
        // The next report renews the hold, even if one report is lost.
        let report =
            running.report(2 * REPORT_INTERVAL, if is_refused { REQUEST_REFUSED_FOR } else { 0 });
        // If the request has just ended, the report may describe the next one.
        if running.number() != number {
            return None;
        }
        self.reported = Some(report.clone());
        Some(if exceeds(REQUEST_REFUSED_AFTER) {
            Action::Refuse(report)
        } else {
            Action::Report(report)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::ELECTION_TICKS_MIN;

    const HEARTBEAT: u64 = 50_000;

    /// Returns the actions with the uptimes at which they are due, in ticks of 50 ms.
    fn actions(ticks: u64, running: &RunningRequest) -> Vec<(u64, &'static str)> {
        let mut watchdog = Watchdog::new(HEARTBEAT);
        let mut actions = Vec::new();
        for uptime in (0..ticks).map(|tick| tick * 50_000) {
            let action = match watchdog.tick(uptime, running) {
                Some(Action::Report(report)) if report.refused_micros == 0 => "hold",
                Some(Action::Report(_)) => "hold and refuse",
                Some(Action::Refuse(_)) => "refuse",
                Some(Action::Restart(_)) => "restart",
                None => continue,
            };
            if actions.last().is_none_or(|(_, last)| *last != action) {
                actions.push((uptime, action));
            }
        }
        actions
    }

    #[test]
    fn a_request_that_never_ends_is_reported_refused_and_ended_by_a_restart() {
        let running = RunningRequest::default();
        running.begin("acme", "Reserve", b"body", None);
        let expected = [
            (REQUEST_HELD_AFTER_MAX, "hold"),
            (REQUEST_REFUSED_AFTER, "refuse"),
            (REQUEST_REFUSED_AFTER + REPORT_INTERVAL, "hold and refuse"),
            (REQUEST_RESTART_AFTER, "restart"),
        ];
        assert_eq!(actions(1_000, &running), expected);
        running.end();
        assert!(actions(1_000, &running).is_empty());
    }

    #[test]
    fn a_request_that_ends_in_time_is_released() {
        let (running, mut watchdog) = (RunningRequest::default(), Watchdog::new(HEARTBEAT));
        running.begin("acme", "Reserve", b"body", None);
        watchdog.tick(0, &running);
        watchdog.tick(50_000, &running);
        let Some(Action::Report(held)) = watchdog.tick(100_000, &running) else {
            panic!("the request runs too long");
        };
        running.end();
        running.begin("acme", "Cancel", b"other body", None);
        let released = SlowRequest { held_micros: 0, ..held };
        assert_eq!(watchdog.tick(150_000, &running), Some(Action::Report(released)));
        assert_eq!(watchdog.tick(200_000, &running), None);
    }

    #[test]
    fn a_request_is_reported_before_the_next_leader_is_elected() {
        for heartbeat in [5_000, 20_000, 50_000, 1_000_000] {
            let (running, mut watchdog) = (RunningRequest::default(), Watchdog::new(heartbeat));
            let mut uptime = 0;
            watchdog.tick(uptime, &running);
            running.begin("acme", "Reserve", b"body", None);
            while watchdog.tick(uptime, &running).is_none() {
                uptime += watchdog.tick_interval();
            }
            // The request may begin just after a tick.
            let reported_within = uptime + watchdog.tick_interval();
            let election_timeout = ELECTION_TICKS_MIN as u64 * heartbeat;
            assert!(reported_within < election_timeout, "reported after {reported_within} µs");
        }
    }

    #[test]
    fn many_short_requests_are_not_a_long_one() {
        let (running, mut watchdog) = (RunningRequest::default(), Watchdog::new(HEARTBEAT));
        for tick in 0..1_000 {
            running.begin("acme", "Reserve", b"body", None);
            assert_eq!(watchdog.tick(tick * 50_000, &running), None);
            running.end();
        }
    }

    #[test]
    fn a_suspended_process_runs_no_request() {
        let (running, mut watchdog) = (RunningRequest::default(), Watchdog::new(HEARTBEAT));
        running.begin("acme", "Reserve", b"body", None);
        assert_eq!(watchdog.tick(0, &running), None);
        let action = watchdog.tick(3_600_000_000, &running);
        assert!(
            matches!(&action, Some(Action::Report(report)) if report.refused_micros == 0),
            "{action:?}"
        );
    }
}
