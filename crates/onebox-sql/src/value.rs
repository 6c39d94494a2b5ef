//! The values of a query: those of SQLite, and integers from 2^63 on.
//!
//! SQLite holds a large integer as a blob: its digits with leading zeros, and a mark. Blobs sort
//! after all numbers and by their bytes, so equality and order are exact. It holds NaN as a text,
//! which equals itself and sorts after all floats, as in PostgreSQL.

use std::hash::{BuildHasher, RandomState};
use std::io::Write;
use std::sync::LazyLock;

use onebox_service::Outcome;

use crate::errors::out_of_range;

pub(crate) const NAN: &[u8] = b"NaN";
/// The digits of the largest `u128`.
const DIGITS: usize = 39;
/// The digits, a zero byte that ends them, and the mark.
const BLOB_BYTES: usize = DIGITS + 1 + 8;
/// Random, so that the bytes in a row do not pass for a number.
static MARK: LazyLock<[u8; 8]> = LazyLock::new(|| RandomState::new().hash_one(0).to_le_bytes());

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Value<'v> {
    Null,
    Integer(i64),
    /// At least 2^63.
    Large(u128),
    Real(f64),
    Text(&'v [u8]),
    Blob(&'v [u8]),
}

/// A value that owns its bytes.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Held {
    /// Has no bytes.
    Plain(Value<'static>),
    Text(String),
    Blob(Vec<u8>),
}

impl<'v> Value<'v> {
    pub(crate) fn unsigned(number: u128) -> Value<'v> {
        i64::try_from(number).map_or(Value::Large(number), Value::Integer)
    }

    /// Returns about the size of the value in a message.
    pub(crate) fn bytes(self) -> usize {
        match self {
            Value::Text(bytes) | Value::Blob(bytes) => bytes.len(),
            Value::Null | Value::Integer(_) | Value::Large(_) | Value::Real(_) => 8,
        }
    }

    pub(crate) fn of_blob(blob: &'v [u8]) -> Value<'v> {
        let is_marked = blob.len() == BLOB_BYTES && blob.ends_with(&*MARK);
        is_marked.then(|| parse(&blob[..DIGITS])).flatten().map_or(Value::Blob(blob), Value::Large)
    }

    pub(crate) fn integer(self) -> Option<i128> {
        match self {
            Value::Integer(number) => Some(number.into()),
            Value::Large(number) => number.try_into().ok(),
            Value::Null | Value::Real(_) | Value::Text(_) | Value::Blob(_) => None,
        }
    }

    pub(crate) fn real(self) -> Option<f64> {
        match self {
            Value::Real(real) => Some(real),
            Value::Text(NAN) => Some(f64::NAN),
            _ => self.integer().map(|it| it as f64),
        }
    }

    pub(crate) fn text(self) -> Option<&'v str> {
        if let Value::Text(text) = self { str::from_utf8(text).ok() } else { None }
    }

    pub(crate) fn hold(self) -> Held {
        match self {
            Value::Null => Held::NULL,
            Value::Integer(number) => Held::Plain(Value::Integer(number)),
            Value::Large(number) => Held::Plain(Value::Large(number)),
            Value::Real(real) => real.into(),
            Value::Text(text) => Held::Text(String::from_utf8_lossy(text).into_owned()),
            Value::Blob(blob) => Held::Blob(blob.to_vec()),
        }
    }
}

impl Held {
    pub(crate) const NULL: Held = Held::Plain(Value::Null);

    /// `None` stands for an overflow.
    pub(crate) fn integer(number: Option<i128>) -> Outcome<Held> {
        let value = number.and_then(|number| match u128::try_from(number) {
            Ok(unsigned) => Some(Value::unsigned(unsigned)),
            Err(_) => number.try_into().ok().map(Value::Integer),
        });
        let message = "an integer is outside of -2^63 to 2^127; compute with decimal(x)";
        value.map(Held::Plain).ok_or_else(|| out_of_range(message))
    }

    pub(crate) fn view(&self) -> Value<'_> {
        match self {
            Held::Plain(value) => *value,
            Held::Text(text) => Value::Text(text.as_bytes()),
            Held::Blob(blob) => Value::Blob(blob),
        }
    }
}

impl From<bool> for Held {
    fn from(flag: bool) -> Held {
        Held::Plain(Value::Integer(flag.into()))
    }
}

impl From<f64> for Held {
    fn from(real: f64) -> Held {
        Held::Plain(Value::Real(real))
    }
}

pub(crate) fn large_blob(number: u128) -> [u8; BLOB_BYTES] {
    let mut blob = [0; BLOB_BYTES];
    // Every number fits.
    let _ = write!(&mut blob[..], "{number:0DIGITS$}");
    blob[DIGITS + 1..].copy_from_slice(&*MARK);
    blob
}

pub(crate) fn parse<T: std::str::FromStr>(text: &[u8]) -> Option<T> {
    str::from_utf8(text).ok()?.parse().ok()
}
