//! Pairs the tables of two schemas, and derives the fill that a push needs.

use std::fmt;

use onebox_service::migration::SCRATCH_TABLES;
use onebox_service::migration::fill::{Fill, FilledTable};
use onebox_service::migration::pushes::has_migrated_tables;

use super::LoadedSchema;
use super::change::has_new_mark;
use super::table::Table;

/// The relation of a table to those of the other schema.
#[derive(Clone, Copy)]
pub(crate) enum Fate<'s> {
    /// The rows stay, or are copied if the ids differ.
    Kept([&'s Table; 2]),
    /// All events are applied to the table. The old table, if there is one, is dropped.
    Replayed(Option<&'s Table>, &'s Table),
    /// The table begins empty.
    New(&'s Table),
    Dropped(&'s Table),
}

/// A combination of changes that one push cannot carry out.
#[derive(Debug)]
pub(crate) enum Unsupported {
    Version,
    NewMark,
    PersonalUniqueness { table: &'static str, index: &'static str },
    ReplayedUniqueness { table: &'static str, index: &'static str },
    LateBackfill { table: &'static str, field: String },
    LostLock { table: &'static str },
}

impl fmt::Display for Unsupported {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Unsupported::Version => f.write_str(
                "it changes tables, and also a version of apply or a migration; push these first",
            ),
            Unsupported::NewMark => {
                f.write_str("it changes tables, and marks a field `personal`; push the mark first")
            }
            Unsupported::PersonalUniqueness { table, index } => write!(
                f,
                "a push cannot find the duplicates in the unique index {index} of table {table}, \
                 because it has a personal field; add the index in a push of its own, with \
                 `since_version` (see docs/build/changes.md#add-a-unique-index)"
            ),
            Unsupported::ReplayedUniqueness { table, index } => write!(
                f,
                "a replay cannot find the duplicates in the unique index {index} of table {table}, \
                 because it has a personal field; correct the rows with a repair, or rebuild the \
                 table (see docs/reference/migrations.md#rebuild-a-table)"
            ),
            Unsupported::LateBackfill { table, field } => write!(
                f,
                "the field {field} of table {table} has stored values already, so its `backfill` \
                 would have no effect; remove the option, or declare a field with a new name and a \
                 new number"
            ),
            Unsupported::LostLock { table } => write!(
                f,
                "table {table} has gained `from_events`, and schema.lock has not noticed it; take \
                 schema.lock from the deployed commit"
            ),
        }
    }
}

/// Returns the fate of each table. Returns none unless both schemas leave their changes to the push.
pub(crate) fn fates<'s>(was: &'s LoadedSchema, now: &'s LoadedSchema) -> Vec<Fate<'s>> {
    if !(was.is_planned && now.is_planned) {
        return Vec::new();
    }
    let mut old = Vec::from_iter(&was.tables);
    let mut take = |is_match: &dyn Fn(&Table) -> bool| {
        old.iter().position(|it| is_match(it)).map(|at| old.remove(at))
    };
    let same =
        Vec::from_iter(now.tables.iter().map(|new| take(&|it| it.declared_id == new.declared_id)));
    let mut fates = Vec::from_iter(now.tables.iter().zip(same).map(|(new, same)| match same {
        Some(old) if [None, old.past.replayed_as].contains(&new.past.replayed_as) => {
            Fate::Kept([old, new])
        }
        Some(old) => Fate::Replayed(Some(old), new),
        None if new.past.replayed_as.is_some() => {
            Fate::Replayed(take(&|it| it.info.name == new.info.name), new)
        }
        None => Fate::New(new),
    }));
    // A migration between versions deletes the rows of its own tables.
    let is_plain = |it: &&Table| {
        it.info.lifetime.replaced_in.is_none() && it.info.lifetime.filled_in().is_none()
    };
    fates.extend(old.into_iter().filter(is_plain).map(Fate::Dropped));
    fates
}

/// Returns the work between two compatible schemas, without its module.
pub(crate) fn between(was: &LoadedSchema, now: &LoadedSchema) -> Result<Option<Fill>, Unsupported> {
    let mut fill = Fill::default();
    for fate in fates(was, now) {
        match fate {
            Fate::Kept([old, new]) => {
                fill.tables.extend(filled_table(old, new)?);
                fill.dropped.extend((old.info.id != new.info.id).then_some(old.info.id));
            }
            Fate::Replayed(Some(old), new) if old.info.id == new.info.id => {
                return Err(Unsupported::LostLock { table: new.info.name });
            }
            Fate::Replayed(old, new) => {
                if let Some((_, index)) = personal_unique_indexes(new).pop() {
                    return Err(Unsupported::ReplayedUniqueness { table: new.info.name, index });
                }
                fill.replays = true;
                fill.tables.push(copy(SCRATCH_TABLES | new.info.id, new));
                fill.dropped.extend(old.map(|it| it.info.id));
            }
            Fate::New(_) => {}
            Fate::Dropped(old) => fill.dropped.push(old.info.id),
        }
    }
    fill.tables.sort_by_key(|table| table.source);
    if fill == Fill::default() {
        Ok(None)
    } else if was.versions.end() != now.versions.end()
        || has_migrated_tables(&was.info)
        || has_migrated_tables(&now.info)
    {
        Err(Unsupported::Version)
    } else if has_new_mark(was, now) {
        Err(Unsupported::NewMark)
    } else {
        Ok(Some(fill))
    }
}

fn copy(source: u32, new: &Table) -> FilledTable {
    let key_times = new.key_times.iter().map(|(number, _)| *number).collect();
    FilledTable { source, target: new.info.id, key_times, ..FilledTable::default() }
}

fn filled_table(old: &Table, new: &Table) -> Result<Option<FilledTable>, Unsupported> {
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
    if !table.is_copy() && !has_new_index && table.fields.is_empty() {
        return Ok(None);
    }
    let known = personal_unique_indexes(old);
    let mut unique = personal_unique_indexes(new).into_iter();
    match unique.find(|(fields, _)| known.iter().all(|it| it.0 != *fields)) {
        Some((_, index)) => Err(Unsupported::PersonalUniqueness { table: new.info.name, index }),
        None => Ok(Some(table)),
    }
}

/// Returns the numbers of their fields, and their names. The equal values of two persons have different
/// tokens, so a fill would accept their duplicates.
fn personal_unique_indexes(table: &Table) -> Vec<(Vec<u32>, &'static str)> {
    let indexes = (1..).zip(table.info.indexes).filter(|(_, it)| it.unique && it.personal != 0);
    indexes.map(|(number, index)| (table.numbers_of(number), index.name)).collect()
}
