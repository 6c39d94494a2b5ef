//! Joins the kind of a person and its id to one text, so that customer 42 is not employee 42.
//!
//! Invariant: the ids of the kind [`FIRST_KIND`] have no prefix, so they keep the keys of release
//! 0.3.0. The separator is a code point that Unicode reserves for the internal use of programs.

use super::token::MARK;

/// The kind of all persons that release 0.3.0 has stored.
pub const FIRST_KIND: &str = "person";

/// Returns the text that identifies a person within a tenant.
#[must_use]
pub fn of_kind(kind: &str, id: &str) -> String {
    if kind == FIRST_KIND && !id.contains(MARK) { id.to_owned() } else { [kind, MARK, id].concat() }
}

/// Reverses [`of_kind`].
#[must_use]
pub fn kind_and_id(person: &str) -> (&str, &str) {
    person.split_once(MARK).unwrap_or((FIRST_KIND, person))
}

/// Returns a person as outputs show it: `customer:42`, or `42` for the first kind.
#[must_use]
pub fn display(person: &str) -> String {
    person.replacen(MARK, ":", 1)
}
