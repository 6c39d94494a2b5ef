//! The type of a stored request, response, event or row of a service.
//!
//! Invariant: a log record or a row of the platform has such a payload only as [`Sealed`]. Code
//! that forgets to open it, or to seal it, does not compile.

use std::fmt::Debug;

use prost::bytes::Buf;
use prost::encoding::{DecodeContext, WireType};

use super::delimited::{Delimited, Merged};

/// A payload as onebox stores it. Its personal values are tokens, or are older than their mark.
///
/// [`Sealer`](crate::personal::Sealer) creates it from clear bytes, and
/// [`Opener`](crate::personal::Opener) returns these. All other conversions leave the bytes as they
/// are, and have `stored` in their names.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Sealed<B = Vec<u8>>(B);

impl<B> Sealed<B> {
    /// Takes bytes from a file, a row, or an event that is recorded already.
    pub const fn from_stored(bytes: B) -> Sealed<B> {
        Sealed(bytes)
    }

    /// Takes a message of the platform, or of a service without personal fields.
    pub const fn impersonal(bytes: B) -> Sealed<B> {
        Sealed(bytes)
    }

    /// Returns the bytes for a copy, a hash or `apply`, or to read the fields of the platform. No
    /// person or program outside of onebox may receive them.
    pub fn into_stored(self) -> B {
        self.0
    }
}

impl<B: AsRef<[u8]>> Sealed<B> {
    /// Like [`Sealed::into_stored`].
    pub fn as_stored(&self) -> &[u8] {
        self.0.as_ref()
    }

    /// Borrows the payload.
    pub fn borrowed(&self) -> Sealed<&[u8]> {
        Sealed(self.0.as_ref())
    }

    /// Copies the payload.
    pub fn to_vec(&self) -> Sealed {
        Sealed(self.0.as_ref().to_vec())
    }

    /// Returns the stored size in bytes.
    pub fn len(&self) -> usize {
        self.0.as_ref().len()
    }

    /// Returns true if no byte is stored.
    pub fn is_empty(&self) -> bool {
        self.0.as_ref().is_empty()
    }
}

/// The payload in a message of the platform: [`Sealed`] in a row, and `Vec<u8>` elsewhere.
pub trait Payload:
    Delimited + Clone + Debug + PartialEq + for<'b> PartialEq<&'b [u8]> + Send + Sync
{
    /// Makes the payload empty.
    fn clear(&mut self) {
        *self = Self::default();
    }
}

impl Payload for Vec<u8> {}

impl Payload for Sealed {}

impl Delimited for Sealed {
    fn content(&self) -> &[u8] {
        &self.0
    }

    fn merge(&mut self, wire: WireType, input: &mut impl Buf, context: DecodeContext) -> Merged {
        self.0.merge(wire, input, context)
    }
}

/// prost compares a field with its default.
#[doc(hidden)]
impl PartialEq<&[u8]> for Sealed {
    fn eq(&self, other: &&[u8]) -> bool {
        self.0 == *other
    }
}

/// The crate prost, for a message with a field of a [`Payload`] type.
pub(crate) mod prost_with_payload {
    pub(crate) use prost::*;

    pub(crate) mod encoding {
        pub(crate) use prost::encoding::*;

        pub(crate) use crate::values::delimited as bytes;
    }
}
