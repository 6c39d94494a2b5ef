//! The random numbers and idempotency keys of a run.
//!
//! Invariant: a number depends only on the run's seed, its purpose, and the earlier draws for that
//! purpose. A restored run therefore repeats its keys, even if results arrive in another order.

use std::collections::{BTreeMap, BTreeSet};

use xxhash_rust::xxh3::xxh3_64_with_seed as hash;

#[derive(Default)]
pub(super) struct Draws {
    /// The number of draws for each purpose.
    counts: BTreeMap<u64, u64>,
    /// The draws of the current attempt of a compensation.
    recent: Vec<Draw>,
    /// The draws that the next attempt receives again, in their order.
    repeated: Vec<Draw>,
    /// The requests that were refused in the earlier attempts.
    refused: BTreeSet<u64>,
    /// The numbers that the journal has supplied. `counts` lacks them.
    stored: BTreeSet<u64>,
    /// The first request and its persons for each blank one, or `None` once a second one differs.
    requests: BTreeMap<u64, Option<(u64, Option<u64>)>>,
    /// Only the order distinguishes the last number from that of a call with other personal values.
    pub(super) depends_on_order: bool,
    /// The attempt has a new id or a new time, so its calls can differ from those that they repeat.
    pub(super) has_fresh_values: bool,
}

struct Draw {
    /// A hash of the type of the call.
    name: u64,
    /// A hash of the step. It would confirm a guess of a personal value, so it stays in memory.
    request: u64,
    /// The hash without the personal values.
    blank: u64,
    persons: Option<u64>,
    number: u64,
    step: u64,
}

/// The step that needs a number.
#[derive(Clone, Copy)]
pub(super) struct Purpose<'p> {
    pub(super) name: &'p str,
    pub(super) clear: &'p [u8],
    /// The data without its personal values.
    pub(super) blank: &'p [u8],
    /// The part of the data that determines a new number. Only a run without a cause has one.
    pub(super) source: &'p [u8],
    /// A hash of the persons of its values, if each value has exactly one.
    pub(super) persons: Option<u64>,
    /// The number of a call with personal fields, which the journal keeps.
    pub(super) stored: Option<u64>,
    /// True for a new call with personal fields. A call from before their mark keeps the old rules.
    pub(super) is_personal: bool,
    /// True for the call of a run with a cause.
    pub(super) is_by_place: bool,
}

impl<'p> Purpose<'p> {
    /// Describes a step without personal values.
    pub(super) fn new(name: &'p str, data: &'p [u8]) -> Purpose<'p> {
        Purpose {
            name,
            clear: data,
            blank: data,
            source: data,
            persons: None,
            stored: None,
            is_personal: false,
            is_by_place: false,
        }
    }
}

impl Draws {
    /// Returns the number for a step.
    pub(super) fn draw(&mut self, seed: u64, step: u64, purpose: Purpose<'_>) -> u64 {
        let seed = hash(purpose.name.as_bytes(), seed);
        let request = hash(purpose.clear, seed);
        let hash_of = |data: &[u8]| if data == purpose.clear { request } else { hash(data, seed) };
        let (blank, persons) = (hash_of(purpose.blank), purpose.persons);
        self.stored.extend(purpose.stored);
        let by_order = || {
            let is_by_order = self.has_fresh_values && purpose.is_by_place;
            self.repeated.iter().find(|it| is_by_order && it.name == seed).map(|it| it.number)
        };
        let known =
            purpose.stored.or_else(|| self.earlier(request, blank, &purpose)).or_else(by_order);
        let number = known.unwrap_or_else(|| self.unused(hash_of(purpose.source)));
        let only = self.requests.entry(blank).or_insert(Some((request, persons)));
        only.take_if(|it| *it != (request, persons));
        self.depends_on_order = known.is_none() && only.is_none();
        self.repeated.retain(|draw| draw.number != number);
        self.recent.push(Draw { name: seed, request, blank, persons, number, step });
        number
    }

    /// Returns the number of an equal call in an earlier attempt, or else of a call whose persons
    /// may have changed or lost their values since.
    fn earlier(&self, request: u64, blank: u64, purpose: &Purpose<'_>) -> Option<u64> {
        let equal = self.repeated.iter().find(|draw| draw.request == request);
        let changed = self.repeated.iter().find(|draw| {
            draw.blank == blank
                && draw.persons.zip(purpose.persons).is_none_or(|(old, new)| old == new)
        });
        equal
            .or(changed.filter(|_| purpose.is_personal && !self.refused.contains(&request)))
            .map(|draw| draw.number)
    }

    fn unused(&mut self, purpose: u64) -> u64 {
        let count = self.counts.entry(purpose).or_default();
        loop {
            *count += 1;
            let number = hash(&count.to_le_bytes(), purpose);
            if !self.stored.contains(&number) {
                return number;
            }
        }
    }

    pub(super) fn begin_compensation(&mut self) {
        self.recent.clear();
        self.repeated.clear();
        self.refused.clear();
        self.has_fresh_values = false;
    }

    /// A call that may have taken effect keeps its key, so that the provider does not refund twice.
    /// A refused call needs a new key, because the provider would repeat its refusal.
    pub(super) fn retry_compensation(&mut self, was_refused: impl Fn(u64) -> bool) {
        let refused = self.recent.extract_if(.., |draw| was_refused(draw.step));
        self.refused.extend(refused.map(|it| it.request));
        self.recent.append(&mut self.repeated);
        self.repeated = std::mem::take(&mut self.recent);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_mark_does_not_change_the_numbers_of_earlier_attempts() {
        let attempts = |is_marked: bool| {
            let mut draws = Draws::default();
            [&b"Ann"[..], b"Bob"].map(|clear| {
                draws.retry_compensation(|_| false);
                let blank = if is_marked { &[] } else { clear };
                draws.draw(1, 1, Purpose { blank, ..Purpose::new("Mail", clear) })
            })
        };
        assert_eq!(attempts(true), attempts(false));
    }
}
