//! Finds the empty fields of an event that stand for values which a staging copy lacks.
//!
//! A feature reads such a value as empty, and may record it again. The event then needs an erased
//! token, because empty values collide in a unique index. Other empty fields stay empty, because
//! `apply` can take them for "unchanged".

use std::collections::BTreeSet;

use super::descriptors::Field;

/// The personal values that a feature has read in a staging copy.
#[derive(Default)]
pub(super) struct WithheldReads {
    /// The persons with a value that opened as erased.
    persons: BTreeSet<String>,
    /// Each person with the name of a field that had a readable value.
    readable: BTreeSet<(String, String)>,
}

impl WithheldReads {
    pub(super) fn note(&mut self, person: &str, field: &Field, is_readable: bool) {
        if is_readable {
            self.readable.insert(key(person, field));
        } else {
            self.persons.insert(person.to_owned());
        }
    }

    /// Returns true if an empty field of an event can be the copy of a withheld value.
    pub(super) fn covers(&self, person: &str, field: &Field) -> bool {
        self.persons.contains(person) && !self.readable.contains(&key(person, field))
    }
}

fn key(person: &str, field: &Field) -> (String, String) {
    (person.to_owned(), field.full_name.rsplit('.').next().unwrap_or_default().to_owned())
}
