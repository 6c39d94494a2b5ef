//! Derives the rollback of a push that changes tables, and the data that prevents it.
//!
//! Invariant: a rollback loses no row. It deletes only the values of added fields, and the tables that
//! follow from events or from other rows. A replayed table is replayed again, with the previous code.

use onebox_service::migration::fill::{Fill, FilledTable};

use super::LoadedSchema;
use super::change::{has_field, has_new_mark, is_extended};
use super::fill::{Fate, add_replay, copy, ended_migration, fates, is_versioned, needs_format_7};
use super::table::Table;
use crate::message::shape::{Field, Kind, Label, Shape};

/// The use that the previous version can make of a message of its successor.
#[derive(Clone, Copy, PartialEq, Eq)]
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

pub(super) fn fit_of_event(old: &Shape, new: &Shape) -> Fit {
    let is_changed = |field: &Field| match old.fields.iter().find(|it| it.number == field.number) {
        Some(before) => {
            is_extended(Some(before), field)
                || matches!((&before.kind, &field.kind), (Kind::Message(old), Kind::Message(new))
                    if has_field(old, new, is_extended, &mut Vec::new()))
        }
        None => {
            field.is_personal
                || field.is_new_id
                || matches!(field.kind, Kind::Message(_))
                || matches!(field.label, Label::Oneof(_))
        }
    };
    if new.fields.iter().any(is_changed) {
        Fit::None
    } else if new.fields_beyond(old).next().is_some() {
        Fit::Extended
    } else {
        Fit::Exact
    }
}

pub(super) fn fit_of_rows(old: &Table, new: &Table) -> Fit {
    if lacks_field(old, new) { Fit::None } else { fit_of_event(&old.layout.row, &new.layout.row) }
}

/// A write also deletes the value of a removed field, which the previous version needs.
pub(super) fn lacks_field(old: &Table, new: &Table) -> bool {
    has_field(&new.layout.row, &old.layout.row, |kept, _| kept.is_none(), &mut Vec::new())
}

/// Returns the work of the rollback from `now` to `was`, without its module, or the name of a table
/// that it cannot restore.
pub(crate) fn fill(was: &LoadedSchema, now: &LoadedSchema) -> Result<Fill, &'static str> {
    let mut fill = Fill { is_rollback: true, ..Fill::default() };
    for fate in fates(was, now) {
        let [old, new] = match fate {
            Fate::Kept(tables) => tables,
            Fate::Replayed(Some(old), new) if !old.has_values_without_events() => {
                add_replay(&mut fill, old);
                fill.dropped.push(new.info.id);
                continue;
            }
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
        fill.guarded.extend(old.has_values_without_events().then_some(old.info.id));
        let fields = new.fields_beyond(old).map(|field| (field.number, Vec::new())).collect();
        let table = FilledTable { fields, ..copy(new.info.id, old) };
        let known_indexes = old.info.indexes.len();
        if table.is_copy() {
            fill.tables.push(table);
            fill.dropped.push(new.info.id);
        } else if !table.fields.is_empty() || new.info.indexes.len() > known_indexes {
            fill.leftovers.push(FilledTable { first_index: known_indexes as u32 + 1, ..table });
        }
    }
    fill.tables.sort_by_key(|table| table.source);
    fill.guarded.retain(|_| fill.replays);
    Ok(fill)
}

/// Returns the fields whose values a rollback deletes, like `notes.language`.
pub(crate) fn lost_fields(was: &LoadedSchema, now: &LoadedSchema) -> Vec<String> {
    let mut lost = Vec::new();
    for fate in fates(was, now) {
        if let Fate::Kept([old, new]) = fate {
            lost.extend(
                new.fields_beyond(old).map(|it| format!("{}.{}", new.info.name, it.public_name)),
            );
        }
    }
    lost
}
