//! The opened tokens of a [`TokenMap`](super::TokenMap), in about 55 bytes each with short ids.
//!
//! The index has the whole token, so this set keeps only its *stem*: the beginning, which names the
//! person, and has a few bytes of the encrypted value. A scan of the index completes the stem.
//!
//! Invariant: no result depends on the length of a stem. A shorter one only costs longer scans.

use std::collections::BTreeSet;

use xxhash_rust::xxh3::{xxh3_64_with_seed, xxh3_128_with_seed};

use crate::TenantId;
use crate::person::{MARK, person_of};

/// The bytes of a stem besides the id: two of the header, and two of the encrypted value.
const STEM_EXTRA_BYTES: usize = 4;
/// Stems begin at multiples of this size, so that 32 bits address 16 GiB of them.
const WORD_BYTES: usize = 4;
const CHUNK_BYTES: usize = 16 << 10;
/// An [`Item`] with its share of the nodes of a B-tree, which are two thirds full.
const ITEM_BYTES: usize = 20;

/// A number of 96 bits. Unlike a `u128`, it needs no padding.
type Item = (u32, u32, u32);

/// Hashes of tokens, and their stems by value.
pub(super) struct OpenedTokens {
    seed: u64,
    /// The hashes of the tokens with a value.
    readable: BTreeSet<Item>,
    /// The hashes of the tokens that no lookup can find.
    unreadable: BTreeSet<Item>,
    /// The hash of each value in 64 bits, and the number of the first word of its stem.
    by_value: BTreeSet<Item>,
    /// Each stem lacks its [`MARK`], and follows the number of its words.
    chunks: Vec<Vec<u8>>,
}

impl OpenedTokens {
    pub(super) fn new(seed: u64) -> OpenedTokens {
        OpenedTokens {
            seed,
            readable: BTreeSet::new(),
            unreadable: BTreeSet::new(),
            by_value: BTreeSet::new(),
            chunks: Vec::new(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.readable.len() + self.unreadable.len()
    }

    /// Estimates the memory.
    pub(super) fn bytes(&self) -> usize {
        (self.len() + self.by_value.len()) * ITEM_BYTES + self.chunks.len() * CHUNK_BYTES
    }

    pub(super) fn contains(&self, tenant: TenantId, token: &[u8]) -> bool {
        let hash = self.hash_token(tenant, token);
        self.readable.contains(&hash) || self.unreadable.contains(&hash)
    }

    /// Adds a token. `None` is for a token that no lookup can find.
    pub(super) fn insert(&mut self, tenant: TenantId, token: &[u8], value: Option<&[u8]>) {
        let hash = self.hash_token(tenant, token);
        let Some(value) = value else {
            self.unreadable.insert(hash);
            return;
        };
        if self.readable.insert(hash) {
            let (high, low) = self.hash_value(tenant, value);
            let word = self.push_stem(token);
            self.by_value.insert((high, low, word));
        }
    }

    /// Returns the stems of the tokens that may have this value.
    pub(super) fn stems(&self, tenant: TenantId, value: &[u8]) -> impl Iterator<Item = Box<[u8]>> {
        let (high, low) = self.hash_value(tenant, value);
        self.by_value.range((high, low, 0)..=(high, low, u32::MAX)).map(|(_, _, word)| {
            let position = *word as usize * WORD_BYTES;
            let words = &self.chunks[position / CHUNK_BYTES][position % CHUNK_BYTES..];
            [MARK.as_bytes(), &words[1..usize::from(words[0]) * WORD_BYTES]].concat().into()
        })
    }

    /// Returns the number of the first word.
    fn push_stem(&mut self, token: &[u8]) -> u32 {
        let text = &token[MARK.len()..];
        let id_bytes = person_of(token).map_or(0, |person| person.len());
        // A token is in Base64.
        let wanted = ((id_bytes + STEM_EXTRA_BYTES) * 4).div_ceil(3);
        let words = (1 + wanted).div_ceil(WORD_BYTES).min((1 + text.len()) / WORD_BYTES);
        if self.chunks.last().is_none_or(|it| it.len() + words * WORD_BYTES > CHUNK_BYTES) {
            self.chunks.push(Vec::with_capacity(CHUNK_BYTES));
        }
        let number = self.chunks.len() - 1;
        let chunk = &mut self.chunks[number];
        let position = number * CHUNK_BYTES + chunk.len();
        chunk.push(u8::try_from(words).expect("an id has at most 255 bytes"));
        chunk.extend_from_slice(&text[..words * WORD_BYTES - 1]);
        u32::try_from(position / WORD_BYTES).expect("a partition has less than 16 GiB of stems")
    }

    fn hash_token(&self, tenant: TenantId, token: &[u8]) -> Item {
        let hash = xxh3_128_with_seed(token, self.seed ^ tenant.0);
        ((hash >> 64) as u32, (hash >> 32) as u32, hash as u32)
    }

    fn hash_value(&self, tenant: TenantId, value: &[u8]) -> (u32, u32) {
        let hash = xxh3_64_with_seed(value, self.seed ^ tenant.0);
        ((hash >> 32) as u32, hash as u32)
    }
}
