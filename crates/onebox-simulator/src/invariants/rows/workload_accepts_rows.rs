//! The rows of a tenant pass the checks of its workload.

use onebox_service::execute::{self, Context};
use onebox_service::{Budget, Failure, Reader};

use super::TenantRows;
use crate::report::verdict::Violation;

pub(super) fn check(rows: &TenantRows<'_>) -> Result<(), Violation> {
    let TenantRows { view, id, tenant, query_budget: budget, is_late, tally, .. } = *rows;
    if is_late {
        tally.skip("the workload's check of a state", "log time has just leapt");
        return Ok(());
    }
    if rows.has_previous_layout {
        tally.skip("the workload's check of a state", "the tables of its build are not ready");
        return Ok(());
    }
    let budget =
        Budget { rows_read_max: u32::MAX, scan_steps_max: u32::MAX, bytes_max: u32::MAX, ..budget };
    let (now, caller) = (view.position().time, &onebox_service::ANONYMOUS);
    let context = Context {
        tenant: id,
        now,
        seed: 0,
        budget,
        caller,
        trigger: onebox_service::Trigger::None,
    };
    let check = |reader: &Reader<'_>| {
        tenant.workload.check_state(reader)?;
        let is_settled = rows.is_final && !tenant.provider.has_given_up;
        if is_settled { tenant.workload.check_end(reader) } else { Ok(()) }
    };
    let checked = match execute::with_reader(&*tenant.workload.service(), view, &context, check) {
        Ok(checked) => checked,
        Err(Failure::Fault(_)) => Ok(()),
        Err(Failure::Bug(message)) => Err(message),
        Err(Failure::Refused(refusal)) => Err(refusal.message),
    };
    checked.map_err(|message| ("the workload's checks", format!("{}: {message}", tenant.name)))
}
