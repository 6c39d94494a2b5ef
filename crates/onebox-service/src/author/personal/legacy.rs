//! Guesses the persons of a value whose message names none, for edition 2026 and its waiting work.
//!
//! The evidence is the personal values that the same request has read or recorded.

use std::collections::BTreeSet;

use super::encoding::{self, Edit, Value, is_message, rewrite};
use super::envelope::{Header, SealedValue};
use super::fields::Leaf;
use super::owners::{OWNERS_MAX, Owners, normalized};
use super::sealer::{Purpose, Sealer};
use crate::{Failure, Fault, Keyspace};

/// Replaces the erased values of a workflow that takes other steps with empty ones.
pub(crate) const STAND_IN: &[u8] = b"erased@erased.invalid";

/// The state of the guesses in one request.
#[derive(Default)]
pub(crate) struct Guesses {
    /// False if the schema, and the run of the request, declare all owners.
    pub(crate) is_enabled: bool,
    /// The request is a timer or a wake, which can be older than a mark.
    pub(crate) is_stored_work: bool,
    /// Envelopes open with a [`STAND_IN`] for each erased value.
    pub(crate) has_stand_ins: bool,
    /// The journal of the current run lacks values.
    pub(crate) is_journal_erased: bool,
    /// That journal also concerns other persons.
    pub(crate) has_several_persons: bool,
    /// The persons that the function of the current run has met.
    pub(crate) persons_of_run: BTreeSet<String>,
    /// An operator has accepted that an erasure may have changed the order of the run's steps.
    pub(crate) is_order_accepted: bool,
    /// The persons that the current message or call, or its reply, names.
    pub(crate) preferred: BTreeSet<String>,
    /// The persons that the events of the request name.
    pub(super) recorded_persons: BTreeSet<String>,
    /// The stored values in these events.
    pub(super) recorded_values: BTreeSet<Vec<u8>>,
}

impl Guesses {
    /// Returns true if `apply` gives the value of another row to the person of its event, as for a
    /// guest who becomes a customer. Otherwise a row can have values of several persons, such as an
    /// order with the name of its courier.
    pub(super) fn changes_owner(&self, leaf: &Leaf<'_>) -> bool {
        leaf.person.is_some_and(|person| self.recorded_persons.contains(person))
            && !self.recorded_values.contains(leaf.value)
    }
}

pub(crate) fn has_stand_in(value: &[u8]) -> bool {
    value.windows(STAND_IN.len()).any(|it| it.eq_ignore_ascii_case(STAND_IN))
}

impl Owners {
    /// Returns the persons of an equal value, or else of the known values inside this one.
    pub(crate) fn sources_of(&self, value: &[u8]) -> BTreeSet<String> {
        let quoted = || self.quotes(value).flat_map(|it| it.1).cloned().collect();
        self.of_equal(value).cloned().unwrap_or_else(quoted)
    }

    fn of_equal(&self, value: &[u8]) -> Option<&BTreeSet<String>> {
        self.values.get(&normalized(value)).filter(|it| !it.is_empty())
    }
}

/// Returns those of these persons whose ids are outermost fields of a message of unknown type.
pub(crate) fn named_in(persons: &BTreeSet<String>, message: &[u8]) -> BTreeSet<String> {
    let ids = encoding::fields(message).filter_map(|(_, value)| match value {
        Value::Number(id) => persons.get(id.to_string().as_str()),
        Value::Delimited(id) => persons.get(str::from_utf8(id).ok()?),
    });
    ids.cloned().collect()
}

impl Sealer {
    /// Returns the persons of a value in a message, or `None` if it stays clear.
    pub(super) fn guess_owners(
        &self,
        (name, message): (&str, &[u8]),
        leaf: &Leaf<'_>,
        purpose: Purpose,
    ) -> Result<Option<Vec<String>>, Failure> {
        let is_copy =
            purpose == Purpose::Record && leaf.is_unmarked() && self.owners.is_copy(leaf.value);
        let owners = match leaf.person {
            _ if !is_copy && !leaf.is_personal() => return Ok(None),
            Some(person) if !is_copy => vec![person.to_owned()],
            None if purpose == Purpose::Work => {
                let mut sources = self.owners.sources_of(leaf.value);
                // A constant, such as the sender of a mail, belongs to the rest of its message.
                if sources.is_empty() && self.guesses.preferred.is_empty() {
                    sources = self.sources_of_message(name, message);
                }
                self.needed_owners(&sources, &leaf.field.full_name)?
            }
            _ => self.select(self.owners.of_equal(leaf.value).unwrap_or(&self.owners.persons)),
        };
        let is_older = match purpose {
            Purpose::Work => self.may_have_older_values(),
            Purpose::Record | Purpose::Result => self.unsealed.contains(leaf.value),
        };
        Ok((!owners.is_empty() || !is_older).then_some(owners))
    }

    /// Removes the erased persons from several guessed owners, unless the request has read their
    /// values before it erased them.
    pub(super) fn living_among(
        &mut self,
        space: &dyn Keyspace,
        guessed: Vec<String>,
    ) -> Result<Vec<String>, Fault> {
        let mut living = Vec::new();
        for person in guessed.iter().filter(|_| guessed.len() > 1) {
            let is_source = self.owners.values.values().any(|owners| owners.contains(person));
            if is_source || !self.is_erased(space, Some(person))? {
                living.push(person.clone());
            }
        }
        Ok(if living.is_empty() { guessed } else { living })
    }

    /// The rows of an upgraded service need not name their person. Returns the owner of such a value,
    /// if the request has read it for exactly one person.
    pub(super) fn owner_in_upgraded_row(&self, value: &[u8]) -> Option<String> {
        let owners = self.owners.of_equal(value).filter(|it| it.len() == 1)?;
        owners.first().filter(|_| self.fields.is_upgraded()).cloned()
    }

    /// Returns the persons of the text of a refusal.
    pub(super) fn guess_owners_of_text(&self, text: &[u8]) -> Vec<String> {
        self.select_or_all(&self.owners.sources_of(text))
    }

    /// Returns the persons of the result of a message or a call.
    pub(crate) fn guess_result_owners(
        &self,
        (name, request): (&str, &[u8]),
        returns: &str,
    ) -> Result<Vec<String>, Failure> {
        let mut owners = match self.guesses.preferred.is_empty() {
            true => self.select_or_all(&self.sources_of_message(name, request)),
            false => self.select(&self.owners.persons),
        };
        if self.has_only_erased_persons() {
            // No value can be sealed for the empty id.
            owners.push(String::new());
        }
        if owners.is_empty() && !self.is_about_older_values(name, request) {
            return Err(unknown_person(returns));
        }
        Ok(owners)
    }

    pub(crate) fn prefer(&mut self, persons: BTreeSet<String>) {
        self.owners.persons.extend(persons.iter().cloned());
        self.guesses.preferred = persons;
    }

    /// Seals each text that has a personal value of the request, in a message of unknown type.
    pub(crate) fn seal_untyped(
        &mut self,
        space: &dyn Keyspace,
        clear: Vec<u8>,
    ) -> Result<Vec<u8>, Failure> {
        let mut header = Header::default();
        let message = self.seal_copies(space, &clear, &mut Vec::new(), &mut header)?;
        Ok(message.map_or(clear, |message| header.wrap(&message)))
    }

    fn seal_copies(
        &mut self,
        space: &dyn Keyspace,
        clear: &[u8],
        path: &mut Vec<u32>,
        header: &mut Header,
    ) -> Result<Option<Vec<u8>>, Failure> {
        let named = named_in(&self.owners.persons, clear);
        rewrite(clear, path, |path, _, value| {
            if value.is_empty() {
                return Ok(Edit::Keep);
            }
            if !self.owners.is_known(value) {
                if is_message(value)
                    && let Some(inner) = self.seal_copies(space, value, path, header)?
                {
                    return Ok(Edit::Set(inner));
                }
                if !self.owners.is_quoted_in(value) {
                    return Ok(Edit::Keep);
                }
            }
            // Several persons can have this value. The id beside it selects its owner.
            let equal = self.owners.of_equal(value);
            let mut owners = equal.map_or(Vec::new(), |equal| self.select(&(equal & &named)));
            if owners.is_empty() {
                let sources = self.owners.sources_of(value);
                owners = self.needed_owners(&sources, "the result of a transaction")?;
            }
            if owners.is_empty() && self.may_have_older_values() {
                return Ok(Edit::Keep);
            }
            let sealed = self.seal_value(space, value, &owners)?;
            header.values.push(SealedValue { path: path.clone(), has_presence: true, ..sealed });
            Ok(Edit::Set(Vec::new()))
        })
    }

    fn sources_of_message(&self, name: &str, message: &[u8]) -> BTreeSet<String> {
        let mut sources = BTreeSet::new();
        self.fields
            .visit(name, message, &mut |it| sources.extend(self.owners.sources_of(it.value)));
        sources
    }

    /// Returns no person if the candidates are too many.
    fn select(&self, candidates: &BTreeSet<String>) -> Vec<String> {
        let preferred = &self.guesses.preferred;
        let is_preferred = !preferred.is_empty() && preferred.is_subset(candidates);
        let persons = if is_preferred { preferred } else { candidates };
        if persons.len() > OWNERS_MAX { Vec::new() } else { persons.iter().cloned().collect() }
    }

    fn select_or_all(&self, sources: &BTreeSet<String>) -> Vec<String> {
        self.select(if sources.is_empty() { &self.owners.persons } else { sources })
    }

    fn needed_owners(
        &self,
        sources: &BTreeSet<String>,
        place: &str,
    ) -> Result<Vec<String>, Failure> {
        let owners = self.select_or_all(sources);
        if owners.is_empty() && !self.has_only_erased_persons() && !self.may_have_older_values() {
            return Err(unknown_person(place));
        }
        Ok(owners)
    }

    /// Returns true if the request has read a row from before a mark, or if its timer or its run may
    /// be that old. Such work must continue, although no token names its persons.
    fn may_have_older_values(&self) -> bool {
        let is_stored_work = self.guesses.is_stored_work && !self.has_missed_values();
        self.owners.persons.is_empty() && (is_stored_work || !self.unsealed.is_empty())
    }

    /// Returns true if a call concerns values from before their mark. Only then may its result stay
    /// clear.
    fn is_about_older_values(&self, name: &str, request: &[u8]) -> bool {
        self.may_have_older_values()
            && (!self.unsealed.is_empty() || *self.fields.blank(name, request) != *request)
    }

    fn has_only_erased_persons(&self) -> bool {
        self.owners.persons.is_empty() && self.has_missed_values() && self.unsealed.is_empty()
    }
}

fn unknown_person(place: &str) -> Failure {
    Failure::Bug(format!(
        "cannot seal {place}: the request has met no person, or more than {OWNERS_MAX}; set a \
         field with `(onebox.field).person` in the message or in its reply (see \
         docs/reference/editions.md)"
    ))
}
