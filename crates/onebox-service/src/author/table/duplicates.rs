//! Unique indexes during the replay of a fill. Old events can precede an index, and violate it.
//!
//! Invariant: each row has an entry. One of the rows with equal values has the usual entry, which a
//! lookup finds. The keys of the others end with their primary key.

use std::ops::ControlFlow;

use super::Entry;
use crate::storage::keyspace;
use crate::{Read, Rows};

/// No entry is both stale and fresh.
#[cold]
pub(super) fn replace_entries(
    rows: &mut Rows<'_>,
    table: u32,
    primary: &[u8],
    stale: &[Entry],
    fresh: &[Entry],
) {
    let holder = |rows: &Rows<'_>, entry: &Entry| {
        let read = || rows.get(table, entry.index, &|out| out.extend_from_slice(&entry.fields));
        entry.unique.then(read).flatten()
    };
    for entry in stale {
        if holder(rows, entry).is_some_and(|holder| *holder != *primary) {
            rows.delete_raw(table, entry.index, &[&entry.fields[..], primary].concat());
            continue;
        }
        rows.delete_raw(table, entry.index, &entry.fields);
        if let Some(next) = entry.unique.then(|| next_duplicate(rows, table, entry)).flatten() {
            rows.delete_raw(table, entry.index, &[&entry.fields[..], &next].concat());
            rows.put_raw(table, entry.index, &entry.fields, &next);
        }
    }
    for entry in fresh {
        let end = if holder(rows, entry).is_some() { primary } else { &[] };
        rows.put_raw(table, entry.index, &[&entry.fields[..], end].concat(), primary);
    }
}

/// Returns the primary key of another row with the values of an entry.
fn next_duplicate(rows: &Rows<'_>, table: u32, entry: &Entry) -> Option<Vec<u8>> {
    let (prefix, mut next) =
        (keyspace::join(rows.tenant(), table, entry.index, &entry.fields), None);
    let to = keyspace::end_of_prefix(prefix.clone());
    Read::scan(rows, &prefix, &to, &mut |_, primary| {
        next = Some(primary.to_vec());
        ControlFlow::Break(())
    });
    next
}
