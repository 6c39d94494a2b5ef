//! Generates the codecs of rows, events and requests. `wire.rs` in onebox-service has their parts.
//!
//! A codec handles the usual types of fields. prost handles each value that sets another field.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

use crate::model::{Model, is_optional, is_singular, is_time, names};

const CODEC: &str = "onebox_private::wire::Codec";

pub(super) fn text(model: &Model) -> String {
    let rows = model.tables.iter().filter(|it| !it.is_canvas).map(|table| table.row.clone());
    let events = model.events.iter().map(|event| event.message.clone());
    let requests = model.methods.iter().map(|method| method.descriptor.input());
    let mut waiting = Vec::from_iter(rows.chain(events).chain(requests));
    let mut codecs = BTreeMap::new();
    while let Some(message) = waiting.pop() {
        if message.package_name() == model.package && !codecs.contains_key(message.full_name()) {
            let handled = message.fields().filter(|field| encoding(field).is_some());
            waiting.extend(handled.filter_map(|field| field.kind().as_message().cloned()));
            codecs.insert(message.full_name().to_owned(), codec_text(model, &message));
        }
    }
    codecs.into_values().collect()
}

/// Returns the functions through which the trait of a `row`, an `event` or a `request` uses a codec.
pub(super) fn functions_text(model: &Model, role: &str, message: &MessageDescriptor) -> String {
    if message.package_name() != model.package {
        return String::new();
    }
    let path = model.rust_path(message.full_name());
    let value = if role == "request" { role } else { "self" };
    format!(
        "#[inline] fn read_{role}(bytes: &[u8]) -> ::core::option::Option<{path}> {{ {CODEC}::read(bytes) }}\n\
         #[inline] fn write_{role}({value}: &{path}, out: &mut ::std::vec::Vec<u8>) {{ \
         {CODEC}::write({value}, out) }}\n"
    )
}

fn codec_text(model: &Model, message: &MessageDescriptor) -> String {
    let (mut guards, mut writes, mut reads) = (String::new(), String::new(), String::new());
    let mut fields = Vec::from_iter(message.fields());
    fields.sort_by_key(FieldDescriptor::number);
    let mut others = BTreeSet::new();
    for field in fields {
        let Some(encoding) = encoding(&field) else {
            let oneof = field.containing_oneof().filter(|_| !is_optional(&field));
            others.insert(
                oneof.map_or_else(|| names::field(field.name()), |it| model.rust_member(&it)),
            );
            continue;
        };
        let name = names::field(field.name());
        let number = field.number();
        let encoding =
            format!("<onebox_private::wire::{encoding} as onebox_private::wire::Encoding<_>>");
        let each =
            format!("for value in self.{name}.iter() {{ {encoding}::put({number}, value, out); }}");
        let when = |is_set: &str| {
            format!("if {is_set} {{ {encoding}::put({number}, &self.{name}, out); }}")
        };
        let (write, take) = match field.kind() {
            _ if field.is_list() => (each, "take_all"),
            _ if field.supports_presence() => (each, "take"),
            Kind::String | Kind::Bytes => (when(&format!("!self.{name}.is_empty()")), "take_plain"),
            _ => (when(&format!("onebox_private::is_set(&self.{name})")), "take_plain"),
        };
        let _ = writeln!(writes, "{write}");
        let _ = writeln!(reads, "{name}: {encoding}::{take}({number}, &mut input)?,");
    }
    for name in others {
        let _ = writeln!(
            guards,
            "if onebox_private::is_set(&self.{name}) {{ return prost::Message::encode_raw(self, out); }}"
        );
        let _ = writeln!(reads, "{name}: ::core::default::Default::default(),");
    }
    format!(
        "impl {CODEC} for {path} {{\n\
         fn write(&self, out: &mut ::std::vec::Vec<u8>) {{\n{guards}{writes}}}\n\
         #[inline] fn read(mut input: &[u8]) -> ::core::option::Option<Self> {{\n\
         let message = Self {{\n{reads}}};\ninput.is_empty().then_some(message)\n}}\n}}\n",
        path = model.rust_path(message.full_name()),
    )
}

/// Returns the encoding of a field, or `None` if codecs do not handle its type.
fn encoding(field: &FieldDescriptor) -> Option<&'static str> {
    let parent = field.parent_message();
    match field.kind() {
        _ if !is_singular(field) && !field.is_list() => None,
        _ if super::personal::has_type(field) => None,
        _ if super::personal::has_bytes_type(field) => None,
        Kind::String | Kind::Bytes => Some("Delimited"),
        Kind::Message(inner) => {
            let has_codec = is_time(&inner) || inner.package_name() == parent.package_name();
            // Only prost limits the depth of recursive messages.
            (has_codec && !leads_to(&inner, parent, &mut BTreeSet::new())).then_some("Nested")
        }
        _ if field.is_list() => None,
        Kind::Bool | Kind::Int32 | Kind::Int64 | Kind::Uint32 | Kind::Uint64 | Kind::Enum(_) => {
            Some("Varint")
        }
        Kind::Sint32 | Kind::Sint64 => Some("Zigzag"),
        Kind::Float
        | Kind::Double
        | Kind::Fixed32
        | Kind::Fixed64
        | Kind::Sfixed32
        | Kind::Sfixed64 => None,
    }
}

fn leads_to(from: &MessageDescriptor, to: &MessageDescriptor, seen: &mut BTreeSet<String>) -> bool {
    let mut inner = from.fields().filter_map(|field| field.kind().as_message().cloned());
    from == to
        || (seen.insert(from.full_name().to_owned()) && inner.any(|it| leads_to(&it, to, seen)))
}
