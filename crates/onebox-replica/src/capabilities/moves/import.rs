//! Writes a batch under the tenant's new id, on every replica of the destination.
//!
//! Invariant: after each batch, the indexes of expiry times, due timers and active deliveries match
//! the copied rows. The activation therefore writes the same few rows for a tenant of any size.

use onebox_service::delivery::Subscription;
use onebox_service::delivery_rows::{ACTIVE, DeliveryRow};
use onebox_service::kafka::Consumer;
use onebox_service::message::Outbox;
use onebox_service::outside_call::CallQueue;
use onebox_service::timer::{DUE, TIMER, Timer};
use onebox_service::{Fault, KeyspaceMut, TenantId, row_numbers};

use super::{Batch, decode, platform_index, prefix};
use crate::log::row_changes::RowChange;
use crate::log::rows::{self, IdempotencyRow};
use crate::tenants::tenant_rows::TenantRows;

/// The tenant must have a row, unless the batch is empty.
pub(crate) fn apply(
    space: &mut dyn KeyspaceMut,
    tenants: &mut TenantRows,
    tenant: TenantId,
    batch: &Batch,
) -> Result<(), Fault> {
    let prefix = prefix(tenant);
    for RowChange { key, value } in &batch.rows {
        let whole = [&prefix[..], key].concat();
        if let Some((index, fields)) = platform_index(key) {
            let old = space.get(&whole)?;
            let entry =
                |row: Option<&[u8]>| Some([&index_head(tenant, index, row?)?, fields].concat());
            entry(old.as_deref()).map_or(Ok(()), |entry| space.delete(&entry))?;
            entry(value.as_deref()).map_or(Ok(()), |entry| space.put(&entry, &[]))?;
            if index == row_numbers::KEY {
                let row = tenants.get_mut(space, tenant)?;
                row.idempotency_keys -= u64::from(old.is_some());
                if let Some(new) = value.as_deref().map(IdempotencyRow::decode) {
                    row.idempotency_keys += 1;
                    row.next_key_expiry = row.next_key_expiry.min(new.expires);
                }
            }
        }
        match value {
            Some(value) => space.put(&whole, value)?,
            None => space.delete(&whole)?,
        }
    }
    if batch.last_event > 0 {
        tenants.get_mut(space, tenant)?.last_event = batch.last_event;
    }
    Ok(())
}

/// Returns the beginning of a row's index entry, if it has one. The row's key fields follow.
fn index_head(tenant: TenantId, index: u32, row: &[u8]) -> Option<Vec<u8>> {
    let active = || rows::key(TenantId::PLATFORM, ACTIVE, &(index, tenant.0));
    match index {
        row_numbers::KEY => {
            Some(rows::key(tenant, row_numbers::KEY_EXPIRY, &IdempotencyRow::decode(row).expires.0))
        }
        TIMER => {
            let Timer { due, .. } = decode(row);
            (due > 0).then(|| rows::key(TenantId::PLATFORM, DUE, &(due, tenant.0)))
        }
        Outbox::INDEX => decode::<Outbox>(row).is_active().then(active),
        CallQueue::INDEX => {
            let CallQueue { waiting, .. } = decode(row);
            (waiting > 0).then(active)
        }
        Consumer::INDEX => {
            let Consumer { is_paused, .. } = decode(row);
            (!is_paused).then(active)
        }
        Subscription::INDEX => {
            let Subscription { url, is_paused, .. } = decode(row);
            (!url.is_empty() && !is_paused).then(active)
        }
        _ => None,
    }
}
