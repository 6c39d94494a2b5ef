//! Hashes that prove equality of states: an order-independent digest of all rows, and a hash of
//! each write.
//!
//! Replicas of different versions compare both, so FORMAT.md defines them byte by byte.

use std::fmt;

use xxhash_rust::xxh3::xxh3_128;

/// The sum, modulo 2^128, of the XXH3-128 hashes of all rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct StateDigest(pub u128);

/// The hash chain over all entries so far. It starts at 0. The replica computes it, because it
/// depends on the content of entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Chain(pub u128);

/// The digest and the number of a set of rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct RowTotals {
    pub(crate) digest: StateDigest,
    pub(crate) rows: u64,
}

impl RowTotals {
    pub(crate) fn add(&mut self, row_hash: u128) {
        self.digest.0 = self.digest.0.wrapping_add(row_hash);
        self.rows += 1;
    }

    pub(crate) fn remove(&mut self, row_hash: u128) {
        self.digest.0 = self.digest.0.wrapping_sub(row_hash);
        self.rows = self.rows.checked_sub(1).expect("a removed row was counted before");
    }
}

/// The maximum key length. The highest bit of the length marks a removal.
const KEY_BYTES_MAX: u32 = (1 << 31) - 1;

/// Encodes a row for hashing: key length (u32, little-endian), key, value.
fn row_image(key: &[u8], value: &[u8], out: &mut Vec<u8>) {
    out.clear();
    out.extend_from_slice(&key_len(key).to_le_bytes());
    out.extend_from_slice(key);
    out.extend_from_slice(value);
}

/// Returns the hash of a row. `scratch` is a reusable buffer.
pub(crate) fn row_hash(key: &[u8], value: &[u8], scratch: &mut Vec<u8>) -> u128 {
    row_image(key, value, scratch);
    image_hash(scratch)
}

/// Like [`row_hash`], without a copy. `buffer` ends with the key and the value, and lends the four
/// bytes before them.
#[inline(always)]
pub(crate) fn hash_in_place(buffer: &mut [u8], key: &[u8], value: &[u8]) -> Option<u128> {
    let start = buffer.len().checked_sub(size_of::<u32>() + key.len() + value.len())?;
    let image = &mut buffer[start..];
    let lent = std::mem::replace(image.first_chunk_mut()?, key_len(key).to_le_bytes());
    let hash = image_hash(image);
    *image.first_chunk_mut()? = lent;
    Some(hash)
}

/// Returns the hash of a row that is encoded like by [`row_image`].
#[inline]
pub(crate) fn image_hash(image: &[u8]) -> u128 {
    xxh3_128(image)
}

/// Returns the hash of a row's removal: key length with the highest bit set, then the key.
pub(crate) fn removal_hash(key: &[u8], scratch: &mut Vec<u8>) -> u128 {
    scratch.clear();
    scratch.extend_from_slice(&(key_len(key) | !KEY_BYTES_MAX).to_le_bytes());
    scratch.extend_from_slice(key);
    xxh3_128(scratch)
}

#[inline]
fn key_len(key: &[u8]) -> u32 {
    let len = u32::try_from(key.len()).unwrap_or(u32::MAX);
    assert!(len <= KEY_BYTES_MAX, "a key of {} bytes exceeds the maximum", key.len());
    len
}

impl fmt::Display for StateDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl fmt::Display for Chain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}
