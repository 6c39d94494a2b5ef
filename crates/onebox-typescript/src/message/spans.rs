//! Reads the fields of an encoded message in place.
//!
//! onebox and prost write *regular* messages: the fields are in their order, each field is in one
//! place, and maps are sorted. Any other message is first decoded and encoded again.

use std::collections::BTreeMap;
use std::fmt;

use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

use super::shape::{Encoding, Field, Integer, Kind, Label, Shape};
use super::wire::{decode_integer, encode_delimited, wire_type};

/// The fields for which a list needs no allocation.
pub(crate) const INLINE_FIELDS: usize = 24;

/// One encoded value, without its tag and its length. It is empty for the default.
#[derive(Clone, Copy, Default)]
pub(crate) struct Item<'b>(pub(crate) &'b [u8]);

/// Bytes that are no message of their shape, with the reason.
#[derive(Debug)]
pub(crate) struct InvalidBytes(pub(crate) String);

impl fmt::Display for InvalidBytes {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

/// The beginning of a field in a regular message.
#[derive(Clone, Copy)]
pub(super) struct Tag {
    /// The number and the wire type.
    key: u32,
    position: u32,
    wire_type: WireType,
    /// The field has one value, and is in no oneof.
    is_single: bool,
}

impl Tag {
    pub(super) fn of(field: &Field, position: usize) -> Tag {
        let wire_type = field.wire_type();
        Tag {
            key: (field.number << 3) | wire_type as u32,
            position: position as u32,
            wire_type,
            is_single: matches!(field.label, Label::Plain | Label::Optional),
        }
    }
}

/// What a reader of rows needs of a field. A list of these stays in the processor's cache.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Brief {
    Text,
    /// A varint of 32 bits.
    Number,
    /// A script gets no property for the field if it is absent.
    Omissible,
    Other,
}

impl Brief {
    pub(super) fn of(field: &Field) -> Brief {
        let is_simple = field.label == Label::Plain && !field.is_personal;
        let is_number = matches!(
            field.kind,
            Kind::Integer(Integer { bits: 32, encoding: Encoding::Varint, .. })
        );
        if is_simple && matches!(field.kind, Kind::Text) {
            Brief::Text
        } else if is_simple && is_number {
            Brief::Number
        } else if field.has_presence() && !field.is_inherited {
            Brief::Omissible
        } else {
            Brief::Other
        }
    }
}

/// Returns the first varint after the tag of a span, and the bytes after it.
#[inline(always)]
pub(crate) fn after_tag(mut span: &[u8]) -> (u64, &[u8]) {
    if span.is_empty() {
        return (0, span);
    }
    let number = take_varint(&mut span).and_then(|_| take_varint(&mut span));
    (number.unwrap_or(0), span)
}

impl Shape {
    /// Passes the *span* of each field to `read`: all its values with their tags. The span of an
    /// absent field is empty. Texts and inner messages may still be invalid.
    #[inline]
    pub(crate) fn read<T>(
        &self,
        bytes: &[u8],
        read: impl FnOnce(&[&[u8]]) -> T,
    ) -> Result<T, InvalidBytes> {
        let regular;
        let (mut few, mut many) = ([&[][..]; INLINE_FIELDS], Vec::new());
        let spans = few.get_mut(..self.fields.len()).unwrap_or_else(|| {
            many.resize(self.fields.len(), &[][..]);
            &mut many
        });
        if self.find_spans(bytes, spans).is_none() {
            regular = self.encode(&self.decode(bytes).map_err(InvalidBytes)?);
            spans.fill(&[]);
            self.find_spans(&regular, spans).expect("an encoded message is regular");
        }
        Ok(read(spans))
    }

    /// Returns the problem of bytes in which a reader of spans has met an invalid value.
    pub(crate) fn problem_of(&self, bytes: &[u8]) -> InvalidBytes {
        let reason = self.decode(bytes).err();
        InvalidBytes(reason.unwrap_or_else(|| format!("the bytes are no {}", self.name)))
    }

    /// Returns `None` unless the message is regular.
    fn find_spans<'b>(&self, mut bytes: &'b [u8], spans: &mut [&'b [u8]]) -> Option<()> {
        let mut later = &self.tags[..];
        while !bytes.is_empty() {
            let (start, key) = (bytes, take_varint(&mut bytes)?);
            let Some(passed) = later.iter().position(|it| u64::from(it.key) == key) else {
                bytes = self.skip_unknown(start)?;
                continue;
            };
            let Tag { position, wire_type, is_single, .. } = later[passed];
            let (position, tag) = (position as usize, &start[..start.len() - bytes.len()]);
            later = &later[passed + 1..];
            let first = take_item(wire_type, &mut bytes)?;
            if !is_single {
                let field = &self.fields[position];
                let is_rival = |it: &&Tag| self.fields[it.position as usize].label == field.label;
                match field.label {
                    Label::Plain | Label::Optional => {}
                    Label::Oneof(_) => later = &later[later.iter().take_while(is_rival).count()..],
                    Label::PackedList => check_packed(&field.kind, first)?,
                    Label::List | Label::Map => pass_list(field, (tag, first), &mut bytes)?,
                }
            }
            spans[position] = &start[..start.len() - bytes.len()];
        }
        Some(())
    }

    /// Returns the bytes after the first field, unless the message knows that field.
    #[cold]
    fn skip_unknown<'b>(&self, mut bytes: &'b [u8]) -> Option<&'b [u8]> {
        let (number, found) = decode_key(&mut bytes).ok()?;
        self.is_ignored(number).then_some(())?;
        skip_field(found, number, &mut bytes, DecodeContext::default()).ok().map(|()| bytes)
    }
}

fn check_packed(kind: &Kind, Item(mut packed): Item<'_>) -> Option<()> {
    while !packed.is_empty() {
        take_item(wire_type(kind), &mut packed)?;
    }
    Some(())
}

/// Passes the items after the first one.
fn pass_list<'b>(
    field: &Field,
    (tag, mut last): (&[u8], Item<'b>),
    bytes: &mut &'b [u8],
) -> Option<()> {
    while let Some(rest) = bytes.strip_prefix(tag) {
        *bytes = rest;
        let item = take_item(wire_type(&field.kind), bytes)?;
        if let Some(entry) = field.shape().filter(|_| field.label == Label::Map) {
            (key_of(entry, last)? < key_of(entry, item)?).then_some(())?;
        }
        last = item;
    }
    Some(())
}

/// Returns the key of an entry of a map, in the order of [`Value::map`](super::Value::map).
fn key_of<'b>(entry: &Shape, Item(bytes): Item<'b>) -> Option<(i128, &'b [u8])> {
    let mut spans = [&[][..]; 2];
    entry.find_spans(bytes, &mut spans)?;
    let key = entry.fields[0].item(spans[0]);
    Some(match entry.fields[0].kind {
        Kind::Integer(integer) => (key.integer(integer), &[]),
        Kind::Bool => (key.is_true().into(), &[]),
        _ => (0, key.0),
    })
}

#[inline(always)]
fn take_varint(bytes: &mut &[u8]) -> Option<u64> {
    let (number, rest) = match **bytes {
        [low @ ..0x80, ref rest @ ..] => (low.into(), rest),
        [low, high @ ..0x80, ref rest @ ..] => {
            (u64::from(low & 0x7f) | (u64::from(high) << 7), rest)
        }
        ref all => {
            let mut rest = all;
            (decode_varint(&mut rest).ok()?, rest)
        }
    };
    *bytes = rest;
    Some(number)
}

#[inline(always)]
fn take_item<'b>(found: WireType, bytes: &mut &'b [u8]) -> Option<Item<'b>> {
    let length = if found == WireType::LengthDelimited {
        take_varint(bytes)?.try_into().ok()?
    } else if found == WireType::Varint {
        let mut rest = *bytes;
        take_varint(&mut rest)?;
        bytes.len() - rest.len()
    } else if found == WireType::ThirtyTwoBit {
        4
    } else {
        8
    };
    let (item, rest) = bytes.split_at_checked(length)?;
    *bytes = rest;
    Some(Item(item))
}

impl Field {
    /// Returns the first value in a span.
    #[inline(always)]
    pub(crate) fn item<'b>(&self, mut span: &'b [u8]) -> Item<'b> {
        self.next_item(&mut span).unwrap_or_default()
    }

    /// Returns the values in the span of a list or a map.
    pub(crate) fn items<'b>(&self, span: &'b [u8]) -> impl Iterator<Item = Item<'b>> {
        let is_packed = self.label == Label::PackedList;
        let mut rest = if is_packed { self.item(span).0 } else { span };
        std::iter::from_fn(move || match is_packed {
            true if rest.is_empty() => None,
            true => take_item(wire_type(&self.kind), &mut rest),
            false => self.next_item(&mut rest),
        })
    }

    /// Appends the span of a map with its entries in their order. Of the entries with the same key,
    /// the last one stays. Returns the number of the remaining entries.
    pub(crate) fn append_sorted(&self, span: &[u8], out: &mut Vec<u8>) -> usize {
        let entry = self.shape().expect("a map has entries");
        let keyed = self.items(span).map(|it| (key_of(entry, it).expect("it is regular"), it));
        let mut sorted = BTreeMap::new();
        sorted.extend(keyed);
        for Item(bytes) in sorted.values() {
            self.encode_tag(out);
            encode_delimited(bytes, out);
        }
        sorted.len()
    }

    #[inline(always)]
    fn next_item<'b>(&self, span: &mut &'b [u8]) -> Option<Item<'b>> {
        take_varint(Some(&mut *span).filter(|it| !it.is_empty())?)?;
        take_item(self.wire_type(), span)
    }
}

impl Item<'_> {
    #[inline]
    pub(crate) fn integer(mut self, declared: Integer) -> i128 {
        if self.0.is_empty() { 0 } else { decode_integer(declared, &mut self.0).unwrap_or(0) }
    }

    #[inline(always)]
    pub(crate) fn varint(mut self) -> u64 {
        if self.0.is_empty() { 0 } else { take_varint(&mut self.0).unwrap_or(0) }
    }

    pub(crate) fn is_true(self) -> bool {
        self.varint() != 0
    }

    /// Reads a `float` or a `double`.
    pub(crate) fn float(self) -> f64 {
        match self.0.try_into() {
            Ok(narrow) => f32::from_le_bytes(narrow).into(),
            Err(_) => self.0.try_into().map_or(0.0, f64::from_le_bytes),
        }
    }
}
