//! Collects the facts about a person that `person erase` prints: some of the values, and the stored
//! values that the destruction of the key leaves readable.

use std::collections::{BTreeMap, BTreeSet};

use onebox_admin::{PersonDataPage, UnprotectedReason, UnprotectedValues};
use onebox_service::login::password::is_password_hash;
use onebox_service::personal::{Opener, Stored, Unprotected};
use onebox_service::{Fault, Sealed};

/// The values of the person that a page lists.
const EXAMPLES_MAX: usize = 3;
/// The characters of each of these values.
const EXAMPLE_CHARS_MAX: usize = 60;
/// The kind of the result of a run's call.
const RESULT: &str = "result";

/// The findings of one page.
#[derive(Default)]
pub(super) struct Findings {
    /// The number of values for each kind of item, field and reason.
    unprotected: BTreeMap<(&'static str, String, Unprotected), u64>,
    /// The number of results that no page could attribute, by the name of their message.
    unsearched: BTreeMap<String, u64>,
    examples: BTreeSet<String>,
}

/// The persons that the other messages of a request or a run name. They own a value whose own
/// message names none.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Neighbours {
    ThisPerson,
    OtherPersons,
    Nobody,
}

impl Neighbours {
    pub(super) fn of(named: &BTreeSet<String>, person: &str) -> Neighbours {
        match named.is_empty() {
            true => Neighbours::Nobody,
            false if named.contains(person) => Neighbours::ThisPerson,
            false => Neighbours::OtherPersons,
        }
    }
}

impl Findings {
    /// Counts the unprotected values of a stored message. `kind` is that of an item.
    pub(super) fn count(
        &mut self,
        (opener, person): (&Opener<'_>, &str),
        (kind, neighbours): (&'static str, Neighbours),
        stored: Stored<'_>,
        sealed: Sealed<&[u8]>,
    ) -> Result<(), Fault> {
        opener.find_unprotected(person, stored, sealed, &mut |field, reason| {
            self.add((kind, neighbours), field, reason);
        })
    }

    /// Counts the clear values in the result of a call. [`Findings::count`] finds its tokens.
    pub(super) fn count_clear(
        &mut self,
        (opener, person): (&Opener<'_>, &str),
        of_call: Neighbours,
        name: &str,
        result: Sealed<&[u8]>,
    ) -> Result<(), Fault> {
        opener.find_unprotected(person, Stored::Body(name), result, &mut |field, reason| {
            if reason != Unprotected::BeforeKeyring {
                self.add((RESULT, of_call), field, reason);
            }
        })
    }

    pub(super) fn add_unsearched(&mut self, name: &str) {
        *self.unsearched.entry(name.to_owned()).or_default() += 1;
    }

    fn add(
        &mut self,
        (kind, neighbours): (&'static str, Neighbours),
        field: &str,
        reason: Unprotected,
    ) {
        let reason = match (reason, neighbours) {
            (Unprotected::WithoutPerson, Neighbours::OtherPersons) => return,
            (Unprotected::WithoutPerson, Neighbours::ThisPerson) => Unprotected::BeforeMark,
            _ => reason,
        };
        *self.unprotected.entry((kind, field.to_owned(), reason)).or_default() += 1;
    }

    /// Keeps the first values of a message that has only values of the person.
    pub(super) fn add_examples(&mut self, opener: &Opener<'_>, name: &str, own: &[u8]) {
        let Some(fields) = opener.fields() else { return };
        fields.visit(name, own, &mut |it| {
            if self.examples.len() < EXAMPLES_MAX
                && let Ok(text) = str::from_utf8(it.value)
                && !is_password_hash(text)
            {
                self.examples.insert(text.chars().take(EXAMPLE_CHARS_MAX).collect());
            }
        });
    }

    pub(super) fn add_to(self, page: PersonDataPage) -> PersonDataPage {
        let unprotected = self.unprotected.into_iter().map(|((kind, field, reason), count)| {
            let reason = match reason {
                Unprotected::BeforeMark => UnprotectedReason::BeforeMark,
                Unprotected::BeforeKeyring => UnprotectedReason::BeforeKeyring,
                Unprotected::WithoutPerson => UnprotectedReason::WithoutPerson,
            };
            UnprotectedValues { kind: kind.to_owned(), field, reason, count }
        });
        let unsearched = self.unsearched.into_iter().map(|(field, count)| UnprotectedValues {
            kind: RESULT.to_owned(),
            field,
            reason: UnprotectedReason::Unsearched,
            count,
        });
        PersonDataPage {
            examples: self.examples.into_iter().collect(),
            unprotected: unprotected.chain(unsearched).collect(),
            lists_unprotected: true,
            ..page
        }
    }
}
