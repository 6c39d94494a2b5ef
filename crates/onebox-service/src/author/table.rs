//! Typed tables, stored in a [`Keyspace`](crate::Keyspace). Rows are protobuf messages. Writing a
//! row also updates its index entries.
//!
//! Format of stored keys and values:
//!
//! | key | value |
//! |---|---|
//! | `(tenant, table, 0, primary key...)` | the encoded row |
//! | `(tenant, table, n, indexed fields...)` for a unique index that was not added later | the encoded primary key |
//! | `(tenant, table, n, indexed fields..., primary key...)` for other indexes, and if a field is absent | the encoded primary key |
//!
//! An index on a list has an entry for each distinct item, which takes the place of the list.

use std::collections::{BTreeSet, VecDeque};
use std::marker::PhantomData;
use std::ops::{Bound, ControlFlow, RangeBounds};

use foundationdb_tuple::TuplePack;
use prost::Message;

pub use self::absence::{Absence, AbsentKey, lacks_field};
pub(crate) use self::index::Index;
pub use self::items::add_item_entry;
pub(crate) use self::items::each_entry;
use self::legacy::FormerTimes;
pub use self::older_entries::OlderEntries;
pub use self::page::{PAGE_BYTES, PAGE_ROWS_DEFAULT, PAGE_ROWS_MAX, Page, PageTokens};
pub use self::page_key::{PageKey, PageRules};
use self::spellings::Spellings;
pub use self::spellings::{INDEX_LOADING, PERSONS_PER_VALUE_MAX};
pub use self::totals::{NumberEncoding, Total};
use crate::author::tx::{ScanPage, abort_with};
use crate::storage::amount_keys::has_malformed;
use crate::storage::key_fields::{KeyFields, MALFORMED, NULL, elements, has_null};
use crate::storage::keyspace::{self, Bytes, Direction};
use crate::{AddedIndex, IndexInfo, Lifetime, Read, Reason, Rows};

mod absence;
mod duplicates;
mod index;
pub mod inspection;
mod items;
pub(crate) mod legacy;
mod older_entries;
mod page;
mod page_key;
mod spellings;
mod totals;

/// Number of rows in the first page of a scan. Each following page is four times larger.
const SCAN_PAGE_FIRST: usize = 16;
/// Maximum number of rows in a page of a scan.
const SCAN_PAGE_MAX: usize = 1024;
/// A page of wider rows ends early, because no budget bounds the rows that are only read ahead.
const SCAN_PAGE_BYTES_PER_ROW: usize = 1024;
/// The most index entries of a row that a write compares in pairs. A list can have many more.
const COMPARED_ENTRIES_MAX: usize = 32;

/// A value or tuple of values that can be encoded as a key: integers, bools, `&str`, `&[u8]`.
pub trait Key: TuplePack {}
impl<T: TuplePack> Key for T {}

/// A message with the option `(onebox.table)`. Generated code implements this trait.
pub trait Row: Message + Default {
    /// The id of the table.
    const TABLE: u32;
    /// The name of the table, for error messages.
    const NAME: &'static str;
    /// True if the table has indexes. Without indexes, a write does not need to read the old row.
    const INDEXED: bool;
    /// See [`TableInfo::indexes`](crate::TableInfo::indexes).
    #[doc(hidden)]
    const INDEXES: &'static [IndexInfo] = &[];
    /// The indexes that have a `since_version`.
    const ADDED_INDEXES: &'static [AddedIndex] = &[];
    /// The number of each index with personal fields, and its
    /// [positions of them](crate::IndexInfo::personal).
    #[doc(hidden)]
    const PERSONAL_INDEXES: &'static [(u32, u32)] = &[];
    /// True if the primary key has a decimal or money.
    #[doc(hidden)]
    const HAS_AMOUNT_IN_KEY: bool = false;
    /// The migrations that fill and replace the table.
    const LIFETIME: Lifetime = Lifetime::UNLIMITED;
    /// Appends the encoded primary key.
    fn pack_key(&self, out: &mut Vec<u8>);
    /// Calls `each` for every index. The arguments are the number of the index (starting at 1),
    /// true for a unique index, and the encoding of the indexed fields of this row. An index on a
    /// list has one call for each item.
    fn pack_indexes(&self, each: &mut dyn FnMut(u32, bool, Vec<u8>));
    #[doc(hidden)]
    fn absent_key(&self) -> Option<AbsentKey> {
        None
    }
    #[doc(hidden)]
    fn write_row(&self, out: &mut Vec<u8>) {
        self.encode_raw(out);
    }
    /// Returns `None` if prost must decode the row.
    #[doc(hidden)]
    fn read_row(_bytes: &[u8]) -> Option<Self> {
        None
    }
}

/// Read access to one table. Generated code wraps it in an accessor whose methods have the names of
/// fields, for example `by_parent`.
pub struct Table<'t, R: Row> {
    read: &'t dyn Read,
    row: PhantomData<R>,
}

impl<'t, R: Row> Table<'t, R> {
    /// Creates an accessor that reads through `read`.
    pub fn new(read: &'t dyn Read) -> Table<'t, R> {
        R::LIFETIME.check_read(R::NAME, read);
        Table { read, row: PhantomData }
    }

    /// Returns the row with this primary key, or `None`.
    pub fn get(&self, key: &impl Key) -> Option<R> {
        read_row(self.read, &|out| keyspace::pack_onto(key, out))
    }

    /// Like [`Table::get`], and faster.
    #[doc(hidden)]
    #[inline]
    pub fn find(&self, key: &impl KeyFields) -> Option<R> {
        read_row(self.read, &|out| key.append_to(out))
    }

    /// Returns the row with these values in the unique index number `index`, or `None`. Of the
    /// duplicates in an added index, it returns the one with the lowest primary key.
    pub fn unique(&self, index: u32, fields: &impl Key) -> Option<R> {
        let primary =
            Index::of_row::<R>(index).first(self.read, &|out| keyspace::pack_onto(fields, out))?;
        let row = read_row(self.read, &|out| out.extend_from_slice(&primary));
        Some(row.unwrap_or_else(|| missing_row(R::TABLE)))
    }

    /// Iterates over the rows whose first fields in index number `index` have the values `prefix`.
    /// The rows are sorted by the fields of the index. Index 0 is the primary key.
    pub fn starting_with(&self, index: u32, prefix: &impl Key) -> Scan<'t, R> {
        Scan::new(self.read, index, &|out| keyspace::pack_onto(prefix, out))
    }

    /// Iterates over the rows whose first fields in index number `index` have the values that
    /// `prefix` encodes, and whose next field is in `range`. The rows are sorted by the fields of
    /// the index. An absent value is in no range, not even in `..`.
    pub fn range<K: Key>(
        &self,
        index: u32,
        prefix: &dyn Fn(&mut Vec<u8>),
        range: &impl RangeBounds<K>,
    ) -> Scan<'t, R> {
        let bound = |value: Option<&K>| {
            let mut key = Vec::with_capacity(32);
            keyspace::pack_head(self.read.tenant(), R::TABLE, index, &mut key);
            prefix(&mut key);
            if let Some(value) = value {
                keyspace::pack_onto(value, &mut key);
            }
            key
        };
        let prefix_bytes = bound(None).len();
        let mut scan = Scan::between(self.read, index, prefix_bytes, keys_of_range(range, bound));
        scan.cursor.require_next_field(self.read, Index::of_row::<R>(index), prefix_bytes);
        scan
    }

    /// Returns true if index number `index` contains all rows of the tenant, and can be read.
    pub fn is_complete(&self, index: u32) -> bool {
        Index::of_row::<R>(index).is_complete(self.read)
    }

    /// Iterates over all rows, ordered by primary key.
    pub fn all(&self) -> Scan<'t, R> {
        Scan::new(self.read, 0, &|_| {})
    }
}

/// Returns the first key of a range, and the key after it. `bound` appends a value to the prefix.
pub(crate) fn keys_of_range<K>(
    range: &impl RangeBounds<K>,
    bound: impl Fn(Option<&K>) -> Vec<u8>,
) -> (Vec<u8>, Vec<u8>) {
    let from = match range.start_bound() {
        Bound::Included(first) => bound(Some(first)),
        Bound::Excluded(before) => keyspace::end_of_prefix(bound(Some(before))),
        Bound::Unbounded => bound(None),
    };
    let to = match range.end_bound() {
        Bound::Included(last) => keyspace::end_of_prefix(bound(Some(last))),
        Bound::Excluded(after) => bound(Some(after)),
        Bound::Unbounded => keyspace::end_of_prefix(bound(None)),
    };
    // A range whose end precedes its start is empty.
    let to = to.max(from.clone());
    (from, to)
}

/// An iterator over rows. It reads them in pages of growing size.
pub struct Scan<'t, R: Row> {
    read: &'t dyn Read,
    cursor: Cursor,
    /// The length of the prefix that all keys of the scan share.
    prefix_bytes: usize,
    row: PhantomData<R>,
}

impl<'t, R: Row> Scan<'t, R> {
    fn new(read: &'t dyn Read, index: u32, prefix: &dyn Fn(&mut Vec<u8>)) -> Scan<'t, R> {
        let mut from = Vec::with_capacity(32);
        keyspace::pack_head(read.tenant(), R::TABLE, index, &mut from);
        prefix(&mut from);
        let to = [&from[..], &[0xff]].concat();
        Scan::between(read, index, from.len(), (from, to))
    }

    fn between(
        read: &'t dyn Read,
        index: u32,
        prefix_bytes: usize,
        (from, to): (Vec<u8>, Vec<u8>),
    ) -> Scan<'t, R> {
        Scan {
            read,
            cursor: Cursor::new(read, Index::of_row::<R>(index), prefix_bytes, (from, to)),
            prefix_bytes,
            row: PhantomData,
        }
    }

    /// Reverses the order of the rows: `reader.orders().by_customer(name).rev()`.
    ///
    /// # Panics
    /// If the scan has begun.
    #[must_use]
    pub fn rev(mut self) -> Scan<'t, R> {
        self.cursor.reverse();
        self
    }
}

impl<R: Row> Iterator for Scan<'_, R> {
    type Item = R;

    fn next(&mut self) -> Option<R> {
        self.cursor.next(self.read).map(|row| decode(&row))
    }

    /// Reads no row, and uses little of the budget.
    fn count(self) -> usize {
        self.cursor.count(self.read)
    }
}

/// The position of a scan, without the type of its rows.
pub(crate) struct Cursor {
    table: u32,
    index: u32,
    /// Names the list in a page token.
    list: Index,
    from: Vec<u8>,
    to: Vec<u8>,
    direction: Direction,
    page: VecDeque<Bytes>,
    /// The number of rows to read for the next page.
    next_page_rows: usize,
    /// True if the keyspace has no rows after this page.
    is_last_page: bool,
    /// Only an index with personal fields has them.
    spellings: Option<Box<Spellings>>,
    former_times: Option<FormerTimes>,
}

impl Cursor {
    /// Both ends of the range begin with the same `prefix_bytes`, which are whole fields.
    pub(crate) fn new(
        read: &dyn Read,
        index: Index,
        prefix_bytes: usize,
        (from, mut to): (Vec<u8>, Vec<u8>),
    ) -> Cursor {
        if let Some(added) = index.added {
            added.require_complete(read);
        }
        let mut former_times = None;
        if index.can_be_absent() {
            let selected = fields_of(&from[..prefix_bytes]);
            former_times = FormerTimes::of(read, index, elements(selected).count());
            if has_null(selected) || has_malformed(selected) {
                to.clone_from(&from);
            }
        }
        let spellings = match index.personal {
            0 => None,
            _ => Spellings::of(read, index, &from[..prefix_bytes]).map(Box::new),
        };
        Cursor {
            table: index.table,
            index: index.number,
            list: index,
            spellings,
            from,
            to,
            direction: Direction::Forward,
            page: VecDeque::new(),
            next_page_rows: SCAN_PAGE_FIRST,
            is_last_page: false,
            former_times,
        }
    }

    /// Omits the rows in which the field after the prefix is absent or malformed, for a range of that
    /// field.
    #[inline]
    pub(crate) fn require_next_field(
        &mut self,
        read: &dyn Read,
        index: Index,
        prefix_bytes: usize,
    ) {
        assert!(
            [&self.from, &self.to].iter().all(|end| end.get(prefix_bytes) != Some(&MALFORMED)),
            "cannot read a range that begins or ends at a malformed Decimal or Money"
        );
        if !index.can_be_absent() {
            return;
        }
        let prefix = &self.from[..prefix_bytes];
        if self.to.get(prefix_bytes).is_some_and(|code| *code > MALFORMED) {
            self.to = [prefix, &[MALFORMED]].concat();
        }
        self.former_times = FormerTimes::of(read, index, elements(fields_of(prefix)).count() + 1);
        let first_value = [prefix, &[NULL + 1]].concat();
        if self.from < first_value {
            self.from = if first_value <= self.to { first_value } else { self.to.clone() };
        }
    }

    /// Checks that the fields of a row, as the reader sees them, give its position in the scan.
    pub(crate) fn assert_rows_have_positions(&self) {
        assert!(
            self.spellings.as_ref().is_none_or(|it| !it.is_ordered_by_tokens),
            "cannot continue after a row in index {} of table {}: personal fields have no order; \
             use page()",
            self.index,
            self.table
        );
    }

    pub(crate) fn reverse(&mut self) {
        self.assert_unused();
        self.direction = match self.direction {
            Direction::Forward => Direction::Backward,
            Direction::Backward => Direction::Forward,
        };
    }

    fn assert_unused(&self) {
        let is_unused = self.next_page_rows == SCAN_PAGE_FIRST;
        assert!(is_unused, "call rev(), after() and page() before the first row of a scan");
    }

    /// Removes a key from the range, and all keys that the scan visits before it.
    pub(crate) fn skip_past(&mut self, mut key: Vec<u8>) {
        match self.direction {
            Direction::Forward if key >= self.from => {
                key.push(0);
                self.from = if key <= self.to { key } else { self.to.clone() };
            }
            Direction::Backward if key < self.to => {
                self.to = if key >= self.from { key } else { self.from.clone() };
            }
            Direction::Forward | Direction::Backward => {}
        }
    }

    fn scan(&self, read: &dyn Read, each: &mut keyspace::EachRow<'_>) {
        let Some(times) = self.former_times else { return self.scan_entries(read, each) };
        self.scan_entries(read, &mut |key, primary| match times.hides(read, key, primary) {
            true => ControlFlow::Continue(()),
            false => each(key, primary),
        });
    }

    fn scan_entries(&self, read: &dyn Read, each: &mut keyspace::EachRow<'_>) {
        if let Some(spellings) = &self.spellings {
            return spellings.scan(read, self.direction, (&self.from, &self.to), each);
        }
        match self.direction {
            Direction::Forward => read.scan(&self.from, &self.to, each),
            Direction::Backward => read.scan_backward(&self.from, &self.to, each),
        }
    }

    /// Returns the next encoded row.
    pub(crate) fn next(&mut self, read: &dyn Read) -> Option<Bytes> {
        if self.page.is_empty() && !self.is_last_page {
            self.fetch(read);
        }
        let value = self.page.pop_front()?;
        read.charge_scanned(value.len());
        Some(if self.index == 0 { value } else { row_of_entry(read, self.table, &value) })
    }

    fn fetch(&mut self, read: &dyn Read) {
        let wanted = self.next_page_rows;
        self.next_page_rows = (wanted * 4).min(SCAN_PAGE_MAX);
        let (mut page, mut last) = (std::mem::take(&mut self.page), None);
        let mut bytes = 0;
        let mut add = |key: &[u8], value: &[u8]| {
            page.push_back(Bytes::from(value));
            bytes += value.len();
            if page.len() < wanted && bytes < wanted * SCAN_PAGE_BYTES_PER_ROW {
                return ControlFlow::Continue(());
            }
            last = Some(key.to_vec());
            ControlFlow::Break(())
        };
        let kind = if wanted == SCAN_PAGE_FIRST { ScanPage::First } else { ScanPage::Further };
        read.read_ahead(kind, &mut || self.scan(read, &mut add));
        self.page = page;
        match last {
            Some(last) => self.skip_past(last),
            None => self.is_last_page = true,
        }
    }
}

fn fields_of(key: &[u8]) -> &[u8] {
    keyspace::split(key).expect("the key has a head").fields
}

/// Writes a row and updates its index entries.
pub(crate) fn put<R: Row>(rows: &mut Rows<'_>, row: &R) {
    R::LIFETIME.check_write(R::NAME, rows);
    if let Some(absent) = row.absent_key() {
        absent.check(R::NAME, rows);
    }
    if R::HAS_AMOUNT_IN_KEY {
        let mut primary = Vec::with_capacity(24);
        row.pack_key(&mut primary);
        check_amounts(rows, (R::NAME, "its key"), &primary);
    }
    if R::INDEXED {
        let mut primary = Vec::with_capacity(24);
        row.pack_key(&mut primary);
        let old = stored_row::<R>(rows, &primary);
        let stale = old.as_ref().map(|old| entries(rows, old, &primary)).unwrap_or_default();
        let fresh = entries(rows, row, &primary);
        let indexes = Indexes { table: R::NAME, infos: R::INDEXES, find: Index::of_row::<R> };
        indexes.replace_entries(rows, &primary, stale, fresh);
    }
    rows.put_message(row);
}

/// Fails a new request that would add a malformed amount to a key or an index.
#[inline]
pub(crate) fn check_amounts(rows: &Rows<'_>, (table, place): (&str, &str), fields: &[u8]) {
    assert!(
        !(rows.is_of_new_request() && has_malformed(fields)),
        "cannot write a row of table {table}: {place} has a malformed Decimal or Money; correct \
         the code that computes the value"
    );
}

/// The indexes of a typed or an untyped table.
pub(crate) struct Indexes<F> {
    /// The public name.
    pub(crate) table: &'static str,
    pub(crate) infos: &'static [IndexInfo],
    /// Returns the index with a number.
    pub(crate) find: F,
}

impl<F: Fn(u32) -> Index> Indexes<F> {
    /// Replaces the index entries of the row with this primary key.
    #[inline]
    pub(crate) fn replace_entries(
        &self,
        rows: &mut Rows<'_>,
        primary: &[u8],
        mut stale: Vec<Entry>,
        mut fresh: Vec<Entry>,
    ) {
        let find = &self.find;
        if legacy::concerns(self.infos) {
            let convert = |it: Entry| legacy::stale(rows, find(it.index), it, primary);
            stale = stale.into_iter().map(convert).collect();
            let convert = |it: Entry| legacy::fresh(rows, find(it.index), it, primary);
            fresh = fresh.into_iter().map(convert).collect();
        }
        keep_changes(&mut stale, &mut fresh);
        for entry in &fresh {
            let index = find(entry.index);
            if index.can_be_absent() {
                check_amounts(rows, (self.table, "an index"), &entry.fields);
            }
            let is_checked = index.is_guarded() && rows.is_of_new_request();
            if is_checked && !index.admit(rows, entry, primary) {
                duplicate(rows, index, self.table);
            }
        }
        let table = find(0).table;
        if rows.access().keeps_duplicates {
            return duplicates::replace_entries(rows, table, primary, &stale, &fresh);
        }
        for entry in &stale {
            rows.delete_raw(table, entry.index, &entry.fields);
        }
        for entry in &fresh {
            let taken = entry.unique
                && rows
                    .get(table, entry.index, &|out| out.extend_from_slice(&entry.fields))
                    .is_some();
            if taken {
                duplicate(rows, find(entry.index), self.table);
            }
            rows.put_raw(table, entry.index, &entry.fields, primary);
        }
    }
}

/// Removes the entries that both rows have. Keeps the order, on which the hash of the written rows
/// depends.
#[inline]
fn keep_changes(stale: &mut Vec<Entry>, fresh: &mut Vec<Entry>) {
    if stale.len().max(fresh.len()) > COMPARED_ENTRIES_MAX {
        return keep_changes_of_many(stale, fresh);
    }
    fresh.retain(|entry| {
        stale.iter().position(|old| old == entry).map(|at| stale.remove(at)).is_none()
    });
}

#[cold]
fn keep_changes_of_many(stale: &mut Vec<Entry>, fresh: &mut Vec<Entry>) {
    let [old, new] = [&stale, &fresh].map(|entries| BTreeSet::from_iter(entries.iter().cloned()));
    stale.retain(|entry| !new.contains(entry));
    fresh.retain(|entry| !old.contains(entry));
}

/// Removes the entries of the repeated items of lists.
#[inline]
pub(crate) fn keep_distinct(indexes: &[IndexInfo], entries: &mut Vec<Entry>) {
    if indexes.iter().any(|index| index.list.is_some()) {
        entries.sort_unstable();
        entries.dedup();
    }
}

/// Refuses a new request, and panics for a committed event. The text omits the values, because they
/// can be personal.
#[cold]
fn duplicate(rows: &Rows<'_>, index: Index, table: &str) -> ! {
    let fields = match index.info {
        Some(info) => Vec::from_iter(info.fields.iter().map(|field| field.name)).join(" and "),
        None => format!("values in index {}", index.number),
    };
    let problem = format!("table {table} already has a row with the same {fields}");
    assert!(rows.is_of_new_request(), "{problem}, and the index is unique");
    abort_with(Reason::ValueTaken.refusal(format!("{problem}; use another value")))
}

/// Deletes a row and its index entries. Does nothing if the row does not exist.
pub(crate) fn delete<R: Row>(rows: &mut Rows<'_>, key: &impl Key) {
    R::LIFETIME.check_write(R::NAME, rows);
    let mut primary = Vec::with_capacity(24);
    keyspace::pack_onto(key, &mut primary);
    if R::INDEXED {
        let Some(old) = stored_row::<R>(rows, &primary) else { return };
        let stale = entries(rows, &old, &primary);
        let indexes = Indexes { table: R::NAME, infos: R::INDEXES, find: Index::of_row::<R> };
        indexes.replace_entries(rows, &primary, stale, Vec::new());
    }
    rows.delete_raw(R::TABLE, 0, &primary);
}

#[inline]
fn stored_row<R: Row>(rows: &Rows<'_>, primary: &[u8]) -> Option<R> {
    let mut row = None;
    rows.with_stored_row(R::TABLE, primary, &mut |value| row = Some(decode(value)));
    row
}

/// Computes the index entries of the encoded rows of one table.
#[doc(hidden)]
#[derive(Debug, Clone, Copy)]
pub struct RowEntries {
    pub(crate) table: u32,
    pub(crate) entries: IndexEntries,
}

impl RowEntries {
    /// Describes the table with rows of type `R`.
    pub const fn of<R: Row>() -> RowEntries {
        RowEntries { table: R::TABLE, entries: index_entries::<R> }
    }
}

/// An index entry of a row.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry {
    pub(crate) index: u32,
    unique: bool,
    pub(crate) fields: Vec<u8>,
}

impl Entry {
    #[inline]
    pub(crate) fn new(index: Index, unique: bool, mut fields: Vec<u8>, primary: &[u8]) -> Entry {
        let unique =
            unique && !(index.can_be_absent() && (has_null(&fields) || has_malformed(&fields)));
        if !unique {
            fields.extend_from_slice(primary);
        }
        Entry { index: index.number, unique, fields }
    }
}

/// The type of [`index_entries`].
pub(crate) type IndexEntries = fn(&[u8], u32) -> (Vec<u8>, Vec<Entry>);

/// Returns the primary key of an encoded row, and its entries in the indexes of a version.
pub(crate) fn index_entries<R: Row>(row: &[u8], version: u32) -> (Vec<u8>, Vec<Entry>) {
    let (row, mut primary) = (decode::<R>(row), Vec::new());
    row.pack_key(&mut primary);
    let entries = entries_of_version(&|| version, &row, &primary);
    (primary, entries)
}

/// Returns the entries of a row in the indexes of the active version.
fn entries<R: Row>(read: &dyn Read, row: &R, primary: &[u8]) -> Vec<Entry> {
    entries_of_version(&|| read.version(), row, primary)
}

fn entries_of_version<R: Row>(version: &impl Fn() -> u32, row: &R, primary: &[u8]) -> Vec<Entry> {
    let mut entries = Vec::new();
    row.pack_indexes(&mut |index, unique, fields| {
        let index = Index::of_row::<R>(index);
        if index.added.is_some_and(|added| version() < added.since_version) {
            return;
        }
        entries.push(Entry::new(index, unique, fields, primary));
    });
    keep_distinct(R::INDEXES, &mut entries);
    entries
}

/// Returns the encoded row to which an index entry refers.
pub(crate) fn row_of_entry(read: &dyn Read, table: u32, primary: &[u8]) -> Bytes {
    let row = read.get(table, 0, &|out| out.extend_from_slice(primary));
    row.unwrap_or_else(|| missing_row(table))
}

fn missing_row(table: u32) -> ! {
    panic!("an index of table {table} refers to a row that does not exist")
}

#[inline]
fn read_row<R: Row>(read: &dyn Read, primary: &dyn Fn(&mut Vec<u8>)) -> Option<R> {
    let mut row = None;
    read.with_value((R::TABLE, 0), primary, &mut |value| row = Some(decode(value)));
    row
}

#[inline]
pub(crate) fn decode<R: Row>(value: &[u8]) -> R {
    R::read_row(value).unwrap_or_else(|| decode_with_prost(value))
}

#[inline(never)]
fn decode_with_prost<R: Row>(value: &[u8]) -> R {
    R::decode(value)
        .unwrap_or_else(|error| panic!("cannot decode a row of table {}: {error}", R::NAME))
}
