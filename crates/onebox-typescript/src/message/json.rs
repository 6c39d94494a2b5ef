//! The JSON of a message, and the variables of a URL. The single values have the same parsers as in
//! generated Rust code.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use onebox::generic_server::{Scalar, bad_variable, parse_with};
use onebox::private::{Base64, Floats, MaskPaths, Number, VariableError};
use onebox::{BadRequest, Duration, Struct, StructValue, Timestamp};
use onebox_schema::model::well_known::Form;
use prost::Message as _;
use serde::de::{self, Deserialize, DeserializeSeed, Deserializer, Error, MapAccess, Visitor};
use serde::ser::{self, Serialize, SerializeMap, Serializer};

use super::shape::{EnumValue, Field, Integer, Kind, Label, NULL, Shape};
use super::spans::Item;
use super::{Message, Value};
use crate::limits::NESTING_MAX;

/// Below the limit of [`parse_with`] on nesting.
const FLAT_BRACKETS_MAX: usize = 32;

impl Shape {
    /// An empty body stands for an empty object.
    pub(crate) fn parse(
        &self,
        body: &[u8],
        variables: &[(&str, &str)],
    ) -> Result<Message, BadRequest> {
        let mut message = match self.parse_flat(body) {
            Some(message) => message,
            None if body.is_empty() => self.empty(),
            None => parse_with(self, body)?,
        };
        for (name, text) in variables {
            self.set_variable(&mut message, name, text)
                .map_err(|error| bad_variable(name, text, &error))?;
        }
        Ok(message)
    }

    /// Parses without tracking the path for an error. Declines a body that may be nested too deeply.
    fn parse_flat(&self, body: &[u8]) -> Option<Message> {
        let brackets = body.iter().filter(|byte| matches!(byte, b'{' | b'[')).count();
        let mut json = serde_json::Deserializer::from_slice(body);
        let message = (brackets <= FLAT_BRACKETS_MAX).then(|| self.deserialize(&mut json))?.ok()?;
        json.end().is_ok().then_some(message)
    }

    /// `has_numbers` is the option `json_numbers`.
    pub(crate) fn to_json(&self, bytes: &[u8], has_numbers: bool) -> Result<Vec<u8>, String> {
        let json = Json { part: Part::Object(self, bytes), has_numbers, depth: 0 };
        let mut out = Vec::with_capacity(64 + 3 * bytes.len());
        let Err(error) = serde_json::to_writer(&mut out, &json) else { return Ok(out) };
        self.decode(bytes)?;
        Err(format!("{} cannot be written as JSON: {error}", self.name))
    }

    fn named(&self, name: &str) -> Option<usize> {
        self.fields.iter().position(|field| field.json_name == name || field.public_name == name)
    }

    fn set_variable(
        &self,
        message: &mut [Value],
        name: &str,
        text: &str,
    ) -> Result<(), VariableError> {
        let position = self.named(name).ok_or(VariableError::Unknown)?;
        let (field, old) = (&self.fields[position], &mut message[position]);
        let new = from_text(&field.kind, text)?;
        match field.label {
            Label::Oneof(_) | Label::Map => return Err(VariableError::NotScalar),
            Label::List | Label::PackedList => old.push(new),
            _ if field.is_set(old) && *old != new => return Err(VariableError::Contradiction),
            Label::Plain | Label::Optional => *old = new,
        }
        Ok(())
    }
}

fn from_text(kind: &Kind, text: &str) -> Result<Value, VariableError> {
    fn integer<T: Scalar + Into<i128>>(text: &str) -> Result<Value, &'static str> {
        T::parse(text).map(|number| Value::Integer(number.into()))
    }
    let parsed = match kind {
        Kind::Integer(Integer { bits: 32, is_signed: true, .. }) => integer::<i32>(text),
        Kind::Integer(Integer { bits: 32, .. }) => integer::<u32>(text),
        Kind::Integer(Integer { is_signed: true, .. }) => integer::<i64>(text),
        Kind::Integer(_) => integer::<u64>(text),
        Kind::Bool => integer::<bool>(text),
        Kind::Enum(values) => enum_value(values, Some(text), text.parse().ok())
            .ok_or("the name or number of a value of the enum"),
        Kind::Float => f32::parse(text).map(|number| Value::Float(number.into())),
        Kind::Double => f64::parse(text).map(Value::Float),
        Kind::Text => Ok(Value::Text(text.to_owned())),
        Kind::Bytes => Scalar::parse(text).map(Value::Bytes),
        Kind::Time(_) => {
            Scalar::parse(text).map(|Timestamp { seconds, nanos }| Value::time(seconds, nanos))
        }
        Kind::Duration(_) => {
            Scalar::parse(text).map(|Duration { seconds, nanos }| Value::time(seconds, nanos))
        }
        Kind::Struct | Kind::Json | Kind::Message(_) => return Err(VariableError::NotScalar),
    };
    parsed.map_err(VariableError::Wanted)
}

fn enum_value(values: &[EnumValue], name: Option<&str>, number: Option<i64>) -> Option<Value> {
    let is_meant =
        |it: &&EnumValue| Some(&it.public_name[..]) == name || Some(it.number as i64) == number;
    values.iter().find(is_meant).map(|value| Value::Integer(value.number))
}

fn one_of<'n>(names: impl Iterator<Item = &'n String>) -> String {
    match Vec::from_iter(names.map(|name| format!("`{name}`"))).join(", ") {
        list if list.is_empty() => "there are no fields".to_owned(),
        list => format!("expected one of {list}"),
    }
}

impl<'de> DeserializeSeed<'de> for &Shape {
    type Value = Message;

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<Message, D::Error> {
        json.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for &Shape {
    type Value = Message;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "struct {}", self.public_full_name)
    }

    fn visit_map<M: MapAccess<'de>>(self, mut map: M) -> Result<Message, M::Error> {
        let mut message = self.empty();
        while let Some(position) = map.next_key_seed(FieldName(self))? {
            let field = &self.fields[position];
            let value = map.next_value_seed(field)?;
            let has_rival = value != Value::Absent && self.rival(&message, position).is_some();
            if has_rival || std::mem::replace(&mut message[position], value) != Value::Absent {
                return Err(Error::custom(format!("duplicate field `{}`", field.json_name)));
            }
        }
        Ok(message)
    }
}

struct FieldName<'s>(&'s Shape);

impl<'de> DeserializeSeed<'de> for FieldName<'_> {
    type Value = usize;

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<usize, D::Error> {
        json.deserialize_str(self)
    }
}

impl Visitor<'_> for FieldName<'_> {
    type Value = usize;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string")
    }

    fn visit_str<E: Error>(self, name: &str) -> Result<usize, E> {
        let known = self.0.fields.iter().map(|it| &it.json_name);
        self.0
            .named(name)
            .ok_or_else(|| Error::custom(format!("unknown field `{name}`, {}", one_of(known))))
    }
}

impl<'de> DeserializeSeed<'de> for &Field {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<Value, D::Error> {
        json.deserialize_option(self)
    }
}

impl<'de> Visitor<'de> for &Field {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.label == Label::Map { "a map" } else { "a sequence" })
    }

    fn visit_none<E>(self) -> Result<Value, E> {
        let is_value = matches!(self.kind, Kind::Json) && self.has_presence();
        Ok(if is_value { Value::Bytes(NULL.into()) } else { Value::Absent })
    }

    fn visit_some<D: Deserializer<'de>>(self, json: D) -> Result<Value, D::Error> {
        match self.label {
            Label::Plain | Label::Optional | Label::Oneof(_) => (&self.kind).deserialize(json),
            Label::List | Label::PackedList => json.deserialize_seq(self),
            Label::Map => json.deserialize_map(self),
        }
    }

    fn visit_seq<S: de::SeqAccess<'de>>(self, mut list: S) -> Result<Value, S::Error> {
        let items = std::iter::from_fn(|| list.next_element_seed(&self.kind).transpose());
        items.collect::<Result<_, _>>().map(Value::List)
    }

    fn visit_map<M: MapAccess<'de>>(self, mut map: M) -> Result<Value, M::Error> {
        let (parts, mut entries) = (&self.shape().expect("a map has entries").fields, Vec::new());
        while let Some((key, value)) = map.next_entry_seed(&parts[0].kind, &parts[1].kind)? {
            entries.push(Value::Message(vec![key, value]));
        }
        let (count, map) = (entries.len(), Value::map(entries));
        if map.items().len() < count {
            Err(Error::custom("the map has a key twice"))
        } else {
            Ok(map)
        }
    }
}

impl<'de> DeserializeSeed<'de> for &Kind {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<Value, D::Error> {
        Ok(match self {
            Kind::Integer(integer) => Value::Integer(match (integer.bits, integer.is_signed) {
                (32, true) => Number::<i32>::deserialize(json)?.0.into(),
                (32, false) => Number::<u32>::deserialize(json)?.0.into(),
                (_, true) => Number::<i64>::deserialize(json)?.0.into(),
                (_, false) => Number::<u64>::deserialize(json)?.0.into(),
            }),
            Kind::Bool => Value::Integer(bool::deserialize(json)?.into()),
            Kind::Enum(values) => {
                let (given, names) = (
                    serde_json::Value::deserialize(json)?,
                    values.iter().map(|it| &it.public_name),
                );
                enum_value(values, given.as_str(), given.as_i64())
                    .ok_or_else(|| Error::custom(format!("unknown variant, {}", one_of(names))))?
            }
            Kind::Float => Value::Float(Number::<f32>::deserialize(json)?.0.into()),
            Kind::Double => Value::Float(Number::deserialize(json)?.0),
            Kind::Text => Value::Text(String::deserialize(json)?),
            Kind::Bytes => Value::Bytes(Base64::deserialize(json)?.0),
            Kind::Struct => Value::Bytes(Struct::deserialize(json)?.encode_to_vec()),
            Kind::Time(_) => {
                Timestamp::deserialize(json).map(|it| Value::time(it.seconds, it.nanos))?
            }
            Kind::Duration(_) => {
                Duration::deserialize(json).map(|it| Value::time(it.seconds, it.nanos))?
            }
            Kind::Json => Value::Bytes(StructValue::deserialize(json)?.encode_to_vec()),
            Kind::Message(shape) => match shape.form {
                Form::OnlyField => Value::Message(vec![shape.fields[0].visit_some(json)?]),
                Form::FieldMask => Value::mask(MaskPaths::deserialize(json)?),
                Form::Object | Form::BuiltIn => Value::Message((&**shape).deserialize(json)?),
            },
        })
    }
}

#[derive(Clone, Copy)]
struct Json<'j> {
    part: Part<'j>,
    has_numbers: bool,
    depth: usize,
}

#[derive(Clone, Copy)]
enum Part<'j> {
    Object(&'j Shape, &'j [u8]),
    /// A field with its span.
    Field(&'j Field, &'j [u8]),
    Item(&'j Kind, Item<'j>),
}

impl Serialize for Json<'_> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        match self.part {
            Part::Object(..) if self.depth > NESTING_MAX => Err(ser::Error::custom("too deep")),
            Part::Object(shape @ Shape { form: Form::FieldMask, .. }, bytes) => {
                Value::Message(valid(shape.decode(bytes))?).mask_paths().serialize(out)
            }
            Part::Object(shape, bytes) => {
                valid(shape.read(bytes, |spans| self.object(shape, spans, out)))?
            }
            Part::Field(field @ Field { label: Label::Map, .. }, span) => {
                self.map(field, span, out)
            }
            Part::Field(field @ Field { label: Label::List | Label::PackedList, .. }, span) => {
                out.collect_seq(field.items(span).map(|it| self.of(Part::Item(&field.kind, it))))
            }
            Part::Field(field, span) => self.item(&field.kind, field.item(span), out),
            Part::Item(kind, item) => self.item(kind, item, out),
        }
    }
}

impl Json<'_> {
    fn of<'p>(&self, part: Part<'p>) -> Json<'p> {
        Json { part, has_numbers: self.has_numbers, depth: self.depth }
    }

    fn object<S: Serializer>(
        &self,
        shape: &Shape,
        spans: &[&[u8]],
        out: S,
    ) -> Result<S::Ok, S::Error> {
        if shape.form == Form::OnlyField {
            return self.of(Part::Field(&shape.fields[0], spans[0])).serialize(out);
        }
        let shown = shape.fields.iter().zip(spans);
        let shown = shown.filter(|(field, span)| !field.has_presence() || !span.is_empty());
        let is_oneof = |it: &(&Field, _)| matches!(it.0.label, Label::Oneof(_));
        let mut map = out.serialize_map(None)?;
        for (field, span) in shown.clone().filter(|it| !is_oneof(it)) {
            map.serialize_entry(&field.json_name, &self.of(Part::Field(field, span)))?;
        }
        for (field, span) in shown.filter(is_oneof) {
            map.serialize_entry(&field.json_name, &self.of(Part::Field(field, span)))?;
        }
        map.end()
    }

    fn map<S: Serializer>(&self, field: &Field, span: &[u8], out: S) -> Result<S::Ok, S::Error> {
        let (entry, mut map) =
            (field.shape().expect("a map has entries"), out.serialize_map(None)?);
        let inner = Json { depth: self.depth + 1, ..*self };
        for Item(bytes) in field.items(span) {
            valid(entry.read(bytes, |spans| {
                let [key, value] = [0, 1].map(|at| Part::Field(&entry.fields[at], spans[at]));
                map.serialize_entry(&inner.of(key), &inner.of(value))
            }))??;
        }
        map.end()
    }

    fn item<S: Serializer>(&self, kind: &Kind, item: Item<'_>, out: S) -> Result<S::Ok, S::Error> {
        match kind {
            Kind::Integer(it @ Integer { bits: 64, .. }) if !self.has_numbers => {
                out.collect_str(&item.integer(*it))
            }
            Kind::Integer(it) if it.is_signed => out.serialize_i64(item.integer(*it) as i64),
            Kind::Integer(it) => out.serialize_u64(item.integer(*it) as u64),
            Kind::Enum(all) => match item.integer(Integer::I32) {
                number if let Some(it) = all.iter().find(|it| it.number == number) => {
                    out.serialize_str(&it.public_name)
                }
                number => out.serialize_i64(number as i64),
            },
            Kind::Bool => out.serialize_bool(item.is_true()),
            Kind::Float => Floats(&(item.float() as f32)).serialize(out),
            Kind::Double => Floats(&item.float()).serialize(out),
            Kind::Text => out.serialize_str(valid(str::from_utf8(item.0))?),
            Kind::Bytes => out.serialize_str(&STANDARD.encode(item.0)),
            Kind::Struct => valid(Struct::decode(item.0))?.serialize(out),
            Kind::Json => valid(StructValue::decode(item.0))?.serialize(out),
            Kind::Time(_) => valid(Timestamp::decode(item.0))?.serialize(out),
            Kind::Duration(_) => valid(Duration::decode(item.0))?.serialize(out),
            Kind::Message(shape) => {
                Json { depth: self.depth + 1, ..self.of(Part::Object(shape, item.0)) }
                    .serialize(out)
            }
        }
    }
}

fn valid<T, E: ser::Error>(decoded: Result<T, impl fmt::Display>) -> Result<T, E> {
    decoded.map_err(E::custom)
}
