//! Deletes the rows of the tables that pushes have replaced or dropped, beside any later migration.
//!
//! Invariant: no module and no migration uses the id of a table while the row of the partition lists it
//! as dropped. The leader removes it from that list after a pass over all tenants.

use onebox_service::function::ModuleId;
use onebox_service::migration::SCRATCH_TABLES;
use onebox_service::migration::fill::{DroppedTable, EXPORTABLE_FOR, Fill};
use onebox_service::migration::progress::PartitionProgress;
use onebox_service::migration::step::{Action, KeyRange, Quantum};
use onebox_service::mutant::mutant;
use onebox_service::{Code, Fault, Keyspace, Schema, TenantId, Time};

use super::steps::{is_quiet, take_migration_step};
use crate::capabilities::seam::{CommandError, EntryContext, LeaderContext, refuse};
use crate::is_removed;
use crate::tenants::directory;

/// The tenants without such rows that a step passes.
const VISITS_PER_STEP: usize = 256;

/// A leader's pass over one table. Another leader begins again.
#[derive(Debug, Default)]
pub(crate) struct Wipe {
    table: DroppedTable,
    /// The tenants up to this id have no rows of the table.
    visited: u64,
    /// The key at which the next tenant continues.
    position: Vec<u8>,
    /// The tick from which the next step may run.
    step_at: u64,
    /// The partition had no writes at the last step, so the next one waits for no tick.
    pub(super) hurries: bool,
}

/// Lists the tables that a switch away from a module leaves behind.
pub(super) fn after(fill: &Fill, module: ModuleId, now: Time) -> Vec<DroppedTable> {
    let ids = fill.dropped.iter().copied().chain(fill.replays.then_some(SCRATCH_TABLES));
    let table = |id| {
        let name = fill.exportable.get(&id).cloned().unwrap_or_default();
        let wipe_at = if name.is_empty() { 0 } else { now.0 + EXPORTABLE_FOR };
        DroppedTable { id, dropped_at: now.0, wipe_at, name, module: module.0.to_vec() }
    };
    ids.map(table).collect()
}

/// Refuses a schema, or a replay into the scratch tables, that would meet dropped rows.
pub(super) fn check_unused(
    row: &PartitionProgress,
    schema: &Schema,
    replays: bool,
) -> Result<(), CommandError> {
    match row.dropped.iter().find(|it| it.is_in_the_way(schema, replays)) {
        None => Ok(()),
        Some(DroppedTable { wipe_at: 0, .. }) => refuse(
            Code::FailedPrecondition,
            "the rows of the last push are being deleted; retry later",
        ),
        Some(DroppedTable { id, name, .. }) => refuse(
            Code::FailedPrecondition,
            format!(
                "the rows of the dropped table {name} still have the id {id}; take schema.lock from the \
                 deployed commit, or delete them with `migrate finish --wipe-after 1s`"
            ),
        ),
    }
}

/// Returns the name of a dropped table whose rows a tenant can still export.
pub(crate) fn exportable_rows(
    space: &dyn Keyspace,
    tenant: TenantId,
) -> Result<Option<String>, Fault> {
    let smallest = Quantum { rows_max: 1, bytes_max: 1 };
    for (name, table) in PartitionProgress::read(space)?.exportable_tables() {
        if KeyRange::of_dropped(tenant, table.id).first_step(space, smallest)?.is_some() {
            return Ok(Some(name));
        }
    }
    Ok(None)
}

/// Executes one step, if a table is due. Commits thus pace the deletions.
pub(super) fn step(leader: &mut impl LeaderContext, dropped: &[DroppedTable]) -> Result<(), Fault> {
    let (ticks, uptime) = (leader.ticks(), leader.clock().uptime);
    let wipe = &mut leader.entry().memory.migrations.wipe;
    let is_due = std::mem::take(&mut wipe.hurries) || ticks >= wipe.step_at;
    if dropped.is_empty() || !is_due {
        return Ok(());
    }
    let now = leader.log_time();
    let due = dropped.iter().filter(|it| it.wipe_at <= now.0);
    let Some(table) = due.min_by_key(|it| it.wipe_at) else { return Ok(()) };
    let mut entry = leader.begin_entry()?;
    let mut wipe = std::mem::take(&mut entry.memory.migrations.wipe);
    if wipe.table != *table {
        wipe = Wipe { table: table.clone(), ..Wipe::default() };
    }
    wipe.advance(&mut entry)?;
    let hurries = is_quiet(&mut entry, uptime);
    entry.memory.migrations.wipe = Wipe { step_at: ticks + 1, hurries, ..wipe };
    Ok(())
}

impl Wipe {
    fn advance(&mut self, entry: &mut EntryContext<'_>) -> Result<(), Fault> {
        let limits = entry.writer.limits;
        let bytes_max = limits.index_fill_bytes_max.min(limits.entry_bytes_max as u32);
        let mut rows_max = limits.index_fill_rows_max;
        let mut tenants = directory::ids(&entry.writer.state)?.after(TenantId(self.visited));
        for tenant in tenants.by_ref().take(VISITS_PER_STEP) {
            let KeyRange { from, to } = KeyRange::of_dropped(tenant, self.table.id);
            let rest = KeyRange { from: from.max(self.position.clone()), to: to.clone() };
            if !is_removed(&entry.writer.state, tenant)?
                && !mutant("wipe skips a tenant")
                && let Some(range) =
                    rest.first_step(&entry.writer.state, Quantum { rows_max, bytes_max })?
            {
                self.position.clone_from(&range.to);
                let rows = take_migration_step(entry, tenant, Action::Wipe(range))?;
                rows_max = rows_max.saturating_sub(rows as u32);
                if rows_max == 0 || self.position != to {
                    return Ok(());
                }
            }
            (self.visited, self.position) = (tenant.0, Vec::new());
        }
        if tenants.next().is_none() {
            let mut row = PartitionProgress::read(&entry.writer.state)?;
            row.dropped.retain(|it| *it != self.table);
            take_migration_step(entry, TenantId::PLATFORM, Action::Partition(row))?;
            *self = Wipe::default();
        }
        Ok(())
    }
}
