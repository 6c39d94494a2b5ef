//! Typed access to the custom options of services, methods, messages and fields.
//!
//! An absent option differs from an empty one: `(onebox.event) = {}` declares an event without an
//! id.

use prost::Message;
use prost_reflect::{
    DynamicMessage, EnumDescriptor, EnumValueDescriptor, FieldDescriptor, MessageDescriptor,
    MethodDescriptor, ReflectMessage, ServiceDescriptor,
};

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

/// `(onebox.message)`, `(onebox.enum)` and `(onebox.enum_value)`.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct NameOptions {
    #[prost(string, tag = "1")]
    pub(crate) public_name: String,
}

/// `(onebox.event)`.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct EventOptions {
    #[prost(uint32, tag = "1")]
    pub(crate) id: u32,
    #[prost(uint32, tag = "2")]
    pub(crate) since_version: u32,
    #[prost(bool, tag = "3")]
    pub(crate) compact: bool,
}

/// `(onebox.refusal)`.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct RefusalOptions {
    #[prost(int32, tag = "1")]
    pub(crate) code: i32,
    #[prost(string, tag = "2")]
    pub(crate) message: String,
}

/// `(onebox.call)`.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct CallOptions {
    #[prost(string, tag = "1")]
    pub(crate) endpoint: String,
    #[prost(string, tag = "2")]
    pub(crate) returns: String,
    #[prost(string, tag = "3")]
    pub(crate) get: String,
    #[prost(string, tag = "4")]
    pub(crate) post: String,
    #[prost(string, tag = "5")]
    pub(crate) put: String,
    #[prost(string, tag = "6")]
    pub(crate) patch: String,
    #[prost(string, tag = "7")]
    pub(crate) delete: String,
    #[prost(bool, tag = "8")]
    pub(crate) form: bool,
    #[prost(uint32, optional, tag = "9")]
    pub(crate) deadline_seconds: Option<u32>,
    #[prost(uint32, repeated, tag = "10")]
    pub(crate) refusals: Vec<u32>,
}

/// `(onebox.hook)`.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct HookOptions {
    #[prost(string, tag = "1")]
    pub(crate) name: String,
    #[prost(string, tag = "2")]
    pub(crate) returns: String,
}

/// `(onebox.table)`.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct TableOptions {
    #[prost(uint32, tag = "1")]
    pub(crate) id: u32,
    #[prost(string, tag = "2")]
    pub(crate) name: String,
    #[prost(string, repeated, tag = "3")]
    pub(crate) key: Vec<String>,
    #[prost(message, repeated, tag = "4")]
    pub(crate) index: Vec<IndexOptions>,
    #[prost(uint32, tag = "6")]
    pub(crate) replaced_in_version: u32,
    #[prost(uint32, tag = "7")]
    pub(crate) rebuilt_in_version: u32,
    #[prost(string, tag = "8")]
    pub(crate) converted_from: String,
    #[prost(bool, tag = "9")]
    pub(crate) canvas: bool,
    #[prost(string, tag = "10")]
    pub(crate) public_name: String,
}

/// An index in `(onebox.table)`.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct IndexOptions {
    #[prost(string, repeated, tag = "1")]
    pub(crate) fields: Vec<String>,
    #[prost(bool, tag = "2")]
    pub(crate) unique: bool,
    #[prost(string, tag = "3")]
    pub(crate) name: String,
    #[prost(uint32, tag = "4")]
    pub(crate) since_version: u32,
}

/// `(onebox.field)`.
#[derive(Clone, PartialEq, Message)]
pub struct FieldOptions {
    #[prost(bool, tag = "1")]
    pub new_id: bool,
    #[prost(bool, tag = "2")]
    pub secret: bool,
    #[prost(bool, tag = "3")]
    pub required: bool,
    #[prost(double, optional, tag = "4")]
    pub min: Option<f64>,
    #[prost(double, optional, tag = "5")]
    pub max: Option<f64>,
    #[prost(uint32, tag = "6")]
    pub max_length: u32,
    #[prost(string, tag = "7")]
    pub pattern: String,
    #[prost(uint32, tag = "8")]
    pub max_items: u32,
    #[prost(uint32, tag = "9")]
    pub since_version: u32,
    #[prost(bool, tag = "10")]
    pub prepared: bool,
    #[prost(string, tag = "11")]
    pub public_name: String,
    #[prost(string, repeated, tag = "12")]
    pub key_of: Vec<String>,
}

impl FieldOptions {
    /// Returns true if the field has any rule.
    pub fn has_rules(&self) -> bool {
        let rules = FieldOptions {
            new_id: false,
            secret: false,
            prepared: false,
            since_version: 0,
            public_name: String::new(),
            key_of: Vec::new(),
            ..self.clone()
        };
        rules != FieldOptions::default()
    }
}

/// `(onebox.service)`.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct ServiceOptions {
    #[prost(uint32, tag = "1")]
    pub(crate) newest_version: u32,
    #[prost(uint32, tag = "2")]
    pub(crate) oldest_version: u32,
    #[prost(bool, tag = "3")]
    pub(crate) json_numbers: bool,
    #[prost(string, tag = "4")]
    pub(crate) public_name: String,
    #[prost(string, repeated, tag = "5")]
    pub(crate) retired_methods: Vec<String>,
    #[prost(string, repeated, tag = "6")]
    pub(crate) retired_routes: Vec<String>,
    #[prost(string, repeated, tag = "7")]
    pub(crate) retired_refusals: Vec<String>,
    #[prost(string, repeated, tag = "8")]
    pub(crate) retired_hooks: Vec<String>,
    #[prost(bool, tag = "9")]
    pub(crate) inline_text: bool,
}

/// `(google.api.http)`.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct HttpRule {
    #[prost(string, tag = "1")]
    pub(crate) selector: String,
    #[prost(string, optional, tag = "2")]
    pub(crate) get: Option<String>,
    #[prost(string, optional, tag = "3")]
    pub(crate) put: Option<String>,
    #[prost(string, optional, tag = "4")]
    pub(crate) post: Option<String>,
    #[prost(string, optional, tag = "5")]
    pub(crate) delete: Option<String>,
    #[prost(string, optional, tag = "6")]
    pub(crate) patch: Option<String>,
    #[prost(string, tag = "7")]
    pub(crate) body: String,
    #[prost(message, repeated, tag = "11")]
    pub(crate) additional_bindings: Vec<HttpRule>,
    #[prost(string, tag = "12")]
    pub(crate) response_body: String,
}

/// `(onebox.method)`.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct MethodOptions {
    #[prost(bool, tag = "1")]
    pub(crate) read_only: bool,
    #[prost(string, repeated, tag = "2")]
    pub(crate) allow: Vec<String>,
    #[prost(message, optional, tag = "3")]
    pub(crate) function: Option<FunctionOptions>,
    #[prost(message, optional, tag = "4")]
    pub(crate) limits: Option<LimitOptions>,
    #[prost(string, tag = "5")]
    pub(crate) public_name: String,
    #[prost(bool, tag = "6")]
    pub(crate) public: bool,
    #[prost(message, optional, tag = "7")]
    pub(crate) get: Option<ReadOptions>,
    #[prost(message, optional, tag = "8")]
    pub(crate) list: Option<ReadOptions>,
    #[prost(bool, tag = "9")]
    pub(crate) workflow: bool,
    #[prost(string, tag = "10")]
    pub(crate) get_run: String,
    #[prost(message, optional, tag = "12")]
    pub(crate) webhook: Option<WebhookOptions>,
}

/// `webhook` in `(onebox.method)`.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct WebhookOptions {
    #[prost(int32, tag = "1")]
    pub(crate) scheme: i32,
    #[prost(string, tag = "2")]
    pub(crate) event_field: String,
}

/// `get` and `list` in `(onebox.method)`.
#[derive(Clone, PartialEq, Message)]
pub struct ReadOptions {
    #[prost(string, tag = "1")]
    pub table: String,
    #[prost(string, tag = "2")]
    pub index: String,
    #[prost(string, tag = "3")]
    pub owner: String,
    #[prost(bool, tag = "4")]
    pub descending: bool,
}

/// `function` in `(onebox.method)`.
#[derive(Clone, PartialEq, Message)]
pub struct FunctionOptions {
    #[prost(bool, tag = "1")]
    pub has_builtin: bool,
    #[prost(string, repeated, tag = "2")]
    pub records: Vec<String>,
    #[prost(string, repeated, tag = "3")]
    pub writes: Vec<String>,
}

/// `limits` in `(onebox.method)`.
#[derive(Clone, PartialEq, Message)]
pub struct LimitOptions {
    #[prost(uint32, optional, tag = "1")]
    pub rows_read: Option<u32>,
    #[prost(uint32, optional, tag = "2")]
    pub rows_scanned: Option<u32>,
    #[prost(uint32, optional, tag = "3")]
    pub rows_written: Option<u32>,
    #[prost(uint32, optional, tag = "4")]
    pub bytes: Option<u32>,
    #[prost(uint32, optional, tag = "5")]
    pub events: Option<u32>,
    #[prost(uint32, optional, tag = "6")]
    pub pages: Option<u32>,
    #[prost(uint32, optional, tag = "7")]
    pub fuel: Option<u32>,
    #[prost(uint32, optional, tag = "8")]
    pub memory_bytes: Option<u32>,
}

pub(crate) fn method(method: &MethodDescriptor) -> MethodOptions {
    let mut options: MethodOptions = option(&method.options(), "onebox.method").unwrap_or_default();
    options.read_only |=
        options.get.is_some() || options.list.is_some() || !options.get_run.is_empty();
    options
}

pub(crate) fn service(service: &ServiceDescriptor) -> ServiceOptions {
    option(&service.options(), "onebox.service").unwrap_or_default()
}

pub(crate) fn http(method: &MethodDescriptor) -> Option<HttpRule> {
    option(&method.options(), "google.api.http")
}

pub(crate) fn event(message: &MessageDescriptor) -> Option<EventOptions> {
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

pub fn field(field: &FieldDescriptor) -> FieldOptions {
    option(&field.options(), "onebox.field").unwrap_or_default()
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
