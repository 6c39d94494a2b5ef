//! The Rust type of a personal `string` field.
//!
//! Invariant: only a feature, a query or a transaction can read the text. `apply` and the body of a
//! workflow run again after an erasure, and have a token in its place.

mod bytes;
mod prost_shims;

use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::{Index, RangeFull};

use onebox_service::personal::{are_equal, hashed_part};
use onebox_service::{Reader, Text, Tx};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub use self::bytes::PersonalBytes;
#[doc(hidden)]
pub use self::bytes::{StoredBytes, base64_of};
#[doc(hidden)]
pub use self::prost_shims::{with_string, with_text};

/// The text in a field that is marked `personal`. `.into()` converts any string to it.
///
/// All code can pass the value on. [`OpenPersonal`] reads it. In `apply` and in a workflow, `==`
/// works only within one person, and fails the request for the values of two.
#[derive(Clone, Default)]
pub struct Personal(String);

impl PartialEq for Personal {
    fn eq(&self, other: &Personal) -> bool {
        are_equal(self.0.as_bytes(), other.0.as_bytes())
    }
}

impl Eq for Personal {}

impl Hash for Personal {
    fn hash<H: Hasher>(&self, state: &mut H) {
        hashed_part(self.0.as_bytes()).hash(state);
    }
}

/// Reads [`Personal`] values. `Tx` and `Reader` implement this trait, and `Rows` does not.
pub trait OpenPersonal {
    /// Returns the text, or `None` if the field is empty or its person is erased.
    fn open_personal(&self, value: &Personal) -> Option<String>;
    /// Like [`OpenPersonal::open_personal`], for a field of the type `bytes`.
    fn open_personal_bytes(&self, value: &PersonalBytes) -> Option<Vec<u8>>;
}

impl OpenPersonal for Tx<'_> {
    fn open_personal(&self, Personal(stored): &Personal) -> Option<String> {
        self.open_handle(stored).filter(|text| !text.is_empty())
    }

    fn open_personal_bytes(&self, PersonalBytes(stored): &PersonalBytes) -> Option<Vec<u8>> {
        self.open_handle_of_bytes(stored).filter(|bytes| !bytes.is_empty())
    }
}

impl OpenPersonal for Reader<'_> {
    fn open_personal(&self, Personal(clear): &Personal) -> Option<String> {
        Some(clear.clone()).filter(|text| !text.is_empty())
    }

    fn open_personal_bytes(&self, PersonalBytes(clear): &PersonalBytes) -> Option<Vec<u8>> {
        Some(clear.clone()).filter(|bytes| !bytes.is_empty())
    }
}

/// Gives generated code the stored text, for keys and rules.
#[doc(hidden)]
pub trait StoredText {
    fn as_str(&self) -> &str;
}

impl StoredText for Personal {
    fn as_str(&self) -> &str {
        &self.0
    }
}

impl Personal {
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

impl From<&str> for Personal {
    fn from(text: &str) -> Personal {
        Personal(text.to_owned())
    }
}

impl From<String> for Personal {
    fn from(text: String) -> Personal {
        Personal(text)
    }
}

impl From<Text> for Personal {
    fn from(text: Text) -> Personal {
        Personal(text.into())
    }
}

impl fmt::Debug for Personal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Serialize for Personal {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for Personal {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Personal, D::Error> {
        String::deserialize(from).map(Personal)
    }
}

/// prost compares a field with its default.
#[doc(hidden)]
impl PartialEq<&[u8]> for Personal {
    fn eq(&self, other: &&[u8]) -> bool {
        self.0.as_bytes() == *other
    }
}

/// prost derives a getter for an `optional` field.
#[doc(hidden)]
impl Index<RangeFull> for Personal {
    type Output = [u8];

    fn index(&self, _: RangeFull) -> &[u8] {
        self.0.as_bytes()
    }
}
