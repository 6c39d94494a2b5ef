//! Finds the due calls of one tenant and endpoint, and collects their results for the log.
//!
//! Invariant: each row before `from` has had its attempt. No entry writes a row that is due before
//! the entry's time, so `from` never passes the time of the view. A search from the first key would
//! visit all deleted rows of the memtable.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::ControlFlow;

use onebox_service::delivery::{BATCH_BYTES, BATCH_MAX};
use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::keyspace::end_of_prefix;
use onebox_service::mutant::mutant;
use onebox_service::outside_call::{CallQueue, CallResult, CallResults, DueCall, EndpointCalled};
use onebox_service::personal::{CallErased, CallValues, Opener};
use onebox_service::{Fault, Keyspace, Sealed, TenantId};
use prost::Message;

use super::Poll;
use super::answer::Attempt;
use crate::capabilities::deliveries::dispatcher::{Backoff, Completion, RETRY_FIRST};
use crate::capabilities::deliveries::repetition::Terms;
use crate::limits::SECOND;
use crate::log::rows;

/// The results of one tenant that wait for the log. No attempt begins beyond this number.
const RESULTS_MAX: usize = 2 * BATCH_MAX;
/// The claims of one tenant that wait for the log. A failover ends these calls without an attempt.
const CLAIMS_MAX: usize = 64;
/// Microseconds between two commands that store only failures. This bounds the rate of attempts
/// while an endpoint is down.
const FAILURES_INTERVAL: u64 = RETRY_FIRST;
/// Microseconds after which an idle queue ends, or searches from its first key.
const REVIEW_INTERVAL: u64 = 10 * SECOND;

/// The time and the number of a [`DueCall`].
type Position = (u64, u64);

#[derive(Default)]
pub(super) struct Queue {
    from: Position,
    /// The rows from `from` on that have had their attempt.
    taken: BTreeSet<Position>,
    /// The attempts in progress, by turn.
    attempts: BTreeMap<u64, Attempt>,
    last_turn: u64,
    results: Vec<CallResult>,
    /// The claims that the log has granted, and whose attempts have not begun.
    granted: VecDeque<Position>,
    /// The number of results in the command that is in progress.
    storing: usize,
    stored_at: u64,
    backoff: Backoff,
    review_at: u64,
}

pub(super) enum Next {
    Send {
        call: Box<EndpointCalled>,
        micros_left: u64,
    },
    /// A call has ended with its deadline, or needs a claim.
    Store,
    /// No call can begin for so many microseconds, unless an entry or a completion changes that.
    After(u64),
}

impl Queue {
    pub(super) fn rank(&self) -> (usize, u64) {
        (self.attempts.len(), self.last_turn)
    }

    pub(super) fn has_action(&self) -> bool {
        !self.attempts.is_empty() || self.storing > 0
    }

    pub(super) fn unstored(&self) -> usize {
        self.results.len()
    }

    /// Decides from time to time whether a queue without actions ends. Otherwise forgets its
    /// position, because a reset of log time breaks the invariant.
    pub(super) fn review(
        &mut self,
        poll: Poll<'_>,
        tenant: TenantId,
    ) -> Result<ControlFlow<()>, Fault> {
        if poll.now < self.review_at || !self.results.is_empty() || !self.granted.is_empty() {
            return Ok(ControlFlow::Continue(()));
        }
        let (review_at, last_turn) = (poll.now + REVIEW_INTERVAL, self.last_turn);
        *self = Queue { review_at, last_turn, ..Queue::default() };
        let row = CallQueue::get(poll.state, tenant, &poll.endpoint)?.unwrap_or_default();
        Ok(if row.waiting == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    }

    /// Begins the attempt of the call that is due first.
    pub(super) fn take(
        &mut self,
        poll: Poll<'_>,
        tenant: TenantId,
        turn: u64,
        free_slots: usize,
    ) -> Result<Next, Fault> {
        let log_time = poll.log_time;
        while let Some(&position) = self.granted.front() {
            let rows = read_call(poll, tenant, position)?;
            self.granted.pop_front();
            // Another leader may have ended the call.
            if let Some((row, call)) = rows {
                return self.begin(poll, tenant, (&row, call), turn);
            }
        }
        let found =
            if self.results.len() < RESULTS_MAX { self.search(poll, tenant)? } else { None };
        let Some((due, number)) = found.filter(|(due, _)| *due != DueCall::PARKED) else {
            return Ok(Next::After(u64::MAX));
        };
        let rows = read_call(poll, tenant, (due, number))?;
        let (row, call) = rows.expect("the search has found the row in this view");
        // A row from the future is older than a reset of log time.
        if (row.stored_at..due).contains(&log_time) {
            return Ok(Next::After(due - log_time));
        }
        let deadline =
            || Terms::of((poll.state, tenant), (&row, &call), log_time).map(|it| it.deadline);
        let is_claim = call.http.at_most_once && log_time < deadline()?;
        let claims = || self.results.iter().filter(|result| result.is_claim).count();
        if is_claim && claims() >= free_slots.min(CLAIMS_MAX) {
            return Ok(Next::After(u64::MAX));
        }
        self.taken.insert((due, number));
        if !is_claim {
            return self.begin(poll, tenant, (&row, call), turn);
        }
        self.results.push(CallResult {
            number,
            due,
            key: call.key,
            is_claim,
            ..Default::default()
        });
        Ok(Next::Store)
    }

    fn begin(
        &mut self,
        poll: Poll<'_>,
        tenant: TenantId,
        (row, call): (&DueCall, EndpointCalled<Sealed>),
        turn: u64,
    ) -> Result<Next, Fault> {
        let terms = Terms::of((poll.state, tenant), (row, &call), poll.log_time)?;
        let mut attempt = Attempt::new(row, &call, terms, poll.config.slow_retry_max);
        if let Some(reason) = terms.doubt {
            self.results.push(attempt.park(reason));
            return Ok(Next::Store);
        }
        if poll.log_time >= terms.deadline {
            self.results.push(attempt.expire(&row.error));
            return Ok(Next::Store);
        }
        if mutant("call of a living person withdrawn") && row.failures > 0 {
            self.results.push(attempt.withdraw(CallErased::WhileWaiting));
            return Ok(Next::Store);
        }
        let call = match Opener::with_fields(poll.personal, poll.state, tenant).open_call(call)? {
            Ok(call) => call,
            Err(erased) => {
                self.results.push(attempt.withdraw(erased));
                return Ok(Next::Store);
            }
        };
        attempt.values = CallValues::of(poll.personal, &call);
        self.attempts.insert(turn, attempt);
        self.last_turn = turn;
        Ok(Next::Send { call: Box::new(call), micros_left: terms.deadline - poll.log_time })
    }

    /// Returns the first row that has not had its attempt.
    fn search(&mut self, poll: Poll<'_>, tenant: TenantId) -> Result<Option<Position>, Fault> {
        let head = rows::key(tenant, DueCall::INDEX, &poll.endpoint);
        let from = rows::key(tenant, DueCall::INDEX, &(poll.endpoint, self.from.0, self.from.1));
        let mut found: Option<Position> = None;
        poll.state.scan(&from, &end_of_prefix(head.clone()), &mut |key, _| {
            let position: Position = rows::unpack(&key[head.len()..]);
            if self.taken.contains(&position) {
                return ControlFlow::Continue(());
            }
            found = Some(position);
            ControlFlow::Break(())
        })?;
        let settled = (poll.state.position().time.0, 0);
        self.from = found.map_or(settled, |found| found.min(settled));
        self.taken = self.taken.split_off(&self.from);
        Ok(found)
    }

    pub(super) fn complete_attempt(&mut self, turn: u64, completion: Completion) {
        let attempt = self.attempts.remove(&turn).expect("the host completes each action once");
        self.results.push(attempt.complete(completion));
    }

    /// Returns the uptime from which the next command is due.
    pub(super) fn next_store(&self, Poll { now, config, .. }: Poll<'_>) -> Option<u64> {
        if self.storing > 0 || self.results.is_empty() {
            return None;
        }
        let is_urgent =
            self.results.iter().any(|it| it.receipt.is_some() || it.is_claim || it.parks);
        let due = if is_urgent { now } else { self.stored_at + FAILURES_INTERVAL };
        Some(self.backoff.waits_until(now, config.service_retry_max).unwrap_or(due))
    }

    pub(super) fn begin_store(&mut self, poll: Poll<'_>) -> CallResults {
        let mut bytes = 0;
        let batch = self.results.iter().take(poll.config.batch_max).take_while(|result| {
            let has_room = bytes < BATCH_BYTES;
            bytes += result.encoded_len();
            has_room
        });
        let results = Vec::from_iter(batch.cloned());
        (self.storing, self.stored_at) = (results.len(), poll.now);
        CallResults { results }
    }

    /// Returns the number of stored results. After a failure, the next command repeats them.
    pub(super) fn complete_store(&mut self, now: u64, completion: &Completion) -> usize {
        let count = std::mem::take(&mut self.storing);
        let Completion::Executed(response) = completion else {
            self.backoff.fail(now);
            return 0;
        };
        self.backoff = Backoff::default();
        let is_granted =
            |it: &CallResult| it.is_claim && response.claimed_calls.contains(&it.number);
        let granted = self.results.drain(..count).filter(is_granted);
        self.granted.extend(granted.map(|claim| (claim.due, claim.number)));
        count
    }
}

fn read_call(
    Poll { state, endpoint, .. }: Poll<'_>,
    tenant: TenantId,
    (due, number): Position,
) -> Result<Option<(DueCall, EndpointCalled<Sealed>)>, Fault> {
    let row = DueCall::get(state, tenant, &(endpoint, due, number))?;
    Ok(row.zip(EndpointCalled::get(state, tenant, &(endpoint, number))?))
}
