//! Reads the blocks of one history file.

use std::sync::Arc;

use onebox_service::Fault;

use super::HistoryName;
use super::format::{
    BLOCK_HEADER_BYTES, BlockHeader, HEADER_BYTES, HistoryRange, check_block, corruption,
    decode_block, decode_header,
};
use crate::disk::{Disk, DiskFile, OpenMode};
use crate::log::LogEntry;
use crate::names::LogIndex;

/// An open history file, with the positions of its blocks.
#[derive(Debug)]
pub(super) struct HistoryFile {
    path: String,
    file: Arc<dyn DiskFile>,
    /// For each block, its first entry, its offset and its length.
    blocks: Vec<(LogIndex, u64, usize)>,
    last: LogIndex,
}

impl HistoryFile {
    /// Reads the header of a file.
    pub(super) fn read_range(disk: &dyn Disk, path: &str) -> Result<HistoryRange, Fault> {
        let file = disk.open(path, OpenMode::Read)?;
        if file.len()? < HEADER_BYTES as u64 {
            return Err(corruption(path, 0, "the file ends within its header"));
        }
        let mut bytes = [0; HEADER_BYTES];
        file.read_at(0, &mut bytes)?;
        let range = decode_header(&bytes, path)?;
        if HistoryName::of_path(path) != Some(HistoryName { first: range.first, last: range.last })
        {
            return Err(corruption(path, 0, "the header belongs to another file"));
        }
        Ok(range)
    }

    pub(super) fn open(disk: &dyn Disk, path: String) -> Result<HistoryFile, Fault> {
        let range = HistoryFile::read_range(disk, &path)?;
        let file = disk.open(&path, OpenMode::Read)?;
        let mut opened = HistoryFile { path, file, blocks: Vec::new(), last: LogIndex(0) };
        opened.find_blocks(HistoryName { first: range.first, last: range.last })?;
        Ok(opened)
    }

    /// Opens a damaged file, with the blocks before the first invalid header of a block.
    pub(super) fn open_damaged(disk: &dyn Disk, name: HistoryName) -> Option<HistoryFile> {
        let path = name.path();
        let file = disk.open(&path, OpenMode::Read).ok()?;
        let mut opened = HistoryFile { path, file, blocks: Vec::new(), last: LogIndex(0) };
        let _ = opened.find_blocks(name);
        Some(opened)
    }

    fn find_blocks(&mut self, name: HistoryName) -> Result<(), Fault> {
        let end = self.file.len()?;
        let (mut offset, mut next) = (HEADER_BYTES as u64, name.first);
        while offset < end {
            let mut bytes = [0; BLOCK_HEADER_BYTES];
            let is_complete = offset + bytes.len() as u64 <= end;
            if is_complete {
                self.file.read_at(offset, &mut bytes)?;
            }
            let header = BlockHeader::decode_unverified(&bytes);
            let block_end = offset + header.block_bytes as u64;
            if !is_complete || header.first != next || block_end > end {
                return Err(corruption(&self.path, offset, "invalid header of a block"));
            }
            self.blocks.push((header.first, offset, header.block_bytes));
            self.last = header.last();
            (offset, next) = (block_end, header.last().next());
        }
        if next != name.last.next() {
            return Err(corruption(&self.path, offset, "a block is missing"));
        }
        Ok(())
    }

    /// Verifies the checksum of a block. Returns its length, or `None` after the last block.
    pub(super) fn verify_block(&self, position: usize) -> Result<Option<usize>, Fault> {
        let Some(&(_, offset, length)) = self.blocks.get(position) else { return Ok(None) };
        let mut bytes = vec![0; length];
        self.file.read_at(offset, &mut bytes)?;
        check_block(&bytes).map_err(|what| corruption(&self.path, offset, what))?;
        Ok(Some(length))
    }

    /// Returns true if the file contains an entry.
    pub(super) fn contains(&self, index: LogIndex) -> bool {
        index <= self.last && self.blocks.first().is_some_and(|(first, ..)| *first <= index)
    }

    /// Returns the encoded block that contains an entry, and the block's entries.
    pub(super) fn block(&self, index: LogIndex) -> Result<(Vec<u8>, Vec<LogEntry>), Fault> {
        assert!(self.contains(index), "{} does not contain entry {index}", self.path);
        let next = self.blocks.partition_point(|(first, ..)| *first <= index);
        let (_, offset, length) = self.blocks[next - 1];
        let mut bytes = vec![0; length];
        self.file.read_at(offset, &mut bytes)?;
        let (_, entries) =
            decode_block(&bytes).map_err(|what| corruption(&self.path, offset, what))?;
        Ok((bytes, entries))
    }
}
