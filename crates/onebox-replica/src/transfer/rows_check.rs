//! Verifies the rows of a snapshot without writing them.

use onebox_service::{Fault, FaultKind};
use onebox_store::state::SnapshotCheck;

use super::snapshot_transfer::metadata_of;
use crate::protocol::peer::SnapshotChunk;

/// Verifies the rows of a partition without writing them.
#[derive(Debug, Default)]
pub struct RowsCheck {
    check: Option<SnapshotCheck>,
    is_complete: bool,
}

impl RowsCheck {
    /// Adds the next chunk. A chunk with an empty `after_key` replaces all earlier ones.
    ///
    /// # Errors
    /// Corruption, if the rows are not those that the first chunk describes.
    pub fn add(&mut self, chunk: &SnapshotChunk) -> Result<(), Fault> {
        if chunk.after_key.is_empty() {
            self.check = None;
        }
        check_continues(self.check.as_ref().map(SnapshotCheck::last_key), chunk)?;
        let mut check = match self.check.take() {
            Some(check) => check,
            None => SnapshotCheck::new(metadata_of(chunk)?),
        };
        chunk.rows.iter().try_for_each(|row| check.add(&row.key, &row.value))?;
        self.is_complete = chunk.is_last;
        if chunk.is_last {
            check.finish()?;
        }
        self.check = Some(check);
        Ok(())
    }

    /// Returns true once the last row was added and all rows are correct.
    pub fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// Returns the number of rows so far.
    pub fn rows(&self) -> u64 {
        self.check.as_ref().map_or(0, SnapshotCheck::rows)
    }

    /// Returns the key of the last row so far; empty if there is none.
    pub fn last_key(&self) -> &[u8] {
        self.check.as_ref().map_or(&[], SnapshotCheck::last_key)
    }
}

/// Checks that a chunk begins with the row after `last`.
pub fn check_continues(last: Option<&[u8]>, chunk: &SnapshotChunk) -> Result<(), Fault> {
    if last.unwrap_or_default() == &chunk.after_key[..] {
        Ok(())
    } else {
        Err(invalid("rows are missing between two chunks"))
    }
}

pub fn invalid(what: &str) -> Fault {
    Fault::new(FaultKind::Corruption, "restore", "partition", what)
}
