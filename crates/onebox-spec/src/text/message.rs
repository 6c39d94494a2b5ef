//! Formats a message in protobuf text format. Fields are sorted by number and map entries by key.
//! Default values are omitted. Long messages are split into indented lines.

use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MapKey, ReflectMessage, Value};

/// Maximum columns of a line before a message is split.
const LINE_MAX: usize = 110;

/// Formats a message with its name, on several lines if it is long.
#[must_use]
pub fn message(name: &str, message: &DynamicMessage) -> String {
    let whole = line(name, message);
    if whole.chars().count() <= LINE_MAX {
        return whole;
    }
    let mut out = format!("{name} {{\n");
    for field in fields(message) {
        block(&field, 1, &mut out);
    }
    out.push('}');
    out
}

/// Formats a message with its name on one line.
#[must_use]
pub fn line(name: &str, message: &DynamicMessage) -> String {
    format!("{name} {}", braces(message))
}

/// A field to print as `name: value` or `name { ... }`.
struct Field {
    name: String,
    kind: Kind,
    value: Value,
}

fn braces(message: &DynamicMessage) -> String {
    let fields: Vec<String> = fields(message).iter().map(flat).collect();
    if fields.is_empty() { "{}".to_owned() } else { format!("{{ {} }}", fields.join(" ")) }
}

fn flat(field: &Field) -> String {
    match &field.value {
        Value::Message(inner) => format!("{} {}", field.name, braces(inner)),
        other => format!("{}: {}", field.name, value(other, &field.kind)),
    }
}

fn block(field: &Field, depth: usize, out: &mut String) {
    let indent = "  ".repeat(depth);
    let whole = flat(field);
    match &field.value {
        Value::Message(inner) if indent.len() + whole.chars().count() > LINE_MAX => {
            *out += &format!("{indent}{} {{\n", field.name);
            for field in fields(inner) {
                block(&field, depth + 1, out);
            }
            *out += &format!("{indent}}}\n");
        }
        _ => *out += &format!("{indent}{whole}\n"),
    }
}

/// Returns all fields with a non-default value, sorted by number. Each element of a repeated
/// message field and each map entry is a separate item.
fn fields(message: &DynamicMessage) -> Vec<Field> {
    if let Some(field) = inside_any(message) {
        return vec![field];
    }
    let mut fields: Vec<(FieldDescriptor, &Value)> = message.fields().collect();
    fields.sort_by_key(|(field, _)| field.number());
    fields.into_iter().flat_map(|(field, value)| spread(&field, value)).collect()
}

/// Returns the message inside a `google.protobuf.Any`, with its type as the name of the field.
fn inside_any(message: &DynamicMessage) -> Option<Field> {
    let descriptor = message.descriptor();
    if descriptor.full_name() != "google.protobuf.Any" {
        return None;
    }
    let url = message.get_field_by_name("type_url")?.as_str()?.to_owned();
    let bytes = message.get_field_by_name("value")?.as_bytes()?.clone();
    let inner = descriptor.parent_pool().get_message_by_name(url.rsplit('/').next()?)?;
    let value = Value::Message(DynamicMessage::decode(inner.clone(), bytes).ok()?);
    Some(Field { name: format!("[{url}]"), kind: Kind::Message(inner), value })
}

fn spread(field: &FieldDescriptor, value: &Value) -> Vec<Field> {
    let one = |value: Value| Field { name: field.name().to_owned(), kind: field.kind(), value };
    match (value, field.kind()) {
        (Value::List(items), Kind::Message(_)) => items.iter().cloned().map(one).collect(),
        (Value::Map(entries), Kind::Message(entry)) => {
            let mut entries: Vec<_> = entries.iter().collect();
            entries.sort_by_key(|(key, _)| *key);
            let pair = |(key, value): (&MapKey, &Value)| {
                let mut pair = DynamicMessage::new(entry.clone());
                pair.set_field_by_name("key", Value::from(key.clone()));
                pair.set_field_by_name("value", value.clone());
                one(Value::Message(pair))
            };
            entries.into_iter().map(pair).collect()
        }
        (value, _) => vec![one(value.clone())],
    }
}

/// Formats a single value.
#[must_use]
pub(crate) fn value(value: &Value, kind: &Kind) -> String {
    match value {
        Value::Bool(value) => value.to_string(),
        Value::I32(value) => value.to_string(),
        Value::I64(value) => value.to_string(),
        Value::U32(value) => value.to_string(),
        Value::U64(value) => value.to_string(),
        Value::F32(value) => float(f64::from(*value), &format!("{value:?}")),
        Value::F64(value) => float(*value, &format!("{value:?}")),
        Value::String(text) => quoted(text),
        Value::Bytes(bytes) => escaped(bytes),
        Value::EnumNumber(number) => match kind {
            Kind::Enum(descriptor) => descriptor
                .get_value(*number)
                .map_or_else(|| number.to_string(), |value| value.name().to_owned()),
            _ => number.to_string(),
        },
        Value::Message(message) => braces(message),
        Value::List(items) => format!(
            "[{}]",
            items.iter().map(|item| self::value(item, kind)).collect::<Vec<_>>().join(", ")
        ),
        Value::Map(entries) => {
            let mut entries: Vec<_> = entries.iter().collect();
            entries.sort_by_key(|(key, _)| *key);
            let inner = entry_kind(kind);
            let pair = |(key, value): (&MapKey, &Value)| {
                format!("{}: {}", map_key(key), self::value(value, &inner))
            };
            format!("{{{}}}", entries.into_iter().map(pair).collect::<Vec<_>>().join(", "))
        }
    }
}

fn entry_kind(kind: &Kind) -> Kind {
    match kind {
        Kind::Message(entry) if entry.is_map_entry() => entry.map_entry_value_field().kind(),
        other => other.clone(),
    }
}

/// Formats a map key.
pub(crate) fn map_key(key: &MapKey) -> String {
    // The kind matters only for enums, which cannot be keys.
    value(&Value::from(key.clone()), &Kind::String)
}

fn float(value: f64, shortest: &str) -> String {
    match () {
        () if value.is_nan() => "nan".to_owned(),
        () if value.is_infinite() => if value > 0.0 { "inf" } else { "-inf" }.to_owned(),
        () => shortest.to_owned(),
    }
}

/// Formats a string in quotes. Escapes only characters that the text format does not allow.
fn quoted(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + 2);
    out.push('"');
    for character in text.chars() {
        match character {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            other if (other as u32) < 0x20 || other as u32 == 0x7f => {
                out.push_str(&format!("\\{:03o}", other as u32))
            }
            // Escape Unicode line separators, since editors would show a line break.
            '\u{85}' | '\u{2028}' | '\u{2029}' => character
                .to_string()
                .bytes()
                .for_each(|byte| out.push_str(&format!("\\{byte:03o}"))),
            other => out.push(other),
        }
    }
    out.push('"');
    out
}

fn escaped(bytes: &[u8]) -> String {
    let mut out = String::from("\"");
    for &byte in bytes {
        match byte {
            b'"' => out.push_str("\\\""),
            b'\\' => out.push_str("\\\\"),
            0x20..0x7f => out.push(char::from(byte)),
            other => out.push_str(&format!("\\{other:03o}")),
        }
    }
    out.push('"');
    out
}
