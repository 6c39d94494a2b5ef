//! A flush writes a frozen memtable to the checkpoint, together with the position, the hash chain
//! and the digest as of the memtable's last entry.
//!
//! The writer creates a [`FlushJob`], a background thread runs it, and the writer installs the
//! resulting [`Flushed`]. The writer then returns the replaced data as [`Retired`], to be dropped
//! on another thread.

use std::fmt;
use std::sync::Arc;

use onebox_service::{Fault, FaultKind};

use super::CheckpointMetadata;
use super::checkpoint::CheckpointReader;
use super::checkpoint::compaction::{self, Compaction};
use super::checkpoint::encoding::{CHECKPOINT_FILE, without_retry};
use super::memtable::Memtable;
use super::runs::RunStack;
use crate::{Disk, format_file};

/// Disk space reserved for the manifest.
const FLUSH_RESERVE_BYTES: u64 = 8 << 20;

/// Disk space reserved for each changed region: its index and the rest of its last sector.
const REGION_RESERVE_BYTES: u64 = 16 << 10;

/// Disk space reserved for each byte of rows. It also covers indexes, filters and encryption.
const SPACE_PER_BYTE_MAX: u64 = 3;

/// The free space that a node needs to accept writes.
#[derive(Debug, Clone, Copy, Default)]
pub struct DiskReserve {
    /// The disk lacks it, or a flush has failed for lack of space.
    pub is_missing: bool,
}

impl DiskReserve {
    /// Returns the space that the checkpoint does not need to the file system.
    pub(super) fn restore(self, checkpoint: &CheckpointReader) -> Result<(), Fault> {
        match checkpoint.storage().has_space_to_release(self.is_missing) {
            true => checkpoint.storage().release_space().map_err(without_retry),
            false => Ok(()),
        }
    }
}

/// A frozen memtable to write to the checkpoint.
pub struct FlushJob {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) checkpoint: Arc<CheckpointReader>,
    pub(crate) rows: Arc<Memtable>,
    pub(crate) metadata: CheckpointMetadata,
    /// The flushes do not keep up with the writer.
    pub(crate) is_late: bool,
    pub(crate) reserve: DiskReserve,
    /// All regions with several layers should be merged.
    pub(crate) has_many_dead_rows: bool,
}

impl FlushJob {
    /// Returns true if the flushes do not keep up with the writer, which will wait for this one.
    pub fn is_late(&self) -> bool {
        self.is_late
    }

    /// Writes the memtable atomically and durably.
    ///
    /// # Errors
    /// Returns `DiskFull` before writing anything if there is not enough space. The caller then
    /// calls [`State::flush_failed`](super::State::flush_failed) and retries later. All other
    /// faults are final. The checkpoint is intact after any fault and contains either all of the
    /// rows or none.
    pub fn run(self) -> Result<Flushed, Fault> {
        self.reserve.restore(&self.checkpoint)?;
        let free = self.disk.free_bytes()?;
        let merge_bytes_max = free.saturating_sub(FLUSH_RESERVE_BYTES) / (2 * SPACE_PER_BYTE_MAX);
        let is_appended = |key: &[u8]| self.rows.is_appended(key);
        let rows = self.rows.sorted();
        let mut plan = compaction::plan(&self.checkpoint, &rows, &is_appended, merge_bytes_max)?;
        // A flush without rows means that the partition is idle.
        let sweeps_all = self.has_many_dead_rows && (rows.is_empty() || self.reserve.is_missing);
        compaction::sweep(&self.checkpoint, &mut plan, sweeps_all, merge_bytes_max);
        let flush_bytes = plan.iter().map(Compaction::bytes).sum::<u64>();
        let needed = SPACE_PER_BYTE_MAX * flush_bytes
            + REGION_RESERVE_BYTES * plan.len() as u64
            + FLUSH_RESERVE_BYTES;
        let claim = self.disk.claim(needed);
        let free = free.min(claim.free_bytes());
        if free < needed {
            let detail = format!(
                "{free} bytes are free, but flushing {} bytes of rows needs {needed}; \
                 free some space",
                self.rows.bytes()
            );
            return Err(Fault::new(FaultKind::DiskFull, "write", CHECKPOINT_FILE, detail));
        }
        if self.metadata.format > self.checkpoint.metadata().format {
            format_file::raise(&*self.disk, self.metadata.format)?;
        }
        self.checkpoint.set_urgent(self.is_late);
        let mut checkpoint =
            self.checkpoint.write(&plan, self.checkpoint.node(), &self.metadata)?;
        // Destroyed keys leave the memory with the last reader of an older checkpoint.
        checkpoint.set_keys(self.disk.keys());
        Ok(Flushed { checkpoint: Arc::new(checkpoint) })
    }
}

/// The checkpoint after a flush.
pub struct Flushed {
    pub(crate) checkpoint: Arc<CheckpointReader>,
}

/// Data that a flush replaced. Freeing this memory can take long, so drop the value on another
/// thread than the writer's.
#[must_use = "drop it on another thread: freeing a memtable takes time"]
pub struct Retired {
    pub(crate) _rows: Arc<Memtable>,
    pub(crate) _runs: RunStack,
    pub(crate) _checkpoint: Arc<CheckpointReader>,
}

impl fmt::Debug for FlushJob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FlushJob")
            .field("metadata", &self.metadata)
            .field("bytes", &self.rows.bytes())
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for Flushed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Flushed")
            .field("metadata", self.checkpoint.metadata())
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for Retired {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Retired").finish_non_exhaustive()
    }
}
