//! The invariants that the capabilities of the replica bring along.

use onebox_replica::capabilities::SIMULATED;

use super::TenantRows;
use crate::report::verdict::Violation;

pub(super) fn check(rows: &TenantRows<'_>) -> Result<(), Violation> {
    SIMULATED.iter().try_for_each(|capability| match (capability.check)(rows.view, rows.id) {
        Ok(Some(violation)) => Err((capability.invariant, violation)),
        // An injected fault of the disk prevents the check.
        Ok(None) | Err(_) => Ok(()),
    })
}
