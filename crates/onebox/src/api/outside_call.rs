//! Converts the request of an outside call to a path and a body.
//!
//! Providers do not expect proto3 JSON. Fields keep the names of the schema, and integers are
//! numbers. Invariant: the value of a field never changes the structure of the path or the form.

use std::sync::LazyLock;

use onebox_service::outside_call::{EndpointRequest, HttpCall};
use onebox_service::{Schema, Struct};
use prost_reflect::{DescriptorPool, DynamicMessage, MapKey, ReflectMessage, Value};
use serde_json::{Map, Value as Json};

/// The descriptors of a schema, which its first call decodes.
pub type CallDescriptors = LazyLock<DescriptorPool>;

/// Decodes the descriptors of a generated schema.
#[must_use]
pub fn descriptors_of(schema: &Schema) -> DescriptorPool {
    DescriptorPool::decode(schema.descriptors).expect("the build has encoded the descriptors")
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
        let fields = self.object(request, &|name| self.path.contains(&format!("{{{name}}}")))?;
        let (content_type, body) = match self.verb {
            "GET" | "DELETE" => {
                let query = form(&fields, self.is_form)?;
                path.extend([if query.is_empty() { "" } else { "?" }, &query]);
                ("", String::new())
            }
            _ if self.is_form => ("application/x-www-form-urlencoded", form(&fields, true)?),
            _ => ("application/json", Json::Object(fields).to_string()),
        };
        if path.len() > CALL_PATH_BYTES_MAX {
            return Err(format!("its path and query exceed {CALL_PATH_BYTES_MAX} bytes"));
        }
        Ok(HttpCall {
            verb: self.verb.to_owned(),
            path,
            content_type: content_type.to_owned(),
            body,
            returns: self.returns.to_owned(),
            refusals: self.refusals.to_vec(),
            deadline_seconds: self.deadline_seconds,
        })
    }

    fn filled_path(&self, request: &DynamicMessage) -> Result<String, String> {
        let fill = |piece: &str| {
            let Some((name, rest)) = piece.split_once('}') else { return Ok(piece.to_owned()) };
            let value = request.get_field_by_name(name).expect("the build has checked the path");
            match &text(&self.json(&value)?)[..] {
                dots @ ("" | "." | "..") => {
                    Err(format!("`{name}` is a part of the path, and cannot be {dots:?}"))
                }
                value => Ok(escaped(value) + rest),
            }
        };
        self.path.split('{').map(fill).collect()
    }

    fn object(
        &self,
        message: &DynamicMessage,
        skips: &dyn Fn(&str) -> bool,
    ) -> Result<Map<String, Json>, String> {
        let mut object = Map::new();
        for field in message.descriptor().fields().filter(|field| !skips(field.name())) {
            let value = message.get_field(&field);
            // A provider's default can differ from 0 and false: `capture` is true if it is absent.
            let can_be_absent = field.supports_presence()
                || matches!(*value, Value::String(_) | Value::List(_) | Value::Map(_));
            if message.has_field(&field) || !can_be_absent {
                let is_renamed = self.with_json_name.contains(&field.full_name());
                let name = if is_renamed { field.json_name() } else { field.name() };
                let value = self.json(&value).map_err(|error| format!("`{name}`: {error}"))?;
                object.insert(name.to_owned(), value);
            }
        }
        Ok(object)
    }

    fn json(&self, value: &Value) -> Result<Json, String> {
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
            // prost-reflect would write the number 7 as 7.0.
            Value::Message(it) if it.descriptor().full_name() == "google.protobuf.Struct" => {
                let fields: Struct = it.transcode_to().map_err(|error| error.to_string())?;
                serde_json::to_value(fields).map_err(|error| error.to_string())?
            }
            Value::Message(it) if it.descriptor().package_name() == "google.protobuf" => {
                serde_json::to_value(it).map_err(|error| error.to_string())?
            }
            Value::Message(it) => self.object(it, &|_| false)?.into(),
            Value::List(all) => all.iter().map(|it| self.json(it)).collect::<Result<_, _>>()?,
            Value::Map(all) => {
                let mut all = Vec::from_iter(all);
                all.sort_by_key(|(key, _)| *key);
                let entry = |(key, value): (&MapKey, &Value)| {
                    Ok((text(&self.json(&key.clone().into())?), self.json(value)?))
                };
                Json::Object(all.into_iter().map(entry).collect::<Result<_, String>>()?)
            }
            Value::Bytes(_) | Value::EnumNumber(_) => unreachable!("the build rejects this type"),
        })
    }
}

/// Bytes of the path and the query of an outside call.
const CALL_PATH_BYTES_MAX: usize = 8 * 1024;

/// Writes nested values as `a[b]=1`. A list is `a[0]=1&a[1]=2` with indexes, or else `a=1&a=2`.
fn form(fields: &Map<String, Json>, has_indexes: bool) -> Result<String, String> {
    let mut pending = Vec::from_iter(fields.iter().map(|(name, value)| (name.clone(), value)));
    let mut pairs = Vec::new();
    while let Some((name, value)) = pending.pop() {
        match value {
            Json::Object(all)
                if all.keys().any(|key| key.is_empty() || key.contains(['[', ']'])) =>
            {
                return Err(format!(
                    "in a form, a key of `{name}` cannot be empty or have brackets"
                ));
            }
            Json::Object(all) => {
                pending.extend(all.iter().map(|(key, it)| (format!("{name}[{key}]"), it)))
            }
            Json::Array(all) => pending.extend(all.iter().enumerate().map(|(index, it)| {
                (
                    if has_indexes || it.is_object() {
                        format!("{name}[{index}]")
                    } else {
                        name.clone()
                    },
                    it,
                )
            })),
            value => pairs.push(format!("{}={}", escaped(&name), escaped(&text(value)))),
        }
    }
    pairs.reverse();
    Ok(pairs.join("&"))
}

fn text(value: &Json) -> String {
    match value {
        Json::String(text) => text.clone(),
        Json::Null => String::new(),
        other => other.to_string(),
    }
}

/// Escapes a text for a path or a form. A path would keep the `+` that stands for a space.
fn escaped(text: &str) -> String {
    String::from_iter(form_urlencoded::byte_serialize(text.as_bytes())).replace('+', "%20")
}

#[cfg(test)]
mod tests {
    use super::*;

    const PROTO: &str = "syntax = \"proto3\"; message Item { uint64 unit_price = 1; } message Q { \
        string id = 1; bool capture = 2; repeated Item items = 3; map<string, string> notes = 4; \
        optional float rate = 5; repeated string tag_names = 6; }";

    fn sent(verb: &'static str, is_form: bool, request: &str) -> String {
        let (file, mut pool) =
            (protox::file::File::from_source("q.proto", PROTO), DescriptorPool::new());
        pool.add_file_descriptor_proto(file.unwrap().file_descriptor_proto().clone()).unwrap();
        let request =
            DynamicMessage::parse_text_format(pool.get_message_by_name("Q").unwrap(), request);
        let (path, with_json_name) = ("/v1/{id}:do", &["Q.tag_names"]);
        let call = CallDeclaration { verb, path, is_form, with_json_name, ..Default::default() };
        let sent = call.http_call(&request.unwrap()).map(|it| format!("{} {}", it.path, it.body));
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
    fn a_whole_number_in_a_struct_has_no_fraction() {
        let kind = DescriptorPool::global().get_message_by_name("google.protobuf.Struct").unwrap();
        let fields = DynamicMessage::deserialize(kind, serde_json::json!({ "order": 7 })).unwrap();
        let json = CallDeclaration::default().json(&Value::Message(fields)).unwrap();
        assert_eq!(json.to_string(), r#"{"order":7}"#);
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
