//! A read-only view of all committed rows at one position. Any thread can use a view.
//!
//! A view consists of sorted runs and one commit of the checkpoint. While a view exists, the file
//! cannot reuse the space that the view can read. Views should therefore be short-lived.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use onebox_service::keyspace::{Direction, EachRow, is_of_platform};
use onebox_service::row_defaults::RowDefaults;
use onebox_service::token_map::{TokenMap, TokenSource};
use onebox_service::{Bytes, Fault, Keyspace, PersonKeys};

use super::StatePosition;
use super::checkpoint::CheckpointReader;
use super::defaults::{self, Defaults};
use super::deleted_ranges::{self, ViewNotes};
use super::filter::FilterKey;
use super::merge_scan::{self, EachSlot, RowSource};
use super::run::{Run, RunId};
use crate::keys::Keys;

/// The committed rows at one position. Clones share them.
#[derive(Debug, Clone)]
pub struct View(Arc<Contents>);

#[derive(Debug)]
struct Contents {
    /// From the newest to the oldest.
    runs: Vec<Arc<Run>>,
    checkpoint: Arc<CheckpointReader>,
    may_be_deploying: bool,
    defaults: Defaults,
    position: StatePosition,
    was_read: WasRead,
    tokens: Option<Arc<TokenMap>>,
    deleted: ViewNotes,
}

/// Set when a reader uses rows of the service. The views of one memtable share it.
pub(crate) type WasRead = Arc<AtomicBool>;

/// The writes that [`View::new_keys`] has returned from the views of one state.
#[derive(Debug, Default)]
pub struct SeenWrites {
    runs: Vec<RunId>,
    flushed: StatePosition,
}

impl View {
    pub(super) fn new(
        runs: Vec<Arc<Run>>,
        checkpoint: Arc<CheckpointReader>,
        position: StatePosition,
        was_read: WasRead,
        tokens: Option<Arc<TokenMap>>,
        (may_be_deploying, defaults): (bool, Defaults),
        deleted: ViewNotes,
    ) -> View {
        View(Arc::new(Contents {
            runs,
            checkpoint,
            position,
            was_read,
            tokens,
            may_be_deploying,
            defaults,
            deleted,
        }))
    }

    fn stored(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        let filter_key = FilterKey::of(key);
        match self.0.runs.iter().find_map(|run| run.get(key, filter_key)) {
            // `None` is a deleted row.
            Some(value) => Ok(value.map(Bytes::from)),
            None => self.0.checkpoint.get(key),
        }
    }

    fn defaults(&self) -> Result<Option<&RowDefaults>, Fault> {
        self.0.defaults.get(|key| self.stored(key))
    }

    fn note_read(&self, key: &[u8]) {
        if !self.0.was_read.load(Ordering::Relaxed) && !is_of_platform(key) {
            self.0.was_read.store(true, Ordering::Relaxed);
        }
    }

    /// Returns the keys as of the last flush.
    #[must_use]
    pub fn keys(&self) -> &Keys {
        self.0.checkpoint.keys()
    }

    /// Returns the position of the last entry in the view.
    #[must_use]
    pub fn position(&self) -> StatePosition {
        self.0.position
    }

    /// Returns true if [`View::new_keys`] may lack writes.
    #[must_use]
    pub fn was_flushed_since(&self, seen: &SeenWrites) -> bool {
        self.0.checkpoint.metadata().applied != seen.flushed
    }

    /// Returns the keys in `from..to` that were written since the last call, without a read of the
    /// disk. The result is a hint: it can contain older and deleted rows, and it lacks the writes
    /// that were flushed between the calls.
    pub fn new_keys<'v>(
        &'v self,
        seen: &mut SeenWrites,
        (from, to): (&'v [u8], &'v [u8]),
    ) -> impl Iterator<Item = &'v [u8]> + use<'v> {
        seen.flushed = self.0.checkpoint.metadata().applied;
        let old = std::mem::replace(&mut seen.runs, self.0.runs.iter().map(|run| run.id).collect());
        let new = self.0.runs.iter().filter(move |run| !old.contains(&run.id));
        let rows = new.flat_map(move |run| run.ranges(from, to).flatten());
        rows.filter_map(|(key, value)| value.map(|_| key))
    }
}

impl Keyspace for View {
    fn may_be_deploying(&self) -> bool {
        self.0.may_be_deploying
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        self.note_read(key);
        let defaults = self.defaults()?;
        Ok(self.stored(key)?.map(|row| defaults::complete(defaults, key, row)))
    }

    fn token_source(&self, head: &[u8]) -> Option<TokenSource<'_>> {
        Some(TokenSource { map: self.0.tokens.as_ref()?, rows: self, heads: vec![head.to_vec()] })
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        let walk = |from: &[u8], to: &[u8], each: &mut EachSlot<'_>| {
            self.note_read(from);
            let ranges = self.0.runs.iter().flat_map(|run| run.ranges(from, to));
            // Skip runs without rows in the range: the merge would check them for each row.
            let sources = ranges.map(RowSource::new).filter_map(RowSource::unless_empty).collect();
            merge_scan::scan(sources, &self.0.checkpoint, from, to, each)
        };
        defaults::scan(self.defaults()?, each, |each| {
            deleted_ranges::scan(&self.0.deleted, Direction::Forward, (from, to), walk, each)
        })
    }

    fn scan_backward(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        let walk = |from: &[u8], to: &[u8], each: &mut EachSlot<'_>| {
            self.note_read(from);
            let ranges = self.0.runs.iter().flat_map(|run| run.ranges_backward(from, to));
            let sources = ranges.map(RowSource::new).filter_map(RowSource::unless_empty).collect();
            merge_scan::scan_backward(sources, &self.0.checkpoint, from, to, each)
        };
        defaults::scan(self.defaults()?, each, |each| {
            deleted_ranges::scan(&self.0.deleted, Direction::Backward, (from, to), walk, each)
        })
    }

    fn person_keys(&self) -> Option<&PersonKeys> {
        self.keys().persons()
    }
}
