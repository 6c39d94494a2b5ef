//! The *former entries* of release 0.3.0, which stored an absent time as 1970-01-01.
//!
//! The earlier versions of `apply` of an upgraded project still write and find former entries. The
//! later versions replace a former entry when they write its row. Until then, they read the row to
//! distinguish the absent time from the instant 1970-01-01.
//!
//! Invariant: a row has at most one of the two forms of its entry.

use super::{Absence, Entry, Index, fields_of, lacks_field, row_of_entry};
use crate::storage::key_fields::{NULL, elements, has_null};
use crate::storage::keyspace::{self, Bytes};
use crate::values::failure::or_abort;
use crate::{IndexInfo, Read, Rows};

/// The encoding of the integer 0.
const ZERO: u8 = 0x14;
/// The encoding of 1970-01-01.
const EPOCH: [u8; 2] = [ZERO; 2];

/// Returns true if one of the indexes can have former entries.
#[inline]
pub(super) fn concerns(indexes: &[IndexInfo]) -> bool {
    indexes.iter().any(|index| matches!(index.absence, Absence::NullSince { .. }))
}

/// Returns the form of an entry that a version writes, and its other form, if it has one.
pub(crate) fn forms(
    index: Index,
    entry: Entry,
    primary: &[u8],
    version: u32,
) -> (Entry, Option<Entry>) {
    match index.info {
        Some(&IndexInfo { absence: Absence::NullSince { version: since, .. }, unique, .. })
            if has_null(&entry.fields) =>
        {
            let mut fields = Vec::with_capacity(entry.fields.len());
            for element in elements(&entry.fields[..entry.fields.len() - primary.len()]) {
                fields.extend_from_slice(if element == [NULL] { &[ZERO] } else { element });
            }
            let former = Entry::new(index, unique, fields, primary);
            if version < since { (former, Some(entry)) } else { (entry, Some(former)) }
        }
        Some(_) | None => (entry, None),
    }
}

/// Returns the stored form of an entry, or else the form that the version writes. `get` reads the
/// entry with these fields.
pub(crate) fn stored_form(
    index: Index,
    entry: Entry,
    primary: &[u8],
    version: u32,
    get: impl FnOnce(&[u8]) -> Option<Bytes>,
) -> Entry {
    let (own, other) = forms(index, entry, primary, version);
    other.filter(|other| get(&other.fields).as_deref() == Some(primary)).unwrap_or(own)
}

/// Returns the entry of a row that is about to be replaced or deleted.
pub(super) fn stale(rows: &mut Rows<'_>, index: Index, entry: Entry, primary: &[u8]) -> Entry {
    let stored = stored_form(index, entry, primary, rows.version(), |it| holder(rows, index, it));
    upgrade(rows, index, &stored.fields).unwrap_or(stored)
}

/// Returns the entry to write. The instant 1970-01-01 displaces the former entry of another row.
pub(super) fn fresh(rows: &mut Rows<'_>, index: Index, entry: Entry, primary: &[u8]) -> Entry {
    if entry.unique {
        upgrade(rows, index, &entry.fields);
    }
    forms(index, entry, primary, rows.version()).0
}

/// Replaces the entry with these fields if it is a former one. Returns its replacement.
fn upgrade(rows: &mut Rows<'_>, index: Index, stored: &[u8]) -> Option<Entry> {
    let times = FormerTimes::of(rows, index, usize::MAX)?;
    times.at_epoch(stored).next()?;
    let primary = holder(rows, index, stored)?;
    let mut fields = times.with_nulls(rows, stored, &primary)?;
    if index.info?.unique {
        fields.extend_from_slice(&primary);
    }
    rows.delete_raw(index.table, index.number, stored);
    rows.put_raw(index.table, index.number, &fields, &primary);
    Some(Entry { index: index.number, unique: false, fields })
}

/// Reads an entry outside of the budget, which must suffice for the same writes as before.
fn holder(rows: &Rows<'_>, index: Index, fields: &[u8]) -> Option<Bytes> {
    or_abort(rows.keyspace().get(&keyspace::join(rows.tenant(), index.table, index.number, fields)))
}

/// The times of an index that a read compares, and that a former entry can stand for.
#[derive(Clone, Copy)]
pub(super) struct FormerTimes {
    table: u32,
    times: &'static [(usize, u32)],
}

impl FormerTimes {
    /// Returns the times among the first `compared` elements, unless the version has the old rules.
    pub(super) fn of(read: &dyn Read, index: Index, compared: usize) -> Option<FormerTimes> {
        let Absence::NullSince { version, times } = index.absence() else { return None };
        let times = &times[..times.partition_point(|(element, _)| *element < compared)];
        (version < u32::MAX && !times.is_empty() && read.version() >= version)
            .then_some(FormerTimes { table: index.table, times })
    }

    /// Returns true if the row of an entry lacks one of the times.
    pub(super) fn hides(self, read: &dyn Read, key: &[u8], primary: &[u8]) -> bool {
        self.with_nulls(read, fields_of(key), primary).is_some()
    }

    /// Returns the fields with `NULL` for each time that the row lacks, if it lacks any.
    fn with_nulls(self, read: &dyn Read, stored: &[u8], primary: &[u8]) -> Option<Vec<u8>> {
        self.at_epoch(stored).next()?;
        let row = row_of_entry(read, self.table, primary);
        let mut fields = stored.to_vec();
        for (offset, _) in self.at_epoch(stored).filter(|(_, number)| lacks_field(&row, *number)) {
            fields[offset..offset + EPOCH.len()].fill(NULL);
        }
        (fields != stored).then_some(fields)
    }

    /// Returns the offset and the field number of each time that is stored as 1970-01-01.
    fn at_epoch(self, stored: &[u8]) -> impl Iterator<Item = (usize, u32)> {
        self.times.iter().filter_map(move |&(element, number)| {
            let offset: usize = elements(stored).take(element).map(<[u8]>::len).sum();
            stored[offset..].starts_with(&EPOCH).then_some((offset, number))
        })
    }
}
