//! Writes a damaged or missing history file again, from its intact blocks and from fetched entries.
//!
//! Invariant: the damaged file stays until a durable file with the right log hash replaces it, so
//! a repair never removes the only copy of an entry.

use onebox_service::{Fault, FaultKind};

use super::file::HistoryFile;
use super::format::decode_block;
use super::{History, HistoryName, HistoryRange, HistoryWriter, LogHash};
use crate::disk::Disk;
use crate::log::{LogEntry, LogOptions};
use crate::names::LogIndex;

/// The incomplete file. Other history files are written between the steps of a repair.
const REPAIR_FILE: &str = "history/repair";

/// A repair in progress. A history has at most one at a time.
#[derive(Debug)]
pub struct HistoryRepair {
    name: HistoryName,
    damaged: Option<HistoryFile>,
    writer: HistoryWriter,
    /// The log hash as of the last entry.
    hash: LogHash,
}

/// The result of a step of a [`HistoryRepair`].
#[derive(Debug)]
pub enum RepairProgress {
    /// The step has written entries.
    Advanced(Box<HistoryRepair>),
    /// The caller must fetch the entry [`HistoryRepair::next_entry`].
    NeedsEntries(Box<HistoryRepair>),
    /// The file is replaced. The caller passes the range to [`History::add_repaired`].
    Complete(HistoryRange),
}

impl HistoryRepair {
    pub(crate) fn begin(
        history: &History,
        name: HistoryName,
        options: &LogOptions,
    ) -> Result<HistoryRepair, Fault> {
        let hash_at = |index: LogIndex| {
            let what = format!("no intact header has the log hash of entry {index}");
            history.hash_at(index).ok_or_else(|| failure(name, &what))
        };
        let before = LogIndex(name.first.0 - 1);
        let start = (before, hash_at(before)?);
        let hash = hash_at(name.last)?;
        let writer = HistoryWriter::begin_after(start, &*history.disk, options, REPAIR_FILE)?;
        let damaged = HistoryFile::open_damaged(&*history.disk, name);
        Ok(HistoryRepair { name, damaged, writer, hash })
    }

    /// Returns the name of the file.
    pub fn name(&self) -> HistoryName {
        self.name
    }

    /// Returns the first entry that is not written yet.
    pub fn next_entry(&self) -> LogIndex {
        self.writer.next()
    }

    /// Writes those of the fetched entries that continue the file. Without fetched entries, copies
    /// one block of the damaged file, if that block is intact.
    ///
    /// # Errors
    /// Returns the disk's fault, or corruption if the entries differ from the committed ones.
    pub fn step(
        mut self,
        disk: &dyn Disk,
        fetched: Vec<LogEntry>,
    ) -> Result<RepairProgress, Fault> {
        let from = self.next_entry();
        let entries =
            if fetched.is_empty() { self.intact_block().unwrap_or_default() } else { fetched };
        for entry in &entries {
            if entry.index == self.next_entry() && entry.index <= self.name.last {
                self.writer.push(entry)?;
            }
        }
        if self.next_entry() <= self.name.last {
            return Ok(if self.next_entry() > from {
                RepairProgress::Advanced(Box::new(self))
            } else {
                RepairProgress::NeedsEntries(Box::new(self))
            });
        }
        if self.writer.hash() != self.hash {
            return Err(failure(self.name, "the fetched entries have a wrong log hash"));
        }
        self.writer.finish(disk).map(RepairProgress::Complete)
    }

    fn intact_block(&self) -> Option<Vec<LogEntry>> {
        let file = self.damaged.as_ref().filter(|file| file.contains(self.next_entry()))?;
        file.block(self.next_entry()).ok().map(|(_, entries)| entries)
    }
}

/// Returns the entries in a block of a peer, or no entries if the block is corrupt.
pub fn entries_of_block(block: &[u8]) -> Vec<LogEntry> {
    decode_block(block).map(|(_, entries)| entries).unwrap_or_default()
}

fn failure(name: HistoryName, what: &str) -> Fault {
    let detail = format!("{what} (see docs/operate/scrubs.md)");
    Fault::new(FaultKind::Corruption, "repair", name.path(), detail)
}
