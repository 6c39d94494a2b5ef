//! Converts the values of protobuf to those of CEL.

use std::sync::Arc;

use cel::objects::{Key, Map};
use chrono::{DateTime, TimeDelta};
use prost_reflect::{
    DynamicMessage, FieldDescriptor, MapKey, MessageDescriptor, ReflectMessage, Value,
};

/// The levels of absent messages that get their default values. A type can contain itself.
const ABSENT_DEPTH_MAX: usize = 3;
/// The key under which a message has the names of its present fields. A map has keys of one type.
const PRESENT: Key = Key::Bool(true);

/// Converts a message, or one of its fields.
pub(super) fn of(message: &DynamicMessage, field: Option<&FieldDescriptor>) -> cel::Value {
    field.map_or_else(|| of_message(message, 0), |field| convert(&message.get_field(field), 0))
}

/// Converts nanoseconds since 1970.
pub(super) fn time(nanos: i128) -> cel::Value {
    let (seconds, rest) = (nanos.div_euclid(1_000_000_000), nanos.rem_euclid(1_000_000_000));
    let time = DateTime::from_timestamp(seconds as i64, rest as u32);
    time.map_or(cel::Value::Null, |it| cel::Value::Timestamp(it.fixed_offset()))
}

/// Implements `has` for a message or a map.
pub(super) fn has_field(value: cel::Value, name: Arc<String>) -> bool {
    let cel::Value::Map(Map { map }) = value else { return false };
    match map.get(&PRESENT) {
        Some(cel::Value::List(names)) => names.contains(&cel::Value::String(name)),
        Some(_) | None => map.contains_key(&Key::String(name)),
    }
}

/// Returns true if an expression can select a key that the default of a message lacks.
pub(super) fn has_map(message: &MessageDescriptor) -> bool {
    let inner = message.fields().filter_map(|it| it.kind().as_message().cloned());
    inner.flat_map(|it| Vec::from_iter(it.fields())).chain(message.fields()).any(|it| it.is_map())
}

fn of_message(message: &DynamicMessage, absent_depth: usize) -> cel::Value {
    let descriptor = message.descriptor();
    let nanos = || {
        let seconds = message.get_field_by_number(1).and_then(|it| it.as_i64()).unwrap_or(0);
        let nanos = message.get_field_by_number(2).and_then(|it| it.as_i32()).unwrap_or(0);
        i128::from(seconds) * 1_000_000_000 + i128::from(nanos)
    };
    match descriptor.full_name().strip_prefix("google.protobuf.") {
        Some("Timestamp") => return time(nanos()),
        Some("Duration") => {
            let duration = i64::try_from(nanos()).map(TimeDelta::nanoseconds);
            return duration.map_or(cel::Value::Null, cel::Value::Duration);
        }
        Some(_) if let Some(value) = message.get_field_by_name("value") => {
            return convert(&value, 0);
        }
        Some(_) | None => {}
    }
    let (mut members, mut present) = (Vec::new(), Vec::new());
    for field in descriptor.fields() {
        let (name, is_present) = (Arc::new(field.name().to_owned()), message.has_field(&field));
        present.extend(is_present.then(|| cel::Value::String(Arc::clone(&name))));
        let depth = if is_present { 0 } else { absent_depth + 1 };
        members.push((Key::String(name), convert(&message.get_field(&field), depth)));
    }
    members.push((PRESENT, cel::Value::List(Arc::new(present))));
    cel::Value::Map(Map { map: Arc::new(members.into_iter().collect()) })
}

fn convert(value: &Value, absent_depth: usize) -> cel::Value {
    match value {
        Value::Bool(it) => cel::Value::Bool(*it),
        Value::I32(it) | Value::EnumNumber(it) => cel::Value::Int((*it).into()),
        Value::I64(it) => cel::Value::Int(*it),
        Value::U32(it) => cel::Value::UInt((*it).into()),
        Value::U64(it) => cel::Value::UInt(*it),
        Value::F32(it) => cel::Value::Float((*it).into()),
        Value::F64(it) => cel::Value::Float(*it),
        Value::String(it) => cel::Value::String(Arc::new(it.clone())),
        Value::Bytes(it) => cel::Value::Bytes(Arc::new(it.to_vec())),
        Value::Message(_) if absent_depth > ABSENT_DEPTH_MAX => cel::Value::Null,
        Value::Message(it) => of_message(it, absent_depth),
        Value::List(items) => {
            cel::Value::List(Arc::new(items.iter().map(|it| convert(it, 0)).collect()))
        }
        Value::Map(entries) => {
            let entries = entries.iter().map(|(key, value)| (key_of(key), convert(value, 0)));
            cel::Value::Map(Map { map: Arc::new(entries.collect()) })
        }
    }
}

fn key_of(key: &MapKey) -> Key {
    match key {
        MapKey::Bool(it) => Key::Bool(*it),
        MapKey::I32(it) => Key::Int((*it).into()),
        MapKey::I64(it) => Key::Int(*it),
        MapKey::U32(it) => Key::Uint((*it).into()),
        MapKey::U64(it) => Key::Uint(*it),
        MapKey::String(it) => Key::String(Arc::new(it.clone())),
    }
}
