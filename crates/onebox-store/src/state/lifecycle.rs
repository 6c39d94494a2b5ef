//! Moves committed rows to views and memtables to the checkpoint.
//!
//! ```text
//! active    receives writes; closed at the end of an entry if it is large enough, or on request
//! closing   receives no writes; some of its entries are in flight and can still be undone
//! frozen    all of its entries are committed; a FlushJob writes it to the checkpoint
//! ```
//!
//! There is one active memtable and at most one that is closing or frozen. Each memtable has its
//! own runs. After the flush, new views no longer need these runs.

use std::sync::Arc;

use onebox_service::{Fault, Format, format};

use super::deleted_ranges::ViewNotes;
use super::flush::{DiskReserve, FlushJob, Flushed, Retired};
use super::memtable::{KeyHasher, Memtable};
use super::runs::{MergeJob, Merged, RunStack};
use super::{CheckpointMetadata, State, StatePosition, View};

/// With enough space on the disk, a checkpoint with fewer regions keeps its dead rows.
const SWEPT_REGIONS_MIN: u64 = 64;

/// The memtable before the active one.
pub(super) struct PreviousMemtable {
    pub(super) number: u64,
    /// Shared with the flush job once the memtable is frozen.
    pub(super) rows: Arc<Memtable>,
    runs: RunStack,
    /// The memtable was full before the previous flush had ended.
    is_late: bool,
    phase: Phase,
}

enum Phase {
    /// Some of the memtable's entries are not committed yet.
    Closing { in_flight: usize },
    /// All of the memtable's entries are committed. `metadata` describes the checkpoint that the
    /// flush will create.
    Frozen { metadata: CheckpointMetadata, flushing: bool },
}

impl State {
    /// Publishes a new view with all committed rows.
    ///
    /// During replay the view is the checkpoint alone.
    pub fn publish(&mut self) -> View {
        let mut runs = Vec::new();
        let mut position = self.checkpoint.metadata().applied;
        // Without the committed rows, the view shares no notes.
        let deleted =
            if self.replaying { ViewNotes::default() } else { self.deleted_in_views.publish() };
        if !self.replaying {
            position = self.committed.applied;
            self.active_runs.publish(&mut self.run_ids);
            runs.extend(self.active_runs.newest_first().cloned());
            if let Some(previous) = &mut self.previous {
                previous.runs.publish(&mut self.run_ids);
                runs.extend(previous.runs.newest_first().cloned());
            }
        }
        let was_read = self.active_runs.was_read.clone();
        self.view = View::new(
            runs,
            self.checkpoint.clone(),
            position,
            was_read,
            self.token_maps.published(),
            (self.may_be_deploying, self.defaults.of_view()),
            deleted,
        );
        self.view.clone()
    }

    /// Starts or ends the replay of a log. During replay there is no undo, and views contain only
    /// the checkpoint.
    ///
    /// # Panics
    /// Panics if an entry is open or in flight.
    pub fn set_replaying(&mut self, replaying: bool) {
        assert!(self.open.is_empty(), "replay must start and end between entries");
        assert!(self.in_flight.is_empty(), "replay must start and end without entries in flight");
        assert!(
            !replaying || self.replaying || self.dirty_bytes() == 0,
            "replay must start right after opening the state"
        );
        if self.replaying && !replaying {
            self.active_runs.rebuild(&self.active, &mut self.run_ids);
            if let Some(previous) = &mut self.previous {
                previous.runs.rebuild(&previous.rows, &mut self.run_ids);
            }
        }
        (self.replaying, self.deleted_in_views) = (replaying, ViewNotes::default());
    }

    /// Returns whether the active memtable should be flushed.
    #[must_use]
    pub fn flush_due(&self) -> bool {
        let requested = self.flush_requested
            && (self.has_unflushed_entries() || self.needs_upkeep() || self.needs_sweep());
        requested || self.is_active_full()
    }

    /// Returns true if even a flush without rows would free space.
    #[must_use]
    pub fn needs_upkeep(&self) -> bool {
        self.checkpoint.storage().has_space_to_release(self.reserve.is_missing)
    }

    /// Returns true if even a flush without rows would remove deleted or replaced ones, as far as the disk
    /// has room for their merges.
    #[must_use]
    pub fn needs_sweep(&self) -> bool {
        self.checkpoint.directory().has_postponed || self.has_many_dead_rows()
    }

    /// A sweep of all regions begins when newer layers of a large checkpoint hide half as many rows as are
    /// live. It ends at a sixteenth, where it also begins on a nearly full disk.
    fn has_many_dead_rows(&self) -> bool {
        let (directory, live) = (self.checkpoint.directory(), self.checkpoint.metadata().rows);
        let dead = directory.rows.saturating_sub(live);
        let is_large = directory.bytes > SWEPT_REGIONS_MIN * self.checkpoint.region_bytes() as u64;
        let is_eager = self.had_many_dead_rows || self.reserve.is_missing;
        directory.has_unmerged && ((is_large && dead > live / 2) || (is_eager && dead > live / 16))
    }

    /// Returns the bytes by which deletions and updates have shortened rows since the last flush began.
    #[must_use]
    pub fn freed_bytes(&self) -> u64 {
        self.freed_bytes
    }

    /// Sets the reserve for the following flushes and scrubs.
    pub fn set_reserve(&mut self, reserve: DiskReserve) {
        self.reserve = reserve;
    }

    /// Frees space like the beginning of a flush. Does nothing while a flush is running.
    ///
    /// # Errors
    /// Returns the disk's fault.
    pub fn release_space(&self) -> Result<(), Fault> {
        if self.flushing() { Ok(()) } else { self.reserve.restore(&self.checkpoint) }
    }

    fn is_active_full(&self) -> bool {
        self.active.bytes() + self.active_runs.bytes() >= self.options.flush_bytes_target
    }

    /// Requests a flush of all rows written so far. The request is complete once
    /// [`State::begin_flush`] returns `None` and no flush is running.
    pub fn request_flush(&mut self) {
        self.flush_requested = true;
    }

    /// Returns whether a requested flush waits only for the end of the open entry.
    #[must_use]
    pub fn is_flush_blocked(&self) -> bool {
        self.flush_requested && self.previous.is_none() && !self.open.is_empty()
    }

    /// Returns whether a flush is running.
    #[must_use]
    pub fn flushing(&self) -> bool {
        matches!(
            &self.previous,
            Some(PreviousMemtable { phase: Phase::Frozen { flushing: true, .. }, .. })
        )
    }

    /// Returns the next flush for a background thread, if a memtable is frozen and no flush is
    /// running.
    pub fn begin_flush(&mut self) -> Option<FlushJob> {
        if self.open.is_empty() {
            self.rotate_if_due();
        }
        let has_many_dead_rows = self.has_many_dead_rows();
        self.had_many_dead_rows = has_many_dead_rows;
        let previous = self.previous.as_mut()?;
        match &mut previous.phase {
            Phase::Closing { .. } | Phase::Frozen { flushing: true, .. } => None,
            Phase::Frozen { metadata, flushing } => {
                *flushing = true;
                Some(FlushJob {
                    disk: self.disk.clone(),
                    checkpoint: self.checkpoint.clone(),
                    rows: previous.rows.clone(),
                    metadata: metadata.clone(),
                    is_late: previous.is_late,
                    reserve: self.reserve,
                    has_many_dead_rows,
                })
            }
        }
    }

    /// Installs the result of a flush and publishes a view of the new checkpoint.
    ///
    /// # Panics
    /// Panics if no flush is running.
    pub fn flushed(&mut self, flushed: Flushed) -> Retired {
        assert!(self.flushing(), "no flush is running");
        let previous = self.previous.take().expect("a running flush has a memtable");
        self.is_flush_late = self.is_active_full();
        let checkpoint = std::mem::replace(&mut self.checkpoint, flushed.checkpoint);
        self.publish();
        Retired { _rows: previous.rows, _runs: previous.runs, _checkpoint: checkpoint }
    }

    /// Reports that a flush wrote nothing, because the disk was full. [`State::begin_flush`] then
    /// returns the same flush again.
    ///
    /// # Panics
    /// Panics if no flush is running.
    pub fn flush_failed(&mut self) {
        assert!(self.flushing(), "no flush is running");
        if let Some(PreviousMemtable { phase: Phase::Frozen { flushing, .. }, .. }) =
            &mut self.previous
        {
            *flushing = false;
        }
    }

    /// Returns the next merge of runs for a background thread, if there is one and no other merge
    /// is running.
    pub fn merge_job(&mut self) -> Option<MergeJob> {
        self.active_runs.merge_job(&mut self.run_ids, self.options.flush_bytes_target)
    }

    /// Installs the result of a merge. The result has no effect if its memtable was flushed in the
    /// meantime.
    pub fn merged(&mut self, merged: Merged) {
        let left = self.active_runs.merged(merged);
        if let (Some(merged), Some(previous)) = (left, &mut self.previous) {
            let _flushed_meanwhile = previous.runs.merged(merged);
        }
    }

    /// Returns the estimated memory of the rows that are not in the checkpoint yet. Admission
    /// control limits it.
    #[must_use]
    pub fn dirty_bytes(&self) -> usize {
        let previous = self
            .previous
            .as_ref()
            .map_or(0, |previous| previous.rows.bytes() + previous.runs.bytes());
        self.active.bytes() + self.active_runs.bytes() + previous
    }

    /// Closes the active memtable if a flush is due and no previous memtable remains. Must be
    /// called between entries.
    pub(super) fn rotate_if_due(&mut self) {
        if self.previous.is_some() || !self.flush_due() {
            return;
        }
        assert!(self.open.is_empty(), "the memtable must be closed between entries");
        let next = self.active.successor();
        let rows = std::mem::replace(&mut self.active, next);
        let number = self.active_number;
        self.active_number += 1;
        (self.flush_requested, self.freed_bytes) = (false, 0);
        let phase = Phase::Closing { in_flight: self.in_flight.len() };
        self.previous = Some(PreviousMemtable {
            number,
            rows: Arc::new(rows),
            runs: self.active_runs.rotate(),
            is_late: std::mem::take(&mut self.is_flush_late),
            phase,
        });
        self.freeze_if_committed();
    }

    /// Updates the memtable of an entry that was committed or undone.
    pub(super) fn entry_settled(&mut self, memtable: u64) {
        if let Some(PreviousMemtable { number, phase: Phase::Closing { in_flight }, .. }) =
            &mut self.previous
            && *number == memtable
        {
            *in_flight -= 1;
            self.freeze_if_committed();
        }
    }

    fn freeze_if_committed(&mut self) {
        if let Some(previous) = &mut self.previous
            && matches!(previous.phase, Phase::Closing { in_flight: 0 })
        {
            let committed = self.committed;
            let metadata = CheckpointMetadata {
                applied: committed.applied,
                chain: committed.chain,
                digest: committed.totals.digest,
                rows: committed.totals.rows,
                membership: self.membership.clone(),
                log_hash: self.log_hash,
                format: activated_format(&previous.rows, &self.hasher)
                    .unwrap_or(self.checkpoint.metadata().format),
            };
            previous.phase = Phase::Frozen { metadata, flushing: false };
        }
    }

    fn has_unflushed_entries(&self) -> bool {
        !self.active.is_empty() || self.committed.applied > self.frozen_position()
    }

    /// Returns the position up to which rows are in the checkpoint or in a frozen memtable.
    fn frozen_position(&self) -> StatePosition {
        match &self.previous {
            Some(PreviousMemtable { phase: Phase::Frozen { metadata, .. }, .. }) => {
                metadata.applied
            }
            Some(PreviousMemtable { phase: Phase::Closing { .. }, .. }) | None => {
                self.checkpoint.metadata().applied
            }
        }
    }

    pub(super) fn memtable(&self, number: u64) -> &Memtable {
        let previous = self.previous.as_ref().filter(|_| self.is_closing(number));
        previous.map_or(&self.active, |previous| &previous.rows)
    }

    pub(super) fn memtable_mut(&mut self, number: u64) -> &mut Memtable {
        match (self.is_closing(number), &mut self.previous) {
            (true, Some(previous)) => {
                Arc::get_mut(&mut previous.rows).expect("a closing memtable is not shared")
            }
            _ => &mut self.active,
        }
    }

    pub(super) fn runs_mut(&mut self, number: u64) -> &mut RunStack {
        match (self.is_closing(number), &mut self.previous) {
            (true, Some(previous)) => &mut previous.runs,
            _ => &mut self.active_runs,
        }
    }

    /// Returns whether an entry in flight belongs to the previous memtable.
    fn is_closing(&self, number: u64) -> bool {
        let is_previous = self.previous.as_ref().is_some_and(|previous| previous.number == number);
        assert!(
            is_previous || number == self.active_number,
            "the entry's memtable must be active or closing"
        );
        is_previous
    }
}

/// Returns the format that an entry of the memtable has activated.
fn activated_format(rows: &Memtable, hasher: &KeyHasher) -> Option<Format> {
    Format::decode(rows.row(rows.find(hasher.hash(&format::key()))?).1?)
}
