//! Derives the rollback of a push that changes tables, and the data that prevents it.
//!
//! Invariant: a rollback loses no row. It deletes only the values of added fields, and the tables that
//! follow from events or from other rows. It cannot restore a table that a fill has replaced.

use std::collections::BTreeMap;

use onebox_service::difference::{Change, Effect, Label, Loss};
use onebox_service::migration::fill::{Fill, FilledTable};

use super::LoadedSchema;
use super::change::{difference, has_new_mark};
use super::fill::{Fate, carry_over, copy, ended_migration, fates, is_versioned, needs_format_7};
use super::table::Table;
use crate::message::shape::Shape;

/// The use that the previous version can make of a message of its successor.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fit {
    Exact,
    /// The message has further fields, which that version ignores.
    Extended,
    None,
}

/// Returns true if a rollback can leave added fields behind, and change the tables back.
pub(super) fn is_possible(was: &LoadedSchema, now: &LoadedSchema) -> bool {
    was.versions.end() == now.versions.end()
        && ended_migration(was, now).is_none()
        && !has_new_mark(was, now)
        // A leader of format 6 would admit the rollback, and keep the added values.
        && (!is_versioned(was, now) || needs_format_7(was, now))
}

pub(super) fn fit_of_event(schemas: [&LoadedSchema; 2], shapes: [&Shape; 2]) -> Fit {
    let is_ignored = |change: &Change<'_>| {
        let Some(field) = change.fields[1] else { return false };
        let inner = schemas[1].types().fields_within(&field.kind);
        let is_personal = field.is_personal || inner.iter().any(|(_, it)| it.is_personal);
        let is_new_id =
            shapes[1].fields.iter().any(|it| it.number == change.number && it.is_new_id);
        !is_personal && !is_new_id && !matches!(field.label, Label::Oneof(_))
    };
    let changes = difference(schemas, shapes).changes;
    // An added field can have the value of a removed one, which a replay would then lack.
    let counts =
        |it: &&Change<'_>| it.effect.extends() || matches!(it.effect, Effect::Removed { .. });
    fit(changes.iter().filter(counts), is_ignored)
}

/// A write also deletes the value of a removed field, which the previous version needs. The fill of a
/// rollback checks the presence of each value.
pub(super) fn fit_of_rows(schemas: [&LoadedSchema; 2], tables: [&Table; 2]) -> Fit {
    let counts = |it: &&Change<'_>| match it.effect {
        Effect::GainsPresence | Effect::LosesPresence => false,
        effect => effect.extends() || matches!(effect, Effect::Removed { .. }),
    };
    let changes = difference(schemas, tables.map(|it| &*it.layout.row)).changes;
    fit(changes.iter().filter(counts), |_| true)
}

fn fit<'c>(
    changes: impl Iterator<Item = &'c Change<'c>>,
    is_ignored: impl Fn(&Change<'_>) -> bool,
) -> Fit {
    let fit = |it: &Change<'_>| match it.effect == Effect::Added && it.is_column() && is_ignored(it)
    {
        true => Fit::Extended,
        false => Fit::None,
    };
    changes.map(fit).max().unwrap_or(Fit::Exact)
}

/// Returns the work of the rollback from `now` to `was`, without its module, or the name of a table
/// that it cannot restore.
pub(crate) fn fill(was: &LoadedSchema, now: &LoadedSchema) -> Result<Fill, &'static str> {
    let mut fill = Fill { is_rollback: true, ..Fill::default() };
    for fate in fates(was, now) {
        let [old, new] = match fate {
            Fate::Kept(tables) => tables,
            Fate::Replayed(None, new) | Fate::Converted { old: None, new, .. } | Fate::New(new) => {
                fill.dropped.push(new.info.id);
                continue;
            }
            Fate::Replayed(Some(old), _)
            | Fate::Converted { old: Some(old), .. }
            | Fate::Dropped(old) => {
                return Err(old.info.name);
            }
        };
        let fields = new.fields_beyond(old).map(|field| (field.number, Vec::new())).collect();
        let table = FilledTable { fields, ..copy(new.info.id, old) };
        let known_indexes = old.info.indexes.len();
        let work = carry_over([now, was], [new, old], table.clone());
        if table.is_copy() {
            fill.tables.push(work);
            fill.dropped.push(new.info.id);
            continue;
        }
        if work != table {
            let (first_index, skips_rows) = (u32::MAX, !work.is_checked);
            fill.tables.push(FilledTable {
                first_index,
                skips_rows,
                fields: BTreeMap::new(),
                ..work
            });
        }
        if !table.fields.is_empty() || new.info.indexes.len() > known_indexes {
            fill.leftovers.push(FilledTable { first_index: known_indexes as u32 + 1, ..table });
        }
    }
    fill.tables.sort_by_key(|table| table.source);
    Ok(fill)
}

/// Lists the fields whose values a rollback deletes.
pub(crate) fn lost_fields(was: &LoadedSchema, now: &LoadedSchema) -> Vec<Loss> {
    let mut lost = Vec::new();
    for fate in fates(was, now) {
        let Fate::Kept([old, new]) = fate else { continue };
        for field in new.fields_beyond(old) {
            let name = format!("{}.{}", new.info.name, field.public_name);
            lost.push(Loss::new(&name, format!("the rollback would delete the values of {name}")));
        }
    }
    lost
}
