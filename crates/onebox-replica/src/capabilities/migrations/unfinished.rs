//! Checks a push or a rollback against the [migration](onebox_service::migration::unfinished) that an
//! earlier release has begun or finished.
//!
//! Invariant: no push has a pending migration, and no module gets a table that lacks writes.

use std::collections::BTreeSet;

use onebox_service::migration::fill::Fill;
use onebox_service::migration::progress::PartitionProgress;
use onebox_service::migration::unfinished::{ADVICE, AbandonedMigration};
use onebox_service::migration::{Kind, Migration};
use onebox_service::pushed::{active_schema, can_run_active};
use onebox_service::{Fault, Keyspace, Schema, Service, TableInfo, TenantId, version};

use super::fills::refused;
use super::steps::last_event;
use crate::capabilities::seam::{CommandError, EntryContext};
use crate::is_removed;
use crate::tenants::directory;

/// Returns false if timers and deliveries must wait for a push, because the active module would refuse
/// their requests.
pub(crate) fn can_run_requests(service: &dyn Service, space: &dyn Keyspace) -> Result<bool, Fault> {
    if service.pushed().is_none() {
        return Ok(true);
    }
    // Any tenant can lack converted rows, also a future one.
    if let Some(migration) = Migration::pending(active_schema(service, space)?, space)?
        && (migration.kind == Kind::Conversion
            || PartitionProgress::read(space)?.abandoned.is_some())
    {
        return Ok(false);
    }
    can_run_active(service, space)
}

/// Checks that the schema `next` can follow the active one, after this fill. Returns the migration
/// that the fill abandons.
pub(super) fn admit(
    entry: &mut EntryContext<'_>,
    row: &PartitionProgress,
    (next, is_push): (&'static Schema, bool),
    fill: Option<&Fill>,
) -> Result<Option<Box<AbandonedMigration>>, CommandError> {
    let active = version::active(&entry.writer.state)?;
    let running = entry.writer.active_schema()?;
    if let Some(Migration { version, .. }) = Migration::after(next, active) {
        // Several rollbacks can lead to the last module before the migration.
        let is_pending = Migration::after(running, active).is_some();
        if is_pending && !is_push && fill.is_none() && !row.has_begun() {
            return Ok(None);
        }
        return refused(format!(
            "the schema has a migration to version {version} of apply, which this cluster has not \
             finished; {ADVICE}"
        ));
    }
    let outdated_tables = match &row.abandoned {
        Some(abandoned) => abandoned.outdated_tables.clone(),
        None => outdated_tables(entry, running, active)?,
    };
    let is_read = |id: u32| {
        next.tables.iter().any(|it| it.id == id && !is_replaced(it, active))
            || fill.is_some_and(|fill| fill.tables_from(id).next().is_some())
    };
    let mut tables = running.tables.iter();
    if let Some(table) = tables.find(|it| outdated_tables.contains(&it.id) && is_read(it.id)) {
        return refused(format!(
            "a migration has left table {} without some writes of a tenant, so it can neither serve \
             nor be the source of `from_rows`; give the table that you need `from_events: true`",
            table.name
        ));
    }
    match Migration::after(running, active).filter(|_| row.has_begun()) {
        None => Ok(None),
        Some(Migration { version, .. }) if is_push && fill.is_some() => {
            Ok(Some(Box::new(AbandonedMigration { version, outdated_tables })))
        }
        Some(Migration { version, .. }) => {
            refused(format!("the migration to version {version} of apply has begun; {ADVICE}"))
        }
    }
}

/// Returns the ids of the tables that lack writes in some tenant.
fn outdated_tables(
    entry: &mut EntryContext<'_>,
    schema: &'static Schema,
    active: u32,
) -> Result<Vec<u32>, Fault> {
    let replaced = schema.tables.iter().filter(|it| is_replaced(it, active));
    let (replaced, pending) =
        (Vec::from_iter(replaced.map(|it| it.id)), Migration::after(schema, active));
    if replaced.is_empty() && pending.is_none() {
        return Ok(Vec::new());
    }
    let mut ids = BTreeSet::new();
    for tenant in directory::ids(&entry.writer.state)?.after(TenantId::PLATFORM) {
        if is_removed(&entry.writer.state, tenant)? || last_event(entry, tenant)? == 0 {
            continue;
        }
        ids.extend(replaced.iter().copied());
        if let Some(migration) = pending {
            ids.extend(migration.outdated_tables(&entry.writer.state, tenant)?);
        }
    }
    Ok(Vec::from_iter(ids))
}

fn is_replaced(table: &TableInfo, active: u32) -> bool {
    table.lifetime.replaced_in.is_some_and(|version| version <= active)
}
