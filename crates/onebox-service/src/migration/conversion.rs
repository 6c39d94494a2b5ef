//! Converts the rows of a replaced table in place: on each access, and in background steps.
//!
//! An old row and its new rows have the same primary key. A key is *converted* if it is before the
//! tenant's position, or if a request has written it. The first write marks the old row as
//! *outdated*. Old rows change only on the way back, which restores the outdated ones.
//!
//! Invariant: the new tables contain exactly the rows of the converted keys. [`Converting`] computes
//! the rows of all other keys from the old rows.

use std::ops::{Deref, DerefMut};
use std::panic::resume_unwind;

use super::code::MigrationCode;
use super::progress::{Phase, TenantProgress};
use super::step::{Page, Quantum};
use crate::author::lifetime::{NewRows, Origin, Source};
use crate::author::table::{Index, legacy};
use crate::keyspace::Direction;
use crate::simulation_hooks::mutant::mutant;
use crate::storage::keyspace::{self, EachRow, KeyParts, PLATFORM_TABLE};
use crate::storage::person::token_map::TokenSource;
use crate::storage::row_numbers::OUTDATED_ROW;
use crate::values::failure::{Abort, or_abort};
use crate::{
    Budget, Bytes, Code, Fault, Keyspace, KeyspaceMut, PersonKeys, Refusal, TableInfo, TenantId,
};

/// The rows that a scan reads from each of the two tables at once.
const SCAN_PAGE: Quantum = Quantum { rows_max: 16, bytes_max: u32::MAX };

/// Stored keys with their values.
type Stored = Vec<(Vec<u8>, Vec<u8>)>;

/// A keyspace in which the new tables of one tenant are complete.
pub(super) struct Converting<'p, S> {
    space: S,
    code: &'p MigrationCode<'p>,
    tenant: TenantId,
    progress: &'p TenantProgress,
    /// The old rows without a result that one scan may pass.
    skipped_max: u32,
}

impl<'p, S: Deref<Target: Keyspace>> Converting<'p, S> {
    pub(super) fn new(
        space: S,
        code: &'p MigrationCode<'p>,
        tenant: TenantId,
        progress: &'p TenantProgress,
        budget: &Budget,
    ) -> Self {
        Converting { space, code, tenant, progress, skipped_max: budget.scan_steps_max }
    }

    /// Returns the parts of a key of a new table, and the source of that table.
    fn split<'k>(&self, key: &'k [u8]) -> Option<(KeyParts<'k>, Source)> {
        let key = keyspace::split(key)?;
        let (_, source) = self.targets().find(|(table, _)| table.id == key.table)?;
        Some((key, source))
    }

    fn targets(&self) -> impl Iterator<Item = (&'static TableInfo, Source)> + use<S> {
        self.code.migration.new_tables().filter_map(|table| match table.lifetime.origin {
            Origin::Converted(source) => Some((table, source)),
            Origin::Empty | Origin::Rebuilt(_) => None,
        })
    }

    fn key(&self, table: u32, index: u32, fields: &[u8]) -> Vec<u8> {
        keyspace::join(self.tenant, table, index, fields)
    }

    /// Returns the key in the equal index of the old table.
    fn old_key(&self, key: KeyParts<'_>, source: Source) -> Vec<u8> {
        let index = key.index.checked_sub(1).map_or(0, |at| source.indexes[at as usize]);
        self.key(source.table, index, key.fields)
    }

    /// Returns the key of the mark of an old row.
    fn mark(&self, old_key: &[u8]) -> Vec<u8> {
        self.key(PLATFORM_TABLE, OUTDATED_ROW, old_key)
    }

    fn is_passed(&self, old_key: &[u8]) -> bool {
        self.progress.phase() == Phase::Switched || *old_key < *self.progress.position
    }

    fn is_converted(&self, old_key: &[u8]) -> Result<bool, Fault> {
        Ok(self.progress.uses_new_tables()
            && (self.is_passed(old_key) || self.space.get(&self.mark(old_key))?.is_some()))
    }

    /// Returns a row and its index entries.
    fn stored(&self, table: u32, row: &[u8]) -> Stored {
        self.stored_like(table, row, None)
    }

    /// Each entry takes the form that it has in `source`, or else in the table itself.
    fn stored_like(&self, table: u32, row: &[u8], source: Option<Source>) -> Stored {
        let version = self.code.migration.version;
        let (primary, entries) = self.code.entries(table, row);
        let mut stored = vec![(self.key(table, 0, &primary), row.to_vec())];
        for entry in entries {
            let index = Index::of(self.code.table(table), entry.index);
            let entry = legacy::stored_form(index, entry, &primary, version, |fields| {
                let parts = KeyParts { tenant: self.tenant, table, index: index.number, fields };
                let key = match source {
                    Some(source) => self.old_key(parts, source),
                    None => self.key(table, index.number, fields),
                };
                or_abort(self.space.get(&key))
            });
            stored.push((self.key(table, entry.index, &entry.fields), primary.clone()));
        }
        stored
    }

    /// Returns the new rows and index entries for an old row.
    fn convert(&self, table: u32, row: &[u8]) -> Stored {
        let (name, mut new) = (self.code.table(table).name, self.code.convert(table, row));
        let (old, mut stored) = (self.stored(table, row), Vec::new());
        for (target, source) in self.targets().filter(|(_, source)| source.table == table) {
            let Some(row) = new.0.remove(&target.id) else { continue };
            for (key, value) in self.stored_like(target.id, &row, Some(source)) {
                let old_key = self.old_key(keyspace::split(&key).expect("it is a key"), source);
                assert!(
                    old.iter().any(|(key, _)| *key == old_key),
                    "the conversion from {name} to {} changes the key or an indexed field",
                    target.name
                );
                stored.push((key, value));
            }
        }
        assert!(new.0.is_empty(), "the conversion of {name} writes a table of another source");
        stored
    }

    /// Returns the value that a new key has because of an old row that is not converted.
    /// `old_value` is the value of the equal old key.
    fn computed(
        &self,
        key: KeyParts<'_>,
        source: Source,
        old_value: &[u8],
    ) -> Result<Option<Vec<u8>>, Fault> {
        let old_key =
            self.key(source.table, 0, if key.index == 0 { key.fields } else { old_value });
        if self.is_converted(&old_key)? {
            return Ok(None);
        }
        let row = if key.index == 0 { Some(old_value.into()) } else { self.space.get(&old_key)? };
        let stored = row.map(|row: Bytes| self.convert(source.table, &row)).unwrap_or_default();
        let wanted = self.key(key.table, key.index, key.fields);
        Ok(stored.into_iter().find(|(key, _)| *key == wanted).map(|(_, value)| value))
    }

    fn scan_in(
        &self,
        direction: Direction,
        (from, to): (&[u8], &[u8]),
        each: &mut EachRow<'_>,
    ) -> Result<(), Fault> {
        if self.progress.phase() == Phase::Switched || self.split(from).is_none() {
            return direction.scan(&*self.space, (from, to), each);
        }
        let (mut next, mut skipped) = (Some((from.to_vec(), to.to_vec())), 0);
        while let Some((from, to)) = next {
            let (page, without_result) = self.page(direction, &from, &to)?;
            if page.rows.iter().any(|(key, value)| each(key, value).is_break()) {
                break;
            }
            next = page.next.map(|key| match direction {
                Direction::Forward => (key, to),
                Direction::Backward => (from, keyspace::successor(&key)),
            });
            skipped += without_result;
            if skipped > self.skipped_max as usize {
                let message = "the scan passes too many rows that are not converted; retry later";
                let refusal = Refusal::platform(Code::Unavailable, message);
                resume_unwind(Box::new(Abort::Refused(refusal)));
            }
        }
        Ok(())
    }

    /// Returns the next rows of a new table, and the number of old rows that gave none.
    fn page(&self, direction: Direction, from: &[u8], to: &[u8]) -> Result<(Page, usize), Fault> {
        let split = |key| self.split(key).expect("a scan stays within one index");
        let ((first, source), (end, _)) = (split(from), split(to));
        let mut old_from = self.old_key(first, source);
        let mut stored = Page::default();
        if self.progress.uses_new_tables() {
            stored = Page::read_in(direction, &*self.space, (from, to), SCAN_PAGE)?;
            if first.index == 0 {
                old_from = old_from.max(self.progress.position.clone());
            }
        }
        let old = Page::read_in(
            direction,
            &*self.space,
            (&old_from, &self.old_key(end, source)),
            SCAN_PAGE,
        )?;
        let new_key = |old_key: &[u8]| {
            self.key(
                first.table,
                first.index,
                keyspace::split(old_key).expect("it is a key").fields,
            )
        };
        let next = stored.next.into_iter().chain(old.next.as_deref().map(new_key));
        let next = next.min_by(|left, right| direction.compare(left, right));
        let is_on_page =
            |key: &Vec<u8>| next.as_ref().is_none_or(|next| direction.compare(key, next).is_lt());
        let (mut rows, mut skipped) = (stored.rows, 0);
        rows.retain(|(key, _)| is_on_page(key));
        let old = old.rows.iter().map(|(key, value)| (new_key(key), value));
        for (key, old_value) in old.filter(|(key, _)| is_on_page(key)) {
            match self.computed(keyspace::split(&key).expect("it is a key"), source, old_value)? {
                Some(value) => rows.push((key, value)),
                None => skipped += 1,
            }
        }
        rows.sort_unstable_by(|left, right| direction.compare(&left.0, &right.0));
        Ok((Page { rows, next }, skipped))
    }
}

impl<S: Deref<Target: Keyspace>> Keyspace for Converting<'_, S> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        let incomplete = self.split(key).filter(|_| self.progress.phase() != Phase::Switched);
        let Some((parts, source)) = incomplete else { return self.space.get(key) };
        if self.progress.uses_new_tables()
            && let Some(value) = self.space.get(key)?
        {
            return Ok(Some(value));
        }
        let Some(old_value) = self.space.get(&self.old_key(parts, source))? else {
            return Ok(None);
        };
        Ok(self.computed(parts, source, &old_value)?.map(Bytes::from))
    }

    fn token_source(&self, head: &[u8]) -> Option<TokenSource<'_>> {
        let mut tokens = self.space.token_source(head)?;
        if let Some((parts, source)) = self.split(head) {
            tokens.heads.extend(self.space.token_source(&self.old_key(parts, source))?.heads);
        }
        Some(tokens)
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        self.scan_in(Direction::Forward, (from, to), each)
    }

    fn scan_backward(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        self.scan_in(Direction::Backward, (from, to), each)
    }

    fn rehearse_write(&self, key: &[u8]) -> Result<(), Fault> {
        // A read converts the same old row as the first write.
        self.split(key).map_or(Ok(()), |_| self.get(key).map(drop))
    }

    fn person_keys(&self) -> Option<&PersonKeys> {
        self.space.person_keys()
    }
}

impl<S: DerefMut<Target: KeyspaceMut>> KeyspaceMut for Converting<'_, S> {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        if let Some((key, source)) = self.split(key) {
            self.outdate(source.table, if key.index == 0 { key.fields } else { value })?;
        }
        self.space.put(key, value)
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Fault> {
        if let Some((parts, source)) = self.split(key) {
            let Some(value) = self.get(key)? else { return Ok(()) };
            self.outdate(source.table, if parts.index == 0 { parts.fields } else { &value })?;
        }
        self.space.delete(key)
    }
}

impl<S: DerefMut<Target: KeyspaceMut>> Converting<'_, S> {
    /// Converts a key before its first write, and marks its old row.
    fn outdate(&mut self, table: u32, primary: &[u8]) -> Result<(), Fault> {
        let old_key = self.key(table, 0, primary);
        let mark = self.mark(&old_key);
        if self.space.get(&mark)?.is_some() {
            return Ok(());
        }
        if self.is_passed(&old_key) {
            if mutant("changes after the conversion are not restored") {
                return Ok(());
            }
        } else if let Some(row) = self.space.get(&old_key)? {
            self.put_all(self.convert(table, &row))?;
        }
        self.space.put(&mark, &[])
    }

    fn put_all(&mut self, stored: Stored) -> Result<(), Fault> {
        stored.iter().try_for_each(|(key, value)| self.space.put(key, value))
    }

    /// Converts the next old rows. Returns their number and the next position, or `None` if no rows
    /// are left.
    pub(super) fn convert_next(
        &mut self,
        quantum: Quantum,
    ) -> Result<Option<(usize, Vec<u8>)>, Fault> {
        let progress = self.progress;
        for table in self.code.migration.old_tables().filter(|it| it.lifetime.conversion.is_some())
        {
            let head = self.key(table.id, 0, &[]);
            let to = keyspace::end_of_prefix(head.clone());
            let page = Page::read(&*self.space, (&progress.position).max(&head), &to, quantum)?;
            for (key, row) in &page.rows {
                if !self.is_converted(key)? || mutant("conversion overwrites newer rows") {
                    self.put_all(self.convert(table.id, row))?;
                }
            }
            if !page.rows.is_empty() {
                return Ok(Some((page.rows.len(), page.next.unwrap_or(to))));
            }
        }
        Ok(None)
    }

    /// Restores the next outdated rows. Returns their number, and true if no others are left.
    pub(super) fn restore_next(&mut self, quantum: Quantum) -> Result<(usize, bool), Fault> {
        let head = self.mark(&[]);
        let page =
            Page::read(&*self.space, &head, &keyspace::end_of_prefix(head.clone()), quantum)?;
        let mut bytes = 0;
        for (done, (mark, _)) in page.rows.iter().enumerate() {
            if bytes >= quantum.bytes_max as usize {
                return Ok((done, false));
            }
            bytes += self.restore(&mark[head.len()..])?;
            self.space.delete(mark)?;
        }
        Ok((page.rows.len(), page.next.is_none()))
    }

    /// Restores one old row. Returns the size of its new rows.
    fn restore(&mut self, old_key: &[u8]) -> Result<usize, Fault> {
        let KeyParts { table, fields: primary, .. } =
            keyspace::split(old_key).expect("it is a key");
        let (name, mut new) = (self.code.table(table).name, NewRows::default());
        for (target, _) in self.targets().filter(|(_, source)| source.table == table) {
            let Some(row) = self.space.get(&self.key(target.id, 0, primary))? else { continue };
            // Without its mark, a key after the position is no longer converted.
            if !self.is_passed(old_key) {
                let stored = self.stored(target.id, &row);
                stored.iter().try_for_each(|(key, _)| self.space.delete(key))?;
            }
            new.0.insert(target.id, row.to_vec());
        }
        if let Some(row) = self.space.get(old_key)? {
            for (key, value) in self.stored(table, &row) {
                // A row that was restored earlier may have taken over an entry of a unique index.
                if self.space.get(&key)?.as_deref() == Some(&value[..]) {
                    self.space.delete(&key)?;
                }
            }
        }
        if !new.0.is_empty() {
            let stored = self.stored(table, &self.code.restore(table, &new));
            assert!(stored[0].0 == old_key, "restoring a row of {name} changes its key");
            self.put_all(stored)?;
        }
        Ok(new.0.values().map(Vec::len).sum())
    }
}
