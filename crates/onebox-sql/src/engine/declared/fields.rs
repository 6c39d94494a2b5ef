//! Converts a value of SQLite to the type of a field. A value that does not fit fails the request.

use onebox_service::{Code, Outcome, Refusal, Timestamp};
use prost::Message;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor};
use serde_json::Value as Json;

use crate::columns::wrapped_field;
use crate::value::{Value, parse};

type Reflected = prost_reflect::Value;

/// A float holds each integer below this one.
const EXACT_FLOAT_END: f64 = (1_u64 << 53) as f64;

/// Returns true if a column with this declared type can fill a field, or one item of it.
pub(super) fn accepts(field: &FieldDescriptor, declared: &str, is_whole: bool) -> bool {
    let kinds = match field.kind() {
        _ if is_whole && (field.is_list() || field.is_map()) => "TEXT",
        Kind::Message(it) if let Some(inner) = wrapped_field(&it) => {
            return accepts(&inner, declared, true);
        }
        Kind::Message(it) if it.full_name() == "google.type.Decimal" => "TEXT INTEGER",
        Kind::String | Kind::Message(_) => "TEXT",
        Kind::Enum(_) => "TEXT INTEGER",
        Kind::Bytes => "BLOB",
        Kind::Float | Kind::Double => "REAL INTEGER",
        _ => "INTEGER",
    };
    declared.is_empty() || kinds.split(' ').any(|it| it == declared)
}

/// Converts a value that is not NULL. A whole list or map is JSON.
pub(super) fn convert(
    field: &FieldDescriptor,
    value: Value<'_>,
    is_whole: bool,
) -> Outcome<Reflected> {
    let converted = match value {
        Value::Text(json) if is_whole && (field.is_list() || field.is_map()) => {
            collection(field, json)
        }
        _ if is_whole && (field.is_list() || field.is_map()) => None,
        _ => single(&field.kind(), value),
    };
    // The value may be personal.
    converted.ok_or_else(|| {
        let message = format!(
            "the statement has a value that does not fit the field `{}` of {}; check its type, \
             its range and the names in its JSON",
            field.name(),
            field.parent_message().name()
        );
        Refusal::platform(Code::Internal, message)
    })
}

fn single(kind: &Kind, value: Value<'_>) -> Option<Reflected> {
    Some(match kind {
        Kind::Bool => Reflected::Bool(integer(value)? != 0),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => {
            Reflected::I32(integer(value)?.try_into().ok()?)
        }
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => {
            Reflected::I64(integer(value)?.try_into().ok()?)
        }
        Kind::Uint32 | Kind::Fixed32 => Reflected::U32(integer(value)?.try_into().ok()?),
        Kind::Uint64 | Kind::Fixed64 => Reflected::U64(integer(value)?.try_into().ok()?),
        Kind::Float => Reflected::F32(real(value)? as f32),
        Kind::Double => Reflected::F64(real(value)?),
        Kind::String => Reflected::String(text(value)?),
        Kind::Bytes => match value {
            Value::Blob(bytes) | Value::Text(bytes) => Reflected::Bytes(bytes.to_vec().into()),
            Value::Null | Value::Integer(_) | Value::Large(_) | Value::Real(_) => return None,
        },
        Kind::Enum(values) => {
            Reflected::EnumNumber(match values.get_value_by_name(&text(value)?) {
                Some(named) => named.number(),
                None => integer(value)?.try_into().ok()?,
            })
        }
        Kind::Message(message) => Reflected::Message(nested(message, value)?),
    })
}

fn integer(value: Value<'_>) -> Option<i128> {
    match value {
        Value::Integer(number) => Some(number.into()),
        Value::Large(number) => number.try_into().ok(),
        Value::Real(real) if real.fract() == 0.0 && real.abs() < EXACT_FLOAT_END => {
            Some(real as i128)
        }
        // JSON has 64-bit integers as texts.
        Value::Text(digits) => parse(digits),
        Value::Null | Value::Real(_) | Value::Blob(_) => None,
    }
}

fn real(value: Value<'_>) -> Option<f64> {
    match value {
        Value::Real(real) => Some(real),
        Value::Text(digits) => parse(digits),
        _ => integer(value).map(|it| it as f64),
    }
}

fn text(value: Value<'_>) -> Option<String> {
    match value {
        Value::Text(text) => str::from_utf8(text).ok().map(str::to_owned),
        Value::Integer(_) | Value::Large(_) => integer(value).map(|it| it.to_string()),
        Value::Real(real) => Some(real.to_string()),
        Value::Null | Value::Blob(_) => None,
    }
}

fn nested(message: &MessageDescriptor, value: Value<'_>) -> Option<DynamicMessage> {
    if let Some(inner) = wrapped_field(message) {
        let mut wrapper = DynamicMessage::new(message.clone());
        wrapper.set_field(&inner, single(&inner.kind(), value)?);
        return Some(wrapper);
    }
    let text = text(value)?;
    let mut json = match message.full_name() {
        "google.protobuf.Timestamp" => {
            // `datetime()` writes a space, and no zone.
            let in_utc = |_| Timestamp::read(&format!("{}Z", text.replace(' ', "T")));
            let time = Timestamp::read_time_or_date(&text).or_else(in_utc).ok()?;
            return DynamicMessage::decode(message.clone(), &time.encode_to_vec()[..]).ok();
        }
        "google.type.Decimal" if !text.starts_with('{') => serde_json::json!({ "value": text }),
        "google.protobuf.Duration" if parse::<f64>(text.as_bytes()).is_some() => {
            (text + "s").into()
        }
        _ => serde_json::from_str(&text).unwrap_or(Json::String(text)),
    };
    restore(&Kind::Message(message.clone()), &mut json);
    DynamicMessage::deserialize(message.clone(), json).ok()
}

fn collection(field: &FieldDescriptor, json: &[u8]) -> Option<Reflected> {
    let mut json = serde_json::from_slice(json).ok()?;
    restore_field(field, &mut json);
    let whole = serde_json::json!({ field.json_name(): json });
    let mut parent = DynamicMessage::deserialize(field.parent_message().clone(), whole).ok()?;
    Some(parent.take_field(field).unwrap_or_else(|| Reflected::default_value_for_field(field)))
}

/// `json_object` and `json_group_array` write a column with JSON as a string.
fn unquote(json: &mut Json, is_wanted: impl Fn(&Json) -> bool) {
    let inner = json.as_str().and_then(|text| serde_json::from_str(text).ok());
    inner.into_iter().filter(is_wanted).for_each(|inner| *json = inner);
}

/// Converts the JSON that SQL has built to that of protobuf. SQLite has bools as 0 and 1.
fn restore(kind: &Kind, json: &mut Json) {
    match kind.as_message().map(MessageDescriptor::full_name) {
        // A string can be the value itself.
        None | Some("google.protobuf.Value" | "google.protobuf.StringValue") => {}
        Some(_) => unquote(json, |_| true),
    }
    match (kind, json) {
        (Kind::Bool, json @ Json::Number(_)) => *json = (*json != 0).into(),
        (Kind::Message(message), Json::Object(members))
            if message.package_name() != "google.protobuf" =>
        {
            for (name, member) in members {
                let field =
                    message.get_field_by_name(name).or(message.get_field_by_json_name(name));
                field.inspect(|field| restore_field(field, member));
            }
        }
        _ => {}
    }
}

fn restore_field(field: &FieldDescriptor, json: &mut Json) {
    unquote(json, |it| (field.is_list() && it.is_array()) || (field.is_map() && it.is_object()));
    match (field.kind(), json) {
        (Kind::Message(entry), Json::Object(members)) if field.is_map() => {
            let kind = entry.map_entry_value_field().kind();
            members.values_mut().for_each(|it| restore(&kind, it));
        }
        (kind, Json::Array(items)) if field.is_list() => {
            // A `LEFT JOIN` without a match gives `[null]`.
            let can_be_null =
                kind.as_message().is_some_and(|it| it.full_name() == "google.protobuf.Value");
            items.retain(|item| can_be_null || !item.is_null());
            items.iter_mut().for_each(|it| restore(&kind, it));
        }
        (kind, json) => restore(&kind, json),
    }
}
