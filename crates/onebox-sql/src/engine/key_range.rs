//! Converts the conditions of a plan to a range of keys.
//!
//! Invariant: the range contains every row that SQLite would accept. A value of an unexpected type
//! therefore does not narrow the range.

use onebox_service::amount_keys::{append_decimal, append_money};
use onebox_service::key_fields::NULL;
use onebox_service::keyspace::{end_of_prefix, pack_onto};

use super::row_decoder::Field;
use crate::plan::{Operator, Plan};
use crate::types::Type;
use crate::value::Value;
use crate::values::{casts, decimal, times};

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
        let (mut from, mut to) = (None, None);
        for (condition, value) in plan.conditions.iter().zip(arguments) {
            let (field, operator) = (&fields[condition.column], condition.operator);
            match operator {
                Operator::IsNull if !field.is_nullable => return KeyRange::Empty,
                Operator::IsNull => {
                    // An index from before release 0.4.0 has an absent time at 1970.
                    let mut end = prefix.clone();
                    if field.item == Type::Time {
                        pack_onto(&0, &mut end)
                    } else {
                        end.push(NULL)
                    }
                    return KeyRange::between(prefix, end_of_prefix(end));
                }
                _ if *value == Value::Null => return KeyRange::Empty,
                Operator::Equal | Operator::Contains if is_name_for_id(field, *value) => {
                    return KeyRange::Empty;
                }
                Operator::Equal | Operator::Contains => {
                    if pack(&field.item, *value, &mut prefix).is_none() {
                        return KeyRange::Between(prefix.clone(), end_of_prefix(prefix));
                    }
                }
                Operator::Above | Operator::AtLeast => {
                    from = from.max(bound(&prefix, field, operator, *value))
                }
                Operator::Below | Operator::AtMost => {
                    to = to.into_iter().chain(bound(&prefix, field, operator, *value)).min()
                }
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
pub(super) fn is_exact(field: &Field, value: Value<'_>) -> bool {
    value == Value::Null
        || is_name_for_id(field, value)
        || pack(&field.item, value, &mut Vec::new()).is_some()
}

/// The name of a caller that is no user equals no integer.
fn is_name_for_id(field: &Field, value: Value<'_>) -> bool {
    field.item == Type::Integer && matches!(value, Value::Text(_))
}

fn bound(prefix: &[u8], field: &Field, operator: Operator, value: Value<'_>) -> Option<Vec<u8>> {
    let mut key = prefix.to_vec();
    pack(&field.item, value, &mut key)?;
    Some(if matches!(operator, Operator::Above | Operator::AtMost) {
        end_of_prefix(key)
    } else {
        key
    })
}

/// Appends a value as a field of a key, if the field can have this value.
fn pack(kind: &Type, value: Value<'_>, key: &mut Vec<u8>) -> Option<()> {
    match (kind, value) {
        (Type::Text(_), Value::Text(_)) => pack_onto(&value.text()?, key),
        (Type::Bytes, Value::Blob(bytes)) => pack_onto(&bytes, key),
        (Type::Bool, Value::Integer(number @ 0..=1)) => pack_onto(&(number == 1), key),
        // `contains` has the name of a value.
        (Type::Enum(_), Value::Text(_)) => {
            pack(kind, casts::read(value.text()?, kind)?.view(), key)?
        }
        (Type::Time, Value::Text(_)) => pack_onto(&times::read(value.text()?)?, key),
        (Type::Decimal, Value::Text(_)) => append_decimal(value.text()?, key).ok()?,
        (Type::Money, Value::Text(_)) => {
            let (amount, currency) = decimal::split_money(value.text()?);
            append_money(currency, amount, key).ok()?;
        }
        // The encoding of an integer does not depend on its width.
        (Type::Integer | Type::Enum(_), Value::Integer(number)) => pack_onto(&number, key),
        (Type::Integer, Value::Large(number)) => pack_onto(&u64::try_from(number).ok()?, key),
        _ => return None,
    }
    Some(())
}
