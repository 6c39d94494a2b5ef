//! Finds the changes of a schema that keep all bytes readable, but give stored data another meaning.
//!
//! Timers, messages, runs and subscriptions store names. A field whose number has another name is
//! either renamed, or a different field from another branch.

use std::collections::BTreeSet;

use super::LoadedSchema;
use super::change::is_widened;
use super::fill::{Fate, ended_migration, fates};
use super::table::Table;
use crate::message::shape::{Field, Kind, Shape};

/// Describes each stored declaration that has another public name.
pub(crate) fn renamed(was: &LoadedSchema, now: &LoadedSchema) -> Vec<String> {
    let mut named = Vec::<[&Shape; 2]>::new();
    let mut unnamed = Vec::<[&Shape; 2]>::new();
    for (info, old) in was.info.events.iter().zip(&was.events) {
        let position = now.info.events.iter().position(|it| it.id == info.id);
        named.extend(position.map(|at| [&*old.shape, &*now.events[at].shape]));
    }
    for (info, old) in was.info.methods.iter().zip(&was.methods).filter(|(it, _)| !it.read_only) {
        let new = now.info.method(info.name).map(|id| &now.methods[usize::from(id.0)]);
        named.extend(new.map(|new| [&*old.request, &*new.request]));
    }
    unnamed.extend(results_of_calls(was, now).map(|(_, results)| results));
    // The new name in a row concerns nobody else, if the lock has seen the rename.
    let outside = fields([&named[..], &unnamed, &seen_by_clients(was, now)].concat());
    let is_deliberate = |message: &str, old: &Field| {
        let former = (old.number, old.public_name.clone());
        let is_row = |it: &&Table| it.layout.row.public_full_name == message;
        now.tables.iter().find(is_row).is_some_and(|it| it.past.former_names.contains(&former))
            && outside.iter().all(|(other, ..)| *other != message)
    };
    for old in &was.tables {
        let new = now.tables.iter().find(|it| it.declared_id == old.declared_id);
        unnamed.extend(new.map(|new| [&*old.layout.row, &*new.layout.row]));
    }

    let mut found = BTreeSet::new();
    for [old, new] in named.iter().map(|pair| pair.map(|it| &it.public_full_name)) {
        found.extend((old != new).then(|| format!("{old} is now {new}")));
    }
    for (message, old, new) in fields([named, unnamed].concat()) {
        let Some(old) = old else { continue };
        let mut compare =
            |old_name: &str, new_name: &str| {
                let number = new.number;
                found.extend((old_name != new_name).then(|| {
                    format!("in field {number} of {message}, {old_name} is now {new_name}")
                }));
            };
        if !is_deliberate(message, old) {
            compare(&old.public_name, &new.public_name);
        }
        if let (Kind::Enum(old), Kind::Enum(new)) = (&old.kind, &new.kind) {
            for lost in
                old.iter().filter(|old| new.iter().all(|it| it.public_name != old.public_name))
            {
                if let Some(new) = new.iter().find(|it| it.number == lost.number) {
                    compare(&lost.public_name, &new.public_name);
                }
            }
        }
    }
    let advice = "keep the old name with `public_name`; after a merge, give the new declaration a free number";
    found.into_iter().map(|change| format!("{change}; {advice}")).collect()
}

/// Describes the lost rows and values of tables, and the numbers that clients would receive as text.
pub(crate) fn lost(was: &LoadedSchema, now: &LoadedSchema) -> Vec<String> {
    let mut lost = Vec::new();
    let fates = fates(was, now);
    // A split can move the values of a removed field to another table. Only its author knows which.
    let is_split = |table: &Table| {
        fates.iter().any(|it| matches!(it, Fate::Converted { source: Some(it), .. } if it.info.id == table.info.id))
    };
    for &fate in &fates {
        match fate {
            Fate::Dropped(old) => {
                lost.push(format!("the rows of table {} are deleted", old.info.name))
            }
            Fate::Kept([old, new]) => {
                lost.extend(other_table(old, new));
                let unless = if is_split(old) { ", unless `convert` copies them" } else { "" };
                lost.extend(old.fields_beyond(new).map(|field| {
                    format!(
                        "the values of {}.{} are deleted{unless}",
                        old.info.name, field.public_name
                    )
                }));
            }
            Fate::Replayed(Some(old), new) => {
                lost.extend(other_table(old, new));
                lost.extend(old.past.converted_as.map(|_| {
                    format!(
                        "the replay replaces the converted rows of table {} by those that apply writes \
                         for the old events",
                        old.info.name
                    )
                }));
                let fields = old.layout.row.fields.iter();
                lost
                    .extend(fields.filter(|it| old.past.backfilled.contains(&it.number)).map(|it| {
                    format!(
                        "the replay replaces the backfilled values of {}.{} by those that apply \
                         writes for the old events",
                        old.info.name, it.public_name
                    )
                }));
            }
            Fate::Converted { source, old: Some(old), new } => {
                lost.extend(other_table(old, new));
                let is_source = source.is_some_and(|it| it.info.id == old.info.id);
                lost.extend(
                    (!is_source)
                        .then(|| format!("the rows of table {} are replaced", old.info.name)),
                );
            }
            Fate::Replayed(None, _) | Fate::Converted { old: None, .. } | Fate::New(_) => {}
        }
    }
    lost.extend(ended_migration(was, now).map(|version| {
        format!(
            "if the migration to version {version} of apply has begun and is unfinished, the service \
             refuses requests from the start of the fill until a push succeeds"
        )
    }));
    for (message, old, new) in fields(seen_by_clients(was, now)) {
        if is_widened(old, new) && !now.has_json_numbers {
            lost.push(format!(
                "clients receive {message}.{} as a string in JSON, because it has 64 bits; update \
                 them first",
                new.public_name
            ));
        }
    }
    lost
}

fn other_table(old: &Table, new: &Table) -> Option<String> {
    let [was, now] = [old, new].map(|it| it.info.name);
    (was != now && !new.past.former_names.contains(&(0, was.to_owned()))).then(|| {
        format!(
            "table {now} takes the place of table {was}, which this project has never renamed; merge \
             the deployed commit, and give the new table a free id"
        )
    })
}

/// Returns the old and the new form of each response, event and request of an outside call.
fn seen_by_clients<'s>(was: &'s LoadedSchema, now: &'s LoadedSchema) -> Vec<[&'s Shape; 2]> {
    let responses = was.info.methods.iter().zip(&was.methods).filter_map(|(info, old)| {
        Some([&*old.response, &*now.methods[usize::from(now.info.method(info.name)?.0)].response])
    });
    let events = was.info.events.iter().zip(&was.events).filter_map(|(info, old)| {
        Some([&*old.shape, &*now.events[now.event_position(info.id)?].shape])
    });
    let calls = was.targets.values().filter(|it| it.endpoint.is_some()).filter_map(|old| {
        let name = &old.request.public_full_name;
        let new = now.targets.values().find(|it| it.request.public_full_name == *name)?;
        Some([&*old.request, &*new.request])
    });
    responses.chain(events).chain(calls).collect()
}

/// Returns the requests of the outside calls whose results have a new field without presence, and
/// the requests that receive such results. Code would take the field's default in a stored result
/// for the answer of the provider.
pub(crate) fn incomplete_results(was: &LoadedSchema, now: &LoadedSchema) -> Vec<String> {
    let is_incomplete = |results| {
        fields(vec![results]).into_iter().any(|(_, old, new)| old.is_none() && !new.has_presence())
    };
    let mut requests = Vec::new();
    for (call, [result, _]) in results_of_calls(was, now).filter(|(_, it)| is_incomplete(*it)) {
        let is_result = |field: &Field| {
            field.shape().is_some_and(|it| it.public_full_name == result.public_full_name)
        };
        let replies = was.methods.iter().filter(|it| it.request.fields.iter().any(is_result));
        requests.extend(replies.map(|it| it.request.public_full_name.clone()));
        requests.push(call.to_owned());
    }
    requests
}

fn results_of_calls<'s>(
    was: &'s LoadedSchema,
    now: &'s LoadedSchema,
) -> impl Iterator<Item = (&'s str, [&'s Shape; 2])> {
    was.targets.values().filter(|it| it.endpoint.is_some()).filter_map(|old| {
        let name = &old.request.public_full_name[..];
        let new = now.targets.values().find(|it| it.request.public_full_name == name)?;
        Some((name, [&*old.response, &*new.response]))
    })
}

/// Returns each field of the new messages at any depth, after its message and its predecessor.
fn fields(mut pairs: Vec<[&Shape; 2]>) -> Vec<(&str, Option<&Field>, &Field)> {
    let mut seen = BTreeSet::new();
    let mut found = Vec::new();
    while let Some([old, new]) = pairs.pop() {
        if !seen.insert([&old.public_full_name, &new.public_full_name]) {
            continue;
        }
        for field in &new.fields {
            let before = old.fields.iter().find(|it| it.number == field.number);
            if let (Some(Kind::Message(old)), Kind::Message(new)) =
                (before.map(|it| &it.kind), &field.kind)
            {
                pairs.push([old, new]);
            }
            found.push((&new.public_full_name[..], before, field));
        }
    }
    found
}
