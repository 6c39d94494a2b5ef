//! The functions of `prost::encoding::bytes`, for other types with the same encoding. A module in
//! `prost_path` exports this one under that name.

#![expect(missing_docs, clippy::missing_errors_doc, reason = "the items are those of prost")]

use prost::DecodeError;
use prost::bytes::{Buf, BufMut};
use prost::encoding::{
    self, DecodeContext, WireType, encode_key, encode_varint, encoded_len_varint, key_len,
};

/// The Rust type of a `bytes` field.
pub trait Delimited: Default {
    fn content(&self) -> &[u8];
    fn merge(&mut self, wire: WireType, input: &mut impl Buf, context: DecodeContext) -> Merged;
}

pub type Merged = Result<(), DecodeError>;

impl Delimited for Vec<u8> {
    fn content(&self) -> &[u8] {
        self
    }

    fn merge(&mut self, wire: WireType, input: &mut impl Buf, context: DecodeContext) -> Merged {
        encoding::bytes::merge(wire, self, input, context)
    }
}

pub fn encode(tag: u32, value: &impl Delimited, out: &mut impl BufMut) {
    encode_key(tag, WireType::LengthDelimited, out);
    encode_varint(value.content().len() as u64, out);
    out.put_slice(value.content());
}

pub fn encode_repeated(tag: u32, values: &[impl Delimited], out: &mut impl BufMut) {
    values.iter().for_each(|value| encode(tag, value, out));
}

pub fn encoded_len(tag: u32, value: &impl Delimited) -> usize {
    let length = value.content().len();
    key_len(tag) + encoded_len_varint(length as u64) + length
}

pub fn encoded_len_repeated(tag: u32, values: &[impl Delimited]) -> usize {
    values.iter().map(|value| encoded_len(tag, value)).sum()
}

pub fn merge(
    wire: WireType,
    value: &mut impl Delimited,
    input: &mut impl Buf,
    context: DecodeContext,
) -> Merged {
    value.merge(wire, input, context)
}

pub fn merge_repeated<T: Delimited>(
    wire: WireType,
    values: &mut Vec<T>,
    input: &mut impl Buf,
    context: DecodeContext,
) -> Merged {
    values.push_mut(T::default()).merge(wire, input, context)
}
