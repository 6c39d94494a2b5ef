//! Reads the log time of the last restore, recovery or promotion.
//!
//! Invariant: work of a tenant that began after this time exists in no lost entry. Earlier work may
//! have continued in the original cluster without a trace in this log.

use super::keyspace::{self, PLATFORM_TABLE};
use super::row_numbers::RESTORED_AT;
use crate::{Fault, Keyspace, TenantId, Time};

/// Returns the time that applies to a tenant.
///
/// # Errors
/// A row cannot be read.
pub fn of(space: &dyn Keyspace, tenant: TenantId) -> Result<Option<Time>, Fault> {
    Ok(read(space, TenantId::PLATFORM)?.max(read(space, tenant)?))
}

/// Like [`of`], if the restore has happened since some work `began`.
///
/// # Errors
/// As for [`of`].
pub fn since(
    space: &dyn Keyspace,
    tenant: TenantId,
    began: Time,
    now: Time,
) -> Result<Option<Time>, Fault> {
    // A time in the future is older than a reset of log time.
    Ok(of(space, tenant)?.filter(|at| began <= *at || began > now))
}

/// Returns the time in the tenant's own row.
///
/// # Errors
/// As for [`of`].
///
/// # Panics
/// The row does not have 8 bytes.
pub fn read(space: &dyn Keyspace, tenant: TenantId) -> Result<Option<Time>, Fault> {
    let row = space.get(&keyspace::key(tenant, PLATFORM_TABLE, RESTORED_AT, &()))?;
    let bytes = row.map(|row| row[..].try_into().expect("rows of the platform are valid"));
    Ok(bytes.map(u64::from_be_bytes).map(Time))
}
