//! The crate prost, with [`Text`](crate::Text) in the place of `String`. The code that prost
//! generates for a schema with the option `inline_text` uses this module instead of the crate.

#![expect(missing_docs, reason = "the items are those of prost")]

pub use prost::*;

pub mod alloc {
    pub use prost::alloc::*;

    pub mod string {
        pub use crate::Text as String;
    }
}

pub mod encoding {
    pub use prost::encoding::*;

    pub mod string {
        use prost::DecodeError;
        use prost::bytes::{Buf, BufMut};
        use prost::encoding::{
            DecodeContext, WireType, encode_key, encode_varint, encoded_len_varint, key_len,
        };

        use crate::Text;

        pub fn encode(tag: u32, value: &Text, out: &mut impl BufMut) {
            encode_key(tag, WireType::LengthDelimited, out);
            encode_varint(value.len() as u64, out);
            out.put_slice(value.as_bytes());
        }

        pub fn encode_repeated(tag: u32, values: &[Text], out: &mut impl BufMut) {
            values.iter().for_each(|value| encode(tag, value, out));
        }

        pub fn encoded_len(tag: u32, value: &Text) -> usize {
            key_len(tag) + encoded_len_varint(value.len() as u64) + value.len()
        }

        pub fn encoded_len_repeated(tag: u32, values: &[Text]) -> usize {
            values.iter().map(|value| encoded_len(tag, value)).sum()
        }

        pub fn merge(
            wire: WireType,
            value: &mut Text,
            input: &mut impl Buf,
            context: DecodeContext,
        ) -> Result<(), DecodeError> {
            let mut text = String::new();
            prost::encoding::string::merge(wire, &mut text, input, context)?;
            *value = text.into();
            Ok(())
        }

        pub fn merge_repeated(
            wire: WireType,
            values: &mut Vec<Text>,
            input: &mut impl Buf,
            context: DecodeContext,
        ) -> Result<(), DecodeError> {
            merge(wire, values.push_mut(Text::new()), input, context)
        }
    }
}
