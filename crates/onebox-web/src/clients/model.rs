//! The API of a service as its clients see it. The generators print this model, and walk no
//! descriptors. Names of types omit the package of the schema.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use onebox_contract::routes::unwrapped;
use onebox_service::Schema;
use onebox_service::service::{MethodInfo, RefusalInfo};
use onebox_spec::Catalogue;
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor, Value};

use super::identifiers::{Identifiers, Language};
use super::names::camel;
use super::routes::ClientRoute;
use crate::describe::{Rules, comment, contract_max, is_unsigned, option, value_kind, value_names};

/// The largest page that a client requests by itself.
const PAGE_SIZE_MAX: u32 = 1000;

pub(super) struct Api {
    pub(super) schema: &'static Schema,
    pub(super) about: String,
    /// 64-bit integers are numbers in JSON responses.
    pub(super) json_numbers: bool,
    pub(super) methods: Vec<Method>,
    pub(super) refusals: Vec<(&'static RefusalInfo, Message)>,
    pub(super) events: Vec<Message>,
    /// The types in requests, responses and refusals.
    pub(super) types: Types,
    /// The types in events, as received ones.
    pub(super) event_types: Types,
    /// The types in the requests of webhooks, which tolerate unknown fields and values.
    pub(super) webhook_types: Types,
    pub(super) names: Identifiers,
}

impl Api {
    pub(super) fn of(catalogue: &Catalogue, language: &Language) -> Api {
        let schema = catalogue.schema;
        let service = catalogue.pool().get_service_by_name(schema.service);
        let service = service.as_ref();
        let methods = Vec::from_iter(schema.methods.iter().map(|info| {
            let declared = service.and_then(|it| it.methods().find(|it| it.name() == info.name));
            Method::of(catalogue, info, declared.as_ref())
        }));
        let refusals = schema.refusals.iter().map(|it| (it, Message::of(catalogue, it.name)));
        let refusals = Vec::from_iter(refusals);
        let events = schema.events.iter().filter_map(|event| catalogue.event(event.id));
        let events = Vec::from_iter(events.map(|it| Message::of(catalogue, it.full_name())));
        let requests = methods.iter().map(|it| &it.request);
        let results = methods.iter().map(|it| &it.response).chain(refusals.iter().map(|it| &it.1));
        let webhooks = methods.iter().filter(|it| it.is_webhook).map(|it| &it.request);
        let numbers =
            service.and_then(|it| option(&it.options(), "onebox.service", "json_numbers"));
        let types = Types::reachable(catalogue, requests, results);
        let event_types = Types::reachable(catalogue, [], &events);
        Api {
            schema,
            about: service.map(|it| comment(&it.parent_file(), it.path())).unwrap_or_default(),
            json_numbers: numbers == Some(Value::Bool(true)),
            names: Identifiers::of(catalogue, language, &types, &event_types),
            types,
            event_types,
            webhook_types: Types::reachable(catalogue, webhooks, []),
            methods,
            refusals,
            events,
        }
    }

    /// Returns the methods for which the generated clients have a function.
    pub(super) fn client_methods(&self) -> impl Iterator<Item = &Method> {
        self.methods.iter().filter(|method| !method.info.routes.is_empty() && !method.is_webhook)
    }

    /// Returns true if a client must set the field, because of its rules or for the path.
    pub(super) fn requires(&self, message: &Message, field: &Field) -> bool {
        let methods = self.methods.iter().filter(|method| method.request.name == message.name);
        let mut routed = methods.filter(|method| !method.routes.is_empty());
        field.rules.required || routed.any(|it| it.routes.iter().all(|it| it.needs(&field.name)))
    }
}

pub(super) struct Method {
    pub(super) info: &'static MethodInfo,
    pub(super) about: String,
    pub(super) request: Message,
    pub(super) response: Message,
    pub(super) routes: Vec<ClientRoute>,
    pub(super) paging: Option<Paging>,
    is_webhook: bool,
}

impl Method {
    fn of(
        catalogue: &Catalogue,
        info: &'static MethodInfo,
        declared: Option<&MethodDescriptor>,
    ) -> Method {
        let webhook = declared.and_then(|it| option(&it.options(), "onebox.method", "webhook"));
        Method {
            info,
            about: declared.map(|it| comment(&it.parent_file(), it.path())).unwrap_or_default(),
            request: Message::of(catalogue, info.request),
            response: Message::of(catalogue, info.response),
            routes: ClientRoute::all(catalogue, info),
            paging: Paging::of(catalogue, info),
            is_webhook: webhook.is_some(),
        }
    }
}

/// How a method returns a list in pages, as in Google's AIP-158.
pub(super) struct Paging {
    /// The field of the response with the items.
    pub(super) items: Field,
    pub(super) size_max: u32,
}

impl Paging {
    /// Returns `None` if the method has no pages.
    fn of(catalogue: &Catalogue, method: &MethodInfo) -> Option<Paging> {
        let field = |message: &str, name: &str, kinds: &[Kind]| {
            catalogue.message(message).get_field_by_name(name).filter(|field| {
                kinds.contains(&field.kind())
                    && !field.is_list()
                    && field.json_name() == camel(name)
            })
        };
        let size = field(method.request, "page_size", &[Kind::Int32, Kind::Uint32])?;
        field(method.request, "page_token", &[Kind::String])?;
        field(method.response, "next_page_token", &[Kind::String])?;
        let response = catalogue.message(method.response);
        let lists = response.fields().filter(FieldDescriptor::is_list);
        let items = Field::of(catalogue, &lists.min_by_key(FieldDescriptor::number)?);
        let size_max =
            Rules::of(&size).max.map_or(PAGE_SIZE_MAX, |max| PAGE_SIZE_MAX.min(max as u32));
        let size_max = size_max.min(contract_max(&size).unwrap_or(u32::MAX));
        method.read_only.then_some(Paging { items, size_max })
    }
}

/// Some messages and all types in them, by name.
#[derive(Default)]
pub(super) struct Types {
    /// Messages in requests.
    pub(super) sent: BTreeMap<String, Message>,
    /// Messages in responses and refusals.
    pub(super) received: BTreeMap<String, Message>,
    pub(super) enums: BTreeMap<String, Enum>,
}

impl Types {
    fn reachable<'m>(
        catalogue: &Catalogue,
        sent: impl IntoIterator<Item = &'m Message>,
        received: impl IntoIterator<Item = &'m Message>,
    ) -> Types {
        let mut types = Types::default();
        sent.into_iter().for_each(|it| types.add(catalogue, it.descriptor.full_name(), true));
        received.into_iter().for_each(|it| types.add(catalogue, it.descriptor.full_name(), false));
        types
    }

    fn add(&mut self, catalogue: &Catalogue, full_name: &str, is_sent: bool) {
        let into = if is_sent { &mut self.sent } else { &mut self.received };
        let Entry::Vacant(entry) = into.entry(short(catalogue, full_name)) else { return };
        let message = entry.insert(Message::of(catalogue, full_name));
        let values = Vec::from_iter(message.fields.iter().map(|field| field.value.clone()));
        for value in values {
            match value {
                Type::Message { full_name, .. } => self.add(catalogue, &full_name, is_sent),
                Type::Enum(inner) => drop(self.enums.insert(inner.name.clone(), inner)),
                _ => {}
            }
        }
    }

    pub(super) fn names(&self) -> BTreeSet<&str> {
        let messages = self.sent.keys().chain(self.received.keys());
        messages.chain(self.enums.keys()).map(String::as_str).collect()
    }
}

pub(super) struct Message {
    pub(super) name: String,
    pub(super) about: String,
    pub(super) fields: Vec<Field>,
    pub(super) descriptor: MessageDescriptor,
}

impl Message {
    fn of(catalogue: &Catalogue, full_name: &str) -> Message {
        let descriptor = catalogue.message(full_name);
        let about = comment(&descriptor.parent_file(), descriptor.path());
        let fields = descriptor.fields().map(|field| Field::of(catalogue, &field)).collect();
        Message { name: short(catalogue, full_name), about, fields, descriptor }
    }

    /// Returns the field that is the whole JSON of a response such as `StringValue`.
    pub(super) fn wrapped(&self) -> Option<&Field> {
        let is_wrapper = unwrapped(Kind::Message(self.descriptor.clone())).as_message().is_none();
        self.fields.first().filter(|_| is_wrapper)
    }

    /// Returns the member of a refusal's JSON that has the name of the refusal.
    pub(super) fn type_member(&self) -> &'static str {
        if self.fields.iter().any(|field| field.json_name == "type") { "@type" } else { "type" }
    }
}

pub(super) struct Field {
    pub(super) name: String,
    pub(super) json_name: String,
    pub(super) about: String,
    pub(super) shape: Shape,
    /// The type of the field, of its elements or of its map values.
    pub(super) value: Type,
    pub(super) rules: Rules,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Shape {
    Single,
    /// The only shape that can be absent from a response.
    Optional,
    List,
    Map,
}

impl Field {
    pub(super) fn of(catalogue: &Catalogue, field: &FieldDescriptor) -> Field {
        Field {
            name: field.name().to_owned(),
            json_name: field.json_name().to_owned(),
            about: comment(&field.parent_message().parent_file(), field.path()),
            shape: match () {
                () if field.is_map() => Shape::Map,
                () if field.is_list() => Shape::List,
                () if field.supports_presence() => Shape::Optional,
                () => Shape::Single,
            },
            value: Type::of(catalogue, &unwrapped(value_kind(field))),
            rules: Rules::of(field),
        }
    }
}

/// The types that have different forms in JSON.
#[derive(Clone)]
pub(super) enum Type {
    Bool,
    String,
    Bytes,
    Float,
    Int32 { is_unsigned: bool },
    Int64 { is_unsigned: bool },
    Timestamp,
    Duration,
    FieldMask,
    Struct,
    Value,
    ListValue,
    Enum(Enum),
    Message { name: String, full_name: String },
}

#[derive(Clone)]
pub(super) struct Enum {
    pub(super) name: String,
    pub(super) about: String,
    pub(super) values: Vec<String>,
    pub(super) default: String,
}

impl Type {
    fn of(catalogue: &Catalogue, kind: &Kind) -> Type {
        match kind {
            Kind::Bool => Type::Bool,
            Kind::String => Type::String,
            Kind::Bytes => Type::Bytes,
            Kind::Float | Kind::Double => Type::Float,
            Kind::Int32 | Kind::Uint32 | Kind::Sint32 | Kind::Fixed32 | Kind::Sfixed32 => {
                Type::Int32 { is_unsigned: is_unsigned(kind) }
            }
            Kind::Int64 | Kind::Uint64 | Kind::Sint64 | Kind::Fixed64 | Kind::Sfixed64 => {
                Type::Int64 { is_unsigned: is_unsigned(kind) }
            }
            Kind::Enum(inner) => Type::Enum(Enum {
                name: short(catalogue, inner.full_name()),
                about: comment(&inner.parent_file(), inner.path()),
                values: value_names(inner),
                default: inner.default_value().name().to_owned(),
            }),
            Kind::Message(inner) => match inner.full_name() {
                "google.protobuf.Timestamp" => Type::Timestamp,
                "google.protobuf.Duration" => Type::Duration,
                "google.protobuf.Struct" => Type::Struct,
                "google.protobuf.Value" => Type::Value,
                "google.protobuf.ListValue" => Type::ListValue,
                "google.protobuf.FieldMask" => Type::FieldMask,
                name => Type::Message { name: short(catalogue, name), full_name: name.to_owned() },
            },
        }
    }
}

/// Returns the name of a type without the package of the schema.
fn short(catalogue: &Catalogue, full_name: &str) -> String {
    let inside = full_name.strip_prefix(catalogue.package());
    inside.and_then(|name| name.strip_prefix('.')).unwrap_or(full_name).to_owned()
}
