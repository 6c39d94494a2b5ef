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
    #[inline]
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
        self.is_in_word(filter[self.word(filter.len())])
    }

    pub(crate) fn is_in_word(self, word: u64) -> bool {
        word & self.bits == self.bits
    }

    /// Returns a byte that differs for most keys.
    pub(crate) fn tag(self) -> u8 {
        self.position as u8
    }

    /// Returns the position of the key's word in a filter with so many words.
    pub(crate) fn word(self, words: usize) -> usize {
        ((self.position * words as u64) >> 32) as usize
    }
}

/// Returns a filter without keys, for so many rows.
pub(crate) fn empty_filter(rows: usize) -> Vec<u64> {
    vec![0; filter_words(rows)]
}

pub(crate) fn filter_words(rows: usize) -> usize {
    rows.div_ceil(FILTER_ROWS_PER_WORD)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_rejects_most_missing_keys() {
        let keys = Vec::from_iter((0..20_000u32).map(|it| FilterKey::of(&it.to_be_bytes())));
        let (present, missing) = keys.split_at(10_000);
        let mut filter = empty_filter(present.len());
        present.iter().for_each(|key| key.add_to(&mut filter));
        assert!(present.iter().all(|key| key.may_be_in(&filter)));
        let passed = missing.iter().filter(|key| key.may_be_in(&filter)).count();
        assert!(passed < 150, "{passed}");
    }
}
