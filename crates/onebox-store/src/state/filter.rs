//! Bloom filters, as slices of words. The checkpoint stores them, so their bits must not change.

use xxhash_rust::xxh3::xxh3_64;

/// Rows per 64-bit word of a Bloom filter. About 1 % of the missing keys pass the filter.
const FILTER_ROWS_PER_WORD: usize = 5;

/// The bits that a key sets, all in one word. A test thus touches one cache line.
const FILTER_BITS_PER_KEY: u64 = 5;

/// A key, prepared for tests against several Bloom filters.
#[derive(Clone, Copy)]
pub(crate) struct FilterKey {
    /// Selects the word. Less than 2^32.
    position: u64,
    bits: u64,
}

impl FilterKey {
    pub(crate) fn of(key: &[u8]) -> FilterKey {
        let hash = xxh3_64(key);
        let bits = (0..FILTER_BITS_PER_KEY).fold(0, |bits, n| bits | 1 << (hash >> (6 * n) & 63));
        FilterKey { position: hash >> 32, bits }
    }

    pub(crate) fn add_to(self, filter: &mut [u64]) {
        filter[self.word(filter.len())] |= self.bits;
    }

    /// Returns false only if the key was not added. The filter must not be empty.
    pub(crate) fn may_be_in(self, filter: &[u64]) -> bool {
        filter[self.word(filter.len())] & self.bits == self.bits
    }

    fn word(self, words: usize) -> usize {
        ((self.position * words as u64) >> 32) as usize
    }
}

/// Returns a filter without keys, for so many rows.
pub(crate) fn empty_filter(rows: usize) -> Vec<u64> {
    vec![0; rows.div_ceil(FILTER_ROWS_PER_WORD)]
}
