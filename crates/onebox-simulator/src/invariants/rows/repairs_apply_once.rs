//! The events of a stored repair have taken effect once. Those of a refused or repeated attempt have
//! taken none.

use super::TenantRows;
use crate::register::repairs;
use crate::report::verdict::Violation;

pub(super) fn check(rows: &TenantRows<'_>) -> Result<(), Violation> {
    if rows.repairs_have_events
        && let Ok(Some(difference)) = repairs::difference(rows.view, rows.id)
    {
        return Err(("the events of a repair take effect once", difference));
    }
    Ok(())
}
