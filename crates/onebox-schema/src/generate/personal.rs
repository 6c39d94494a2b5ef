//! Gives the personal fields the Rust types `Personal` and `PersonalBytes`.
//!
//! prost selects a type only by the kind of a field. Its copy of the descriptors therefore has such a
//! string as `bytes`, and the module `personal` of `onebox-api` supplies the type. Personal bytes
//! get a mark, at which their type is replaced in the text of the code.

use std::collections::BTreeSet;

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use prost_types::DescriptorProto;
use prost_types::field_descriptor_proto::Type;

use crate::declaration::Declaration;
use crate::model::owners::FIRST_KIND;
use crate::model::{Model, declared, value_kind};
use crate::{SchemaError, options};

/// The attribute of a field whose `Vec<u8>` must become `PersonalBytes`.
pub(super) const BYTES_MARK: &str = "#[personal_bytes]";

/// Returns true if `apply` fails when it compares the values of two persons. The log of an upgraded
/// service can have events whose `apply` has made such a comparison.
pub(super) fn guards_apply(model: &Model) -> bool {
    model.has_personal_fields() && !model.person_kinds().contains(FIRST_KIND)
}

/// Returns true if the values of a field have the type `PersonalBytes`.
pub(super) fn has_bytes_type(field: &FieldDescriptor) -> bool {
    value_kind(field) == Kind::Bytes && options::field(field).personal
}

/// Replaces the type after each [`BYTES_MARK`]. `prost` is the path of that crate in the code.
pub(super) fn with_bytes_type(code: &str, prost: &str) -> String {
    let plain = format!("{prost}::alloc::vec::Vec<u8>");
    let mut parts = code.split(BYTES_MARK);
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |code, part| code + &part.replacen(&plain, "::onebox::PersonalBytes", 1))
}

/// Returns true if the values of a field have the type `Personal`.
pub(super) fn has_type(field: &FieldDescriptor) -> bool {
    let entry = field.parent_message();
    if entry.is_map_entry() {
        let outer = entry.parent_message().into_iter().flat_map(|it| Vec::from_iter(it.fields()));
        let mut maps = outer.filter(|it| it.kind().as_message() == Some(entry));
        return field.name() == "value" && maps.any(|map| has_type(&map));
    }
    value_kind(field) == Kind::String && options::field(field).personal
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
        let has_shared_path = |it: &FieldDescriptor| it.is_map() || it.name() == "value";
        let has_map = message.fields().any(|it| has_shared_path(&it) && has_type(&it));
        let shares_path =
            |it: &FieldDescriptor| value_kind(it) == Kind::Bytes && has_shared_path(it);
        if let Some(field) = message.fields().find(shares_path).filter(|_| has_map) {
            return Err(field.error(format!(
                "Rust cannot have the bytes of `{}` beside a personal map or `value`; move the \
                 field into a nested message",
                field.name()
            )));
        }
    }
    for method in &model.methods {
        let Ok(Some(declared)) = declared::read(model, method) else { continue };
        for field in declared.item.fields() {
            let stored = declared.table.row.get_field_by_name(field.name());
            let types = |it: &FieldDescriptor| (has_type(it), has_bytes_type(it));
            if stored.is_some_and(|it| types(&it) != types(&field)) {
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
