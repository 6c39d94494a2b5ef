//! Pairs the tables of two schemas, and derives the fill that a push needs.

use std::fmt;

use onebox_schema::load::TablePast;
use onebox_service::difference::{Change, Effect};
use onebox_service::migration::SCRATCH_TABLES;
use onebox_service::migration::fill::{Fill, FilledTable};

use super::LoadedSchema;
use super::change::{difference, has_new_mark};
use super::table::Table;
use crate::message::shape::{Field, camel_case};

/// The relation of a table to those of the other schema.
#[derive(Clone, Copy)]
pub(crate) enum Fate<'s> {
    /// The rows stay, or are copied if the ids differ.
    Kept([&'s Table; 2]),
    /// All events are applied to the table. The old table, if there is one, is dropped.
    Replayed(Option<&'s Table>, &'s Table),
    /// A function computes the rows from those of `source`, which is `None` if no running table has
    /// its name. The old table, if there is one, is dropped.
    Converted {
        source: Option<&'s Table>,
        old: Option<&'s Table>,
        new: &'s Table,
    },
    /// The table begins empty.
    New(&'s Table),
    Dropped(&'s Table),
}

/// A combination of changes that one push cannot carry out.
#[derive(Debug)]
pub(crate) enum Unsupported {
    VersionedIndex { table: &'static str },
    NewMark,
    IgnoredBackfill { table: &'static str, field: String },
    LateBackfill { table: &'static str, field: String },
    LostLock { table: &'static str },
    NoSource { table: &'static str, source: String },
    ReplayedSource { table: &'static str, source: &'static str },
    Repeated { table: &'static str, option: &'static str },
    Skipped { subject: String, option: &'static str },
    PastConversion { table: &'static str, field: String },
}

impl fmt::Display for Unsupported {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Unsupported::VersionedIndex { table } => write!(
                f,
                "it fills tables, and also adds an index with a `since_version` to table {table}; \
                 remove the `since_version`, or push that index first"
            ),
            Unsupported::NewMark => {
                f.write_str("it changes tables, and marks a field `personal`; push the mark first")
            }
            Unsupported::LateBackfill { table, field } => write!(
                f,
                "the field {field} of table {table} has stored values already, so its `backfill` \
                 would have no effect; remove the option, or declare a field with a new name and a \
                 new number"
            ),
            Unsupported::IgnoredBackfill { table, field } => write!(
                f,
                "the rows of table {table} are computed again, so the `backfill` of {field} would have no \
                 effect; remove the option, and set the value in `apply` or `convert`"
            ),
            Unsupported::LostLock { table } => write!(
                f,
                "table {table} has gained `from_events` or `from_rows`, and schema.lock has not noticed \
                 it; take schema.lock from the deployed commit"
            ),
            Unsupported::NoSource { table, source } => write!(
                f,
                "table {table} is computed from the rows of {source:?}, but the running version has no \
                 such table; correct `from_rows`, or push the version that adds it first"
            ),
            Unsupported::ReplayedSource { table, source } => write!(
                f,
                "table {table} would be computed from the rows that table {source} has before its replay; \
                 push the replay first, or use `from_events` for both"
            ),
            Unsupported::Repeated { table, option } => write!(
                f,
                "`{option}` of table {table} has acted already; remove the option, or give the table an \
                 unused `id` to fill it again"
            ),
            Unsupported::Skipped { subject, option } => write!(
                f,
                "{subject} has had the option `{option}`, which this cluster has never received; push \
                 the version with that option first; if you have abandoned it, take schema.lock from \
                 the deployed commit"
            ),
            Unsupported::PastConversion { table, field } => write!(
                f,
                "the conversion of table {table} has run already, so it would not compute the new field \
                 {field}; to convert the rows as they are now, give the table an unused `id`; otherwise \
                 remove `from_rows` and its function"
            ),
        }
    }
}

/// Returns the fate of each table.
pub(crate) fn fates<'s>(was: &'s LoadedSchema, now: &'s LoadedSchema) -> Vec<Fate<'s>> {
    let mut old = Vec::from_iter(&was.tables);
    let mut take = |is_match: &dyn Fn(&Table) -> bool| {
        old.iter().position(|it| is_match(it)).map(|at| old.remove(at))
    };
    let same =
        Vec::from_iter(now.tables.iter().map(|new| take(&|it| it.declared_id == new.declared_id)));
    let mut fates = Vec::from_iter(now.tables.iter().zip(same).map(|(new, same)| {
        let gains = |mark: fn(&TablePast) -> Option<u32>| {
            mark(&new.past).is_some() && same.is_none_or(|old| mark(&old.past).is_none())
        };
        let mut replaced = || same.or_else(|| take(&|it| it.info.name == new.info.name));
        if new.is_from_events && gains(|past| past.replayed_as) {
            Fate::Replayed(replaced(), new)
        } else if new.from_rows.is_some() && gains(|past| past.converted_as) {
            Fate::Converted { source: source_of(new, [was, now]), old: replaced(), new }
        } else {
            same.map_or(Fate::New(new), |old| Fate::Kept([old, new]))
        }
    }));
    fates.extend(old.into_iter().map(Fate::Dropped));
    fates
}

/// Returns the version of a migration that only the running schema declares. The schemas do not show
/// whether the cluster has finished it.
pub(crate) fn ended_migration(was: &LoadedSchema, now: &LoadedSchema) -> Option<u32> {
    let [old, new] = [was, now].map(|schema| {
        let lifetimes = schema.info.tables.iter().map(|table| &table.lifetime);
        lifetimes.filter_map(|it| it.filled_in().or(it.replaced_in)).max()
    });
    old.filter(|_| old != new)
}

/// Finds the running table by its own name, or else by the name that the same push gives it.
fn source_of<'s>(table: &Table, [was, now]: [&'s LoadedSchema; 2]) -> Option<&'s Table> {
    let name = table.from_rows.as_deref()?;
    let named = |schema: &'s LoadedSchema| {
        schema.tables.iter().find(|it| it.info.name == name || it.name == camel_case(name))
    };
    named(was).or_else(|| {
        let renamed = named(now)?;
        was.tables.iter().find(|it| it.declared_id == renamed.declared_id)
    })
}

/// Returns the work between two compatible schemas, without its module.
pub(crate) fn between(was: &LoadedSchema, now: &LoadedSchema) -> Result<Option<Fill>, Unsupported> {
    let mut fill = Fill::default();
    let fates = fates(was, now);
    let is_replayed = |table: &Table| {
        fates
            .iter()
            .any(|it| matches!(it, Fate::Replayed(Some(old), _) if old.info.id == table.info.id))
    };
    for &fate in &fates {
        match fate {
            Fate::Kept([old, new]) => check_past(Some(old), new)?,
            Fate::New(new) => check_past(None, new)?,
            // The rows are computed again, whatever has happened to them before.
            Fate::Replayed(Some(old), new) | Fate::Converted { old: Some(old), new, .. }
                if let Some(field) =
                    new.fields_beyond(old).find(|it| new.backfills.contains_key(&it.number)) =>
            {
                let field = field.public_name.clone();
                return Err(Unsupported::IgnoredBackfill { table: new.info.name, field });
            }
            Fate::Replayed(..) | Fate::Converted { .. } | Fate::Dropped(_) => {}
        }
        match fate {
            Fate::Kept([old, new]) => {
                fill.tables.extend(filled_table([was, now], [old, new])?);
                fill.dropped.extend((old.info.id != new.info.id).then_some(old.info.id));
            }
            Fate::Replayed(Some(old), new) | Fate::Converted { old: Some(old), new, .. }
                if old.info.id == new.info.id =>
            {
                return Err(Unsupported::LostLock { table: new.info.name });
            }
            Fate::Replayed(old, new) => {
                fill.replays = true;
                fill.tables.push(copy(SCRATCH_TABLES | new.info.id, new));
                fill.exportable.extend(old.map(|it| (it.info.id, it.info.name.to_owned())));
                fill.dropped.extend(old.map(|it| it.info.id));
            }
            Fate::Converted { source: None, new, .. } => {
                let source = new.from_rows.clone().unwrap_or_default();
                return Err(Unsupported::NoSource { table: new.info.name, source });
            }
            Fate::Converted { source: Some(source), new, .. } if is_replayed(source) => {
                return Err(Unsupported::ReplayedSource {
                    table: new.info.name,
                    source: source.info.name,
                });
            }
            Fate::Converted { source: Some(source), new, .. }
                if new.past.source_lineage.is_some_and(|it| it != source.past.lineage()) =>
            {
                let is_converted = new.past.source_lineage.is_some_and(|it| it[0] != 0);
                let option = if is_converted { "from_rows" } else { "from_events" };
                let subject = format!("table {}", source.info.name);
                return Err(Unsupported::Skipped { subject, option });
            }
            Fate::Converted { source: Some(source), old, new } => {
                fill.exportable.extend(old.map(|it| (it.info.id, it.info.name.to_owned())));
                fill.tables.push(FilledTable { is_converted: true, ..copy(source.info.id, new) });
                fill.dropped.extend(old.map(|it| it.info.id));
            }
            Fate::New(_) => {}
            Fate::Dropped(old) => {
                fill.dropped.push(old.info.id);
                fill.exportable.insert(old.info.id, old.info.name.to_owned());
            }
        }
    }
    fill.tables.sort_by_key(|table| table.source);
    for fate in fates.iter().filter(|_| fill.replays) {
        if let Fate::Kept([_, new]) | Fate::Converted { new, .. } = fate {
            fill.guarded.extend(new.has_values_without_events().then_some(new.info.id));
        }
    }
    // Only a fill deletes the progress of an unfinished migration.
    if fill == Fill::default() && ended_migration(was, now).is_none() {
        Ok(None)
    } else if let Some(table) = fates.iter().find_map(|it| gains_versioned_index(was, *it)) {
        Err(Unsupported::VersionedIndex { table })
    } else if has_new_mark(was, now) {
        Err(Unsupported::NewMark)
    } else {
        Ok(Some(fill))
    }
}

/// Returns the name of a table with a new index that the activation of a version would have to fill.
fn gains_versioned_index(was: &LoadedSchema, fate: Fate<'_>) -> Option<&'static str> {
    let versioned = |table: &Table| table.index_versions.iter().filter(|it| **it > 1).count();
    let new = match fate {
        Fate::Kept([old, new]) if versioned(new) > versioned(old) => return Some(new.info.name),
        Fate::Kept([_, new])
        | Fate::Replayed(_, new)
        | Fate::Converted { new, .. }
        | Fate::New(new) => new,
        Fate::Dropped(_) => return None,
    };
    new.index_versions.iter().any(|it| it > was.versions.end()).then_some(new.info.name)
}

/// Returns true if a node of format 6 would ignore a part of the work, and so write other rows.
pub(crate) fn is_of_format_7(table: &FilledTable) -> bool {
    table.is_checked || table.skips_rows || !table.defaults.is_empty()
}

/// Returns true if a node of format 6 would not load `now`, or would derive no fill for it.
pub(crate) fn needs_format_7(was: &LoadedSchema, now: &LoadedSchema) -> bool {
    let is_unknown = |fill: Fill| is_versioned(was, now) || fill.tables.iter().any(is_of_format_7);
    now.needs_format_7 || between(was, now).ok().flatten().is_some_and(is_unknown)
}

/// Returns true if a node of format 6 derives no fill between two schemas, in either direction.
pub(super) fn is_versioned(was: &LoadedSchema, now: &LoadedSchema) -> bool {
    let has_versions = |schema: &LoadedSchema| {
        let mut lifetimes = schema.info.tables.iter().map(|table| table.lifetime);
        schema.is_released || lifetimes.any(|it| it.filled_in().or(it.replaced_in).is_some())
    };
    has_versions(was) || has_versions(now) || was.versions.end() != now.versions.end()
}

/// Checks that each option that gives a table its first values acts exactly once.
fn check_past(old: Option<&Table>, new: &Table) -> Result<(), Unsupported> {
    let options = |it: &Table| {
        [
            ("from_events", it.is_from_events, it.past.replayed_as),
            ("from_rows", it.from_rows.is_some(), it.past.converted_as),
        ]
    };
    let (table, before) = (new.info.name, old.map_or([("", false, None); 2], options));
    for ((option, is_declared, mark), (_, was_declared, old_mark)) in
        options(new).into_iter().zip(before)
    {
        if mark.is_some() && old_mark.is_none() {
            return Err(Unsupported::Skipped { subject: format!("table {table}"), option });
        } else if is_declared && !(was_declared && mark == old_mark) {
            return Err(Unsupported::Repeated { table, option });
        }
    }
    let is_skipped = |it: &&Field| {
        new.past.backfilled.contains(&it.number) && !new.backfills.contains_key(&it.number)
    };
    old.and_then(|old| new.fields_beyond(old).find(is_skipped)).map_or(Ok(()), |field| {
        let subject = format!("the field {} of table {table}", field.public_name);
        Err(Unsupported::Skipped { subject, option: "backfill" })
    })
}

/// Adds the work that keeps the meaning of the stored values: a column that gains presence keeps its
/// default as a value, and no row may have a value that the next version would read differently.
pub(super) fn carry_over(
    schemas: [&LoadedSchema; 2],
    tables: [&Table; 2],
    mut work: FilledTable,
) -> FilledTable {
    let changes = difference(schemas, tables.map(|it| &*it.layout.row));
    let inner = schemas[0].types().fields_within(changes.roots[0]);
    let depth = usize::from(inner.iter().any(|(_, it)| it.kind == changes.roots[0]));
    for change in &changes.changes {
        if change.effect == Effect::GainsPresence && change.is_column() {
            work.defaults.insert(change.number, change.explicit_default());
        }
        work.is_checked |= is_forbidden(change, if change.is_column() { depth } else { 1 });
    }
    work
}

/// Returns true if a row must have no value that a change at this depth concerns.
pub(super) fn is_forbidden(change: &Change<'_>, depth: usize) -> bool {
    match change.effect {
        Effect::GainsPresence => depth > 0,
        effect => matches!(effect, Effect::LosesPresence | Effect::ValueRemoved { .. }),
    }
}

/// Lets the older rows read their `backfill` as a default, which format 6 lacks.
pub(crate) fn with_defaults(mut fill: Fill, now: &LoadedSchema) -> Fill {
    for table in fill.tables.iter_mut().filter(|it| !it.is_copy()) {
        let versions = &now.table(table.target).index_versions;
        let mut added = versions.iter().skip(table.first_index as usize - 1);
        table.defaults.extend(table.fields.clone());
        table.skips_rows = !table.is_checked && !added.any(|it| *it == 1);
    }
    fill
}

pub(super) fn copy(source: u32, new: &Table) -> FilledTable {
    let key_times = new.key_times.iter().map(|(number, _)| *number).collect();
    FilledTable { source, target: new.info.id, key_times, ..FilledTable::default() }
}

fn filled_table(
    schemas: [&LoadedSchema; 2],
    [old, new]: [&Table; 2],
) -> Result<Option<FilledTable>, Unsupported> {
    let (source, known_indexes) = (old.info.id, old.info.indexes.len());
    let mut table = match source == new.info.id {
        true => FilledTable {
            source,
            target: source,
            first_index: known_indexes as u32 + 1,
            ..FilledTable::default()
        },
        false => copy(source, new),
    };
    let mut added = new.fields_beyond(old).filter(|it| !new.backfills.contains_key(&it.number));
    if let Some(field) = added.next().filter(|_| new.from_rows.is_some()) {
        let field = field.public_name.clone();
        return Err(Unsupported::PastConversion { table: new.info.name, field });
    }
    for (number, backfill) in &new.backfills {
        let stored = old.layout.row.fields.iter().find(|it| it.number == *number);
        let was_declared = old.backfills.get(number).is_some_and(|it| it.text == backfill.text);
        match stored {
            Some(field) if !was_declared => {
                let field = field.public_name.clone();
                return Err(Unsupported::LateBackfill { table: new.info.name, field });
            }
            None if !backfill.encoded.is_empty() => {
                table.fields.insert(*number, backfill.encoded.clone());
            }
            Some(_) | None => {}
        }
    }
    // An index with a `since_version` is filled after the activation.
    let has_new_index = new.index_versions.iter().skip(known_indexes).any(|it| *it == 1);
    let table = carry_over(schemas, [old, new], table);
    let has_values = !table.fields.is_empty() || !table.defaults.is_empty();
    Ok((table.is_copy() || has_new_index || has_values || table.is_checked).then_some(table))
}

/// Returns the tables of a project that the rows of an earlier version cannot serve.
pub(crate) fn unfilled_tables(was: &LoadedSchema, now: &LoadedSchema) -> Vec<u32> {
    let is_unfilled = |new: &&Table| match was.tables.iter().find(|it| it.info.id == new.info.id) {
        Some(old) => {
            new.index_versions.iter().skip(old.info.indexes.len()).any(|it| *it == 1)
                || new.fields_beyond(old).any(|it| new.past.backfilled.contains(&it.number))
        }
        None => {
            new.past.replayed_as.or(new.past.converted_as).is_some()
                || was.tables.iter().any(|it| it.declared_id == new.declared_id)
        }
    };
    now.tables.iter().filter(is_unfilled).map(|table| table.info.id).collect()
}
