//! Decides whether a push or a rollback fits the state of a partition's migration.
//!
//! Invariant: a change of the module never changes which of the stored tables serve. Only a
//! migration does.

use super::Migration;
use super::progress::{PartitionProgress, Stage};
use crate::{Schema, Service, TableInfo};

/// Returns the version of `apply` that a push activates after the version `active`.
pub fn last_version_before_migration(module: &dyn Service, active: u32) -> u32 {
    Migration::after(module.schema(), active).map_or(*module.versions().end(), |it| it.version - 1)
}

/// Returns true if a migration fills or ends any table of a schema.
pub fn has_migrated_tables(schema: &Schema) -> bool {
    let mut lifetimes = schema.tables.iter().map(|table| table.lifetime);
    lifetimes.any(|it| it.filled_in().or(it.replaced_in).is_some())
}

/// Checks that the module `next` can continue the tables of the schema `running`.
///
/// # Errors
/// The reason why it cannot, and the remedy.
pub fn check(
    running: &'static Schema,
    next: &dyn Service,
    active: u32,
    progress: &PartitionProgress,
) -> Result<(), String> {
    let schema = next.schema();
    let [was, now] = [running, schema].map(|it| Migration::after(it, active));
    if matches!(progress.stage(), Stage::Running | Stage::Cancelling)
        && was.map(outline) != now.map(outline)
    {
        return Err(format!(
            "it lacks or changes the running migration to version {} of apply; run `migrate \
             finish` or `migrate cancel` first",
            progress.version
        ));
    }
    if let Some(Migration { version, .. }) = now.filter(|it| it.version < *next.versions().end()) {
        return Err(format!(
            "the migration to version {version} of apply is not finished; keep newest_version at \
             {version} until `migrate finish`"
        ));
    }
    let is_skipped = |table: &TableInfo| {
        let versions = [table.lifetime.filled_in(), table.lifetime.replaced_in];
        versions.into_iter().flatten().any(|it| active < it && it <= *next.versions().start())
    };
    for table in running.tables.iter().chain(schema.tables) {
        let [old, new] = [running, schema].map(|it| it.tables.iter().find(|it| it.id == table.id));
        let [served, serves] = [old, new].map(|it| it.is_some_and(|it| is_used(it, active)));
        let is_plain = (old.is_none() || new.is_none())
            && table.lifetime.filled_in().is_none()
            && !progress.old_tables.contains(&table.id);
        let name = table.name;
        if is_skipped(table) {
            return Err(format!(
                "table {name} is not migrated yet; raise oldest_version only after `migrate finish`"
            ));
        } else if served != serves && !is_plain {
            return Err(format!(
                "it would {} using table {name} without a migration, because version {active} of \
                 apply is active; change tables in version {}",
                if serves { "begin" } else { "stop" },
                active + 1
            ));
        }
    }
    Ok(())
}

fn is_used(table: &TableInfo, version: u32) -> bool {
    table.lifetime.filled_in().is_none_or(|first| first <= version)
        && table.lifetime.replaced_in.is_none_or(|end| version < end)
}

/// Returns the parts of a migration on which its stored progress depends.
fn outline(migration: Migration) -> impl PartialEq {
    let new = Vec::from_iter(migration.new_tables().map(|table| table.id));
    let old = Vec::from_iter(migration.old_tables().map(|table| table.id));
    (migration.version, migration.kind, new, old)
}
