//! Copies committed entries from the log to the history. Their log segments can then be removed.

use std::sync::Arc;

use onebox_service::{Fault, FaultKind};

use super::{LogEntry, LogReader, OfflineLog};
use crate::disk::Disk;
use crate::history::{self, HistoryRange, HistoryWriter, LogHash};
use crate::names::LogIndex;

/// Writes one file of the history, with entries of about one log segment. Runs on a background
/// thread.
#[derive(Debug)]
pub struct HistoryCopy {
    reader: LogReader,
    /// The last entry to copy_to_history, which must be committed.
    to: LogIndex,
    /// The log hash as of that entry, if it is known.
    hash: Option<LogHash>,
    /// Peers have the entries.
    has_peers: bool,
}

/// The result of an [`HistoryCopy`].
#[derive(Debug)]
pub struct Copied {
    /// The range to add to the history. It is empty if the log is corrupt.
    pub range: HistoryRange,
    /// The corruption that was found in the log. The entries will be fetched from peers.
    pub found: Option<Fault>,
}

impl HistoryCopy {
    /// Creates a job that copies entries up to the checkpoint's last one. `hash` is the log hash
    /// in the checkpoint.
    pub fn new(reader: &LogReader, to: LogIndex, hash: LogHash, has_peers: bool) -> HistoryCopy {
        HistoryCopy { reader: reader.fork(), to, hash: Some(hash), has_peers }
    }

    /// Writes the file.
    ///
    /// # Errors
    /// Returns the disk's fault, or corruption of the log if no peer has the entries.
    pub fn run(mut self, disk: &dyn Disk) -> Result<Copied, Fault> {
        let _claim = disk.claim(self.reader.options.segment_bytes);
        match (self.write(disk), self.hash) {
            (Ok(range), _) => Ok(Copied { range, found: None }),
            (Err(fault), Some(hash)) if fault.kind == FaultKind::Corruption && self.has_peers => {
                let range = history::write_empty(disk, self.to, hash)?;
                Ok(Copied { range, found: Some(fault) })
            }
            (Err(fault), _) => {
                HistoryWriter::discard(disk);
                Err(fault)
            }
        }
    }

    fn write(&mut self, disk: &dyn Disk) -> Result<HistoryRange, Fault> {
        let options = self.reader.options;
        let first = self.reader.history().end().0.next();
        let mut writer = HistoryWriter::continue_after(self.reader.history(), disk, &options)?;
        let (mut next, mut bytes) = (first, 0);
        while next <= self.to && bytes < options.segment_bytes {
            let entries = match self.read(next) {
                // Keep the intact entries. The next job begins with the corrupt one.
                Err(fault) if fault.kind == FaultKind::Corruption && next > first => break,
                read => read?,
            };
            for entry in entries {
                writer.push(&entry)?;
                bytes += entry.data.len() as u64;
                next = entry.index.next();
            }
        }
        if next > self.to && self.hash.is_some_and(|hash| hash != writer.hash()) {
            let detail = format!(
                "the entries up to {} differ from those that were committed; replace this node \
                 (see docs/operate/cluster.md)",
                self.to
            );
            return Err(Fault::new(FaultKind::Corruption, "copy", "log/", detail));
        }
        writer.finish(disk)
    }

    /// Reads the next entries. If one of them is corrupt, reads only the first one.
    fn read(&mut self, next: LogIndex) -> Result<Vec<LogEntry>, Fault> {
        let block_bytes = self.reader.options.history_block_bytes();
        match self.reader.read(next, self.to.next(), block_bytes) {
            Err(fault) if fault.kind == FaultKind::Corruption => {
                self.reader.read(next, next.next(), 0)
            }
            read => read,
        }
    }
}

/// Copies the entries up to `committed` of a log that is about to be restarted. Entries that are
/// corrupt or missing will be fetched from peers.
///
/// # Errors
/// Returns the disk's fault.
pub(crate) fn copy_committed(
    disk: &Arc<dyn Disk>,
    log: &mut OfflineLog,
    committed: LogIndex,
) -> Result<(), Fault> {
    let committed = committed.min(log.reader.last());
    loop {
        let (copied, _) = log.reader.history().end();
        // If entries before the log are missing, the log hash is not known. All entries will be
        // fetched from peers.
        if copied >= committed || log.reader.first() > copied.next() {
            return Ok(());
        }
        let job =
            HistoryCopy { reader: log.reader.fork(), to: committed, hash: None, has_peers: true };
        match job.run(&**disk) {
            Ok(copied) => log.reader.history_mut().add(copied.range),
            Err(fault) if fault.kind == FaultKind::Corruption => return Ok(()),
            Err(fault) => return Err(fault),
        }
    }
}
