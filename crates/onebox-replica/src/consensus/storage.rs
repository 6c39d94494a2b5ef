//! Implements the storage interface of raft-rs. Recent entries are read from memory, older ones
//! from the disk.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, VecDeque};

use onebox_service::Fault;
use onebox_service::buggify::buggify;
use onebox_store::LogIndex;
use onebox_store::log::{HardState, LogReader};
use raft::{GetEntriesContext, RaftState, StorageError, eraftpb};

use super::convert::{conf_state, raft_entry};
use crate::limits::Limits;
use crate::protocol::membership::Membership;

/// The cache holds at most one entry per this many bytes of its size limit. This bounds the number
/// of entries without data.
const CACHE_BYTES_PER_ENTRY: usize = 256;

pub(super) struct LogStorage {
    pub(super) reader: RefCell<LogReader>,
    /// Committed entries that were read from the disk to be applied, during a replay.
    replay: VecDeque<eraftpb::Entry>,
    /// Entries appended by this process: all that are not applied, and some older ones for slow
    /// followers.
    pub(super) recent: VecDeque<eraftpb::Entry>,
    recent_bytes: usize,
    entry_cache_bytes_max: usize,
    replay_bytes_max: u64,
    hard_state: HardState,
    /// The membership at startup.
    membership: Membership,
    /// Peers that need entries from before the start of the log.
    pub(super) snapshot_required: RefCell<BTreeSet<u64>>,
    /// The fault of a read that raft-rs requested. The error type of raft-rs cannot contain it.
    pub(super) fault: Cell<Option<Fault>>,
}

impl LogStorage {
    pub(super) fn new(
        reader: LogReader,
        limits: &Limits,
        hard_state: HardState,
        membership: Membership,
    ) -> LogStorage {
        LogStorage {
            reader: RefCell::new(reader),
            replay: VecDeque::new(),
            recent: VecDeque::new(),
            recent_bytes: 0,
            entry_cache_bytes_max: limits.entry_cache_bytes_max,
            replay_bytes_max: limits.committed_bytes_per_turn,
            hard_state,
            membership,
            snapshot_required: RefCell::default(),
            fault: Cell::new(None),
        }
    }

    /// Adds new entries. They replace entries with the same or a higher index.
    pub(super) fn append(&mut self, entries: Vec<eraftpb::Entry>) {
        let Some(first) = entries.first() else { return };
        while self.recent.back().is_some_and(|last| last.index >= first.index) {
            self.recent_bytes -= self.recent.pop_back().map_or(0, |entry| entry.data.len());
        }
        self.recent_bytes += entries.iter().map(|entry| entry.data.len()).sum::<usize>();
        self.recent.extend(entries);
    }

    /// Removes entries up to `applied` from memory, except for those that fit into the cache.
    pub(super) fn release_applied(&mut self, applied: u64) {
        while self.replay.front().is_some_and(|entry| entry.index <= applied) {
            self.replay.pop_front();
        }
        let bytes_max =
            if buggify("the tail is forgotten", 16) { 0 } else { self.entry_cache_bytes_max };
        let entries_max = self.entry_cache_bytes_max / CACHE_BYTES_PER_ENTRY;
        while (self.recent_bytes > bytes_max || self.recent.len() > entries_max)
            && self.recent.front().is_some_and(|entry| entry.index <= applied)
        {
            self.recent_bytes -= self.recent.pop_front().map_or(0, |entry| entry.data.len());
        }
    }

    /// Loads the committed entries `from..to` into memory, or the first of them if they are many.
    pub(super) fn load(&mut self, from: u64, to: u64) -> Result<(), Fault> {
        if from >= to || self.in_memory(from).is_some() {
            return Ok(());
        }
        let to = self.recent.front().map_or(to, |first| to.min(first.index));
        let reader = self.reader.get_mut();
        let entries = reader.read(LogIndex(from), LogIndex(to), self.replay_bytes_max)?;
        self.replay = entries.into_iter().map(raft_entry).collect();
        Ok(())
    }

    /// Returns the list that contains entry `index`, and the entry's offset in it.
    fn in_memory(&self, index: u64) -> Option<(&VecDeque<eraftpb::Entry>, usize)> {
        [&self.recent, &self.replay].into_iter().find_map(|entries| {
            let first = entries.front()?.index;
            let offset = usize::try_from(index.checked_sub(first)?).ok()?;
            (offset < entries.len()).then_some((entries, offset))
        })
    }

    /// Returns entries from `low` on, at least one and at most `bytes_max` bytes. May end before
    /// `high`, where the next entry is in another list or on the disk.
    fn read_some(
        &self,
        low: u64,
        high: u64,
        bytes_max: u64,
    ) -> Result<Vec<eraftpb::Entry>, StorageError> {
        let Some((entries, offset)) = self.in_memory(low) else {
            return self.read_from_disk(low, high, bytes_max);
        };
        let mut bytes = 0;
        let fits = |entry: &&eraftpb::Entry| {
            bytes += entry.data.len() as u64;
            entry.index < high && (entry.index == low || bytes <= bytes_max)
        };
        Ok(entries.iter().skip(offset).take_while(fits).cloned().collect())
    }

    fn read_from_disk(
        &self,
        low: u64,
        high: u64,
        bytes_max: u64,
    ) -> Result<Vec<eraftpb::Entry>, StorageError> {
        let first_recent = self.recent.front().map(|first| first.index);
        let to = first_recent.filter(|first| *first > low).map_or(high, |first| high.min(first));
        let mut reader = self.reader.borrow_mut();
        if low < reader.first_kept().0 {
            return Err(StorageError::Compacted);
        }
        if LogIndex(to) > reader.last().next() {
            return Err(StorageError::Unavailable);
        }
        match reader.read(LogIndex(low), LogIndex(to), bytes_max) {
            Ok(entries) => Ok(entries.into_iter().map(raft_entry).collect()),
            Err(fault) => {
                // raft-rs handles `Compacted` without a panic. The replica then stops because of
                // the fault.
                self.fault.set(Some(fault));
                Err(StorageError::Compacted)
            }
        }
    }
}

impl raft::Storage for LogStorage {
    fn initial_state(&self) -> raft::Result<RaftState> {
        let HardState { term, vote, commit } = self.hard_state;
        let hard_state =
            eraftpb::HardState { term: term.0, vote, commit: commit.0, ..Default::default() };
        Ok(RaftState { hard_state, conf_state: conf_state(&self.membership) })
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        _: GetEntriesContext,
    ) -> raft::Result<Vec<eraftpb::Entry>> {
        let Some(bytes_max) = max_size.into() else {
            // Without a size limit, raft-rs expects all entries.
            let mut all: Vec<eraftpb::Entry> = Vec::new();
            while low + (all.len() as u64) < high {
                all.extend(self.read_some(low + all.len() as u64, high, u64::MAX)?);
            }
            return Ok(all);
        };
        // With a size limit, raft-rs accepts fewer entries than requested. `load` has already read
        // the committed entries into memory, because raft-rs panics if it cannot read them.
        Ok(self.read_some(low, high, bytes_max)?)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        if index == 0 {
            return Ok(0);
        }
        if let Some((entries, offset)) = self.in_memory(index) {
            return Ok(entries[offset].term);
        }
        let mut reader = self.reader.borrow_mut();
        let index = LogIndex(index);
        // An append of the first kept entry contains the term of its predecessor.
        let is_needed = reader.first_kept() <= index.next() && index <= reader.last();
        if reader.term(index).is_none() && is_needed && reader.first() <= index {
            // The entry is in the history. Reading it makes its term known.
            if let Err(fault) = reader.read(index, index.next(), 0) {
                self.fault.set(Some(fault));
            }
        }
        let term = reader.term(index);
        term.map(|term| term.0).ok_or_else(|| StorageError::Compacted.into())
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.reader.borrow().first_kept().0)
    }

    fn last_index(&self) -> raft::Result<u64> {
        let last = self.reader.borrow().last().0;
        Ok(self.recent.back().map_or(last, |entry| entry.index))
    }

    /// Records that a peer needs a snapshot. raft-rs does not transfer the snapshot: the peer
    /// fetches it with its own requests.
    fn snapshot(&self, _request_index: u64, to: u64) -> raft::Result<eraftpb::Snapshot> {
        self.snapshot_required.borrow_mut().insert(to);
        Err(StorageError::SnapshotTemporarilyUnavailable.into())
    }
}
