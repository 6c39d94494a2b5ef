//! Names the field of a request that is too long for a table key. Only the feature has the key, and
//! only the gateway still has the request, so the gateway names the request's longest text.

use std::collections::BTreeMap;

use onebox_service::{MethodId, Reason, Refusal, Schema};
use prost::Message;
use prost::encoding::{self, DecodeContext, WireType};
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{DescriptorProto, FileDescriptorSet};

/// Adds the field to a refusal of a long key. `request` is the canonical encoding.
pub(crate) fn add_field(refusal: &mut Refusal, schema: &Schema, method: MethodId, request: &[u8]) {
    if !Reason::KeyTooLong.explains(refusal) {
        return;
    }
    let files = FileDescriptorSet::decode(schema.descriptors).unwrap_or_default().file;
    let mut messages = BTreeMap::new();
    for file in &files {
        collect(&format!(".{}", file.package()), &file.message_type, &mut messages);
    }
    let name = format!(".{}", schema.info(method).request);
    if let Some((bytes, field)) = longest(&messages, &name, request) {
        refusal.message += &format!("; the longest text is field {field}, with {bytes} bytes");
    }
}

type Messages<'d> = BTreeMap<String, &'d DescriptorProto>;

fn collect<'d>(scope: &str, declared: &'d [DescriptorProto], messages: &mut Messages<'d>) {
    for message in declared {
        let name = format!("{scope}.{}", message.name());
        collect(&name, &message.nested_type, messages);
        messages.insert(name, message);
    }
}

/// Returns the length and the path of the longest text or bytes in an encoded message.
fn longest(messages: &Messages<'_>, name: &str, mut rest: &[u8]) -> Option<(usize, String)> {
    let (mut found, mut counts) = (None::<(usize, String)>, BTreeMap::<u32, usize>::new());
    while let Ok((number, wire_type)) = encoding::decode_key(&mut rest) {
        if wire_type != WireType::LengthDelimited {
            encoding::skip_field(wire_type, number, &mut rest, DecodeContext::default()).ok()?;
            continue;
        }
        let length = encoding::decode_varint(&mut rest).ok()?;
        let value = rest.split_off(..usize::try_from(length).ok()?)?;
        let field = messages.get(name)?.field.iter().find(|it| it.number() as u32 == number)?;
        let position = *counts.entry(number).and_modify(|count| *count += 1).or_default();
        let inner = match field.r#type() {
            Type::String | Type::Bytes => Some((value.len(), String::new())),
            Type::Message => longest(messages, field.type_name(), value)
                .map(|(bytes, path)| (bytes, format!(".{path}"))),
            _ => None,
        };
        let is_longer = |it: &(usize, String)| found.as_ref().is_none_or(|found| found.0 < it.0);
        if let Some((bytes, inner)) = inner.filter(is_longer) {
            let is_list = field.label() == Label::Repeated;
            let index = if is_list { format!("[{position}]") } else { String::new() };
            found = Some((bytes, format!("{}{index}{inner}", field.json_name())));
        }
    }
    found
}
