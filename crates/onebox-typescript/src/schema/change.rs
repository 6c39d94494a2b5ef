//! Compares the schema of a push with the running one.

use onebox_input::error_tags::OTHER_SCHEMA;
use onebox_schema::SchemaErrors;
use onebox_service::difference::{Difference, Effect};
use onebox_service::pushed::{EventField, NewData, ServiceChange};
use onebox_service::{Event, PersonErased};

use super::LoadedSchema;
use super::fill::{self, Fate};
use super::way_back::{self, Fit};
use crate::bundle::SchemaSource;
use crate::legacy;
use crate::message::shape::Shape;

/// Judges the schema of a push by the rules of this release, unless it is the running one.
pub(crate) fn judge(old: &SchemaSource, new: &SchemaSource) -> Result<(), SchemaErrors> {
    if (&old.main, &old.files) == (&new.main, &new.files) {
        return Ok(());
    }
    new.check().map(drop)
}

pub(crate) fn refusal(errors: SchemaErrors) -> String {
    let advice = "After a merge, first take schema.lock from the deployed commit.";
    format!("the schema cannot replace the running one:\n{errors}\n{advice} {OTHER_SCHEMA}")
}

/// Checks that `new` can replace `old`, and lists the data that only `new` understands.
pub(crate) fn between(old: &SchemaSource, new: &SchemaSource) -> Result<ServiceChange, String> {
    let (was, now) = (LoadedSchema::of(old, None)?, LoadedSchema::of(new, None)?);
    now.ancestry.check_is_runnable().map_err(|refusal| refusal.message)?;
    let mut change = ServiceChange { version: *now.versions.end(), ..ServiceChange::default() };
    let [running, pushed] =
        [was, now].map(|it| format!("{} draft {}", it.info.service, it.info.draft));
    if running != pushed {
        return Err(format!(
            "the schema cannot replace the running one: it is {pushed}, and the data is of \
             {running}; restore the name of the service and schema.lock from the deployed commit \
             {OTHER_SCHEMA}"
        ));
    }
    let ids = |schema: &LoadedSchema| Vec::from_iter(schema.info.tables.iter().map(|it| it.id));
    if (&old.main, &old.files, ids(was)) == (&new.main, &new.files, ids(now)) {
        return Ok(change);
    }
    new.read().and_then(|new| new.check_replaces(&old.read()?)).map_err(refusal)?;
    (change.changes_schema, change.new_data) = (true, new_data(was, now));
    if way_back::is_possible(was, now) {
        separate_extensions(was, now, &mut change);
    }
    change.event_fields = event_fields(was, now);
    if was.ancestry.is_outdated() {
        let tables = now.info.tables.iter().filter(|it| legacy::has_other_entries(it));
        change.new_data.tables.extend(tables.map(|it| it.id));
    }
    let fill = fill::between(was, now).map_err(|why| {
        format!("the schema cannot replace the running one: {why} {OTHER_SCHEMA}")
    })?;
    if let Some(fill) = fill {
        let dependent_data = match (way_back::fill(was, now), fill::ended_migration(was, now)) {
            (Err(table), _) => format!("the loss of the former rows of table {table}"),
            (Ok(_), Some(version)) => format!("the end of the migration to version {version}"),
            (Ok(_), None) if now.versions.end() > was.versions.end() => {
                format!("the tables that version {} of apply fills", change.version)
            }
            (Ok(_), None) => String::new(),
        };
        return Ok(ServiceChange {
            needs_fill: true,
            dependent_data,
            replaced_tables: fill.dropped,
            ..change
        });
    }
    for table in &now.tables {
        let Some(old) = was.info.tables.iter().find(|it| it.id == table.info.id) else { continue };
        for (position, since) in table.index_versions.iter().enumerate().skip(old.indexes.len()) {
            change.index_version = change.index_version.into_iter().chain([*since]).min();
            // The fill begins with the activation.
            change.dependent_data =
                format!("index {} of table {}", table.info.indexes[position].name, old.name);
        }
    }
    Ok(change)
}

fn new_data(was: &LoadedSchema, now: &'static LoadedSchema) -> NewData {
    let mut has_new_mark = false;
    let mut is_new = |old: Option<&Shape>, new: &Shape| {
        let Some(changes) = old.map(|old| difference([was, now], [old, new])) else { return true };
        has_new_mark |= changes.has(|it| it == Effect::GainsMark);
        changes.has(Effect::extends)
    };
    let mut new =
        NewData { version: now.versions.end() > was.versions.end(), ..NewData::default() };
    for (info, event) in now.info.events.iter().zip(&now.events) {
        let old = was.info.events.iter().position(|it| it.id == info.id);
        new.events.extend(
            is_new(old.map(|at| &*was.events[at].shape), &event.shape).then_some(info.id.0),
        );
    }
    for table in &now.tables {
        let old = was.tables.iter().find(|it| it.info.id == table.info.id);
        let is_changed = is_new(old.map(|it| &*it.layout.row), &table.layout.row)
            || old.is_some_and(|old| way_back::fit_of_rows([was, now], [old, table]) == Fit::None);
        new.tables.extend(is_changed.then_some(table.info.id));
    }
    for target in now.targets.values() {
        let name = &target.request.public_full_name;
        let old = was.targets.values().find(|it| it.request.public_full_name == *name);
        let is_changed = is_new(old.map(|it| &*it.request), &target.request)
            | is_new(old.map(|it| &*it.response), &target.response);
        new.requests.extend(is_changed.then(|| name.clone()));
    }
    // Without the mark, outputs would show the older values of an erased person again.
    new.events.extend(has_new_mark.then_some(PersonErased::ID.0));
    new
}

/// Lets only those events and rows prevent a rollback that the previous version cannot use.
fn separate_extensions(was: &LoadedSchema, now: &LoadedSchema, change: &mut ServiceChange) {
    let (NewData { events, tables, .. }, mut extended) = (&mut change.new_data, NewData::default());
    for (id, old, new) in common_events(was, now) {
        if way_back::fit_of_event([was, now], [old, new]) == Fit::Extended {
            events.retain(|it| *it != id);
            extended.events.push(id);
        }
    }
    tables.clear();
    for fate in fill::fates(was, now) {
        let (fit, table) = match fate {
            Fate::Kept([old, new]) => (way_back::fit_of_rows([was, now], [old, new]), new),
            Fate::Converted { new, .. } | Fate::New(new) => (Fit::None, new),
            Fate::Replayed(..) | Fate::Dropped(_) => continue,
        };
        match fit {
            Fit::Exact => {}
            Fit::Extended => extended.tables.push(table.info.id),
            Fit::None => tables.push(table.info.id),
        }
    }
    change.extended = Some(extended).filter(|it| *it != NewData::default());
}

fn event_fields(was: &LoadedSchema, now: &LoadedSchema) -> Vec<EventField> {
    let mut fields = Vec::new();
    for (event, old, new) in common_events(was, now) {
        fields.extend(new.fields_beyond(old).map(|field| {
            let mut declaration = format!("{} {}", field.type_name(), field.public_name);
            let inner = field.shape().map(|it| now.types().fields_within(&it.public_full_name));
            for (number, it) in inner.into_iter().flatten() {
                declaration +=
                    &format!(", {:?} {} {} = {number}", it.label, it.kind, it.name).to_lowercase();
            }
            EventField { event, number: field.number, declaration }
        }));
    }
    fields
}

/// Returns the id, the old shape and the new shape of each event in both schemas.
pub(super) fn common_events<'s>(
    was: &'s LoadedSchema,
    now: &'s LoadedSchema,
) -> impl Iterator<Item = (u32, &'s Shape, &'s Shape)> {
    was.info.events.iter().zip(&was.events).filter_map(|(info, old)| {
        Some((info.id.0, &*old.shape, &*now.events[now.event_position(info.id)?].shape))
    })
}

/// Returns true if a stored event or row has a field that only `now` marks as personal.
pub(crate) fn has_new_mark(was: &LoadedSchema, now: &LoadedSchema) -> bool {
    let events = common_events(was, now).map(|(_, old, new)| [old, new]);
    let rows = fill::fates(was, now).into_iter().filter_map(|fate| match fate {
        Fate::Kept(tables) => Some(tables.map(|it| &*it.layout.row)),
        Fate::Replayed(..) | Fate::Converted { .. } | Fate::New(_) | Fate::Dropped(_) => None,
    });
    events.chain(rows).any(|it| difference([was, now], it).has(|it| it == Effect::GainsMark))
}

/// Compares a message of the first schema with one of the second.
pub(super) fn difference<'s>(
    schemas: [&'s LoadedSchema; 2],
    shapes: [&'s Shape; 2],
) -> Difference<'s> {
    Difference::between(schemas.map(LoadedSchema::types), shapes.map(|it| &it.public_full_name[..]))
}
