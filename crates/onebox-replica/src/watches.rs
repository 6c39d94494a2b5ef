//! Finds the live queries that a commit can have changed, by the key ranges that they have read.
//!
//! Invariant: a query stays in [`Watches`] only while no commit has touched its ranges. The cost of
//! a commit depends on its keys, and not on the number of queries.

mod read_set;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use onebox_service::attempt::WatchId;
use onebox_store::LogIndex;
use onebox_store::state::ChangedKeys;
use xxhash_rust::xxh3::xxh3_64;

pub use self::read_set::{ReadSet, RecordingReads};
use crate::limits::{RECENT_KEYS_BYTES_MAX, WATCHES_MAX};

/// The queries of one replica whose last results are still valid. Each has a value of the host,
/// which is dropped when the query must run again.
#[derive(Debug)]
pub struct Watches<T> {
    watches: BTreeMap<WatchId, Watch<T>>,
    /// The hash of each range's prefix with its query, by the length of the prefix.
    prefixes: BTreeMap<usize, BTreeSet<(u64, WatchId)>>,
    /// The keys of all commits after `recent_after`, each with its last entry.
    recent: VecDeque<(LogIndex, ChangedKeys)>,
    recent_after: LogIndex,
    recent_bytes: usize,
}

#[derive(Debug)]
struct Watch<T> {
    reads: ReadSet,
    /// The rows in the ranges have been the same since this entry.
    since: LogIndex,
    value: T,
}

impl<T> Default for Watches<T> {
    fn default() -> Watches<T> {
        Watches {
            watches: BTreeMap::new(),
            prefixes: BTreeMap::new(),
            recent: VecDeque::new(),
            recent_after: LogIndex(0),
            recent_bytes: 0,
        }
    }
}

impl<T> Watches<T> {
    /// Adds a query that has run on the state after an entry, unless a later commit can have changed
    /// it. A known query with the same ranges keeps its value.
    pub fn add(&mut self, id: WatchId, at: LogIndex, reads: ReadSet, value: T) {
        let mut later = self.recent.iter().rev().take_while(|(last, _)| *last > at);
        if at < self.recent_after || later.any(|(_, keys)| keys.iter().any(|it| reads.contains(it)))
        {
            return;
        }
        if self.watches.get(&id).is_some_and(|known| known.reads == reads) {
            return;
        }
        self.remove(id);
        if self.watches.len() < WATCHES_MAX {
            for prefix in reads.prefixes() {
                self.prefixes.entry(prefix.len()).or_default().insert((xxh3_64(prefix), id));
            }
            self.watches.insert(id, Watch { reads, since: at, value });
        }
    }

    /// Returns the value of a query if its rows have not changed since an entry.
    pub fn unchanged_since(&mut self, id: WatchId, at: LogIndex) -> Option<&mut T> {
        self.watches.get_mut(&id).filter(|watch| watch.since <= at).map(|watch| &mut watch.value)
    }

    /// Removes the queries that the commits up to `last` have touched. `None` stands for any keys.
    pub fn commit(&mut self, last: LogIndex, keys: Option<ChangedKeys>) {
        if last == self.recent.back().map_or(self.recent_after, |(known, _)| *known) {
            return;
        }
        let Some(keys) = keys else {
            *self = Watches { recent_after: last, ..Watches::default() };
            return;
        };
        for key in keys.iter() {
            Vec::from_iter(self.readers_of(key, last)).into_iter().for_each(|id| self.remove(id));
        }
        self.recent_bytes += keys.bytes();
        self.recent.push_back((last, keys));
        while self.recent_bytes > RECENT_KEYS_BYTES_MAX
            && let Some((last, keys)) = self.recent.pop_front()
        {
            self.recent_after = last;
            self.recent_bytes -= keys.bytes();
        }
    }

    /// Removes the queries for whose values `is_kept` returns false.
    pub fn retain(&mut self, mut is_kept: impl FnMut(&mut T) -> bool) {
        let removed =
            self.watches.iter_mut().filter_map(|(id, it)| (!is_kept(&mut it.value)).then_some(*id));
        Vec::from_iter(removed).into_iter().for_each(|id| self.remove(id));
    }

    /// Returns the number of queries.
    pub fn count(&self) -> usize {
        self.watches.len()
    }

    fn readers_of(&self, key: &[u8], written_at: LogIndex) -> impl Iterator<Item = WatchId> {
        let candidates = self.prefixes.range(..=key.len()).flat_map(|(length, queries)| {
            let hash = xxh3_64(&key[..*length]);
            queries.range((hash, WatchId(0))..=(hash, WatchId(u128::MAX))).map(|(_, id)| *id)
        });
        candidates.filter(move |id| {
            let watch = &self.watches[id];
            watch.since < written_at && watch.reads.contains(key)
        })
    }

    fn remove(&mut self, id: WatchId) {
        let Some(watch) = self.watches.remove(&id) else { return };
        for prefix in watch.reads.prefixes() {
            if let Some(queries) = self.prefixes.get_mut(&prefix.len())
                && queries.remove(&(xxh3_64(prefix), id))
                && queries.is_empty()
            {
                self.prefixes.remove(&prefix.len());
            }
        }
    }
}
