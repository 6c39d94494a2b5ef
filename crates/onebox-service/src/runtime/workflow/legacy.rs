//! Replays a run of edition 2026, whose function sees clear values, and empty ones after an erasure.
//!
//! Such a function can sort or filter by these values, so an erasure can give its steps to other
//! persons:
//!
//! ```text
//! before:  ann, bob, cat | dan      the journal has three calls
//! after:   "",  ann, bob | cat      dan is erased; cat would be billed again
//! ```
//!
//! Invariant: a run continues only if each step certainly has its former person. Otherwise it is
//! parked.

use std::collections::{BTreeMap, BTreeSet};

use super::personal::owners_in;
use super::replay::stop;
use crate::author::personal::encoding::{self, Value};
use crate::author::personal::envelope::Header;
use crate::author::personal::fields::PersonalFields;
use crate::author::personal::legacy::{STAND_IN, has_stand_in, named_in};
use crate::author::personal::owners::Owners;
use crate::author::personal::sealer::Sealer;
use crate::person::erased_at;
use crate::platform::journal::{Entry, EntryKind, Run};
use crate::{Fault, Keyspace, Reason, Time, restore_time};

/// The persons in the journal of a run.
#[derive(Default)]
pub(super) struct ClearJournal {
    /// The journal lacks values.
    is_erased: bool,
    /// The readable values that the function has received.
    living: Owners,
    /// The calls that lack values, by the numbers of their entries.
    incomplete_calls: BTreeSet<u64>,
    /// The results of transactions without sealed values, by the numbers of their entries.
    unsealed_results: BTreeSet<u64>,
    /// The log time of the first entry with a value of each person.
    first_met: BTreeMap<String, u64>,
    /// The log time of the last signal.
    last_signal: u64,
    /// The log time and the request of the start.
    start: (u64, Vec<u8>),
    /// An erasure may have changed the order of steps that the journal cannot compare.
    has_uncertain_order: bool,
    /// An input whose value an erasure has removed, although its person may be alive.
    doubtful_input: Option<u64>,
}

impl ClearJournal {
    /// Replaces the data of each entry by its clear text.
    pub(super) fn open(
        sealer: &mut Sealer,
        space: &dyn Keyspace,
        run: &Run,
        entries: &mut [Entry],
    ) -> Result<ClearJournal, Fault> {
        let mut journal = ClearJournal::default();
        if !sealer.guesses.is_order_accepted {
            journal.doubtful_input = doubtful_input(sealer, space, entries)?;
        }
        let mut received = Vec::new();
        let mut named = BTreeSet::new();
        let mut has_others = false;
        // The first entry from which the function has several persons, one of whom is erased.
        let mut mixed_from = None;
        for (position, entry) in entries.iter_mut().enumerate() {
            let (header, message) = Header::split(&entry.data).unwrap_or_default();
            if entry.kind() == EntryKind::Transaction && header.values.is_empty() {
                journal.unsealed_results.insert(entry.number);
            }
            // A person whose values are empty has no token, so only the list reveals that person.
            let has_list = header.values.iter().any(|value| is_in_list(message, &value.path));
            for owner in owners_in(&header).flatten() {
                journal.first_met.entry(owner).or_insert(entry.time);
            }
            let missing = sealer.missing;
            entry.data = sealer.open(space, &entry.data)?.into_owned();
            let name = sealer.fields.type_of_entry(&run.workflow, entry);
            sealer.note(&name, &entry.data);
            journal.is_erased |= sealer.missing > missing;
            named.extend(sealer.fields.persons(&name, &entry.data));
            has_others |= has_list && sealer.missing > missing && entry.kind() != EntryKind::Call;
            if entry.kind() == EntryKind::Signal {
                journal.last_signal = entry.time;
            }
            if entry.kind() != EntryKind::Call {
                received.extend(header.values);
            } else if sealer.missing > missing {
                journal.incomplete_calls.insert(entry.number);
            }
            if entry.kind() == EntryKind::Start {
                journal.start = (entry.time, entry.data.clone());
            }
            if journal.is_erased && (has_others || journal.first_met.len().max(named.len()) > 1) {
                mixed_from.get_or_insert(position);
            }
        }
        sealer.guesses.is_journal_erased = journal.is_erased;
        sealer.guesses.has_several_persons = mixed_from.is_some();
        named.extend(journal.first_met.keys().cloned());
        sealer.guesses.persons_of_run = named;
        for value in received.iter().filter(|_| journal.is_erased) {
            if let Some(opened) = value.open(sealer.keys(space)?, space)? {
                journal.living.note(&opened.value, opened.owners);
            }
        }
        if let Some(position) = mixed_from.filter(|_| !sealer.guesses.is_order_accepted) {
            journal.has_uncertain_order =
                journal.has_unchecked_steps(sealer, space, &entries[position + 1..])?;
        }
        Ok(journal)
    }

    /// Notes the persons in a result from before their marks. Only the function knows its type
    /// `name`. Otherwise, a call could send the value of an erased person for a living one, and its
    /// failure could end the run without the steps for the others.
    pub(super) fn note_older_result(&self, sealer: &mut Sealer, name: &str, result: &Entry) {
        if !self.unsealed_results.contains(&result.number) {
            return;
        }
        let mut has_value = false;
        sealer.fields.visit(name, &result.data, &mut |it| has_value |= !it.value.is_empty());
        if has_value {
            sealer.note(name, &result.data);
        }
        let guesses = &mut sealer.guesses;
        guesses.persons_of_run.extend(sealer.fields.persons(name, &result.data));
        guesses.has_several_persons |= guesses.persons_of_run.len() > 1;
    }

    /// Returns true if steps precede the last erasure, and their comparison cannot confirm their order.
    /// A replay compares only the name of a transaction, and calls without values are all equal.
    fn has_unchecked_steps(
        &self,
        sealer: &Sealer,
        space: &dyn Keyspace,
        entries: &[Entry],
    ) -> Result<bool, Fault> {
        // After a restore, only the keyring can have an erasure.
        let mut last_erasure = restore_time::of(space, sealer.tenant)?;
        for person in self.first_met.keys() {
            last_erasure = last_erasure.max(erased_at(space, sealer.tenant, person)?);
        }
        let steps = Vec::from_iter(entries.iter().filter(|entry| !entry.is_input()));
        if steps.iter().any(|step| Some(Time(step.time)) > last_erasure) {
            return Ok(false);
        }
        let persons = BTreeSet::from_iter(self.first_met.keys().cloned());
        let fields = sealer.fields;
        let shows_person = |call: &Entry| {
            let mut has_value = false;
            fields.visit(&call.name, &call.data, &mut |it| {
                has_value |= !self.living.sources_of(it.value).is_empty();
            });
            has_value
                || !fields.persons(&call.name, &call.data).is_empty()
                || !named_in(&persons, &call.data).is_empty()
        };
        if steps.iter().any(|step| step.kind() == EntryKind::Transaction) {
            return Ok(true);
        }
        let calls = steps.iter().filter(|step| step.kind() == EntryKind::Call);
        let (checked, unchecked): (Vec<&Entry>, Vec<&Entry>) =
            calls.partition(|it| shows_person(it));
        Ok(match Vec::from_iter(unchecked.iter().filter(|it| fields.has(&it.name)))[..] {
            [] => false,
            // The calls after that of the erased person confirm its place.
            [only] => {
                !self.incomplete_calls.contains(&only.number)
                    || checked.last().is_none_or(|last| last.number < only.number)
            }
            [..] => true,
        })
    }

    /// Ends the execution if an erasure may have changed the person of a transaction, or the value
    /// of a living person.
    pub(super) fn check_certainty(&self) {
        if self.has_uncertain_order {
            stop(Reason::CallKeysUncertain.refusal(
                "one of the persons of this run is erased, and the function now sees empty values \
                 for that person; `retry` this run by its id if the order of its steps does not \
                 depend on personal values, or else `abandon` it",
            ));
        }
        if let Some(number) = self.doubtful_input {
            stop(Reason::CallKeysUncertain.refusal(format!(
                "an erasure has emptied a value in entry {number}, which names no person, and may \
                 be that of a living one; `retry` this run by its id if it can continue without \
                 that value, or else complete its work, and `abandon` it"
            )));
        }
    }

    /// Returns true if a step has each readable value of a stored call, and has no value of a living
    /// person in place of an erased one.
    pub(super) fn is_same_request(
        &self,
        fields: &PersonalFields,
        stored: &Entry,
        step: &Entry,
    ) -> bool {
        // After an upgrade, the function names the person of a call that is under way.
        let mut request = step.data.clone();
        if fields.declares_owners && fields.own_person(&stored.name, &stored.data).is_none() {
            request = fields.without_person(&step.name, &request);
        }
        if request == stored.data {
            return true;
        }
        if !self.is_erased
            || fields.blank(&stored.name, &stored.data) != fields.blank(&step.name, &request)
        {
            return false;
        }
        let [kept, repeated] = [stored, step].map(|call| {
            let mut values = Vec::new();
            fields.visit(&call.name, &call.data, &mut |it| {
                values.push((it.field.to_owned(), it.value.to_vec()));
            });
            values
        });
        let mut kept = kept.iter().filter(|(_, value)| value != STAND_IN).peekable();
        let is_incomplete = self.incomplete_calls.contains(&stored.number);
        let fits = repeated.iter().all(|it| {
            kept.next_if_eq(&it).is_some()
                || has_stand_in(&it.1)
                || (is_incomplete && self.living.sources_of(&it.1).is_empty())
        });
        fits && kept.next().is_none()
    }

    /// Returns true if a lost call with the same key may have been for another person. The key of a
    /// call that does not send the id of its person is the same for everybody.
    pub(super) fn may_have_served_another(
        &self,
        fields: &PersonalFields,
        call: &Entry,
        restored_at: Time,
    ) -> bool {
        let Some((header, message)) = Header::split(&call.data) else { return false };
        let message = &fields.without_omitted_person(&call.name, message)[..];
        if !fields.persons(&call.name, message).is_empty() {
            return false;
        }
        let owners = BTreeSet::from_iter(owners_in(&header).flatten());
        let (started_at, request) = &self.start;
        let is_known = |owner: &String| {
            self.first_met.get(owner).is_some_and(|at| *at < restored_at.0)
                || (*started_at <= restored_at.0 && named_in(&owners, request).contains(owner))
        };
        let mut met = self.first_met.keys();
        // The call of an erased person has no values.
        if owners.is_empty() {
            return met.len() > 1 || !met.all(is_known) || self.last_signal >= restored_at.0;
        }
        let is_certain = owners.iter().all(is_known) && met.all(|it| owners.contains(it));
        !is_certain && named_in(&owners, message).is_empty()
    }
}

/// Returns the first entry with a value of several guessed owners, one of whom was erased after the
/// last step. A later step proves that an operator has accepted the loss.
fn doubtful_input(
    sealer: &mut Sealer,
    space: &dyn Keyspace,
    stored: &[Entry],
) -> Result<Option<u64>, Fault> {
    let last_step = stored.iter().rfind(|entry| !entry.is_input()).map(|step| Time(step.time));
    for entry in stored.iter().filter(|entry| entry.kind() != EntryKind::Call) {
        for person in sealer.erased_co_owners(space, &entry.data)? {
            // After a restore, only the keyring can have an erasure.
            let erased = erased_at(space, sealer.tenant, &person)?;
            if erased.max(restore_time::of(space, sealer.tenant)?) >= last_step {
                return Ok(Some(entry.number));
            }
        }
    }
    Ok(None)
}

/// Returns true if a path leads through an item of a list that has several messages.
fn is_in_list(message: &[u8], path: &[u32]) -> bool {
    let [position, rest @ ..] = path else { return false };
    let Some((number, Value::Delimited(item))) = encoding::fields(message).nth(*position as usize)
    else {
        return false;
    };
    !rest.is_empty()
        && (encoding::fields(message).filter(|it| it.0 == number).count() > 1
            || is_in_list(item, rest))
}
