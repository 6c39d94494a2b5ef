//! Detects JSON records that have a field of the request, but would execute with another meaning.
//!
//! These checks are too strict for webhooks, whose nested objects vary with the type of an event.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use serde_json::Value;

use crate::request::foreign_fields::list;
use crate::request::headers::shown;

/// As days, these numbers reach the year 2243, and as seconds only the second day of 1970. A sender
/// can write 0, 1 or -1 for no time.
const DAY_COUNTS: Range<u64> = 2..100_000;
/// Midnight is a multiple of these seconds in a time zone, and 1970-01-01 can be a birthday.
const ZONE_STEP_SECONDS: u64 = 900;

/// The reason why a record must not execute.
#[derive(Debug)]
pub enum UnfitRecord {
    /// All values are in these undeclared fields.
    OnlyUnknownValues(String),
    /// The `Timestamp` at this path has a number of days.
    DaysAsTime(String),
}

/// Checks that a value of the record reaches the request, at any depth.
///
/// # Errors
/// The record has values, but only in undeclared fields.
pub fn check_record_values(request: &MessageDescriptor, json: &Value) -> Result<(), UnfitRecord> {
    let mut dropped = BTreeSet::new();
    if keeps_value(request, json, "", &mut dropped) || dropped.is_empty() {
        return Ok(());
    }
    let names = dropped.iter().map(|path| format!("{:?}", shown(path)));
    Err(UnfitRecord::OnlyUnknownValues(list(names)))
}

/// Checks the integers that would be read as Unix seconds.
///
/// # Errors
/// An integer is most likely a number of days, as Kafka Connect writes a `DATE`.
pub fn check_record_times(request: &MessageDescriptor, json: &Value) -> Result<(), UnfitRecord> {
    find_days(request, json).map_or(Ok(()), |path| {
        Err(UnfitRecord::DaysAsTime(path.trim_start_matches('.').to_owned()))
    })
}

/// An empty list or object is a value, because it can clear a list or select a case of a oneof.
fn keeps_value(
    message: &MessageDescriptor,
    json: &Value,
    prefix: &str,
    dropped: &mut BTreeSet<String>,
) -> bool {
    match json {
        Value::Null => message.full_name() == "google.protobuf.Value",
        _ if message.package_name() == "google.protobuf" || message.is_map_entry() => true,
        Value::Array(items) if !items.is_empty() => {
            items.iter().any(|item| keeps_value(message, item, prefix, dropped))
        }
        Value::Object(members) if !members.is_empty() && message.fields().len() > 0 => {
            members.iter().any(|(name, value)| match field_of(message, name).map(|it| it.kind()) {
                Some(Kind::Message(inner)) => {
                    keeps_value(&inner, value, &format!("{prefix}{name}."), dropped)
                }
                Some(_) => !value.is_null(),
                None => {
                    dropped.extend((!value.is_null()).then(|| format!("{prefix}{name}")));
                    false
                }
            })
        }
        _ => true,
    }
}

/// Returns a path like `.after.due`.
fn find_days(message: &MessageDescriptor, json: &Value) -> Option<String> {
    match json {
        Value::Number(number) if message.full_name() == "google.protobuf.Timestamp" => {
            let count = number.as_i64()?.unsigned_abs();
            let is_days = DAY_COUNTS.contains(&count) && !count.is_multiple_of(ZONE_STEP_SECONDS);
            is_days.then(String::new)
        }
        Value::Array(items) => items.iter().find_map(|item| find_days(message, item)),
        Value::Object(members) => members.iter().find_map(|(name, value)| {
            let field = match message.is_map_entry() {
                true => message.map_entry_value_field(),
                false => field_of(message, name)?,
            };
            let rest = find_days(field.kind().as_message()?, value)?;
            Some(format!(".{}{rest}", field.name()))
        }),
        _ => None,
    }
}

fn field_of(message: &MessageDescriptor, name: &str) -> Option<FieldDescriptor> {
    message.get_field_by_json_name(name).or_else(|| message.get_field_by_name(name))
}

impl fmt::Display for UnfitRecord {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            UnfitRecord::OnlyUnknownValues(names) => write!(
                out,
                "the request would be empty: the record has values only in {names}; declare the \
                 sender's fields in the request"
            ),
            UnfitRecord::DaysAsTime(path) => write!(
                out,
                "field {path}: its number looks like days since 1970, but a Timestamp takes \
                 seconds; declare the field as int32"
            ),
        }
    }
}

impl std::error::Error for UnfitRecord {}

#[cfg(test)]
mod tests {
    use prost_reflect::DescriptorPool;
    use prost_types::field_descriptor_proto::Type;
    use prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorProto};
    use serde_json::json;

    use super::*;

    fn change() -> MessageDescriptor {
        let field = |name: &str, number, message: Option<&str>| FieldDescriptorProto {
            name: Some(name.into()),
            json_name: Some(name.into()),
            number: Some(number),
            r#type: Some(message.map_or(Type::String, |_| Type::Message) as i32),
            type_name: message.map(str::to_owned),
            ..Default::default()
        };
        let field = vec![
            field("id", 1, None),
            field("after", 2, Some(".Change")),
            field("due", 3, Some(".google.protobuf.Timestamp")),
        ];
        let message = DescriptorProto { name: Some("Change".into()), field, ..Default::default() };
        let file = FileDescriptorProto {
            name: Some("shop.proto".into()),
            dependency: vec!["google/protobuf/timestamp.proto".into()],
            message_type: vec![message],
            ..Default::default()
        };
        let mut pool = DescriptorPool::global();
        pool.add_file_descriptor_proto(file).unwrap();
        pool.get_message_by_name("Change").unwrap()
    }

    #[test]
    fn a_record_that_would_lose_all_values_is_refused_with_their_names() {
        for (json, names) in [
            (json!({ "before": { "id": "a" }, "after": null, "op": "d" }), r#""before", "op";"#),
            (json!({ "after": { "ID": "a", "due": null } }), r#""after.ID";"#),
        ] {
            let error = check_record_values(&change(), &json).unwrap_err().to_string();
            assert!(error.contains(names), "{error}");
        }
        for json in [
            json!({ "after": null, "before": null }),
            json!({ "after": {}, "op": "c" }),
            json!({ "after": { "id": "", "new": 1 }, "op": "c" }),
        ] {
            check_record_values(&change(), &json).unwrap();
        }
    }

    #[test]
    fn a_number_of_days_is_no_time() {
        let check = |due: i64| check_record_times(&change(), &json!({ "after": { "due": due } }));
        for days in [20_820, -4_000] {
            assert!(check(days).unwrap_err().to_string().starts_with("field after.due: "));
        }
        for seconds in [0, -1, -3_600, 86_400, 1_798_848_001] {
            check(seconds).unwrap();
        }
    }
}
