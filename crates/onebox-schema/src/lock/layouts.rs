//! Gives a Rust build a new *layout* when the stored rows of the previous build do not fit it.
//!
//! A node starts only on data that has its layout, so no edit reaches a cluster without the plan of
//! `migrate prepare`. The lock keeps the earlier layouts, which tell a successor from another branch.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use onebox_difference::{Change, Difference, Effect};
use prost::Message;

use super::{Lock, LockFile, LockedTable};
use crate::model::Model;

/// The types between which a field can change.
const INTEGERS: [&str; 6] = ["int32", "int64", "sint32", "sint64", "uint32", "uint64"];

/// Fields that extend the `FileDescriptorSet` of a schema. FORMAT.md of `onebox-replica` has them.
#[derive(Clone, PartialEq, Message)]
struct Facts {
    #[prost(fixed64, repeated, packed = "false", tag = "52712")]
    layouts: Vec<u64>,
    #[prost(btree_map = "uint32, uint32", tag = "52713")]
    declared_ids: BTreeMap<u32, u32>,
    #[prost(uint32, repeated, tag = "52714")]
    removed_tables: Vec<u32>,
    #[prost(message, repeated, tag = "52715")]
    backfills: Vec<Backfill>,
    #[prost(bool, tag = "52716")]
    is_unreleased: bool,
    #[prost(message, repeated, tag = "52717")]
    former_names: Vec<FormerName>,
}

#[derive(Clone, PartialEq, Message)]
struct FormerName {
    #[prost(uint32, tag = "1")]
    table: u32,
    #[prost(string, tag = "2")]
    name: String,
}

#[derive(Clone, PartialEq, Message)]
struct Backfill {
    #[prost(uint32, tag = "1")]
    table: u32,
    #[prost(uint32, tag = "2")]
    field: u32,
    #[prost(string, optional, tag = "3")]
    text: Option<String>,
    #[prost(bytes = "vec", tag = "4")]
    encoded: Vec<u8>,
}

/// Returns the bytes to append to the descriptors of a build.
pub(crate) fn encoded(file: &LockFile, model: &Model) -> Vec<u8> {
    let lock = &file.built;
    let is_unreleased = file.protected().layouts != lock.layouts;
    let mut facts = Facts { layouts: lock.layouts.clone(), is_unreleased, ..Facts::default() };
    facts.removed_tables.extend(lock.removed_tables.iter().filter(|_| !lock.layouts.is_empty()));
    for table in &model.tables {
        facts
            .declared_ids
            .extend((table.id != table.declared_id).then_some((table.id, table.declared_id)));
        let past = &lock.tables[&table.id].past;
        let names = past.former_names.iter().filter(|(field, _)| *field == 0);
        facts
            .former_names
            .extend(names.map(|(_, name)| FormerName { table: table.id, name: name.clone() }));
        for &field in &past.backfilled {
            let declared = table.backfills.get(&field);
            facts.backfills.push(Backfill {
                table: table.id,
                field,
                text: declared.map(|it| it.text.clone()),
                encoded: declared.map(|it| it.encoded.clone()).unwrap_or_default(),
            });
        }
    }
    facts.encode_to_vec()
}

/// Appends a layout if the edit since the last build needs one. That build may have been deployed,
/// whether or not it is released.
pub(crate) fn advance(old: &LockFile, now: &mut Lock) {
    let was = &old.built;
    let plain = || was.tables.iter().filter(|(_, table)| table.is_plain());
    let removed = plain().map(|(id, _)| id).chain(&was.removed_tables);
    now.removed_tables.extend(removed.filter(|id| !now.tables.contains_key(id)));
    let changes_table = plain().any(|(id, table)| match now.tables.get(id) {
        Some(new) => {
            needs_fill([was, now], [table, new])
                || is_renamed(old, *id, now)
                || loses_field(old, *id, now)
        }
        None => true,
    });
    // With an unreleased layout, the build accepts new fields of events and another `apply`.
    let is_open = old.protected().layouts != was.layouts;
    let changes_event = was.events.iter().any(|(id, name)| {
        let is_added = |new| has_change([was, now], [name, new], |it| it.effect == Effect::Added);
        is_open && now.events.get(id).is_some_and(is_added)
    });
    let adds_table = now
        .tables
        .iter()
        .any(|(id, it)| !was.tables.contains_key(id) && (is_open || it.declared_id != *id));
    let replaces_field =
        old.release.as_ref().is_some_and(|it| replaced(it, was) != replaced(it, now));
    if changes_table || adds_table || changes_event || alters_values(was, now) || replaces_field {
        let mut hasher = DefaultHasher::new();
        now.declarations().hash(&mut hasher);
        now.layouts.push(hasher.finish().max(1));
    }
}

fn needs_fill([was, now]: [&Lock; 2], [old, new]: [&LockedTable; 2]) -> bool {
    let backfilled = |lock: &Lock, table: &LockedTable| {
        let numbers = lock.messages.get(&table.row).into_iter().flat_map(|row| row.fields.keys());
        Vec::from_iter(numbers.copied().filter(|it| table.past.backfilled.contains(it)))
    };
    let unversioned =
        |it: &LockedTable| it.indexes.iter().filter(|it| it.since_version == 1).count();
    unversioned(old) != unversioned(new) || backfilled(was, old) != backfilled(now, new)
}

/// Returns true if a table or a field of the release has got another name, which SQL and mirrors see.
fn is_renamed(old: &LockFile, id: u32, now: &Lock) -> bool {
    let Some(release) = &old.release else { return false };
    let (before, after) = (&old.built.tables[&id], &now.tables[&id]);
    let released = release.tables.values().find(|it| it.declared_id == after.declared_id);
    let Some(row) = released.and_then(|it| release.messages.get(&it.row)) else { return false };
    let name = |lock: &Lock, table: &LockedTable, number: &u32| {
        Some(lock.messages.get(&table.row)?.fields.get(number)?.name.clone())
    };
    let mut names =
        row.fields.keys().filter_map(|it| name(&old.built, before, it).zip(name(now, after, it)));
    before.name != after.name || names.any(|(old, new)| old != new)
}

/// Returns true if a row has lost or regained a field of the release. Two builds would write other rows.
fn loses_field(old: &LockFile, id: u32, now: &Lock) -> bool {
    let Some(release) = &old.release else { return false };
    let lacks = |(lock, table): (&Lock, &LockedTable), (other, whole): (&Lock, &LockedTable)| {
        has_change([lock, other], [&table.row, &whole.row], |it| it.effect == Effect::Added)
    };
    let [before, after] = [&old.built, now].map(|lock| (lock, &lock.tables[&id]));
    let released = release.tables.values().find(|it| it.declared_id == after.1.declared_id);
    let is_narrower = |table| released.is_some_and(|it| lacks(table, (release, it)));
    (lacks(after, before) && is_narrower(after)) || (lacks(before, after) && is_narrower(before))
}

/// Returns true if an integer has another type, or if a stored value would be lost or get another
/// meaning. Only the plan of a deployment can name that.
fn alters_values(was: &Lock, now: &Lock) -> bool {
    let has_other_width = |it: &Change<'_>| {
        let kinds = it.fields.map(|field| field.map_or("", |it| &it.kind));
        kinds[0] != kinds[1] && kinds.iter().all(|it| INTEGERS.contains(it))
    };
    let types = [was, now].map(Lock::types);
    let changes = |names: [&String; 2], test: &dyn Fn(&Change<'_>) -> bool| {
        Difference::between(types.each_ref(), names.map(String::as_str)).changes.iter().any(test)
    };
    // A draft can rename a message in the same edit.
    let events = was.events.iter().filter_map(|(id, name)| Some([name, now.events.get(id)?]));
    let rows = was.tables.iter().filter_map(|(id, it)| Some([&it.row, &now.tables.get(id)?.row]));
    let calls = was.methods.iter().filter_map(|it| it.stored().zip(now.method(&it.name)?.stored()));
    let calls =
        calls.flat_map(|(old, new)| [[&old.request, &new.request], [&old.response, &new.response]]);
    let namesakes = match was.released {
        Some(_) => Vec::from_iter(was.messages.keys()),
        None => Vec::from_iter(was.stored_messages()),
    };
    let mut kept = events.chain(rows).chain(calls);
    let mut pairs = kept.clone().chain(namesakes.into_iter().map(|it| [it, it]));
    let is_altered = |it: &Change<'_>| match it.effect {
        Effect::GainsPresence | Effect::LosesPresence | Effect::ValueRemoved { .. } => true,
        // After a release, `loses_field` finds the released fields, and a node checks the others.
        Effect::Removed { .. } | Effect::Reused => was.released.is_none(),
        _ => false,
    };
    pairs.any(|names| changes(names, &has_other_width)) || kept.any(|it| changes(it, &is_altered))
}

/// Lists the fields that the messages of writing methods have lost since the release, while they have
/// gained another one. Stored timers, runs and responses lack the value of the successor.
fn replaced(release: &Lock, lock: &Lock) -> Vec<(String, u32)> {
    let (types, mut fields) = ([release, lock].map(Lock::types), Vec::new());
    let calls =
        release.methods.iter().filter_map(|it| it.stored().zip(lock.method(&it.name)?.stored()));
    for (old, new) in calls.flat_map(|(old, new)| old.messages().into_iter().zip(new.messages())) {
        let changes = Difference::between(types.each_ref(), [old, new]).changes;
        for removed in changes.iter().filter(|it| matches!(it.effect, Effect::Removed { .. })) {
            let follows =
                |it: &Change<'_>| it.effect == Effect::Added && it.messages == removed.messages;
            fields.extend(
                changes
                    .iter()
                    .any(follows)
                    .then(|| (removed.messages[0].to_owned(), removed.number)),
            );
        }
    }
    fields
}

fn has_change(locks: [&Lock; 2], names: [&String; 2], test: fn(&Change<'_>) -> bool) -> bool {
    let types = locks.map(Lock::types);
    Difference::between(types.each_ref(), names.map(String::as_str)).changes.iter().any(test)
}
