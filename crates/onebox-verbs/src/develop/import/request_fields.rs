//! Describes the fields of a request to the reader of tables, which does not depend on protobuf.

use onebox_spreadsheets::{Field, Kind};
use onebox_web::describe::has_flag;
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
    let field = |field: FieldDescriptor| {
        let kind = kind_of(&field, &outer);
        let is_opaque = matches!(&kind, Kind::Message(inner) if inner.is_empty());
        Field {
            name: field.name().to_owned(),
            kind,
            is_repeated: field.is_list(),
            is_secret: has_flag(&field, "secret")
                || (is_opaque && holds_secrets(&field, &mut Vec::new())),
            json_name: Some(field.json_name().to_owned()),
        }
    };
    message.fields().map(field).collect()
}

fn kind_of(field: &FieldDescriptor, outer: &[&MessageDescriptor]) -> Kind {
    match field.kind() {
        Type::String => Kind::Text,
        Type::Bytes => Kind::Bytes,
        Type::Float | Type::Double => Kind::Float,
        Type::Bool => Kind::Switch,
        Type::Enum(values) => {
            Kind::Enum(values.values().map(|it| (it.name().to_owned(), it.number())).collect())
        }
        Type::Message(message) => match message.full_name() {
            "google.protobuf.Timestamp" => Kind::Time,
            "google.protobuf.Duration" => Kind::Duration,
            "google.protobuf.Struct" | "google.protobuf.Value" | "google.protobuf.ListValue" => {
                Kind::Message(Vec::new())
            }
            "google.protobuf.FieldMask" => Kind::Text,
            "google.type.Money" => Kind::Money(fields_of(&message, outer)),
            "google.type.Date" => Kind::Date(fields_of(&message, outer)),
            "google.type.Decimal" => Kind::Decimal(fields_of(&message, outer)),
            // JSON has a wrapper as its plain value.
            _ if message.parent_file().name() == "google/protobuf/wrappers.proto" => {
                message.get_field(1).map_or(Kind::Text, |value| kind_of(&value, outer))
            }
            _ => Kind::Message(fields_of(&message, outer)),
        },
        _ => Kind::Integer,
    }
}

/// Searches the fields that no column can name, such as those in a map.
fn holds_secrets(field: &FieldDescriptor, seen: &mut Vec<MessageDescriptor>) -> bool {
    match field.kind() {
        Type::Message(message) if !seen.contains(&message) => {
            seen.push(message.clone());
            message.fields().any(|inner| has_flag(&inner, "secret") || holds_secrets(&inner, seen))
        }
        _ => false,
    }
}
