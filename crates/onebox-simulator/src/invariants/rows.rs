//! The invariants about the rows of one tenant in the state of a replica.
//!
//! To add one, write a file with a function `check`, and add the function to [`INVARIANTS`]. The
//! simulation checks some tenants of some states during a run, and all tenants at its end.

mod capabilities_accept_rows;
mod fills_follow_rows;
pub(crate) mod holdings;
mod index_entries_have_rows;
mod living_values_stay;
mod pushed_code_has_stored_tables;
mod repairs_apply_once;
mod workload_accepts_rows;

use onebox_service::{Budget, Schema, Service, TenantId};
use onebox_store::keys::Keys;
use onebox_store::state::View;

use crate::invariants::tenants::Tenant;
use crate::report::tally::Tally;
use crate::report::verdict::Violation;

/// An invariant passes if an injected fault of the disk prevents it from reading the rows.
type Invariant = fn(&TenantRows<'_>) -> Result<(), Violation>;

/// Append a new invariant: an injected read error hits the first invariant that reads the disk.
const INVARIANTS: &[Invariant] = &[
    capabilities_accept_rows::check,
    index_entries_have_rows::check,
    workload_accepts_rows::check,
    pushed_code_has_stored_tables::check,
    repairs_apply_once::check,
    living_values_stay::check,
    fills_follow_rows::check,
];

/// The rows of one tenant in a published state, and the conditions of the run at that moment.
pub(crate) struct TenantRows<'r> {
    /// The state of the whole partition.
    pub(crate) view: &'r View,
    pub(crate) id: TenantId,
    /// The model of the tenant.
    pub(crate) tenant: &'r Tenant,
    pub(crate) schema: &'r Schema,
    /// All keys, including those that the machines have destroyed.
    pub(crate) keys: &'r Keys,
    pub(crate) service: &'r dyn Service,
    /// The tables of the workload's build are not ready, so `service` is the previous one.
    pub(crate) has_previous_layout: bool,
    /// The service is pushed, or its build has a new layout.
    pub(crate) has_fills: bool,
    pub(crate) repairs_have_events: bool,
    pub(crate) query_budget: Budget,
    /// This is the last state of a cluster that has finished its work.
    pub(crate) is_final: bool,
    pub(crate) is_migrating: bool,
    /// Log time has just leapt, so timers may be overdue.
    pub(crate) is_late: bool,
    /// Counts the checks that are omitted.
    pub(crate) tally: &'r Tally,
}

/// Checks all invariants, and returns the first violation.
pub(crate) fn check(rows: &TenantRows<'_>) -> Result<(), Violation> {
    INVARIANTS.iter().try_for_each(|invariant| invariant(rows))
}
