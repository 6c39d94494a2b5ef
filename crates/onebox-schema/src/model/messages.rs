//! Collects the messages of the package, and checks their roles and the types of their fields.

use prost_reflect::{FieldDescriptor, FileDescriptor, Kind, MessageDescriptor};

use super::Model;
use crate::declaration::Declaration;
use crate::{SchemaError, keep, options};

pub(crate) const TIMESTAMP: &str = "google.protobuf.Timestamp";
const DURATION: &str = "google.protobuf.Duration";

/// Returns all messages, including nested ones.
pub(super) fn read(files: &[FileDescriptor]) -> Vec<MessageDescriptor> {
    let mut messages = Vec::new();
    for message in files.iter().flat_map(FileDescriptor::messages) {
        collect(message, &mut messages);
    }
    messages
}

pub(super) fn check(model: &Model, errors: &mut Vec<SchemaError>) {
    for message in model.own_messages() {
        keep(check_roles(message), errors);
    }
    for field in model.messages.iter().flat_map(MessageDescriptor::fields) {
        keep(check_field(&field), errors);
    }
}

pub(super) fn collect(message: MessageDescriptor, into: &mut Vec<MessageDescriptor>) {
    if message.is_map_entry() {
        return;
    }
    let inner: Vec<MessageDescriptor> = message.child_messages().collect();
    into.push(message);
    for child in inner {
        collect(child, into);
    }
}

fn check_roles(message: &MessageDescriptor) -> Result<(), SchemaError> {
    let declared = [
        (options::event(message).is_some(), "an event"),
        (options::refusal(message).is_some(), "a refusal"),
        (options::table(message).is_some(), "a table row"),
    ];
    let roles: Vec<&str> = declared.iter().filter(|(is, _)| *is).map(|(_, role)| *role).collect();
    if let [first, second, ..] = roles[..] {
        return Err(message.error(format!(
            "message {} is both {first} and {second}; declare two messages, so that each can \
             change independently",
            message.name()
        )));
    }
    if let (Some(role), Some(outer)) = (roles.first(), message.parent_message()) {
        return Err(message.error(format!(
            "message {} is {role} and cannot be nested; move it out of {}",
            message.name(),
            outer.name()
        )));
    }
    Ok(())
}

fn check_field(field: &FieldDescriptor) -> Result<(), SchemaError> {
    super::well_known::check_type(&value_kind(field))
        .map_err(|problem| field.error(format!("field `{}`: {problem}", field.name())))
}

/// Returns true for a point in time and for a duration.
pub(crate) fn is_time(message: &MessageDescriptor) -> bool {
    [TIMESTAMP, DURATION].contains(&message.full_name())
}

/// Returns the type of a field, of its list elements or of its map values.
pub(crate) fn value_kind(field: &FieldDescriptor) -> Kind {
    match field.kind() {
        Kind::Message(entry) if field.is_map() => entry.map_entry_value_field().kind(),
        kind => kind,
    }
}

/// Returns [`value_kind`] if it is a message.
pub(crate) fn inner_message(field: &FieldDescriptor) -> Option<MessageDescriptor> {
    value_kind(field).as_message().cloned()
}

/// Returns true if the field is not repeated, not a map and not in a oneof.
pub(crate) fn is_singular(field: &FieldDescriptor) -> bool {
    !field.is_list()
        && !field.is_map()
        && (field.containing_oneof().is_none() || is_optional(field))
}

/// Returns true if the field is declared `optional`.
pub(crate) fn is_optional(field: &FieldDescriptor) -> bool {
    field.field_descriptor_proto().proto3_optional()
}

/// Returns true if the field's type is a number, bool, string, bytes or enum.
pub(crate) fn is_scalar(field: &FieldDescriptor) -> bool {
    !matches!(field.kind(), Kind::Message(_))
}
