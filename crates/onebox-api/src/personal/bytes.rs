//! The Rust type of a personal `bytes` field.

use std::hash::{Hash, Hasher};
use std::ops::{Index, RangeFull};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use onebox_service::delimited::{Delimited, Merged};
use onebox_service::personal::{are_equal, hashed_part};
use prost::bytes::Buf;
use prost::encoding::{DecodeContext, WireType};

/// Like [`Personal`](super::Personal), for a field of the type `bytes`.
#[derive(Clone, Default, Debug)]
pub struct PersonalBytes(pub(super) Vec<u8>);

impl PersonalBytes {
    /// Returns true if the field has no value. Only features and queries see an erased value as
    /// empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Makes the field empty.
    pub fn clear(&mut self) {
        self.0.clear();
    }
}

impl From<Vec<u8>> for PersonalBytes {
    fn from(bytes: Vec<u8>) -> PersonalBytes {
        PersonalBytes(bytes)
    }
}

impl From<&[u8]> for PersonalBytes {
    fn from(bytes: &[u8]) -> PersonalBytes {
        PersonalBytes(bytes.to_vec())
    }
}

impl PartialEq for PersonalBytes {
    fn eq(&self, other: &PersonalBytes) -> bool {
        are_equal(&self.0, &other.0)
    }
}

impl Eq for PersonalBytes {}

impl Hash for PersonalBytes {
    fn hash<H: Hasher>(&self, state: &mut H) {
        hashed_part(&self.0).hash(state);
    }
}

/// Gives generated code the stored bytes, for keys, rules and JSON.
#[doc(hidden)]
pub trait StoredBytes {
    fn as_slice(&self) -> &[u8];
}

impl StoredBytes for PersonalBytes {
    fn as_slice(&self) -> &[u8] {
        &self.0
    }
}

impl StoredBytes for Vec<u8> {
    fn as_slice(&self) -> &[u8] {
        self
    }
}

impl<T: StoredBytes> StoredBytes for &T {
    fn as_slice(&self) -> &[u8] {
        T::as_slice(self)
    }
}

/// Replaces the function of pbjson, whose bound would let all code read the bytes.
#[doc(hidden)]
pub fn base64_of(bytes: impl StoredBytes) -> String {
    STANDARD.encode(bytes.as_slice())
}

impl Delimited for PersonalBytes {
    fn content(&self) -> &[u8] {
        &self.0
    }

    fn merge(&mut self, wire: WireType, input: &mut impl Buf, context: DecodeContext) -> Merged {
        self.0.merge(wire, input, context)
    }
}

/// prost compares a field with its default.
#[doc(hidden)]
impl PartialEq<&[u8]> for PersonalBytes {
    fn eq(&self, other: &&[u8]) -> bool {
        self.0 == *other
    }
}

/// prost derives a getter for an `optional` field.
#[doc(hidden)]
impl Index<RangeFull> for PersonalBytes {
    type Output = [u8];

    fn index(&self, _: RangeFull) -> &[u8] {
        &self.0
    }
}
