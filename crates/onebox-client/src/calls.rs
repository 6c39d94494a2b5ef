//! The unacknowledged requests of one session: requests in progress, and requests whose outcome the
//! caller does not know.

use std::collections::{BTreeMap, VecDeque};

use onebox_service::Time;
use onebox_service::attempt::Command;
use onebox_service::buggify::buggify;

use crate::client::{CallId, Outcome};
use crate::{
    ATTEMPT_TIMEOUT_MICROS, RESENDS_PER_TICK_MIN, STATUS_RETAINED_MAX, STATUS_RETENTION_MICROS,
};

/// A request in progress.
#[derive(Debug)]
pub(crate) struct Call {
    /// The call that the request completes. `None` after the deadline of the call, and for requests
    /// that the client sends without a call, to keep its session open.
    pub(crate) id: Option<CallId>,
    /// The command to send. `None` after the deadline, when the client sends no further attempt.
    pub(crate) command: Option<Command>,
    /// The uptime at which the caller stops waiting.
    pub(crate) deadline: u64,
    /// The log time after which replicas reject the request.
    pub(crate) not_after: Time,
    /// The uptime at which the last attempt was sent.
    pub(crate) sent_at: u64,
    /// The uptime of the next attempt. `None` while the client waits for a reply.
    pub(crate) retry_at: Option<u64>,
    /// The failed attempts that lengthen the delay of the next retry.
    pub(crate) failures: u32,
    /// True if an earlier attempt may have taken effect.
    pub(crate) is_ambiguous: bool,
    /// The outcome to return once the request is withdrawn.
    pub(crate) outcome: Option<Outcome>,
}

impl Call {
    /// Returns true if the request has an idempotency key.
    pub(crate) fn has_key(&self) -> bool {
        matches!(&self.command, Some(Command::Call { key: Some(_), .. }))
    }
}

/// The unacknowledged requests of one session, by sequence number.
#[derive(Debug, Default)]
pub(crate) struct Calls {
    /// All requests from the oldest in progress to `last_sequence`. Completed requests are `None`.
    in_progress: VecDeque<Option<Box<Call>>>,
    /// The number of requests in progress.
    count: usize,
    /// Requests with an unknown outcome, and the uptime until which they stay unacknowledged.
    retained: BTreeMap<u64, u64>,
    last_sequence: u64,
    /// The sequence number of the last request that a replica has answered, and the uptime then.
    last_answer: (u64, u64),
    /// The answers since the last tick.
    answers: usize,
}

impl Calls {
    /// Adds a request. Returns its sequence number.
    pub(crate) fn add(&mut self, call: Call) -> u64 {
        self.last_sequence += 1;
        self.count += 1;
        self.in_progress.push_back(Some(Box::new(call)));
        self.last_sequence
    }

    pub(crate) fn get_mut(&mut self, sequence: u64) -> Option<&mut Call> {
        self.slot(sequence)?.as_deref_mut()
    }

    pub(crate) fn remove(&mut self, sequence: u64) -> Option<Call> {
        let call = self.slot(sequence)?.take()?;
        self.count -= 1;
        while self.in_progress.front().is_some_and(Option::is_none) {
            self.in_progress.pop_front();
        }
        Some(*call)
    }

    /// The sequence number of the oldest request in progress, or else that of the next request.
    fn first_sequence(&self) -> u64 {
        self.last_sequence + 1 - self.in_progress.len() as u64
    }

    fn slot(&mut self, sequence: u64) -> Option<&mut Option<Box<Call>>> {
        let index = sequence.checked_sub(self.first_sequence())?;
        self.in_progress.get_mut(usize::try_from(index).ok()?)
    }

    fn sequences_where(&self, holds: impl Fn(&Call) -> bool) -> Vec<u64> {
        let calls = (self.first_sequence()..).zip(&self.in_progress);
        calls.filter_map(|(sequence, call)| holds(call.as_ref()?).then_some(sequence)).collect()
    }

    /// Keeps a request unacknowledged, so that the replicas keep its response.
    pub(crate) fn retain_status(&mut self, sequence: u64, now: u64) {
        if self.retained.len() >= STATUS_RETAINED_MAX {
            self.retained.pop_first();
        }
        self.retained.insert(sequence, now.saturating_add(STATUS_RETENTION_MICROS));
    }

    pub(crate) fn expire_retained(&mut self, now: u64) {
        self.retained.retain(|_, until| *until > now);
    }

    pub(crate) fn clear_retained(&mut self) {
        self.retained.clear();
    }

    /// The lowest unacknowledged sequence number. Replicas may delete the stored responses to all
    /// requests with lower numbers.
    pub(crate) fn acknowledged_below(&self) -> u64 {
        let first = self.first_sequence();
        self.retained.keys().next().map_or(first, |retained| first.min(*retained))
    }

    /// The distance between the oldest unacknowledged request and the newest.
    pub(crate) fn window(&self) -> u64 {
        self.last_sequence + 1 - self.acknowledged_below()
    }

    pub(crate) fn len(&self) -> usize {
        self.count
    }

    /// Records that a replica has executed or refused a request.
    pub(crate) fn count_answer(&mut self, sequence: u64, now: u64) {
        self.last_answer = (sequence, now);
        self.answers += 1;
    }

    /// Schedules a retry of each attempt whose reply is overdue. The attempt may have taken effect.
    pub(crate) fn time_out_attempts(&mut self, now: u64) {
        let (answered, answered_at) = self.last_answer;
        for (sequence, call) in (self.first_sequence()..).zip(&mut self.in_progress) {
            let Some(call) = call else { continue };
            // While the leader answers earlier requests, this one is probably in its queue.
            let since =
                if answered < sequence { call.sent_at.max(answered_at) } else { call.sent_at };
            let is_overdue = since.saturating_add(ATTEMPT_TIMEOUT_MICROS) <= now
                || buggify("an attempt is repeated early", 64);
            if call.command.is_some() && call.retry_at.is_none() && is_overdue {
                call.is_ambiguous = true;
                call.retry_at = Some(now);
            }
        }
    }

    /// Makes all scheduled retries due now and resets their backoff.
    pub(crate) fn retry_now(&mut self, now: u64) {
        for call in self.in_progress.iter_mut().flatten().filter(|call| call.retry_at.is_some()) {
            (call.retry_at, call.failures) = (Some(now), 0);
        }
    }

    /// The requests to send again now, in order. Above the budget, the most overdue ones go first.
    pub(crate) fn due_retries(&mut self, now: u64) -> Vec<u64> {
        let budget = RESENDS_PER_TICK_MIN + 2 * std::mem::take(&mut self.answers);
        let mut due = self.sequences_where(|call| call.retry_at.is_some_and(|at| at <= now));
        if due.len() > budget {
            due.sort_by_cached_key(|sequence| {
                self.get_mut(*sequence).and_then(|call| call.retry_at)
            });
            due.truncate(budget);
            due.sort_unstable();
        }
        due
    }

    /// The requests whose callers stop waiting now.
    pub(crate) fn past_deadline(&self, now: u64) -> Vec<u64> {
        self.sequences_where(|call| call.deadline <= now && call.id.is_some())
    }

    /// Removes all requests in progress and returns them in order.
    pub(crate) fn drain(&mut self) -> Vec<(u64, Call)> {
        self.count = 0;
        let calls = (self.first_sequence()..).zip(std::mem::take(&mut self.in_progress));
        calls.filter_map(|(sequence, call)| Some((sequence, *call?))).collect()
    }
}
