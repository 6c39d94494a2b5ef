//! Builds the JSON of a whole request from a body like `body: "book"`, and from the variables of a
//! URL that set nested fields. Also selects the `response_body`.
//!
//! Invariant: the values of the body keep their text, and repeated keys stay. The parser of the
//! service therefore refuses the same mistakes as in any other request.

use std::collections::BTreeMap;
use std::fmt;

use onebox_contract::routes::{Binding, field_path, has_text_form, unwrapped};
use onebox_service::{BadRequest, MethodInfo, Timestamp};
use prost_reflect::{DescriptorPool, FieldDescriptor, Kind, MessageDescriptor};
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::Value;
use serde_json::value::RawValue;

/// The name and the text of a variable of the path, or of a query parameter.
pub(crate) type Variable<'v> = (&'v str, &'v str);

/// The places of the fields in one route.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Transcoding {
    request: MessageDescriptor,
    binding: Binding,
}

/// The values that a URL has for a field, and for the fields within it.
#[derive(Default)]
struct Given<'v> {
    texts: Vec<Variable<'v>>,
    fields: BTreeMap<u32, (FieldDescriptor, Given<'v>)>,
}

impl Transcoding {
    /// Returns `None` if the route at this position of the method's routes never needs one.
    pub(crate) fn of(
        pool: &DescriptorPool,
        service: &str,
        method: &MethodInfo,
        position: usize,
    ) -> Option<Transcoding> {
        let request = pool.get_message_by_name(method.request)?;
        let binding = Binding::at(pool, service, method.name, position);
        let has_variables = !method.routes[position].body || binding.path.contains('{');
        let is_needed = binding.body_field.is_some()
            || binding.response_field.is_some()
            || (has_variables && !request.fields().all(|field| is_plain(&field)));
        is_needed.then_some(Transcoding { request, binding })
    }

    pub(crate) fn body_field(&self) -> Option<&FieldDescriptor> {
        self.binding.body_field.as_ref()
    }

    /// Returns the JSON of the request, unless that is the body. Removes the variables that the
    /// JSON contains. The service sets or refuses the others.
    pub(crate) fn request(
        &self,
        body: &[u8],
        variables: &mut Vec<Variable<'_>>,
    ) -> Result<Option<String>, BadRequest> {
        let mut given = Given::default();
        variables.retain(|&variable| {
            let name = variable.0;
            let top = self.request.get_field_by_name(name);
            if top.is_some_and(|field| is_plain(&field)) {
                return true;
            }
            let path = field_path(&self.request, name).filter(|path| !is_plain(&path[0]));
            path.map(|path| given.add(path, variable)).is_none()
        });
        if given.fields.is_empty() && self.body_field().is_none() {
            return Ok(None);
        }
        // Without this step, a body could end its field and continue with other fields.
        let body = (!body.is_empty()).then(|| serde_json::from_slice::<&RawValue>(body));
        let body = body.transpose().map_err(|error| bad("", error))?.map(RawValue::get);
        let whole = self
            .body_field()
            .zip(body)
            .map(|(field, body)| format!("{{{}:{body}}}", Value::from(field.json_name())));
        given.object("", whole.as_deref().or(body)).map(Some)
    }

    /// Returns the part of a JSON response that the route sends.
    pub(crate) fn response(&self, json: Vec<u8>) -> Vec<u8> {
        let Some(field) = &self.binding.response_field else { return json };
        let members: BTreeMap<String, &RawValue> =
            serde_json::from_slice(&json).unwrap_or_default();
        members.get(field.json_name()).map_or("null", |value| value.get()).into()
    }
}

/// Returns true if `Service::request_from_json` can set this field of a request from a text.
fn is_plain(field: &FieldDescriptor) -> bool {
    let is_time = |it: &MessageDescriptor| {
        matches!(it.full_name(), "google.protobuf.Timestamp" | "google.protobuf.Duration")
    };
    field.kind().as_message().is_none_or(is_time)
        && field.containing_oneof().is_none_or(|oneof| oneof.is_synthetic())
}

impl<'v> Given<'v> {
    fn add(&mut self, path: Vec<FieldDescriptor>, variable: Variable<'v>) {
        let mut place = self;
        for field in path {
            place = &mut place.fields.entry(field.number()).or_insert((field, Given::default())).1;
        }
        place.texts.push(variable);
    }

    /// Adds the values to the object that the body has in the field `name`.
    fn object(mut self, name: &str, sent: Option<&str>) -> Result<String, BadRequest> {
        let sent =
            serde_json::Deserializer::from_str(sent.unwrap_or("{}")).deserialize_map(Members);
        let mut members = Vec::new();
        for (key, value) in sent.map_err(|_| bad(name, "expected a JSON object"))? {
            let mut fields = self.fields.values().map(|(field, _)| field);
            let found = fields.find(|it| key == it.name() || key == it.json_name());
            let number = found.map(FieldDescriptor::number);
            let value = match number.and_then(|number| self.fields.remove(&number)) {
                Some((field, given)) => {
                    given.value(&field, Some(value.get()).filter(|it| *it != "null"))?
                }
                None => value.get().to_owned(),
            };
            members.push(format!("{}:{value}", Value::from(key)));
        }
        for (field, given) in self.fields.into_values() {
            let value = given.value(&field, None)?;
            members.push(format!("{}:{value}", Value::from(field.json_name())));
        }
        Ok(format!("{{{}}}", members.join(",")))
    }

    fn value(self, field: &FieldDescriptor, sent: Option<&str>) -> Result<String, BadRequest> {
        let Some(&(name, text)) = self.texts.first() else {
            return self.object(field.json_name(), sent);
        };
        if !has_text_form(field) {
            let problem = "a map or a message cannot be given in the URL; name a field of the \
                           message after a dot, or send it in a JSON body";
            return Err(bad(name, problem));
        }
        let kind = unwrapped(field.kind());
        let mut values = Vec::from_iter(self.texts.iter().map(|it| json_of(&kind, it.1)));
        if field.is_list() {
            return Ok(Value::from(values).to_string());
        }
        if kind.as_message().is_some_and(|it| it.name() == "FieldMask") {
            values = vec![Vec::from_iter(values.iter().filter_map(Value::as_str)).join(",").into()];
        }
        let value = &values[0];
        if values.iter().any(|it| it != value)
            || sent.is_some_and(|it| contradicts(field, it, value))
        {
            let problem = format!(
                "the URL sets `{text}`, but the field has another value elsewhere in the request; \
                 set it once"
            );
            return Err(bad(name, problem));
        }
        Ok(value.to_string())
    }
}

/// Converts the text of a URL. JSON accepts all numbers in quotes. An invalid text stays a string,
/// which the parser then refuses with the name of its field.
fn json_of(kind: &Kind, text: &str) -> Value {
    let converted = match kind {
        Kind::Bool => text.to_ascii_lowercase().parse::<bool>().ok().map(Value::from),
        Kind::Enum(values) => {
            text.parse().ok().and_then(|it| values.get_value(it)).map(|it| it.name().into())
        }
        // In a query string, `+` stands for a space.
        Kind::Bytes => Some(text.replace([' ', '-'], "+").replace('_', "/").into()),
        Kind::Message(message) if message.name() == "Timestamp" => {
            Timestamp::read_time_or_date(text).ok().and_then(|it| serde_json::to_value(it).ok())
        }
        _ => None,
    };
    converted.unwrap_or_else(|| text.into())
}

/// Returns true if the body has a value other than that of the URL and the default.
fn contradicts(field: &FieldDescriptor, sent: &str, value: &Value) -> bool {
    let kind = unwrapped(field.kind());
    let text = serde_json::from_str::<String>(sent).unwrap_or_else(|_| sent.to_owned());
    let default = match kind {
        Kind::String | Kind::Bytes | Kind::Message(_) => "",
        Kind::Bool => "false",
        _ => "0",
    };
    let sent = json_of(&kind, &text);
    sent != *value && sent != json_of(&kind, default)
}

fn bad(field: &str, problem: impl fmt::Display) -> BadRequest {
    BadRequest { problem: problem.to_string(), field: field.to_owned(), at: None }
}

/// Reads the members of an object in their order.
pub(super) struct Members;

impl<'j> Visitor<'j> for Members {
    type Value = Vec<(String, &'j RawValue)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<M: MapAccess<'j>>(self, mut map: M) -> Result<Self::Value, M::Error> {
        std::iter::from_fn(|| map.next_entry().transpose()).collect()
    }
}
