//! Repairs in the simulator: the operator repeats a few names, and sends outdated previews.
//!
//! These repairs have no events, because the model of a workload follows only its own requests.
//! The simulator adds events for its register workload.

use std::collections::BTreeSet;

use onebox_service::repair::Effects;
use onebox_service::{Fault, Keyspace, TenantId};

use super::{RecordRepair, Repair, list};
use crate::capabilities::PartitionCommand;
use crate::capabilities::simulated::{Draw, Simulated};

pub(crate) const SIMULATED: Simulated = Simulated {
    name: "repairs",
    command,
    invariant: "a repair takes effect once, and only as previewed",
    check,
};

const OUTDATED: &str = "outdated";

fn command(tenant: &str, draw: Draw<'_>) -> PartitionCommand {
    let name = [OUTDATED, "first", "second"][draw(3) as usize].to_owned();
    let shown = Effects { rows: Vec::new(), new_id: (name == OUTDATED).then_some(1) };
    PartitionCommand::RecordRepair(Box::new(RecordRepair {
        tenant: tenant.to_owned(),
        repair: Repair { name, reason: "a test".into(), ..Repair::default() },
        expected: shown.expectation(&shown).expect("the effects are equal"),
        ..RecordRepair::default()
    }))
}

fn check(space: &dyn Keyspace, tenant: TenantId) -> Result<Option<String>, Fault> {
    let repairs = list(space, tenant, u64::MAX, usize::MAX)?;
    let names = BTreeSet::from_iter(repairs.iter().map(|it| &it.name[..]));
    let is_wrong = names.len() < repairs.len() || names.contains(OUTDATED);
    Ok(is_wrong.then(|| format!("{tenant} has the repairs {repairs:?}")))
}
