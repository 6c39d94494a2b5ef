//! The facts about messages and enums that give stored bytes their meaning.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use prost_types::field_descriptor_proto::{self, Type};
use prost_types::{DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorSet};

/// The messages and enums of one schema, by name.
#[derive(Debug, Clone, Default)]
pub struct Types {
    /// The messages.
    pub messages: BTreeMap<String, MessageType>,
    /// The enums.
    pub enums: BTreeMap<String, EnumType>,
}

/// A message.
#[derive(Debug, Clone, Default)]
pub struct MessageType {
    /// By number.
    pub fields: BTreeMap<u32, Field>,
    /// The numbers of removed fields.
    pub reserved: Vec<RangeInclusive<i64>>,
}

/// An enum.
#[derive(Debug, Clone, Default)]
pub struct EnumType {
    /// The last name of each number.
    pub values: BTreeMap<i32, String>,
    /// The numbers of removed values.
    pub reserved: Vec<RangeInclusive<i64>>,
}

/// A field of a message.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Field {
    /// The public name.
    pub name: String,
    /// A scalar type, or the name of a message or an enum. For a map, the type of its values.
    pub kind: String,
    /// The number of values.
    pub label: Label,
    /// The mark `personal`.
    pub is_personal: bool,
    /// The option `person_kind`.
    pub person_kind: String,
    /// The mark `new_id`.
    pub is_new_id: bool,
}

/// The number of values in a field.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Label {
    /// One value. The default has no bytes.
    #[default]
    Single,
    /// One value, or none.
    Optional,
    /// A list.
    Repeated,
    /// A map with keys of this type.
    Map(String),
    /// A member of the oneof with this name.
    Oneof(String),
}

impl Types {
    /// Reads descriptors. The types have their full names, and no marks.
    #[must_use]
    pub fn of_descriptors(descriptors: &FileDescriptorSet) -> Types {
        let mut types = Types::default();
        for file in &descriptors.file {
            types.add(file.package(), &file.message_type, &file.enum_type);
        }
        types
    }

    /// Sets the mark `personal` of each field, by the name of its message and its number.
    pub fn mark_personal(&mut self, is_personal: impl Fn(&str, u32) -> bool) {
        for (name, message) in &mut self.messages {
            for (number, field) in &mut message.fields {
                field.is_personal = is_personal(name, *number);
            }
        }
    }

    /// Returns true if a message can lack a value of this field.
    #[must_use]
    pub fn has_presence(&self, field: &Field) -> bool {
        match field.label {
            Label::Single => self.messages.contains_key(&field.kind),
            Label::Optional | Label::Oneof(_) => true,
            Label::Repeated | Label::Map(_) => false,
        }
    }

    /// Returns the fields of a message and of the messages in it, each with its number.
    #[must_use]
    pub fn fields_within(&self, message: &str) -> Vec<(u32, &Field)> {
        let (mut names, mut fields, mut next) = (vec![message], Vec::new(), 0);
        while let Some(name) = names.get(next) {
            for (number, field) in self.messages.get(*name).into_iter().flat_map(|it| &it.fields) {
                if !names.contains(&&field.kind[..]) {
                    names.push(&field.kind);
                }
                fields.push((*number, field));
            }
            next += 1;
        }
        fields
    }

    fn add(&mut self, scope: &str, messages: &[DescriptorProto], enums: &[EnumDescriptorProto]) {
        let full = |name: &str| format!("{scope}.{name}").trim_start_matches('.').to_owned();
        for declared in enums {
            let values = declared.value.iter().map(|it| (it.number(), it.name().to_owned()));
            let ranges = declared.reserved_range.iter();
            let reserved = ranges.map(|it| it.start().into()..=it.end().into()).collect();
            self.enums
                .insert(full(declared.name()), EnumType { values: values.collect(), reserved });
        }
        for message in messages {
            let name = full(message.name());
            self.add(&name, &message.nested_type, &message.enum_type);
            let fields = message.field.iter().map(|it| (it.number() as u32, field_of(message, it)));
            let ranges = message.reserved_range.iter();
            let reserved = ranges.map(|it| it.start().into()..=i64::from(it.end()) - 1).collect();
            self.messages.insert(name, MessageType { fields: fields.collect(), reserved });
        }
    }
}

fn field_of(message: &DescriptorProto, field: &FieldDescriptorProto) -> Field {
    let is_entry = |it: &&DescriptorProto| {
        it.options.as_ref().is_some_and(prost_types::MessageOptions::map_entry)
            && field.type_name().ends_with(&format!(".{}.{}", message.name(), it.name()))
    };
    let entry = message.nested_type.iter().find(is_entry).map(|it| &it.field[..]);
    let oneof = field.oneof_index.and_then(|at| message.oneof_decl.get(at as usize));
    let (label, value) = match (entry, oneof) {
        (Some([key, value]), _) => (Label::Map(kind_of(key)), value),
        _ if field.label() == field_descriptor_proto::Label::Repeated => (Label::Repeated, field),
        _ if field.proto3_optional() => (Label::Optional, field),
        (_, Some(oneof)) => (Label::Oneof(oneof.name().to_owned()), field),
        (_, None) => (Label::Single, field),
    };
    Field { name: field.name().to_owned(), kind: kind_of(value), label, ..Field::default() }
}

fn kind_of(field: &FieldDescriptorProto) -> String {
    match field.r#type() {
        Type::Message | Type::Enum => field.type_name().trim_start_matches('.').to_owned(),
        scalar => scalar.as_str_name().trim_start_matches("TYPE_").to_lowercase(),
    }
}
