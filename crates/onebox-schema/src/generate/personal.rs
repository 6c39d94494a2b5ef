//! Gives the personal strings of edition 2027 the Rust type `Personal`.
//!
//! prost selects a type only by the kind of a field. Its copy of the descriptors therefore has such a
//! string as `bytes`, and the module `personal` of `onebox-api` supplies the type.

use std::collections::BTreeSet;

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use prost_types::DescriptorProto;
use prost_types::field_descriptor_proto::Type;

use crate::declaration::Declaration;
use crate::model::{Model, declared, value_kind};
use crate::{SchemaError, options};

/// Returns true if the schema has fields of the type `Personal`.
pub(super) fn is_used(model: &Model) -> bool {
    model.has_personal_type && model.has_personal_fields()
}

/// Returns true if the values of a field have the type `Personal`.
pub(super) fn has_type(model: &Model, field: &FieldDescriptor) -> bool {
    let entry = field.parent_message();
    if entry.is_map_entry() {
        let outer = entry.parent_message().into_iter().flat_map(|it| Vec::from_iter(it.fields()));
        let mut maps = outer.filter(|it| it.kind().as_message() == Some(entry));
        return field.name() == "value" && maps.any(|map| has_type(model, &map));
    }
    model.has_personal_type && value_kind(field) == Kind::String && options::field(field).personal
}

/// Returns the path under which prost looks up the type of a field. That of a map's value is
/// `value` in the message with the map.
pub(super) fn path_of_type(message: &MessageDescriptor, name: &str, field: &str) -> String {
    let outer = name.rsplit_once('.').filter(|_| message.is_map_entry());
    format!(".{}.{field}", outer.map_or(name, |(outer, _)| outer))
}

/// Changes the fields with these full names to `bytes`.
pub(super) fn retype(messages: &mut [DescriptorProto], scope: &str, fields: &BTreeSet<String>) {
    for message in messages {
        let name = format!("{scope}.{}", message.name());
        for field in &mut message.field {
            if fields.contains(&format!("{name}.{}", field.name())) {
                field.set_type(Type::Bytes);
            }
        }
        retype(&mut message.nested_type, &name, fields);
    }
}

/// Rejects the schemas whose generated code would mix `Personal` with another type.
pub(super) fn check(model: &Model) -> Result<(), SchemaError> {
    for message in super::types::all_messages(model) {
        let has_map = message.fields().any(|it| it.is_map() && has_type(model, &it));
        let shares_path = |it: &FieldDescriptor| {
            value_kind(it) == Kind::Bytes && (it.is_map() || it.name() == "value")
        };
        if let Some(field) = message.fields().find(shares_path).filter(|_| has_map) {
            return Err(field.error(format!(
                "Rust cannot have the bytes of `{}` beside a personal map; move the field into a \
                 nested message",
                field.name()
            )));
        }
    }
    for method in &model.methods {
        let Ok(Some(declared)) = declared::read(model, method) else { continue };
        for field in declared.item.fields() {
            let stored = declared.table.row.get_field_by_name(field.name());
            if stored.is_some_and(|it| has_type(model, &it) != has_type(model, &field)) {
                return Err(field.error(format!(
                    "field `{}` needs the same mark `personal` as in {}, from which it is copied",
                    field.name(),
                    declared.table.row.name()
                )));
            }
        }
    }
    Ok(())
}
