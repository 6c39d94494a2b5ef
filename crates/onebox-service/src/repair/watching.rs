//! Collects the rows that `apply` changes, as the code of the service sees them: without index
//! entries, and without the further writes of a migration.

use std::collections::BTreeMap;

use super::ChangedRow;
use crate::person::PersonKeys;
use crate::storage::keyspace::{self, EachRow, PLATFORM_TABLE};
use crate::storage::person::token_map::TokenSource;
use crate::{Bytes, Fault, Keyspace, KeyspaceMut};

#[derive(Default)]
pub(super) struct Changes {
    /// In the order of their first writes, which stays the same if a key contains the time.
    rows: Vec<ChangedRow>,
    positions: BTreeMap<Vec<u8>, usize>,
}

/// Passes all reads and writes on.
pub(super) struct Watching<'w> {
    pub(super) below: &'w mut dyn KeyspaceMut,
    pub(super) changes: &'w mut Changes,
}

impl Changes {
    pub(super) fn into_rows(self) -> Vec<ChangedRow> {
        self.rows.into_iter().filter(|row| row.before != row.after).collect()
    }
}

impl Watching<'_> {
    fn note(&mut self, key: &[u8], after: Option<Bytes>) -> Result<(), Fault> {
        let parts = keyspace::split(key).filter(|it| it.table != PLATFORM_TABLE && it.index == 0);
        let Some(parts) = parts else { return Ok(()) };
        let Changes { rows, positions } = &mut *self.changes;
        let position = *positions.entry(key.to_vec()).or_insert(rows.len());
        match rows.get_mut(position) {
            Some(row) => row.after = after,
            None => {
                rows.push(ChangedRow { table: parts.table, before: self.below.get(key)?, after })
            }
        }
        Ok(())
    }
}

impl Keyspace for Watching<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        self.below.get(key)
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        self.below.scan(from, to, each)
    }

    fn scan_backward(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        self.below.scan_backward(from, to, each)
    }

    fn token_source(&self, head: &[u8]) -> Option<TokenSource<'_>> {
        self.below.token_source(head)
    }

    fn person_keys(&self) -> Option<&PersonKeys> {
        self.below.person_keys()
    }
}

impl KeyspaceMut for Watching<'_> {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        self.note(key, Some(value.into()))?;
        self.below.put(key, value)
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Fault> {
        self.note(key, None)?;
        self.below.delete(key)
    }
}
