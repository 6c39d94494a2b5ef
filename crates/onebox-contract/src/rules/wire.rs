//! Reads values from an encoded message without copying them.
//!
//! The gateway has decoded and encoded each request, so a single field occurs at most once, and a
//! default without presence does not occur. Reading stops at malformed bytes, which the decoder of
//! the service then refuses.

use std::borrow::Cow;

use prost::encoding::{WireType, decode_key, decode_varint};
use prost_reflect::Kind;

use crate::routes::unwrapped;

pub(super) const NANOS_PER_SECOND: i128 = 1_000_000_000;

/// A value of a field or of a rule. A time or a duration is an integer of nanoseconds.
#[derive(Clone, PartialEq, PartialOrd)]
pub(super) enum Scalar<'b> {
    Integer(i128),
    Float(f64),
    Bytes(Cow<'b, [u8]>),
}

/// A value whose type is not yet known. The default stands for an absent field.
#[derive(Clone, Copy, Default)]
pub(super) struct Raw<'b> {
    pub(super) bits: u64,
    pub(super) bytes: &'b [u8],
}

/// One occurrence of a field.
pub(super) struct Record<'b> {
    pub(super) number: u32,
    wire_type: WireType,
    pub(super) value: Raw<'b>,
    /// The key and the value.
    pub(super) encoded: &'b [u8],
}

/// The type of a value.
pub(super) struct Encoding {
    kind: Kind,
    is_wrapped: bool,
    is_time: bool,
}

pub(super) fn records(mut rest: &[u8]) -> impl Iterator<Item = Record<'_>> {
    std::iter::from_fn(move || {
        let start = Some(rest).filter(|it| !it.is_empty())?;
        let (number, wire_type) = decode_key(&mut rest).ok()?;
        let value = take(&mut rest, wire_type)?;
        Some(Record { number, wire_type, value, encoded: &start[..start.len() - rest.len()] })
    })
}

pub(super) fn find(message: &[u8], number: u32) -> Option<Raw<'_>> {
    records(message).find(|record| record.number == number).map(|record| record.value)
}

/// Returns the paths of a `google.protobuf.FieldMask`.
pub(super) fn mask_paths(mask: &[u8]) -> impl Iterator<Item = &str> {
    records(mask).filter_map(|record| str::from_utf8(record.value.bytes).ok())
}

fn take<'b>(rest: &mut &'b [u8], wire_type: WireType) -> Option<Raw<'b>> {
    let bits = match wire_type {
        _ if rest.is_empty() => return None,
        WireType::Varint => decode_varint(rest).ok()?,
        WireType::SixtyFourBit => u64::from_le_bytes(rest.split_off(..8)?.try_into().ok()?),
        WireType::ThirtyTwoBit => u32::from_le_bytes(rest.split_off(..4)?.try_into().ok()?).into(),
        WireType::LengthDelimited => {
            let length = usize::try_from(decode_varint(rest).ok()?).ok()?;
            return Some(Raw { bits: 0, bytes: rest.split_off(..length)? });
        }
        WireType::StartGroup | WireType::EndGroup => return None,
    };
    Some(Raw { bits, bytes: &[] })
}

/// Returns the elements of a list, which may be packed, or the entries of a map.
pub(super) fn elements<'b>(message: &'b [u8], number: u32, kind: &Kind) -> Vec<Raw<'b>> {
    let mut all = Vec::new();
    for record in records(message).filter(|record| record.number == number) {
        if record.wire_type == kind.wire_type() {
            all.push(record.value);
        } else {
            let mut rest = record.value.bytes;
            all.extend(std::iter::from_fn(|| take(&mut rest, kind.wire_type())));
        }
    }
    all
}

impl Raw<'_> {
    pub(super) fn is_zero(&self) -> bool {
        self.bits == 0 && self.bytes.is_empty()
    }
}

impl Scalar<'_> {
    pub(super) fn bytes(&self) -> &[u8] {
        match self {
            Scalar::Bytes(bytes) => bytes,
            Scalar::Integer(_) | Scalar::Float(_) => &[],
        }
    }
}

impl Encoding {
    pub(super) fn of(declared: &Kind) -> Encoding {
        let kind = unwrapped(declared.clone());
        let is_time = matches!(
            kind.as_message().map(|it| it.full_name()),
            Some("google.protobuf.Timestamp" | "google.protobuf.Duration")
        );
        Encoding { is_wrapped: kind != *declared, is_time, kind }
    }

    /// Returns the type without its wrapper.
    pub(super) fn kind(&self) -> &Kind {
        &self.kind
    }

    pub(super) fn decode<'b>(&self, raw: Raw<'b>) -> Scalar<'b> {
        let part = |number| find(raw.bytes, number).unwrap_or_default();
        let Raw { bits, bytes } = if self.is_wrapped { part(1) } else { raw };
        Scalar::Integer(match self.kind {
            Kind::Int32 | Kind::Sfixed32 | Kind::Enum(_) => (bits as i32).into(),
            Kind::Int64 | Kind::Sfixed64 => (bits as i64).into(),
            Kind::Uint32 | Kind::Uint64 | Kind::Fixed32 | Kind::Fixed64 | Kind::Bool => bits.into(),
            Kind::Sint32 | Kind::Sint64 => i128::from(bits >> 1) ^ -i128::from(bits & 1),
            Kind::Message(_) if self.is_time => {
                i128::from(part(1).bits as i64) * NANOS_PER_SECOND + i128::from(part(2).bits as i32)
            }
            Kind::Float => return Scalar::Float(f32::from_bits(bits as u32).into()),
            Kind::Double => return Scalar::Float(f64::from_bits(bits)),
            Kind::String | Kind::Bytes | Kind::Message(_) => return Scalar::Bytes(bytes.into()),
        })
    }
}
