//! Converts messages to the objects of a script, and back.
//!
//! Invariant: no value is rounded, wrapped or converted to another type, except to a `float`. A
//! value that does not fit its field stops the script. Runtime 1 lacks the checks behind `is_exact`.

use onebox::{Struct, StructValue, Timestamp};
use onebox_quickjs::{Kind as JsKind, Stopped, Value as Js};
use onebox_schema::model::well_known::Form;
use onebox_service::person::person_of;
use prost::Message as _;

use super::operation::{Entry, of_property};
use super::program::Globals;
use super::session::Session;
use crate::limits::{MESSAGE_MEMORY_BYTES_MAX, NESTING_MAX};
use crate::message::shape::{Field, Integer, Kind, Label, Shape};
use crate::message::{Message, Value, at};

const NANOS_PER_SECOND: i128 = 1_000_000_000;
/// `Number.MAX_SAFE_INTEGER`.
const SAFE_INTEGER_MAX: f64 = 9_007_199_254_740_991.0;
/// A `float` holds each integer up to this one.
const FLOAT_INTEGER_MAX: f32 = 16_777_216.0;

impl Session {
    pub(crate) fn number(&self, number: usize) -> Js<'_> {
        self.machine().number(number as f64)
    }

    pub(crate) fn decode(&self, shape: &Shape, bytes: &[u8]) -> Result<Js<'_>, Stopped> {
        self.to_script(shape, &shape.decode(bytes).or_else(|error| self.fail(error))?)
    }

    pub(super) fn to_script(&self, shape: &Shape, message: &[Value]) -> Result<Js<'_>, Stopped> {
        let machine = self.machine();
        let (object, other_schema) = (machine.object()?, self.other_schema.get());
        for (position, field) in shape.fields.iter().enumerate() {
            // A schema without personal fields has no place for the value.
            if other_schema.is_some() && field.is_personal && !self.shows_handles.get() {
                continue;
            }
            let value = at(message, position);
            let is_handle =
                field.is_personal && field.label != Label::Map && self.shows_handles.get();
            let item = |value| match self.item_to_script(&field.kind, value)? {
                // A test of truth in a library then has the same result as without the mark.
                stored if is_handle && !Value::bytes(value).is_empty() => {
                    let owner = person_of(Value::bytes(value)).unwrap_or_default();
                    self.helper(Entry::ToHandle, [&stored, &machine.string(&owner)?])
                }
                converted => Ok(converted),
            };
            let converted = match field.label {
                Label::Optional | Label::Oneof(_) if matches!(value, Value::Absent) => {
                    if !field.is_inherited && other_schema.is_none() {
                        self.absent_fields.insert(field);
                        continue;
                    }
                    machine.undefined()
                }
                Label::Plain | Label::Optional | Label::Oneof(_) => item(value)?,
                Label::List | Label::PackedList => machine.array(value.items().iter().map(item))?,
                Label::Map => {
                    self.helper(Entry::ToMap, [&machine.array(value.items().iter().map(item))?])?
                }
            };
            if shape.form == Form::OnlyField {
                return Ok(converted);
            }
            match other_schema.map(|schema| &schema.shapes.properties[field.property]) {
                None => object.set(of_property(field.property), converted)?,
                Some(name) => drop(
                    self.helper(Entry::SetField, [&object, &machine.string(name)?, &converted])?,
                ),
            }
        }
        Ok(object)
    }

    fn item_to_script(&self, kind: &Kind, value: &Value) -> Result<Js<'_>, Stopped> {
        let machine = self.machine();
        match kind {
            Kind::Integer(Integer { bits: 64, .. }) => machine.bigint(value.integer()),
            Kind::Enum(all)
                if let Some(it) = all.iter().find(|it| it.number == value.integer()) =>
            {
                machine.string(&it.name)
            }
            Kind::Integer(_) | Kind::Enum(_) => Ok(machine.number(value.integer() as i64 as f64)),
            Kind::Bool => Ok(machine.boolean(value.integer() != 0)),
            Kind::Float | Kind::Double => Ok(machine.number(value.float())),
            Kind::Text => machine.string(value.text()),
            Kind::Bytes => machine.bytes(value.bytes()),
            Kind::Struct => {
                let object = Struct::decode(value.bytes()).expect("the message was decoded");
                let json = serde_json::to_string(&object).expect("a Struct is JSON");
                self.helper(Entry::FromJson, [&machine.string(&json)?])
            }
            Kind::Json => {
                let value = StructValue::decode(value.bytes()).expect("the message was decoded");
                let json = serde_json::to_string(&value).expect("a Value is JSON");
                self.helper(Entry::FromJson, [&machine.string(&json)?])
            }
            Kind::Time(_) | Kind::Duration(_) => {
                let Timestamp { seconds, nanos } = value.timestamp();
                machine.bigint(i128::from(seconds) * NANOS_PER_SECOND + i128::from(nanos))
            }
            Kind::Message(shape) => self.to_script(shape, value.fields()),
        }
    }

    pub(crate) fn encode<'m>(&'m self, shape: &Shape, object: &Js<'m>) -> Result<Vec<u8>, Stopped> {
        Ok(shape.encode(&self.message(shape, object)?))
    }

    /// `undefined` stands for an empty message.
    pub(super) fn message<'m>(
        &'m self,
        shape: &Shape,
        object: &Js<'m>,
    ) -> Result<Message, Stopped> {
        match object.kind() {
            JsKind::Absent => Ok(shape.empty()),
            _ => self.read(&shape.name, |reading| reading.message(shape, object)),
        }
    }

    /// Reads a single value. `name` names it in an error.
    pub(super) fn item<'m>(
        &'m self,
        name: &str,
        kind: &Kind,
        value: &Js<'m>,
    ) -> Result<Value, Stopped> {
        self.read(name, |reading| reading.item(kind, value))
    }

    /// Returns true if an object has a value for a field, even if it is the default.
    pub(super) fn sets<'m>(&'m self, object: &Js<'m>, field: &Field) -> Result<bool, Stopped> {
        Ok(Reading { session: self, depth: 0, bytes: 0 }.property(object, field)?.is_some())
    }

    pub(crate) fn text<'m>(&'m self, value: &Js<'m>) -> Result<String, Stopped> {
        self.read("an argument", |_| text(value))
    }

    pub(super) fn unsigned<'m>(&'m self, value: &Js<'m>) -> Result<u64, Stopped> {
        self.read("an argument", |_| integer(Integer::U64, value)).map(|number| number as u64)
    }

    pub(super) fn time<'m>(&'m self, value: &Js<'m>) -> Result<Timestamp, Stopped> {
        self.read("the time", |_| time(value)).map(|it| it.timestamp())
    }

    pub(super) fn duration<'m>(&'m self, value: &Js<'m>) -> Result<onebox::Duration, Stopped> {
        self.read("the duration", |_| duration(value)).map(|it| it.duration())
    }

    fn read<'m, T>(
        &'m self,
        name: &str,
        read: impl FnOnce(&mut Reading<'m>) -> Read<T>,
    ) -> Result<T, Stopped> {
        let result = read(&mut Reading { session: self, depth: 0, bytes: 0 });
        result.or_else(|Misfit { path, problem }| self.fail(format!("{name}{path} {problem}")))
    }
}

/// The conversion of one message from a script.
struct Reading<'m> {
    session: &'m Session,
    depth: usize,
    bytes: usize,
}

#[derive(Default)]
struct Misfit {
    path: String,
    problem: String,
}

type Read<T> = Result<T, Misfit>;

/// The engine keeps the first failure, so this one needs no text.
impl From<Stopped> for Misfit {
    fn from(Stopped: Stopped) -> Misfit {
        Misfit::default()
    }
}

impl<'m> Reading<'m> {
    fn message(&mut self, shape: &Shape, object: &Js<'m>) -> Read<Message> {
        match object.kind() {
            _ if shape.form == Form::OnlyField => {
                let only = &shape.fields[0];
                let value = Some(self.field(only, object)?).filter(|value| only.is_set(value));
                return Ok(vec![value.unwrap_or_default()]);
            }
            JsKind::Object if self.depth >= NESTING_MAX => {
                return misfit(format!("has more than {NESTING_MAX} levels"));
            }
            JsKind::Object => self.depth += 1,
            _ => return wrong_type("an object", object),
        }
        self.bytes += shape.fields.len() * size_of::<Value>();
        let (mut message, names) = (shape.empty(), &self.session.schema.shapes.properties);
        for (&other, &own) in shape.other_names.get().into_iter().flatten() {
            if object.get(of_property(other))?.kind() != JsKind::Absent {
                return misfit(format!(
                    "has the field {0} as {1} since a rename; set {1}, and remove {0} or make it \
                     undefined",
                    names[other], names[own]
                ));
            }
        }
        let mut found = 0;
        for (position, field) in shape.fields.iter().enumerate() {
            let Some(value) = self.property(object, field)? else { continue };
            found += 1;
            let name = &names[field.property];
            if let Some(rival) = shape.rival(&message, position) {
                return misfit(format!(
                    "has both {} and {name}; set only one",
                    names[shape.fields[rival].property]
                ));
            }
            let value = self.field(field, &value).map_err(|it| it.inside(&format!(".{name}")))?;
            // `apply` must see the event as the log stores it, which drops the sign of -0.
            if field.is_set(&value) {
                message[position] = value;
            }
        }
        if found < shape.fields.len() && (found == 0 || shape.is_map_entry) && self.is_exact() {
            self.check_omissions(shape, object)?;
        }
        self.depth -= 1;
        Ok(message)
    }

    fn is_exact(&self) -> bool {
        self.session.program.globals == Globals::Present
    }

    /// A `Map`, a `Date` or a decimal would become an empty message, and `undefined` in a map 0.
    fn check_omissions(&self, shape: &Shape, object: &Js<'m>) -> Read<()> {
        if shape.is_map_entry {
            return misfit("lacks its key or its value; delete the entry".to_owned());
        }
        match self.session.helper(Entry::ClassOf, [object])? {
            class if class.kind() == JsKind::Absent => Ok(()),
            class => misfit(format!(
                "is an instance of {}, which has no field of {}",
                text(&class)?,
                shape.name
            )),
        }
    }

    fn map(&self, entries: Vec<Value>) -> Read<Value> {
        let count = entries.len();
        let map = Value::map(entries);
        if map.items().len() < count && self.is_exact() {
            return misfit("has a key twice, as a number and as a bigint".to_owned());
        }
        Ok(map)
    }

    fn json(&self, value: &Js<'m>) -> Read<String> {
        match self.session.helper(Entry::ToJson, [value])? {
            problem if problem.kind() == JsKind::Array => misfit(format!(
                "{}, which JSON cannot hold; convert it to a plain object, an array or a text",
                text(&problem.item(0)?)?
            )),
            json => text(&json),
        }
    }

    /// Returns `None` if the object does not set the field.
    #[inline]
    fn property(&self, object: &Js<'m>, field: &Field) -> Result<Option<Js<'m>>, Stopped> {
        let mut value = object.get(of_property(field.property))?;
        if field.is_inherited {
            value = self.session.helper(Entry::ToData, [&value])?;
        }
        let is_set = match value.kind() {
            JsKind::Absent if matches!(field.kind, Kind::Json) && field.has_presence() => {
                self.session.helper(Entry::IsNull, [&value])?.kind() == JsKind::Boolean(true)
            }
            kind => kind != JsKind::Absent,
        };
        Ok(is_set.then_some(value))
    }

    fn field(&mut self, field: &Field, value: &Js<'m>) -> Read<Value> {
        match field.label {
            Label::Plain | Label::Optional | Label::Oneof(_) => self.item_of(field, value),
            Label::List | Label::PackedList if value.kind() != JsKind::Array => {
                wrong_type("an array", value)
            }
            Label::List | Label::PackedList => self.items(field, value).map(Value::List),
            Label::Map => match self.session.helper(Entry::FromMap, [value])? {
                entries if entries.kind() == JsKind::Array => {
                    self.items(field, &entries).and_then(|it| self.map(it))
                }
                _ => wrong_type("a Map", value),
            },
        }
    }

    fn items(&mut self, field: &Field, array: &Js<'m>) -> Read<Vec<Value>> {
        array
            .items()?
            .enumerate()
            .map(|(position, item)| {
                self.item_of(field, &item?).map_err(|it| it.inside(&format!("[{position}]")))
            })
            .collect()
    }

    /// Like [`Reading::item`]. A personal field also accepts a handle.
    #[inline]
    fn item_of(&mut self, field: &Field, value: &Js<'m>) -> Read<Value> {
        if field.is_personal
            && field.label != Label::Map
            && let Some(stored) = self.session.content_of_handle(value)?
        {
            return self.item(&field.kind, &stored);
        }
        self.item(&field.kind, value)
    }

    fn item(&mut self, kind: &Kind, value: &Js<'m>) -> Read<Value> {
        let read = match (kind, value.kind()) {
            (Kind::Text | Kind::Bytes, JsKind::Object)
                if self.session.content_of_handle(value)?.is_some() =>
            {
                let remedy = "mark the field `personal`, or use the value in a feature";
                return misfit(format!("is the handle of a personal value; {remedy}"));
            }
            (Kind::Integer(declared), _) => Value::Integer(integer(*declared, value)?),
            (Kind::Bool, JsKind::Boolean(is_true)) => Value::Integer(is_true.into()),
            (Kind::Bool, _) => return wrong_type("a boolean", value),
            (Kind::Enum(_), JsKind::Number(_)) => Value::Integer(integer(Integer::I32, value)?),
            (Kind::Enum(values), _) => match text(value)? {
                name if let Some(it) = values.iter().find(|it| it.name == name) => {
                    Value::Integer(it.number)
                }
                name => return misfit(format!("is {name:?}, which is no value of its enum")),
            },
            // Processors differ in the bits of a computed NaN.
            (Kind::Float | Kind::Double, JsKind::Number(number)) if number.is_nan() => {
                Value::Float(f64::NAN)
            }
            (Kind::Float, JsKind::Number(number)) if self.is_exact() && !fits_float(number) => {
                return misfit(format!(
                    "is {number:?}, which a float cannot hold; use a double, or call Math.fround()"
                ));
            }
            (Kind::Float, JsKind::Number(number)) => Value::Float((number as f32).into()),
            (Kind::Double, JsKind::Number(number)) => Value::Float(number),
            (Kind::Float | Kind::Double, _) => return wrong_type("a number", value),
            (Kind::Text, _) => Value::Text(text(value)?),
            (Kind::Bytes, JsKind::Uint8Array) => Value::Bytes(value.to_bytes()?),
            (Kind::Bytes, _) => return wrong_type("a Uint8Array", value),
            (Kind::Struct, _) => {
                let object = serde_json::from_str::<Struct>(&self.json(value)?);
                Value::Bytes(
                    object
                        .or_else(|error| misfit(format!("is no Struct: {error}")))?
                        .encode_to_vec(),
                )
            }
            (Kind::Json, _) => {
                let json = self.json(value)?;
                let value = serde_json::from_str::<StructValue>(&json)
                    .or_else(|error| misfit(format!("is no Value: {error}")))?;
                Value::Bytes(value.encode_to_vec())
            }
            (Kind::Time(_), _) => time(value)?,
            (Kind::Duration(_), _) => duration(value)?,
            (Kind::Message(shape), _) => Value::Message(self.message(shape, value)?),
        };
        self.bytes += size_of::<Value>() + read.bytes().len();
        if self.bytes > MESSAGE_MEMORY_BYTES_MAX {
            return misfit(format!(
                "makes the message larger than {MESSAGE_MEMORY_BYTES_MAX} bytes"
            ));
        }
        Ok(read)
    }
}

fn integer(declared: Integer, value: &Js<'_>) -> Read<i128> {
    let number = match value.kind() {
        JsKind::BigInt => value.to_integer()?,
        JsKind::Number(number)
            if number.abs() <= SAFE_INTEGER_MAX && number as i64 as f64 == number =>
        {
            Some((number as i64).into())
        }
        JsKind::Number(number) => return misfit(format!("is {number}, which is no exact integer")),
        _ => return wrong_type(if declared.bits == 64 { "a bigint" } else { "a number" }, value),
    };
    match (number, declared.range()) {
        (Some(number), range) if range.contains(&number) => Ok(number),
        (_, range) => {
            misfit(format!("is outside of the range from {} to {}", range.start(), range.end()))
        }
    }
}

/// Even 0.1 needs rounding, so a fraction may lose digits. An integer must stay, or print the same.
fn fits_float(number: f64) -> bool {
    let narrow = number as f32;
    f64::from(narrow) == number
        || (narrow.is_normal()
            && (narrow.abs() < FLOAT_INTEGER_MAX || narrow.to_string().parse() == Ok(number)))
}

fn text(value: &Js<'_>) -> Read<String> {
    if value.kind() != JsKind::String {
        return wrong_type("a string", value);
    }
    value
        .to_text()?
        .map_or_else(|| misfit("contains half of a character; call toWellFormed()".to_owned()), Ok)
}

fn time(value: &Js<'_>) -> Read<Value> {
    let nanos = nanoseconds(value)?;
    Ok(Value::time(
        nanos.div_euclid(NANOS_PER_SECOND) as i64,
        nanos.rem_euclid(NANOS_PER_SECOND) as i32,
    ))
}

fn duration(value: &Js<'_>) -> Read<Value> {
    let nanos = nanoseconds(value)?;
    Ok(Value::time((nanos / NANOS_PER_SECOND) as i64, (nanos % NANOS_PER_SECOND) as i32))
}

/// A plain number would probably be milliseconds.
fn nanoseconds(value: &Js<'_>) -> Read<i128> {
    if value.kind() != JsKind::BigInt {
        return wrong_type("a bigint of nanoseconds, as from now(), time() or seconds()", value);
    }
    let nanos =
        value.to_integer()?.filter(|it| i64::try_from(it.div_euclid(NANOS_PER_SECOND)).is_ok());
    nanos.map_or_else(|| misfit("is outside of the range of times".to_owned()), Ok)
}

fn wrong_type<T>(expected: &str, value: &Js<'_>) -> Read<T> {
    let found = match value.kind() {
        JsKind::Absent => "undefined",
        JsKind::Boolean(_) => "a boolean",
        JsKind::Number(_) => "a number",
        JsKind::BigInt => "a bigint",
        JsKind::String => "a string",
        JsKind::Array => "an array",
        JsKind::Uint8Array => "a Uint8Array",
        JsKind::Promise => "a promise",
        JsKind::Object => "an object",
        JsKind::Symbol => "a symbol",
    };
    misfit(format!("is {found}, but must be {expected}"))
}

fn misfit<T>(problem: String) -> Read<T> {
    Err(Misfit { path: String::new(), problem })
}

impl Misfit {
    fn inside(self, outer: &str) -> Misfit {
        Misfit { path: format!("{outer}{}", self.path), ..self }
    }
}
