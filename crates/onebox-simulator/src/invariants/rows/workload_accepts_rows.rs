//! The rows of a tenant pass the checks of its workload.

use onebox_service::execute::{self, Context};
use onebox_service::{Budget, Failure, Reader, TenantId};
use onebox_store::state::View;

use crate::invariants::tenants::Tenant;
use crate::report::verdict::Violation;

pub(crate) fn check_tenant(
    view: &View,
    (id, tenant): (TenantId, &Tenant),
    budget: Budget,
) -> Result<(), Violation> {
    let budget =
        Budget { rows_read_max: u32::MAX, scan_steps_max: u32::MAX, bytes_max: u32::MAX, ..budget };
    let (now, caller) = (view.position().time, &onebox_service::ANONYMOUS);
    let context = Context { tenant: id, now, seed: 0, budget, caller };
    let check = |reader: &Reader<'_>| tenant.workload.check_state(reader);
    let checked = match execute::with_reader(&*tenant.workload.service(), view, &context, check) {
        Ok(checked) => checked,
        Err(Failure::Fault(_)) => Ok(()),
        Err(Failure::Bug(message)) => Err(message),
        Err(Failure::Refused(refusal)) => Err(refusal.message),
    };
    checked.map_err(|message| ("the workload's checks", format!("{}: {message}", tenant.name)))
}
