//! Adapts the JSON of a third party to a message of the schema. A third party adds fields and enum
//! values at any time, and does not follow the JSON mapping of protobuf.
//!
//! Invariant: a value of the wrong type stays, so that the strict parser reports it. So does an
//! unknown enum value, unless the enum has a value for it.

mod syntax;

use onebox_contract::routes::unwrapped;
use onebox_service::{StructValue, Timestamp};
use prost_reflect::{EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor};
use serde_json::Value;

pub use self::syntax::{parse_foreign_json, remove_unreadable};

const VALUE: &str = "google.protobuf.Value";
const LIST_VALUE: &str = "google.protobuf.ListValue";
const PLACEHOLDERS: [&str; 5] = ["UNSPECIFIED", "UNKNOWN", "UNRECOGNIZED", "UNSET", "OTHER"];

/// Reduces the result of [`parse_foreign_json`] to the fields of a message, in their proto3 forms.
///
/// # Errors
/// The value of a declared field is not valid JSON. The other fields are adapted nevertheless.
pub fn keep_declared(message: &MessageDescriptor, json: &mut Value) -> Result<(), String> {
    keep_known(message, json);
    syntax::find_unreadable(json).map_or(Ok(()), |path| {
        Err(format!(
            "field {}: its value is not valid JSON in UTF-8; correct the sender, or remove the \
             field from the schema",
            path.trim_start_matches('.')
        ))
    })
}

/// Removes unknown fields and nulls. Converts the spellings of enum values,
/// times, booleans and empty collections, and integers in a string.
fn keep_known(message: &MessageDescriptor, json: &mut Value) {
    if syntax::is_unreadable(json) {
        return;
    }
    match (message.full_name(), json) {
        ("google.protobuf.Struct" | VALUE | LIST_VALUE, json) => quote_long_integers(json),
        ("google.protobuf.Timestamp", json) => {
            let seconds = json.as_i64().or_else(|| seconds_of_rfc_2822(json.as_str()?));
            let time = seconds.map(|seconds| Timestamp { seconds, nanos: 0 });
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
    // PHP writes an empty object as `[]`, and Lua an empty list as `{}`.
    if field.is_list() && json.as_object().is_some_and(|it| it.is_empty()) {
        return false;
    }
    let is_object = || {
        !field.is_list()
            && field
                .kind()
                .as_message()
                .is_some_and(|it| !matches!(it.full_name(), VALUE | LIST_VALUE))
    };
    if json.as_array().is_some_and(Vec::is_empty) && is_object() {
        return false;
    }
    // A form has no syntax for a list of one item, and SendGrid omits the brackets around one.
    if field.is_list() && json.is_string() {
        *json = Value::Array(vec![json.take()]);
    }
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
    match (&unwrapped(kind.clone()), &*json) {
        (Kind::Message(message), _) => keep_known(message, json),
        (Kind::Enum(values), Value::String(text)) => {
            *json = name_in(values, text)
                .or_else(|| placeholder(values))
                .map_or(json.clone(), Value::from);
        }
        (Kind::Enum(values), Value::Number(number))
            if values.values().all(|it| number.as_i64() != Some(it.number().into())) =>
        {
            // The parser accepts any number, but no unknown name.
            *json = placeholder(values).unwrap_or_else(|| number.to_string()).into();
        }
        (Kind::Bool, Value::String(text)) if text == "true" || text == "false" => {
            *json = (text == "true").into();
        }
        (Kind::String, Value::Number(number)) if !number.is_f64() => {
            *json = number.to_string().into();
        }
        _ => {}
    }
    !json.is_null() || kind.as_message().is_some_and(|it| it.full_name() == VALUE)
}

/// Reads a time like `Thu, 24 Aug 2023 05:01:45 +0000`.
fn seconds_of_rfc_2822(text: &str) -> Option<i64> {
    let time = jiff::fmt::rfc2822::DateTimeParser::new().parse_timestamp(text);
    time.ok().map(|time| time.as_second())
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

/// Returns the name of the value 0, if that name shows that it has no meaning.
fn placeholder(values: &EnumDescriptor) -> Option<String> {
    let name = values.get_value(0)?.name().to_owned();
    let is_vague = |word: &str| PLACEHOLDERS.iter().any(|it| it.eq_ignore_ascii_case(word));
    name.split('_').any(is_vague).then_some(name)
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
