//! Describes the changes of the tables in a push, for its author.

use onebox_service::EventId;
use onebox_service::pushed::ServiceChange;

use super::LoadedSchema;
use super::change::is_widened;
use super::fill::{Fate, fates};
use super::table::Table;
use super::way_back;
use crate::message::shape::Field;

/// One line of a plan.
pub(crate) struct Change {
    /// A table, or one of its fields.
    pub(crate) subject: String,
    pub(crate) text: String,
}

/// The amounts of stored data, with their units: `800 rows`, or `all rows` if that is unknown.
pub(crate) trait Amounts {
    fn rows(&mut self, running: &Table) -> String;
    fn events(&mut self) -> String;
}

/// Lists the changes with their costs.
pub(crate) fn changes(
    was: &LoadedSchema,
    now: &LoadedSchema,
    amounts: &mut dyn Amounts,
) -> Vec<Change> {
    let of_table = |table: &Table, text: &str| Change {
        subject: table.info.name.to_owned(),
        text: text.to_owned(),
    };
    let mut changes = Vec::new();
    let fates = fates(was, now);
    let replays = fates.iter().any(|it| matches!(it, Fate::Replayed(..)));
    for fate in fates {
        match fate {
            Fate::Kept([old, new]) => {
                if replays && (new.past.converted_as.is_some() || !new.past.backfilled.is_empty()) {
                    let text =
                        "keeps its backfilled or converted values, but the replay cannot read them";
                    changes.push(of_table(new, text));
                }
                changes.extend(of_keys(old, new, amounts).iter().map(|text| of_table(new, text)));
                changes.extend(of_fields(old, new, amounts));
                let idle =
                    "is converted already; its `from_rows` and `convert` have no further effect";
                changes.extend(new.from_rows.as_ref().map(|_| of_table(new, idle)));
            }
            Fate::Replayed(old, new) => {
                let verb = if old.is_some() { "filled again" } else { "new; filled" };
                changes.push(of_table(new, &format!("{verb} from {}", amounts.events())));
            }
            Fate::Converted { source, old, new } => {
                let Some(source) = source else { continue };
                let (is_new, rows) =
                    (if old.is_some() { "" } else { "new; " }, amounts.rows(source));
                let kept =
                    if old.is_some() { "; the former rows can be exported for 7 days" } else { "" };
                changes.push(of_table(
                    new,
                    &format!("{is_new}converts {rows} of {}{kept}", source.info.name),
                ));
            }
            Fate::New(new) => changes.push(of_table(new, "new and empty")),
            Fate::Dropped(old) => {
                changes.push(of_table(
                    old,
                    &format!("dropped; {} can be exported for 7 days", amounts.rows(old)),
                ));
            }
        }
    }
    changes
}

/// States how long `onebox rollback` can undo a change.
pub(crate) fn rollback(was: &LoadedSchema, now: &LoadedSchema, change: &ServiceChange) -> String {
    if !change.dependent_data.is_empty() {
        return format!("cannot be undone, because of {}", change.dependent_data);
    }
    let new = &change.new_data;
    let mut ends = Vec::from_iter(
        new.tables.iter().map(|id| format!("a write to {}", now.table(*id).info.name)),
    );
    ends.extend(
        new.events.iter().map(|id| format!("an event {}", now.info.event_name(EventId(*id)))),
    );
    for fate in fates(was, now) {
        let (Fate::Kept([old, new]) | Fate::Replayed(Some(old), new)) = fate else { continue };
        let lost = new_unique_keys(new, old).into_iter();
        ends.extend(
            lost.map(|index| {
                format!("a duplicate of ({}) in {}", names(old, index), new.info.name)
            }),
        );
    }
    let replays = way_back::fill(was, now).is_ok_and(|fill| fill.replays);
    let how = if replays { " by a replay with the running code" } else { "" };
    match ends.is_empty() {
        true => format!("can be undone{how}"),
        false => format!("can be undone{how} until {}", ends.join(", or ")),
    }
}

/// Returns the unique keys of `new` whose uniqueness follows from none of `old`. 0 is the primary key.
pub(crate) fn new_unique_keys(old: &Table, new: &Table) -> Vec<usize> {
    let unique = |table: &Table| {
        Vec::from_iter((0..table.layout.keys.len()).filter(|it| is_unique(table, *it)))
    };
    let mut keys = unique(new);
    keys.retain(|key| {
        let fields = new.numbers_of(*key);
        !unique(old).iter().any(|it| old.numbers_of(*it).iter().all(|it| fields.contains(it)))
    });
    keys
}

fn is_unique(table: &Table, index: usize) -> bool {
    index == 0 || table.info.indexes[index - 1].unique
}

pub(crate) fn names(table: &Table, index: usize) -> String {
    let fields = table.layout.keys[index].iter().map(|at| &table.layout.row.fields[*at]);
    Vec::from_iter(fields.map(|field| &field.public_name[..])).join(", ")
}

fn of_keys(old: &Table, new: &Table, amounts: &mut dyn Amounts) -> Vec<String> {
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
        keys.push(format!(
            "copies {}, because schema.lock has another id for it; after an undone edit, restore that \
             file, too",
            amounts.rows(old)
        ));
    } else if old.info.id != new.info.id {
        keys.push(format!("copies {}", amounts.rows(old)));
    } else if !keys.is_empty() {
        keys.push(format!("reads {}", amounts.rows(old)));
    }
    texts.extend((!keys.is_empty()).then(|| keys.join("; ")));
    texts
}

fn of_fields(old: &Table, new: &Table, amounts: &mut dyn Amounts) -> Vec<Change> {
    let change = |field: &Field, text: String| Change {
        subject: format!("{}.{}", new.info.name, field.public_name),
        text,
    };
    let [old_fields, fields] = [old, new].map(|table| &table.layout.row.fields);
    let mut changes = Vec::new();
    for field in fields {
        let Some(before) = old_fields.iter().find(|it| it.number == field.number) else {
            let value = new.backfills.get(&field.number).map(|it| &it.text);
            let text = value
                .map_or("new".to_owned(), |it| format!("new, {it:?} in {}", amounts.rows(old)));
            changes.push(change(field, text));
            continue;
        };
        if before.public_name != field.public_name {
            changes.push(change(field, format!("was {}", before.public_name)));
        }
        if is_widened(Some(before), field) {
            changes.push(change(field, format!("{} -> {}", before.type_name(), field.type_name())));
        }
    }
    changes.extend(old.fields_beyond(new).map(|field| change(field, "removed".to_owned())));
    changes
}
