//! A memtable: the writes since the previous memtable, and an index of the newest write of each key.
//!
//! The writes of an entry lie in one buffer, in their order. Once the entry is sealed, the buffer
//! never changes, and the entry's run shares it. An undo only has to restore the index.
//!
//! Many rows are never looked up here, because they are cached or were appended. A lookup therefore
//! adds the new rows of its table to the hash index. Likewise, the keys of a table are kept in order
//! only after its first scan.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, Hasher};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use foldhash::fast::FixedState;
use onebox_service::keyspace::is_of_platform;

use super::digest::hash_in_place;
use super::group_map::GroupMap;
use super::hash_index::HashIndex;
use super::lookahead::LOADED_KEYS_MAX;
use super::row_buffer::{Row, decode_row, decode_rows, encode_row, head_of, key_prefix};
use super::sort::sort_positions;

/// The position of a row in its memtable. Rows are numbered in the order of their first writes.
pub(crate) type RowNumber = u32;

/// Numbers the rows of all memtables of a state, from 1 on. 0 stands for none.
pub(crate) type RowSerial = u64;

/// The encoded writes of a sealed entry.
#[derive(Debug, Clone)]
pub(crate) struct EntryWrites {
    pub(crate) encoded: Arc<Vec<u8>>,
    pub(crate) rows: usize,
    /// The offset of the first write [of the platform](is_of_platform).
    pub(crate) platform_from: Option<usize>,
}

/// The estimated memory per row and per entry, in addition to the writes.
const ROW_OVERHEAD_BYTES: usize = 32;
const ENTRY_OVERHEAD_BYTES: usize = 32;

/// The buffer of the next entry begins with at most this much memory.
const OPEN_BYTES_KEPT_MAX: usize = 8 << 20;

/// Keys with this many equal first bytes form a group. These bytes usually hold tenant and table.
const GROUP_PREFIX_BYTES: usize = 5;

/// A group is appended if at most one of this many rows was not known to be new.
const ROWS_PER_UNPROVEN_MIN: usize = 8;

/// Hashes keys for all tables of a state. The seed keeps clients from choosing colliding keys.
#[derive(Debug, Clone)]
pub(crate) struct KeyHasher(FixedState);

/// A key with its hash.
#[derive(Clone, Copy)]
pub(crate) struct HashedKey<'k> {
    pub(crate) bytes: &'k [u8],
    pub(crate) hash: u64,
}

impl KeyHasher {
    pub(crate) fn new(seed: u64) -> KeyHasher {
        KeyHasher(FixedState::with_seed(seed))
    }

    #[inline]
    pub(crate) fn hash<'k>(&self, bytes: &'k [u8]) -> HashedKey<'k> {
        let mut hasher = self.0.build_hasher();
        hasher.write(bytes);
        // The integer adds a round of mixing. The tables use all bits of the hash.
        hasher.write_usize(bytes.len());
        HashedKey { bytes, hash: hasher.finish() }
    }
}

/// The rows written in one memtable.
#[derive(Debug)]
pub(crate) struct Memtable {
    /// The entries that have writes, without the open one.
    sealed: Vec<Arc<Vec<u8>>>,
    open: Vec<u8>,
    /// See [`EntryWrites::platform_from`].
    platform_from: Option<usize>,
    /// The newest write of each row.
    rows: Vec<Place>,
    /// Only the writer uses it. The lock lets a flush share the memtable.
    index: Mutex<HashIndex>,
    hasher: KeyHasher,
    groups: GroupMap<Group>,
    first_serial: RowSerial,
    sealed_bytes: usize,
}

/// The position of a write. The open entry has the number after the sealed ones.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Place {
    pub(crate) entry: u32,
    pub(crate) offset: u32,
}

/// A write, and how to undo it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Write {
    pub(crate) row: RowNumber,
    /// `None` if the memtable did not contain the key.
    before: Option<Place>,
}

#[derive(Debug, Default)]
struct Group {
    numbers: Vec<RowNumber>,
    /// So many of the first rows are in the hash index.
    indexed: AtomicUsize,
    /// The number of rows that the bounds did not prove to be new. An undo does not lower it.
    unproven: usize,
    /// The same rows by key, from the first scan on.
    ordered: OnceLock<BTreeMap<OrderedKey, RowNumber>>,
}

/// A key in the same order. Most keys have no tail, and then need no allocation.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct OrderedKey {
    head: [u64; 2],
    tail: Option<Box<[u8]>>,
    length: u32,
}

impl OrderedKey {
    fn of(key: &[u8]) -> OrderedKey {
        let (head, tail) = (head_of(key), key.get(size_of::<u128>()..).filter(|it| !it.is_empty()));
        let head = [(head >> u64::BITS) as u64, head as u64];
        OrderedKey { head, tail: tail.map(Box::from), length: key.len() as u32 }
    }
}

impl Memtable {
    /// Creates the first memtable of a state.
    pub(crate) fn new(bytes_expected: usize, hasher: KeyHasher) -> Memtable {
        Memtable {
            sealed: Vec::new(),
            open: Vec::new(),
            platform_from: None,
            rows: Vec::new(),
            index: Mutex::new(HashIndex::new(bytes_expected / (4 * ROW_OVERHEAD_BYTES))),
            hasher,
            groups: GroupMap::new(),
            first_serial: 1,
            sealed_bytes: 0,
        }
    }

    /// Creates the next memtable. With room for a few more rows, it rarely has to grow.
    pub(crate) fn successor(&mut self) -> Memtable {
        assert!(self.open.is_empty(), "the memtable must be closed between entries");
        Memtable {
            open: std::mem::take(&mut self.open),
            rows: Vec::with_capacity(self.rows.len() / 8 * 9),
            first_serial: self.first_serial + self.rows.len() as u64,
            ..Memtable::new(self.bytes(), self.hasher.clone())
        }
    }

    /// Returns the number of the row that has a value or tombstone at `key`.
    pub(crate) fn find(&self, key: HashedKey<'_>) -> Option<RowNumber> {
        let Group { numbers, indexed, .. } = self.groups.get(group_of(key.bytes))?;
        let mut index = self.index.lock().unwrap_or_else(PoisonError::into_inner);

        for numbers in numbers[indexed.load(Ordering::Relaxed)..].chunks(LOADED_KEYS_MAX) {
            let hashes = &mut [0; LOADED_KEYS_MAX][..numbers.len()];
            for (hash, number) in hashes.iter_mut().zip(numbers) {
                *hash = self.hasher.hash(self.row(*number).0).hash;
            }
            index.preload(hashes);
            hashes.iter().zip(numbers).for_each(|(hash, number)| index.insert(*hash, *number));
        }
        indexed.store(numbers.len(), Ordering::Relaxed);
        index.find(key.hash, |number| self.row(number).0 == key.bytes)
    }

    #[inline(always)]
    pub(crate) fn row(&self, number: RowNumber) -> Row<'_> {
        let Place { entry, offset } = self.rows[number as usize];
        let writes = self.sealed.get(entry as usize).map_or(&self.open[..], |writes| writes);
        decode_row(&mut &writes[offset as usize..])
    }

    pub(crate) fn serial_of(&self, number: RowNumber) -> RowSerial {
        self.first_serial + u64::from(number)
    }

    /// Returns the number of a row, or `None` if the row belongs to an earlier memtable.
    pub(crate) fn number_of(&self, serial: RowSerial) -> Option<RowNumber> {
        serial.checked_sub(self.first_serial).map(|number| number as RowNumber)
    }

    /// Loads the places of rows into the processor's cache.
    #[inline]
    pub(crate) fn preload(&self, serials: &[RowSerial]) {
        let Some(last) = self.rows.len().checked_sub(1) else { return };
        // Rows of earlier memtables load the last place, so that the loop needs no branch.
        let number = |serial: &RowSerial| serial.wrapping_sub(self.first_serial).min(last as u64);
        let offsets = serials.iter().map(|serial| self.rows[number(serial) as usize].offset);
        std::hint::black_box(offsets.fold(0, |sum, offset| sum ^ offset));
    }

    /// Writes a row that the memtable contains.
    #[inline]
    pub(crate) fn replace(&mut self, number: RowNumber, row: Row<'_>) -> Write {
        let place = self.append(row);
        Write {
            row: number,
            before: Some(std::mem::replace(&mut self.rows[number as usize], place)),
        }
    }

    /// Writes a row that the memtable does not contain.
    #[inline(always)]
    pub(crate) fn insert(&mut self, row @ (key, _): Row<'_>, is_appended: bool) -> Write {
        let number = RowNumber::try_from(self.rows.len()).expect("a memtable is bounded");
        let place = self.append(row);
        self.rows.push(place);
        let group = self.groups.get_or_add(group_of(key));
        group.numbers.push(number);
        group.unproven += usize::from(!is_appended);
        if let Some(ordered) = group.ordered.get_mut() {
            Self::add_ordered(ordered, key, number);
        }
        Write { row: number, before: None }
    }

    #[inline(never)]
    fn add_ordered(ordered: &mut BTreeMap<OrderedKey, RowNumber>, key: &[u8], number: RowNumber) {
        ordered.insert(OrderedKey::of(key), number);
    }

    /// Returns the hash of the newest write, which has this key and value. Returns `None` for the first
    /// write of an entry, before which there is no room.
    #[inline(always)]
    pub(crate) fn hash_newest(&mut self, key: &[u8], value: &[u8]) -> Option<u128> {
        hash_in_place(&mut self.open, key, value)
    }

    /// Undoes the newest write of the open entry.
    pub(crate) fn undo(&mut self, write: Write) {
        let offset = self.rows[write.row as usize].offset as usize;
        if let Some(before) = write.before {
            self.rows[write.row as usize] = before;
        } else {
            self.rows.pop();
            assert_eq!(write.row as usize, self.rows.len(), "writes are undone from the newest");
            let (key, _) = decode_row(&mut &self.open[offset..]);
            let group = self.groups.get_or_add(group_of(key));
            group.numbers.pop();
            if *group.indexed.get_mut() > group.numbers.len() {
                *group.indexed.get_mut() -= 1;
                let index = self.index.get_mut().unwrap_or_else(PoisonError::into_inner);
                index.remove(self.hasher.hash(key).hash, write.row);
            }
            if let Some(ordered) = group.ordered.get_mut() {
                ordered.remove(&OrderedKey::of(key));
            }
        }
        self.open.truncate(offset);
        self.platform_from.take_if(|from| *from == offset);
    }

    /// Ends the open entry, which has this many writes. Returns them, if there are any.
    pub(crate) fn seal(&mut self, rows: usize) -> Option<EntryWrites> {
        if self.open.is_empty() {
            return None;
        }
        // Entries of similar size fill their buffers, and then need no copy.
        let bytes = self.open.len();
        let next_bytes = (bytes + bytes / 16).min(OPEN_BYTES_KEPT_MAX);
        let full = std::mem::replace(&mut self.open, Vec::with_capacity(next_bytes));
        let encoded =
            Arc::new(if full.capacity() <= bytes + bytes / 8 { full } else { full.clone() });
        self.sealed_bytes += encoded.len() + ENTRY_OVERHEAD_BYTES;
        self.sealed.push(encoded.clone());
        Some(EntryWrites { encoded, rows, platform_from: self.platform_from.take() })
    }

    /// Makes the newest sealed entry with writes the open one again.
    pub(crate) fn reopen(&mut self) {
        assert!(self.open.is_empty(), "the open entry is undone first");
        let writes = self.sealed.pop().expect("an undone entry is in its memtable");
        self.sealed_bytes -= writes.len() + ENTRY_OVERHEAD_BYTES;
        self.open.extend_from_slice(&writes);
    }

    /// Returns the writes of all sealed entries, from the oldest to the newest.
    pub(crate) fn sealed_writes(&self) -> Vec<EntryWrites> {
        let describe = |encoded: &Arc<Vec<u8>>| EntryWrites {
            encoded: encoded.clone(),
            rows: decode_rows(encoded).count(),
            platform_from: Some(0),
        };
        self.sealed.iter().map(describe).collect()
    }

    /// Returns all rows in key order.
    pub(crate) fn sorted(&self) -> Vec<Row<'_>> {
        let mut all = Vec::with_capacity(self.rows.len());
        for Group { numbers, .. } in self.groups.range(..) {
            let rows = Vec::from_iter(numbers.iter().map(|number| self.row(*number)));
            sort_positions(&rows, &mut |position| all.push(rows[position]));
        }
        all
    }

    /// Returns true if almost all rows in the group of this key were proven to be new.
    pub(crate) fn is_appended(&self, key: &[u8]) -> bool {
        let group = self.groups.get(group_of(key));
        group.is_some_and(|group| group.unproven * ROWS_PER_UNPROVEN_MIN <= group.numbers.len())
    }

    /// Returns the rows of `from <= key < to` in key order. `from` must not exceed `to`.
    pub(crate) fn range<'a>(
        &'a self,
        from: &'a [u8],
        to: &'a [u8],
    ) -> impl DoubleEndedIterator<Item = Row<'a>> {
        let bounds = move || OrderedKey::of(from)..OrderedKey::of(to);
        self.groups
            .range(group_of(from)..=group_of(to))
            .flat_map(move |group| self.ordered(group).range(bounds()))
            .map(|(_, number)| self.row(*number))
    }

    /// Returns the estimated memory in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.sealed_bytes + self.open.len() + self.rows.len() * ROW_OVERHEAD_BYTES
    }

    /// Returns whether the memtable has no rows.
    pub(crate) fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    #[inline(always)]
    fn append(&mut self, row: Row<'_>) -> Place {
        let entry = u32::try_from(self.sealed.len()).expect("a memtable is bounded");
        let offset = u32::try_from(self.open.len()).expect("an entry writes less than 4 GiB");
        if self.platform_from.is_none() && is_of_platform(row.0) {
            self.platform_from = Some(self.open.len());
        }
        encode_row(row, &mut self.open);
        Place { entry, offset }
    }

    fn ordered<'a>(&self, group: &'a Group) -> &'a BTreeMap<OrderedKey, RowNumber> {
        let rows =
            group.numbers.iter().map(|number| (OrderedKey::of(self.row(*number).0), *number));
        group.ordered.get_or_init(|| rows.collect())
    }
}

/// Returns the group of a key. A greater key never has a smaller group.
#[inline]
pub(crate) fn group_of(key: &[u8]) -> u64 {
    let [a, b, c, d, e] = key_prefix::<GROUP_PREFIX_BYTES>(key);
    u64::from(u32::from_be_bytes([a, b, c, d])) << 8 | u64::from(e)
}

#[cfg(test)]
mod tests {
    use super::super::row_buffer::is_less;
    use super::*;

    #[test]
    fn the_fast_comparisons_have_the_order_of_the_bytes() {
        let mut keys = Vec::new();
        for length in 0..20 {
            keys.extend([0, 1, 255].map(|byte| vec![byte; length]));
            keys.extend(
                (0..length).map(|at| Vec::from_iter((0..length).map(|it| (it == at).into()))),
            );
        }
        for (one, other) in keys.iter().flat_map(|one| keys.iter().map(move |it| (one, it))) {
            assert_eq!(OrderedKey::of(one).cmp(&OrderedKey::of(other)), one.cmp(other), "{one:?}");
            assert_eq!(is_less(one, other), one < other, "{one:?} {other:?}");
        }
    }
}
