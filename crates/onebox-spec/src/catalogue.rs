//! Finds the messages of a schema by name, for the text format of specs and for
//! `google.protobuf.Any`.

use onebox_service::canvas::{CanvasProtected, CanvasWiped, CanvasWritten};
use onebox_service::dialogue::SpecStep;
use onebox_service::journal::{WorkflowAdvanced, WorkflowExpired};
use onebox_service::message::{DeliveryRefused, MessageSent};
use onebox_service::outside_call::EndpointCalled;
use onebox_service::script::ScriptInstalled;
use onebox_service::service::RefusalInfo;
use onebox_service::timer::{TimerCancelled, TimerFailed, TimerFired, TimerRetried, TimerSet};
use onebox_service::{Event, EventId, LoginEnded, LoginIssued, MethodId, PersonErased, Schema};
use prost::Message;
use prost::encoding::{WireType, encode_key, key_len};
use prost_reflect::{
    DescriptorPool, DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, ReflectMessage, Value,
};

/// The encoded `FileDescriptorSet` of the events that onebox records for every service.
static PLATFORM_EVENTS_FILE: &[u8] =
    include_bytes!(concat!(env!("OUT_DIR"), "/onebox.platform_events.descriptors"));

/// The ids and names of these events.
const PLATFORM_EVENTS: [(EventId, &str); 18] = [
    (LoginIssued::ID, LoginIssued::NAME),
    (LoginEnded::ID, LoginEnded::NAME),
    (PersonErased::ID, PersonErased::NAME),
    (SpecStep::ID, SpecStep::NAME),
    (WorkflowAdvanced::ID, WorkflowAdvanced::NAME),
    (WorkflowExpired::ID, WorkflowExpired::NAME),
    (CanvasWritten::ID, CanvasWritten::NAME),
    (CanvasWiped::ID, CanvasWiped::NAME),
    (CanvasProtected::ID, CanvasProtected::NAME),
    (EndpointCalled::ID, EndpointCalled::NAME),
    (MessageSent::ID, MessageSent::NAME),
    (DeliveryRefused::ID, DeliveryRefused::NAME),
    (ScriptInstalled::ID, ScriptInstalled::NAME),
    (TimerSet::ID, TimerSet::NAME),
    (TimerCancelled::ID, TimerCancelled::NAME),
    (TimerFired::ID, TimerFired::NAME),
    (TimerFailed::ID, TimerFailed::NAME),
    (TimerRetried::ID, TimerRetried::NAME),
];

/// The full name of the message that lets time pass in a spec.
pub(crate) const DURATION: &str = "google.protobuf.Duration";

/// The role of a message in the schema.
#[derive(Debug, Clone, Copy)]
pub enum Role {
    /// An event.
    Event(EventId),
    /// The request of a method.
    Request(MethodId),
    /// The response of one or more methods.
    Response,
    /// A refusal.
    Refusal(&'static RefusalInfo),
    /// A `google.protobuf.Duration`, which lets time pass in a spec.
    Wait,
    /// A row, or a message that is only used inside other messages.
    Other,
}

/// The schema of a service with decoded descriptors.
#[derive(Debug, Clone)]
pub struct Catalogue {
    /// The description of the schema.
    pub schema: &'static Schema,
    pool: DescriptorPool,
}

impl Catalogue {
    /// Decodes the descriptors of a schema.
    ///
    /// # Panics
    /// Panics if the generated descriptors are invalid.
    #[must_use]
    pub fn new(schema: &'static Schema) -> Catalogue {
        let mut pool = DescriptorPool::decode(schema.descriptors)
            .expect("the generated descriptors are valid");
        pool.decode_file_descriptor_set(PLATFORM_EVENTS_FILE)
            .expect("the descriptors of platform events are valid");
        Catalogue { schema, pool }
    }

    /// Returns the descriptors of all messages.
    #[must_use]
    pub fn pool(&self) -> &DescriptorPool {
        &self.pool
    }

    /// Returns the package of the schema, for example `inventory.v1`.
    #[must_use]
    pub fn package(&self) -> &'static str {
        self.schema.service.rsplit_once('.').map_or("", |(package, _)| package)
    }

    /// Returns the message with this name, either the full name or the name without the package.
    #[must_use]
    pub fn find(&self, name: &str) -> Option<MessageDescriptor> {
        let inside = || self.pool.get_message_by_name(&format!("{}.{name}", self.package()));
        self.pool.get_message_by_name(name).or_else(inside)
    }

    /// Returns the name of a message without the schema's package.
    #[must_use]
    pub fn short_name<'m>(&self, message: &'m MessageDescriptor) -> &'m str {
        let full = message.full_name();
        full.strip_prefix(self.package()).and_then(|rest| rest.strip_prefix('.')).unwrap_or(full)
    }

    /// Returns the role of a message.
    #[must_use]
    pub fn role(&self, message: &MessageDescriptor) -> Role {
        let full = message.full_name();
        if full == DURATION {
            return Role::Wait;
        }
        if let Some((id, _)) = PLATFORM_EVENTS.iter().find(|(_, name)| *name == full) {
            return Role::Event(*id);
        }
        if let Some(method) = self.schema.methods.iter().find(|method| method.request == full) {
            return Role::Request(
                self.schema.method(method.name).expect("every method of the schema has an id"),
            );
        }
        if let Some(refusal) = self.schema.refusals.iter().find(|refusal| refusal.name == full) {
            return Role::Refusal(refusal);
        }
        if let Some(event) =
            self.schema.events.iter().find(|event| event.name == self.short_name(message))
        {
            return Role::Event(event.id);
        }
        let answers = self.schema.methods.iter().any(|method| method.response == full);
        if answers { Role::Response } else { Role::Other }
    }

    /// Returns the message of an event, or `None` if the schema has no event with this id.
    #[must_use]
    pub fn event(&self, event: EventId) -> Option<MessageDescriptor> {
        if let Some((_, name)) = PLATFORM_EVENTS.iter().find(|(id, _)| *id == event) {
            return self.pool.get_message_by_name(name);
        }
        let info = self.schema.events.iter().find(|info| info.id == event)?;
        self.find(info.name)
    }

    /// Returns the request message of a method.
    #[must_use]
    pub fn request(&self, method: MethodId) -> MessageDescriptor {
        self.message(self.schema.info(method).request)
    }

    /// Returns the response message of a method.
    #[must_use]
    pub fn response(&self, method: MethodId) -> MessageDescriptor {
        self.message(self.schema.info(method).response)
    }

    /// Returns the response to a request of this service, an imported one, or an endpoint.
    #[must_use]
    pub fn response_to(&self, request: &MessageDescriptor) -> Option<MessageDescriptor> {
        let of_method = self.pool.services().find_map(|service| {
            service.methods().find(|it| it.input() == *request).map(|it| it.output())
        });
        of_method.or_else(|| {
            let options = request.options();
            let call = options.get_extension(&self.pool.get_extension_by_name("onebox.call")?);
            self.find(call.as_message()?.get_field_by_name("returns")?.as_str()?)
        })
    }

    /// Returns the result of a workflow.
    pub(crate) fn output(&self, workflow: MethodId) -> Option<MessageDescriptor> {
        self.response(workflow).get_field_by_name("response")?.kind().as_message().cloned()
    }

    /// Returns the message with this full name.
    ///
    /// # Panics
    /// Panics if the schema has no such message.
    #[must_use]
    pub fn message(&self, full_name: &str) -> MessageDescriptor {
        self.pool
            .get_message_by_name(full_name)
            .unwrap_or_else(|| panic!("the schema has no message {full_name}"))
    }
}

/// Decodes a message.
///
/// # Errors
/// Returns a description if the bytes are invalid.
pub fn decode(descriptor: MessageDescriptor, bytes: &[u8]) -> Result<DynamicMessage, String> {
    let name = descriptor.full_name().to_owned();
    DynamicMessage::decode(descriptor, bytes)
        .map_err(|error| format!("cannot decode {name}: {error}"))
}

/// Encodes a message like the generated code does, with map entries sorted by key. Equal messages
/// have equal encodings.
#[must_use]
pub fn encode(message: &DynamicMessage) -> Vec<u8> {
    let mut fields: Vec<(FieldDescriptor, &Value)> = message.fields().collect();
    fields.sort_by_key(|(field, _)| field.number());
    let mut out = Vec::new();
    for (field, value) in fields {
        match value {
            Value::Message(inner) => put(&field, inner, &mut out),
            Value::List(items) if items.iter().all(|item| matches!(item, Value::Message(_))) => {
                items
                    .iter()
                    .filter_map(Value::as_message)
                    .for_each(|inner| put(&field, inner, &mut out));
            }
            Value::Map(entries) => {
                let mut entries: Vec<_> = entries.iter().collect();
                entries.sort_by_key(|(key, _)| *key);
                let Kind::Message(entry) = field.kind() else { continue };
                for (key, value) in entries {
                    let mut pair = DynamicMessage::new(entry.clone());
                    pair.set_field(&entry.map_entry_key_field(), Value::from(key.clone()));
                    pair.set_field(&entry.map_entry_value_field(), value.clone());
                    put(&field, &pair, &mut out);
                }
            }
            Value::List(items) if field.is_packed() && !is_packed_by_prost(&field) => {
                for item in items {
                    let mut alone = DynamicMessage::new(message.descriptor());
                    alone.set_field(&field, Value::List(vec![item.clone()]));
                    // One packed number follows a key and a length of one byte.
                    let number = &alone.encode_to_vec()[key_len(field.number()) + 1..];
                    encode_key(field.number(), wire_type(&field.kind()), &mut out);
                    out.extend_from_slice(number);
                }
            }
            other => {
                let mut alone = DynamicMessage::new(message.descriptor());
                alone.set_field(&field, other.clone());
                out.extend(alone.encode_to_vec());
            }
        }
    }
    out
}

/// Returns true if the generated code packs the numbers of a field. prost does so only if the field
/// has no options, or the option `packed`.
fn is_packed_by_prost(field: &FieldDescriptor) -> bool {
    let options = &field.field_descriptor_proto().options;
    options.as_ref().is_none_or(|options| options.packed())
}

fn wire_type(kind: &Kind) -> WireType {
    match kind {
        Kind::Double | Kind::Fixed64 | Kind::Sfixed64 => WireType::SixtyFourBit,
        Kind::Float | Kind::Fixed32 | Kind::Sfixed32 => WireType::ThirtyTwoBit,
        _ => WireType::Varint,
    }
}

fn put(field: &FieldDescriptor, inner: &DynamicMessage, out: &mut Vec<u8>) {
    prost::encoding::bytes::encode(field.number(), &encode(inner), out);
}
