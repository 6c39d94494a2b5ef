//! Reads the events of a repair from JSON: objects one after another, or arrays of them.
//!
//! Invariant: equal events have equal bytes, because a plan contains their hash.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use onebox_service::repair::RepairEvent;
use onebox_service::{Outcome, Refusal, Schema, Timestamp};
use prost::Message;
use prost::encoding::bytes;
use prost_reflect::{
    DescriptorPool, DynamicMessage, Kind, MessageDescriptor, ReflectMessage, Value,
};
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::Value as Json;
use serde_json::value::RawValue;

use crate::admin_api::invalid;

const FORM: &str = r#"write each event as {"type": "NAME", "data": {...}}"#;

/// The messages of the events of a schema.
pub(super) struct EventTypes {
    pub(super) pool: DescriptorPool,
    messages: BTreeMap<u32, MessageDescriptor>,
}

/// A further member, such as `time` or `tenant`, would have no effect.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object")]
struct Item<'i> {
    r#type: String,
    #[serde(borrow)]
    data: &'i RawValue,
}

impl EventTypes {
    pub(super) fn of(schema: &Schema) -> EventTypes {
        let pool = DescriptorPool::decode(schema.descriptors).expect("the build has encoded them");
        let package = schema.service.rsplit_once('.').unwrap_or_default().0;
        let messages = schema.events.iter().map(|event| {
            let message = pool.get_message_by_name(&format!("{package}.{}", event.name));
            let message = message.or_else(|| pool.get_message_by_name(event.name));
            (event.id.0, message.expect("each event has a message"))
        });
        EventTypes { messages: messages.collect(), pool }
    }

    pub(super) fn message(&self, id: u32) -> &MessageDescriptor {
        &self.messages[&id]
    }

    pub(super) fn read(&self, text: &str) -> Outcome<Vec<RepairEvent>> {
        let mut events = Vec::new();
        let syntax = |error: serde_json::Error| {
            invalid(format!(
                "invalid JSON: {error}{}; {FORM}",
                onebox_input::text::look_alike(text)
            ))
        };
        for value in serde_json::Deserializer::from_str(text).into_iter::<&RawValue>() {
            let value = value.map_err(syntax)?;
            let items = serde_json::from_str(value.get()).unwrap_or_else(|_| vec![value]);
            for item in items {
                let event = self.event(item).map_err(|refusal| {
                    let before = &text[..item.get().as_ptr().addr() - text.as_ptr().addr()];
                    let line = before.split('\n').count();
                    invalid(format!(
                        "event {} in line {line}: {}",
                        events.len() + 1,
                        refusal.message
                    ))
                })?;
                events.push(event);
            }
        }
        if events.is_empty() {
            return Err(invalid(format!("there are no events; {FORM}")));
        }
        Ok(events)
    }

    fn event(&self, item: &RawValue) -> Outcome<RepairEvent> {
        let Item { r#type: name, data } = serde_json::from_str(item.get())
            .map_err(|error| invalid(format!("{}; {FORM}", without_position(&error))))?;
        let found =
            self.messages.iter().find(|(_, it)| it.name() == name || it.full_name() == name);
        let (id, message) = found.ok_or_else(|| self.unknown(&name))?;
        let mut json: Json =
            serde_json::from_str(data.get()).map_err(|it| invalid(without_position(&it)))?;
        read_times(message, &mut json)?;
        let mut track = serde_path_to_error::Track::new();
        let json = serde_path_to_error::Deserializer::new(json, &mut track);
        let event = DynamicMessage::deserialize(message.clone(), json).map_err(|error| {
            let fields = Vec::from_iter(message.fields().map(|it| it.json_name().to_owned()));
            invalid(format!("field {}: {error}; {name} has {}", track.path(), fields.join(", ")))
        })?;
        check_names(data)?;
        Ok(RepairEvent { id: *id, data: canonical(&event) })
    }

    fn unknown(&self, name: &str) -> Refusal {
        let names = Vec::from_iter(self.messages.values().map(MessageDescriptor::name)).join(", ");
        invalid(format!("the active schema has no event {name:?}; use one of {names}"))
    }
}

/// Converts each time to RFC 3339, from the forms that requests accept.
fn read_times(message: &MessageDescriptor, json: &mut Json) -> Outcome<()> {
    match json {
        Json::String(text) if message.full_name() == "google.protobuf.Timestamp" => {
            let time = Timestamp::read_time_or_date(text);
            *text =
                time.map_err(|it| invalid(format!("cannot read {text:?}: use {it}")))?.to_string();
        }
        Json::Array(items) => items.iter_mut().try_for_each(|it| read_times(message, it))?,
        Json::Object(members) => {
            for (name, value) in members {
                let field = match message.is_map_entry() {
                    true => Some(message.map_entry_value_field()),
                    false => message
                        .get_field_by_json_name(name)
                        .or_else(|| message.get_field_by_name(name)),
                };
                if let Some(Kind::Message(inner)) = field.map(|field| field.kind()) {
                    read_times(&inner, value)?;
                }
            }
        }
        Json::Null | Json::Bool(_) | Json::Number(_) | Json::String(_) => {}
    }
    Ok(())
}

/// Fails if an object has a member twice, of which the library would keep the last one.
fn check_names(json: &RawValue) -> Outcome<()> {
    let Ok(Members(members)) =
        serde_json::Deserializer::from_str(json.get()).deserialize_map(Members(Vec::new()))
    else {
        let items: Vec<&RawValue> = serde_json::from_str(json.get()).unwrap_or_default();
        return items.into_iter().try_for_each(check_names);
    };
    let mut names = BTreeSet::new();
    members.into_iter().try_for_each(|(name, value)| match names.replace(name) {
        Some(name) => Err(invalid(format!("the field {name} occurs twice; remove one"))),
        None => check_names(value),
    })
}

/// The members of an object, with repetitions.
struct Members<'m>(Vec<(String, &'m RawValue)>);

impl<'m> Visitor<'m> for Members<'m> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'m>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some(member) = map.next_entry()? {
            self.0.push(member);
        }
        Ok(self)
    }
}

/// The position of such an error counts from the start of one event.
fn without_position(error: &serde_json::Error) -> String {
    let position = format!(" at line {} column {}", error.line(), error.column());
    error.to_string().replace(&position, "")
}

/// Encodes a message with sorted maps. The library encodes them in a random order.
fn canonical(message: &DynamicMessage) -> Vec<u8> {
    let mut out = Vec::new();
    for (field, value) in message.fields() {
        let mut nested =
            |it: &DynamicMessage| bytes::encode(field.number(), &canonical(it), &mut out);
        match (value, field.kind()) {
            (Value::Message(inner), _) => nested(inner),
            (Value::List(items), Kind::Message(_)) => {
                items.iter().filter_map(Value::as_message).for_each(nested);
            }
            (Value::Map(entries), Kind::Message(pair)) => {
                for (key, value) in BTreeMap::from_iter(entries) {
                    let mut entry = DynamicMessage::new(pair.clone());
                    entry.set_field_by_number(1, key.clone().into());
                    entry.set_field_by_number(2, value.clone());
                    nested(&entry);
                }
            }
            _ => {
                let mut alone = DynamicMessage::new(message.descriptor());
                alone.set_field(&field, value.clone());
                out.extend(alone.encode_to_vec());
            }
        }
    }
    out
}
