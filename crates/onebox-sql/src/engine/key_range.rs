//! Converts the conditions of a plan to a range of keys.
//!
//! Invariant: the range contains every row that SQLite would accept. A value of an unexpected type
//! therefore does not narrow the range.

use onebox_service::key_fields::NULL;
use onebox_service::keyspace::{end_of_prefix, pack_onto};
use prost_reflect::Kind;
use prost_reflect::prost_types::Timestamp;

use super::row_decoder::Field;
use crate::columns::{VALID_SECONDS, sortable};
use crate::plan::{Operator, Plan};
use crate::value::{Value, parse};

pub(super) enum KeyRange {
    Empty,
    One(Vec<u8>),
    /// Without the second key.
    Between(Vec<u8>, Vec<u8>),
}

impl KeyRange {
    pub(super) fn between(from: Vec<u8>, to: Vec<u8>) -> KeyRange {
        if from < to { KeyRange::Between(from, to) } else { KeyRange::Empty }
    }

    /// `prefix` is the beginning of all keys of the plan's index.
    pub(super) fn of(
        mut prefix: Vec<u8>,
        fields: &[Field],
        plan: &Plan,
        arguments: &[Value<'_>],
    ) -> KeyRange {
        if arguments.contains(&Value::Null) {
            return KeyRange::Empty;
        }
        let (mut from, mut to) = (None, None);
        for (condition, value) in plan.conditions.iter().zip(arguments) {
            let (kind, operator) = (&fields[condition.column].kind, condition.operator);
            match operator {
                Operator::Equal if is_word_for_integer(kind, *value) => return KeyRange::Empty,
                Operator::Equal | Operator::Contains => {
                    if pack(kind, *value, &mut prefix).is_none() {
                        return KeyRange::Between(prefix.clone(), end_of_prefix(prefix));
                    }
                }
                Operator::Above | Operator::AtLeast => {
                    from = bound(&prefix, kind, operator, *value)
                }
                Operator::Below | Operator::AtMost => to = bound(&prefix, kind, operator, *value),
            }
        }
        if plan.is_lookup {
            return KeyRange::One(prefix);
        }
        // Absent values sort first, and are in no range.
        let first: &[u8] = if to.is_some() { &[NULL + 1] } else { &[] };
        let from = from.unwrap_or_else(|| [&prefix[..], first].concat());
        KeyRange::between(from, to.unwrap_or_else(|| end_of_prefix(prefix)))
    }
}

/// Returns true if the keys with a value are exactly those that SQLite would accept.
pub(super) fn is_exact(kind: &Kind, operator: Operator, value: Value<'_>) -> bool {
    match (kind, value) {
        (_, Value::Null) => true,
        // SQL has only the first name of a number.
        (Kind::Enum(values), Value::Text(name)) => {
            let value = str::from_utf8(name).ok().and_then(|it| values.get_value_by_name(it));
            value.is_some_and(|it| values.get_value(it.number()) == Some(it))
        }
        // `contains` compares digits as a text.
        (_, Value::Text(_)) if is_integer(kind) && operator == Operator::Contains => false,
        _ => is_word_for_integer(kind, value) || pack(kind, value, &mut Vec::new()).is_some(),
    }
}

fn is_integer(kind: &Kind) -> bool {
    !matches!(kind, Kind::String | Kind::Bytes | Kind::Bool | Kind::Enum(_) | Kind::Message(_))
}

/// Such a text, like the name of a caller that is no user, equals no integer.
fn is_word_for_integer(kind: &Kind, value: Value<'_>) -> bool {
    is_integer(kind) && matches!(value, Value::Text(text) if !text.iter().any(u8::is_ascii_digit))
}

fn bound(prefix: &[u8], kind: &Kind, operator: Operator, value: Value<'_>) -> Option<Vec<u8>> {
    let mut key = prefix.to_vec();
    let is_after = if let (Kind::Message(_), Value::Text(text)) = (kind, value) {
        pack_onto(&second_of(text), &mut key);
        matches!(operator, Operator::Below | Operator::AtMost)
    } else {
        pack(kind, value, &mut key)?;
        matches!(operator, Operator::Above | Operator::AtMost)
    };
    Some(if is_after { end_of_prefix(key) } else { key })
}

/// Returns the last second whose text does not sort after this text. SQL compares times as texts,
/// so the search also suits a bound like `2026-03`.
fn second_of(text: &[u8]) -> i64 {
    let (mut low, mut high) = VALID_SECONDS.into_inner();
    while low < high {
        let seconds = high - (high - low) / 2;
        if sortable(Timestamp { seconds, nanos: 0 }).as_bytes() <= text {
            low = seconds;
        } else {
            high = seconds - 1;
        }
    }
    low
}

/// Appends a value as a field of a key, if the field can have this value.
fn pack(kind: &Kind, value: Value<'_>, key: &mut Vec<u8>) -> Option<()> {
    match (kind, value) {
        (Kind::String, Value::Text(text)) => pack_onto(&str::from_utf8(text).ok()?, key),
        (Kind::Bytes, Value::Blob(bytes)) => pack_onto(&bytes, key),
        (Kind::Bool, Value::Integer(number @ 0..=1)) => pack_onto(&(number == 1), key),
        (Kind::Enum(values), Value::Text(name)) => {
            pack_onto(&values.get_value_by_name(str::from_utf8(name).ok()?)?.number(), key);
        }
        (Kind::Message(_), Value::Text(text)) => {
            let time = onebox_service::Timestamp::read(str::from_utf8(text).ok()?).ok()?;
            pack_onto(&time, key);
        }
        (Kind::String | Kind::Bytes | Kind::Bool | Kind::Enum(_) | Kind::Message(_), _) => {
            return None;
        }
        // The other fields of keys are integers, whose encoding does not depend on their width.
        (_, Value::Integer(number)) => pack_onto(&number, key),
        (_, Value::Large(number)) => pack_onto(&u64::try_from(number).ok()?, key),
        (_, Value::Text(digits)) => pack_onto(&parse::<i64>(digits)?, key),
        (_, Value::Null | Value::Real(_) | Value::Blob(_)) => return None,
    }
    Some(())
}
