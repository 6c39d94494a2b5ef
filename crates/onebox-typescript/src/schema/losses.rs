//! Lists the losses of a push that follow from the two schemas alone.
//!
//! Timers, messages, runs and subscriptions store names. A field whose number has another name is either
//! renamed, or a different field from another branch.

use std::collections::BTreeSet;

use onebox_service::difference::{Change, Difference, Effect, Loss};

use super::LoadedSchema;
use super::change::{common_events, difference};
use super::fill::{Fate, ended_migration, fates};
use super::method::Method;
use super::table::Table;
use super::target::Target;
use crate::message::shape::Shape;

const KEEP_NAME: &str =
    "keep the old name with `public_name`; after a merge, give the new declaration a free number";

/// Returns the losses in the order of their names.
pub(crate) fn between(was: &LoadedSchema, now: &LoadedSchema) -> Vec<Loss> {
    let schemas = [was, now];
    let all = [of_names, of_tables, of_events, of_clients].map(|list| list(schemas));
    let mut losses = BTreeSet::from_iter(all.concat());
    losses.extend(ended_migration(was, now).map(|version| {
        let text = format!(
            "if the migration to version {version} of apply has begun and is unfinished, the service \
             refuses requests from the start of the fill until a push succeeds"
        );
        Loss::new("migration", text)
    }));
    losses.into_iter().collect()
}

/// Returns the public name of each method in both schemas, whether it only reads, and its two forms.
pub(super) fn common_methods(
    [was, now]: [&LoadedSchema; 2],
) -> impl Iterator<Item = (&'static str, bool, [&Method; 2])> {
    was.info.methods.iter().zip(&was.methods).filter_map(|(info, old)| {
        // Timers, messages and runs find their method by its request.
        let by_request = now.info.feature_of_request(info.request).filter(|_| !info.read_only);
        let new = &now.methods[usize::from(by_request.or_else(|| now.info.method(info.name))?.0)];
        Some((info.name, info.read_only, [old, new]))
    })
}

/// Returns the two forms of each request that code can address in both schemas.
pub(super) fn common_targets([was, now]: [&LoadedSchema; 2]) -> impl Iterator<Item = [&Target; 2]> {
    was.targets.values().filter_map(|old| {
        let name = &old.request.public_full_name;
        Some([old, now.targets.values().find(|it| it.request.public_full_name == *name)?])
    })
}

pub(super) fn short(full_name: &str) -> &str {
    full_name.rsplit('.').next().unwrap_or_default()
}

fn name_of(change: &Change<'_>) -> String {
    format!("{}.{}", short(change.messages[1]), change.field().map_or("", |it| &it.name))
}

fn events(schemas: [&LoadedSchema; 2]) -> impl Iterator<Item = [&Shape; 2]> {
    common_events(schemas[0], schemas[1]).map(|(_, old, new)| [old, new])
}

fn calls(schemas: [&LoadedSchema; 2]) -> impl Iterator<Item = [&Target; 2]> {
    common_targets(schemas).filter(|[old, _]| old.endpoint.is_some())
}

/// Returns the old and the new form of each response, event and request of an outside call.
fn seen_by_clients(schemas: [&LoadedSchema; 2]) -> impl Iterator<Item = [&Shape; 2]> {
    let responses = common_methods(schemas).map(|(.., it)| it.map(|it| &*it.response));
    responses.chain(events(schemas)).chain(calls(schemas).map(|it| it.map(|it| &*it.request)))
}

fn of_names(schemas @ [was, now]: [&LoadedSchema; 2]) -> Vec<Loss> {
    let writes = common_methods(schemas).filter(|(_, is_read_only, _)| !is_read_only);
    let named =
        Vec::from_iter(events(schemas).chain(writes.map(|(.., it)| it.map(|it| &*it.request))));
    let results = calls(schemas).map(|it| it.map(|it| &*it.response));
    let stored = Vec::from_iter(named.iter().copied().chain(results));
    // The new name in a row concerns nobody else, if the lock has seen the rename.
    let is_outside = |message: &str| {
        stored.iter().copied().chain(seen_by_clients(schemas)).any(|[_, it]| {
            let inner = now.types().fields_within(&it.public_full_name);
            it.public_full_name == message || inner.iter().any(|(_, it)| it.kind == message)
        })
    };
    let is_deliberate = |change: &Change<'_>, old: &str| {
        let is_row = |it: &&Table| it.layout.row.public_full_name == change.messages[1];
        let former = (change.number, old.to_owned());
        now.tables.iter().find(is_row).is_some_and(|it| it.past.former_names.contains(&former))
            && !is_outside(change.messages[1])
    };
    let rows = was.tables.iter().filter_map(|old| {
        let new = now.tables.iter().find(|it| it.declared_id == old.declared_id)?;
        Some([&*old.layout.row, &*new.layout.row])
    });
    let mut losses = Vec::new();
    for [old, new] in named.iter().map(|pair| pair.map(|it| &it.public_full_name)) {
        let text = format!("{old} is now {new}; {KEEP_NAME}");
        losses.extend((old != new).then(|| Loss::new(format!("names:{}", short(new)), text)));
    }
    for Difference { types, changes, .. } in
        stored.iter().copied().chain(rows).map(|it| difference(schemas, it))
    {
        for change in &changes {
            let [Some(old), Some(new)] = change.fields else { continue };
            let [old, new] = match change.effect {
                Effect::Renamed if !is_deliberate(change, &old.name) => [&old.name, &new.name],
                Effect::ValueRenamed(value) => {
                    [(0, old), (1, new)].map(|(at, it)| &types[at].enums[&it.kind].values[&value])
                }
                _ => continue,
            };
            let (number, message) = (change.number, change.messages[1]);
            let text = format!("in field {number} of {message}, {old} is now {new}; {KEEP_NAME}");
            losses.push(Loss::new(format!("names:{}", name_of(change)), text));
        }
    }
    losses
}

fn of_tables(schemas @ [was, now]: [&LoadedSchema; 2]) -> Vec<Loss> {
    let (fates, mut losses) = (fates(was, now), Vec::new());
    let is_source = |table: &Table| {
        fates.iter().any(|it| matches!(it, Fate::Converted { source: Some(it), .. } if it.info.id == table.info.id))
    };
    let of_rows = |old: &Table, fate: &str| {
        Loss::new(old.info.name, format!("the rows of table {} are {fate}", old.info.name))
    };
    let of_fields = |old: &Table, new: &Table| {
        // A conversion can move the values to another field or table. Only its author knows which.
        let unless = if is_source(old) { ", unless `convert` copies them" } else { "" };
        let changes = difference(schemas, [&old.layout.row, &new.layout.row]).changes;
        let removed = changes.iter().filter(|it| matches!(it.effect, Effect::Removed { .. }));
        Vec::from_iter(removed.map(|it| {
            let name = format!("{}.{}", old.info.name, it.path);
            Loss::new(&name, format!("the values of {name} are deleted{unless}"))
        }))
    };
    for &fate in &fates {
        match fate {
            Fate::Dropped(old) => losses.push(of_rows(old, "deleted")),
            Fate::Kept([old, new]) => {
                losses.extend(other_table(old, new));
                losses.extend(of_fields(old, new));
            }
            Fate::Replayed(Some(old), new) => {
                losses.extend(other_table(old, new));
                let lost = if old.has_values_without_events() {
                    ", and lose their backfilled or converted values"
                } else {
                    ""
                };
                losses.push(of_rows(
                    old,
                    &format!("replaced by those that this apply writes for the old events{lost}"),
                ));
            }
            Fate::Converted { source, old: Some(old), new } => {
                losses.extend(other_table(old, new));
                let is_own = source.is_some_and(|it| it.info.id == old.info.id);
                losses.extend(if is_own {
                    of_fields(old, new)
                } else {
                    vec![of_rows(old, "replaced")]
                });
            }
            Fate::Replayed(None, _) | Fate::Converted { old: None, .. } | Fate::New(_) => {}
        }
    }
    losses
}

fn other_table(old: &Table, new: &Table) -> Option<Loss> {
    let [was, now] = [old, new].map(|it| it.info.name);
    (was != now && !new.past.former_names.contains(&(0, was.to_owned()))).then(|| {
        let text = format!(
            "table {now} takes the place of table {was}, which this project has never renamed; merge \
             the deployed commit, and give the new table a free id"
        );
        Loss::new(format!("names:{now}"), text)
    })
}

/// Events stay for ever, and also in the archive, so no check can show that none is affected.
fn of_events(schemas: [&LoadedSchema; 2]) -> Vec<Loss> {
    let mut losses = Vec::new();
    for events in events(schemas).map(|it| difference(schemas, it)) {
        for change in events.changes.iter().filter(|it| it.effect.alters_values()) {
            let name = format!("{}.{}", short(events.roots[1]), change.path);
            let text = format!(
                "in the stored events, {}, for readers and for each later replay; restore the \
                 declaration, and add a new field beside it",
                events.harm(change, &name)
            );
            losses.push(Loss::new(format!("events:{name}"), text));
        }
    }
    losses
}

fn of_clients(schemas: [&LoadedSchema; 2]) -> Vec<Loss> {
    let mut losses = Vec::new();
    let widened = seen_by_clients(schemas).filter(|_| !schemas[1].has_json_numbers);
    for change in widened.flat_map(|it| difference(schemas, it).changes) {
        let text = format!(
            "clients receive {}.{} as a string in JSON, because it has 64 bits; update them first",
            change.messages[1],
            change.field().map_or("", |it| &it.name)
        );
        let name = format!("clients:{}", name_of(&change));
        losses.extend((change.effect == Effect::Widened).then(|| Loss::new(name, text)));
    }
    for (method, _, forms) in common_methods(schemas).filter(|(_, is_read_only, _)| *is_read_only) {
        for shapes in [forms.map(|it| &*it.request), forms.map(|it| &*it.response)] {
            let query = difference(schemas, shapes);
            losses.extend(query.changes.iter().find(|it| it.effect.misreads()).map(|change| {
                let text = format!(
                    "in the queries that are under way, {}; give the field a number that it has \
                     never had",
                    query.harm(change, &name_of(change))
                );
                Loss::new(format!("queries:{method}"), text)
            }));
        }
    }
    losses
}
