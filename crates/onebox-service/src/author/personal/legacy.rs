//! Guesses the persons of a value whose message names none, for edition 2026.
//!
//! The evidence is the personal values that the same request has read or recorded.

use std::collections::BTreeSet;

use super::encoding::{self, Edit, Value, is_message, rewrite};
use super::envelope::{Header, SealedValue};
use super::owners::{OWNERS_MAX, Owners, normalized};
use super::sealer::{AfterErasure, Sealer};
use crate::{Failure, Keyspace};

/// Replaces the erased values of a workflow that takes other steps with empty ones.
pub(super) const STAND_IN: &[u8] = b"erased@erased.invalid";

impl Owners {
    /// Returns the persons of an equal value, or else all persons. Empty if these are too many.
    pub(crate) fn of(&self, value: &[u8]) -> Vec<String> {
        let equal = self.values.get(&normalized(value)).filter(|it| !it.is_empty());
        self.select(equal.unwrap_or(&self.persons))
    }

    /// Returns the known persons whose ids are outermost fields of a message of unknown type.
    pub(super) fn named_in(&self, message: &[u8]) -> BTreeSet<String> {
        let ids = encoding::fields(message).filter_map(|(_, value)| match value {
            Value::Number(id) => self.persons.get(id.to_string().as_str()),
            Value::Delimited(id) => self.persons.get(str::from_utf8(id).ok()?),
        });
        ids.cloned().collect()
    }

    /// Returns those of these persons who have an equal value. Empty if they are too many.
    pub(super) fn among(&self, persons: &BTreeSet<String>, value: &[u8]) -> Vec<String> {
        let Some(equal) = self.values.get(&normalized(value)) else { return Vec::new() };
        self.select(&(equal & persons))
    }

    /// Like [`Owners::of`], but also searches the value for known ones, which is slow.
    pub(super) fn of_derived(&self, value: &[u8]) -> Vec<String> {
        if self.values.get(&normalized(value)).is_some_and(|it| !it.is_empty()) {
            return self.of(value);
        }
        let quoted = BTreeSet::from_iter(self.quotes(value).flat_map(|it| it.1).cloned());
        self.select(if quoted.is_empty() { &self.persons } else { &quoted })
    }

    pub(crate) fn select(&self, candidates: &BTreeSet<String>) -> Vec<String> {
        let is_preferred = !self.preferred.is_empty() && self.preferred.is_subset(candidates);
        let persons = if is_preferred { &self.preferred } else { candidates };
        if persons.len() > OWNERS_MAX { Vec::new() } else { persons.iter().cloned().collect() }
    }
}

impl Sealer {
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
        let named = self.owners.named_in(clear);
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
            let mut owners = self.owners.among(&named, value);
            if owners.is_empty() {
                owners = self.needed_owners(value, "the result of a transaction")?;
            }
            if owners.is_empty() && self.may_have_older_values() {
                return Ok(Edit::Keep);
            }
            let sealed = self.seal_value(space, value, &owners)?;
            header.values.push(SealedValue { path: path.clone(), has_presence: true, ..sealed });
            Ok(Edit::Set(Vec::new()))
        })
    }

    pub(super) fn needed_owners(&self, value: &[u8], place: &str) -> Result<Vec<String>, Failure> {
        let owners = self.owners.of_derived(value);
        if owners.is_empty() && !self.has_only_erased_persons() && !self.may_have_older_values() {
            return Err(unknown_person(place));
        }
        Ok(owners)
    }

    /// Returns true if the request has read a row from before a mark, or if its timer or its run may
    /// be that old. Such work must continue, although no token names its persons.
    pub(crate) fn may_have_older_values(&self) -> bool {
        let is_stored_work =
            self.after_erasure != AfterErasure::Refuse && !self.has_missed_values();
        self.owners.persons.is_empty() && (is_stored_work || !self.unsealed.is_empty())
    }

    /// Returns true if a call concerns values from before their mark. Only then may its result stay
    /// clear.
    pub(crate) fn is_about_older_values(&self, name: &str, request: &[u8]) -> bool {
        self.may_have_older_values()
            && (!self.unsealed.is_empty() || *self.fields.blank(name, request) != *request)
    }

    pub(crate) fn has_only_erased_persons(&self) -> bool {
        self.owners.persons.is_empty() && self.has_missed_values() && self.unsealed.is_empty()
    }
}

pub(crate) fn unknown_person(place: &str) -> Failure {
    Failure::Bug(format!(
        "cannot seal {place}: the request has met no person, or more than {OWNERS_MAX}; set a \
         field with `(onebox.field).person` in the message or in its reply (see \
         docs/build/personal-data.md)"
    ))
}
