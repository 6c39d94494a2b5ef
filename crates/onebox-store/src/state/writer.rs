//! The operations of the writer: reads, writes and undo. Its reads see all of its writes.
//!
//! Each write first [looks up](super::lookup) the old value, which the digest needs. It also adds an
//! undo record, except during replay.

use onebox_service::keyspace::{Direction, EachRow, split_last_number};
use onebox_service::mutant::mutant;
use onebox_service::row_defaults::RowDefaults;
use onebox_service::token_map::TokenSource;
use onebox_service::{Bytes, Fault, Keyspace, KeyspaceMut, PersonKeys, Time, usage};

use super::deleted_ranges;
use super::digest::{Chain, removal_hash, row_hash};
use super::lookup::Purpose;
use super::memtable::{HashedKey, Write};
use super::merge_scan::{self, EachSlot, RowSource};
use super::row_buffer::Row;
use super::undo_log::{Savepoint, SealedEntry};
use super::{ChangedKeys, Committed, State, StatePosition, defaults};
use crate::{LogHash, LogIndex, Term};

impl State {
    /// Returns a savepoint for the current end of the open entry.
    pub fn savepoint(&self) -> Savepoint {
        let (open, totals) = (&self.open, self.totals);
        Savepoint { entry: open.number, writes: open.len(), totals, growth: open.growth }
    }

    /// Undoes all writes since the savepoint.
    ///
    /// # Panics
    /// Panics if the savepoint belongs to another entry, or during replay.
    pub fn rollback_to(&mut self, savepoint: Savepoint) {
        assert!(!self.replaying, "replay keeps no undo log");
        assert_eq!(savepoint.entry, self.open.number, "the savepoint belongs to another entry");
        assert!(savepoint.writes <= self.open.len(), "the savepoint was rolled back already");
        while self.open.len() > savepoint.writes {
            let write = self.open.pop();
            self.undo_write(self.active_number, write);
        }
        (self.totals, self.open.growth) = (savepoint.totals, savepoint.growth);
    }

    /// Calls `run` and undoes its writes. Unlike a savepoint, this also works during replay.
    pub fn with_rollback<T>(&mut self, run: impl FnOnce(&mut State) -> T) -> T {
        let (savepoint, replaying) = (self.savepoint(), std::mem::take(&mut self.replaying));
        let result = run(self);
        self.rollback_to(savepoint);
        self.replaying = replaying;
        result
    }

    /// Returns the hashes of all writes in the open entry, in order. Each has 16 bytes, little
    /// endian. A rollback removes the hashes of the writes that it undoes.
    pub fn write_hashes(&self) -> &[u8] {
        &self.open.hashes
    }

    /// Returns the keys of all writes in the open entry, in order. Empty during replay.
    pub fn written_keys(&self) -> impl Iterator<Item = &[u8]> {
        self.open.writes.iter().map(|write| self.active.row(write.row).0)
    }

    /// Returns the keys of all writes in the entries in flight, in order. Empty during replay.
    pub fn sealed_keys(&self) -> impl Iterator<Item = &[u8]> {
        self.in_flight.iter().flat_map(|entry| {
            let memtable = self.memtable(entry.memtable);
            entry.writes.iter().map(move |write| memtable.row(write.row).0)
        })
    }

    /// Returns the bytes by which the open entry has enlarged the [counted](usage::is_counted) rows.
    pub fn growth(&self) -> i64 {
        self.open.growth
    }

    /// Ends the open entry, which may be empty. The entry is now in flight until it is committed or
    /// undone. `chain` is the hash chain after the entry, which the caller computes from
    /// [`State::write_hashes`].
    pub fn seal_entry(&mut self, chain: Chain) {
        let open = &mut self.open;
        let totals_before =
            self.in_flight.back().map_or(self.committed.totals, |entry| entry.totals);
        let next_writes = Vec::with_capacity(open.writes.len());
        self.in_flight.push_back(SealedEntry {
            memtable: self.active_number,
            writes: std::mem::replace(&mut open.writes, next_writes),
            encoded: self.active.seal(open.len()),
            chain_before: self.chain,
            totals_before,
            chain,
            totals: self.totals,
        });
        self.chain = chain;
        open.hashes.clear();
        open.growth = 0;
        open.number += 1;
        self.rotate_if_due();
    }

    /// Undoes the newest sealed entry.
    ///
    /// # Panics
    /// Panics if no entry is in flight, if the open entry has writes, or during replay.
    pub fn undo_entry(&mut self) {
        assert!(!self.replaying, "replay keeps no undo log");
        assert!(self.open.is_empty(), "roll back the open entry first");
        let entry = self.in_flight.pop_back().expect("no entry is in flight");
        if entry.encoded.is_some() {
            self.memtable_mut(entry.memtable).reopen();
        }
        for write in entry.writes.into_iter().rev() {
            self.undo_write(entry.memtable, write);
        }
        self.chain = entry.chain_before;
        self.totals = entry.totals_before;
        // Invalidates the savepoints of the open entry.
        self.open.number += 1;
        self.entry_settled(entry.memtable);
    }

    /// Commits the oldest sealed entry. `index`, `term` and `time` are those of the entry. The next
    /// view contains its writes.
    ///
    /// # Panics
    /// Panics if no entry is in flight, or if the position is not after the last one.
    pub fn commit_entry(&mut self, index: LogIndex, term: Term, time: Time) {
        let entry = self.in_flight.pop_front().expect("no entry is in flight");
        self.committed = Committed {
            applied: self.next_position(index, term, time),
            chain: entry.chain,
            totals: entry.totals,
        };
        if let Some(mut changed) = self.changed_keys.take().filter(|_| !self.replaying) {
            let memtable = self.memtable(entry.memtable);
            entry.writes.iter().for_each(|write| changed.push(memtable.row(write.row).0));
            self.changed_keys = Some(changed);
        }
        if let Some(writes) = entry.encoded.filter(|_| !self.replaying) {
            self.deleted_in_views.commit(&writes);
            self.runs_mut(entry.memtable).collect(writes);
        }
        self.entry_settled(entry.memtable);
    }

    /// Returns the keys of the commits since the last call, if that call has asked to collect them.
    /// A replay collects none.
    pub fn take_changed_keys(&mut self, collects: bool) -> Option<ChangedKeys> {
        std::mem::replace(&mut self.changed_keys, collects.then(ChangedKeys::default))
    }

    /// Moves the committed position to an entry that was never sealed in this state, because it
    /// writes no rows.
    ///
    /// # Panics
    /// Panics if the position is not after the last one.
    pub fn advance(&mut self, index: LogIndex, term: Term, time: Time) {
        self.committed.applied = self.next_position(index, term, time);
    }

    /// Allows the next committed entry to have this time, even if the last entry is later.
    pub fn reset_time(&mut self, time: Time) {
        self.committed.applied.time = self.committed.applied.time.min(time);
    }

    /// Sets the membership as of the next committed entry. The checkpoint records it.
    pub fn set_membership(&mut self, membership: Vec<u8>) {
        self.membership = Some(membership);
    }

    /// Sets the log hash as of the next committed entry. The checkpoint records it.
    pub fn set_log_hash(&mut self, hash: LogHash) {
        self.log_hash = hash;
    }

    /// Sets the result of [`Keyspace::may_be_deploying`].
    pub fn set_deploying(&mut self, is_deploying: bool) {
        self.may_be_deploying = is_deploying;
    }

    fn next_position(&self, index: LogIndex, term: Term, time: Time) -> StatePosition {
        let before = self.committed.applied;
        assert!(index > before.index, "entry {index} was committed after entry {}", before.index);
        assert!(
            term >= before.term,
            "the term of entry {index} is lower than that of the previous entry"
        );
        assert!(
            time >= before.time,
            "the time of entry {index} is earlier than that of the previous entry"
        );
        StatePosition { index, term, time }
    }

    #[inline]
    fn stored(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        self.read(key, |value| Bytes::from(value))
    }

    #[inline]
    fn defaults(&self) -> Result<Option<&RowDefaults>, Fault> {
        self.defaults.get(|key| self.stored(key))
    }

    fn undo_write(&mut self, memtable: u64, write: Write) {
        if self.memtable(memtable).row(write.row).0 == RowDefaults::key() {
            self.defaults.note(RowDefaults::key());
        }
        let key = self.hasher.hash(self.memtable(memtable).row(write.row).0);
        self.deleted.borrow_mut().exclude(key.bytes);
        if !mutant("an undo misses the cache") {
            self.known.borrow_mut().forget(key);
        }
        self.memtable_mut(memtable).undo(write);
    }

    /// Writes a value, or removes the row if it exists. Updates digest, hashes and undo log.
    #[inline(always)]
    fn write(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), Fault> {
        self.token_maps.note(key);
        let hashed = self.hasher.hash(key);
        let Some(mut row) = self.known.get_mut().cached(hashed, &self.active) else {
            return self.write_uncached(hashed, value);
        };
        let before = (row.value().len(), row.hash());
        let write = match self.active.number_of(row.serial()) {
            Some(number) => self.active.replace(number, (key, value)),
            None => self.active.insert((key, value), false),
        };
        let serial = self.active.serial_of(write.row);
        let hash = match value {
            Some(_) if mutant("a write misses the cache") => self.hash_of((key, value)),
            Some(value) if row.update(value, serial) => row.hash(),
            Some(_) | None => {
                self.cache_again(hashed, value, serial);
                self.hash_of((key, value))
            }
        };
        self.account_for(write, (key, value), hash, Some(before));
        Ok(())
    }

    #[inline(always)]
    fn write_uncached(&mut self, hashed: HashedKey<'_>, value: Option<&[u8]>) -> Result<(), Fault> {
        let row @ (key, _) = (hashed.bytes, value);
        let before = self
            .look_up(hashed, Purpose::Write, |old| (old.len(), self.hash_of((key, Some(old)))))?;
        if before.value.is_none() && value.is_none() {
            return Ok(());
        }
        let write = match before.in_active {
            Some(number) => self.active.replace(number, row),
            None => {
                // Otherwise the first flushes after a start would merge all layers of appended rows.
                let is_appended = before.is_proven_new
                    || (before.value.is_none()
                        && !self.known.get_mut().bounds.covers(key)
                        && split_last_number(key).is_some());
                self.active.insert(row, is_appended)
            }
        };
        if let (None, Some(value)) = (before.value, value) {
            self.deleted.get_mut().exclude(key);
            self.cache_if_imported(hashed, value, write.row);
        }
        let hash = value.and_then(|value| self.active.hash_newest(key, value));
        self.account_for(write, row, hash.unwrap_or_else(|| self.hash_of(row)), before.value);
        Ok(())
    }

    #[inline(always)]
    fn hash_of(&self, (key, value): Row<'_>) -> u128 {
        let scratch = &mut self.scratch.borrow_mut();
        match value {
            Some(value) => row_hash(key, value, scratch),
            None => removal_hash(key, scratch),
        }
    }

    /// `hash` is that of the write. `before` has the length of the old value, and the old row's hash.
    #[inline(always)]
    fn account_for(
        &mut self,
        write: Write,
        (key, value): Row<'_>,
        hash: u128,
        before: Option<(usize, u128)>,
    ) {
        let size = |bytes: Option<usize>| bytes.map_or(0, |bytes| (key.len() + bytes) as i64);
        let growth = size(value.map(<[u8]>::len)) - size(before.map(|(bytes, _)| bytes));
        self.freed_bytes += growth.min(0).unsigned_abs();
        if growth != 0
            && usage::is_counted(key)
            && (value.is_some() || !mutant("deleted rows stay counted"))
        {
            self.open.growth += growth;
        }
        if let Some((_, hash)) = before {
            self.totals.remove(hash);
        }
        if value.is_some() {
            self.totals.add(hash);
        }
        self.open.add_hash(hash);
        if !self.replaying {
            self.open.writes.push(write);
        }
    }
}

impl Keyspace for State {
    fn may_be_deploying(&self) -> bool {
        self.may_be_deploying
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        let defaults = self.defaults()?;
        Ok(self.stored(key)?.map(|row| defaults::complete(defaults, key, row)))
    }

    fn token_source(&self, head: &[u8]) -> Option<TokenSource<'_>> {
        Some(TokenSource { map: self.token_map(), rows: self, heads: vec![head.to_vec()] })
    }

    fn copy_value(&self, key: &[u8], out: &mut Vec<u8>) -> Result<bool, Fault> {
        out.clear();
        let exists = self.read(key, |value| out.extend_from_slice(value))?.is_some();
        if exists && let Some(whole) = self.defaults()?.and_then(|it| it.read(key, out)) {
            *out = whole;
        }
        Ok(exists)
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        if from >= to || self.known.borrow().bounds.excludes_range(from, to) {
            return Ok(());
        }
        let walk = |from: &[u8], to: &[u8], each: &mut EachSlot<'_>| {
            if self.previous.is_none() && self.checkpoint.is_empty() {
                // There is nothing to merge in a new service, and in a spec.
                let _ = self.active.range(from, to).try_for_each(|(key, value)| each(key, value));
                return Ok(());
            }
            let mut sources = vec![RowSource::new(self.active.range(from, to))];
            sources
                .extend(self.previous.as_ref().map(|it| RowSource::new(it.rows.range(from, to))));
            merge_scan::scan(sources, &self.checkpoint, from, to, each)
        };
        defaults::scan(self.defaults()?, each, |each| {
            deleted_ranges::scan(&self.deleted, Direction::Forward, (from, to), walk, each)
        })
    }

    fn scan_backward(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        if from >= to || self.known.borrow().bounds.excludes_range(from, to) {
            return Ok(());
        }
        let walk = |from: &[u8], to: &[u8], each: &mut EachSlot<'_>| {
            let mut sources = vec![RowSource::new(self.active.range(from, to).rev())];
            sources.extend(
                self.previous.as_ref().map(|it| RowSource::new(it.rows.range(from, to).rev())),
            );
            merge_scan::scan_backward(sources, &self.checkpoint, from, to, each)
        };
        defaults::scan(self.defaults()?, each, |each| {
            deleted_ranges::scan(&self.deleted, Direction::Backward, (from, to), walk, each)
        })
    }

    fn person_keys(&self) -> Option<&PersonKeys> {
        self.keys().persons()
    }
}

impl KeyspaceMut for State {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        let stamped = self.defaults()?.and_then(|it| it.write(key, value));
        self.defaults.note(key);
        self.write(key, Some(stamped.as_deref().unwrap_or(value)))
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Fault> {
        self.write(key, None)
    }

    fn expect(&mut self, key: &[u8]) {
        self.known.get_mut().expect(self.hasher.hash(key));
    }
}
