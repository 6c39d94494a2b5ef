//! Finds the changes of a schema that keep all bytes readable, but give stored data another meaning.
//!
//! Timers, messages, runs and subscriptions store names. A field whose number has another name is
//! either renamed, or a different field from another branch.

use std::collections::BTreeSet;

use super::LoadedSchema;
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
    for old in &was.tables {
        let new = now.tables.iter().find(|it| it.info.id == old.info.id);
        unnamed.extend(new.map(|new| [&*old.layout.row, &*new.layout.row]));
    }
    unnamed.extend(results_of_calls(was, now).map(|(_, results)| results));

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
        compare(&old.public_name, &new.public_name);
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
