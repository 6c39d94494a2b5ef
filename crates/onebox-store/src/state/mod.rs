//! The state of one replica: an LSM tree. Memtables and sorted runs hold recent rows.
//! The checkpoint, a file, holds all older rows.
//!
//! ```text
//! open entry      put, delete; rollback_to undoes writes
//!   | seal_entry
//! in flight       undo_entry undoes the newest entry
//!   | commit_entry
//! committed       publish creates a View
//!   | begin_flush, FlushJob, flushed
//! checkpoint
//! ```
//!
//! [`State`] has a single writer, on the thread that owns it. Readers on other threads use
//! [`View`]s. Background threads run the slow work, such as a [`FlushJob`] or a [`MergeJob`],
//! and return the results to the writer.
//!
//! Invariants:
//! - The writer sees all of its writes. A view contains only complete committed entries.
//! - The checkpoint always contains all rows as of one committed entry, with the hash chain and the
//!   digest as of that entry, also after a power loss.
//! - New views omit a run only when the checkpoint contains its rows.
//! - The [`StateDigest`] and the hashes of all writes depend only on the applied entries, so they
//!   are equal on all replicas.
//!
//! Reading order: this file, `writer` (writes and undo), `lookup`, `lifecycle` (from memtable to
//! checkpoint), `memtable`, `run`, `runs`, `view`, `flush`, `checkpoint` and its folder.

mod cache_shares;
mod changed_keys;
pub(crate) mod checkpoint;
mod defaults;
mod deleted_ranges;
mod digest;
mod filter;
mod flush;
mod group_map;
mod hash_index;
mod key_bounds;
mod lifecycle;
mod lookahead;
mod lookup;
mod memtable;
mod merge_scan;
pub(crate) mod row_buffer;
mod row_cache;
mod run;
mod runs;
mod scrub;
mod snapshot;
mod sort;
mod survey;
mod token_maps;
mod undo_log;
mod view;
mod writer;

use std::cell::RefCell;
use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;

use onebox_service::{Fault, Format, Time};

pub use self::changed_keys::ChangedKeys;
pub use self::checkpoint::encoding::CHECKPOINT_FILE;
pub use self::digest::{Chain, StateDigest};
pub use self::flush::{DiskReserve, FlushJob, Flushed, Retired};
pub use self::runs::{MergeJob, Merged};
pub use self::scrub::{ScrubJob, ScrubProgress};
pub use self::snapshot::{
    SNAPSHOT_FILE, SnapshotCheck, SnapshotImport, SnapshotSource, install_snapshot, summarize_rows,
};
pub use self::survey::{SurveyJob, Surveyed};
pub use self::undo_log::Savepoint;
pub use self::view::{SeenWrites, View};
pub use crate::names::NodeId;

use self::checkpoint::CheckpointReader;
use self::deleted_ranges::{DeletedRanges, ViewNotes};
use self::digest::RowTotals;
use self::lifecycle::PreviousMemtable;
use self::lookup::KnownRows;
use self::memtable::{KeyHasher, Memtable};
use self::runs::{RunIds, RunStack};
use self::token_maps::TokenMaps;
use self::undo_log::{OpenEntry, SealedEntry};
use crate::keys::Keys;
use crate::{Disk, LogHash, LogIndex, Term};

/// The position of a view, a checkpoint or a state: the last entry that it contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct StatePosition {
    /// The entry's index.
    pub index: LogIndex,
    /// The entry's term.
    pub term: Term,
    /// The entry's log time.
    pub time: Time,
}

/// Options of a state.
#[derive(Debug, Clone, Copy)]
pub struct StateOptions {
    /// The size of all caches, in bytes: for rows, for the bounds of keys, and for the blocks of the
    /// checkpoint and their indexes.
    pub cache_bytes: usize,
    /// The seed of the memtables' hash function. It should be random at each start. Results do not
    /// depend on the seed.
    pub hash_seed: u64,
    /// The approximate memtable size that triggers a flush, in bytes. Larger memtables need less
    /// I/O per row.
    pub flush_bytes_target: usize,
    /// The node that owns the data.
    pub node: NodeId,
}

/// The description of a checkpoint or snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct CheckpointMetadata {
    /// The last entry that it contains.
    pub applied: StatePosition,
    /// The hash chain as of that entry.
    pub chain: Chain,
    /// The digest of its rows.
    pub digest: StateDigest,
    /// The membership as of that entry, if one was recorded.
    pub membership: Option<Vec<u8>>,
    /// The number of rows.
    pub rows: u64,
    /// The log hash as of the last entry.
    pub log_hash: LogHash,
    /// The format that is active in its rows.
    pub format: Format,
}

/// The state of one replica, owned by its writer.
pub struct State {
    disk: Arc<dyn Disk>,
    options: StateOptions,
    checkpoint: Arc<CheckpointReader>,
    hasher: KeyHasher,
    known: RefCell<KnownRows>,
    /// The memtable that receives writes, its number, and the runs of its committed rows.
    active: Memtable,
    active_number: u64,
    active_runs: RunStack,
    /// The previous memtable, until it is in the checkpoint.
    previous: Option<PreviousMemtable>,
    run_ids: RunIds,
    open: OpenEntry,
    in_flight: VecDeque<SealedEntry>,
    /// Digest and number of all rows, including the open entry.
    totals: RowTotals,
    /// The hash chain as of the last sealed entry.
    chain: Chain,
    committed: Committed,
    membership: Option<Vec<u8>>,
    /// The log hash as of the last committed entry.
    log_hash: LogHash,
    view: View,
    flush_requested: bool,
    /// See [`State::freed_bytes`]. An undo does not lower it.
    freed_bytes: u64,
    /// A sweep of all regions has become due, and has not ended.
    had_many_dead_rows: bool,
    reserve: DiskReserve,
    /// The active memtable was full when the last flush ended.
    is_flush_late: bool,
    replaying: bool,
    /// See [`Keyspace::may_be_deploying`](onebox_service::Keyspace::may_be_deploying).
    may_be_deploying: bool,
    defaults: defaults::Defaults,
    scratch: RefCell<Vec<u8>>,
    /// `None` unless the keys of all commits since [`State::take_changed_keys`] are collected.
    changed_keys: Option<ChangedKeys>,
    token_maps: TokenMaps,
    deleted: RefCell<DeletedRanges>,
    deleted_in_views: ViewNotes,
}

/// The values that the next flush records in the checkpoint.
#[derive(Debug, Clone, Copy)]
struct Committed {
    applied: StatePosition,
    chain: Chain,
    totals: RowTotals,
}

impl State {
    /// Opens the state, or creates an empty checkpoint. Converts a checkpoint in the layout of
    /// formats 3 and 4, which needs the space for a copy of its rows.
    ///
    /// # Errors
    /// Returns the disk's fault; corruption of the checkpoint; a fault if the checkpoint belongs to
    /// another node; or a fault that names the version to install.
    pub fn open(
        disk: Arc<dyn Disk>,
        options: StateOptions,
    ) -> Result<(State, CheckpointMetadata), Fault> {
        let checkpoint =
            Arc::new(CheckpointReader::open(&*disk, options.cache_bytes, options.node)?);
        let metadata = checkpoint.metadata().clone();
        let totals = RowTotals { digest: metadata.digest, rows: metadata.rows };
        let hasher = KeyHasher::new(options.hash_seed);
        let state = State {
            disk,
            options,
            view: View::new(
                Vec::new(),
                checkpoint.clone(),
                metadata.applied,
                Arc::default(),
                None,
                (false, defaults::Defaults::default()),
                ViewNotes::default(),
            ),
            deleted: RefCell::default(),
            deleted_in_views: ViewNotes::default(),
            checkpoint,
            known: RefCell::new(KnownRows::new(options.cache_bytes, &hasher, totals.rows > 0)),
            active: Memtable::new(options.flush_bytes_target, hasher.clone()),
            hasher,
            active_number: 0,
            active_runs: RunStack::default(),
            previous: None,
            run_ids: RunIds::default(),
            open: OpenEntry::default(),
            in_flight: VecDeque::new(),
            totals,
            chain: metadata.chain,
            committed: Committed { applied: metadata.applied, chain: metadata.chain, totals },
            membership: metadata.membership.clone(),
            log_hash: metadata.log_hash,
            flush_requested: false,
            freed_bytes: 0,
            had_many_dead_rows: false,
            reserve: DiskReserve::default(),
            is_flush_late: false,
            replaying: false,
            may_be_deploying: false,
            defaults: defaults::Defaults::default(),
            scratch: RefCell::default(),
            changed_keys: None,
            token_maps: TokenMaps::default(),
        };
        Ok((state, metadata))
    }

    /// Returns the digest of all rows, including the open entry.
    #[must_use]
    pub fn digest(&self) -> StateDigest {
        self.totals.digest
    }

    /// Returns the number of rows, including the open entry.
    #[must_use]
    pub fn rows(&self) -> u64 {
        self.totals.rows
    }

    /// Returns the hash chain as of the last sealed entry.
    #[must_use]
    pub fn chain(&self) -> Chain {
        self.chain
    }

    /// Returns the position of the last committed entry.
    #[must_use]
    pub fn applied(&self) -> StatePosition {
        self.committed.applied
    }

    /// Returns hash chain and digest as of the last committed entry.
    #[must_use]
    pub fn committed_digests(&self) -> (Chain, StateDigest) {
        (self.committed.chain, self.committed.totals.digest)
    }

    /// Returns the last entry in the checkpoint.
    #[must_use]
    pub fn checkpoint_applied(&self) -> StatePosition {
        self.checkpoint.metadata().applied
    }

    /// Returns the log hash as of the last entry in the checkpoint.
    #[must_use]
    pub fn checkpoint_log_hash(&self) -> LogHash {
        self.checkpoint.metadata().log_hash
    }

    /// Returns the membership as of the last committed entry.
    #[must_use]
    pub fn membership(&self) -> Option<&[u8]> {
        self.membership.as_deref()
    }

    /// Returns the number of sealed entries that are not committed yet.
    #[must_use]
    pub fn entries_in_flight(&self) -> usize {
        self.in_flight.len()
    }

    /// Returns the keys as of the last flush.
    #[must_use]
    pub fn keys(&self) -> &Keys {
        self.checkpoint.keys()
    }

    /// Returns the last published view.
    #[must_use]
    pub fn view(&self) -> View {
        self.view.clone()
    }

    /// Returns the current checkpoint as a snapshot for a peer.
    #[must_use]
    pub fn snapshot(&self) -> SnapshotSource {
        SnapshotSource::new(self.checkpoint.clone())
    }

    /// Creates a scrub of the current checkpoint.
    #[must_use]
    pub fn scrub_job(&self) -> ScrubJob {
        ScrubJob::new(&self.checkpoint)
    }
}

impl fmt::Debug for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = f.debug_struct("State");
        shown
            .field("applied", &self.committed.applied)
            .field("checkpoint", &self.checkpoint)
            .field("rows", &self.totals.rows);
        shown
            .field("digest", &self.totals.digest)
            .field("dirty_bytes", &self.dirty_bytes())
            .finish_non_exhaustive()
    }
}
