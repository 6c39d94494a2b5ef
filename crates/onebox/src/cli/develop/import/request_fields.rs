//! Describes the fields of a request to the reader of tables, which does not depend on protobuf.

use onebox_input::table::{Field, Kind};
use prost_reflect::{FieldDescriptor, Kind as Type, MessageDescriptor};

/// A column names fields up to this depth. Deeper ones need a cell with JSON.
const DEPTH_MAX: usize = 4;

pub(super) fn of(request: &MessageDescriptor) -> Vec<Field> {
    fields_of(request, &[])
}

fn fields_of(message: &MessageDescriptor, outer: &[&MessageDescriptor]) -> Vec<Field> {
    if outer.len() == DEPTH_MAX || outer.contains(&message) || message.is_map_entry() {
        return Vec::new();
    }
    let outer = [outer, &[message]].concat();
    let field = |field: FieldDescriptor| Field {
        name: field.name().to_owned(),
        kind: kind_of(&field, &outer),
        is_repeated: field.is_list(),
    };
    message.fields().map(field).collect()
}

fn kind_of(field: &FieldDescriptor, outer: &[&MessageDescriptor]) -> Kind {
    match field.kind() {
        Type::String | Type::Bytes => Kind::Text,
        Type::Float | Type::Double => Kind::Float,
        Type::Bool => Kind::Switch,
        Type::Enum(values) => Kind::Enum(values.values().map(|it| it.name().to_owned()).collect()),
        Type::Message(message) => match message.full_name() {
            "google.protobuf.Timestamp" => Kind::Time,
            "google.protobuf.Duration" => Kind::Duration,
            "google.protobuf.Struct" => Kind::Message(Vec::new()),
            _ => Kind::Message(fields_of(&message, outer)),
        },
        _ => Kind::Integer,
    }
}
