//! Stores the results of outside calls, and lists the waiting calls.
//!
//! Invariant: the entry that removes a call also sends its reply. A
//! further result finds no call, so there is exactly one reply.

mod claims;
pub(crate) mod decisions;

use onebox_service::delivery::DeliveryResponse;
use onebox_service::delivery_rows::{DeliveryRow, deactivate};
use onebox_service::message::{MessageSent, Receipt};
use onebox_service::mutant::mutant;
use onebox_service::outside_call::{CallQueue, CallResult, CallResults, DueCall, EndpointCalled};
use onebox_service::{Code, Format, KeyspaceMut, Sealed, Service, format};
use prost::Message;

use self::claims::Claim;
use super::replies::Replies;
use super::{Scope, shortened};
use crate::capabilities::seam::{
    AfterFault, Command, CommandError, LeaderContext, Policy, Response, Room, RunsOn, find_tenant,
};

/// Calls of each endpoint that the command `outside-calls` lists.
pub const LISTED_CALLS_MAX: usize = 100;

const OUTDATED_RESULT: &str = "the call has succeeded, but a push has added a field to its result";

/// Queries a [`CallList`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ListCalls {
    /// The name of the tenant.
    #[prost(string, tag = "1")]
    pub tenant: String,
}

/// The outside calls of a tenant.
#[derive(Clone, PartialEq, Message)]
pub struct CallList {
    /// The endpoints that the tenant has called.
    #[prost(message, repeated, tag = "1")]
    pub queues: Vec<CallQueue>,
    /// The first parked calls of each endpoint, and those that are due first.
    #[prost(message, repeated, tag = "2")]
    pub calls: Vec<ListedCall>,
}

/// A waiting call without its content.
#[derive(Clone, PartialEq, Message)]
pub struct ListedCall {
    /// The next attempt.
    #[prost(message, required, tag = "1")]
    pub next: DueCall,
    /// The full name of the request.
    #[prost(string, tag = "2")]
    pub request: String,
    /// The idempotency key.
    #[prost(string, tag = "3")]
    pub key: String,
    /// The log time of the deadline, or 0 if it has not begun.
    #[prost(uint64, tag = "4")]
    pub deadline: u64,
    /// The clear request as the endpoint receives it, if the call is parked and has no personal values.
    #[prost(string, tag = "5")]
    pub content: String,
}

impl Command for ListCalls {
    fn policy(&self) -> Policy {
        Policy {
            runs_on: RunsOn::Leader,
            is_refused_if_fenced: false,
            needs_disk_space: false,
            needs_room: Room::ForResponse,
            after_fault: AfterFault::Retry,
        }
    }

    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        let state = &leader.entry().writer.state;
        let tenant = find_tenant(state, &self.tenant)?;
        // The schema bounds the number of endpoints.
        let (queues, mut calls) = (CallQueue::all(state, tenant, usize::MAX)?, Vec::new());
        for CallQueue { endpoint, .. } in &queues {
            let due = (&(endpoint, 0_u64), &(endpoint, DueCall::PARKED));
            let mut rows = decisions::parked(state, (tenant, endpoint), 0, LISTED_CALLS_MAX)?;
            rows.extend(DueCall::range(state, tenant, due, LISTED_CALLS_MAX)?);
            for next in rows {
                let call = EndpointCalled::get(state, tenant, &(endpoint, next.number))?;
                let EndpointCalled { request, key, http, deadline, cause, .. } =
                    call.unwrap_or_default();
                let content = match next.is_parked() && !http.path.is_empty() {
                    true => {
                        shortened(format!("{} {} {}", http.verb, http.path, http.body).trim_end())
                    }
                    false => String::new(),
                };
                let deadline =
                    if cause.is_none() && next.deadline == 0 { deadline } else { next.deadline };
                let request = request.name().to_owned();
                calls.push(ListedCall { next, request, key, deadline, content });
            }
        }
        Ok(Response::done(&CallList { queues, calls }))
    }
}

/// Ends calls, schedules their next attempts, or grants claims.
///
/// The check of a push cannot see a result that is on its way to the log. If such a result lacks a
/// field of the new version, another attempt with the same key fetches it again.
pub(crate) fn store_results(
    space: &mut dyn KeyspaceMut,
    scope @ Scope { tenant, name, now, .. }: Scope<'_>,
    (service, replies): (&dyn Service, &mut Replies),
    CallResults { results }: CallResults,
) -> Result<DeliveryResponse, CommandError> {
    let pushed = service.pushed().map(|pushed| pushed.active(space)).transpose()?;
    let (active, service) = (pushed.as_deref().unwrap_or(service), service.schema().name);
    let mut queue = CallQueue::get(space, tenant, &name)?.unwrap_or_default();
    let waited = queue.waiting;
    let reply = |space: &mut dyn KeyspaceMut, replies: &mut Replies, call, receipt: &Receipt| {
        let origin = replies.origin_of(space, tenant, &call, receipt)?;
        let EndpointCalled { request, reply, http, cause, .. } = call;
        let sent = MessageSent { request, reply: Some(reply), cause, ..MessageSent::default() };
        let reply =
            replies.reply_to(space, (service, tenant), (sent, Some(&http.returns)), receipt)?;
        replies.send(space, scope, reply.expect("a call has a reply"), origin)
    };
    let mut claimed_calls = Vec::new();
    for result in results {
        let CallResult { number, due, key, mut receipt, mut error, delay, mut parks, .. } = result;
        // After a restore, another call can have the same number.
        let call = EndpointCalled::get(space, tenant, &(name, number))?;
        let Some(call) = call.filter(|call| call.key == key) else { continue };
        // Without the row, the command is a repetition, or another leader has made this attempt.
        let Some(row) = DueCall::get(space, tenant, &(name, due, number))? else {
            if let Some(receipt) = receipt.filter(|_| mutant("call result delivered twice")) {
                reply(space, replies, call, &receipt)?;
            }
            continue;
        };
        match result.is_claim.then(|| claims::decide(space, scope, &call, &row)).transpose()? {
            None => {}
            Some(Claim::Ends(result)) => receipt = Some(result),
            Some(Claim::Parks(reason)) => (parks, error) = (true, reason.to_owned()),
            Some(Claim::Granted) => {
                let row = DueCall { is_claimed: true, ..row };
                row.put(space, tenant, &row.key())?;
                claimed_calls.push(number);
                continue;
            }
        }
        // A dispatcher of release 0.4.0 sends no deadline.
        let deadline = if result.deadline == 0 { call.deadline } else { result.deadline };
        DueCall::delete(space, tenant, &row.key())?;
        let is_outdated = receipt.as_ref().is_some_and(|it| {
            it.refusal.is_empty()
                && !call.http.at_most_once
                && !row.is_parked()
                && now.0.saturating_add(delay) < deadline
                && !active.can_read_result(call.request.name(), &it.response)
        });
        let error = if is_outdated { OUTDATED_RESULT } else { &error };
        let Some(receipt) = receipt.filter(|_| !is_outdated) else {
            let next = now.0.saturating_add(delay).min(deadline).max(now.0);
            // The time identifies the attempt, so it must change.
            let due = if parks { DueCall::PARKED } else { next + u64::from(next == due) };
            let failures = row.failures.saturating_add(1);
            // Format 6 lacks the field, so the time of the call determines its deadline.
            let deadline = if format::active(space)? >= Format::V7 { deadline } else { 0 };
            let row = DueCall {
                due,
                failures,
                deadline,
                error: shortened(&replies.scrub(space, tenant, &call, error)?),
                stored_at: now.0,
                is_claimed: false,
                ..row
            };
            row.put(space, tenant, &row.key())?;
            continue;
        };
        if !mutant("call result delivered twice") {
            EndpointCalled::delete(space, tenant, &(name, number))?;
        }
        let unknown = [Code::DeadlineExceeded.name(), Code::Unknown.name()];
        queue.unknown += u64::from(unknown.contains(&&receipt.refusal[..]));
        queue.waiting -= 1;
        reply(space, replies, call, &receipt)?;
    }
    if queue.waiting < waited {
        queue.put(space, tenant, &name)?;
        if queue.waiting == 0 {
            deactivate::<CallQueue>(space, tenant, name)?;
        }
    }
    Ok(DeliveryResponse { claimed_calls, ..DeliveryResponse::default() })
}

/// Returns the result of a call that may have taken effect.
fn unknown_outcome(call: &EndpointCalled<Sealed>, cause: &str) -> Receipt {
    let reason = format!("the call {} may have taken effect: {cause}", call.key);
    Receipt { refusal: Code::Unknown.name().to_owned(), reason, ..Receipt::default() }
}
