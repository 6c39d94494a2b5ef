//! The rows of quotas, and the refusals of requests that exceed a quota.
//!
//! Invariant: a quota only decides whether a request enters the log. Applying and replaying an entry
//! never reads a quota.

use std::ops::ControlFlow;

use onebox_service::delivery_rows::{ACTIVE, DeliveryRow};
use onebox_service::keyspace::end_of_prefix;
use onebox_service::message::Outbox;
use onebox_service::outside_call::CallQueue;
use onebox_service::usage::Quota;
use onebox_service::{Code, Fault, Keyspace, Reason, Refusal, TenantId, row_numbers};
use prost::Message;

use crate::log::rows;
use crate::tenants::tenant_rows::TenantRows;

/// Returns the bytes of a tenant that count towards its quota.
///
/// # Errors
/// The fault of reading a row.
pub fn stored_bytes(space: &dyn Keyspace, tenant: TenantId) -> Result<u64, Fault> {
    Ok(TenantRows::default().get(space, tenant)?.map_or(0, |row| row.bytes))
}

/// Returns the tenant's own limits. The limits of the platform's tenant are the default.
pub(crate) fn own(space: &dyn Keyspace, tenant: TenantId) -> Result<Quota, Fault> {
    let row = space.get(&rows::key(tenant, row_numbers::QUOTA, &()))?.unwrap_or_default();
    Ok(Quota::decode(&row[..]).expect("the row of a quota is valid"))
}

/// Returns the highest value that a limit of a quota allows.
pub(crate) fn maximum(limit: Option<u64>) -> u64 {
    limit.filter(|limit| *limit > 0).unwrap_or(u64::MAX)
}

pub(crate) fn rate_exceeded(tenant: &str, max: u64) -> Refusal {
    Reason::RateExceeded.refusal(format!(
        "tenant {tenant:?} exceeds its quota of {max} requests per second; retry later, or raise it \
         with `tenant quota`"
    ))
}

pub(crate) fn bytes_exceeded(tenant: &str, needed: u64, max: u64) -> Refusal {
    let message = format!(
        "tenant {tenant:?} would store {needed} bytes, and its quota is {max}; nothing was \
         changed; delete data, or raise the quota with `tenant quota`"
    );
    Refusal::platform(Code::ResourceExhausted, message)
}

/// Counts the waiting messages and outside calls of a tenant, until they exceed `max`. Also returns
/// the rows read.
pub(crate) fn waiting_messages(
    space: &dyn Keyspace,
    tenant: TenantId,
    max: u64,
) -> Result<(u64, u64), Fault> {
    let head = rows::key(TenantId::PLATFORM, ACTIVE, &(Outbox::INDEX, tenant.0));
    let mut names: Vec<String> = Vec::new();
    space.scan(&head, &end_of_prefix(head.clone()), &mut |key, _| {
        names.push(rows::unpack(&key[head.len()..]));
        if names.len() as u64 > max { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    let queues = CallQueue::all(space, tenant, usize::MAX)?;
    let mut waiting: u64 = queues.iter().map(|queue| queue.waiting).sum();
    for name in &names {
        waiting += Outbox::get(space, tenant, name)?.map_or(0, |outbox| outbox.waiting());
    }
    Ok((waiting, (2 * names.len() + queues.len()) as u64))
}

pub(crate) fn messages_exceeded(tenant: &str, max: u64) -> Refusal {
    let message = format!(
        "tenant {tenant:?} would exceed its quota of {max} waiting messages; nothing was changed; \
         retry later, see `messages` and `outside-calls`, or raise the quota with `tenant quota`"
    );
    Reason::BacklogFull.refusal(message)
}

#[cfg(test)]
mod tests {
    use onebox_service::released_texts;

    #[test]
    fn the_wording_is_that_which_released_nodes_read() {
        for current in [super::rate_exceeded("a", 1), super::messages_exceeded("a", 1)] {
            assert_eq!(released_texts::refusal(current.code, current.message.clone()), current);
        }
    }
}
