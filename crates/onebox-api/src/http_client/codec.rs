//! Puts the fields of a request into the path, the query string and the body of a route.

use base64::prelude::{BASE64_URL_SAFE, Engine};
use onebox_contract::routes::{
    Binding, DIRECT_PREFIX, Segment, Template, field_path, has_text_form, nested_message,
};
use onebox_service::{MethodId, Route, Schema, Verb};
use onebox_spec::{Catalogue, catalogue};
use prost::Message;
use prost_reflect::{DynamicMessage, FieldDescriptor, ReflectMessage, Value};

use super::{HttpRequest, percent_encoded};

/// Common proxies refuse a longer URL. The generated clients have the same limit.
const URL_BYTES_MAX: usize = 8000;

/// Converts encoded messages to HTTP/JSON and back, according to the schema.
#[derive(Debug, Clone)]
pub struct Codec(pub(super) Catalogue);

impl Codec {
    pub fn new(schema: &'static Schema) -> Codec {
        Codec(Catalogue::new(schema))
    }

    /// Converts an encoded request to HTTP, with the first route whose path fits.
    ///
    /// # Errors
    /// Returns a description if the method has no route, or if the request fits no path.
    pub fn request(&self, method: MethodId, body: &[u8]) -> Result<HttpRequest, String> {
        let info = self.0.schema.info(method);
        if info.routes.is_empty() {
            let name = info.name;
            return Err(format!("method {name} has no HTTP route, so this command cannot call it"));
        }
        let message = catalogue::decode(self.0.request(method), body)?;
        let mut routes = info.routes.iter().enumerate();
        let found = routes.find_map(|(position, it)| Some((position, it, path_of(it, &message)?)));
        let Some((position, route, path)) = found else {
            let paths = Vec::from_iter(info.routes.iter().map(|route| route.path)).join(" or ");
            return Err(format!("the request of {} needs values that fit {paths}", info.name));
        };
        let service = self.0.schema.service;
        let binding = Binding::at(self.0.pool(), service, info.name, position);
        let (verb, path, body) = match (url_of(route, &binding, path, &message), binding.body_field)
        {
            (Some(url), _) if !route.body => (route.verb, url, Ok(Vec::new())),
            (Some(url), None) => (route.verb, url, serde_json::to_vec(&message)),
            (Some(url), Some(field)) => {
                let part =
                    serde_json::to_value(&message).map(|it| it[field.json_name()].to_string());
                (route.verb, url, part.map(String::into_bytes))
            }
            (None, _) => {
                let path = format!("{DIRECT_PREFIX}{service}/{}", info.name);
                (Verb::Post, path, serde_json::to_vec(&message))
            }
        };
        let body = body.map_err(|it| format!("a request of {} is not JSON: {it}", info.name))?;
        let method = verb.name().parse().expect("each verb is a method of HTTP");
        Ok(HttpRequest { method, path, body: body.into(), tenant: None, token: None })
    }

    /// Encodes a JSON response as protobuf.
    pub(super) fn response(&self, method: MethodId, json: &[u8]) -> Result<Vec<u8>, String> {
        let name = self.0.schema.info(method).name;
        let mut json = serde_json::Deserializer::from_slice(json);
        let message = DynamicMessage::deserialize(self.0.response(method), &mut json)
            .map_err(|error| format!("the response of {name} does not fit the schema: {error}"))?;
        Ok(message.encode_to_vec())
    }
}

/// Returns `None` if a value is missing, or does not match its pattern.
fn path_of(route: &Route, request: &DynamicMessage) -> Option<String> {
    let template = Template::parse(route.path).ok()?;
    let mut fixed = template.fixed_parts().into_iter();
    let mut path = fixed.next()?;
    for (variable, after) in template.variables.iter().zip(fixed) {
        let mut value = text_at(request, &field_path(&request.descriptor(), variable.field)?)?;
        let pattern = template.pattern(variable);
        if pattern != [Segment::One] {
            value = value.replace("%2F", "/");
        }
        Segment::match_all(pattern, &value).then_some(())?;
        path.extend([value, after]);
    }
    Some(path)
}

fn text_at(message: &DynamicMessage, path: &[FieldDescriptor]) -> Option<String> {
    let (field, rest) = path.split_first()?;
    let is_alternative = field.containing_oneof().is_some_and(|oneof| !oneof.is_synthetic());
    let value = (!is_alternative || message.has_field(field)).then(|| message.get_field(field))?;
    if rest.is_empty() { Some(text(&value)) } else { text_at(value.as_message()?, rest) }
}

/// Adds the query string. Returns `None` if the route cannot carry the request or the response.
fn url_of(
    route: &Route,
    binding: &Binding,
    path: String,
    request: &DynamicMessage,
) -> Option<String> {
    let mut query = Vec::new();
    if !route.body || binding.body_field.is_some() {
        let variables = Template::parse(route.path).ok()?.variables;
        let mut elsewhere = Vec::from_iter(variables.iter().map(|variable| variable.field));
        elsewhere.extend(binding.body_field.as_ref().map(FieldDescriptor::name));
        add_parameters(request, "", &elsewhere, &mut query)?;
    }
    let url = if query.is_empty() { path } else { format!("{path}?{}", query.join("&")) };
    (url.len() <= URL_BYTES_MAX && binding.response_field.is_none()).then_some(url)
}

fn add_parameters(
    message: &DynamicMessage,
    prefix: &str,
    elsewhere: &[&str],
    query: &mut Vec<String>,
) -> Option<()> {
    for (field, value) in message.fields() {
        let name = format!("{prefix}{}", field.name());
        if elsewhere.contains(&name.as_str()) {
            continue;
        }
        if has_text_form(&field) {
            let values = value.as_list().unwrap_or(std::slice::from_ref(value));
            query.extend(values.iter().map(|it| format!("{name}={}", text(it))));
        } else {
            // No parameter can state that a message is present and empty.
            let inner = nested_message(&field).and(value.as_message());
            let inner = inner.filter(|it| it.fields().next().is_some())?;
            add_parameters(inner, &format!("{name}."), elsewhere, query)?;
        }
    }
    Some(())
}

/// Formats a field for a URL.
fn text(value: &Value) -> String {
    let plain = match value {
        Value::String(text) => text.clone(),
        Value::Bool(value) => value.to_string(),
        Value::I32(value) | Value::EnumNumber(value) => value.to_string(),
        Value::I64(value) => value.to_string(),
        Value::U32(value) => value.to_string(),
        Value::U64(value) => value.to_string(),
        Value::F32(value) => value.to_string(),
        Value::F64(value) => value.to_string(),
        // A time, a duration, a mask or a wrapper is a single value in JSON.
        Value::Message(message) => match serde_json::to_value(message) {
            Ok(serde_json::Value::String(text)) => text,
            other => other.unwrap_or_default().to_string(),
        },
        Value::Bytes(bytes) => BASE64_URL_SAFE.encode(bytes),
        Value::List(_) | Value::Map(_) => String::new(),
    };
    percent_encoded(&plain)
}

#[cfg(test)]
mod tests {
    use prost_reflect::DescriptorPool;

    use super::*;

    #[test]
    fn a_time_can_be_in_a_url() {
        let timestamp = DescriptorPool::global()
            .get_message_by_name("google.protobuf.Timestamp")
            .expect("the pool has the well-known types");
        let mut time = DynamicMessage::new(timestamp);
        time.set_field_by_name("seconds", Value::I64(86_400));
        assert_eq!(text(&Value::Message(time)), "1970-01-02T00%3A00%3A00Z");
    }
}
