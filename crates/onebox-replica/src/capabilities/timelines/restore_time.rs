//! Stores the log time of the last restore, recovery or promotion.

use onebox_service::restore_time::{of, read};
use onebox_service::row_numbers::RESTORED_AT;
use onebox_service::{Fault, Format, KeyspaceMut, TenantId, Time, format};

use crate::log::rows;

/// Stores the time for all tenants of the partition.
pub(crate) fn record(space: &mut dyn KeyspaceMut, now: Time) -> Result<(), Fault> {
    if format::active(space)? < Format::V5 {
        return Ok(());
    }
    write(space, TenantId::PLATFORM, now)
}

/// Copies the time to a tenant before its move, because the destination may have none.
pub(crate) fn attach(space: &mut dyn KeyspaceMut, tenant: TenantId) -> Result<(), Fault> {
    match of(space, tenant)? {
        Some(time) if !crate::is_removed(space, tenant)? => write(space, tenant, time),
        Some(_) | None => Ok(()),
    }
}

/// Follows a reset of log time, after which new work would otherwise count as old.
pub(super) fn reset(space: &mut dyn KeyspaceMut, tenant: TenantId, now: Time) -> Result<(), Fault> {
    if read(space, tenant)? > Some(now) { write(space, tenant, now) } else { Ok(()) }
}

fn write(space: &mut dyn KeyspaceMut, tenant: TenantId, time: Time) -> Result<(), Fault> {
    rows::put(space, tenant, RESTORED_AT, &(), &time.0.to_be_bytes())
}
