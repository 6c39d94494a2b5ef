//! Reads the encoded messages of another build with its descriptors.
//!
//! Invariant: a key has the bytes that the generated code of that build would give it.

use std::collections::BTreeMap;

use prost::Message;
use prost::bytes::Buf;
use prost::encoding::decode_varint;
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{DescriptorProto, FieldDescriptorProto as Field, FileDescriptorSet};

use crate::amount_keys::{append_message, is_amount};
use crate::key_fields::{KeyFields, NULL};
use crate::migration::outline::{FieldOutline, KeyOutline};
use crate::table::add_item_entry;
use crate::values::encoding::{NESTING_MAX, Value, fields};

/// The messages of a schema and its imports.
pub(super) struct Messages {
    /// By their full names.
    declared: BTreeMap<String, DescriptorProto>,
    /// The request and the response of each method, by the names of its service and of the method.
    pub(super) methods: BTreeMap<[String; 2], [String; 2]>,
}

/// The fate of a field that the reader of a message lacks.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Unknown {
    Lost,
    /// The field stays in the log.
    Ignored,
    /// A deployment keeps it, unless it belongs to a nested message or to a oneof.
    Preserved,
}

impl Messages {
    pub(super) fn read(descriptors: &[u8]) -> Option<Messages> {
        let mut all = Messages { declared: BTreeMap::new(), methods: BTreeMap::new() };
        for file in FileDescriptorSet::decode(descriptors).ok()?.file {
            file.message_type.iter().for_each(|it| all.add(file.package(), it));
            for (service, method) in
                file.service.iter().flat_map(|of| of.method.iter().map(move |it| (of, it)))
            {
                let types = [method.input_type(), method.output_type()]
                    .map(|it| it.trim_start_matches('.').to_owned());
                all.methods.insert([service.name(), method.name()].map(str::to_owned), types);
            }
        }
        Some(all)
    }

    fn add(&mut self, scope: &str, message: &DescriptorProto) {
        let name = format!("{scope}.{}", message.name());
        message.nested_type.iter().for_each(|nested| self.add(&name, nested));
        self.declared.insert(name, message.clone());
    }

    pub(super) fn fields(&self, message: &str) -> &[Field] {
        self.declared.get(message).map_or(&[], |it| &it.field)
    }

    pub(super) fn field(&self, message: &str, number: u32) -> Option<&Field> {
        self.fields(message).iter().find(|it| it.number() as u32 == number)
    }

    pub(super) fn reserves(&self, message: &str, number: u32) -> bool {
        let mut ranges = self.declared.get(message).into_iter().flat_map(|it| &it.reserved_range);
        ranges.any(|it| (it.start()..it.end()).contains(&(number as i32)))
    }

    /// Describes the fields of a message, without their options.
    pub(super) fn outlines(&self, message: &str) -> Option<Vec<FieldOutline>> {
        let outline = |field: &Field| {
            let is_list = field.label() == Label::Repeated;
            let label = match (is_list, field.proto3_optional()) {
                (true, _) => "repeated ",
                (false, true) => "optional ",
                (false, false) => "",
            };
            FieldOutline {
                number: field.number() as u32,
                name: field.name().to_owned(),
                type_name: format!("{label}{}", kind(field)),
                has_presence: !is_list
                    && (field.oneof_index.is_some() || field.r#type() == Type::Message),
                is_personal: false,
                backfill: None,
            }
        };
        Some(self.declared.get(message)?.field.iter().map(outline).collect())
    }

    /// Returns the position of the list among the fields of an index.
    pub(super) fn list_in(&self, message: &str, key: &KeyOutline) -> Option<usize> {
        let is_list =
            |it: &u32| self.field(message, *it).is_some_and(|it| it.label() == Label::Repeated);
        key.fields.iter().position(is_list)
    }

    /// Returns true if a key or an index has a decimal or money.
    pub(super) fn has_amount(&self, message: &str, key: &KeyOutline) -> bool {
        let mut fields = key.fields.iter().filter_map(|number| self.field(message, *number));
        fields.any(|field| is_amount(type_of(field)))
    }

    /// Encodes the fields of a row in the primary key (index 0) or in an index.
    pub(super) fn key(&self, message: &str, index: u32, key: &KeyOutline, row: &[u8]) -> Vec<u8> {
        let Some(at) = self.list_in(message, key) else {
            return self.single_fields(message, index, &key.fields, row);
        };
        let [before, after] = [&key.fields[..at], &key.fields[at + 1..]]
            .map(|numbers| self.single_fields(message, index, numbers, row));
        let list = self.field(message, key.fields[at]).expect("the list exists");
        let mut entries = Vec::new();
        for (_, value) in fields(row).filter(|it| it.0 == key.fields[at]) {
            each_item(list.r#type(), value, |bits, bytes| {
                let mut entry = before.clone();
                append(list, bits, bytes, &mut entry);
                entry.extend_from_slice(&after);
                add_item_entry(&entry, &mut entries);
            });
        }
        entries
    }

    fn single_fields(&self, message: &str, index: u32, numbers: &[u32], row: &[u8]) -> Vec<u8> {
        let mut out = Vec::with_capacity(32);
        for &number in numbers {
            let field = self.field(message, number).expect("the row has the fields of its keys");
            match fields(row).filter(|it| it.0 == number).last() {
                None if index > 0 && field.r#type() == Type::Message => {
                    append_message(type_of(field), None, &mut out);
                }
                None if index > 0 && field.proto3_optional() => out.push(NULL),
                None => append(field, 0, &[], &mut out),
                Some((_, Value::Number(bits))) => append(field, bits, &[], &mut out),
                Some((_, Value::Delimited(bytes))) => append(field, 0, bytes, &mut out),
            }
        }
        out
    }

    /// Returns true if this build loses no value of a message that `writer` has encoded. `names` has
    /// the own name first.
    pub(super) fn holds(
        &self,
        writer: &Messages,
        names: [&str; 2],
        bytes: &[u8],
        unknown: Unknown,
    ) -> bool {
        let mut pending = vec![(names, bytes, 0)];
        while let Some((names, bytes, depth)) = pending.pop() {
            for (number, value) in fields(bytes) {
                let Some(written) = writer.field(names[1], number) else { continue };
                let is_held = match (self.field(names[0], number), value) {
                    (None, _) => match unknown {
                        _ if self.reserves(names[0], number) => true,
                        Unknown::Lost => false,
                        Unknown::Ignored => true,
                        Unknown::Preserved => depth == 0 && !is_in_oneof(written),
                    },
                    (Some(own), Value::Delimited(inner)) if own.r#type() == Type::Message => {
                        pending.push(([own, written].map(type_of), inner, depth + 1));
                        depth < NESTING_MAX
                    }
                    (Some(own), _) if own.r#type() == written.r#type() => true,
                    (Some(own), Value::Number(bits)) => has_room(own.r#type(), bits),
                    (Some(own), Value::Delimited(mut packed)) => {
                        std::iter::from_fn(|| decode_varint(&mut packed).ok())
                            .all(|it| has_room(own.r#type(), it))
                    }
                };
                if !is_held {
                    return false;
                }
            }
        }
        true
    }
}

/// Returns the scalar type, `enum` or `message`.
pub(super) fn kind(field: &Field) -> String {
    field.r#type().as_str_name().trim_start_matches("TYPE_").to_lowercase()
}

pub(super) fn is_in_oneof(field: &Field) -> bool {
    field.oneof_index.is_some() && !field.proto3_optional()
}

pub(super) fn type_of(field: &Field) -> &str {
    field.type_name().trim_start_matches('.')
}

fn has_room(kind: Type, bits: u64) -> bool {
    match kind {
        Type::Uint32 | Type::Sint32 => u32::try_from(bits).is_ok(),
        Type::Int32 => i32::try_from(bits as i64).is_ok(),
        _ => true,
    }
}

/// Passes the bits or the bytes of each item in one occurrence of a list, which can be packed.
fn each_item(kind: Type, value: Value<'_>, mut each: impl FnMut(u64, &[u8])) {
    let mut packed = match (kind, value) {
        (_, Value::Number(bits)) => return each(bits, &[]),
        (Type::String | Type::Bytes | Type::Message, Value::Delimited(item)) => {
            return each(0, item);
        }
        (_, Value::Delimited(packed)) => packed,
    };
    while !packed.is_empty() {
        let bits = match kind {
            Type::Fixed32 | Type::Sfixed32 => packed.get_u32_le().into(),
            Type::Fixed64 | Type::Sfixed64 => packed.get_u64_le(),
            _ => decode_varint(&mut packed).expect("the row is valid"),
        };
        each(bits, &[]);
    }
}

fn append(field: &Field, bits: u64, bytes: &[u8], out: &mut Vec<u8>) {
    match field.r#type() {
        Type::Uint32 | Type::Uint64 | Type::Fixed32 | Type::Fixed64 => bits.append_to(out),
        Type::Int64 | Type::Sfixed64 => (bits as i64).append_to(out),
        Type::Int32 | Type::Sfixed32 | Type::Enum => (bits as i32).append_to(out),
        Type::Sint32 | Type::Sint64 => ((bits >> 1) as i64 ^ -((bits & 1) as i64)).append_to(out),
        Type::Bool => (bits != 0).append_to(out),
        Type::String => str::from_utf8(bytes).expect("the row is valid").append_to(out),
        Type::Bytes => bytes.append_to(out),
        Type::Message => append_message(type_of(field), Some(bytes), out),
        kind @ (Type::Float | Type::Double | Type::Group) => unreachable!("no key has a {kind:?}"),
    }
}
