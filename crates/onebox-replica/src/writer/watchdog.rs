//! Detects a request that runs too long on a thread that cannot be interrupted.
//!
//! The thread publishes its request in a [`RunningRequest`]. The host ticks a [`Watchdog`] on
//! another thread, which needs no lock of the replica, and performs its [`Action`]s.
//!
//! The watchdog also sends the heartbeats of a replica whose turn takes long, as long as the work of
//! that turn is within its limits. Costly code therefore causes no election.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use onebox_service::attempt::RequestId;
use onebox_service::mutant::mutant;
use onebox_service::{TenantId, Time};

use crate::limits::{
    BLOCKED_AFTER, BLOCKED_COMPUTES_MAX, QUERY_REFUSED_AFTER, QUERY_TIME_MAX, REPORT_INTERVAL,
    REQUEST_HELD_AFTER_HEARTBEATS, REQUEST_HELD_AFTER_MAX, REQUEST_REFUSED_AFTER,
    REQUEST_REFUSED_FOR, REQUEST_RESTART_AFTER,
};
use crate::protocol::peer::PeerMessage;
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
    /// Increases when a turn begins and when it ends, so it is odd during a turn.
    turns: AtomicU64,
    heartbeats: Mutex<Vec<Box<PeerMessage>>>,
}

#[derive(Debug, Default)]
struct Published {
    tenant: String,
    /// The id of the last timer's tenant, as in a report, and the name of that tenant.
    alias: (String, String),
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

    /// Records that a turn of the replica begins.
    pub fn begin_turn(&self) {
        self.advance();
        self.turns.fetch_add(1, Ordering::Release);
    }

    /// Records that the turn has ended.
    pub fn end_turn(&self) {
        self.turns.fetch_add(1, Ordering::Release);
    }

    /// Records that a part of a turn has ended that is no request. The next part has its own limit.
    pub fn advance(&self) {
        self.changes.fetch_add(2, Ordering::Release);
    }

    /// Sets the messages that the watchdog repeats during a long turn.
    pub(crate) fn set_heartbeats(&self, messages: Vec<Box<PeerMessage>>) {
        *self.heartbeats.lock().unwrap_or_else(PoisonError::into_inner) = messages;
    }

    /// Returns the tenant and the method of the running request.
    pub fn current(&self) -> Option<(String, &'static str)> {
        let published = self.number().map(|_| self.lock())?;
        let Published { tenant, alias: (id, name), method, .. } = &*published;
        Some((if tenant == id { name } else { tenant }.clone(), *method))
    }

    /// Names a tenant for [`current`](Self::current), because a timer runs under the tenant's id.
    pub(crate) fn name_tenant(&self, tenant: TenantId, name: &str) {
        self.lock().alias = (tenant.to_string(), name.to_owned());
    }

    /// Returns true during a request and during a turn.
    pub fn is_busy(&self) -> bool {
        self.number().is_some() || self.turns.load(Ordering::Acquire) % 2 == 1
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
    /// The host can interrupt the requests of the thread.
    watches_queries: bool,
    /// The counters of the [`RunningRequest`] at the last tick.
    changes: u64,
    turns: u64,
    /// The last two ticks have seen the same turn.
    is_turn_long: bool,
    work: WorkTime,
    ticked_at: u64,
    /// The last report about the request.
    reported: Option<SlowRequest>,
}

/// The microseconds of one request, or of another part of a turn.
#[derive(Debug, Default)]
struct WorkTime {
    running_for: u64,
    computed: u64,
    /// The processor time of the thread at the last tick.
    processor: Option<u64>,
    /// The time since the work has last made progress, and the value of `computed` then.
    waiting_for: u64,
    computed_before_wait: u64,
    /// The value of `computed` at the tick that found a query over its time.
    interrupted_at: Option<u64>,
    /// The time since the work has reached its limit.
    endless_for: Option<u64>,
}

impl WorkTime {
    fn add(&mut self, passed: u64, interval: u64, processor: Option<u64>) {
        self.running_for += passed;
        self.computed += match (std::mem::replace(&mut self.processor, processor), processor) {
            (Some(before), Some(now)) => now.saturating_sub(before),
            (None, Some(_)) => 0,
            (_, None) => passed,
        };
        // A late tick shows that the whole process had no processor.
        self.waiting_for += passed.min(interval);
        if self.computed - self.computed_before_wait >= BLOCKED_COMPUTES_MAX {
            self.waiting_for = 0;
            self.computed_before_wait = self.computed;
        }
    }

    fn check_limits(&mut self, passed: u64, is_query: bool) {
        // A query gets its further time after the interrupt, however late that tick was.
        if is_query && self.computed >= QUERY_TIME_MAX {
            self.interrupted_at.get_or_insert(self.computed);
        }
        let is_endless = match is_query {
            true => self.interrupted_at.is_some_and(|at| self.computed >= at + QUERY_REFUSED_AFTER),
            false => self.computed >= REQUEST_REFUSED_AFTER,
        };
        if is_endless {
            self.endless_for = Some(self.endless_for.map_or(0, |before| before + passed));
        }
    }
}

impl Watchdog {
    /// Creates a watchdog for a replica with this interval between two heartbeats, in microseconds.
    pub fn new(heartbeat: u64) -> Watchdog {
        let held_after = (REQUEST_HELD_AFTER_HEARTBEATS * heartbeat).min(REQUEST_HELD_AFTER_MAX);
        Watchdog {
            held_after,
            watches_queries: false,
            changes: 0,
            turns: 0,
            is_turn_long: false,
            work: WorkTime::default(),
            ticked_at: 0,
            reported: None,
        }
    }

    /// Creates a watchdog for a thread that runs queries. It refuses only a query that continues
    /// after [`is_over_time`](Self::is_over_time).
    pub fn of_queries(heartbeat: u64) -> Watchdog {
        Watchdog { watches_queries: true, ..Watchdog::new(heartbeat) }
    }

    /// Returns true if the host must interrupt the query that the last tick has seen.
    pub fn is_over_time(&self) -> bool {
        self.work.interrupted_at.is_some()
    }

    /// Returns the interval at which the host must call [`tick`](Self::tick), in microseconds.
    pub fn tick_interval(&self) -> u64 {
        self.held_after / 4
    }

    /// Returns true if the work has not used the processor for a while.
    pub fn is_blocked(&self) -> bool {
        self.work.waiting_for >= BLOCKED_AFTER
    }

    /// Returns the hold of a query that is blocked for long, because each retry would block another
    /// thread. It is only for the local replica, whose disk is the likely cause.
    pub fn hold_if_blocked(&self, running: &RunningRequest) -> Option<SlowRequest> {
        let report = (self.work.waiting_for >= REQUEST_REFUSED_AFTER)
            .then(|| running.report(REQUEST_REFUSED_FOR, 0));
        report.filter(|_| running.number() == Some(self.changes))
    }

    /// Returns the messages that the host must send after a tick, in place of the busy replica.
    pub fn heartbeats(&self, wall: Time, running: &RunningRequest) -> Vec<Box<PeerMessage>> {
        if mutant("no heartbeats during a long turn") {
            return Vec::new();
        }
        if !self.is_turn_long || self.is_blocked() || self.work.endless_for.is_some() {
            return Vec::new();
        }
        let mut messages =
            running.heartbeats.lock().unwrap_or_else(PoisonError::into_inner).clone();
        messages.iter_mut().for_each(|message| message.sent_at = wall.0);
        messages
    }

    /// Checks the running request. `processor` returns the processor time of its thread, or `None` if
    /// all time counts as such. Times are in microseconds.
    pub fn tick(
        &mut self,
        uptime: u64,
        running: &RunningRequest,
        processor: impl FnOnce() -> Option<u64>,
    ) -> Option<Action> {
        let passed = uptime.saturating_sub(std::mem::replace(&mut self.ticked_at, uptime));
        let turns = running.turns.load(Ordering::Acquire);
        let changes = running.changes.load(Ordering::Acquire);
        let is_request = changes % 2 == 1;
        self.is_turn_long = std::mem::replace(&mut self.turns, turns) == turns && turns % 2 == 1;
        if std::mem::replace(&mut self.changes, changes) != changes
            || !(is_request || self.is_turn_long)
        {
            self.work = WorkTime::default();
            let ended = self.reported.take();
            return ended.map(|report| Action::Report(SlowRequest { held_micros: 0, ..report }));
        }
        let before = self.work.running_for;
        let was_refused = self.work.endless_for.is_some();
        self.work.add(passed.min(TICK_TIME_MAX), self.tick_interval(), processor());
        self.work.check_limits(passed.min(TICK_TIME_MAX), self.watches_queries);
        let WorkTime { running_for, endless_for, .. } = self.work;
        if endless_for >= Some(REQUEST_RESTART_AFTER - REQUEST_REFUSED_AFTER) {
            return self.reported.take().map(Action::Restart);
        }
        let is_refused = endless_for.is_some();
        let is_report_due = (before < self.held_after && running_for >= self.held_after)
            || before / REPORT_INTERVAL < running_for / REPORT_INTERVAL
            || is_refused != was_refused;
        // The disk of this node hangs, so other nodes can execute the request.
        let is_given_up = self.is_blocked() && running_for >= REQUEST_RESTART_AFTER;
        if !is_request || !is_report_due || is_given_up {
            return None;
        }
        // The next report renews the hold, even if one report is lost.
        let report =
            running.report(2 * REPORT_INTERVAL, if is_refused { REQUEST_REFUSED_FOR } else { 0 });
        // If the request has just ended, the report may describe the next one.
        if running.number() != Some(changes) {
            return None;
        }
        self.reported = Some(report.clone());
        Some(if is_refused != was_refused {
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
            let action = match watchdog.tick(uptime, running, || None) {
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
    fn a_query_is_refused_only_if_it_continues_after_its_interrupt() {
        let (running, mut watchdog) = (RunningRequest::default(), Watchdog::of_queries(HEARTBEAT));
        running.begin("acme", "List", b"body", None);
        let mut uptime = 0;
        let mut tick = |computed| {
            uptime += 50_000;
            let action = watchdog.tick(uptime, &running, || Some(computed));
            (watchdog.is_over_time(), matches!(action, Some(Action::Refuse(_))))
        };
        for computed in [0, 0, QUERY_TIME_MAX - 1] {
            assert_eq!(tick(computed), (false, false));
        }
        let late = 5 * QUERY_TIME_MAX;
        assert_eq!(tick(late), (true, false));
        assert_eq!(tick(late + QUERY_REFUSED_AFTER - 1), (true, false));
        assert_eq!(tick(late + QUERY_REFUSED_AFTER), (true, true));
    }

    #[test]
    fn a_request_that_ends_in_time_is_released() {
        let (running, mut watchdog) = (RunningRequest::default(), Watchdog::new(HEARTBEAT));
        running.begin("acme", "Reserve", b"body", None);
        watchdog.tick(0, &running, || None);
        watchdog.tick(50_000, &running, || None);
        let Some(Action::Report(held)) = watchdog.tick(100_000, &running, || None) else {
            panic!("the request runs too long");
        };
        running.end();
        running.begin("acme", "Cancel", b"other body", None);
        let released = SlowRequest { held_micros: 0, ..held };
        assert_eq!(watchdog.tick(150_000, &running, || None), Some(Action::Report(released)));
        assert_eq!(watchdog.tick(200_000, &running, || None), None);
    }

    #[test]
    fn a_request_is_reported_before_the_next_leader_is_elected() {
        for heartbeat in [5_000, 20_000, 50_000, 1_000_000] {
            let (running, mut watchdog) = (RunningRequest::default(), Watchdog::new(heartbeat));
            let mut uptime = 0;
            watchdog.tick(uptime, &running, || None);
            running.begin("acme", "Reserve", b"body", None);
            while watchdog.tick(uptime, &running, || None).is_none() {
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
            assert_eq!(watchdog.tick(tick * 50_000, &running, || None), None);
            running.end();
        }
    }

    /// Runs a request that gets this percentage of a processor. Returns the times of the last
    /// heartbeat and of the refusal, in tenths of a second.
    fn run_with_share(percent: u64) -> (u64, Option<u64>) {
        let (running, mut watchdog) = (RunningRequest::default(), Watchdog::new(HEARTBEAT));
        running.set_heartbeats(vec![Box::default()]);
        running.begin_turn();
        running.begin("acme", "Reserve", b"body", None);
        let (mut last_heartbeat, mut refused_at) = (0, None);
        for uptime in (0..60_000_000).step_by(watchdog.tick_interval() as usize) {
            if let Some(Action::Refuse(_)) =
                watchdog.tick(uptime, &running, || Some(uptime * percent / 100))
            {
                refused_at = Some(uptime / 100_000);
            }
            if !watchdog.heartbeats(Time(0), &running).is_empty() {
                last_heartbeat = uptime / 100_000;
            }
        }
        (last_heartbeat, refused_at)
    }

    #[test]
    fn processor_time_decides_about_heartbeats_and_the_refusal() {
        assert_eq!(run_with_share(100), (20, Some(20)));
        assert_eq!(run_with_share(5), (400, Some(400)), "a throttled container");
        assert_eq!(run_with_share(0), (9, None), "a disk that hangs");
    }

    #[test]
    fn a_blocked_query_is_held_and_not_refused() {
        let (running, mut watchdog) = (RunningRequest::default(), Watchdog::new(HEARTBEAT));
        running.begin("acme", "GetStock", b"body", None);
        let held = (0..200).find_map(|tick| {
            watchdog.tick(tick * watchdog.tick_interval(), &running, || Some(1));
            watchdog.hold_if_blocked(&running)
        });
        assert_eq!(
            held.map(|it| (it.held_micros, it.refused_micros)),
            Some((REQUEST_REFUSED_FOR, 0))
        );
    }

    #[test]
    fn a_suspended_process_runs_no_request() {
        let (running, mut watchdog) = (RunningRequest::default(), Watchdog::new(HEARTBEAT));
        running.begin("acme", "Reserve", b"body", None);
        assert_eq!(watchdog.tick(0, &running, || None), None);
        let action = watchdog.tick(3_600_000_000, &running, || None);
        assert!(
            matches!(&action, Some(Action::Report(report)) if report.refused_micros == 0),
            "{action:?}"
        );
    }
}
