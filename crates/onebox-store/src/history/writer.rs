//! Writes a history file. It gets its name once it is complete and durable.

use std::sync::Arc;

use onebox_service::Fault;
use onebox_service::mutant::mutant;

use super::format::{BlockBuilder, HEADER_BYTES, HistoryRange, encode_header};
use super::{FOLDER, History, LogHash, NEW_FILE, path};
use crate::disk::{Disk, DiskFile, OpenMode};
use crate::log::{LogEntry, LogOptions};
use crate::names::LogIndex;

/// An incomplete history file, which continues the history.
///
/// Call [`History::add`] with the range that [`HistoryWriter::finish`] returns.
#[derive(Debug)]
pub struct HistoryWriter {
    file: Arc<dyn DiskFile>,
    /// The path of the file until it is complete.
    temporary: &'static str,
    block_bytes: u64,
    first: LogIndex,
    hash_before: LogHash,
    offset: u64,
    block: BlockBuilder,
}

impl HistoryWriter {
    /// Begins a file after the last entry of the history. Only one file can be written at a time.
    ///
    /// # Errors
    /// Returns the disk's fault.
    pub fn continue_after(
        history: &History,
        disk: &dyn Disk,
        options: &LogOptions,
    ) -> Result<HistoryWriter, Fault> {
        HistoryWriter::begin_after(history.end(), disk, options, NEW_FILE)
    }

    /// Begins a file after an entry with this log hash.
    pub(super) fn begin_after(
        (last, hash): (LogIndex, LogHash),
        disk: &dyn Disk,
        options: &LogOptions,
        temporary: &'static str,
    ) -> Result<HistoryWriter, Fault> {
        let first = last.next();
        Ok(HistoryWriter {
            file: disk.open(temporary, OpenMode::Create)?,
            temporary,
            block_bytes: options.history_block_bytes(),
            first,
            hash_before: hash,
            offset: HEADER_BYTES as u64,
            block: BlockBuilder::new(first, hash),
        })
    }

    /// Removes an incomplete file, which would only waste space on a full disk.
    pub(crate) fn discard(disk: &dyn Disk) {
        let _ = disk.remove(NEW_FILE);
    }

    /// Adds the next entry, which must be committed.
    ///
    /// # Errors
    /// Returns the disk's fault.
    ///
    /// # Panics
    /// Panics if the entry does not follow the last one.
    pub fn push(&mut self, entry: &LogEntry) -> Result<(), Fault> {
        self.block.push(entry);
        if self.block.content_bytes() >= self.block_bytes {
            self.write_block()?;
        }
        Ok(())
    }

    /// Returns the index of the next entry.
    pub fn next(&self) -> LogIndex {
        self.block.next()
    }

    /// Returns the log hash after the last entry. The caller compares it with the expected one.
    pub fn hash(&self) -> LogHash {
        self.block.hash_after()
    }

    fn write_block(&mut self) -> Result<(), Fault> {
        let bytes = self.block.encode();
        self.block = BlockBuilder::new(self.block.next(), self.block.hash_after());
        self.file.write_at(self.offset, &bytes)?;
        self.offset += bytes.len() as u64;
        Ok(())
    }

    /// Completes the file and makes it durable.
    ///
    /// # Errors
    /// Returns the disk's fault. The history is unchanged then.
    pub fn finish(mut self, disk: &dyn Disk) -> Result<HistoryRange, Fault> {
        if self.block.content_bytes() > 0 {
            self.write_block()?;
        }
        let range = HistoryRange {
            first: self.first,
            last: LogIndex(self.block.next().0 - 1),
            hash_before: self.hash_before,
            hash_after: self.block.hash_after(),
        };
        publish(disk, &*self.file, self.temporary, &range)?;
        if mutant("history file deleted") {
            disk.remove(&path(range.first, range.last))?;
        }
        Ok(range)
    }
}

/// Writes a file without entries, which begins a new range of the history.
pub(crate) fn write_empty(
    disk: &dyn Disk,
    after: LogIndex,
    hash: LogHash,
) -> Result<HistoryRange, Fault> {
    let range = HistoryRange::empty_after(after, hash);
    write_blocks(disk, &range, std::iter::empty())?;
    Ok(range)
}

/// Writes a file of encoded blocks, which must contain exactly the entries of `range`.
pub(super) fn write_blocks<'b>(
    disk: &dyn Disk,
    range: &HistoryRange,
    blocks: impl Iterator<Item = &'b [u8]>,
) -> Result<(), Fault> {
    let file = disk.open(NEW_FILE, OpenMode::Create)?;
    let mut offset = HEADER_BYTES as u64;
    for block in blocks {
        file.write_at(offset, block)?;
        offset += block.len() as u64;
    }
    publish(disk, &*file, NEW_FILE, range)
}

fn publish(
    disk: &dyn Disk,
    file: &dyn DiskFile,
    temporary: &str,
    range: &HistoryRange,
) -> Result<(), Fault> {
    file.write_at(0, &encode_header(range))?;
    file.sync()?;
    disk.rename(temporary, &path(range.first, range.last))?;
    disk.sync_folder(FOLDER)
}
