//! Marks the response of an outside call with the fields that its decoder has known.
//!
//! A push can add a field between the arrival of a response and its use. Without the mark, the new
//! code would take the field's default for the answer of the provider.

use std::collections::BTreeMap;

use onebox_service::message::MESSAGE_BYTES_MAX;
use prost::Message;
use prost::encoding::{bytes, encode_varint};
use prost_reflect::{DynamicMessage, MessageDescriptor, ReflectMessage, Value};

/// The field with the packed numbers of the known fields. No schema can declare it.
pub const KNOWN_FIELDS: u32 = 19_006;

/// Returns a response with marks, unless they would make it too large.
pub(super) fn marked(response: Vec<u8>, returns: MessageDescriptor) -> Vec<u8> {
    let Ok(mut message) = DynamicMessage::decode(returns, &response[..]) else { return response };
    mark(&mut message, &mut Marked::default());
    Some(message.encode_to_vec()).filter(|it| it.len() <= MESSAGE_BYTES_MAX).unwrap_or(response)
}

/// The paths of fields that have a mark. One for each is enough, and keeps long lists small.
#[derive(Default)]
struct Marked {
    has_mark: bool,
    fields: BTreeMap<u32, Marked>,
}

fn mark(message: &mut DynamicMessage, marked: &mut Marked) {
    let descriptor = message.descriptor();
    if descriptor.package_name() == "google.protobuf" {
        return;
    }
    for (field, value) in message.fields_mut() {
        mark_within(value, marked.fields.entry(field.number()).or_default());
    }
    if std::mem::replace(&mut marked.has_mark, true) {
        return;
    }
    let (mut numbers, mut field) = (Vec::new(), Vec::new());
    descriptor.fields().for_each(|it| encode_varint(it.number().into(), &mut numbers));
    bytes::encode(KNOWN_FIELDS, &numbers, &mut field);
    message.merge(&field[..]).expect("a dynamic message keeps unknown fields");
}

fn mark_within(value: &mut Value, marked: &mut Marked) {
    match value {
        Value::Message(message) => mark(message, marked),
        Value::List(items) => items.iter_mut().for_each(|it| mark_within(it, marked)),
        Value::Map(entries) => entries.values_mut().for_each(|it| mark_within(it, marked)),
        _ => {}
    }
}
