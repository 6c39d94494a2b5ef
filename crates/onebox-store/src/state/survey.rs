//! The survey reads the ends of the checkpoint's [series] after a start, in the background.
//! Afterwards the writer's [bounds](super::key_bounds) cover all rows.
//!
//! Each job reads the newest checkpoint. The writer has already added the rows that were created
//! since the start, so it does not matter which of them a job finds.

use std::sync::Arc;

use onebox_service::Fault;
use onebox_service::buggify::buggify;

use super::checkpoint::{CheckpointReader, series};
use super::row_buffer::{RowBuffer, decode_rows};
use super::sort::sorted;

/// A job ends with the region in which it has read so many bytes of rows.
const BYTES_MAX: u64 = 16 << 20;

/// A smaller block takes as long to read.
const BLOCK_BYTES_MIN: usize = 4 << 10;

/// It also ends after so many keys. The writer adds them in about 0.3 ms.
const KEYS_MAX: usize = 4_096;

/// A turn begins at most one job, so long turns need large jobs. Both limits are multiplied by the
/// writer's misses divided by this number, but at most by [`SCALE_MAX`].
const MISSES_PER_SCALE: u64 = 512;
const SCALE_MAX: u64 = 16;

/// A step of the survey, for a background thread.
#[derive(Debug)]
pub struct SurveyJob {
    pub(super) checkpoint: Arc<CheckpointReader>,
    pub(super) from: Vec<u8>,
    /// The writer's misses in the checkpoint since the last job began.
    pub(super) misses: u64,
}

/// The result of a [`SurveyJob`].
#[derive(Debug)]
pub struct Surveyed {
    /// The first and the last key of each series.
    pub(super) keys: RowBuffer,
    /// The key of the next row, or `None` at the end of the checkpoint.
    pub(super) next: Option<Vec<u8>>,
    /// The keys that the writer adds in one turn.
    pub(super) keys_per_turn: usize,
}

impl SurveyJob {
    /// Reads the next rows.
    ///
    /// # Errors
    /// Returns the fault if a block cannot be read.
    pub fn run(self) -> Result<Surveyed, Fault> {
        let scale = (self.misses / MISSES_PER_SCALE).clamp(1, SCALE_MAX);
        let keys_per_turn = KEYS_MAX * scale as usize;
        let bytes_max = if buggify("a survey reads few rows", 2) { 400 } else { BYTES_MAX * scale };
        let directory = self.checkpoint.directory();
        let (mut keys, mut bytes) = (RowBuffer::default(), 0);
        for region in &directory.regions[directory.position(&self.from)..] {
            // The regions of an erased tenant have equal first keys.
            if (bytes >= bytes_max || keys.len() >= keys_per_turn) && region.first_key > self.from {
                return Ok(Surveyed { keys, next: Some(region.first_key.clone()), keys_per_turn });
            }
            let mut blocks = Vec::new();
            for layer in &region.layers {
                match self.checkpoint.stored_ends(layer, &region.first_key)? {
                    Some(ends) => blocks.push(ends),
                    None => blocks.extend(self.checkpoint.all_blocks(layer, &region.first_key)?),
                }
            }
            bytes +=
                blocks.iter().map(|block| block.len().max(BLOCK_BYTES_MIN) as u64).sum::<u64>();
            // Deleted and replaced rows only make a bound too high, so the layers need no merge.
            let of_block = |block| series::ends(&Vec::from_iter(decode_rows(block)));
            let ends = Vec::from_iter(blocks.iter().flat_map(|block| of_block(block)));
            keys.extend(series::ends(&sorted(&ends)));
        }
        Ok(Surveyed { keys, next: None, keys_per_turn })
    }
}
