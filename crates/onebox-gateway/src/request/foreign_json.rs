//! Adapts the JSON of a third party to a message of the schema. A third party adds fields and enum
//! values at any time, and does not follow the JSON mapping of protobuf.
//!
//! Invariant: a value of the wrong type stays, so that the strict parser reports it.

use onebox_service::{StructValue, Timestamp};
use prost_reflect::{EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor};
use serde_json::Value;

/// Removes unknown fields, unknown enum values and nulls. Converts the spellings of enum values,
/// Unix seconds in a time, and integers in a string.
pub fn keep_known(message: &MessageDescriptor, json: &mut Value) {
    match (message.full_name(), json) {
        ("google.protobuf.Struct", json) => quote_long_integers(json),
        ("google.protobuf.Timestamp", json) => {
            let time = json.as_i64().map(|seconds| Timestamp { seconds, nanos: 0 });
            if let Some(time) = time.filter(|time| time.is_valid()) {
                *json = time.to_string().into();
            }
        }
        (_, Value::Object(members)) => members.retain(|name, value| {
            let field =
                message.get_field_by_json_name(name).or_else(|| message.get_field_by_name(name));
            field.is_some_and(|field| adapt_field(&field, value))
        }),
        _ => {}
    }
}

/// Returns false if the field must be removed.
fn adapt_field(field: &FieldDescriptor, json: &mut Value) -> bool {
    match (field.kind(), json) {
        (Kind::Message(entry), Value::Object(members)) if field.is_map() => {
            let kind = entry.map_entry_value_field().kind();
            members.retain(|_, value| adapt_value(&kind, value));
        }
        (kind, Value::Array(items)) if field.is_list() => {
            items.retain_mut(|item| adapt_value(&kind, item));
        }
        (kind, json) => return adapt_value(&kind, json),
    }
    true
}

/// Returns false if the value must be removed.
fn adapt_value(kind: &Kind, json: &mut Value) -> bool {
    match (kind, &*json) {
        (Kind::Message(message), _) => keep_known(message, json),
        (Kind::Enum(values), Value::String(text)) => *json = name_in(values, text).into(),
        (Kind::Enum(values), Value::Number(number)) => {
            return values.values().any(|it| number.as_i64() == Some(it.number().into()));
        }
        (Kind::String, Value::Number(number)) if !number.is_f64() => {
            *json = number.to_string().into();
        }
        _ => {}
    }
    !json.is_null()
}

/// For `needs.response`, finds `NEEDS_RESPONSE` or `DISPUTE_STATUS_NEEDS_RESPONSE` in the enum
/// `DisputeStatus`.
fn name_in(values: &EnumDescriptor, text: &str) -> Option<String> {
    let upper = text.to_ascii_uppercase().replace(['.', '-', ' ', ':', '/'], "_");
    let is_prefixed = |name: &str| {
        let prefix = name.strip_suffix(&upper).and_then(|prefix| prefix.strip_suffix('_'));
        prefix.is_some_and(|prefix| prefix.replace('_', "").eq_ignore_ascii_case(values.name()))
    };
    let found = values.get_value_by_name(text).or_else(|| values.get_value_by_name(&upper));
    let found = found.or_else(|| values.values().find(|value| is_prefixed(value.name())));
    found.map(|value| value.name().to_owned())
}

/// A `Struct` refuses an integer that it would round, and the sender cannot add the quotes.
fn quote_long_integers(json: &mut Value) {
    let magnitude = json.as_u64().or(json.as_i64().map(i64::unsigned_abs));
    match json {
        Value::Object(members) => members.values_mut().for_each(quote_long_integers),
        Value::Array(items) => items.iter_mut().for_each(quote_long_integers),
        _ if magnitude > Some(StructValue::INTEGER_MAX) => *json = json.to_string().into(),
        _ => {}
    }
}
