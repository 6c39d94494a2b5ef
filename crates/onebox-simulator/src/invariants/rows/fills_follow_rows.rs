//! The tables and indexes that a fill has completed for a tenant are exactly those of its rows.

use onebox_service::Failure;
use onebox_service::migration::fill::check_complete;
use onebox_service::migration::progress::{PartitionProgress, Phase};

use super::TenantRows;
use crate::report::verdict::Violation;

/// Checks the rows of a tenant, unless an injected fault of the disk prevents it.
pub(super) fn check(checked: &TenantRows<'_>) -> Result<(), Violation> {
    let TenantRows { view, id, service, has_fills: true, is_migrating: true, .. } = *checked else {
        return Ok(());
    };
    let Ok(partition) = PartitionProgress::read(view) else { return Ok(()) };
    let (Some(fill), Ok(Some(tenant))) = (partition.running_fill(), partition.of_tenant(view, id))
    else {
        return Ok(());
    };
    if tenant.phase() != Phase::Ready || tenant.problem.is_some() {
        return Ok(());
    }
    match check_complete(service, view, (fill, id)) {
        Err(Failure::Bug(what)) => Err(("fills follow the rows", format!("in {id}, {what}"))),
        Ok(()) | Err(Failure::Fault(_) | Failure::Refused(_)) => Ok(()),
    }
}
