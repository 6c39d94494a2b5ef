//! The crate prost, with [`Personal`] in the place of `Bytes`, which no other field uses. The generator
//! presents each personal string to prost as such a field, because both have the same encoding.

#![expect(missing_docs, reason = "the items are those of prost")]

use prost::DecodeError;
use prost::bytes::Buf;
use prost::encoding::{self, DecodeContext, WireType};

use super::Personal;

macro_rules! shim {
    ($name:ident, $($prost:ident)::+) => {
        pub mod $name {
            pub use $($prost)::+::*;

            pub mod bytes {
                pub use prost::bytes::*;

                pub use crate::personal::Personal as Bytes;
            }

            pub mod encoding {
                pub use $($prost)::+::encoding::*;

                pub use super::super::delimited as bytes;
            }
        }
    };
}

shim!(with_string, prost);
shim!(with_text, onebox_service::prost_with_text);

/// The type of a `bytes` field, or of a personal string.
pub trait Delimited: Default {
    fn content(&self) -> &[u8];
    fn merge(&mut self, wire: WireType, input: &mut impl Buf, context: DecodeContext) -> Merged;
}

type Merged = Result<(), DecodeError>;

impl Delimited for Vec<u8> {
    fn content(&self) -> &[u8] {
        self
    }

    fn merge(&mut self, wire: WireType, input: &mut impl Buf, context: DecodeContext) -> Merged {
        encoding::bytes::merge(wire, self, input, context)
    }
}

impl Delimited for Personal {
    fn content(&self) -> &[u8] {
        self.0.as_bytes()
    }

    fn merge(&mut self, wire: WireType, input: &mut impl Buf, context: DecodeContext) -> Merged {
        encoding::string::merge(wire, &mut self.0, input, context)
    }
}

pub mod delimited {
    use prost::bytes::{Buf, BufMut};
    use prost::encoding::{
        DecodeContext, WireType, encode_key, encode_varint, encoded_len_varint, key_len,
    };

    use super::{Delimited, Merged};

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
}
