//! Reads the columns of a row from the wire format of protobuf. Only messages allocate.
//!
//! Invariant: each value has the form of its [`Type`].

use onebox_service::money::Money;
use prost::Message;
use prost::encoding::{WireType, decode_key, decode_varint};
use prost_reflect::prost_types::{Duration, Timestamp};
use prost_reflect::{DynamicMessage, Kind};

use crate::columns::{Cell, Column, is_valid, write_sortable};
use crate::types::Type;
use crate::value::Value;
use crate::values::{decimal, times};

/// A column, with the properties that its descriptor would have to look up for each row.
pub(super) struct Field {
    pub(super) column: Column,
    number: u32,
    pub(super) kind: Kind,
    /// The type of the field, or of the items of its list.
    pub(super) item: Type,
    pub(super) is_nullable: bool,
    pub(super) is_list: bool,
}

impl Field {
    pub(super) fn new(column: Column) -> Field {
        let (number, kind) = (column.field.number(), column.field.kind());
        let is_nullable = column.field.supports_presence() && !column.is_key;
        let (item, is_list) = (Type::of_kind(&kind), column.field.is_list());
        Field { column, number, kind, item, is_nullable, is_list }
    }
}

#[derive(Message)]
struct Date {
    #[prost(int32, tag = "1")]
    year: i32,
    #[prost(int32, tag = "2")]
    month: i32,
    #[prost(int32, tag = "3")]
    day: i32,
}

/// A field in a row: a number, or the place of its bytes.
#[derive(Clone, Copy, Default)]
struct Slot {
    bits: u64,
    start: usize,
    end: usize,
}

pub(super) struct RowDecoder<'d> {
    /// Ascending by number.
    fields: &'d [Field],
    slots: Vec<Option<Slot>>,
    text: String,
    bytes: Vec<u8>,
}

impl<'d> RowDecoder<'d> {
    pub(super) fn new(fields: &'d [Field]) -> RowDecoder<'d> {
        RowDecoder {
            fields,
            slots: vec![None; fields.len()],
            text: String::new(),
            bytes: Vec::new(),
        }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.text.capacity() + self.bytes.capacity()
    }

    /// Finds the fields of a row. The other methods then take the same row. All return `None` if
    /// the row is invalid.
    pub(super) fn load(&mut self, row: &[u8]) -> Option<()> {
        self.slots.fill(None);
        let mut rest = row;
        while !rest.is_empty() {
            let (number, wire_type) = decode_key(&mut rest).ok()?;
            let (bits, length) = match wire_type {
                WireType::Varint => (decode_varint(&mut rest).ok()?, 0),
                WireType::SixtyFourBit => (u64::from_le_bytes(*rest.first_chunk()?), 8),
                WireType::ThirtyTwoBit => (u32::from_le_bytes(*rest.first_chunk()?).into(), 4),
                WireType::LengthDelimited => (0, decode_varint(&mut rest).ok()? as usize),
                WireType::StartGroup | WireType::EndGroup => return None,
            };
            let start = row.len() - rest.len();
            rest = rest.get(length..)?;
            if let Ok(column) = self.fields.binary_search_by_key(&number, |field| field.number) {
                self.slots[column] = Some(Slot { bits, start, end: start + length });
            }
        }
        Some(())
    }

    pub(super) fn time(&self, row: &[u8], column: usize) -> Option<Timestamp> {
        let Slot { start, end, .. } = self.slots[column].unwrap_or_default();
        Timestamp::decode(&row[start..end]).ok()
    }

    pub(super) fn value<'v>(&'v mut self, row: &'v [u8], column: usize) -> Option<Value<'v>> {
        let (field, slot) = (&self.fields[column], self.slots[column]);
        let Slot { bits, start, end } = slot.unwrap_or_default();
        Some(match &field.kind {
            _ if slot.is_none() && field.is_nullable => Value::Null,
            _ if field.is_list => self.reflect(row, field)?,
            Kind::Bool => Value::Integer((bits != 0).into()),
            Kind::Int32 | Kind::Sfixed32 | Kind::Enum(_) => Value::Integer((bits as i32).into()),
            Kind::Uint32 | Kind::Fixed32 => Value::Integer((bits as u32).into()),
            Kind::Int64 | Kind::Sfixed64 => Value::Integer(bits as i64),
            Kind::Sint32 | Kind::Sint64 => {
                Value::Integer((bits >> 1) as i64 ^ -((bits & 1) as i64))
            }
            Kind::Uint64 | Kind::Fixed64 => Value::unsigned(bits.into()),
            Kind::Float => Value::Real(f32::from_bits(bits as u32).into()),
            Kind::Double => Value::Real(f64::from_bits(bits)),
            Kind::String => Value::Text(&row[start..end]),
            Kind::Bytes => Value::Blob(&row[start..end]),
            Kind::Message(_) => self.message(row, &row[start..end], field)?,
        })
    }

    fn message<'v>(&'v mut self, row: &[u8], bytes: &'v [u8], field: &Field) -> Option<Value<'v>> {
        self.text = match field.item {
            Type::Time => {
                let Some(time) = Timestamp::decode(bytes).ok().filter(is_valid) else {
                    return self.reflect(row, field);
                };
                return Some(Value::Text(write_sortable(time, &mut self.text).as_bytes()));
            }
            Type::Decimal => match bytes {
                // The only field, with a length below 128.
                [0x0a, length, digits @ ..]
                    if usize::from(*length) == digits.len() && decimal::is_plain(digits) =>
                {
                    return Some(Value::Text(digits));
                }
                _ => match &String::decode(bytes).ok()?[..] {
                    "" => "0".to_owned(),
                    digits => decimal::write(&decimal::read(digits)?).ok()?,
                },
            },
            Type::Duration => {
                let Duration { seconds, nanos } = Duration::decode(bytes).ok()?;
                decimal::of_nanos(seconds.into(), nanos.into())
            }
            Type::Money => {
                let Money { currency_code: currency, units, nanos } = Money::decode(bytes).ok()?;
                format!("{} {currency}", decimal::of_nanos(units.into(), nanos.into()))
            }
            Type::Date => {
                let Date { year, month, day } = Date::decode(bytes).ok()?;
                times::join_date([year, month, day])
            }
            _ => return self.reflect(row, field),
        };
        Some(Value::Text(self.text.as_bytes()))
    }

    /// Decodes the whole row, for JSON, a wrapper or an invalid time.
    #[cold]
    fn reflect(&mut self, row: &[u8], Field { column, .. }: &Field) -> Option<Value<'_>> {
        let row = DynamicMessage::decode(column.field.parent_message().clone(), row).ok()?;
        self.text = match column.cell(&row) {
            Cell::Json(json) => json.to_string(),
            Cell::Text(text) => text,
            Cell::Bool(flag) => return Some(Value::Integer(flag.into())),
            Cell::Integer(number) => return Some(Value::Integer(number)),
            Cell::Unsigned(number) => return Some(Value::unsigned(number.into())),
            Cell::Real(number) => return Some(Value::Real(number)),
            Cell::Bytes(bytes) => {
                self.bytes = bytes;
                return Some(Value::Blob(&self.bytes));
            }
            Cell::Null | Cell::Time(_) => return Some(Value::Null),
        };
        Some(Value::Text(self.text.as_bytes()))
    }
}
