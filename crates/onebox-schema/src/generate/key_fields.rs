//! Generates the functions that list the values of the fields marked `key_of`.

use std::collections::BTreeSet;
use std::fmt::Write;

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

use crate::model::{Model, is_optional, is_singular, names};
use crate::options;

/// Fields in more deeply nested messages are not listed. This bounds the generated code.
const DEPTH_MAX: usize = 4;

/// Returns the function `name` for a request or an event, or nothing if it has no such field.
pub(crate) fn function_text(model: &Model, name: &str, message: &MessageDescriptor) -> String {
    let body = message_text(model, message, DEPTH_MAX);
    if body.is_empty() {
        return body;
    }
    let path = model.rust_path(message.full_name());
    format!("fn {name}(value: &{path}, each: &mut onebox_private::EachKey<'_>) {{\n{body}}}\n")
}

/// Returns true if a message has such a field, at any depth. Other services name other tables.
fn has_key_field(model: &Model, message: &MessageDescriptor, seen: &mut BTreeSet<String>) -> bool {
    message.package_name() == model.package
        && seen.insert(message.full_name().to_owned())
        && message.fields().any(|field| match field.kind() {
            Kind::Message(inner) => has_key_field(model, &inner, seen),
            _ => !options::field(&field).key_of.is_empty(),
        })
}

fn message_text(model: &Model, message: &MessageDescriptor, depth_left: usize) -> String {
    let mut text = String::new();
    if depth_left == 0 || !has_key_field(model, message, &mut BTreeSet::new()) {
        return text;
    }
    for field in message.fields().filter(|field| is_singular(field) || field.is_list()) {
        let (body, is_message) = match field.kind() {
            Kind::Message(inner) => (message_text(model, &inner, depth_left - 1), true),
            _ => (keys_text(model, &field), false),
        };
        let member = format!("&value.{}", names::field(field.name()));
        let _ = match field.is_list() || is_message || is_optional(&field) {
            _ if body.is_empty() => Ok(()),
            true => writeln!(text, "for value in ({member}).iter() {{\n{body}}}"),
            false => writeln!(text, "{{\nlet value = {member};\n{body}}}"),
        };
    }
    text
}

fn keys_text(model: &Model, field: &FieldDescriptor) -> String {
    let value = match field.kind() {
        Kind::String => "&value.as_str()",
        Kind::Bytes => "&value.as_slice()",
        _ => "value",
    };
    let names = options::field(field).key_of;
    let tables = model.tables.iter().filter(|table| names.contains(&table.name));
    tables
        .map(|table| format!("each({}, &|out| onebox_private::pack({value}, out));\n", table.id))
        .collect()
}
