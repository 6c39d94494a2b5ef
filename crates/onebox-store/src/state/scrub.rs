//! Verifies the whole checkpoint in the background.
//!
//! Checksums detect corrupt and missing blocks. Digest and row count detect rows that a flush wrote
//! wrongly, for example because memory failed.

use onebox_service::Fault;

use super::State;
use super::checkpoint::CheckpointReader;
use super::checkpoint::encoding::{corruption, describe};
use super::digest::{RowTotals, row_hash};
use crate::LogIndex;

/// The scrub looks up one of this many rows, as a test of the indexes. A lookup reads a whole block.
const ROWS_PER_LOOKUP: u64 = 32;

/// A scrub in progress. A background thread calls [`ScrubJob::step`]. The scrub reads one commit
/// of the checkpoint, whose space stays in use until then.
#[derive(Debug)]
pub struct ScrubJob {
    checkpoint: CheckpointReader,
    /// The last entry of the newest commit, and the commits since that of the scrub.
    newest: LogIndex,
    flushes: u32,
    /// The rows come from several commits, so that no digest describes them.
    has_moved: bool,
    /// The indexes of so many regions are verified.
    regions: usize,
    first: Vec<u8>,
    last: Vec<u8>,
    totals: RowTotals,
    scratch: Vec<u8>,
}

/// The progress of a scrub.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ScrubProgress {
    /// All rows read so far are intact.
    Ongoing {
        /// The number of rows read so far.
        rows_read: u64,
        /// The total number of rows.
        rows: u64,
    },
    /// The whole checkpoint is intact.
    Sound {
        /// The total number of rows.
        rows: u64,
    },
}

impl ScrubJob {
    pub(crate) fn new(checkpoint: &CheckpointReader) -> ScrubJob {
        ScrubJob {
            checkpoint: checkpoint.uncached(),
            newest: checkpoint.metadata().applied.index,
            flushes: 0,
            has_moved: false,
            regions: 0,
            first: Vec::new(),
            last: Vec::new(),
            totals: RowTotals::default(),
            scratch: Vec::new(),
        }
    }

    /// Continues in the newest commit, if the space of the scrub's own is needed. The scrub then
    /// verifies all checksums, but not the digest.
    pub fn follow(&mut self, state: &State) {
        let newest = state.checkpoint_applied().index;
        self.flushes += u32::from(std::mem::replace(&mut self.newest, newest) != newest);
        if state.reserve.is_missing && self.flushes > 0 {
            self.checkpoint = state.checkpoint.uncached();
            self.regions = self.checkpoint.directory().position(&self.last);
            (self.flushes, self.has_moved) = (0, true);
        }
    }

    /// Verifies up to `rows_max` more rows. Must not be called again after it has returned `Sound`
    /// or a fault.
    ///
    /// # Errors
    /// Returns corruption with the key or key range, or the disk's fault.
    pub fn step(&mut self, rows_max: usize) -> Result<ScrubProgress, Fault> {
        let mut from = self.last.clone();
        if self.totals.rows > 0 {
            from.push(0);
        }
        let mut scan = self.checkpoint.scan(&from, None);
        for _ in 0..rows_max {
            let Some(row) = scan.next()? else { return self.finish() };
            self.totals.add(row_hash(row.key(), row.value(), &mut self.scratch));
            if self.totals.rows == 1 {
                self.first = row.key().to_vec();
            }
            self.last.clear();
            self.last.extend_from_slice(row.key());
            if self.totals.rows % ROWS_PER_LOOKUP == 1
                && self.checkpoint.get(row.key())?.as_deref() != Some(row.value())
            {
                let key = describe(row.key());
                let detail = format!("a scan finds the row at {key}, but a lookup does not");
                return Err(corruption("verify", detail));
            }
        }
        let reached = self.checkpoint.directory().position(&self.last);
        self.verify_indexes(reached)?;
        self.regions = reached;
        Ok(ScrubProgress::Ongoing {
            rows_read: self.totals.rows,
            rows: self.checkpoint.metadata().rows,
        })
    }

    /// Reads the stored indexes before a region. The scan may have used cached ones.
    fn verify_indexes(&self, end: usize) -> Result<(), Fault> {
        let mut regions = self.checkpoint.directory().regions.iter().take(end).skip(self.regions);
        regions.try_for_each(|region| {
            for layer in &region.layers {
                self.checkpoint.stored_ends(layer, &region.first_key)?;
            }
            self.checkpoint.read_index(region).map(drop)
        })
    }

    fn finish(&self) -> Result<ScrubProgress, Fault> {
        self.verify_indexes(usize::MAX)?;
        self.checkpoint.storage().verify_directory()?;
        let metadata = self.checkpoint.metadata();
        let recorded = RowTotals { digest: metadata.digest, rows: metadata.rows };
        if self.totals == recorded || self.has_moved {
            return Ok(ScrubProgress::Sound { rows: recorded.rows });
        }
        let (first, last) = (describe(&self.first), describe(&self.last));
        let detail = format!(
            "expected {} rows with digest {} as of entry {}, found {} rows with digest {} \
             between {first} and {last}",
            recorded.rows,
            recorded.digest,
            metadata.applied.index,
            self.totals.rows,
            self.totals.digest
        );
        Err(corruption("verify", detail))
    }
}
