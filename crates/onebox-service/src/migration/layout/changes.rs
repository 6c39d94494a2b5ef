//! Compares the layouts of two builds, and derives the fill between them. The command and each leader
//! make the same comparison.

use std::collections::BTreeSet;
use std::fmt;

use onebox_difference::{Change, Difference, Effect, Label, Loss};

use super::Layout;
use super::messages::{is_in_oneof, kind};
use crate::migration::fill::{Deployment, Fill, FilledTable};
use crate::migration::outline::TableOutline;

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

    fn difference<'d>(&self, names: [&'d str; 2]) -> Difference<'d> {
        Difference::between([self.running, self.next].map(|it| &it.types), names)
    }

    fn rows(&self, [old, new]: [&TableOutline; 2]) -> Difference<'static> {
        self.difference([self.running.row_name(old.id), self.next.row_name(new.id)])
    }

    fn check_messages(&self) -> Result<(), Misfit> {
        let mut events = self.running.schema.events.iter();
        if let Some(event) = events.find(|it| self.next.event_name(it.id).is_none()) {
            return Err(self.lack(format!("the event {}", event.name)));
        }
        let rows = Vec::from_iter(self.kept.iter().map(|it| self.rows(*it)));
        // The wipe after a rollback removes only the fields that a deployment preserves.
        let stays = |it: &&Change<'_>| {
            let [Some(field), None] = it.fields else { return false };
            self.is_rollback && (matches!(field.label, Label::Oneof(_)) || !it.is_column())
        };
        if let Some(change) = rows.iter().flat_map(|it| &it.changes).find(stays) {
            return Err(self.lack(format!("the added field {}", name_of(change))));
        }
        let events = self.events();
        let events = events.iter().map(|[old, new]| self.difference([old, new]));
        for difference in events.chain(rows) {
            self.check_marks(&difference)?;
            for change in &difference.changes {
                let part = match change.effect {
                    Effect::Relabelled => "the label",
                    Effect::Retyped => "the type",
                    Effect::Reused => "the removal",
                    Effect::Removed { is_reserved: false } if !self.is_rollback => {
                        "the declaration"
                    }
                    _ => continue,
                };
                return Err(self.lack(format!("{part} of the field {}", name_of(change))));
            }
        }
        Ok(())
    }

    /// An erasure would miss the values that one build does not know as personal.
    fn check_marks(&self, difference: &Difference<'_>) -> Result<(), Misfit> {
        let is_marked = |it: &&Change<'_>| {
            let has_marks = |at: usize| {
                it.fields[at].is_some_and(|field| {
                    let inner = difference.types[at].fields_within(&field.kind);
                    field.is_personal || inner.iter().any(|(_, it)| it.is_personal)
                })
            };
            match it.effect {
                Effect::GainsMark | Effect::LosesMark => true,
                Effect::Added => has_marks(1),
                Effect::Removed { .. } => self.is_rollback && has_marks(0),
                _ => false,
            }
        };
        difference
            .changes
            .iter()
            .find(is_marked)
            .map_or(Ok(()), |it| Err(Misfit::Mark(name_of(it))))
    }

    /// Lists the stored values that are lost, and the fields that change for clients and subscribers.
    pub fn losses(&self) -> Vec<Loss> {
        let dropped =
            |it: &&TableOutline| Loss::new(it.name, format!("table {} is dropped", it.name));
        let mut losses = BTreeSet::from_iter(self.dropped.iter().map(dropped));
        let mut add = |prefix: &str, difference: &Difference<'_>| {
            for change in difference.changes.iter().filter(|it| it.effect.alters_values()) {
                let text = difference.harm(change, &name_of(change));
                losses.insert(Loss::new(format!("{prefix}.{}", change.path), text));
            }
        };
        let types = &self.running.types;
        let mut others = BTreeSet::from_iter(types.messages.keys().map(String::as_str));
        for &tables in &self.kept {
            let rows = self.rows(tables);
            add(tables[1].name, &rows);
            others.remove(rows.roots[0]);
            for (_, field) in types.fields_within(rows.roots[0]) {
                others.remove(&field.kind[..]);
            }
        }
        let events = self.events();
        // The events of an undone build keep their added fields.
        for [old, new] in events.iter().filter(|_| !self.is_rollback) {
            add(&format!("events:{}", short(new)), &self.difference([old, new]));
        }
        let methods = self.running.messages.methods.iter();
        let methods = methods
            .filter_map(|(name, old)| Some((name, old, self.next.messages.methods.get(name)?)));
        // No build reads the timers, runs and responses of the other, so each such change counts.
        for ([_, name], old, new) in methods.clone().filter(|_| !self.is_rollback) {
            for at in [0, 1] {
                add(&format!("methods:{name}"), &self.difference([&old[at], &new[at]]));
            }
        }
        let messages = methods.flat_map(|(_, old, new)| [0, 1].map(|at| [&old[at][..], &new[at]]));
        // These include the messages of refusals, hooks and outside calls.
        let messages = messages.chain(others.into_iter().map(|name| [name; 2]));
        for names in messages.chain(events.iter().map(|[old, new]| [&old[..], new])) {
            for change in self.difference(names).changes {
                let [Some(old), Some(new)] = change.fields else { continue };
                if matches!(change.effect, Effect::Renamed | Effect::Widened | Effect::Retyped) {
                    let [old, new] =
                        [old, new].map(|it| format!("{} {}", short(&it.kind), it.name));
                    let message = short(change.messages[1]);
                    let text = format!("clients of {message} get `{new}` instead of `{old}`");
                    losses.insert(Loss::new(format!("clients:{}", name_of(&change)), text));
                }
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
        ..FilledTable::default()
    }
}

fn name_of(change: &Change<'_>) -> String {
    let at = usize::from(change.fields[0].is_none());
    format!("{}.{}", short(change.messages[at]), change.fields[at].map_or("", |it| &it.name))
}

fn short(full_name: &str) -> &str {
    full_name.rsplit('.').next().unwrap_or_default()
}
