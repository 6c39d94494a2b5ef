//! `LIKE` and `GLOB`. Unlike SQLite's own, they pay for each step, and `LIKE` knows all letters.

use onebox_service::Outcome;

use super::{Call, Charge};
use crate::errors::invalid;
use crate::limits::SQL_PATTERN_BYTES_MAX;
use crate::value::Held;

const STEPS_PER_PAYMENT: usize = 8;
/// The instructions of SQLite that a step after a mismatch costs.
const STEP_WORK: usize = 8;

/// One element of a pattern.
#[derive(Clone, Copy)]
enum Element<'p> {
    /// `%` or `*`.
    Many,
    /// `_` or `?`.
    One,
    Exact(char),
    /// Has been folded.
    Letter(char),
    /// The inside of `[...]`.
    Class(&'p str),
    /// An escape at the end, or an open bracket.
    Nothing,
}

/// Returns the same letter for all its cases.
#[inline]
pub(crate) fn fold(letter: char) -> char {
    if letter.is_ascii() {
        return letter.to_ascii_lowercase();
    }
    // The final sigma has no capital of its own.
    if letter == 'ς' { 'σ' } else { letter.to_lowercase().next().unwrap_or(letter) }
}

/// The arguments are the text, the pattern, and possibly an escape.
pub(crate) fn like(call: &Call<'_>) -> Outcome<Held> {
    let escape = call.arguments.get(2).map(|_| call.text(2)).transpose()?.map(str::parse::<char>);
    let escape = escape.transpose().map_err(|_| invalid("ESCAPE needs a single character"))?;
    matches(call.text(0)?, call.text(1)?, call.charge, |pattern| {
        let mut rest = pattern.chars();
        let element = match rest.next()? {
            first if Some(first) == escape => {
                rest.next().map_or(Element::Nothing, |it| Element::Letter(fold(it)))
            }
            '%' => Element::Many,
            '_' => Element::One,
            letter => Element::Letter(fold(letter)),
        };
        Some((element, rest.as_str()))
    })
}

pub(crate) fn glob(call: &Call<'_>) -> Outcome<Held> {
    // Each step can read a whole class.
    let weight = if call.text(1)?.contains('[') { 1 + call.text(1)?.len() / 2 } else { 1 };
    matches(call.text(0)?, call.text(1)?, &|work| (call.charge)(work * weight), |pattern| {
        let mut rest = pattern.chars();
        let element = match rest.next()? {
            '*' => Element::Many,
            '?' => Element::One,
            '[' => {
                // A bracket at the beginning belongs to the class.
                let inside = rest.as_str();
                let first = usize::from(inside.starts_with('^'));
                let end = inside.match_indices(']').map(|it| it.0).find(|at| *at > first);
                let class = |end: usize| (Element::Class(&inside[..end]), &inside[end + 1..]);
                return Some(end.map_or((Element::Nothing, ""), class));
            }
            letter => Element::Exact(letter),
        };
        Some((element, rest.as_str()))
    })
}

/// After a mismatch, only the last `Many` takes one more letter. The steps are therefore at most the
/// product of both lengths.
fn matches<'p>(
    mut text: &str,
    mut pattern: &'p str,
    charge: Charge<'_>,
    next: impl Fn(&'p str) -> Option<(Element<'p>, &'p str)>,
) -> Outcome<Held> {
    if pattern.len() > SQL_PATTERN_BYTES_MAX {
        let max = SQL_PATTERN_BYTES_MAX;
        return Err(invalid(format!("a pattern of LIKE or GLOB exceeds {max} bytes; shorten it")));
    }
    // The caller has paid for one pass over the text.
    let mut paid_steps = text.len() + pattern.len() + 1;
    let (is_ascii, mut last_many) = (text.is_ascii(), None);
    let is_match = loop {
        if paid_steps == 0 {
            charge(STEPS_PER_PAYMENT * STEP_WORK)?;
            paid_steps = STEPS_PER_PAYMENT;
        }
        paid_steps -= 1;
        let mut letters = text.chars();
        let (from, rest) = match (next(pattern), letters.next()) {
            (None, None) | (Some((Element::Many, "")), _) => break true,
            (Some((Element::Many, rest)), _) => (text, rest),
            (Some((element, rest)), Some(letter)) if element.accepts(letter) => {
                (text, pattern) = (letters.as_str(), rest);
                continue;
            }
            (Some(_), None) => break false,
            (_, Some(_)) => {
                let Some((from, rest)) = last_many else { break false };
                let mut letters = str::chars(from);
                letters.next();
                (letters.as_str(), rest)
            }
        };
        let skipped = match next(rest) {
            // Outside of ASCII, the sign for kelvin is a `k`, too.
            Some((Element::Letter(first), _)) if is_ascii && first.is_ascii() => {
                memchr::memchr2(first as u8, first.to_ascii_uppercase() as u8, from.as_bytes())
            }
            _ => Some(0),
        };
        let Some(skipped) = skipped else { break false };
        (text, pattern) = (&from[skipped..], rest);
        last_many = Some((text, pattern));
    };
    Ok(is_match.into())
}

impl Element<'_> {
    #[inline]
    fn accepts(self, letter: char) -> bool {
        match self {
            Element::Many | Element::One => true,
            Element::Exact(wanted) => letter == wanted,
            Element::Letter(wanted) => fold(letter) == wanted,
            Element::Class(class) => match class.strip_prefix('^') {
                Some(excluded) => !is_in_class(excluded, letter),
                None => is_in_class(class, letter),
            },
            Element::Nothing => false,
        }
    }
}

fn is_in_class(class: &str, letter: char) -> bool {
    let mut rest = class.chars();
    while let Some(first) = rest.next() {
        let mut ahead = rest.clone();
        let last = match (ahead.next(), ahead.next()) {
            (Some('-'), Some(last)) => {
                rest = ahead;
                last
            }
            _ => first,
        };
        if (first..=last).contains(&letter) {
            return true;
        }
    }
    false
}
