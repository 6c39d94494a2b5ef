//! The operations of the writer: reads, writes and undo. Its reads see all of its writes.
//!
//! A lookup searches the active memtable, then the previous memtable, then the checkpoint. Each
//! write first looks up the old value, which the digest needs. It also adds an undo record, except
//! during replay.

use std::hash::BuildHasher;

use foldhash::fast::FixedState;
use onebox_service::keyspace::EachRow;
use onebox_service::mutant::mutant;
use onebox_service::{Bytes, Fault, Keyspace, KeyspaceMut, usage};

use super::digest::{Chain, removal_hash, row_hash};
use super::memtable::{Memtable, RowNumber, Slot};
use super::merge_scan::{self, RowSource};
use super::undo_log::{Savepoint, SealedEntry, Write};
use super::{Committed, State, StatePosition};
use crate::{LogHash, LogIndex, Term};
use onebox_service::Time;

/// A direct-mapped cache of rows read from the checkpoint. It avoids a second lookup when a row is
/// read and then written, or read by many requests.
#[derive(Debug, Default)]
pub(super) struct RowCache {
    slots: Vec<Option<(Vec<u8>, Slot)>>,
    hasher: FixedState,
}

/// The number of cached rows.
const ROW_CACHE_SLOTS: usize = 1024;

impl RowCache {
    fn slot_index(&self, key: &[u8]) -> usize {
        self.hasher.hash_one(key) as usize % ROW_CACHE_SLOTS
    }

    fn get(&self, key: &[u8]) -> Option<Slot> {
        let held = self.slots.get(self.slot_index(key))?.as_ref()?;
        (held.0[..] == *key).then(|| held.1.clone())
    }

    fn insert(&mut self, key: &[u8], slot: &Slot) {
        self.slots.resize(ROW_CACHE_SLOTS, None);
        let slot_index = self.slot_index(key);
        let held = self.slots[slot_index].get_or_insert_default();
        key.clone_into(&mut held.0);
        held.1.clone_from(slot);
    }

    /// Updates cached rows after a flush wrote them to the checkpoint.
    pub(super) fn flushed(&mut self, rows: &Memtable) {
        for (key, slot) in self.slots.iter_mut().flatten() {
            if let Some(written) = rows.get(key) {
                slot.clone_from(written);
            }
        }
    }
}

impl State {
    /// Returns a savepoint for the current end of the open entry.
    pub fn savepoint(&self) -> Savepoint {
        Savepoint { entry: self.open.number, writes: self.open.writes.len() }
    }

    /// Undoes all writes since the savepoint.
    ///
    /// # Panics
    /// Panics if the savepoint belongs to another entry, or during replay.
    pub fn rollback_to(&mut self, savepoint: Savepoint) {
        assert!(!self.replaying, "replay keeps no undo log");
        assert_eq!(savepoint.entry, self.open.number, "the savepoint belongs to another entry");
        assert!(
            savepoint.writes <= self.open.writes.len(),
            "the savepoint was rolled back already"
        );
        while self.open.writes.len() > savepoint.writes
            && let Some(write) = self.open.pop()
        {
            self.totals = write.totals_before;
            self.active.restore(write.row, write.before);
        }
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
        self.open.writes.iter().map(|write| self.active.key(write.row))
    }

    /// Returns the keys of all writes in the entries in flight, in order. Empty during replay.
    pub fn sealed_keys(&self) -> impl Iterator<Item = &[u8]> {
        self.in_flight.iter().flat_map(|entry| {
            let previous = self.previous.as_ref().filter(|it| it.number == entry.memtable);
            let memtable = previous.map_or(&self.active, |previous| &*previous.rows);
            entry.writes.iter().map(move |write| memtable.key(write.row))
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
        for write in entry.writes.into_iter().rev() {
            self.memtable_mut(entry.memtable).restore(write.row, write.before);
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
        if !self.replaying {
            let (memtable, runs) = self.memtable_and_runs(entry.memtable);
            for write in entry.writes {
                runs.collect((memtable.key(write.row), write.after.as_deref()));
            }
        }
        self.entry_settled(entry.memtable);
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

    /// Returns the number of lookups during which the checkpoint file was read.
    #[must_use]
    pub fn checkpoint_reads(&self) -> u64 {
        self.checkpoint_reads.get()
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

    fn visible(&self, key: &[u8]) -> Result<Slot, Fault> {
        match self.active.get(key) {
            Some(slot) => Ok(slot.clone()),
            None => self.below_active(key),
        }
    }

    /// Looks up a key below the active memtable.
    fn below_active(&self, key: &[u8]) -> Result<Slot, Fault> {
        if let Some(slot) = self.previous.as_ref().and_then(|previous| previous.rows.get(key)) {
            return Ok(slot.clone());
        }
        if self.checkpoint.is_empty() {
            return Ok(None);
        }
        if let Some(slot) = self.row_cache.borrow().get(key) {
            return Ok(slot);
        }
        let file_reads = self.checkpoint.file_reads();
        let slot = self.checkpoint.get(key)?;
        if self.checkpoint.file_reads() != file_reads {
            self.checkpoint_reads.set(self.checkpoint_reads.get() + 1);
        }
        self.row_cache.borrow_mut().insert(key, &slot);
        Ok(slot)
    }

    /// Updates digest, chain and undo log after a write. `replaced` is the previous content of the
    /// active memtable, and `below` the visible value if there was none.
    fn record_write(&mut self, row: RowNumber, replaced: Option<Slot>, below: &Slot, after: Slot) {
        let key = self.active.key(row);
        let totals_before = self.totals;
        let before = replaced.as_ref().unwrap_or(below);
        let size = |slot: &Slot| slot.as_ref().map_or(0, |value| (key.len() + value.len()) as i64);
        let is_counted =
            usage::is_counted(key) && (after.is_some() || !mutant("deleted rows stay counted"));
        let growth = if is_counted { size(&after) - size(before) } else { 0 };
        self.open.growth += growth;
        if let Some(value) = before {
            self.totals.remove(row_hash(key, value, &mut self.scratch));
        }
        let hash = match &after {
            Some(value) => {
                let hash = row_hash(key, value, &mut self.scratch);
                self.totals.add(hash);
                hash
            }
            None => removal_hash(key, &mut self.scratch),
        };
        self.open.add_hash(hash);
        if !self.replaying {
            self.open.writes.push(Write { row, before: replaced, after, totals_before, growth });
        }
    }
}

impl Keyspace for State {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        self.visible(key)
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        if from >= to {
            return Ok(());
        }
        if self.previous.is_none() && self.checkpoint.is_empty() {
            // Without a previous memtable and a checkpoint there is nothing to merge. This is the
            // case for new services and for specs.
            let rows = self.active.range(from, to).filter_map(|(key, value)| Some((key, value?)));
            for (key, value) in rows {
                if each(key, value).is_break() {
                    break;
                }
            }
            return Ok(());
        }
        let mut sources = vec![RowSource::new(self.active.range(from, to))];
        sources.extend(
            self.previous.as_ref().map(|previous| RowSource::new(previous.rows.range(from, to))),
        );
        merge_scan::scan(sources, &self.checkpoint, from, to, each)
    }
}

impl KeyspaceMut for State {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        // Write first. Most keys are already in the active memtable, so the write also returns the
        // old value.
        let after = Some(Bytes::from(value));
        let (row, replaced) = self.active.write(key, after.clone());
        let below = if replaced.is_some() { Ok(None) } else { self.below_active(key) };
        let below = below.inspect_err(|_| self.active.restore(row, None))?;
        self.record_write(row, replaced, &below, after);
        Ok(())
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Fault> {
        let before = self.visible(key)?;
        if before.is_some() {
            let (row, replaced) = self.active.write(key, None);
            self.record_write(row, replaced, &before, None);
        }
        Ok(())
    }
}
