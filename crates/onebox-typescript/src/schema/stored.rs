//! Compares the messages that a cluster stores with the next schema.
//!
//! Invariant: a change is a loss only while a stored message has a value that it concerns.

use std::collections::{BTreeMap, BTreeSet};

use onebox_service::difference::{Change, Difference, Effect, Loss};
use onebox_service::pushed::{StoredAs, StoredMessage};
use onebox_service::row_treatment::Push;

use super::LoadedSchema;
use super::change::{common_events, difference};
use super::fill::is_forbidden;
use super::losses::{common_methods, common_targets, short};
use super::table::Table;
use crate::message::shape::Shape;

/// The role of a message, and the name of its request or the id of its event.
type Place<'s> = (StoredAs, &'s str, u32);

/// The changes that can concern stored messages.
pub(crate) struct StoredChanges<'s> {
    running: &'s LoadedSchema,
    /// A role without a known type has each candidate, with the name of its method.
    by_place: BTreeMap<Place<'s>, Vec<(&'s str, Difference<'s>)>>,
    /// The messages in the results of outside calls.
    answers: BTreeSet<&'s str>,
    /// The rows and the numbers of the fields with a `backfill`, which no copy of a row receives.
    backfilled: BTreeSet<(&'s str, u32)>,
}

impl<'s> StoredChanges<'s> {
    /// `results` has the types that the transactions of runs return in each version, if they are known.
    pub(crate) fn between(
        schemas @ [was, now]: [&'s LoadedSchema; 2],
        results: [Option<&BTreeSet<String>>; 2],
    ) -> Self {
        let mut answers = BTreeSet::new();
        for target in was.targets.values().filter(|it| it.endpoint.is_some()) {
            let name = &target.response.public_full_name[..];
            answers.insert(name);
            answers.extend(was.types().fields_within(name).iter().map(|(_, it)| &it.kind[..]));
        }
        let backfilled = now.tables.iter().flat_map(|table| {
            let filled = table.backfills.iter().filter(|(_, it)| !it.encoded.is_empty());
            filled.map(|(number, _)| (&table.layout.row.public_full_name[..], *number))
        });
        let backfilled = backfilled.collect();
        let mut all =
            StoredChanges { running: was, by_place: BTreeMap::new(), answers, backfilled };
        let mut add = |place: Place<'s>, method, shapes: [&'s Shape; 2]| {
            let changes = difference(schemas, shapes);
            if changes.changes.iter().any(|it| all.concerns(place.0, it)) {
                all.by_place.entry(place).or_default().push((method, changes));
            }
        };
        for (name, _, forms) in common_methods(schemas).filter(|(_, is_read_only, _)| !is_read_only)
        {
            let (requests, request) =
                (forms.map(|it| &*it.request), &forms[0].request.public_full_name[..]);
            if let [Some(old), Some(new)] = forms.map(super::method::Method::output) {
                add((StoredAs::Start, request, 0), name, requests);
                add((StoredAs::Output, request, 0), name, [old, new]);
            }
            for role in [StoredAs::Timer, StoredAs::Message, StoredAs::Reply] {
                add((role, request, 0), name, requests);
            }
            for role in [StoredAs::KeyedRequest, StoredAs::ImportedRequests] {
                add((role, "", 0), name, requests);
            }
            add((StoredAs::Response, "", 0), name, forms.map(|it| &*it.response));
        }
        if was.methods.iter().any(|it| it.output().is_some()) {
            for forms in common_targets(schemas) {
                let place = (StoredAs::CallResult, &forms[0].request.public_full_name[..], 0);
                add(place, "", forms.map(|it| &*it.response));
            }
            for (id, old, new) in common_events(was, now) {
                add((StoredAs::Signal, "", id), "", [old, new]);
            }
            let [old, new] = [0, 1].map(|at| {
                let shapes = schemas[at].shapes.by_name.iter();
                let used =
                    shapes.filter(|(name, _)| results[at].is_none_or(|it| it.contains(*name)));
                Vec::from_iter(used.map(|(_, shape)| &**shape))
            });
            for shapes in old.iter().flat_map(|it| successors(it, [&old, &new])) {
                add((StoredAs::StepResult, "", 0), "", shapes);
            }
        }
        all
    }

    /// Returns the kinds of rows in which a change can concern a message.
    pub(crate) fn holders(&self) -> Vec<Push> {
        let holders = |role: StoredAs| match role {
            StoredAs::Row => &[][..],
            StoredAs::Timer => &[Push::Timers],
            StoredAs::Message => &[Push::Messages],
            StoredAs::Reply => &[Push::Messages, Push::Calls],
            StoredAs::Response => &[Push::Responses, Push::Receipts],
            StoredAs::KeyedRequest => &[Push::Responses],
            StoredAs::ImportedRequests => &[Push::Imports],
            StoredAs::Start
            | StoredAs::CallResult
            | StoredAs::Signal
            | StoredAs::StepResult
            | StoredAs::Output => &[Push::Runs],
        };
        self.by_place.keys().flat_map(|(role, ..)| holders(*role)).copied().collect()
    }

    fn concerns(&self, role: StoredAs, change: &Change<'_>) -> bool {
        match change.effect {
            // The same JSON gets other bytes. A removed field or value makes the request invalid.
            effect if matches!(role, StoredAs::KeyedRequest | StoredAs::ImportedRequests) => {
                matches!(effect, Effect::GainsPresence | Effect::LosesPresence)
            }
            // Code would take the zero for the answer of the provider, or for the value of an older row.
            Effect::Added => {
                let is_answer = matches!(role, StoredAs::CallResult | StoredAs::Message)
                    && self.answers.contains(change.messages[0]);
                let is_read_by_code = !matches!(role, StoredAs::Response | StoredAs::Output);
                is_answer
                    || (is_read_by_code
                        && self.backfilled.contains(&(change.messages[1], change.number)))
            }
            // The number of another message has another meaning.
            Effect::Renamed => {
                role == StoredAs::StepResult && change.messages[0] != change.messages[1]
            }
            effect => effect.alters_values(),
        }
    }

    /// A hash does not show whether its request has had a default, so each change counts.
    fn of_hashes(&self, stored: &StoredMessage, kind: &str, harm: &str) -> Vec<Loss> {
        let mut losses = Vec::new();
        for (method, changes) in self.by_place.get(&(stored.role(), "", 0)).into_iter().flatten() {
            for change in changes.changes.iter().filter(|it| self.concerns(stored.role(), it)) {
                let (tenant, path) = (&stored.tenant, &change.path);
                let text = format!(
                    "in tenant {tenant}, {harm} if {path} of {method} has its default, because the \
                     request gets other bytes; keep the declaration beside a new field"
                );
                losses.push(Loss::new(format!("{kind}:{method}.{path}"), text));
            }
        }
        losses
    }

    pub(crate) fn losses(&self, stored: &StoredMessage) -> Vec<Loss> {
        let (role, schema, mut losses) = (stored.role(), &self.running.info, Vec::new());
        let workflow = schema.feature_of_request(&stored.workflow).map(|it| schema.info(it).name);
        let (kind, holder, until) = match role {
            StoredAs::Row => return losses,
            StoredAs::KeyedRequest => {
                return self.of_hashes(stored, "retries", "a retry with a stored key is refused");
            }
            StoredAs::ImportedRequests => {
                return self.of_hashes(
                    stored,
                    "imports",
                    "a repeated import does not find its rows",
                );
            }
            StoredAs::Timer => ("timers", "a timer", "the timers have ended"),
            StoredAs::Message | StoredAs::Reply => ("messages", "a waiting message", "it has run"),
            StoredAs::Response => ("responses", "a stored response", "its key has expired"),
            StoredAs::Output => ("runs", "the result of a run", "the runs have expired"),
            StoredAs::Start | StoredAs::CallResult | StoredAs::Signal | StoredAs::StepResult => {
                ("runs", "the journal of a run", "the runs have ended")
            }
        };
        let place = (role, &stored.request[..], stored.id);
        let candidates = self.by_place.iter().filter(|(it, _)| **it == place).flat_map(|it| it.1);
        for (method, changes) in candidates {
            for change in changes.affecting(&stored.bytes, |it, _| self.concerns(role, it)) {
                let harm =
                    changes.harm(change, &format!("{}.{}", short(changes.roots[0]), change.path));
                let remedy = match change.effect {
                    Effect::Added => "make the field `optional` and handle its absence".to_owned(),
                    Effect::Renamed => format!("keep the type of the result until {until}"),
                    _ => format!("keep the declaration beside a new field until {until}"),
                };
                let text = format!("in {holder} of tenant {}, {harm}; {remedy}", stored.tenant);
                let method = workflow.unwrap_or(method);
                losses.push(Loss::new(format!("{kind}:{method}.{}", change.path), text));
            }
        }
        losses
    }
}

/// Pairs the type of a transaction's result with each type as which the next code may read it.
fn successors<'s>(shape: &'s Shape, [old, new]: [&[&'s Shape]; 2]) -> Vec<[&'s Shape; 2]> {
    let has = |all: &[&Shape], one: &Shape| {
        all.iter().any(|it| it.public_full_name == one.public_full_name)
    };
    let is_successor = |it: &&&Shape| match has(new, shape) {
        true => it.public_full_name == shape.public_full_name,
        false => !has(old, it),
    };
    new.iter().filter(is_successor).map(|it| [shape, *it]).collect()
}

/// Describes the first value of a row that the next table would read differently.
pub(crate) fn misfit(
    schemas: [&LoadedSchema; 2],
    tables: [&Table; 2],
    row: &[u8],
) -> Option<String> {
    let changes = difference(schemas, tables.map(|it| &*it.layout.row));
    let change = *changes.affecting(row, is_forbidden).first()?;
    Some(format!(
        "{}; change such rows first, or compute their values with `from_rows` and `convert`",
        changes.harm(change, &change.path)
    ))
}
