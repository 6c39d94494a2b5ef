//! Stores the results of outside calls, and lists the waiting calls.
//!
//! Invariant: the entry that removes a call also sends its reply. A
//! further result finds no call, so there is exactly one reply.

mod claims;

use onebox_service::delivery::DeliveryResponse;
use onebox_service::delivery_rows::{DeliveryRow, deactivate};
use onebox_service::message::{MessageSent, Receipt};
use onebox_service::mutant::mutant;
use onebox_service::outside_call::{CallQueue, CallResult, CallResults, DueCall, EndpointCalled};
use onebox_service::{Code, KeyspaceMut, Service};
use prost::Message;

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
    /// The calls of each endpoint that are due first.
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
    /// The log time of the deadline.
    #[prost(uint64, tag = "4")]
    pub deadline: u64,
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
            let all = (&(endpoint, 0_u64), &(endpoint, u64::MAX));
            for next in DueCall::range(state, tenant, all, LISTED_CALLS_MAX)? {
                let call = EndpointCalled::get(state, tenant, &(endpoint, next.number))?;
                let EndpointCalled { request, key, deadline, .. } = call.unwrap_or_default();
                calls.push(ListedCall { next, request: request.name().to_owned(), key, deadline });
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
        let EndpointCalled { request, reply, http, .. } = call;
        let sent = MessageSent { request, reply: Some(reply), ..MessageSent::default() };
        let reply =
            replies.reply_to(space, (service, tenant), (sent, Some(&http.returns)), receipt)?;
        replies.send(space, scope, reply.expect("a call has a reply"), origin)
    };
    let mut claimed_calls = Vec::new();
    for CallResult { number, due, key, receipt, error, delay, is_claim } in results {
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
        let receipt = if is_claim { claims::refusal(space, scope, &call, &row)? } else { receipt };
        if is_claim && receipt.is_none() {
            let row = DueCall { is_claimed: true, ..row };
            row.put(space, tenant, &row.key())?;
            claimed_calls.push(number);
            continue;
        }
        DueCall::delete(space, tenant, &row.key())?;
        let is_outdated = receipt.as_ref().is_some_and(|it| {
            it.refusal.is_empty()
                && !call.http.at_most_once
                && now.0.saturating_add(delay) < call.deadline
                && !active.can_read_result(call.request.name(), &it.response)
        });
        let error = if is_outdated { OUTDATED_RESULT } else { &error };
        let Some(receipt) = receipt.filter(|_| !is_outdated) else {
            let next = now.0.saturating_add(delay).min(call.deadline).max(now.0);
            // The time identifies the attempt, so it must change.
            let (due, failures) = (next + u64::from(next == due), row.failures.saturating_add(1));
            let row = DueCall {
                due,
                failures,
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
