//! Compares the layouts of two builds, and derives the fill between them. The command and each leader
//! make the same comparison.

use std::collections::BTreeSet;
use std::fmt;

use super::Layout;
use super::messages::{FieldPair, is_in_oneof, is_wider, kind};
use crate::migration::fill::{Deployment, Fill, FilledTable};
use crate::migration::outline::TableOutline;
use crate::personal::PersonalFields;

/// The way from the running layout to the next one.
pub struct LayoutChange {
    running: &'static Layout,
    next: &'static Layout,
    is_rollback: bool,
    /// The running and the next form of each table that keeps its rows.
    pub kept: Vec<[&'static TableOutline; 2]>,
    /// The tables that begin empty.
    pub added: Vec<&'static TableOutline>,
    /// The tables that the next build lacks.
    pub dropped: Vec<&'static TableOutline>,
}

/// The reason why no deployment leads from one layout to another.
#[derive(Debug, PartialEq, Eq)]
pub enum Misfit {
    /// The build has another service, or another draft of it.
    OtherService,
    /// The build precedes the running one.
    Earlier,
    /// A rollback needs a build that precedes the running one.
    NotEarlier,
    /// The build lacks this part of the running one.
    Stale(String),
    /// This change of the running build has lost data, or allows data that the earlier build misreads.
    NoWayBack(String),
    /// One of the builds replaces tables in this version of `apply`.
    Migration(u32),
    /// Only one of the builds has this personal field.
    Mark(String),
    /// A new table has the id of a dropped one, which the cluster still has.
    ReusedId {
        /// The name of the new table.
        table: &'static str,
        /// The name of the dropped one.
        dropped: &'static str,
    },
    /// The stored rows have this field already.
    LateBackfill(String),
    /// The cluster has never received the `backfill` of this field.
    SkippedBackfill(String),
    /// A field has the number of one that an undone build has stored in events.
    Abandoned {
        /// The field of this build, and its event.
        field: String,
        /// The type and the name in the undone build.
        former: String,
    },
}

impl fmt::Display for Misfit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const MERGE: &str = "merge the deployed commit, and take its schema.lock";
        match self {
            Misfit::OtherService => write!(f, "the cluster has another service or draft; {MERGE}"),
            Misfit::Earlier => write!(
                f,
                "this build precedes the running one; {MERGE}, or add --back to return to it"
            ),
            Misfit::NotEarlier => {
                f.write_str("this build does not precede the running one; omit --back")
            }
            Misfit::Stale(part) => write!(f, "this build lacks {part} of the running one; {MERGE}"),
            Misfit::NoWayBack(part) => {
                write!(f, "this build cannot return, because of {part}; deploy a corrected build")
            }
            Misfit::Migration(version) => write!(
                f,
                "version {version} of apply has a migration; deploy and finish it without the other changes"
            ),
            Misfit::Mark(field) => write!(
                f,
                "only one of the builds has the personal field {field}; deploy that change without the others"
            ),
            Misfit::ReusedId { table, dropped } => write!(
                f,
                "table {table} has the id of table {dropped}, which this project has never renamed, and \
                 which the cluster still has; give the new table an unused id"
            ),
            Misfit::LateBackfill(field) => write!(
                f,
                "the field {field} has stored values already, so its `backfill` would have no effect; \
                 remove the option, or declare a field with a new name and a new number"
            ),
            Misfit::SkippedBackfill(field) => write!(
                f,
                "the field {field} has had the option `backfill`, which this cluster has never received; \
                 restore the option; if you have abandoned it, take schema.lock from the deployed commit"
            ),
            Misfit::Abandoned { field, former } => write!(
                f,
                "the field {field} has the number that the events of an undone build use for `{former}`; \
                 take schema.lock from the deployed commit, and choose another number"
            ),
        }
    }
}

impl std::error::Error for Misfit {}

impl LayoutChange {
    /// `version` is the active version of `apply`.
    ///
    /// # Errors
    /// The next build would misread or lose data that no plan can list.
    pub fn between(
        [running, next]: [&'static Layout; 2],
        version: u32,
        is_rollback: bool,
    ) -> Result<LayoutChange, Misfit> {
        let [own, other] = [running, next].map(|it| (it.schema.service, it.schema.draft));
        let migration = running.last_migration.max(next.last_migration);
        match (is_rollback, running.follows(next.id)) {
            _ if own != other => return Err(Misfit::OtherService),
            (true, false) => return Err(Misfit::NotEarlier),
            (false, true) => return Err(Misfit::Earlier),
            (false, false) if !next.follows(running.id) => {
                return Err(Misfit::Stale(format!("the layout {:016x}", running.id)));
            }
            _ if migration > version => return Err(Misfit::Migration(migration)),
            (true, true) | (false, false) => {}
        }
        let counterpart = |of: &Layout, table: &TableOutline, within: &'static Layout| {
            within
                .tables
                .iter()
                .find(|it| within.facts.declared_id(it.id) == of.facts.declared_id(table.id))
        };
        let change = LayoutChange {
            running,
            next,
            is_rollback,
            kept: running
                .tables
                .iter()
                .filter_map(|it| Some([it, counterpart(running, it, next)?]))
                .collect(),
            added: next
                .tables
                .iter()
                .filter(|it| counterpart(next, it, running).is_none())
                .collect(),
            dropped: running
                .tables
                .iter()
                .filter(|it| counterpart(running, it, next).is_none())
                .collect(),
        };
        change.check_tables()?;
        change.check_messages()?;
        Ok(change)
    }

    fn lack(&self, part: String) -> Misfit {
        if self.is_rollback { Misfit::NoWayBack(part) } else { Misfit::Stale(part) }
    }

    fn check_tables(&self) -> Result<(), Misfit> {
        if self.is_rollback
            && let Some(table) = self.added.first()
        {
            return Err(self.lack(format!("the drop of table {}", table.name)));
        }
        let is_unknown = |it: &&&TableOutline| !self.next.facts.removed_tables.contains(&it.id);
        if !self.is_rollback
            && let Some(table) = self.dropped.iter().find(is_unknown)
        {
            return Err(self.lack(format!("the table {}", table.name)));
        }
        for [old, new] in &self.kept {
            let [fewer, more] = if self.is_rollback { [new, old] } else { [old, new] };
            let later = if self.is_rollback { self.running } else { self.next };
            if old.id != new.id
                && old.name != new.name
                && !later.facts.was_named(more.id, fewer.name)
            {
                return Err(match self.is_rollback {
                    true => self.lack(format!("the drop of table {}", new.name)),
                    false => Misfit::ReusedId { table: new.name, dropped: old.name },
                });
            }
            if old.id == new.id && !more.keys.starts_with(&fewer.keys) {
                return Err(self.lack(format!("an index of table {}", old.name)));
            }
            for field in new.fields.iter().filter(|_| !self.is_rollback) {
                let name = format!("{}.{}", new.name, field.name);
                let [before, value] = [(self.running, old), (self.next, new)]
                    .map(|(of, table)| Some(&of.facts.backfill(table.id, field.number)?.encoded));
                match (old.field(field.number), &field.backfill) {
                    (None, None) if value.is_some() => return Err(Misfit::SkippedBackfill(name)),
                    (Some(_), Some(_)) if before != value => {
                        return Err(Misfit::LateBackfill(name));
                    }
                    (None | Some(_), _) => {}
                }
            }
        }
        Ok(())
    }

    /// Returns the names of each event in both builds.
    fn events(&self) -> Vec<[String; 2]> {
        let ids = self.running.schema.events.iter().map(|it| it.id);
        ids.filter_map(|id| Some([self.running.event_name(id)?, self.next.event_name(id)?]))
            .collect()
    }

    fn pairs<'m>(&self, messages: impl Iterator<Item = [&'m str; 2]>) -> Vec<FieldPair<'m>> {
        self.running.messages.pairs(self.next.messages, messages.collect())
    }

    fn rows<'m>(&self) -> impl Iterator<Item = [&'m str; 2]> {
        self.kept
            .iter()
            .map(|[old, new]| [self.running.row_name(old.id), self.next.row_name(new.id)])
    }

    fn check_messages(&self) -> Result<(), Misfit> {
        let mut events = self.running.schema.events.iter();
        if let Some(event) = events.find(|it| self.next.event_name(it.id).is_none()) {
            return Err(self.lack(format!("the event {}", event.name)));
        }
        // The wipe after a rollback removes only the fields that a deployment preserves.
        let stays = |pair: &FieldPair<'_>| {
            let [Some(field), None] = pair.fields else { return false };
            !pair.messages.contains(&"")
                && (is_in_oneof(field) || self.rows().all(|row| row != pair.messages))
        };
        if self.is_rollback
            && let Some(pair) = self.pairs(self.rows()).into_iter().find(stays)
        {
            return Err(self.lack(format!("the added field {}", name_of(&pair))));
        }
        let events = self.events();
        let marks = [self.running, self.next].map(|it| PersonalFields::of(it.schema));
        for pair in self.pairs(events.iter().map(|[old, new]| [&old[..], new]).chain(self.rows())) {
            let FieldPair { messages, number, fields } = pair;
            let is_personal =
                |at: usize| marks[at].is_some_and(|it| it.is_personal(messages[at], number));
            // An erasure would miss the values that one build does not know as personal.
            let is_removed = fields[1].is_none() && !self.is_rollback;
            if is_personal(0) != is_personal(1) && !is_removed {
                return Err(Misfit::Mark(name_of(&pair)));
            }
            let part = match fields {
                _ if messages.contains(&"") => continue,
                [Some(old), Some(new)] if old.label() != new.label() => "the label",
                [Some(old), Some(new)]
                    if kind(old) != kind(new) && !is_wider(&kind(old), &kind(new)) =>
                {
                    "the type"
                }
                [None, _] if self.running.messages.reserves(messages[0], number) => "the removal",
                [_, None] if is_removed && !self.next.messages.reserves(messages[1], number) => {
                    "the declaration"
                }
                [_, _] => continue,
            };
            return Err(self.lack(format!("{part} of the field {}", name_of(&pair))));
        }
        Ok(())
    }

    /// Lists the stored values that are lost, and the fields that change for clients and subscribers.
    pub fn losses(&self) -> Vec<String> {
        let mut losses = BTreeSet::from_iter(
            self.dropped.iter().map(|it| format!("table {} is dropped", it.name)),
        );
        let mut others = BTreeSet::from_iter(self.running.messages.names());
        for pair in self.pairs(self.rows()) {
            others.remove(pair.messages[0]);
            if let [Some(old), Some(new)] = pair.fields
                && old.proto3_optional() != new.proto3_optional()
                && kind(new) != "message"
            {
                losses.insert(format!("the stored defaults of {} count as absent", name_of(&pair)));
            }
            if pair.fields[1].is_none() && !pair.messages.contains(&"") {
                losses.insert(format!("the values of {} are lost", name_of(&pair)));
            }
        }
        let events = self.events();
        let methods = self.running.messages.methods.iter();
        let methods =
            methods.filter_map(|(name, old)| Some((old, self.next.messages.methods.get(name)?)));
        let messages = methods.flat_map(|(old, new)| [0, 1].map(|at| [&old[at][..], &new[at]]));
        // These include the messages of refusals, hooks and outside calls.
        let messages = messages.chain(others.into_iter().map(|name| [name; 2]));
        for pair in self.pairs(messages.chain(events.iter().map(|[old, new]| [&old[..], new]))) {
            let [Some(old), Some(new)] = pair.fields else { continue };
            let [old, new] = [old, new].map(|it| format!("{} {}", kind(it), it.name()));
            if old != new {
                losses.insert(format!(
                    "clients of {} get `{new}` instead of `{old}`",
                    short(pair.messages[1])
                ));
            }
        }
        losses.into_iter().collect()
    }

    /// Returns the reason why the running build could not return afterwards.
    pub fn check_way_back(&self, version: u32) -> Option<Misfit> {
        LayoutChange::between([self.next, self.running], version, !self.is_rollback).err()
    }

    /// Returns the work of the deployment.
    pub fn fill(&self) -> Fill {
        let mut fill = Fill {
            module: self.next.hash.0.to_vec(),
            is_rollback: self.is_rollback,
            ..Fill::default()
        };
        let mut deployment = Deployment {
            next: self.next.id,
            base: self.running.hash.0.to_vec(),
            added: self.added.iter().map(|it| it.id).collect(),
            ..Deployment::default()
        };
        for &[old, new] in &self.kept {
            let (forward, back) = (towards(old, self.next, new), towards(new, self.running, old));
            let has_leftovers =
                !back.fields.is_empty() || (!back.is_copy() && old.keys.len() > new.keys.len());
            if self.is_rollback && has_leftovers {
                let first_index = new.keys.len() as u32;
                fill.leftovers.push(FilledTable { target: new.id, first_index, ..back.clone() });
            }
            fill.dropped.extend(forward.is_copy().then_some(old.id));
            if forward.is_copy() || !forward.fields.is_empty() || new.keys.len() > old.keys.len() {
                fill.tables.push(forward);
            }
            deployment.back.push(back);
        }
        fill.tables.sort_by_key(|table| table.source);
        fill.dropped.extend(self.dropped.iter().map(|it| it.id));
        fill.exportable.extend(self.dropped.iter().map(|it| (it.id, it.name.to_owned())));
        Fill { deployment: Some(Box::new(deployment)), ..fill }
    }
}

/// Returns the keys and fields that the build of `source` must write for the other build.
fn towards(source: &TableOutline, layout: &Layout, target: &TableOutline) -> FilledTable {
    let declared = |number| layout.messages.field(layout.row_name(target.id), number);
    let fields =
        target.fields_beyond(source).filter(|it| !declared(it.number).is_some_and(is_in_oneof));
    let first_value =
        |number| layout.facts.backfill(target.id, number).map(|it| it.encoded.clone());
    let is_time = |number: &u32| declared(*number).is_some_and(|it| kind(it) == "message");
    let is_new = |number: &u32| !source.keys[0].fields.contains(number);
    FilledTable {
        source: source.id,
        target: target.id,
        first_index: if source.id == target.id { source.keys.len() as u32 } else { 0 },
        fields: fields.map(|it| (it.number, first_value(it.number).unwrap_or_default())).collect(),
        key_times: target.keys[0].fields.iter().copied().filter(is_time).filter(is_new).collect(),
        is_converted: false,
    }
}

fn name_of(pair: &FieldPair<'_>) -> String {
    let at = usize::from(pair.fields[0].is_none());
    format!("{}.{}", short(pair.messages[at]), pair.fields[at].map_or("", |it| it.name()))
}

fn short(full_name: &str) -> &str {
    full_name.rsplit('.').next().unwrap_or_default()
}
