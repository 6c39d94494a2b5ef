//! Reads the columns of a row from the wire format of protobuf. Only messages allocate.
//!
//! Invariant: each value equals the cell that [`crate::columns`] returns for the mirror.

use std::fmt::Write;

use prost::Message;
use prost::encoding::{WireType, decode_key, decode_varint};
use prost_reflect::prost_types::Timestamp;
use prost_reflect::{DynamicMessage, Kind};

use crate::columns::{Cell, Column, ColumnType, is_valid, write_sortable};
use crate::value::Value;

/// A column, with the properties that its descriptor would have to look up for each row.
pub(super) struct Field {
    pub(super) column: Column,
    number: u32,
    pub(super) kind: Kind,
    is_nullable: bool,
    pub(super) is_list: bool,
}

impl Field {
    pub(super) fn new(column: Column) -> Field {
        let (number, kind) = (column.field.number(), column.field.kind());
        let is_nullable = column.field.supports_presence() && !column.is_key;
        Field { is_list: column.field.is_list(), column, number, kind, is_nullable }
    }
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
            _ if field.column.kind == ColumnType::Json => self.reflect(row, field)?,
            Kind::Bool => Value::Integer((bits != 0).into()),
            Kind::Int32 | Kind::Sfixed32 => Value::Integer((bits as i32).into()),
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
            Kind::Enum(values) => {
                self.text.clear();
                match values.get_value(bits as i32) {
                    Some(value) => self.text.push_str(value.name()),
                    None => write!(self.text, "{}", bits as i32).ok()?,
                }
                Value::Text(self.text.as_bytes())
            }
            Kind::Message(_) if field.column.kind != ColumnType::Time && !field.column.is_key => {
                self.reflect(row, field)?
            }
            Kind::Message(_) => match self.time(row, column).filter(is_valid) {
                Some(time) => Value::Text(write_sortable(time, &mut self.text).as_bytes()),
                None => self.reflect(row, field)?,
            },
        })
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
