//! The crate prost, with [`Personal`] in the place of `Bytes`, which no other field uses. The generator
//! presents each personal string to prost as such a field, because both have the same encoding.

#![expect(missing_docs, reason = "the items are those of prost")]

use onebox_service::delimited::{Delimited, Merged};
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

                pub use onebox_service::delimited as bytes;
            }
        }
    };
}

shim!(with_string, prost);
shim!(with_text, onebox_service::prost_with_text);

impl Delimited for Personal {
    fn content(&self) -> &[u8] {
        self.0.as_bytes()
    }

    fn merge(&mut self, wire: WireType, input: &mut impl Buf, context: DecodeContext) -> Merged {
        encoding::string::merge(wire, &mut self.0, input, context)
    }
}
