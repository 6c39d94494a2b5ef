//! A memtable: the rows written since the previous memtable, each key once.
//!
//! A hash table serves lookups. It is never iterated, because its order is arbitrary. Features scan
//! few of their tables, so the keys of a table are kept in order only after its first scan.

use std::collections::BTreeMap;
use std::hash::BuildHasher;
use std::ops::{Bound, Range};
use std::sync::OnceLock;

use foldhash::fast::FixedState;
use hashbrown::HashTable;
use hashbrown::hash_table::Entry;
use onebox_service::Bytes;

use super::row_buffer::{self, Row, key_prefix};

/// A written value, or `None` as the tombstone of a removed row.
pub(crate) type Slot = Option<Bytes>;

/// The position of a row in its memtable. Rows are numbered in the order of their first writes.
pub(crate) type RowNumber = u32;

/// The estimated memory per row in addition to key and value.
const ROW_OVERHEAD_BYTES: usize = 80;

/// Keys with this many equal first bytes form a group. These bytes usually hold tenant and table.
const GROUP_PREFIX_BYTES: usize = 5;

/// The rows written in one memtable.
#[derive(Debug)]
pub(crate) struct Memtable {
    rows: Vec<StoredRow>,
    /// The keys of all rows, one after the other.
    keys: Vec<u8>,
    numbers: HashTable<RowNumber>,
    hasher: FixedState,
    groups: BTreeMap<u64, Group>,
    bytes: usize,
}

#[derive(Debug)]
struct StoredRow {
    key: Range<usize>,
    slot: Slot,
}

#[derive(Debug, Default)]
struct Group {
    numbers: Vec<RowNumber>,
    /// The same rows by key, from the first scan on.
    ordered: OnceLock<BTreeMap<Box<[u8]>, RowNumber>>,
}

impl Memtable {
    /// Creates a memtable with room for `rows`. The seed keeps clients from choosing keys with
    /// colliding hashes.
    pub(crate) fn new(hash_seed: u64, rows: usize) -> Memtable {
        Memtable {
            rows: Vec::with_capacity(rows),
            keys: Vec::new(),
            numbers: HashTable::with_capacity(rows),
            hasher: FixedState::with_seed(hash_seed),
            groups: BTreeMap::new(),
            bytes: 0,
        }
    }

    /// Returns the value or tombstone written at `key`, if there is one.
    pub(crate) fn get(&self, key: &[u8]) -> Option<&Slot> {
        let number = self.numbers.find(self.hasher.hash_one(key), |row| self.key(*row) == key)?;
        Some(&self.rows[*number as usize].slot)
    }

    pub(crate) fn key(&self, number: RowNumber) -> &[u8] {
        &self.keys[self.rows[number as usize].key.clone()]
    }

    /// Writes a row. Returns its number, and the previous content of the memtable at this key.
    pub(crate) fn write(&mut self, key: &[u8], slot: Slot) -> (RowNumber, Option<Slot>) {
        let key_of = |number: &RowNumber| &self.keys[self.rows[*number as usize].key.clone()];
        let entry = self.numbers.entry(
            self.hasher.hash_one(key),
            |number| key_of(number) == key,
            |number| self.hasher.hash_one(key_of(number)),
        );
        match entry {
            Entry::Occupied(entry) => {
                let number = *entry.get();
                (number, Some(self.replace(number, slot)))
            }
            Entry::Vacant(entry) => {
                let number = RowNumber::try_from(self.rows.len()).expect("a memtable is bounded");
                entry.insert(number);
                self.push(number, key, slot);
                (number, None)
            }
        }
    }

    /// Undoes the newest write. The arguments are the results of [`Memtable::write`].
    pub(crate) fn restore(&mut self, number: RowNumber, before: Option<Slot>) {
        match before {
            Some(slot) => drop(self.replace(number, slot)),
            None => self.pop(number),
        }
    }

    /// Returns all rows in key order.
    pub(crate) fn sorted(&self) -> impl Iterator<Item = Row<'_>> {
        self.groups.values().flat_map(|Group { numbers, .. }| {
            row_buffer::sorted(numbers.len(), numbers.iter().map(|number| self.row(*number)))
        })
    }

    /// Returns the rows of `from <= key < to` in key order. `from` must not exceed `to`.
    pub(crate) fn range<'a>(
        &'a self,
        from: &'a [u8],
        to: &'a [u8],
    ) -> impl Iterator<Item = Row<'a>> {
        let bounds = (Bound::Included(from), Bound::Excluded(to));
        self.groups
            .range(group_of(from)..=group_of(to))
            .flat_map(move |(_, group)| self.ordered(group).range::<[u8], _>(bounds))
            .map(|(_, number)| self.row(*number))
    }

    /// Returns the estimated memory in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the number of rows, including tombstones.
    pub(crate) fn len(&self) -> usize {
        self.rows.len()
    }

    /// Returns whether the memtable has no rows.
    pub(crate) fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    fn row(&self, number: RowNumber) -> Row<'_> {
        (self.key(number), self.rows[number as usize].slot.as_deref())
    }

    fn ordered<'a>(&self, group: &'a Group) -> &'a BTreeMap<Box<[u8]>, RowNumber> {
        let rows = group.numbers.iter().map(|number| (self.key(*number).into(), *number));
        group.ordered.get_or_init(|| rows.collect())
    }

    fn replace(&mut self, number: RowNumber, slot: Slot) -> Slot {
        let row = &mut self.rows[number as usize];
        self.bytes = self.bytes + len_of(&slot) - len_of(&row.slot);
        std::mem::replace(&mut row.slot, slot)
    }

    fn push(&mut self, number: RowNumber, key: &[u8], slot: Slot) {
        self.bytes += len_of(&slot) + key.len() + ROW_OVERHEAD_BYTES;
        self.rows.push(StoredRow { key: self.keys.len()..self.keys.len() + key.len(), slot });
        self.keys.extend_from_slice(key);
        let group = self.groups.entry(group_of(key)).or_default();
        group.numbers.push(number);
        if let Some(ordered) = group.ordered.get_mut() {
            ordered.insert(key.into(), number);
        }
    }

    fn pop(&mut self, number: RowNumber) {
        let row = self.rows.pop().expect("an undone write is in its memtable");
        assert_eq!(number as usize, self.rows.len(), "writes are undone from the newest");
        let key = &self.keys[row.key.clone()];
        self.bytes -= len_of(&row.slot) + key.len() + ROW_OVERHEAD_BYTES;
        let entry = self.numbers.find_entry(self.hasher.hash_one(key), |other| *other == number);
        entry.expect("the hash table has all rows").remove();
        let group = self.groups.get_mut(&group_of(key)).expect("each row has a group");
        group.numbers.pop();
        if let Some(ordered) = group.ordered.get_mut() {
            ordered.remove(key);
        }
        self.keys.truncate(row.key.start);
    }
}

fn group_of(key: &[u8]) -> u64 {
    u64::from_be_bytes(key_prefix(key)) >> (64 - 8 * GROUP_PREFIX_BYTES)
}

fn len_of(slot: &Slot) -> usize {
    slot.as_ref().map_or(0, |value| value.len())
}
