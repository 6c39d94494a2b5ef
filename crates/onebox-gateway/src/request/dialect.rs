//! Converts requests and responses between the dialect of a service and the JSON of onebox.
//!
//! Invariant: the values keep their text and their order, so the parser of the service still
//! refuses the mistakes in known fields.

use http::request::Parts;
use http::{HeaderName, HeaderValue, header};
use jiff::Timestamp;
use jiff::fmt::rfc2822::{DateTimeParser, DateTimePrinter};
use onebox_contract::dialect::{HeaderForm, STANDARD_MEDIA_TYPE};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use serde::Deserializer;
use serde_json::Value;
use serde_json::value::RawValue;

use super::problem::Problem;
use super::transcoding::Members;

/// The parser of the service refuses deeper messages.
const DEPTH_MAX: usize = 128;
/// A header has no line breaks. Bytes outside of ASCII are always encoded.
const ENCODED_IN_HEADERS: &AsciiSet = CONTROLS;
/// A server must ignore these headers if their date is invalid (RFC 9110, 13.1.3 and 13.1.4).
const CONDITIONS: [HeaderName; 2] = [header::IF_MODIFIED_SINCE, header::IF_UNMODIFIED_SINCE];

/// The change of the members of each message.
#[derive(Clone, Copy)]
pub(crate) enum Change {
    RemoveUnknown,
    AddNulls,
}

/// Returns true if a request expects the dialect: it is for a route of the service, and its client is
/// neither a generated one nor that of a stream.
pub(crate) fn applies(parts: &Parts) -> bool {
    let is_standard = |value: &HeaderValue| {
        value
            .to_str()
            .is_ok_and(|it| it.contains(STANDARD_MEDIA_TYPE) || it.contains("text/event-stream"))
    };
    let path = parts.uri.path();
    !path.starts_with("/onebox/")
        && !path.starts_with("/health/")
        && !parts.headers.get_all(header::ACCEPT).iter().any(is_standard)
}

/// Changes the JSON of a message. Returns `None` if it stays the same, or is no object.
pub(crate) fn change_message(
    message: &MessageDescriptor,
    json: &str,
    change: Change,
) -> Option<String> {
    in_message(message, json, change, 0)
}

/// Like [`change_message`], for the JSON of one field.
pub(crate) fn change_field(field: &FieldDescriptor, json: &str, change: Change) -> Option<String> {
    in_field(field, json, change, 0)
}

fn in_message(
    message: &MessageDescriptor,
    json: &str,
    change: Change,
    depth: usize,
) -> Option<String> {
    if message.package_name() == "google.protobuf" || depth == DEPTH_MAX {
        return None;
    }
    let members = members(json)?;
    let (mut kept, mut is_changed) = (Vec::new(), false);
    for (name, value) in &members {
        match message.get_field_by_json_name(name).or_else(|| message.get_field_by_name(name)) {
            Some(field) => {
                let changed = in_field(&field, value.get(), change, depth + 1);
                is_changed |= changed.is_some();
                kept.push(member(name, changed.as_deref().unwrap_or(value.get())));
            }
            None => is_changed = true,
        }
    }
    if let Change::AddNulls = change {
        let is_absent = |field: &FieldDescriptor| {
            field.supports_presence()
                && field.containing_oneof().is_none_or(|oneof| oneof.is_synthetic())
                && members.iter().all(|(name, _)| name != field.json_name())
        };
        let nulls = Vec::from_iter(message.fields().filter(is_absent));
        is_changed |= !nulls.is_empty();
        kept.extend(nulls.iter().map(|field| member(field.json_name(), "null")));
    }
    is_changed.then(|| format!("{{{}}}", kept.join(",")))
}

fn in_field(field: &FieldDescriptor, json: &str, change: Change, depth: usize) -> Option<String> {
    let Kind::Message(mut message) = field.kind() else { return None };
    let items = if field.is_map() {
        message = message.map_entry_value_field().kind().as_message()?.clone();
        members(json)?
    } else if field.is_list() {
        let items: Vec<&RawValue> = serde_json::from_str(json).ok()?;
        items.into_iter().map(|item| (String::new(), item)).collect()
    } else {
        return in_message(&message, json, change, depth);
    };
    let changed =
        Vec::from_iter(items.iter().map(|it| in_message(&message, it.1.get(), change, depth)));
    changed.iter().any(Option::is_some).then_some(())?;
    let texts = items.iter().zip(&changed).map(|((key, old), new)| {
        let value = new.as_deref().unwrap_or(old.get());
        if field.is_map() { member(key, value) } else { value.to_owned() }
    });
    let texts = Vec::from_iter(texts).join(",");
    Some(if field.is_map() { format!("{{{texts}}}") } else { format!("[{texts}]") })
}

fn members(json: &str) -> Option<Vec<(String, &RawValue)>> {
    let mut parser = serde_json::Deserializer::from_str(json);
    let members = parser.deserialize_map(Members).ok()?;
    parser.end().ok().map(|()| members)
}

fn member(name: &str, json: &str) -> String {
    format!("{}:{json}", Value::from(name))
}

/// Refuses a body that a route would ignore, if it sets a field of the request.
pub(crate) fn reject_known_fields(
    request: &MessageDescriptor,
    body: &[u8],
) -> Result<(), Box<Problem>> {
    let all = str::from_utf8(body).ok().and_then(members).unwrap_or_default();
    let field =
        |name: &str| request.get_field_by_json_name(name).or(request.get_field_by_name(name));
    all.iter().find(|(name, _)| field(name).is_some()).map_or(Ok(()), |(name, _)| {
        Err(Problem::invalid(format!("this route has no request body; put `{name}` into the URL")))
    })
}

/// Returns the name and the text of each field that a header of the request sets.
pub(crate) fn header_variables<'h>(
    fields: &'h [(FieldDescriptor, HeaderName)],
    parts: &Parts,
) -> Result<Vec<(&'h str, String)>, Box<Problem>> {
    let mut variables = Vec::new();
    for (field, name) in fields.iter().filter(|(_, name)| parts.headers.contains_key(name)) {
        // Several lines are one list (RFC 9110, 5.3).
        let lines = Vec::from_iter(parts.headers.get_all(name).iter().map(HeaderValue::as_bytes));
        let text = String::from_utf8(lines.join(&b", "[..]))
            .map_err(|_| Problem::invalid(format!("header {name}: it is not UTF-8")))?;
        let text = match HeaderForm::of(field, name.as_str()) {
            HeaderForm::Date => match parse_date(&text) {
                Some(time) => time.to_string(),
                None if CONDITIONS.contains(name) => continue,
                None => text,
            },
            HeaderForm::Seconds if text.bytes().all(|it| it.is_ascii_digit()) => text + "s",
            HeaderForm::Seconds | HeaderForm::AsInJson => text,
        };
        variables.push((field.name(), text));
    }
    Ok(variables)
}

/// Accepts the three forms of RFC 9110, 5.6.7, and those of mail and of JSON.
fn parse_date(text: &str) -> Option<Timestamp> {
    let of_http = httpdate::parse_http_date(text).ok().and_then(|it| it.try_into().ok());
    of_http.or_else(|| DateTimeParser::new().parse_timestamp(text).or_else(|_| text.parse()).ok())
}

/// Returns the value of a header for the JSON text of a field, unless both are equal.
fn in_form(form: HeaderForm, text: &str) -> Option<String> {
    match form {
        HeaderForm::Date => {
            DateTimePrinter::new().timestamp_to_rfc9110_string(&text.parse().ok()?).ok()
        }
        HeaderForm::Seconds => {
            let seconds: f64 = text.strip_suffix('s')?.parse().ok()?;
            Some((seconds.ceil() as u64).to_string())
        }
        HeaderForm::AsInJson => None,
    }
}

/// Removes the fields with a header from the JSON of a response. An empty text gives no header.
pub(crate) fn take_headers(
    fields: &[(FieldDescriptor, HeaderName)],
    json: &mut String,
) -> Vec<(HeaderName, HeaderValue)> {
    let (mut headers, mut kept) = (Vec::new(), Vec::new());
    let Some(members) = members(json).filter(|_| !fields.is_empty()) else { return headers };
    for (name, value) in members {
        let Some((field, header)) = fields.iter().find(|(field, _)| field.json_name() == name)
        else {
            kept.push(member(&name, value.get()));
            continue;
        };
        let text = serde_json::from_str::<Option<String>>(value.get());
        let text = text.map_or_else(|_| value.get().to_owned(), Option::unwrap_or_default);
        let text = in_form(HeaderForm::of(field, header.as_str()), &text).unwrap_or(text);
        let text = utf8_percent_encode(text.trim_ascii(), ENCODED_IN_HEADERS).to_string();
        let value = HeaderValue::try_from(text).ok().filter(|value| !value.is_empty());
        headers.extend(value.map(|value| (header.clone(), value)));
    }
    *json = format!("{{{}}}", kept.join(","));
    headers
}
