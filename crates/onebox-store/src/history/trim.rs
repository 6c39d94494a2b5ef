//! Removes the oldest files of the history, after the archive has received their entries.

use onebox_service::Fault;

use super::{FOLDER, LogHash, parse};
use crate::disk::Disk;
use crate::names::LogIndex;

/// The oldest file of a history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HistoryTrim {
    /// The first entry of the file.
    pub first: LogIndex,
    /// The last entry of the file.
    pub last: LogIndex,
    /// The log hash as of that entry.
    pub hash: LogHash,
}

impl HistoryTrim {
    /// Removes the file and older empty files. The caller has called
    /// [`History::forget`](super::History::forget).
    ///
    /// # Errors
    /// Returns the disk's fault.
    pub fn run(self, disk: &dyn Disk) -> Result<(), Fault> {
        for name in disk.list(FOLDER)? {
            if parse(&name).is_some_and(|(_, last)| last <= self.last) {
                disk.remove(&format!("{FOLDER}/{name}"))?;
            }
        }
        disk.sync_folder(FOLDER)
    }
}
