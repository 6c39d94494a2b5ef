//! The active module of a pushed service has each table and index that has rows. No rollback
//! leaves data behind. The same holds for a Rust build outside of a deployment.

use std::ops::ControlFlow;

use onebox_service::Keyspace;
use onebox_service::keyspace::{self, KeyParts, PLATFORM_TABLE};
use onebox_service::migration::SCRATCH_TABLES;
use onebox_service::migration::fill::Fill;
use onebox_service::migration::progress::{PartitionProgress, Stage};

use super::TenantRows;
use crate::report::verdict::Violation;

/// Checks the rows of a tenant, unless an injected fault of the disk prevents it.
pub(super) fn check(checked: &TenantRows<'_>) -> Result<(), Violation> {
    let TenantRows { view, id, schema, has_fills: true, .. } = *checked else { return Ok(()) };
    let [from, to] = [0, u32::MAX].map(|table| keyspace::key(id, table, 0, &()));
    let Ok(migration) = PartitionProgress::read(view) else { return Ok(()) };
    if migration.fill.as_ref().is_some_and(|fill| fill.deployment.is_some()) {
        return Ok(());
    }
    let awaits_wipe = |table: u32| {
        (migration.stage() == Stage::Finished && migration.old_tables.contains(&table))
            || migration.dropped.iter().any(|it| it.id == table.min(SCRATCH_TABLES))
    };
    let mut result = Ok(());
    let _ = view.scan(&from, &to, &mut |key, _| {
        let KeyParts { table, index, .. } = keyspace::split(key).expect("the key has a table");
        if awaits_wipe(table) || (table >= SCRATCH_TABLES && migration.stage() != Stage::Idle) {
            return ControlFlow::Continue(());
        }
        let is_of_fill = |fill: &Fill| match migration.stage() {
            Stage::Finished => fill.leftovers.iter().any(|it| it.has(table, index)),
            Stage::Idle | Stage::Running | Stage::Cancelling => fill.owns(table, index),
        };
        if migration.fill.as_ref().is_some_and(is_of_fill) {
            return ControlFlow::Continue(());
        }
        let known = schema.tables.iter().find(|it| it.id == table);
        if table == PLATFORM_TABLE || known.is_some_and(|it| index as usize <= it.indexes.len()) {
            return ControlFlow::Continue(());
        }
        let message = format!("{id} has rows in index {index} of table {table}");
        result = Err(("pushed code has the stored tables", message));
        ControlFlow::Break(())
    });
    result
}
