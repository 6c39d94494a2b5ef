//! Lists the personal values that a request has read or recorded, with their persons.
//!
//! Values are compared without surrounding white space and the case of ASCII letters.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::escapes::DECODERS;
use super::fields::PersonalFields;

/// Persons whose values one outside call has.
pub const OWNERS_MAX: usize = 4;
/// A shorter value equals other text by chance.
const EVIDENCE_BYTES_MIN: usize = 3;
/// Replaces a personal value in the text of an error.
pub(super) const OMITTED: &str = "(personal)";

#[derive(Default)]
pub(crate) struct Owners {
    /// The persons of each value. Empty while none is known.
    pub(super) values: BTreeMap<Vec<u8>, BTreeSet<String>>,
    /// All persons that the request has met.
    pub(crate) persons: BTreeSet<String>,
}

impl Owners {
    pub(crate) fn note(&mut self, value: &[u8], persons: impl IntoIterator<Item = String>) {
        let owners = self.values.entry(normalized(value)).or_default();
        for person in persons {
            self.persons.insert(person.clone());
            owners.insert(person);
        }
    }

    pub(crate) fn note_message(&mut self, fields: &PersonalFields, name: &str, clear: &[u8]) {
        self.persons.extend(fields.persons(name, clear));
        fields.visit(name, clear, &mut |it| self.note(it.value, it.person.map(str::to_owned)));
    }

    pub(crate) fn has_values(&self) -> bool {
        !self.values.is_empty()
    }

    fn is_known(&self, value: &[u8]) -> bool {
        self.values.contains_key(&normalized(value))
    }

    /// Returns true if the value of a field without a mark is probably a personal one.
    pub(super) fn is_copy(&self, value: &[u8]) -> bool {
        let is_id = || str::from_utf8(value).is_ok_and(|text| self.persons.contains(text));
        value.len() >= EVIDENCE_BYTES_MIN && self.is_known(value) && !is_id()
    }

    pub(super) fn is_quoted_in(&self, text: &[u8]) -> bool {
        self.quotes(text).next().is_some()
    }

    /// Returns a text without the known values. It keeps its escapes unless they hide a value.
    pub(crate) fn scrub(&self, text: &str) -> String {
        DECODERS.iter().fold(self.without_quotes(text), |text, decode| {
            let decoded = decode(&text);
            let is_hidden = decoded != text && self.is_quoted_in(decoded.as_bytes());
            if is_hidden { self.without_quotes(&decoded) } else { text }
        })
    }

    fn without_quotes(&self, text: &str) -> String {
        let mut ranges = Vec::from_iter(self.quotes(text.as_bytes()));
        ranges.retain(|range| text.get(range.clone()).is_some());
        ranges.sort_by_key(|range| range.start);
        let mut out = String::new();
        let mut end = 0;
        for range in ranges {
            if range.start >= end {
                out.extend([&text[end..range.start], OMITTED]);
            }
            end = end.max(range.end);
        }
        out + &text[end..]
    }

    /// Finds the known values that stand in a text as whole words.
    fn quotes<'o>(&'o self, text: &'o [u8]) -> impl Iterator<Item = Range<usize>> {
        let is_word = move |at: usize| text.get(at).is_some_and(u8::is_ascii_alphanumeric);
        let is_border = move |at: usize| at == 0 || !is_word(at - 1) || !is_word(at);
        let starts = text.windows(EVIDENCE_BYTES_MIN).enumerate();
        starts.filter(move |(start, _)| is_border(*start)).flat_map(move |(start, prefix)| {
            let prefix = prefix.to_ascii_lowercase();
            let similar = self.values.range(prefix.clone()..);
            similar.take_while(move |it| it.0.starts_with(&prefix)).filter_map(move |(it, _)| {
                let end = start + it.len();
                let is_quoted = is_border(end) && text.get(start..end)?.eq_ignore_ascii_case(it);
                is_quoted.then_some(start..end)
            })
        })
    }
}

pub(super) fn normalized(value: &[u8]) -> Vec<u8> {
    value.trim_ascii().to_ascii_lowercase()
}
