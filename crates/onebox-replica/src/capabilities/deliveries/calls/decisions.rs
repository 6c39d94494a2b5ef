//! Executes the decisions of operators about parked calls.
//!
//! Invariant: a decision concerns only a parked call, so no attempt of that call is under way.

use onebox_service::delivery::{BATCH_MAX, DeliveryResponse};
use onebox_service::delivery_rows::{DeliveryRow, activate};
use onebox_service::message::Receipt;
use onebox_service::outside_call::{
    CallAction, CallDecision, CallQueue, CallResult, CallResults, DueCall, EndpointCalled,
    refusal_of_status,
};
use onebox_service::{
    Code, Fault, Format, Keyspace, KeyspaceMut, Refusal, Service, TenantId, format,
};

use super::{store_results, unknown_outcome};
use crate::capabilities::deliveries::Scope;
use crate::capabilities::deliveries::replies::Replies;
use crate::capabilities::seam::{CommandError, refuse};

/// Returns the parked calls to an endpoint, from a number on.
pub(super) fn parked(
    space: &dyn Keyspace,
    (tenant, endpoint): (TenantId, &str),
    first: u64,
    limit: usize,
) -> Result<Vec<DueCall>, Fault> {
    let [from, to] = [first, u64::MAX].map(|number| (endpoint, DueCall::PARKED, number));
    DueCall::range(space, tenant, (&from, &to), limit)
}

pub(crate) fn execute(
    space: &mut dyn KeyspaceMut,
    scope @ Scope { tenant, name, now, .. }: Scope<'_>,
    (service, replies): (&dyn Service, &mut Replies),
    decision: CallDecision,
) -> Result<DeliveryResponse, CommandError> {
    let (number, action) = (decision.number, decision.action());
    let mut rows = parked(space, (tenant, name), number, if number == 0 { BATCH_MAX } else { 1 })?;
    rows.retain(|row| number == 0 || row.number == number);
    if rows.is_empty() && number > 0 {
        let message = format!("no call {number} to {name:?} is parked; see `outside-calls`");
        return refuse(Code::NotFound, message);
    }
    if rows.is_empty() && CallQueue::get(space, tenant, &name)?.is_none() {
        let message = format!("the tenant has never called {name:?}; see `outside-calls`");
        return refuse(Code::NotFound, message);
    }
    if action == CallAction::Complete && number == 0 {
        return refuse(Code::InvalidArgument, "each call has its own response; name one call");
    }
    if action == CallAction::Retry {
        let required = format::active(space)?.require(Format::V7, "a retry of a parked call");
        required.or_else(|message| refuse(Code::FailedPrecondition, message))?;
    }
    let (mut decided_calls, mut results, mut returns) = (Vec::new(), Vec::new(), String::new());
    for row in rows {
        let call = EndpointCalled::get(space, tenant, &(name, row.number))?.unwrap_or_default();
        // The provider may know such a key from the call of another row. A new key would repeat a
        // call that the provider has executed, so only a decision about the single call draws one.
        let shifted = call.cause.filter(|it| it.is_uncertain && action == CallAction::Retry);
        if shifted.is_some() && number == 0 {
            continue;
        }
        decided_calls.push(row.number);
        returns.clone_from(&call.http.returns);
        let receipt = match action {
            CallAction::Inspect => continue,
            CallAction::Retry => {
                DueCall::delete(space, tenant, &row.key())?;
                let (due, stored_at) = (now.0, now.0);
                let row =
                    DueCall { due, stored_at, failures: 0, deadline: 0, is_released: true, ..row };
                row.put(space, tenant, &row.key())?;
                if let Some(shifted) = shifted {
                    let mut cause = shifted.child(&[b"released", &now.0.to_le_bytes()]);
                    cause.is_uncertain = false;
                    let (key, cause) = (cause.idempotency_key(), Some(cause));
                    EndpointCalled { key, cause, ..call }.put(
                        space,
                        tenant,
                        &(name, row.number),
                    )?;
                }
                // The dispatcher finds new calls by this write.
                activate::<CallQueue>(space, tenant, name)?;
                continue;
            }
            CallAction::Complete => Receipt::of(0, Ok(decision.response.clone())),
            // Code may parse the reason of such a refusal.
            CallAction::Refuse if let Ok(status @ 1..) = decision.status.try_into() => Receipt {
                refusal: refusal_of_status(status),
                reason: "{}".into(),
                ..Receipt::default()
            },
            CallAction::Refuse => {
                let reason = "an operator has found that the call has had no effect";
                Receipt::of(0, Err(Refusal::platform(Code::Aborted, reason)))
            }
            CallAction::GiveUp => unknown_outcome(&call, "an operator has given it up"),
        };
        let DueCall { number, due, .. } = row;
        let receipt = Some(receipt);
        results.push(CallResult { number, due, key: call.key, receipt, ..CallResult::default() });
    }
    store_results(space, scope, (service, replies), CallResults { results })?;
    Ok(DeliveryResponse { decided_calls, returns, ..DeliveryResponse::default() })
}
