//! The binary form of a message, byte for byte as prost writes it.

use onebox::generic_server::KNOWN_FIELDS;
use prost::Message as _;
use prost::encoding::{
    DecodeContext, WireType, decode_key, decode_varint, encode_key, encode_varint, skip_field,
};

use super::shape::{Encoding, Field, Integer, Kind, Label, Shape};
use super::{Message, Value};
use crate::limits::NESTING_MAX;

type Decoded<T> = Result<T, Box<dyn std::error::Error>>;

impl Shape {
    pub(crate) fn encode(&self, message: &[Value]) -> Vec<u8> {
        let mut out = Vec::with_capacity(128);
        self.append(message, &mut out);
        out
    }

    fn append(&self, message: &[Value], out: &mut Vec<u8>) {
        for position in &self.wire_order {
            let (field, value) = (&self.fields[*position], super::at(message, *position));
            if !field.is_set(value) {
                continue;
            }
            if field.label == Label::PackedList {
                field.encode_tag(out);
                let start = begin_delimited(out);
                value.items().iter().for_each(|item| encode_item(&field.kind, item, out));
                end_delimited(start, out);
                continue;
            }
            for item in value.items() {
                field.encode_tag(out);
                encode_item(&field.kind, item, out);
            }
        }
    }

    /// Decodes a message, without its unknown fields.
    pub(crate) fn decode(&self, bytes: &[u8]) -> Result<Message, String> {
        let mut message = self.empty();
        let merged = self.merge(&mut message, bytes, 0);
        merged.map_err(|error| format!("the bytes are no {}: {error}", self.name))?;
        self.sort_maps(&mut message);
        Ok(message)
    }

    /// Returns true if a reader skips the field with this number.
    pub(super) fn is_ignored(&self, number: u32) -> bool {
        number != KNOWN_FIELDS && self.fields.iter().all(|it| it.number != number)
    }

    fn merge(&self, message: &mut [Value], mut bytes: &[u8], depth: usize) -> Decoded<()> {
        if depth > NESTING_MAX {
            return Err(format!("it has more than {NESTING_MAX} levels").into());
        }
        while !bytes.is_empty() {
            let (number, found) = decode_key(&mut bytes)?;
            let Some(position) = self.fields.iter().position(|it| it.number == number) else {
                if (number, found) == (KNOWN_FIELDS, WireType::LengthDelimited) {
                    self.check_known(delimited(&mut bytes)?)?;
                } else {
                    skip_field(found, number, &mut bytes, DecodeContext::default())?;
                }
                continue;
            };
            if let Some(rival) = self.rival(message, position) {
                message[rival] = Value::Absent;
            }
            merge_field(&self.fields[position], &mut message[position], found, &mut bytes, depth)?;
        }
        Ok(())
    }

    /// Fails if the result of an outside call was decoded without a field that code cannot miss.
    fn check_known(&self, mut numbers: &[u8]) -> Decoded<()> {
        let mut unknown = Vec::from_iter(self.fields.iter().filter(|it| !it.has_presence()));
        while !numbers.is_empty() {
            let known = decode_varint(&mut numbers)?;
            unknown.retain(|it| u64::from(it.number) != known);
        }
        let Some(Field { public_name, .. }) = unknown.first() else { return Ok(()) };
        Err(format!("the result is older than field {public_name}; make that field `optional`")
            .into())
    }

    fn sort_maps(&self, message: &mut [Value]) {
        for (field, value) in self.fields.iter().zip(message) {
            match (field.shape(), &mut *value) {
                (Some(shape), Value::Message(inner)) => shape.sort_maps(inner),
                (Some(shape), Value::List(items)) => {
                    for item in &mut *items {
                        if let Value::Message(inner) = item {
                            shape.sort_maps(inner);
                        }
                    }
                    if shape.is_map_entry {
                        *value = Value::map(std::mem::take(items));
                    }
                }
                _ => {}
            }
        }
    }
}

impl Field {
    #[inline]
    pub(super) fn wire_type(&self) -> WireType {
        match self.label {
            Label::PackedList => WireType::LengthDelimited,
            _ => wire_type(&self.kind),
        }
    }

    #[inline]
    pub(crate) fn encode_tag(&self, out: &mut Vec<u8>) {
        encode_key(self.number, self.wire_type(), out);
    }

    /// Decodes the [span](Shape::read) of a field that is no list.
    pub(crate) fn decode(&self, mut span: &[u8]) -> Decoded<Value> {
        if span.is_empty() {
            return Ok(Value::Absent);
        }
        decode_key(&mut span)?;
        decode_item(&self.kind, Value::Absent, &mut span, 0)
    }
}

/// Reserves a byte for the length of the content that follows. Returns the start of the content.
#[inline]
pub(crate) fn begin_delimited(out: &mut Vec<u8>) -> usize {
    out.push(0);
    out.len()
}

#[inline]
pub(crate) fn end_delimited(start: usize, out: &mut Vec<u8>) {
    match out.len() - start {
        length @ ..0x80 => out[start - 1] = length as u8,
        length => {
            let end = out.len();
            encode_varint(length as u64, out);
            let length_bytes = out.len() - end;
            out[start - 1] = out.remove(end);
            out[start..].rotate_right(length_bytes - 1);
        }
    }
}

#[inline]
pub(crate) fn encode_delimited(bytes: &[u8], out: &mut Vec<u8>) {
    encode_varint(bytes.len() as u64, out);
    out.extend_from_slice(bytes);
}

fn merge_field(
    field: &Field,
    value: &mut Value,
    found: WireType,
    bytes: &mut &[u8],
    depth: usize,
) -> Decoded<()> {
    let is_list = matches!(field.label, Label::List | Label::PackedList | Label::Map);
    match (found == wire_type(&field.kind), is_list) {
        (true, false) => *value = decode_item(&field.kind, std::mem::take(value), bytes, depth)?,
        (true, true) => value.push(decode_item(&field.kind, Value::Absent, bytes, depth)?),
        (false, true) if found == WireType::LengthDelimited => {
            let mut packed = delimited(bytes)?;
            while !packed.is_empty() {
                value.push(decode_item(&field.kind, Value::Absent, &mut packed, depth)?);
            }
        }
        (false, _) => return Err(format!("field {} has another type", field.public_name).into()),
    }
    Ok(())
}

#[inline]
pub(super) fn wire_type(kind: &Kind) -> WireType {
    match kind {
        Kind::Float | Kind::Integer(Integer { encoding: Encoding::Fixed, bits: 32, .. }) => {
            WireType::ThirtyTwoBit
        }
        Kind::Double | Kind::Integer(Integer { encoding: Encoding::Fixed, .. }) => {
            WireType::SixtyFourBit
        }
        Kind::Integer(_) | Kind::Bool | Kind::Enum(_) => WireType::Varint,
        Kind::Text
        | Kind::Bytes
        | Kind::Struct
        | Kind::Json
        | Kind::Time(_)
        | Kind::Duration(_)
        | Kind::Message(_) => WireType::LengthDelimited,
    }
}

pub(crate) fn encode_item(kind: &Kind, value: &Value, out: &mut Vec<u8>) {
    let number = value.integer();
    match kind {
        Kind::Text | Kind::Bytes | Kind::Struct | Kind::Json => {
            encode_delimited(value.bytes(), out)
        }
        Kind::Time(shape) | Kind::Duration(shape) | Kind::Message(shape) => {
            let start = begin_delimited(out);
            shape.append(value.fields(), out);
            end_delimited(start, out);
        }
        Kind::Float => out.extend((value.float() as f32).to_le_bytes()),
        Kind::Double => out.extend(value.float().to_le_bytes()),
        Kind::Integer(Integer { encoding: Encoding::Fixed, bits, .. }) => {
            out.extend(&number.to_le_bytes()[..*bits as usize / 8])
        }
        Kind::Integer(Integer { encoding: Encoding::Zigzag, .. }) => {
            encode_varint(((number << 1) ^ (number >> 127)) as u64, out)
        }
        Kind::Integer(_) | Kind::Bool | Kind::Enum(_) => encode_varint(number as u64, out),
    }
}

/// A message that occurs twice is merged with the `earlier` one.
fn decode_item(kind: &Kind, earlier: Value, bytes: &mut &[u8], depth: usize) -> Decoded<Value> {
    Ok(match kind {
        Kind::Integer(integer) => Value::Integer(decode_integer(*integer, bytes)?),
        Kind::Enum(_) => Value::Integer(decode_integer(Integer::I32, bytes)?),
        Kind::Bool => Value::Integer((decode_varint(bytes)? != 0).into()),
        Kind::Float => Value::Float(f32::from_le_bytes(take(bytes, 4)?.try_into()?).into()),
        Kind::Double => Value::Float(f64::from_le_bytes(take(bytes, 8)?.try_into()?)),
        Kind::Text => Value::Text(std::str::from_utf8(delimited(bytes)?)?.to_owned()),
        Kind::Bytes => Value::Bytes(delimited(bytes)?.to_vec()),
        Kind::Json => Value::Bytes(onebox::StructValue::decode(delimited(bytes)?)?.encode_to_vec()),
        Kind::Struct if earlier != Value::Absent => return Err("a Struct occurs twice".into()),
        Kind::Struct => Value::Bytes(onebox::Struct::decode(delimited(bytes)?)?.encode_to_vec()),
        Kind::Time(shape) | Kind::Duration(shape) | Kind::Message(shape) => {
            let mut message = if let Value::Message(it) = earlier { it } else { shape.empty() };
            shape.merge(&mut message, delimited(bytes)?, depth + 1)?;
            Value::Message(message)
        }
    })
}

#[inline]
pub(super) fn decode_integer(
    Integer { bits, is_signed, encoding }: Integer,
    bytes: &mut &[u8],
) -> Decoded<i128> {
    let raw = match (encoding, bits) {
        (Encoding::Fixed, 32) => u32::from_le_bytes(take(bytes, 4)?.try_into()?).into(),
        (Encoding::Fixed, _) => u64::from_le_bytes(take(bytes, 8)?.try_into()?),
        (Encoding::Varint | Encoding::Zigzag, _) => decode_varint(bytes)?,
    };
    let unsigned = i128::from(raw) & ((1 << bits) - 1);
    Ok(match encoding {
        Encoding::Zigzag => (unsigned >> 1) ^ -(unsigned & 1),
        Encoding::Varint | Encoding::Fixed if is_signed => unsigned << (128 - bits) >> (128 - bits),
        Encoding::Varint | Encoding::Fixed => unsigned,
    })
}

fn delimited<'b>(bytes: &mut &'b [u8]) -> Decoded<&'b [u8]> {
    let length = decode_varint(bytes)?.try_into()?;
    take(bytes, length)
}

fn take<'b>(bytes: &mut &'b [u8], length: usize) -> Decoded<&'b [u8]> {
    Ok(bytes.split_off(..length).ok_or("a field is longer than its message")?)
}
