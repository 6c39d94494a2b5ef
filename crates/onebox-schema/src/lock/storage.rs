//! Selects the id under which each table is stored.
//!
//! A push copies a table whose key has changed, while the old one serves. The copy needs an id of its
//! own. The lock assigns that id, so that the schema keeps the declared one, and equal files still
//! give equal bundles.
//!
//! Invariant: no lock assigns an id that one of its predecessors has used.

use std::collections::{BTreeMap, BTreeSet};

use super::{Lock, LockFile, LockedField, LockedTable};
use crate::compatibility::Rules;
use crate::declaration::Declaration;
use crate::model::Model;
use crate::{SchemaError, options};

/// Keys are shortest with ids up to this one. Authors begin with 1.
const SHORT_ID_MAX: u32 = 255;

/// The facts about a table that today's schema does not show.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TablePast {
    /// The id that the table had when it got `from_events`. It stays without that option, so that no
    /// cluster repeats or skips the replay.
    pub replayed_as: Option<u32>,
    /// The same for `from_rows`.
    pub converted_as: Option<u32>,
    /// The [`TablePast::lineage`] that the source of the conversion has had, unless its rows are
    /// original. A cluster whose source lacks it has missed a push.
    pub source_lineage: Option<[u32; 2]>,
    /// The numbers of the fields whose stored values can come from a `backfill`.
    pub backfilled: BTreeSet<u32>,
    /// The numbers and the earlier public names of renamed fields. The table has the number 0.
    pub former_names: BTreeSet<(u32, String)>,
}

impl TablePast {
    /// Returns the marks of the conversion and of the replay that have written the rows, or 0.
    pub fn lineage(&self) -> [u32; 2] {
        [self.converted_as, self.replayed_as].map(Option::unwrap_or_default)
    }
}

/// Notes the past of the source of each conversion that the last build has lacked.
pub(crate) fn note_sources(was: &Lock, now: &mut Lock, model: &Model) {
    for table in &model.tables {
        let before = was.tables.values().find(|it| it.declared_id == table.declared_id);
        let (Some(name), Some(locked)) = (&table.from_rows, now.tables.get_mut(&table.id)) else {
            continue;
        };
        if before.is_none_or(|it| it.past.converted_as.is_none()) {
            let own = model.tables.iter().find(|it| it.name == *name).map(|it| it.declared_id);
            let mut sources = was.tables.values();
            let source = sources.clone().find(|it| it.name == *name);
            let source = source.or_else(|| sources.find(|it| Some(it.declared_id) == own));
            locked.past.source_lineage =
                source.map(|it| it.past.lineage()).filter(|it| *it != [0; 2]);
        }
    }
}

/// Returns the id for each declared one. The tables of `model` must still have their declared ids.
pub(crate) fn select(
    old: &LockFile,
    model: &Model,
    rules: Rules,
) -> Result<BTreeMap<u32, u32>, SchemaError> {
    let (was, now) = (&old.built, Lock::from_model(model));
    let is_stored = |(id, table): &(&u32, &LockedTable)| {
        !(rules.can_fill(table) && was.removed_tables.contains(id))
    };
    let known = || was.tables.iter().chain(old.protected().tables.iter().filter(is_stored));
    let mut used = BTreeSet::from_iter(known().map(|(id, _)| *id));
    used.extend(now.tables.keys().chain(&was.removed_tables));
    let mut unused =
        (1..=SHORT_ID_MAX).rev().chain(SHORT_ID_MAX + 1..).filter(|id| !used.contains(id));
    let mut next_id = || unused.next().expect("a lock has few tables");
    let mut ids = BTreeMap::new();
    for table in &model.tables {
        let new = (&now, &now.tables[&table.id]);
        let id = match known().find(|(_, old)| old.declared_id == table.id) {
            Some((_, old)) if needs_other_id((was, old), new, rules) => next_id(),
            // A cluster that still has the removed table copies its rows.
            None if rules.can_fill(new.1) && was.removed_tables.contains(&table.id) => next_id(),
            Some((id, _)) => *id,
            None if known().any(|(id, _)| *id == table.id) => {
                let message = format!(
                    "table `{}` has the id {}, under which schema.lock stores another table; choose \
                     another id",
                    table.name, table.id
                );
                return Err(table.row.option_error(options::TABLE, message));
            }
            None => table.id,
        };
        ids.insert(table.id, id);
    }
    Ok(ids)
}

/// Gives each table the id from [`select`].
pub(crate) fn assign(model: &mut Model, ids: &BTreeMap<u32, u32>) {
    model.tables.iter_mut().for_each(|table| table.id = ids[&table.declared_id]);
    model.tables.sort_by_key(|table| table.id);
}

/// Returns true if the stored rows and entries cannot serve the new table.
fn needs_other_id(
    (was, old): (&Lock, &LockedTable),
    (now, new): (&Lock, &LockedTable),
    rules: Rules,
) -> bool {
    let (mut old_keys, new_keys) = (old.keys(was), new.keys(now));
    // A Rust build checks the indexes of an open version at its start.
    let released = was.released.filter(|_| rules == Rules::Prepared);
    while old_keys.pop_if(|(_, since, _)| released.is_some_and(|it| *since > it)).is_some() {}
    rules.can_fill(old)
        && rules.can_fill(new)
        && (!new_keys.starts_with(&old_keys) || new.gained_source(Some(old)).is_some())
}

/// Continues the past of each table. With the former names, the cluster can tell a rename from the
/// declaration of another branch.
pub(crate) fn keep_past(was: &Lock, now: &mut Lock, rules: Rules) {
    for table in now.tables.values_mut() {
        let Some(old) = was.tables.values().find(|it| it.declared_id == table.declared_id) else {
            continue;
        };
        let past = &mut table.past;
        past.replayed_as = old.past.replayed_as.or(past.replayed_as);
        past.converted_as = old.past.converted_as.or(past.converted_as);
        past.source_lineage = old.past.source_lineage;
        past.backfilled.extend(&old.past.backfilled);
        past.former_names.clone_from(&old.past.former_names);
        let is_renamed = rules.has_fills() && old.name != table.name;
        past.former_names.extend(is_renamed.then(|| (0, old.name.clone())));
        let rows = was.messages.get(&old.row).zip(now.messages.get(&table.row));
        let Some((old_row, row)) = rows.filter(|_| rules == Rules::Planned) else { continue };
        for (number, field) in &old_row.fields {
            if row.fields.get(number).is_some_and(|it| it.name != field.name) {
                past.former_names.insert((*number, field.name.clone()));
            }
        }
    }
}

/// Notes the changes of tables since the last build of a pushed schema. That build may serve, whether
/// or not it is released.
pub(crate) fn keep_changes(old: &LockFile, next: &mut LockFile) {
    let (was, now) = (&old.built, &mut next.built);
    let known = was.tables.keys().chain(&was.removed_tables);
    now.removed_tables.extend(known.filter(|id| !now.tables.contains_key(id)));
    now.has_changed_tables =
        next.release.is_some() && (was.has_changed_tables || changes_released_rows(was, now));
}

/// Returns true if the released versions of `apply` may have to write other rows. They need not write
/// the tables and fields that a later version adds.
fn changes_released_rows(was: &Lock, now: &Lock) -> bool {
    let has_later_version = now.released.is_some_and(|released| now.newest_version > released);
    let fits_table = |(id, new): (&u32, &LockedTable)| match was.tables.get(id) {
        Some(old) => {
            new.past.backfilled == old.past.backfilled
                && new.indexes.iter().skip(old.indexes.len()).all(|it| it.since_version > 1)
        }
        None => has_later_version && new.gained_source(None).is_none(),
    };
    let fits_message = |name: &str| {
        let Some(old) = was.messages.get(name) else { return true };
        let Some(new) = now.messages.get(name) else { return false };
        let is_kept = |(number, field): (&u32, &LockedField)| {
            new.fields.get(number).is_some_and(|it| it.label == field.label)
        };
        old.fields.iter().all(is_kept)
            && (has_later_version || new.fields.len() == old.fields.len())
    };
    let rows = was.types_in(was.tables.values().map(|table| &table.row));
    !(was.tables.keys().all(|id| now.tables.contains_key(id))
        && now.tables.iter().all(fits_table)
        && rows.into_iter().all(fits_message))
}

/// The uniqueness, the `since_version`, and the number and the label of each field.
type KeyForm<'l> = (bool, u32, Vec<Option<(u32, &'l str)>>);

impl LockedTable {
    /// Returns true unless the table is a canvas, or belongs to a migration between versions.
    pub(crate) fn is_plain(&self) -> bool {
        !self.is_canvas && self.filled_in.is_none() && self.replaced_in.is_none()
    }

    /// Returns the option that names the source of the rows, unless `old` has ever had it.
    pub(crate) fn gained_source(&self, old: Option<&LockedTable>) -> Option<&'static str> {
        let gains = |mark: fn(&TablePast) -> Option<u32>| {
            mark(&self.past).is_some() && old.is_none_or(|old| mark(&old.past).is_none())
        };
        let from_rows = gains(|past| past.converted_as).then_some("from_rows");
        from_rows.or(gains(|past| past.replayed_as).then_some("from_events"))
    }

    /// Describes the primary key, and then each index.
    fn keys<'l>(&self, lock: &'l Lock) -> Vec<KeyForm<'l>> {
        let field = |name: &String| {
            let mut fields = lock.messages.get(&self.row)?.fields.iter();
            fields.find(|(_, it)| it.name == *name).map(|(number, it)| (*number, &it.label[..]))
        };
        let fields = |names: &[String]| Vec::from_iter(names.iter().map(field));
        let indexes =
            self.indexes.iter().map(|it| (it.unique, it.since_version, fields(&it.fields)));
        [(true, 1, fields(&self.key))].into_iter().chain(indexes).collect()
    }
}
