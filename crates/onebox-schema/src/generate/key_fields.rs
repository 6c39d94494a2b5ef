//! Generates the functions that list the values of the fields marked `key_of`.

use std::fmt::Write;

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

use crate::model::{Model, is_optional, is_singular, names};
use crate::options;

/// Returns the function `name` for a request or an event, or nothing if it has no such field.
pub(crate) fn function_text(model: &Model, name: &str, message: &MessageDescriptor) -> String {
    let body = message_text(model, message, &mut Vec::new());
    if body.is_empty() {
        return body;
    }
    let path = model.rust_path(message.full_name());
    format!("fn {name}(value: &{path}, each: &mut onebox_private::EachKey<'_>) {{\n{body}}}\n")
}

/// `outer` are the messages that contain this one. Messages of other services name other tables.
fn message_text(
    model: &Model,
    message: &MessageDescriptor,
    outer: &mut Vec<MessageDescriptor>,
) -> String {
    let mut text = String::new();
    if outer.contains(message) || message.package_name() != model.package {
        return text;
    }
    outer.push(message.clone());
    for field in message.fields().filter(|field| is_singular(field) || field.is_list()) {
        let (body, is_message) = match field.kind() {
            Kind::Message(inner) => (message_text(model, &inner, outer), true),
            _ => (keys_text(model, &field), false),
        };
        let member = format!("&value.{}", names::field(field.name()));
        let _ = match field.is_list() || is_message || is_optional(&field) {
            _ if body.is_empty() => Ok(()),
            true => writeln!(text, "for value in ({member}).iter() {{\n{body}}}"),
            false => writeln!(text, "{{\nlet value = {member};\n{body}}}"),
        };
    }
    outer.pop();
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
