//! Describes the changes of the tables in a push, for its author.

use super::LoadedSchema;
use super::change::is_widened;
use super::fill::{Fate, fates};
use super::table::Table;
use crate::message::shape::{Encoding, Field, Kind};

/// One line of a plan.
pub(crate) struct Change {
    /// A table, or one of its fields.
    pub(crate) subject: String,
    pub(crate) text: String,
}

/// Lists the changes with their costs.
pub(crate) fn changes(was: &LoadedSchema, now: &LoadedSchema) -> Vec<Change> {
    let of_table = |table: &Table, text: &str| Change {
        subject: table.info.name.to_owned(),
        text: text.to_owned(),
    };
    let mut changes = Vec::new();
    for fate in fates(was, now) {
        match fate {
            Fate::Kept([old, new]) => {
                changes.extend(of_keys(old, new).iter().map(|text| of_table(new, text)));
                changes.extend(of_fields(old, new));
            }
            Fate::Replayed(None, new) => changes.push(of_table(new, "new; filled from all events")),
            Fate::Replayed(Some(_), new) => {
                changes.push(of_table(new, "filled again from all events"));
            }
            Fate::New(new) => changes.push(of_table(new, "new and empty")),
            Fate::Dropped(old) => changes.push(of_table(old, "dropped; its rows are deleted")),
        }
    }
    changes
}

fn of_keys(old: &Table, new: &Table) -> Vec<String> {
    let names = |table: &Table, index: usize| {
        let fields = table.layout.keys[index].iter().map(|at| &table.layout.row.fields[*at]);
        Vec::from_iter(fields.map(|field| &field.public_name[..])).join(", ")
    };
    let is_unique = |table: &Table, index: usize| table.info.indexes[index - 1].unique;
    let only_in = |one: &Table, other: &Table| {
        let form = |table: &Table, index| (table.numbers_of(index), is_unique(table, index));
        let is_known =
            |index| (1..other.layout.keys.len()).any(|it| form(other, it) == form(one, index));
        Vec::from_iter((1..one.layout.keys.len()).filter(|index| !is_known(*index)).map(|index| {
            let kind = if is_unique(one, index) { "unique index" } else { "index" };
            format!("{kind} ({})", names(one, index))
        }))
    };
    let mut texts = Vec::new();
    texts.extend((old.info.name != new.info.name).then(|| format!("was {}", old.info.name)));
    let mut keys = Vec::new();
    keys.extend(
        (old.numbers_of(0) != new.numbers_of(0)).then(|| format!("new key ({})", names(new, 0))),
    );
    keys.extend(only_in(new, old).iter().map(|index| format!("new {index}")));
    keys.extend(only_in(old, new).iter().map(|index| format!("drops the {index}")));
    if old.info.id != new.info.id && keys.is_empty() {
        let text = "copies all rows, because schema.lock has another id for it; after an undone edit, \
                    restore that file, too";
        keys.push(text.to_owned());
    } else if old.info.id != new.info.id {
        keys.push("copies all rows".to_owned());
    } else if !keys.is_empty() {
        keys.push("reads all rows".to_owned());
    }
    texts.extend((!keys.is_empty()).then(|| keys.join("; ")));
    texts
}

fn of_fields(old: &Table, new: &Table) -> Vec<Change> {
    let change = |field: &Field, text: String| Change {
        subject: format!("{}.{}", new.info.name, field.public_name),
        text,
    };
    let [old_fields, fields] = [old, new].map(|table| &table.layout.row.fields);
    let mut changes = Vec::new();
    for field in fields {
        let Some(before) = old_fields.iter().find(|it| it.number == field.number) else {
            let value = new.backfills.get(&field.number).map(|it| &it.text);
            let text = value.map_or("new".to_owned(), |it| format!("new, {it:?} in all rows"));
            changes.push(change(field, text));
            continue;
        };
        if before.public_name != field.public_name {
            changes.push(change(field, format!("was {}", before.public_name)));
        }
        if is_widened(Some(before), field) {
            changes.push(change(field, format!("{} -> {}", type_name(before), type_name(field))));
        }
    }
    let removed = old_fields.iter().filter(|old| fields.iter().all(|it| it.number != old.number));
    changes.extend(removed.map(|field| change(field, "removed".to_owned())));
    changes
}

fn type_name(field: &Field) -> String {
    let Kind::Integer(integer) = field.kind else { unreachable!("only integers are widened") };
    let prefix = match (integer.encoding, integer.is_signed) {
        (Encoding::Zigzag, _) => "s",
        (_, true) => "",
        (_, false) => "u",
    };
    format!("{prefix}int{}", integer.bits)
}
