//! Reads from the schema what its descriptions need: comments, rules of fields, and which messages
//! clients send and receive.

use std::collections::{BTreeMap, BTreeSet};

use onebox_service::Schema;
use onebox_service::service::{MethodInfo, Route, Verb};
use onebox_spec::Catalogue;
use prost_reflect::{
    DynamicMessage, EnumDescriptor, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor,
};

/// The types of a schema that clients use, by their names without the package.
#[derive(Default)]
pub(crate) struct Types {
    /// Messages in requests.
    pub(crate) sent: BTreeMap<String, MessageDescriptor>,
    /// Messages in responses and refusals.
    pub(crate) received: BTreeMap<String, MessageDescriptor>,
    pub(crate) enums: BTreeMap<String, EnumDescriptor>,
}

impl Types {
    pub(crate) fn of(catalogue: &Catalogue) -> Types {
        let mut types = Types::default();
        for method in catalogue.schema.methods {
            types.add(catalogue, &catalogue.message(method.request), true);
            types.add(catalogue, &catalogue.message(method.response), false);
        }
        for refusal in catalogue.schema.refusals {
            types.add(catalogue, &catalogue.message(refusal.name), false);
        }
        types
    }

    /// Returns the types in the requests of webhooks.
    pub(crate) fn of_webhooks(catalogue: &Catalogue) -> Types {
        let mut types = Types::default();
        for method in catalogue.schema.methods.iter().filter(|it| is_webhook(catalogue, it)) {
            types.add(catalogue, &catalogue.message(method.request), true);
        }
        types
    }

    /// Returns the types in events, as received ones.
    pub(crate) fn of_events(catalogue: &Catalogue) -> Types {
        let mut types = Types::default();
        events(catalogue).for_each(|event| types.add(catalogue, &event, false));
        types
    }

    pub(crate) fn names(&self) -> BTreeSet<&str> {
        let messages = self.sent.keys().chain(self.received.keys());
        messages.chain(self.enums.keys()).map(String::as_str).collect()
    }

    fn add(&mut self, catalogue: &Catalogue, message: &MessageDescriptor, is_sent: bool) {
        let name = catalogue.short_name(message).to_owned();
        let into = if is_sent { &mut self.sent } else { &mut self.received };
        if into.insert(name, message.clone()).is_some() {
            return;
        }
        for field in message.fields() {
            match value_kind(&field) {
                Kind::Message(inner) if well_known(&inner).is_none() => {
                    self.add(catalogue, &inner, is_sent);
                }
                Kind::Enum(inner) => {
                    self.enums.insert(short(catalogue, inner.full_name()).to_owned(), inner);
                }
                _ => {}
            }
        }
    }
}

/// Returns the events that the service declares.
pub(crate) fn events(catalogue: &Catalogue) -> impl Iterator<Item = MessageDescriptor> {
    catalogue.schema.events.iter().filter_map(|event| catalogue.event(event.id))
}

/// The largest page that a client requests by itself.
const PAGE_SIZE_MAX: u32 = 1000;

/// How a method returns a list in pages, as in Google's AIP-158.
pub(crate) struct Paging {
    /// The field of the response with the items.
    pub(crate) items: FieldDescriptor,
    pub(crate) size_max: u32,
}

impl Paging {
    /// Returns `None` if the method has no pages.
    pub(crate) fn of(catalogue: &Catalogue, method: &MethodInfo) -> Option<Paging> {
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
        let items = lists.min_by_key(FieldDescriptor::number)?;
        let size_max =
            Rules::of(&size).max.map_or(PAGE_SIZE_MAX, |max| PAGE_SIZE_MAX.min(max as u32));
        method.read_only.then_some(Paging { items, size_max })
    }
}

/// Names the helpers of a client, which a template writes like `watch$`. If a method of the service
/// has such a name, the method keeps it, and the helper becomes `watch_`.
pub(crate) fn name_helpers(
    template: &str,
    helpers: &[&str],
    schema: &Schema,
    name_of: fn(&str) -> String,
) -> String {
    helpers.iter().fold(template.to_owned(), |text, helper| {
        let is_taken = schema.methods.iter().any(|method| name_of(method.name) == *helper);
        let suffix = if is_taken { "_" } else { "" };
        text.replace(&format!("{helper}$"), &format!("{helper}{suffix}"))
    })
}

/// A type of google.protobuf with a JSON form of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WellKnown {
    Timestamp,
    Duration,
    Struct,
}

pub(crate) fn well_known(message: &MessageDescriptor) -> Option<WellKnown> {
    match message.full_name() {
        "google.protobuf.Timestamp" => Some(WellKnown::Timestamp),
        "google.protobuf.Duration" => Some(WellKnown::Duration),
        "google.protobuf.Struct" => Some(WellKnown::Struct),
        _ => None,
    }
}

/// Returns the name of a type without the package of the schema.
pub(crate) fn short<'n>(catalogue: &Catalogue, full_name: &'n str) -> &'n str {
    let inside = full_name.strip_prefix(catalogue.package());
    inside.and_then(|name| name.strip_prefix('.')).unwrap_or(full_name)
}

/// Returns the type of a field, of its elements or of its map values.
pub(crate) fn value_kind(field: &FieldDescriptor) -> Kind {
    match field.kind() {
        Kind::Message(entry) if field.is_map() => entry.map_entry_value_field().kind(),
        kind => kind,
    }
}

/// Returns true if a response always contains the field.
pub(crate) fn is_always_present(field: &FieldDescriptor) -> bool {
    field.is_list() || field.is_map() || !field.supports_presence()
}

/// The rules of a field in requests.
#[derive(Debug, Default)]
pub(crate) struct Rules {
    pub(crate) required: bool,
    pub(crate) min: Option<f64>,
    pub(crate) max: Option<f64>,
    pub(crate) max_length: Option<u32>,
    pub(crate) max_items: Option<u32>,
    pub(crate) pattern: Option<String>,
}

impl Rules {
    pub(crate) fn of(field: &FieldDescriptor) -> Rules {
        let options = field.options();
        let Some(options) = option(&options, "onebox.field") else { return Rules::default() };
        let value = |name: &str| {
            let field = options.descriptor_field(name)?;
            options.has_field(&field).then(|| options.get_field(&field).into_owned())
        };
        let number = |name: &str| value(name).and_then(|value| value.as_f64());
        let count = |name: &str| value(name).and_then(|value| value.as_u32());
        Rules {
            required: value("required").and_then(|value| value.as_bool()).unwrap_or_default(),
            min: number("min"),
            max: number("max"),
            max_length: count("max_length"),
            max_items: count("max_items"),
            pattern: value("pattern").and_then(|value| value.as_str().map(str::to_owned)),
        }
    }
}

trait DescriptorField {
    fn descriptor_field(&self, name: &str) -> Option<FieldDescriptor>;
}

impl DescriptorField for DynamicMessage {
    fn descriptor_field(&self, name: &str) -> Option<FieldDescriptor> {
        prost_reflect::ReflectMessage::descriptor(self).get_field_by_name(name)
    }
}

/// Returns true if 64-bit integers are numbers in JSON responses.
pub(crate) fn has_json_numbers(catalogue: &Catalogue) -> bool {
    let service = catalogue.pool().get_service_by_name(catalogue.schema.service);
    service.is_some_and(|service| {
        let options = service.options();
        option(&options, "onebox.service").is_some_and(|options| {
            let field = options.descriptor_field("json_numbers");
            field.is_some_and(|field| options.get_field(&field).as_bool() == Some(true))
        })
    })
}

fn option(options: &DynamicMessage, name: &str) -> Option<DynamicMessage> {
    let found = options.extensions().find(|(extension, _)| extension.full_name() == name);
    found.and_then(|(_, value)| value.as_message().cloned())
}

/// Returns the comment above a declaration, or after it in the same line.
pub(crate) fn comment(file: &FileDescriptor, path: &[i32]) -> String {
    let info = file.file_descriptor_proto().source_code_info.as_ref();
    let location =
        info.and_then(|info| info.location.iter().find(|location| location.path == path));
    let text = location.and_then(|location| {
        location.leading_comments.as_ref().or(location.trailing_comments.as_ref())
    });
    let lines = text.map_or("", String::as_str).lines().map(str::trim);
    lines.collect::<Vec<_>>().join("\n").trim().to_owned()
}

/// Returns the comment above a method.
pub(crate) fn method_comment(catalogue: &Catalogue, method: &MethodInfo) -> String {
    let service = catalogue.pool().get_service_by_name(catalogue.schema.service);
    let found = service.and_then(|service| service.methods().find(|m| m.name() == method.name));
    found.map_or_else(String::new, |method| comment(&method.parent_file(), method.path()))
}

/// Returns the JSON form of an encoded message, without fields that have their default.
pub(crate) fn json_of(message: MessageDescriptor, bytes: &[u8]) -> serde_json::Value {
    let decoded = DynamicMessage::decode(message, bytes).ok();
    decoded.and_then(|message| serde_json::to_value(&message).ok()).unwrap_or_default()
}

/// Returns the names of an enum's values.
pub(crate) fn value_names(enumeration: &EnumDescriptor) -> Vec<String> {
    enumeration.values().map(|value| value.name().to_owned()).collect()
}

/// Returns true if the value is a 64-bit integer, which JSON contains as a string.
pub(crate) fn is_long(kind: &Kind) -> bool {
    matches!(kind, Kind::Int64 | Kind::Uint64 | Kind::Sint64 | Kind::Fixed64 | Kind::Sfixed64)
}

/// Returns true if the value is an integer with at most 32 bits.
pub(crate) fn is_short(kind: &Kind) -> bool {
    matches!(kind, Kind::Int32 | Kind::Uint32 | Kind::Sint32 | Kind::Fixed32 | Kind::Sfixed32)
}

/// Returns true if the number cannot be negative.
pub(crate) fn is_unsigned(kind: &Kind) -> bool {
    matches!(kind, Kind::Uint32 | Kind::Uint64 | Kind::Fixed32 | Kind::Fixed64)
}

/// Returns the comment above the service.
pub(crate) fn service_comment(catalogue: &Catalogue) -> String {
    let service = catalogue.pool().get_service_by_name(catalogue.schema.service);
    service.map_or_else(String::new, |service| comment(&service.parent_file(), service.path()))
}

/// Returns true if the generated clients have a function for the method.
pub(crate) fn is_for_clients(catalogue: &Catalogue, method: &MethodInfo) -> bool {
    !method.routes.is_empty() && !is_webhook(catalogue, method)
}

fn is_webhook(catalogue: &Catalogue, method: &MethodInfo) -> bool {
    let service = catalogue.pool().get_service_by_name(catalogue.schema.service);
    let found = service.and_then(|service| service.methods().find(|it| it.name() == method.name));
    let options = found.and_then(|method| option(&method.options(), "onebox.method"));
    options.is_some_and(|options| options.has_field_by_name("webhook"))
}

/// Returns the route that clients use: the first one.
///
/// # Panics
/// If the method has no route.
pub(crate) fn client_route(method: &MethodInfo) -> &'static Route {
    method.routes.first().expect("methods without a route are left out")
}

/// Returns the name of an HTTP method.
pub(crate) fn verb_name(verb: Verb) -> &'static str {
    match verb {
        Verb::Get => "GET",
        Verb::Post => "POST",
        Verb::Put => "PUT",
        Verb::Patch => "PATCH",
        Verb::Delete => "DELETE",
    }
}

/// Converts `UpdateStock` to `updateStock`.
pub(crate) fn lower_first(name: &str) -> String {
    let mut letters = name.chars();
    letters
        .next()
        .map_or_else(String::new, |first| first.to_ascii_lowercase().to_string() + letters.as_str())
}

/// Converts `on_hand` to `onHand`, the name in JSON.
pub(crate) fn camel(name: &str) -> String {
    let mut camel = String::new();
    let mut is_start = false;
    for letter in name.chars() {
        match letter {
            '_' => is_start = true,
            letter if is_start => {
                camel.push(letter.to_ascii_uppercase());
                is_start = false;
            }
            letter => camel.push(letter),
        }
    }
    camel
}

/// Converts `UpdateStock` to `update_stock`.
pub(crate) fn snake(name: &str) -> String {
    let mut snake = String::new();
    for letter in name.chars() {
        if letter.is_ascii_uppercase() && !snake.is_empty() {
            snake.push('_');
        }
        snake.push(letter.to_ascii_lowercase());
    }
    snake
}
