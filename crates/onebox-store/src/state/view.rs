//! A read-only view of all committed rows at one position. Any thread can use a view.
//!
//! A view consists of sorted runs and a read transaction of the checkpoint. While a view exists,
//! redb cannot reuse the pages that the view can read. Views should therefore be short-lived.

use std::sync::Arc;

use onebox_service::keyspace::EachRow;
use onebox_service::{Bytes, Fault, Keyspace};

use super::StatePosition;
use super::checkpoint::CheckpointReader;
use super::merge_scan::{self, RowSource};
use super::runs::Run;
use crate::keys::Keys;

/// The committed rows at one position. Clones share them.
#[derive(Debug, Clone)]
pub struct View(Arc<Contents>);

#[derive(Debug)]
struct Contents {
    /// From the newest to the oldest.
    runs: Vec<Arc<Run>>,
    checkpoint: Arc<CheckpointReader>,
    position: StatePosition,
}

impl View {
    pub(crate) fn new(
        runs: Vec<Arc<Run>>,
        checkpoint: Arc<CheckpointReader>,
        position: StatePosition,
    ) -> View {
        View(Arc::new(Contents { runs, checkpoint, position }))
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
}

impl Keyspace for View {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        match self.0.runs.iter().find_map(|run| run.get(key)) {
            // `None` is a deleted row.
            Some(value) => Ok(value.map(Bytes::from)),
            None => self.0.checkpoint.get(key),
        }
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        if from >= to {
            return Ok(());
        }
        let runs = self.0.runs.iter().filter(|run| run.may_hold(from, to));
        // Skip runs without rows in the range: the merge would check them for each row.
        let sources = runs
            .map(|run| RowSource::new(run.range(from, to)))
            .filter_map(RowSource::unless_empty)
            .collect();
        merge_scan::scan(sources, &self.0.checkpoint, from, to, each)
    }
}
