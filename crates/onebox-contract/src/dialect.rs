//! The *dialect* of a service: the options with which its routes imitate an existing HTTP API.
//!
//! Invariant: a service without these options has the default value, which changes nothing.

use std::collections::BTreeMap;

use prost_reflect::{DynamicMessage, FieldDescriptor, MessageDescriptor, ServiceDescriptor, Value};

use crate::options;

/// A client that accepts this media type receives the responses of onebox, without the dialect.
pub const STANDARD_MEDIA_TYPE: &str = "application/vnd.onebox+json";

/// The names that the body of an error can have in braces.
pub const PLACEHOLDERS: [&str; 8] =
    ["message", "code", "status", "reason", "refusal", "field", "field_name", "request_id"];

const DATE_HEADERS: [&str; 7] = [
    "date",
    "expires",
    "if-modified-since",
    "if-unmodified-since",
    "last-modified",
    "retry-after",
    "sunset",
];
const SECONDS_HEADERS: [&str; 3] = ["access-control-max-age", "age", "retry-after"];

/// `HttpOptions` in `onebox/options.proto` describes the fields.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[expect(missing_docs, reason = "the fields are those of HttpOptions")]
pub struct Dialect {
    pub scheme: String,
    pub login_cookie: String,
    pub error_body: String,
    pub nulls: bool,
    pub ignore_unknown: bool,
    /// By the number of a code.
    pub statuses: BTreeMap<i32, u16>,
    /// By the full name of a refusal.
    pub refusals: BTreeMap<String, RefusalForm>,
}

/// The options of one refusal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RefusalForm {
    /// `None` for that of its code.
    pub status: Option<u16>,
    /// Empty for that of the service.
    pub body: String,
}

impl Dialect {
    /// Reads the options of a service and of its refusals.
    pub fn of(service: &ServiceDescriptor) -> Dialect {
        let http = options::of_service(service, "http");
        let http = http.as_ref().and_then(Value::as_message);
        let member = |name| http.and_then(|http| options::member(http, name));
        let statuses = options::items(member("statuses")).iter().filter_map(|pair| {
            let pair = pair.as_message()?;
            Some((options::member(pair, "code")?.as_enum_number()?, status(pair)?))
        });
        let refusals = service.parent_pool().all_messages().filter_map(|message| {
            let all = message.options();
            let own = options::message(&all, "onebox.refusal")?;
            let form =
                RefusalForm { status: status(own), body: text(options::member(own, "body")) };
            (form.status.is_some() || !form.body.is_empty())
                .then(|| (message.full_name().into(), form))
        });
        Dialect {
            scheme: text(member("scheme")),
            login_cookie: text(member("login_cookie")),
            error_body: text(member("error_body")),
            nulls: member("nulls").is_some(),
            ignore_unknown: member("ignore_unknown").is_some(),
            statuses: statuses.collect(),
            refusals: refusals.collect(),
        }
    }

    /// Returns the status of an error, unless it is the usual one. `kind` is the name of a refusal.
    pub fn status_of(&self, code: i32, kind: &str) -> Option<u16> {
        self.refusals.get(kind).and_then(|it| it.status).or(self.statuses.get(&code).copied())
    }

    /// Returns the template for the body of an error, unless it is the usual one.
    pub fn body_of(&self, kind: &str) -> Option<&str> {
        let own = self.refusals.get(kind).map(|it| &it.body[..]).filter(|it| !it.is_empty());
        own.or(Some(&self.error_body[..]).filter(|it| !it.is_empty()))
    }
}

/// Returns the status of a method's success, unless it is 200.
pub fn success_status(method: &prost_reflect::MethodDescriptor) -> Option<u16> {
    status(options::message(&method.options(), "onebox.method")?)
}

/// Returns the fields of a request or a response that have the option `header`, with its value.
pub fn header_fields(message: &MessageDescriptor) -> Vec<(FieldDescriptor, String)> {
    let header = |field: FieldDescriptor| {
        let name =
            text(options::member(options::message(&field.options(), "onebox.field")?, "header"));
        (!name.is_empty()).then_some((field, name))
    };
    message.fields().filter_map(header).collect()
}

/// The text of a field in its header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HeaderForm {
    /// A time like `Sun, 06 Nov 1994 08:49:37 GMT` (RFC 9110, 5.6.7).
    Date,
    /// A duration in whole seconds.
    Seconds,
    /// Any other value.
    AsInJson,
}

impl HeaderForm {
    /// Returns the form of a field in the header with this name.
    pub fn of(field: &FieldDescriptor, header: &str) -> HeaderForm {
        let is_among = |names: &[&str]| names.iter().any(|it| header.eq_ignore_ascii_case(it));
        match field.kind().as_message().map(MessageDescriptor::full_name) {
            Some("google.protobuf.Timestamp") if is_among(&DATE_HEADERS) => HeaderForm::Date,
            Some("google.protobuf.Duration") if is_among(&SECONDS_HEADERS) => HeaderForm::Seconds,
            Some(_) | None => HeaderForm::AsInJson,
        }
    }
}

fn status(options: &DynamicMessage) -> Option<u16> {
    options::member(options, "status")?.as_u32()?.try_into().ok()
}

fn text(value: Option<&Value>) -> String {
    value.and_then(Value::as_str).unwrap_or_default().to_owned()
}

/// Fills the placeholders of a JSON text. `{name|word}` has a word for an empty value, and a
/// string that is only `{status}` becomes a number.
pub fn fill(template: &str, mut value_of: impl FnMut(&str) -> String) -> String {
    let status = if template.contains("\"{status}\"") { value_of("status") } else { String::new() };
    let template = template.replace("\"{status}\"", &status);
    let mut parts = template.split('{');
    let mut json = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        // Outside of a string, JSON has no letter after a brace.
        let placeholder = part.split_once('}').filter(|(inner, _)| {
            inner.starts_with(|it: char| it.is_ascii_alphabetic()) && !inner.contains('"')
        });
        let Some((inner, rest)) = placeholder else {
            json.extend(["{", part]);
            continue;
        };
        let (name, default) = inner.split_once('|').unwrap_or((inner, ""));
        let value = serde_json::Value::from(value_of(name)).to_string();
        json += if value.len() == 2 { default } else { &value[1..value.len() - 1] };
        json += rest;
    }
    json
}

/// Returns the problem of a template, if it has one.
pub fn template_problem(template: &str) -> Option<String> {
    if let Err(error) = serde_json::from_str::<serde_json::Value>(template) {
        return Some(format!("it is no JSON: {error}"));
    }
    let mut unknown = None;
    let example = fill(template, |name| {
        unknown = unknown.take().or((!PLACEHOLDERS.contains(&name)).then(|| name.to_owned()));
        "400".to_owned()
    });
    let listed = PLACEHOLDERS.join(", ");
    let unknown = unknown.map(|name| format!("{{{name}}} is no placeholder; use one of: {listed}"));
    let is_json = serde_json::from_str::<serde_json::Value>(&example).is_ok();
    unknown.or((!is_json).then(|| "\"{status}\" is a number, and cannot be a name".to_owned()))
}
