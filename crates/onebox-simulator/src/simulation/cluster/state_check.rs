//! Selects the tenants of a published state whose rows are checked.

use onebox_service::migration::progress::{PartitionProgress, Stage};
use onebox_service::pushed::active_schema;
use onebox_store::state::View;

use crate::invariants::rows::{self, TenantRows};
use crate::register::repairs;
use crate::report::verdict::Violation;
use crate::simulation::Simulation;

/// The tenants that the check of a state during a run selects, on average.
const SAMPLED_TENANTS: u64 = 4;

impl Simulation {
    /// Checks some tenants of a published state, or all of them.
    pub(crate) fn check_state(
        &mut self,
        partition: usize,
        view: &View,
        is_complete: bool,
    ) -> Result<(), Violation> {
        let checker = &self.partitions[partition].checker;
        // An injected fault of the disk can prevent the read.
        let Ok(previous) = self.previous_build_for(view) else { return Ok(()) };
        let service = &**previous.as_ref().unwrap_or(&self.service);
        let Ok(schema) = active_schema(service, view) else { return Ok(()) };
        let one_in = if is_complete { 1 } else { 1 + checker.ids.len() as u64 / SAMPLED_TENANTS };
        let is_late = !is_complete && checker.is_after_leap(view.position().time);
        let is_final = is_complete && self.unfinished.is_none();
        let is_migrating = !PartitionProgress::read(view).is_ok_and(|it| it.stage() == Stage::Idle);
        for (id, tenant) in checker.ids.iter().map(|(id, tenant)| (*id, &self.tenants.all[*tenant]))
        {
            if tenant.is_doomed || !self.random.one_in(one_in) {
                continue;
            }
            let found = onebox_replica::tenant(view, &tenant.name);
            if found != Ok(Some(id)) {
                if is_final && tenant.history.served == Some((partition, id)) && found.is_ok() {
                    return Err(("tenants stay", format!("{} has the id {found:?}", tenant.name)));
                }
                continue;
            }
            rows::check(&TenantRows {
                view,
                id,
                tenant,
                schema,
                keys: &checker.keys,
                service,
                has_previous_layout: previous.is_some(),
                has_fills: self.service.pushed().is_some() || self.deploying.is_some(),
                repairs_have_events: repairs::have_events(&self.options, self.service.schema()),
                query_budget: self.plan.limits.query_budget,
                is_final,
                is_migrating,
                is_late,
                tally: &self.tally,
            })?;
        }
        Ok(())
    }
}
