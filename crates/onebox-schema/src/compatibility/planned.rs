//! The changes of tables that the cluster works out by itself, from the running schema and the new one.

use super::Comparison;
use crate::declaration::Declaration;
use crate::load::Deployment;
use crate::lock::{Lock, LockedTable};
use crate::model::Model;
use crate::{SchemaError, options};

/// The way in which the tables of a schema change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rules {
    /// The schema declares each change with a version of `apply`.
    Versioned,
    /// The schema describes only the present tables.
    Planned,
    /// Like `Planned`, for the changes that need no code. A Rust build gets a new
    /// [layout](crate::lock::layouts) for them.
    Prepared,
}

impl Rules {
    pub(crate) fn of(deployment: Deployment) -> Rules {
        match deployment {
            Deployment::Build => Rules::Prepared,
            Deployment::Push => Rules::Planned,
        }
    }

    /// Returns true if a fill can change a table that keeps its declared id.
    pub(crate) fn has_fills(self) -> bool {
        self != Rules::Versioned
    }

    /// Returns true if a fill can copy, replace or drop this table.
    pub(crate) fn can_fill(self, table: &LockedTable) -> bool {
        match self {
            Rules::Versioned => false,
            Rules::Planned => !table.is_canvas,
            Rules::Prepared => table.is_plain(),
        }
    }
}

/// Rejects the options of a migration that the lock `old` lacks. A pushed schema can only keep those
/// of an earlier release. `model` has the public names.
pub(crate) fn check_no_new_migration(
    old: &Lock,
    new: &Lock,
    model: &Model,
) -> Result<(), SchemaError> {
    for table in model.tables.iter().filter(|_| !old.tables.is_empty() || !old.methods.is_empty()) {
        let was = old.tables.values().find(|it| it.declared_id == table.declared_id);
        let gains = |version: fn(&LockedTable) -> Option<u32>| {
            ![None, was.and_then(version)].contains(&version(&new.tables[&table.id]))
        };
        if gains(|it| it.filled_in) || gains(|it| it.replaced_in) {
            let message = format!(
                "table `{}` begins a migration, but a TypeScript service changes its tables with one \
                 push; remove `replaced_in_version`, `rebuilt_in_version` and `converted_from`, and \
                 give the new table `from_rows` or `from_events` (see docs/build/tables.md)",
                table.name
            );
            return Err(table.row.option_error(options::TABLE, message));
        }
    }
    Ok(())
}

impl Comparison<'_> {
    /// Checks a table that the push copies to another id, fills again, or drops.
    pub(super) fn check_planned_removal(
        &self,
        id: u32,
        old: &LockedTable,
    ) -> Result<(), SchemaError> {
        let (was, now) = (self.old, self.new);
        if !now.removed_tables.contains(&id) {
            return Err(self.model.service.parent_file().error(format!(
                "table `{}` has changed since this project has branched off, or is new; merge the \
                 deployed commit",
                old.name
            )));
        }
        let added = || now.tables.iter().filter(|(id, _)| !was.tables.contains_key(id));
        if let Some((_, copy)) = added().find(|(_, it)| it.declared_id == old.declared_id) {
            let is_converted = ![None, old.past.converted_as].contains(&copy.past.converted_as);
            return if is_converted { Ok(()) } else { self.check_message(&old.row, &copy.row) };
        }
        let is_same = |it: &LockedTable| it.row == old.row || it.name == old.name;
        match added().find(|(_, it)| is_same(it) && it.gained_source(None).is_none()) {
            None => Ok(()),
            Some((_, table)) => Err(self.message(&table.row).option_error(
                options::TABLE,
                format!(
                    "table `{}` changed its id from {} to {}, and would be empty; restore the id, \
                     or add `from_events` or `from_rows` to fill the table again",
                    old.name, old.declared_id, table.declared_id
                ),
            )),
        }
    }

    /// Rejects a new `from_events`, `from_rows` or `backfill` that no push would carry out.
    pub(super) fn check_first_values(&self, id: u32, new: &LockedTable) -> Result<(), SchemaError> {
        let is_first_build = self.old.methods.is_empty() && self.old.tables.is_empty();
        if self.rules == Rules::Planned || is_first_build {
            return Ok(());
        }
        let reason = "only a push of a TypeScript project carries it out";
        let is_same = |it: &&LockedTable| it.declared_id == new.declared_id;
        let old = self.old.tables.get(&id).or_else(|| self.old.tables.values().find(is_same));
        let row = self.message(&new.row);
        if let Some(option) = new.gained_source(old) {
            let message = format!(
                "table `{}` has the new option `{option}`, but {reason}; use a migration (see \
                 docs/build/changes.md#migrations)",
                new.name
            );
            return Err(row.option_error(options::TABLE, message));
        }
        let was = old.and_then(|old| self.old.messages.get(&old.row));
        let Some(was) = was.filter(|_| !self.rules.has_fills()) else { return Ok(()) };
        let mut added = row.fields().filter(|it| !was.fields.contains_key(&it.number()));
        added.find(|it| options::field(it).backfill.is_some()).map_or(Ok(()), |field| {
            Err(field.error(format!(
                "the new field `{}` has the option `backfill`, but {reason}; convert the table \
                 (see docs/reference/migrations.md#convert-a-table)",
                field.name()
            )))
        })
    }
}
