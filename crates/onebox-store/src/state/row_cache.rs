//! The writer's cache of the rows that it has read. Each write updates it, so a cached value is
//! always the current one, and a flush does not affect the cache.
//!
//! The rows lie one after the other in chunks, and need no allocation of their own. When the cache
//! is full, its oldest chunk keeps only the rows that were used again, and becomes the newest one
//! (the CLOCK algorithm).

use std::collections::VecDeque;
use std::hint::black_box;

use onebox_service::keyspace::table_prefix;

use super::digest::image_hash;
use super::hash_index::HashIndex;
use super::lookahead::LOADED_KEYS_MAX;
use super::memtable::{HashedKey, KeyHasher, RowSerial};
use super::row_buffer::are_equal;

/// The bounds for the size of a chunk. A row that does not fit into a chunk is not cached.
const CHUNK_BYTES_MIN: usize = 1 << 9;
const CHUNK_BYTES_MAX: usize = 1 << 16;

/// Chunks are smaller if the cache would not hold this many of them.
const CHUNKS_MIN: usize = 32;

/// The chunks that keep their used rows during one insertion. This bounds its duration.
const SECOND_CHANCES_MAX: usize = 4;

/// Rows begin at multiples of this size, so that a [`Place`] can address 16 GiB.
const ALIGNMENT: usize = 4;
const OFFSET_BITS: u32 = (CHUNK_BYTES_MAX / ALIGNMENT).ilog2();
const CHUNKS_MAX: usize = 1 << (u32::BITS - OFFSET_BITS);

/// The size of a typical cached row, from which the index gets its number of shards.
const ROW_BYTES_TYPICAL: usize = 64;

/// A row consists of a [`Header`], the key, the value, and spare bytes for a longer value. The header
/// ends with the length of the key, so that the row contains the bytes of its hash.
const HEADER_BYTES: usize = 14;
const KEY_LENGTH_OFFSET: usize = 10;
const SPARE_BYTES_NEW: usize = 14;

#[derive(Debug)]
pub(super) struct RowCache {
    index: HashIndex,
    hasher: KeyHasher,
    chunks: Vec<Vec<u8>>,
    /// The numbers of the chunks in use, from the oldest to the newest.
    order: VecDeque<usize>,
    /// The numbers of the other chunks. They have no memory.
    unused: Vec<usize>,
    chunk_bytes: usize,
    /// One [bit](table_bit) for the tables that ever had a cached row. Other keys need no search.
    tables: u64,
}

/// The chunk and the offset of a row. It is valid until the next insertion or removal.
#[derive(Debug, Clone, Copy)]
struct Place(u32);

/// A row that is read or changed in place.
pub(super) struct CachedRow<'a> {
    header: Header,
    /// The chunk from the row on.
    bytes: &'a mut [u8],
}

#[derive(Clone, Copy)]
struct Header {
    key_bytes: usize,
    value_bytes: usize,
    spare_bytes: usize,
    usage: u8,
    serial: RowSerial,
}

/// The values of [`Header::usage`], and its offset.
const REMOVED: u8 = 0;
const UNUSED: u8 = 1;
const USED: u8 = 2;
const USAGE_OFFSET: usize = 2;

impl RowCache {
    /// Creates a cache for at most about this many bytes.
    pub(super) fn new(bytes_max: usize, hasher: KeyHasher) -> RowCache {
        RowCache {
            index: HashIndex::new(bytes_max / ROW_BYTES_TYPICAL),
            hasher,
            chunks: Vec::new(),
            order: VecDeque::new(),
            unused: Vec::new(),
            tables: 0,
            chunk_bytes: (bytes_max / CHUNKS_MIN).clamp(CHUNK_BYTES_MIN, CHUNK_BYTES_MAX),
        }
    }

    #[inline(always)]
    pub(super) fn get(&mut self, key: HashedKey<'_>) -> Option<CachedRow<'_>> {
        let bytes = self.row_mut(self.find(key)?);
        bytes[USAGE_OFFSET] = USED;
        Some(CachedRow { header: Header::read(bytes), bytes })
    }

    /// Adds a row that is not cached. Evicts rows if the cache would exceed `bytes_max`.
    pub(super) fn insert(
        &mut self,
        key: HashedKey<'_>,
        (value, serial): (&[u8], RowSerial),
        bytes_max: impl FnOnce() -> usize,
    ) {
        let used_bytes = HEADER_BYTES + key.bytes.len() + value.len();
        let row_bytes = (used_bytes + SPARE_BYTES_NEW).next_multiple_of(ALIGNMENT);
        if row_bytes > self.chunk_bytes {
            return;
        }
        let number = self.newest_with_room(row_bytes);
        let number = number.unwrap_or_else(|| self.make_room(row_bytes, bytes_max()));
        let chunk = &mut self.chunks[number];
        let offset = chunk.len();
        let (key_bytes, value_bytes) = (key.bytes.len(), value.len());
        let spare_bytes = row_bytes - used_bytes;
        let header = Header { key_bytes, value_bytes, spare_bytes, usage: UNUSED, serial };
        chunk.extend_from_slice(&header.encode());
        chunk.extend_from_slice(key.bytes);
        chunk.extend_from_slice(value);
        chunk.resize(offset + row_bytes, 0);
        self.tables |= table_bit(key.bytes);
        self.index.insert(key.hash, Place::new(number, offset).0);
    }

    /// Removes a row, if it is cached.
    pub(super) fn remove(&mut self, key: HashedKey<'_>) {
        if let Some(place) = self.find(key) {
            self.remove_at(key, place);
        }
    }

    /// Returns the memory in bytes.
    pub(super) fn memory(&self) -> usize {
        self.index.memory() + self.order.len() * self.chunk_bytes
    }

    /// Returns false if no row of this key's table was ever cached.
    #[inline]
    pub(super) fn may_hold(&self, key: &[u8]) -> bool {
        self.tables & table_bit(key) != 0
    }

    /// Loads the rows with these hashes into the processor's cache, and returns their serials.
    pub(super) fn preload(&self, hashes: &[u64]) -> [RowSerial; LOADED_KEYS_MAX] {
        self.index.preload(hashes);
        // Each search ends with a branch that is hard to predict. The loads get their own loop.
        let mut rows = [&[0; HEADER_BYTES][..]; LOADED_KEYS_MAX];
        let rows = &mut rows[..hashes.len()];
        for (row, hash) in rows.iter_mut().zip(hashes) {
            if let Some(place) = self.index.find(*hash, |_| true) {
                let (number, offset) = Place(place).split();
                let rest = &self.chunks[number][offset..];
                *row = &rest[..rest.len().min(ROW_BYTES_TYPICAL)];
            }
        }
        black_box(rows.iter().fold(0, |sum, row| sum ^ row[0] ^ row[row.len() - 1]));
        let mut serials = [0; LOADED_KEYS_MAX];
        serials.iter_mut().zip(rows).for_each(|(serial, row)| *serial = Header::read(row).serial);
        serials
    }

    #[inline(always)]
    fn find(&self, key: HashedKey<'_>) -> Option<Place> {
        if !self.may_hold(key.bytes) {
            return None;
        }
        let found = self.index.find(
            key.hash,
            #[inline(always)]
            |place| {
                let (number, offset) = Place(place).split();
                are_equal(key_of(&self.chunks[number][offset..]), key.bytes)
            },
        );
        found.map(Place)
    }

    fn row_mut(&mut self, place: Place) -> &mut [u8] {
        let (number, offset) = place.split();
        &mut self.chunks[number][offset..]
    }

    fn remove_at(&mut self, key: HashedKey<'_>, place: Place) {
        self.row_mut(place)[USAGE_OFFSET] = REMOVED;
        self.index.remove(key.hash, place.0);
    }

    fn newest_with_room(&self, row_bytes: usize) -> Option<usize> {
        let has_room = |number: &usize| self.chunks[*number].len() + row_bytes <= self.chunk_bytes;
        self.order.back().copied().filter(has_room)
    }

    /// Frees one chunk if the cache is larger than `bytes_max`.
    pub(super) fn shrink(&mut self, bytes_max: usize) {
        if self.order.len() > 1 && self.memory() > bytes_max {
            let number = self.evict_until(self.chunk_bytes);
            self.order.pop_back();
            self.chunks[number] = Vec::new();
            self.unused.push(number);
        }
    }

    /// Returns the newest chunk, after it has got room for a row.
    #[cold]
    fn make_room(&mut self, row_bytes: usize, bytes_max: usize) -> usize {
        self.shrink(bytes_max);
        let can_grow = self.memory() + self.chunk_bytes <= bytes_max;
        if self.order.is_empty() || (can_grow && self.order.len() < CHUNKS_MAX) {
            let number = self.unused.pop().unwrap_or_else(|| {
                self.chunks.push(Vec::new());
                self.chunks.len() - 1
            });
            self.chunks[number].reserve_exact(self.chunk_bytes);
            self.order.push_back(number);
            return number;
        }
        self.evict_until(row_bytes)
    }

    /// Evicts rows until the newest chunk has so many free bytes, and returns its number.
    fn evict_until(&mut self, free_bytes: usize) -> usize {
        let room = (0..=SECOND_CHANCES_MAX).find_map(|chances| {
            let number = self.evict_from_oldest(chances < SECOND_CHANCES_MAX);
            self.order.push_back(number);
            self.newest_with_room(free_bytes)
        });
        room.expect("the last chunk is empty")
    }

    /// Takes the oldest chunk out of the order, and returns its number.
    fn evict_from_oldest(&mut self, keeps_used: bool) -> usize {
        let number = self.order.pop_front().expect("a full cache has a chunk");
        let (chunk, mut offset, mut kept_bytes) = (&mut self.chunks[number], 0, 0);
        while offset < chunk.len() {
            let header = Header::read(&chunk[offset..]);
            let row = offset..offset + header.row_bytes();
            let (hash, place) =
                (self.hasher.hash(key_of(&chunk[offset..])).hash, Place::new(number, offset).0);
            offset = row.end;
            if header.usage == USED && keeps_used {
                let entry = self.index.find_mut(hash, |other| other == place);
                *entry.expect("the index has all rows") = Place::new(number, kept_bytes).0;
                chunk.copy_within(row, kept_bytes);
                chunk[kept_bytes + USAGE_OFFSET] = UNUSED;
                kept_bytes += header.row_bytes();
            } else if header.usage != REMOVED {
                self.index.remove(hash, place);
            }
        }
        chunk.truncate(kept_bytes);
        number
    }
}

impl CachedRow<'_> {
    #[inline]
    pub(super) fn value(&self) -> &[u8] {
        &self.bytes[HEADER_BYTES + self.header.key_bytes..][..self.header.value_bytes]
    }

    /// Returns the serial as of the last insertion or update.
    pub(super) fn serial(&self) -> RowSerial {
        self.header.serial
    }

    #[inline]
    pub(super) fn hash(&self) -> u128 {
        let end = HEADER_BYTES + self.header.key_bytes + self.header.value_bytes;
        image_hash(&self.bytes[KEY_LENGTH_OFFSET..end])
    }

    /// Replaces the value. Returns false, and changes nothing, if it does not fit.
    #[inline]
    pub(super) fn update(&mut self, value: &[u8], serial: RowSerial) -> bool {
        let old = self.header;
        let spare_bytes = (old.value_bytes + old.spare_bytes).wrapping_sub(value.len());
        if spare_bytes > usize::from(u8::MAX) {
            return false;
        }
        self.header = Header { value_bytes: value.len(), spare_bytes, serial, ..old };
        self.bytes[..HEADER_BYTES].copy_from_slice(&self.header.encode());
        self.bytes[HEADER_BYTES + old.key_bytes..][..value.len()].copy_from_slice(value);
        true
    }
}

impl Place {
    fn new(chunk: usize, offset: usize) -> Place {
        Place((chunk << OFFSET_BITS | (offset / ALIGNMENT)) as u32)
    }

    fn split(self) -> (usize, usize) {
        ((self.0 >> OFFSET_BITS) as usize, (self.0 as usize & ((1 << OFFSET_BITS) - 1)) * ALIGNMENT)
    }
}

impl Header {
    #[inline]
    fn read(row: &[u8]) -> Header {
        let [v0, v1, packed @ .., k0, k1, _, _] =
            *row.first_chunk::<HEADER_BYTES>().expect("a row has a header");
        Header {
            key_bytes: u16::from_le_bytes([k0, k1]).into(),
            value_bytes: u16::from_le_bytes([v0, v1]).into(),
            usage: packed[0],
            spare_bytes: packed[1].into(),
            serial: u64::from_le_bytes(packed) >> 16,
        }
    }

    /// Six bytes of serial last for nine years at a million rows per second, in one process.
    #[inline]
    fn encode(self) -> [u8; HEADER_BYTES] {
        assert!(self.serial >> 48 == 0, "the serials of rows are used up; restart the node");
        let packed = self.serial << 16 | (self.spare_bytes as u64) << 8 | u64::from(self.usage);
        let mut bytes = [0; HEADER_BYTES];
        bytes[..USAGE_OFFSET].copy_from_slice(&(self.value_bytes as u16).to_le_bytes());
        bytes[USAGE_OFFSET..KEY_LENGTH_OFFSET].copy_from_slice(&packed.to_le_bytes());
        bytes[KEY_LENGTH_OFFSET..].copy_from_slice(&(self.key_bytes as u32).to_le_bytes());
        bytes
    }

    fn row_bytes(self) -> usize {
        HEADER_BYTES + self.key_bytes + self.value_bytes + self.spare_bytes
    }
}

/// Returns a bit that is the same for the keys of a table in all tenants.
#[inline(always)]
fn table_bit(key: &[u8]) -> u64 {
    let last_byte = match key {
        [0x15, _, 0x15, table, ..] => *table,
        _ => last_byte_of_table(key),
    };
    1 << (last_byte % 64)
}

#[inline(never)]
fn last_byte_of_table(key: &[u8]) -> u8 {
    *table_prefix(key).and_then(<[u8]>::last).unwrap_or(&0)
}

#[inline]
fn key_of(row: &[u8]) -> &[u8] {
    &row[HEADER_BYTES..][..Header::read(row).key_bytes]
}

#[cfg(test)]
mod tests {
    use super::*;

    const BYTES_MAX: usize = 64 << 10;

    #[test]
    fn a_full_cache_keeps_its_size_and_the_rows_that_are_used() {
        let hasher = KeyHasher::new(1);
        let mut cache = RowCache::new(BYTES_MAX, hasher.clone());
        cache.insert(hasher.hash(b"hot"), (b"value", 7), || BYTES_MAX);
        for number in 0..20_000u32 {
            cache.insert(hasher.hash(&number.to_be_bytes()), (&[1; 40], 0), || BYTES_MAX);
            let row = cache.get(hasher.hash(b"hot")).expect("it is used");
            assert_eq!((row.value(), row.serial()), (&b"value"[..], 7));
            assert!(cache.memory() < BYTES_MAX * 5 / 4);
        }
        assert!(cache.get(hasher.hash(&0u32.to_be_bytes())).is_none());
    }

    #[test]
    fn the_cache_shrinks_when_its_limit_falls() {
        let hasher = KeyHasher::new(1);
        let mut cache = RowCache::new(BYTES_MAX, hasher.clone());
        for number in 0..4_000u32 {
            let bytes_max = if number < 2_000 { BYTES_MAX } else { BYTES_MAX / 4 };
            cache.insert(hasher.hash(&number.to_be_bytes()), (&[1; 200], 0), || bytes_max);
        }
        assert!(cache.memory() <= BYTES_MAX / 4, "{}", cache.memory());
    }
}
