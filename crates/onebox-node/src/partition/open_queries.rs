//! The queries that run or wait for a reader, and the means to end each of them early.
//!
//! The watchdog reports a slow query to its sender, which then does not send it again. A sender
//! whose caller has gone ends the query instead.
//!
//! Invariant: only queries that make progress are reported. If the disk of this node hangs, their
//! senders therefore try another node.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use foldhash::fast::FixedState;
use onebox_replica::Token;
use onebox_replica::limits::QUERY_TIME_MAX;
use onebox_service::execute::Interrupt;
use onebox_service::{Code, Refusal};

use crate::machine::mutex::lock;

/// Microseconds before the first report about a query, and between two about a running one.
const REPORT_INTERVAL: u64 = 100_000;
/// Microseconds between two reports about a waiting query, of which there can be thousands.
const WAITING_REPORT_INTERVAL: u64 = 400_000;

/// The reason why a node ends a query early.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Interruption {
    /// The query has used its processor time.
    TimeLimit,
    /// The deadline of the request has passed.
    Deadline,
    /// Nobody waits for the response.
    CallerGone,
}

impl Interruption {
    pub(crate) const ALL: [Interruption; 3] = [Self::TimeLimit, Self::Deadline, Self::CallerGone];

    /// Returns the label in the metrics.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::TimeLimit => "time_limit",
            Self::Deadline => "deadline",
            Self::CallerGone => "caller_gone",
        }
    }

    fn code(self) -> Code {
        match self {
            Self::TimeLimit => Code::ResourceExhausted,
            Self::Deadline => Code::DeadlineExceeded,
            Self::CallerGone => Code::Aborted,
        }
    }

    /// Ends a query for this reason.
    pub fn raise(self, interrupt: &Interrupt) {
        if interrupt.refusal().is_some() {
            return;
        }
        let message = match self {
            Self::TimeLimit => format!(
                "the query exceeds the limit of {:?} of processor time; select fewer rows, \
                 or the service must add an index or pages (see docs/build/large-work.md)",
                Duration::from_micros(QUERY_TIME_MAX)
            ),
            Self::Deadline => "the deadline passed before the query ended".to_owned(),
            Self::CallerGone => "the caller of the query has gone".to_owned(),
        };
        interrupt.raise(Refusal::platform(self.code(), message));
    }
}

/// See the module's documentation. Times are uptimes in microseconds.
#[derive(Default)]
pub(crate) struct OpenQueries {
    queries: Mutex<HashMap<u64, OpenQuery, FixedState>>,
    /// The queries that each [`Interruption`] has ended.
    interrupted: [AtomicU64; Interruption::ALL.len()],
}

struct OpenQuery {
    interrupt: Arc<Interrupt>,
    deadline: u64,
    report_at: u64,
    state: State,
}

#[derive(Clone, Copy)]
enum State {
    Waiting,
    Running,
    /// The query is blocked or endless.
    Stuck,
}

impl OpenQueries {
    /// Adds a query that waits for a reader.
    pub(crate) fn add(&self, token: Token, uptime: u64, deadline: u64) {
        let query = OpenQuery {
            interrupt: Arc::default(),
            deadline,
            report_at: uptime + REPORT_INTERVAL,
            state: State::Waiting,
        };
        lock(&self.queries).insert(token.0, query);
    }

    /// Records that a reader has taken a query. Returns its interrupt, which can be raised already.
    pub(crate) fn begin(&self, token: Token, uptime: u64) -> Arc<Interrupt> {
        let mut queries = lock(&self.queries);
        let query = queries.get_mut(&token.0).expect("each query in the queue is open");
        query.state = State::Running;
        if uptime > query.deadline {
            Interruption::Deadline.raise(&query.interrupt);
        }
        Arc::clone(&query.interrupt)
    }

    /// Removes a query that has ended. `interrupted` is the refusal of its interrupt, if that is
    /// its result.
    pub(crate) fn end(&self, token: Token, interrupted: Option<&Refusal>) {
        let is_cause = |it: &Interruption| interrupted.is_some_and(|by| by.code == it.code());
        if let Some(cause) = Interruption::ALL.into_iter().find(is_cause) {
            self.interrupted[cause as usize].fetch_add(1, Ordering::Relaxed);
        }
        lock(&self.queries).remove(&token.0);
    }

    /// Ends a query, unless it has ended already.
    pub(crate) fn interrupt(&self, token: Token, cause: Interruption) {
        if let Some(query) = lock(&self.queries).get(&token.0) {
            cause.raise(&query.interrupt);
        }
    }

    /// Ends the reports about a query that is blocked or endless.
    pub(crate) fn mark_stuck(&self, token: Token) {
        lock(&self.queries).entry(token.0).and_modify(|query| query.state = State::Stuck);
    }

    /// Ends the queries whose deadline has passed.
    pub(crate) fn enforce_deadlines(&self, uptime: u64) {
        for query in lock(&self.queries).values().filter(|query| uptime > query.deadline) {
            Interruption::Deadline.raise(&query.interrupt);
        }
    }

    /// Returns the queries whose senders must get a report now. `is_queue_moving` is false if all
    /// readers are blocked.
    pub(crate) fn take_due_reports(&self, uptime: u64, is_queue_moving: bool) -> Vec<Token> {
        let mut due = Vec::new();
        for (token, query) in lock(&self.queries).iter_mut() {
            let interval = match query.state {
                State::Running => REPORT_INTERVAL,
                State::Waiting if is_queue_moving => WAITING_REPORT_INTERVAL,
                State::Waiting | State::Stuck => continue,
            };
            if query.report_at <= uptime {
                query.report_at = uptime + interval;
                due.push(Token(*token));
            }
        }
        due
    }

    pub(crate) fn count(&self) -> usize {
        lock(&self.queries).len()
    }

    /// Returns the number of queries that have ended for this reason.
    pub(crate) fn interrupted(&self, cause: Interruption) -> u64 {
        self.interrupted[cause as usize].load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_queries_that_make_progress_are_reported() {
        let (queries, [running, waiting]) = (OpenQueries::default(), [Token(1), Token(2)]);
        queries.add(running, 0, u64::MAX);
        queries.add(waiting, 0, u64::MAX);
        queries.begin(running, 0);
        assert_eq!(queries.take_due_reports(REPORT_INTERVAL - 1, true), []);
        assert_eq!(queries.take_due_reports(REPORT_INTERVAL, false), [running]);
        assert_eq!(queries.take_due_reports(REPORT_INTERVAL, true), [waiting]);
        queries.mark_stuck(running);
        assert_eq!(queries.take_due_reports(10 * WAITING_REPORT_INTERVAL, true), [waiting]);
    }
}
