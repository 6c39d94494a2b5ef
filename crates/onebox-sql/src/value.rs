//! The values of a query: those of SQLite, and integers from 2^63 on.
//!
//! SQLite holds a large integer as a blob: its digits with leading zeros, and a mark. Blobs sort
//! after all numbers and by their bytes, so equality and order are exact. `avg` and `total` read the
//! digits at the beginning of the blob.

use std::hash::{BuildHasher, RandomState};
use std::io::Write;
use std::sync::LazyLock;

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
