//! The transaction for a service whose schema is loaded at run time, and has no Rust types.
//!
//! Invariant: each function writes the same rows, in the same order, as its typed counterpart.

use std::ops::RangeBounds;
use std::panic::resume_unwind;

use crate::author::table::{
    AbsentKey, Cursor, Entry, Index, Indexes, NumberEncoding, Total, check_amounts, each_entry,
    keep_distinct, keys_of_range, row_of_entry,
};
pub use crate::author::unguessable::{SECRET_OF_SPECS, derive_hash_key, draw_entropy};
use crate::delivery::message::MessageSent;
use crate::delivery::outside_call::{CallKey, EndpointCalled, prepared_request, record_call};
use crate::storage::keyspace::{self, Direction};
use crate::timer::AnyRequest;
pub use crate::values::failure::is_value_taken;
use crate::values::failure::{Abort, or_abort};
use crate::{
    Bytes, Caller, EventInfo, Fault, Keyspace, Outcome, Page, Read, Reader, Refusal, Resource,
    Rows, TableInfo, To, Tx,
};

/// The encoded primary key of a row, and then the encoded fields of each index. See
/// [`add_item_entry`](crate::table::add_item_entry) for an index on a list.
pub type RowKeys = Vec<Vec<u8>>;

/// A table.
pub trait Table {
    /// Returns the description.
    fn info(&self) -> &TableInfo;

    /// Returns the keys of a stored row.
    fn keys(&self, row: &[u8]) -> RowKeys;

    /// Returns a time of the primary key that a row lacks.
    fn absent_key(&self, row: &[u8]) -> Option<AbsentKey>;
}

/// Returns the row with these fields in the primary key (index 0) or in a unique index.
pub fn get(read: &dyn Read, table: &TableInfo, index: u32, fields: &[u8]) -> Option<Bytes> {
    table.lifetime.check_read(table.name, read);
    let value = Index::of(table, index).first(read, &|out| out.extend_from_slice(fields))?;
    Some(if index == 0 { value } else { row_of_entry(read, table.id, &value) })
}

/// Like [`get`], without a copy. `found` must not use `read`.
pub fn with_row(
    read: &dyn Read,
    table: &TableInfo,
    index: u32,
    fields: &[u8],
    found: &mut dyn FnMut(&[u8]),
) {
    if index > 0 {
        return get(read, table, index, fields).iter().for_each(|row| found(row));
    }
    table.lifetime.check_read(table.name, read);
    read.with_value((table.id, 0), &|out| out.extend_from_slice(fields), found);
}

/// Like [`Rows::put`].
pub fn put(rows: &mut Rows<'_>, table: &dyn Table, keys: &RowKeys, row: &[u8]) {
    let (info, primary) = (table.info(), &keys[0]);
    info.lifetime.check_write(info.name, rows);
    if let Some(absent) = table.absent_key(row) {
        absent.check(info.name, rows);
    }
    check_amounts(rows, (info.name, "its key"), primary);
    if !info.indexes.is_empty() {
        let stale = stored_entries(rows, table, primary).unwrap_or_default();
        let fresh = entries(rows, info, keys);
        indexes(info).replace_entries(rows, primary, stale, fresh);
    }
    rows.put_raw(info.id, 0, primary, row);
}

/// Like [`Rows::delete`].
pub fn delete(rows: &mut Rows<'_>, table: &dyn Table, primary: &[u8]) {
    let info = table.info();
    info.lifetime.check_write(info.name, rows);
    if !info.indexes.is_empty() {
        let Some(stale) = stored_entries(rows, table, primary) else { return };
        indexes(info).replace_entries(rows, primary, stale, Vec::new());
    }
    rows.delete_raw(info.id, 0, primary);
}

/// Like [`crate::Table::is_complete`].
pub fn is_complete(read: &dyn Read, table: &TableInfo, index: u32) -> bool {
    Index::of(table, index).is_complete(read)
}

fn indexes(table: &TableInfo) -> Indexes<impl Fn(u32) -> Index> {
    Indexes { table: table.name, infos: table.indexes, find: move |it| Index::of(table, it) }
}

fn stored_entries(rows: &Rows<'_>, table: &dyn Table, primary: &[u8]) -> Option<Vec<Entry>> {
    let mut keys = None;
    rows.with_stored_row(table.info().id, primary, &mut |row| keys = Some(table.keys(row)));
    Some(entries(rows, table.info(), &keys?))
}

fn entries(read: &dyn Read, table: &TableInfo, keys: &RowKeys) -> Vec<Entry> {
    entries_of_version(|| read.version(), table, keys)
}

pub(crate) fn entries_of_version(
    version: impl Fn() -> u32,
    table: &TableInfo,
    keys: &RowKeys,
) -> Vec<Entry> {
    let is_active =
        |index: &u32| Index::of(table, *index).added.is_none_or(|it| version() >= it.since_version);
    let mut entries = Vec::with_capacity(keys.len() - 1);
    for index in (1..keys.len() as u32).filter(is_active) {
        add_entries(Index::of(table, index), keys, &mut entries);
    }
    keep_distinct(table.indexes, &mut entries);
    entries
}

fn add_entries(index: Index, keys: &RowKeys, entries: &mut Vec<Entry>) {
    let unique = index.info.is_none_or(|info| info.unique);
    each_entry(index.info, &keys[index.number as usize], |fields| {
        entries.push(Entry::new(index, unique, fields.to_vec(), &keys[0]));
    });
}

/// Like [`crate::Scan`].
pub struct Scan {
    table: &'static dyn Table,
    index: u32,
    cursor: Cursor,
    prefix_bytes: usize,
}

impl Scan {
    /// Selects the rows whose first fields in an index are `prefix`, and whose next field is in
    /// `range`.
    pub fn new(
        read: &dyn Read,
        (table, index): (&'static dyn Table, u32),
        prefix: &[u8],
        range: &impl RangeBounds<Vec<u8>>,
        direction: Direction,
    ) -> Scan {
        table.info().lifetime.check_read(table.info().name, read);
        read.note_table(table.info().id);
        let prefix = keyspace::join(read.tenant(), table.info().id, index, prefix);
        let (from, to) = keys_of_range(range, |value| {
            [&prefix[..], value.map_or(&[][..], Vec::as_slice)].concat()
        });
        let mut cursor =
            Cursor::new(read, Index::of(table.info(), index), prefix.len(), (from, to));
        if direction == Direction::Backward {
            cursor.reverse();
        }
        Scan { table, index, cursor, prefix_bytes: prefix.len() }
    }

    /// Omits the rows in which the field after the prefix is absent, like [`crate::Table::range`].
    pub fn require_next_field(&mut self, read: &dyn Read) {
        let index = Index::of(self.table.info(), self.index);
        self.cursor.require_next_field(read, index, self.prefix_bytes);
    }

    /// Returns the next row.
    pub fn next(&mut self, read: &dyn Read) -> Option<Bytes> {
        self.cursor.next(read)
    }

    /// Returns the number of the remaining rows.
    pub fn count(self, read: &dyn Read) -> usize {
        self.cursor.count(read)
    }

    /// Adds up the field with a number in the remaining rows.
    pub fn sum(self, read: &dyn Read, number: u32, encoding: NumberEncoding) -> Total {
        self.cursor.sum(read, number, encoding)
    }

    /// Like [`crate::Scan::page`].
    pub fn page(mut self, read: &dyn Read, size: i64, token: &str) -> Outcome<Page<Vec<u8>>> {
        self.cursor.page(read, self.prefix_bytes, (size, token), <[u8]>::to_vec)
    }

    /// Like [`crate::Scan::after`].
    pub fn skip_past(&mut self, read: &dyn Read, row: &[u8]) {
        self.cursor.assert_rows_have_positions();
        self.cursor.skip_past(self.key_of(read, row));
    }

    fn key_of(&self, read: &dyn Read, row: &[u8]) -> Vec<u8> {
        let index = Index::of(self.table.info(), self.index);
        let (keys, mut entries) = (self.table.keys(row), Vec::new());
        add_entries(index, &keys, &mut entries);
        self.cursor.position(read, (index, self.prefix_bytes), entries, &keys[0])
    }
}

/// Returns an event with sealed personal values, or `None` if it has none.
pub fn seal(tx: &mut Tx<'_>, event: &EventInfo, clear: &[u8]) -> Option<Vec<u8>> {
    tx.seal_event(event.id, clear)
}

/// Like [`Tx::record`], after [`seal`]. The caller must apply the event to the returned rows.
pub fn record<'t>(
    tx: &'t mut Tx<'_>,
    event: &EventInfo,
    needed_version: u32,
    bytes: &[u8],
) -> Rows<'t> {
    tx.require_version(event.name, needed_version);
    tx.rows().note_needed_version(event.id, needed_version);
    tx.access().charge(Resource::Events, 1);
    tx.access().charge(Resource::Bytes, bytes.len());
    tx.recorded.push_encoded(event.id, bytes);
    tx.rows()
}

/// Reports the first version of `apply` that has all fields of a committed event.
pub fn note_needed_version(rows: &Rows<'_>, event: &EventInfo, needed: u32) {
    rows.note_needed_version(event.id, needed);
}

/// Reports the value of a field `new_id` in an event that is being applied.
pub fn note_new_id(rows: &mut Rows<'_>, id: u64) {
    rows.note_new_id(id);
}

/// Reports the fuel of a request, and whether its `apply` has read the active version.
pub fn note_use(tx: &mut Tx<'_>, fuel: u64, has_read_version: bool) {
    tx.recorded.fuel += fuel;
    tx.recorded.has_read_version |= has_read_version;
}

/// Reports that the engine has ended the code at one of its limits.
pub fn note_limit(tx: &mut Tx<'_>) {
    tx.recorded.has_hit_limit = true;
}

/// Like [`Tx::cancel`].
pub fn cancel(tx: &mut Tx<'_>, request: AnyRequest) {
    tx.cancel_encoded(request);
}

/// Like [`Tx::send`].
pub fn send(tx: &mut Tx<'_>, to: To<'_>, message: MessageSent) {
    tx.record_message(to, message);
}

/// Like [`Tx::call_endpoint`].
pub fn call_endpoint(
    tx: &mut Tx<'_>,
    mut request: AnyRequest,
    call: impl FnOnce(AnyRequest) -> Outcome<EndpointCalled>,
) {
    let value = std::mem::take(&mut request.value);
    request.value = prepared_request(tx, request.name(), value);
    let key = CallKey::next(tx, request.name());
    record_call(tx, call(request), key);
}

/// Ends the request with a refusal.
pub fn abort(refusal: Refusal) -> ! {
    resume_unwind(Box::new(Abort::Refused(refusal)))
}

/// The access of a feature or a query.
pub trait RequestAccess: Read {
    /// Returns the sender of the request.
    fn caller(&self) -> &Caller;
}

impl RequestAccess for Tx<'_> {
    fn caller(&self) -> &Caller {
        Tx::caller(self)
    }
}

impl RequestAccess for Reader<'_> {
    fn caller(&self) -> &Caller {
        Reader::caller(self)
    }
}

/// Access to the rows of the platform, outside of the budget of a request.
pub trait PlatformRows: Read {
    /// Calls `read`, and ends the request after a fault.
    fn read_platform<T>(&self, read: impl FnOnce(&dyn Keyspace) -> Result<T, Fault>) -> T;
}

macro_rules! platform_rows {
    ($($type:ident),*) => {$(
        impl PlatformRows for $type<'_> {
            fn read_platform<T>(&self, read: impl FnOnce(&dyn Keyspace) -> Result<T, Fault>) -> T {
                or_abort(read(self.keyspace()))
            }
        }
    )*};
}
platform_rows!(Tx, Reader, Rows);

/// Returns the number of events of a transaction, including those of timers, messages and calls.
pub fn event_count(tx: &Tx<'_>) -> usize {
    tx.recorded.iter().len()
}
