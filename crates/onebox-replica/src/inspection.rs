//! Finds the webhooks that need an operator, in any view.

use std::ops::ControlFlow;

use onebox_service::delivery::Subscription;
use onebox_service::delivery_rows::{ACTIVE, DeliveryRow};
use onebox_service::keyspace::end_of_prefix;
use onebox_service::{Fault, Keyspace, TenantId};

use crate::{requests, rows};

/// Searches `limit` active webhooks. Returns each one that fails or has parked events, with the
/// name of its tenant.
///
/// # Errors
/// The fault of reading a row.
pub fn failing_webhooks(
    space: &dyn Keyspace,
    limit: usize,
) -> Result<Vec<(String, Subscription)>, Fault> {
    let head = rows::key(TenantId::PLATFORM, ACTIVE, &Subscription::INDEX);
    let mut active: Vec<(u64, String)> = Vec::new();
    space.scan(&head, &end_of_prefix(head.clone()), &mut |key, _| {
        active.push(rows::unpack(&key[head.len()..]));
        if active.len() < limit { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    let mut failing = Vec::new();
    for (tenant, name) in active {
        let row = Subscription::get(space, TenantId(tenant), &name)?;
        let row = row.filter(|row| !row.error.is_empty() || row.parked > 0);
        failing.extend(row.map(|row| (TenantId(tenant), row)));
    }
    failing.into_iter().map(|(id, row)| Ok((requests::tenant_name(space, id)?, row))).collect()
}
