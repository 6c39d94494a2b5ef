//! Encodes the objects of a script as messages.
//!
//! Invariant: no value is rounded, wrapped or converted to another type, except to a `float`. A
//! value that does not fit its field stops the script. So does a stored message with both a surplus
//! property and a missing field, because the value is then probably under another name.

use std::ops::Range;

use onebox::{Struct, StructValue, Timestamp};
use onebox_quickjs::{Kind as JsKind, Stopped, Value as Js};
use onebox_schema::model::well_known::Form;
use prost::Message as _;
use prost::encoding::encode_varint;
use smallvec::{SmallVec, smallvec};

use super::operation::{Entry, of_property};
use super::session::Session;
use crate::limits::{MESSAGE_MEMORY_BYTES_MAX, NESTING_MAX};
use crate::message::shape::{Encoding, Field, Integer, Kind, Label, Shape};
use crate::message::spans::INLINE_FIELDS;
use crate::message::wire::{begin_delimited, encode_delimited, encode_item, end_delimited};
use crate::message::{Message, Value};

pub(super) const NANOS_PER_SECOND: i128 = 1_000_000_000;
/// `Number.MAX_SAFE_INTEGER`.
const SAFE_INTEGER_MAX: f64 = 9_007_199_254_740_991.0;
/// A `float` holds each integer up to this one.
const FLOAT_INTEGER_MAX: f32 = 16_777_216.0;

type Places = SmallVec<[Range<usize>; INLINE_FIELDS]>;

/// An encoded message.
pub(super) struct Encoded {
    pub(super) bytes: Vec<u8>,
    places: Places,
}

impl Encoded {
    /// Returns the [span](Shape::read) of the field at a position.
    pub(super) fn span(&self, position: usize) -> &[u8] {
        &self.bytes[self.places[position].clone()]
    }
}

impl Session {
    pub(crate) fn number(&self, number: usize) -> Js<'_> {
        self.machine().number(number as f64)
    }

    /// `undefined` stands for an empty message.
    pub(crate) fn encode<'m>(&'m self, shape: &Shape, object: &Js<'m>) -> Result<Vec<u8>, Stopped> {
        match object.kind() {
            JsKind::Absent => Ok(Vec::new()),
            _ => self.encode_fields(shape, object, None).map(|it| it.bytes),
        }
    }

    /// Encodes an object. With `only`, reads no other fields than those at these positions.
    pub(super) fn encode_fields<'m>(
        &'m self,
        shape: &Shape,
        object: &Js<'m>,
        only: Option<&[usize]>,
    ) -> Result<Encoded, Stopped> {
        self.read(&shape.name, |reading| {
            reading.out = self.spare_message.take();
            reading.out.clear();
            reading.out.reserve(512);
            let mut places = smallvec![0..0; shape.fields.len()];
            reading.message(shape, object, only, &mut places)?;
            Ok(Encoded { bytes: std::mem::take(&mut reading.out), places })
        })
    }

    pub(super) fn message<'m>(
        &'m self,
        shape: &Shape,
        object: &Js<'m>,
    ) -> Result<Message, Stopped> {
        shape.decode(&self.encode(shape, object)?).or_else(|problem| self.fail(problem))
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
        Ok(Reading::new(self).property(object, field)?.is_some())
    }

    pub(crate) fn text<'m>(&'m self, value: &Js<'m>) -> Result<String, Stopped> {
        self.read("an argument", |_| text(value))
    }

    /// Like [`Session::text`], without a copy.
    pub(super) fn with_text<'m, T>(
        &'m self,
        value: &Js<'m>,
        read: impl FnOnce(&str) -> T,
    ) -> Result<T, Stopped> {
        self.read("an argument", |_| with_text(value, read))
    }

    #[inline]
    pub(super) fn unsigned<'m>(&'m self, value: &Js<'m>) -> Result<u64, Stopped> {
        if let Some(number) = natural(value) {
            return Ok(number);
        }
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
        let result = read(&mut Reading::new(self));
        result.or_else(|Misfit(it)| self.fail(format!("{name}{} {}", it.0, it.1)))
    }
}

/// The conversion of one message from a script.
struct Reading<'m> {
    session: &'m Session,
    out: Vec<u8>,
    depth: usize,
    bytes: usize,
}

/// The path and the problem. The box keeps the results of each field small.
#[derive(Default)]
struct Misfit(Box<(String, String)>);

type Read<T> = Result<T, Misfit>;

/// The engine keeps the first failure, so this one needs no text.
impl From<Stopped> for Misfit {
    fn from(Stopped: Stopped) -> Misfit {
        Misfit::default()
    }
}

impl<'m> Reading<'m> {
    fn new(session: &'m Session) -> Reading<'m> {
        Reading { session, out: Vec::new(), depth: 0, bytes: 0 }
    }

    /// Appends a message, and notes the place of each field that it contains.
    fn message(
        &mut self,
        shape: &Shape,
        object: &Js<'m>,
        only: Option<&[usize]>,
        places: &mut [Range<usize>],
    ) -> Read<()> {
        match object.kind() {
            _ if shape.form == Form::OnlyField => return self.field(&shape.fields[0], object),
            JsKind::Object if self.depth >= NESTING_MAX => {
                return misfit(format!("has more than {NESTING_MAX} levels"));
            }
            JsKind::Object => self.depth += 1,
            _ => return wrong_type("an object", object),
        }
        self.bytes += shape.fields.len() * size_of::<Value>();
        self.check_other_names(shape, object)?;
        let (start, names) = (self.out.len(), &self.session.schema.shapes.properties);
        let mut found = 0;
        for (position, field) in shape.fields.iter().enumerate() {
            if only.is_some_and(|only| !only.contains(&position)) {
                continue;
            }
            let Some(value) = self.property(object, field)? else {
                continue;
            };
            found += 1;
            let (name, before) = (&names[field.property], self.out.len());
            if let Some(rival) = shape.rivals(position).find(|at| !places[*at].is_empty()) {
                return misfit(format!(
                    "has both {} and {name}; set only one",
                    names[shape.fields[rival].property]
                ));
            }
            self.field(field, &value).map_err(|it| it.inside(&format!(".{name}")))?;
            places[position] = before..self.out.len();
        }
        if found < shape.fields.len() && (found == 0 || shape.is_map_entry) {
            self.check_omissions(shape, object)?;
        }
        // The type check covers all other code, and a row has its own rules for its fields.
        if found < shape.fields.len() && self.depth > 1 && self.session.converts_row.get() {
            self.check_names(shape, object)?;
        }
        if !shape.wire_order.is_sorted() {
            self.sort_fields(shape, start, places);
        }
        self.depth -= 1;
        Ok(())
    }

    /// Fails for an object with a surplus property and a missing field.
    fn check_names(&self, shape: &Shape, object: &Js<'m>) -> Read<()> {
        if object.find_names(|| shape.fields.iter().map(|it| of_property(it.property)), |_| {}) {
            return Ok(());
        }
        let names = &self.session.schema.shapes.properties;
        let mut missing = Vec::new();
        for field in &shape.fields {
            if !object.has(of_property(field.property))? {
                missing.push(names[field.property].as_str());
            }
        }
        if missing.is_empty() {
            return Ok(());
        }
        let keys = self.session.helper(Entry::DataKeysOf, [object])?;
        for key in keys.items()? {
            let key = text(&key?)?;
            if shape.fields.iter().all(|it| names[it.property] != key) {
                return misfit(format!(
                    "has the property {key}, which is no field, and lacks {}; set each missing \
                     field, or omit the surplus property",
                    missing.join(", ")
                ));
            }
        }
        Ok(())
    }

    fn check_other_names(&self, shape: &Shape, object: &Js<'m>) -> Read<()> {
        let names = &self.session.schema.shapes.properties;
        for (&other, &own) in shape.other_names.get().into_iter().flatten() {
            if object.get(of_property(other))?.kind() != JsKind::Absent {
                return misfit(format!(
                    "has the field {0} as {1} since a rename; set {1}, and remove {0} or make it \
                     undefined",
                    names[other], names[own]
                ));
            }
        }
        Ok(())
    }

    /// The properties are read in the order of their declaration, which a getter can observe.
    fn sort_fields(&mut self, shape: &Shape, start: usize, places: &mut [Range<usize>]) {
        let declared = self.out.split_off(start);
        for &position in &shape.wire_order {
            let (place, before) = (&mut places[position], self.out.len());
            if place.start < place.end {
                self.out.extend_from_slice(&declared[place.start - start..place.end - start]);
                *place = before..self.out.len();
            }
        }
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
    #[inline(always)]
    fn property(&self, object: &Js<'m>, field: &Field) -> Result<Option<Js<'m>>, Stopped> {
        let mut value = object.get(of_property(field.property))?;
        if field.is_inherited {
            value = self.session.helper(Entry::ToData, [&value])?;
        }
        let is_set = match value.kind() {
            // A `Value` has the plain label only in the entry of a map.
            JsKind::Absent
                if matches!(field.kind, Kind::Json)
                    && (field.has_presence() || field.label == Label::Plain) =>
            {
                self.session.helper(Entry::IsNull, [&value])?.kind() == JsKind::Boolean(true)
            }
            kind => kind != JsKind::Absent,
        };
        Ok(is_set.then_some(value))
    }

    /// Appends a field, unless it has the default and no presence.
    #[inline]
    fn field(&mut self, field: &Field, value: &Js<'m>) -> Read<()> {
        let start = self.out.len();
        let is_set = match field.label {
            Label::Plain | Label::Optional | Label::Oneof(_) => {
                field.encode_tag(&mut self.out);
                self.append_item(field, value)? || field.has_presence()
            }
            Label::List | Label::PackedList if value.kind() != JsKind::Array => {
                return wrong_type("an array", value);
            }
            Label::List => self.append_items(field, value)? > 0,
            Label::PackedList => {
                field.encode_tag(&mut self.out);
                let content = begin_delimited(&mut self.out);
                let count = self.append_items(field, value)?;
                end_delimited(content, &mut self.out);
                count > 0
            }
            Label::Map => return self.append_map(field, value),
        };
        if !is_set {
            self.out.truncate(start);
        }
        Ok(())
    }

    /// Returns the number of the items.
    fn append_items(&mut self, field: &Field, array: &Js<'m>) -> Read<usize> {
        let items = array.items()?;
        let count = items.len();
        for (position, item) in items.enumerate() {
            if field.label != Label::PackedList {
                field.encode_tag(&mut self.out);
            }
            self.append_item(field, &item?).map_err(|it| it.inside(&format!("[{position}]")))?;
        }
        Ok(count)
    }

    fn append_map(&mut self, field: &Field, map: &Js<'m>) -> Read<()> {
        let (start, entries) = (self.out.len(), self.session.helper(Entry::FromMap, [map])?);
        if entries.kind() != JsKind::Array {
            return wrong_type("a Map", map);
        }
        let count = self.append_items(field, &entries)?;
        let unsorted = self.out.split_off(start);
        if field.append_sorted(&unsorted, &mut self.out) < count {
            return misfit("has a key twice, as a number and as a bigint".to_owned());
        }
        Ok(())
    }

    /// Returns false for the default. A personal field also accepts a handle.
    #[inline]
    fn append_item(&mut self, field: &Field, value: &Js<'m>) -> Read<bool> {
        let stored = match field.is_personal && field.label != Label::Map {
            true => self.session.content_of_handle(value)?,
            false => None,
        };
        let value = stored.as_ref().unwrap_or(value);
        match &field.kind {
            Kind::Text if value.kind() == JsKind::String => {
                let length = with_text(value, |text| {
                    encode_delimited(text.as_bytes(), &mut self.out);
                    text.len()
                })?;
                self.count(length).map(|()| length > 0)
            }
            Kind::Integer(Integer { encoding: Encoding::Varint, .. })
                if let Some(number) = natural(value) =>
            {
                encode_varint(number, &mut self.out);
                self.count(0).map(|()| number > 0)
            }
            Kind::Message(shape) => {
                let content = begin_delimited(&mut self.out);
                let mut places: Places = smallvec![0..0; shape.fields.len()];
                self.message(shape, value, None, &mut places)?;
                let is_set = self.out.len() > content;
                end_delimited(content, &mut self.out);
                self.count(0).map(|()| is_set)
            }
            kind => {
                let item = self.item(kind, value)?;
                encode_item(kind, &item, &mut self.out);
                // `apply` must see the event as the log stores it, which drops the sign of -0.
                Ok(field.is_set(&item))
            }
        }
    }

    /// Counts the memory of a value with this content.
    #[inline]
    fn count(&mut self, content_bytes: usize) -> Read<()> {
        self.bytes += size_of::<Value>() + content_bytes;
        if self.bytes > MESSAGE_MEMORY_BYTES_MAX {
            return misfit(format!(
                "makes the message larger than {MESSAGE_MEMORY_BYTES_MAX} bytes"
            ));
        }
        Ok(())
    }

    /// Reads a value that is no message of the service.
    #[inline]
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
            (Kind::Float, JsKind::Number(number)) if !fits_float(number) => {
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
            (Kind::Message(shape), _) => unreachable!("{} is a message", shape.name),
        };
        self.count(read.bytes().len()).map(|()| read)
    }
}

/// Returns a number that each type of integer can hold.
#[inline]
pub(super) fn natural(value: &Js<'_>) -> Option<u64> {
    value.as_small_integer()?.try_into().ok()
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
    with_text(value, str::to_owned)
}

#[inline]
fn with_text<T>(value: &Js<'_>, read: impl FnOnce(&str) -> T) -> Read<T> {
    if value.kind() != JsKind::String {
        return wrong_type("a string", value);
    }
    value
        .with_text(read)?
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
    Err(Misfit(Box::new((String::new(), problem))))
}

impl Misfit {
    fn inside(mut self, outer: &str) -> Misfit {
        self.0.0.insert_str(0, outer);
        self
    }
}
