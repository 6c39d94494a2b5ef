//! Converts the request of an outside call to a path, headers and a body.
//!
//! Providers do not expect proto3 JSON. Fields keep the names of the schema, and integers are
//! numbers. Invariant: the value of a field never changes the structure of the path or the form.

mod form;

use std::sync::LazyLock;

use onebox_service::outside_call::{EndpointRequest, HttpCall};
use onebox_service::{Schema, Struct, StructValue, Timestamp};
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, MapKey, ReflectMessage, Value};
use serde_json::{Map, Value as Json};

pub use self::form::Lists;
use self::form::{escaped, form, text};

/// The descriptors of a schema, which its first call decodes.
pub type CallDescriptors = LazyLock<DescriptorPool>;

/// Decodes the descriptors of a generated schema.
#[must_use]
pub fn descriptors_of(schema: &Schema) -> DescriptorPool {
    DescriptorPool::decode(schema.descriptors).expect("the build has encoded the descriptors")
}

/// Reads the reason of a refusal as the message with this name.
#[must_use]
pub fn parse_call_error<E: Message + Default>(
    pool: &DescriptorPool,
    name: &str,
    reason: &str,
) -> Option<E> {
    let message = pool.get_message_by_name(name)?;
    let mut json = serde_json::from_str(reason).ok()?;
    // The reason can come from a spec, or from a build with other fields.
    onebox_node::outgoing_http::keep_declared(&message, &mut json).ok()?;
    DynamicMessage::deserialize(message, json).ok()?.transcode_to().ok()
}

/// The spelling of a time in a request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Times {
    /// `2026-01-31T08:00:00.250Z`
    #[default]
    Rfc3339,
    /// `2026-01-31T08:00:00Z`
    Rfc3339Seconds,
    /// `1769846400`
    UnixSeconds,
}

/// The option `(onebox.call)` of a request.
#[derive(Debug, Clone, Copy, Default)]
pub struct CallDeclaration {
    /// See [`HttpCall::verb`].
    pub verb: &'static str,
    /// The path with its variables.
    pub path: &'static str,
    /// The body is a form, and not JSON.
    pub is_form: bool,
    /// See [`HttpCall::returns`].
    pub returns: &'static str,
    /// See [`HttpCall::refusals`].
    pub refusals: &'static [u32],
    /// See [`HttpCall::deadline_seconds`].
    pub deadline_seconds: u32,
    /// See [`HttpCall::error`].
    pub error: &'static str,
    /// The headers with their variables.
    pub headers: &'static [&'static str],
    /// See [`HttpCall::retry_header`].
    pub retry_header: &'static str,
    /// See [`HttpCall::retry_if`].
    pub retry_if: &'static [&'static str],
    /// See [`HttpCall::at_most_once`].
    pub at_most_once: bool,
    /// See [`HttpCall::key_seconds`].
    pub key_seconds: u32,
    /// See [`HttpCall::needs_undo`].
    pub needs_undo: bool,
    /// The spelling of lists in a form or a query.
    pub lists: Lists,
    /// The spelling of times.
    pub times: Times,
    /// The field that is the whole body, or empty.
    pub body: &'static str,
    /// The fields that the endpoint does not receive, such as `to.id`.
    pub omit: &'static [&'static str],
    /// The full names of the fields that declare a `json_name`.
    pub with_json_name: &'static [&'static str],
}

impl CallDeclaration {
    /// Converts a request of the schema with these descriptors.
    ///
    /// # Errors
    /// A path or a body cannot have the value of a field.
    pub fn encode<R: EndpointRequest>(
        &self,
        pool: &DescriptorPool,
        request: &R,
    ) -> Result<HttpCall, String> {
        let descriptor = pool.get_message_by_name(R::FULL_NAME).expect("the schema has the call");
        let request = DynamicMessage::decode(descriptor, &request.encode_to_vec()[..]);
        self.http_call(&request.map_err(|error| error.to_string())?)
    }

    /// Like [`CallDeclaration::encode`], for a request without a Rust type.
    ///
    /// # Errors
    /// A path or a body cannot have the value of a field.
    pub fn http_call(&self, request: &DynamicMessage) -> Result<HttpCall, String> {
        let mut path = self.filled_path(request)?;
        let templates = self.headers.concat() + self.path;
        let is_elsewhere = |name: &str| templates.contains(&format!("{{{name}}}"));
        let fields = self.object(request, self.omit, &is_elsewhere)?;
        let (content_type, body) = match self.verb {
            "GET" | "DELETE" => {
                let query = form(&fields, self.lists)?;
                path.extend([if query.is_empty() { "" } else { "?" }, &query]);
                ("", String::new())
            }
            _ if self.is_form => ("application/x-www-form-urlencoded", form(&fields, self.lists)?),
            _ => match request.get_field_by_name(self.body) {
                Some(whole) => (
                    "application/json",
                    self.json(&whole, &inside(self.omit, self.body))?.to_string(),
                ),
                None => ("application/json", Json::Object(fields).to_string()),
            },
        };
        if path.len() > CALL_PATH_BYTES_MAX {
            return Err(format!("its path and query exceed {CALL_PATH_BYTES_MAX} bytes"));
        }
        let headers = self.headers.iter().filter_map(|it| self.header(it, request).transpose());
        let headers: Vec<String> = headers.collect::<Result<_, _>>()?;
        if headers.iter().map(String::len).sum::<usize>() > CALL_HEADERS_BYTES_MAX {
            return Err(format!("its headers exceed {CALL_HEADERS_BYTES_MAX} bytes"));
        }
        Ok(HttpCall {
            verb: self.verb.to_owned(),
            path,
            content_type: content_type.to_owned(),
            body,
            returns: self.returns.to_owned(),
            refusals: self.refusals.to_vec(),
            deadline_seconds: self.deadline_seconds,
            error: self.error.to_owned(),
            headers,
            retry_header: self.retry_header.to_owned(),
            retry_if: self.retry_if.iter().map(|it| (*it).to_owned()).collect(),
            at_most_once: self.at_most_once,
            key_seconds: self.key_seconds,
            needs_undo: self.needs_undo,
        })
    }

    fn filled_path(&self, request: &DynamicMessage) -> Result<String, String> {
        let fill = |piece: &str| {
            let Some((name, rest)) = piece.split_once('}') else { return Ok(piece.to_owned()) };
            let value = request.get_field_by_name(name).expect("the build has checked the path");
            match &text(&self.json(&value, &[])?)[..] {
                dots @ ("" | "." | "..") => {
                    Err(format!("`{name}` is a part of the path, and cannot be {dots:?}"))
                }
                value => Ok(escaped(value) + rest),
            }
        };
        self.path.split('{').map(fill).collect()
    }

    /// Returns `None` if a field of the header is empty or absent.
    fn header(&self, template: &str, request: &DynamicMessage) -> Result<Option<String>, String> {
        let fill = |piece: &str| {
            let Some((name, rest)) = piece.split_once('}') else {
                return Ok(Some(piece.to_owned()));
            };
            let field = request.descriptor().get_field_by_name(name);
            let field = field.expect("the build has checked the header");
            let value = text(&self.json(&request.get_field(&field), &[])?);
            if !value.chars().all(|it| matches!(it, ' '..='~')) {
                return Err(format!("`{name}` is a part of a header, and must be printable ASCII"));
            }
            let is_absent = field.supports_presence() && !request.has_field(&field);
            Ok((!is_absent && !value.is_empty()).then(|| value + rest))
        };
        template.split('{').map(fill).collect()
    }

    fn time(&self, time: &DynamicMessage) -> Result<Json, String> {
        let exact = serde_json::to_value(time).map_err(|error| error.to_string())?;
        let seconds = time.get_field_by_name("seconds").and_then(|it| it.as_i64()).unwrap_or(0);
        Ok(match self.times {
            Times::Rfc3339 => exact,
            Times::Rfc3339Seconds => Timestamp { seconds, nanos: 0 }.to_string().into(),
            Times::UnixSeconds => seconds.into(),
        })
    }

    fn object(
        &self,
        message: &DynamicMessage,
        omit: &[&str],
        skips: &dyn Fn(&str) -> bool,
    ) -> Result<Map<String, Json>, String> {
        let mut object = Map::new();
        let is_sent = |name: &str| !skips(name) && !omit.contains(&name);
        for field in message.descriptor().fields().filter(|field| is_sent(field.name())) {
            let value = message.get_field(&field);
            // A provider's default can differ from 0 and false: `capture` is true if it is absent.
            let can_be_absent = field.supports_presence()
                || matches!(*value, Value::String(_) | Value::List(_) | Value::Map(_));
            if message.has_field(&field) || !can_be_absent {
                let is_renamed = self.with_json_name.contains(&field.full_name());
                let name = if is_renamed { field.json_name() } else { field.name() };
                let value = self.json(&value, &inside(omit, field.name()));
                let value = value.map_err(|error| format!("`{name}`: {error}"))?;
                object.insert(name.to_owned(), value);
            }
        }
        Ok(object)
    }

    fn well_known(&self, message: &DynamicMessage) -> Result<Json, String> {
        let descriptor = message.descriptor();
        let invalid = |error: prost::DecodeError| error.to_string();
        let json = match (descriptor.name(), message.get_field_by_number(1)) {
            // prost-reflect would write the number 7 as 7.0, and a 64-bit integer in quotes.
            ("Struct", _) => {
                serde_json::to_value(message.transcode_to::<Struct>().map_err(invalid)?)
            }
            ("Value", _) => {
                serde_json::to_value(message.transcode_to::<StructValue>().map_err(invalid)?)
            }
            (name, Some(only)) if name.ends_with("Value") && name != "BytesValue" => {
                return self.json(&only, &[]);
            }
            _ => serde_json::to_value(message),
        };
        json.map_err(|error| error.to_string())
    }

    fn json(&self, value: &Value, omit: &[&str]) -> Result<Json, String> {
        // The detour over text keeps the float 0.1 from becoming 0.10000000149.
        let float = |text: String| text.parse().map_err(|_| format!("JSON has no number {text}"));
        Ok(match value {
            Value::Bool(it) => (*it).into(),
            Value::I32(it) => (*it).into(),
            Value::I64(it) => (*it).into(),
            Value::U32(it) => (*it).into(),
            Value::U64(it) => (*it).into(),
            Value::F32(it) => Json::Number(float(it.to_string())?),
            Value::F64(it) => Json::Number(float(it.to_string())?),
            Value::String(it) => it.clone().into(),
            Value::Message(it) if it.descriptor().full_name() == "google.protobuf.Timestamp" => {
                self.time(it)?
            }
            Value::Message(it) if it.descriptor().package_name() == "google.protobuf" => {
                self.well_known(it)?
            }
            Value::Message(it) => self.object(it, omit, &|_| false)?.into(),
            Value::List(all) => {
                all.iter().map(|it| self.json(it, omit)).collect::<Result<_, _>>()?
            }
            Value::Map(all) => {
                let mut all = Vec::from_iter(all);
                all.sort_by_key(|(key, _)| *key);
                let entry = |(key, value): (&MapKey, &Value)| {
                    Ok((text(&self.json(&key.clone().into(), &[])?), self.json(value, &[])?))
                };
                Json::Object(all.into_iter().map(entry).collect::<Result<_, String>>()?)
            }
            Value::Bytes(_) | Value::EnumNumber(_) => unreachable!("the build rejects this type"),
        })
    }
}

/// Returns the rest of each path that leads through a field.
fn inside<'p>(paths: &[&'p str], field: &str) -> Vec<&'p str> {
    paths.iter().filter_map(|path| path.strip_prefix(field)?.strip_prefix('.')).collect()
}

/// Bytes of the path and the query of an outside call.
const CALL_PATH_BYTES_MAX: usize = 8 * 1024;
/// Bytes of the headers that an outside call declares.
const CALL_HEADERS_BYTES_MAX: usize = 8 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    const PROTO: &str = "syntax = \"proto3\"; message Item { uint64 unit_price = 1; } message Q { \
        string id = 1; bool capture = 2; repeated Item items = 3; map<string, string> notes = 4; \
        optional float rate = 5; repeated string tag_names = 6; }";

    fn sent(verb: &'static str, is_form: bool, request: &str) -> String {
        let lists = if is_form { Lists::Indexed } else { Lists::Repeated };
        sent_as(CallDeclaration { verb, is_form, lists, ..Default::default() }, request)
    }

    fn sent_as(call: CallDeclaration, request: &str) -> String {
        let (file, mut pool) =
            (protox::file::File::from_source("q.proto", PROTO), DescriptorPool::new());
        pool.add_file_descriptor_proto(file.unwrap().file_descriptor_proto().clone()).unwrap();
        let request =
            DynamicMessage::parse_text_format(pool.get_message_by_name("Q").unwrap(), request);
        let (path, with_json_name) = ("/v1/{id}:do", &["Q.tag_names"]);
        let call = CallDeclaration { path, with_json_name, ..call };
        let sent = call
            .http_call(&request.unwrap())
            .map(|it| format!("{} {}{}", it.path, it.headers.concat(), it.body));
        sent.unwrap_or_else(|error| error).replace("%5B", "[").replace("%5D", "]")
    }

    #[test]
    fn a_request_becomes_json_a_form_or_a_query() {
        let request = "id: 'a/b c?' items { unit_price: 5 } rate: 0.1";
        let json = r#"/v1/a%2Fb%20c%3F:do {"capture":false,"items":[{"unit_price":5}],"rate":0.1}"#;
        assert_eq!(sent("POST", false, request), json);
        let request = "id: 'a' items { } notes { key: 'k' value: '1&b=+' } tag_names: ['x']";
        let form = "capture=false&items[0][unit_price]=0&notes[k]=1%26b%3D%2B&tagNames[0]=x";
        assert_eq!(sent("POST", true, request), format!("/v1/a:do {form}"));
        let query = "/v1/a:do?capture=false&tagNames=x&tagNames=y ";
        assert_eq!(sent("GET", false, "id: 'a' tag_names: ['x', 'y']"), query);
    }

    #[test]
    fn a_list_has_the_declared_spelling() {
        let get = |lists| CallDeclaration { verb: "GET", lists, ..Default::default() };
        let request = "id: 'a' tag_names: ['x', 'y']";
        assert!(sent_as(get(Lists::Brackets), request).ends_with("&tagNames[]=x&tagNames[]=y "));
        assert!(sent_as(get(Lists::Commas), request).ends_with("&tagNames=x%2Cy "));
        assert!(sent_as(get(Lists::Commas), "id: 'a' tag_names: ','").ends_with("cannot have one"));
        let patch = CallDeclaration { verb: "PATCH", body: "tag_names", ..Default::default() };
        assert_eq!(sent_as(patch, request), r#"/v1/a:do ["x","y"]"#);
    }

    #[test]
    fn the_headers_of_a_call_have_a_limit() {
        let call = CallDeclaration { verb: "GET", headers: &["A: {id}{id}"], ..Default::default() };
        let request = format!("id: '{}'", "a".repeat(5_000));
        assert_eq!(sent_as(call, &request), "its headers exceed 8192 bytes");
    }

    #[test]
    fn a_whole_number_in_a_struct_has_no_fraction() {
        for (name, text) in [
            ("Struct", r#"{"order":7}"#),
            ("Value", "7"),
            ("ListValue", "[7]"),
            ("Int64Value", "7"),
        ] {
            let kind =
                DescriptorPool::global().get_message_by_name(&format!("google.protobuf.{name}"));
            let message = DynamicMessage::deserialize(kind.unwrap(), text.parse::<Json>().unwrap());
            let json =
                CallDeclaration::default().json(&Value::Message(message.unwrap()), &[]).unwrap();
            assert_eq!(json.to_string(), text);
        }
    }

    #[test]
    fn a_value_that_would_be_misread_is_refused() {
        assert!(sent("POST", false, "").ends_with("cannot be \"\""));
        assert!(sent("POST", false, "id: '..'").ends_with("cannot be \"..\""));
        assert!(sent("POST", true, "id: 'a' notes { key: 'a][b' }").ends_with("have brackets"));
        assert_eq!(sent("POST", false, "id: 'a' rate: inf"), "`rate`: JSON has no number inf");
        assert!(sent("GET", false, &format!("id: '{:9000}'", 1)).ends_with("exceed 8192 bytes"));
    }
}
