//! The survey reads the keys of the checkpoint after a start, in the background. Afterwards the
//! writer's [bounds](super::key_bounds) cover them.
//!
//! Each job reads the newest checkpoint. The writer has already added the rows that were created
//! since the start, so it does not matter which of them a job finds.

use std::sync::Arc;

use onebox_service::Fault;
use onebox_service::buggify::buggify;
use onebox_service::keyspace::split_last_number;

use super::checkpoint::CheckpointReader;
use super::memtable::group_of;
use super::row_buffer::{Row, RowBuffer, decode_rows};
use super::sort::sorted;

/// A job ends with the region in which it has read so many bytes of rows.
const BYTES_MAX: u64 = 4 << 20;

/// The same for the keys of its result. The writer adds them in about 0.3 ms.
pub(super) const KEYS_MAX: usize = 4_096;

/// A step of the survey, for a background thread.
#[derive(Debug)]
pub struct SurveyJob {
    pub(super) checkpoint: Arc<CheckpointReader>,
    pub(super) from: Vec<u8>,
}

/// The result of a [`SurveyJob`].
#[derive(Debug)]
pub struct Surveyed {
    /// The first and the last key of each series.
    pub(super) keys: RowBuffer,
    /// The key of the next row, or `None` at the end of the checkpoint.
    pub(super) next: Option<Vec<u8>>,
}

impl SurveyJob {
    /// Reads the next rows.
    ///
    /// # Errors
    /// Returns the fault if a block cannot be read.
    pub fn run(self) -> Result<Surveyed, Fault> {
        let bytes_max = if buggify("a survey reads few rows", 2) { 400 } else { BYTES_MAX };
        let directory = self.checkpoint.directory();
        let (mut keys, mut bytes) = (RowBuffer::default(), 0);
        for region in &directory.regions[directory.position(&self.from)..] {
            // The regions of an erased tenant have equal first keys.
            if (bytes >= bytes_max || keys.len() >= KEYS_MAX) && region.first_key > self.from {
                return Ok(Surveyed { keys, next: Some(region.first_key.clone()) });
            }
            let mut blocks = Vec::new();
            for layer in &region.layers {
                blocks.extend(self.checkpoint.all_blocks(layer, &region.first_key)?);
                bytes += layer.bytes;
            }
            // Deleted and replaced rows only make a bound too high, so the layers need no merge.
            let ends = Vec::from_iter(blocks.iter().flat_map(|it| ends_of_series(decode_rows(it))));
            keys.extend(ends_of_series(sorted(&ends).into_iter()));
        }
        Ok(Surveyed { keys, next: None })
    }
}

/// Returns the first and the last key of each series in sorted rows.
fn ends_of_series<'a>(rows: impl Iterator<Item = Row<'a>>) -> Vec<Row<'a>> {
    let (mut ends, mut current) = (Vec::new(), None);
    for (key, _) in rows {
        let series = series_of(key);
        if current.replace(series) == Some(series) {
            ends.pop();
        } else {
            ends.push((key, None));
        }
        ends.push((key, None));
    }
    ends
}

/// Adjacent keys of one series raise the same bounds.
fn series_of(key: &[u8]) -> (u64, Option<&[u8]>) {
    (group_of(key), split_last_number(key).map(|(prefix, _)| prefix))
}
