//! Checks changes of the marks `personal` and `person_kind`. Code without the first would show sealed
//! values as text, and an erasure would miss the values of another kind.

use std::collections::BTreeSet;

use super::Comparison;
use crate::declaration::Declaration;
use crate::lock::{Lock, LockedField};
use crate::model::Model;
use crate::model::owners::{FIRST_KIND, missing_owner};
use crate::{SchemaError, options};

/// Nodes of the release serve beside a new Rust build, so the build must not seal their events
/// before an activation. A push needs no such rule, because it replaces the code of all nodes at once.
pub(crate) fn check_new_marks(
    release: &Lock,
    new: &Lock,
    model: &Model,
) -> Result<(), SchemaError> {
    let comparison = Comparison::new(release, new, model, "events");
    let newly_marked = |types: &BTreeSet<&str>| {
        let mut fields = Vec::new();
        for &name in types {
            let Some((old, now)) = release.messages.get(name).zip(new.messages.get(name)) else {
                continue;
            };
            for (number, _) in old.fields.iter().filter(|(_, field)| !field.personal) {
                if now.fields.get(number).is_some_and(|field| field.personal) {
                    fields.push((name.to_owned(), comparison.field(name, *number)));
                }
            }
        }
        fields
    };
    let rows = release.tables.values().map(|table| &table.row);
    let migrated = release.types_in(release.events.values().chain(rows));
    if let Some(version) = shared_migration(release, model)
        && has_marks(release, &migrated)
        && let Some((name, field)) = newly_marked(&migrated).first()
    {
        return Err(field.error(format!(
            "field `{}` of {name} was not personal in the release, whose nodes would check the \
             migration to version {version} by other marks; finish that migration, and set \
             oldest_version of the service to {version}",
            field.name()
        )));
    }
    let next = release.newest_version + 1;
    for (name, field) in newly_marked(&release.types_in(release.events.values())) {
        if options::field(&field).personal_since < next {
            return Err(field.error(format!(
                "field `{}` of {name} was not personal in the release, whose nodes would show \
                 sealed values during an upgrade; add `personal_since: {next}` to the field, \
                 and set newest_version of the service to {next}",
                field.name()
            )));
        }
    }
    Ok(())
}

/// Any project can have the kind of an upgraded one, whose rows need not name their person. Only a
/// table that has had personal fields before may rely on that.
pub(crate) fn check_rows(old: Option<&Lock>, model: &Model) -> Result<(), SchemaError> {
    let had_marks = |id: &u32| {
        let table = old.and_then(|old| Some((old, old.tables.get(id)?)));
        table.is_some_and(|(old, table)| has_marks(old, &old.types_in([&table.row])))
    };
    let new = model.tables.iter().filter(|it| !had_marks(&it.id));
    new.filter_map(|table| missing_owner(model, "row", &table.row)).next().map_or(Ok(()), Err)
}

/// Rejects the removal of the person from a row, which no lock shows for the kind of an upgrade.
pub(crate) fn check_kept_persons(running: &Model, model: &Model) -> Result<(), SchemaError> {
    let had_person = |id: u32| {
        let mut same = running.tables.iter().filter(|it| it.id == id);
        same.any(|it| missing_owner(running, "row", &it.row).is_none())
    };
    let kept = model.tables.iter().filter(|it| had_person(it.id));
    kept.filter_map(|table| missing_owner(model, "row", &table.row)).next().map_or(Ok(()), Err)
}

/// Returns the version of a migration that both the release and the new build can run.
fn shared_migration(release: &Lock, model: &Model) -> Option<u32> {
    let versions = release.tables.values().filter_map(|it| it.filled_in.max(it.replaced_in));
    versions.max().filter(|version| *version > model.versions.0)
}

/// Without a mark, no value is sealed, and a migration checks nothing.
fn has_marks(lock: &Lock, types: &BTreeSet<&str>) -> bool {
    let mut messages = types.iter().filter_map(|name| lock.messages.get(*name));
    messages.any(|message| message.fields.values().any(|field| field.personal))
}

impl Comparison<'_> {
    /// Returns the kind for which the old schema has sealed values, if a field now has another one.
    fn former_kind<'f>(&self, message: &str, [old, new]: [&'f LockedField; 2]) -> Option<&'f str> {
        if old.person_kind == new.person_kind {
            return None;
        }
        if !old.person_kind.is_empty() {
            return Some(&old.person_kind);
        }
        // An event or a row with personal fields has had an owner, which the lock does not list.
        let rows = self.old.tables.values().map(|table| &table.row);
        let own = self.old.types_in(self.old.messages.keys().filter(|it| *it == message));
        let has_owner = self.old.types_in(self.old.events.values().chain(rows)).contains(message);
        (has_owner && has_marks(self.old, &own)).then_some(FIRST_KIND)
    }

    /// A request keeps its mark, too, because `cancel` would not find its sealed timers.
    pub(super) fn check_kept_mark(
        &self,
        message: &str,
        number: u32,
        [old, new]: [&LockedField; 2],
    ) -> Result<(), SchemaError> {
        let is_stored = || self.new.types_in(self.new.stored_messages()).contains(message);
        if let Some(kind) = self.former_kind(message, [old, new])
            && is_stored()
        {
            return Err(self.field(message, number).error(format!(
                "field `{}` of {message} has stored values of the person_kind {kind:?}, and an \
                 erasure would miss them; write `(onebox.field).person_kind = {kind:?}`",
                new.name
            )));
        }
        if !old.personal || new.personal || !is_stored() {
            return Ok(());
        }
        Err(self.field(message, number).error(format!(
            "field `{}` of {message} is no longer marked personal, but its stored values are \
             sealed; mark it again, or declare a new field with a new number",
            new.name
        )))
    }
}
