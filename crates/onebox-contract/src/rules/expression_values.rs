//! Converts the values of protobuf to those of CEL.

use std::sync::Arc;

use cel::objects::{Key, Map};
use chrono::{DateTime, TimeDelta};
use prost_reflect::{
    DynamicMessage, FieldDescriptor, MapKey, MessageDescriptor, ReflectMessage, Value,
};

/// The values that one expression receives. Its time can grow with their square.
pub(super) const VALUES_MAX: usize = 10_000;
/// The key under which a message has the names of its present fields. A map has keys of one type.
const PRESENT: Key = Key::Bool(true);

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

/// Returns true for a type of protobuf that is no message in CEL.
pub(super) fn is_plain(message: &MessageDescriptor) -> bool {
    let name = message.full_name().strip_prefix("google.protobuf.").unwrap_or_default();
    matches!(name, "Timestamp" | "Duration" | "Struct") || name.ends_with("Value")
}

/// Converts only the fields that an expression reads. Each method returns `None` after too many values.
pub(super) struct Conversion<'c> {
    fields: &'c [FieldDescriptor],
    /// The levels of absent messages that get their default values. A type can contain itself.
    absent_depth_max: usize,
    values_left: usize,
}

impl Conversion<'_> {
    pub(super) fn new(fields: &[FieldDescriptor], absent_depth_max: usize) -> Conversion<'_> {
        Conversion { fields, absent_depth_max, values_left: VALUES_MAX }
    }

    /// Converts a message, or one of its fields.
    pub(super) fn of(
        mut self,
        message: &DynamicMessage,
        field: Option<&FieldDescriptor>,
    ) -> Option<cel::Value> {
        match field {
            Some(field) => self.value(&message.get_field(field), 0),
            None => self.message(message, 0),
        }
    }

    fn message(&mut self, message: &DynamicMessage, absent_depth: usize) -> Option<cel::Value> {
        let descriptor = message.descriptor();
        if is_plain(&descriptor) {
            return self.plain(message, absent_depth > 0);
        }
        let (mut members, mut present) = (Vec::new(), Vec::new());
        for field in descriptor.fields().filter(|it| self.fields.contains(it)) {
            let (name, is_present) = (Arc::new(field.name().to_owned()), message.has_field(&field));
            present.extend(is_present.then(|| cel::Value::String(Arc::clone(&name))));
            let depth = if is_present { 0 } else { absent_depth + 1 };
            members.push((Key::String(name), self.value(&message.get_field(&field), depth)?));
        }
        members.push((PRESENT, cel::Value::List(Arc::new(present))));
        Some(cel::Value::Map(Map { map: Arc::new(members.into_iter().collect()) }))
    }

    fn plain(&mut self, message: &DynamicMessage, is_absent: bool) -> Option<cel::Value> {
        let (descriptor, first) = (message.descriptor(), message.get_field_by_number(1)?);
        let nanos = message.get_field_by_number(2).and_then(|it| it.as_i32()).unwrap_or(0);
        let seconds = first.as_i64().unwrap_or(0);
        match descriptor.name() {
            "Timestamp" => Some(time(i128::from(seconds) * 1_000_000_000 + i128::from(nanos))),
            "Duration" => {
                let duration = TimeDelta::try_seconds(seconds)?
                    .checked_add(&TimeDelta::nanoseconds(nanos.into()));
                duration.map(cel::Value::Duration)
            }
            "Struct" | "ListValue" => self.value(&first, 0),
            "Value" => match message.fields().next().filter(|(field, _)| field.number() > 1) {
                Some((_, value)) => self.value(value, 0),
                None => Some(cel::Value::Null),
            },
            _ if is_absent => Some(cel::Value::Null),
            _ => self.value(&first, 0),
        }
    }

    fn value(&mut self, value: &Value, absent_depth: usize) -> Option<cel::Value> {
        self.values_left = self.values_left.checked_sub(1)?;
        Some(match value {
            Value::Bool(it) => cel::Value::Bool(*it),
            Value::I32(it) | Value::EnumNumber(it) => cel::Value::Int((*it).into()),
            Value::I64(it) => cel::Value::Int(*it),
            Value::U32(it) => cel::Value::UInt((*it).into()),
            Value::U64(it) => cel::Value::UInt(*it),
            Value::F32(it) => cel::Value::Float((*it).into()),
            Value::F64(it) => cel::Value::Float(*it),
            Value::String(it) => cel::Value::String(Arc::new(it.clone())),
            Value::Bytes(it) => cel::Value::Bytes(Arc::new(it.to_vec())),
            Value::Message(_) if absent_depth > self.absent_depth_max + 1 => cel::Value::Null,
            Value::Message(it) => self.message(it, absent_depth)?,
            Value::List(items) => {
                let items = items.iter().map(|it| self.value(it, 0));
                cel::Value::List(Arc::new(items.collect::<Option<_>>()?))
            }
            Value::Map(entries) => {
                let entries =
                    entries.iter().map(|(key, it)| Some((key_of(key), self.value(it, 0)?)));
                cel::Value::Map(Map { map: Arc::new(entries.collect::<Option<_>>()?) })
            }
        })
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
