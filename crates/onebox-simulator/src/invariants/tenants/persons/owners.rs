//! Finds the persons to whom a value belongs.
//!
//! A token states for whom the platform has sealed a value, and that can be wrong. The owner is the
//! person that the message names, or else a person for whom an event has recorded the text.

use std::collections::{BTreeMap, BTreeSet};

use super::values::Value;

/// A shorter text is part of another one by chance.
const QUOTE_BYTES_MIN: usize = 3;

#[derive(Debug, Default)]
pub(crate) struct Owners {
    /// The texts that committed events have recorded for each person.
    texts: BTreeMap<String, BTreeSet<Vec<u8>>>,
    /// Includes each person whose key is destroyed, although a disaster has lost the erasure.
    pub(crate) erased: BTreeSet<String>,
}

impl Owners {
    /// Adds the values of a committed event.
    pub(super) fn note(&mut self, values: &[Value]) {
        for value in values.iter().filter(|value| !value.text.is_empty()) {
            for person in &value.declared {
                self.texts.entry(person.clone()).or_default().insert(value.text.clone());
            }
        }
    }

    /// Returns the number of persons that have had a value.
    pub(crate) fn count(&self) -> usize {
        self.texts.len()
    }

    /// Returns how many of these persons are erased.
    pub(crate) fn count_erased(&self, persons: &BTreeSet<String>) -> usize {
        persons.iter().filter(|person| self.erased.contains(*person)).count()
    }

    /// Returns the owners of a value. A text that no person has, like a sender's address, has none.
    pub(super) fn of(&self, value: &Value) -> BTreeSet<String> {
        if !value.declared.is_empty() {
            return value.declared.clone();
        }
        let equal = self.select(value, |text| text == value.text);
        if !equal.is_empty() {
            return equal;
        }
        self.select(value, |text| {
            text.len() >= QUOTE_BYTES_MIN && value.text.windows(text.len()).any(|it| it == text)
        })
    }

    /// Returns the owners of these values. Only if none has an owner, their tokens count.
    pub(crate) fn of_message(&self, values: &[Value]) -> BTreeSet<String> {
        let owners = BTreeSet::from_iter(values.iter().flat_map(|value| self.of(value)));
        match owners.is_empty() {
            true => values.iter().flat_map(|value| value.sealed_for.iter().cloned()).collect(),
            false => owners,
        }
    }

    /// Returns the persons of a stored value, unless one of them is erased.
    pub(crate) fn living(&self, value: &Value) -> Option<BTreeSet<String>> {
        let persons = self.of_message(std::slice::from_ref(value));
        (!value.text.is_empty() && self.count_erased(&persons) == 0).then_some(persons)
    }

    fn select(&self, value: &Value, fits: impl Fn(&[u8]) -> bool) -> BTreeSet<String> {
        let has_text = |person: &&String| {
            self.texts.get(*person).is_some_and(|texts| texts.iter().any(|text| fits(text)))
        };
        value.sealed_for.iter().filter(has_text).cloned().collect()
    }
}
