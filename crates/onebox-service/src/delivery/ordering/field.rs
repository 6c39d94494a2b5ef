//! Finds the field that orders the events of a subscription, and reads its value from an event.
//!
//! Invariant: every build reads the same value from an event, because the subscription stores the
//! numbers of the field. With another value, an unfinished event would count as finished.

use std::collections::BTreeSet;

use base64::prelude::{BASE64_STANDARD, Engine};
use prost::Message;
use prost::encoding::{self, DecodeContext, WireType};
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorProto, FileDescriptorSet};

use crate::Schema;
use crate::delivery::CommittedEvent;
use crate::person::{display, person_of};

const NAME_BYTES_MAX: usize = 200;

/// The field by whose values a subscription orders its events.
#[derive(Clone, PartialEq, Message)]
pub struct OrderingField {
    /// The name, or a path like `customer.id`.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The types of events that have the field. A later place of a type replaces an earlier one.
    #[prost(message, repeated, tag = "2")]
    pub places: Vec<FieldPlace>,
}

/// The place of an [`OrderingField`] in one type of event.
#[derive(Clone, PartialEq, Message)]
pub struct FieldPlace {
    /// The full name of the event.
    #[prost(string, tag = "1")]
    pub event: String,
    /// The numbers of the fields on the path.
    #[prost(uint32, repeated, tag = "2")]
    pub numbers: Vec<u32>,
    /// The `google.protobuf.FieldDescriptorProto.Type` of the last field.
    #[prost(int32, tag = "3")]
    pub kind: i32,
    /// With a topic: the sequence of the first event to which the place applies.
    #[prost(uint64, tag = "4")]
    pub since: u64,
}

impl OrderingField {
    /// Finds a field in the events with these full names, or in all events if `types` is empty.
    /// `name` is spelled as in the schema or as in JSON.
    ///
    /// # Errors
    /// None of the events has the field, or its type has no single exact value.
    pub fn find(schema: &Schema, types: &[String], name: &str) -> Result<OrderingField, String> {
        if name.len() > NAME_BYTES_MAX {
            return Err(format!("the name of a field has at most {NAME_BYTES_MAX} bytes"));
        }
        let files = FileDescriptorSet::decode(schema.descriptors).unwrap_or_default().file;
        let (mut places, mut others) = (Vec::new(), BTreeSet::new());
        for event in subscribed_events(schema, types) {
            places.extend(find_place(&files, &event, name, &mut others)?);
        }
        if places.is_empty() {
            let advice = match Vec::from_iter(others).join(", ") {
                names if names.is_empty() => "subscribe to an event of the schema".to_owned(),
                names => format!("use one of {names}"),
            };
            return Err(format!("no event of the subscription has a field {name:?}; {advice}"));
        }
        Ok(OrderingField { name: name.to_owned(), places })
    }

    /// Adds the places in which `new` differs, for the events from the sequence `since` on. Returns
    /// false if there is none.
    pub fn add_places(&mut self, new: OrderingField, since: u64) -> bool {
        let count = self.places.len();
        for place in new.places {
            let old = self.places.iter().rfind(|old| old.event == place.event);
            if old.is_none_or(|old| old.numbers != place.numbers || old.kind != place.kind) {
                self.places.push(FieldPlace { since, ..place });
            }
        }
        self.places.len() > count
    }

    /// Returns the full names of the subscribed events in which the field is not read.
    #[must_use]
    pub fn events_without_it(&self, schema: &Schema, types: &[String]) -> Vec<String> {
        let mut events = subscribed_events(schema, types);
        events.retain(|event| self.places.iter().all(|place| place.event != *event));
        events
    }

    /// Returns the value as text: numbers and enums in decimal, and bytes in base64. An unset field
    /// has its default value. The text is empty if the type of the event lacks the field.
    ///
    /// The id of its person stands for a personal value, because subscriptions store the result,
    /// and an erasure must not change it.
    #[must_use]
    pub fn value_of(&self, event: &CommittedEvent) -> String {
        let mut places = self.places.iter().filter(|place| place.since <= event.sequence);
        let place = places.rfind(|place| place.event.as_bytes() == &event.name[..]);
        let Some(FieldPlace { numbers, kind, .. }) = place else { return String::new() };
        let inner = |message, number: &u32| field_bytes(message, *number).unwrap_or_default();
        let shown = numbers.iter().fold(&event.data[..], inner);
        let stored = event.sealed.as_ref().map(|it| numbers.iter().fold(&it.data[..], inner));
        let person = stored.filter(|stored| *stored != shown).and_then(person_of);
        let person = person.as_deref().map(display);
        person.unwrap_or_else(|| text(Type::try_from(*kind).unwrap_or(Type::Bytes), shown))
    }
}

fn subscribed_events(schema: &Schema, types: &[String]) -> Vec<String> {
    let package = schema.service.rsplit_once('.').map_or("", |(package, _)| package);
    match types {
        [] => schema.events.iter().map(|event| format!("{package}.{}", event.name)).collect(),
        types => types.to_vec(),
    }
}

/// Follows a path through an event. If a field is missing, adds its alternatives to `others`.
fn find_place(
    files: &[FileDescriptorProto],
    event: &str,
    path: &str,
    others: &mut BTreeSet<String>,
) -> Result<Option<FieldPlace>, String> {
    let unsuitable = |what: &str| {
        format!(
            "{path:?} cannot order {event}, because it is {what}; use a single string, integer, \
             enum, bool or bytes, like order or customer.id"
        )
    };
    let is_single = |field: &&FieldDescriptorProto| field.label() != Label::Repeated;
    let (mut message, mut prefix) = (find_message(files, event), String::new());
    let (mut numbers, mut kind) = (Vec::new(), Type::Message);
    for name in path.split('.') {
        let Some(DescriptorProto { field: fields, .. }) = message else {
            others.extend(prefix.strip_suffix('.').map(str::to_owned));
            return Ok(None);
        };
        let Some(field) = fields.iter().find(|it| it.name() == name || it.json_name() == name)
        else {
            others
                .extend(fields.iter().filter(is_single).map(|it| format!("{prefix}{}", it.name())));
            return Ok(None);
        };
        if !is_single(&field) {
            return Err(unsuitable("a list or a map, or inside one"));
        }
        numbers.push(field.number() as u32);
        message = find_message(files, field.type_name().trim_start_matches('.'));
        (kind, prefix) = (field.r#type(), format!("{prefix}{name}."));
    }
    match kind {
        Type::Message | Type::Group => Err(unsuitable("a message")),
        Type::Float | Type::Double => Err(unsuitable("a floating-point number")),
        _ => Ok(Some(FieldPlace { event: event.to_owned(), numbers, kind: kind.into(), since: 0 })),
    }
}

fn find_message<'f>(files: &'f [FileDescriptorProto], name: &str) -> Option<&'f DescriptorProto> {
    let find = |all: &'f [DescriptorProto], name: &str| all.iter().find(|it| it.name() == name);
    files.iter().find_map(|file| {
        let mut names = name.strip_prefix(file.package())?.strip_prefix('.')?.split('.');
        let outer = find(&file.message_type, names.next()?)?;
        names.try_fold(outer, |outer, name| find(&outer.nested_type, name))
    })
}

/// Returns a field of a canonically encoded message, without its key and its length.
fn field_bytes(mut rest: &[u8], wanted: u32) -> Option<&[u8]> {
    while !rest.is_empty() {
        let (number, wire_type) = encoding::decode_key(&mut rest).ok()?;
        let mut field = rest;
        encoding::skip_field(wire_type, number, &mut rest, DecodeContext::default()).ok()?;
        if number == wanted {
            if wire_type == WireType::LengthDelimited {
                encoding::decode_varint(&mut field).ok()?;
            }
            return Some(&field[..field.len() - rest.len()]);
        }
    }
    None
}

fn text(kind: Type, bytes: &[u8]) -> String {
    let varint = || encoding::decode_varint(&mut &bytes[..]).unwrap_or(0);
    let fixed = || bytes.iter().rfold(0_u64, |high, byte| (high << 8) | u64::from(*byte));
    match kind {
        Type::String => String::from_utf8_lossy(bytes).into_owned(),
        Type::Bool => (varint() != 0).to_string(),
        Type::Uint32 | Type::Uint64 => varint().to_string(),
        Type::Int32 | Type::Int64 | Type::Enum => (varint() as i64).to_string(),
        Type::Sint32 | Type::Sint64 => {
            ((varint() >> 1) as i64 ^ -((varint() & 1) as i64)).to_string()
        }
        Type::Fixed32 | Type::Fixed64 => fixed().to_string(),
        Type::Sfixed32 => (fixed() as i32).to_string(),
        Type::Sfixed64 => (fixed() as i64).to_string(),
        Type::Bytes | Type::Float | Type::Double | Type::Message | Type::Group => {
            BASE64_STANDARD.encode(bytes)
        }
    }
}
