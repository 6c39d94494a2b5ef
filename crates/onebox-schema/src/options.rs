//! Typed access to the custom options of services, methods, messages and fields.
//!
//! An absent option differs from an empty one: `(onebox.event) = {}` declares an event without an
//! id.

use prost::Message;
use prost_reflect::{
    DynamicMessage, EnumDescriptor, EnumValueDescriptor, FieldDescriptor, MessageDescriptor,
    MethodDescriptor, ReflectMessage, ServiceDescriptor,
};

pub use self::generated::*;

/// The messages of `onebox/options.proto` and `google/api/http.proto`.
#[allow(missing_docs, clippy::all)]
mod generated {
    include!(concat!(env!("OUT_DIR"), "/onebox.rs"));
    include!(concat!(env!("OUT_DIR"), "/google.api.rs"));
}

/// Paths of the options, relative to the descriptor of the message, service or method.
pub(crate) const EVENT: &[i32] = &[7, 52701];
pub(crate) const REFUSAL: &[i32] = &[7, 52702];
pub(crate) const TABLE: &[i32] = &[7, 52703];
pub(crate) const HOOK: &[i32] = &[7, 52706];
pub(crate) const CALL: &[i32] = &[7, 52710];
pub(crate) const SERVICE: &[i32] = &[3, 52705];
pub(crate) const METHOD: &[i32] = &[4, 52700];
pub(crate) const HTTP: &[i32] = &[4, 72_295_728];
/// The path of the line `package`, relative to the descriptor of the file.
pub(crate) const PACKAGE: &[i32] = &[2];

impl FieldOptions {
    /// Returns true if the field has any rule.
    pub fn has_rules(&self) -> bool {
        let rules = FieldOptions {
            new_id: false,
            secret: false,
            personal: false,
            person: false,
            personal_since: 0,
            person_kind: String::new(),
            prepared: false,
            since_version: 0,
            public_name: String::new(),
            key_of: Vec::new(),
            backfill: None,
            header: String::new(),
            login_token: false,
            login_account: false,
            ..self.clone()
        };
        rules != FieldOptions::default()
    }
}

pub(crate) fn method(method: &MethodDescriptor) -> MethodOptions {
    let mut options: MethodOptions = option(&method.options(), "onebox.method").unwrap_or_default();
    options.read_only |=
        options.get.is_some() || options.list.is_some() || !options.get_run.is_empty();
    options.read_only |= !options.sql.is_empty();
    // Browsers, caches and crawlers repeat a GET, so it must not write.
    let is_get = |rule: &HttpRule| matches!(rule.pattern, Some(http_rule::Pattern::Get(_)));
    options.read_only |=
        http(method).is_some_and(|it| is_get(&it) || it.additional_bindings.iter().any(is_get));
    options
}

pub(crate) fn service(service: &ServiceDescriptor) -> ServiceOptions {
    option(&service.options(), "onebox.service").unwrap_or_default()
}

pub(crate) fn http(method: &MethodDescriptor) -> Option<HttpRule> {
    option(&method.options(), "google.api.http")
}

pub fn event(message: &MessageDescriptor) -> Option<EventOptions> {
    option(&message.options(), "onebox.event")
}

pub(crate) fn refusal(message: &MessageDescriptor) -> Option<RefusalOptions> {
    option(&message.options(), "onebox.refusal")
}

pub(crate) fn call(message: &MessageDescriptor) -> Option<CallOptions> {
    option(&message.options(), "onebox.call")
}

pub(crate) fn hook(message: &MessageDescriptor) -> Option<HookOptions> {
    option(&message.options(), "onebox.hook")
}

pub(crate) fn table(message: &MessageDescriptor) -> Option<TableOptions> {
    option(&message.options(), "onebox.table")
}

pub(crate) fn message(message: &MessageDescriptor) -> NameOptions {
    option(&message.options(), "onebox.message").unwrap_or_default()
}

pub(crate) fn enumeration(enumeration: &EnumDescriptor) -> NameOptions {
    option(&enumeration.options(), "onebox.enum").unwrap_or_default()
}

pub(crate) fn enum_value(value: &EnumValueDescriptor) -> NameOptions {
    option(&value.options(), "onebox.enum_value").unwrap_or_default()
}

/// `person` is also set for a field with `person_kind`.
pub fn field(field: &FieldDescriptor) -> FieldOptions {
    let mut options: FieldOptions = option(&field.options(), "onebox.field").unwrap_or_default();
    options.person |= !options.person_kind.is_empty();
    options
}

/// Returns the option `name`, or `None` if it is not set or if the schema does not import
/// `onebox/options.proto`.
fn option<T: Message + Default>(options: &DynamicMessage, name: &str) -> Option<T> {
    let extension = options.descriptor().get_extension_by_full_name(name)?;
    if !options.has_extension(&extension) {
        return None;
    }
    let value = options.get_extension(&extension);
    let value = value.as_message().expect("every onebox option is a message");
    Some(value.transcode_to().expect("the Rust options match the embedded proto files"))
}
