//! Reads durable entries from the history and the log, in order.
//!
//! The reader verifies each frame's checksum again on every read. It remembers its position in one
//! segment, so that sequential reads need no search.

use std::collections::BTreeMap;
use std::sync::Arc;

use onebox_service::Fault;

use super::format::{
    FRAME_HEADER_BYTES, FrameHeader, LogPosition, Record, SegmentHeader, SegmentNumber, record_at,
};
use super::index::{Index, Item};
use super::replay::{Replay, corruption};
use super::segment;
use super::segment_reader::SegmentReader;
use super::{Appended, LogEntry, LogOptions, LogScrub};
use crate::disk::{Disk, OpenMode};
use crate::history::{History, HistoryImport, HistoryName, HistoryRepair, LogHash};
use crate::names::{LogIndex, Term};

/// Reads the entries of a node: those of the history, then those of the log.
#[derive(Debug)]
pub struct LogReader {
    disk: Arc<dyn Disk>,
    pub(super) options: LogOptions,
    history: History,
    segments: Segments,
    /// The first entry available to peers.
    first_kept: LogIndex,
    index: Index,
    /// The last entry of the checkpoint and its term, if the history begins after that entry.
    pub(super) preceding: Option<(LogIndex, Term)>,
    /// The end of the durable log.
    end: LogPosition,
    buffer: Option<SegmentReader>,
    cursor: Option<Cursor>,
}

/// The segments of the log, with their first indexes.
///
/// A segment's first index is the one after the log's last entry at its creation. A later segment
/// can have a lower first index if entries were replaced.
#[derive(Debug, Clone)]
pub(super) struct Segments {
    firsts: BTreeMap<SegmentNumber, LogIndex>,
    /// The first segment that was read when the log was opened.
    opened_from: SegmentNumber,
}

impl Segments {
    pub(super) fn new(
        headers: &BTreeMap<SegmentNumber, SegmentHeader>,
        opened_from: SegmentNumber,
    ) -> Segments {
        let firsts = headers.iter().map(|(number, header)| (*number, header.first_index)).collect();
        Segments { firsts, opened_from }
    }

    /// Returns the first entry from which on all entries are in the log.
    pub(super) fn first(&self) -> LogIndex {
        self.firsts.values().copied().min().expect("there is an open segment")
    }

    /// Returns the first entry from which on all entries are in segments that were read when the
    /// log was opened, or that were created later.
    fn first_kept(&self) -> LogIndex {
        let kept = self.firsts.range(self.opened_from..).map(|(_, first)| *first);
        kept.min().expect("there is an open segment")
    }

    /// Returns the segment from which on all entries above `index` can be read.
    pub(super) fn containing_all_above(&self, index: LogIndex) -> Option<SegmentNumber> {
        let mut newest_first = self.firsts.iter().rev();
        newest_first.find(|(_, first)| **first <= index.next()).map(|(number, _)| *number)
    }
}

/// The position of the next entry to read.
#[derive(Debug)]
struct Cursor {
    next: LogIndex,
    /// The position of the current frame.
    position: LogPosition,
    /// The verified header of the current frame, and the offset of the next record.
    frame: Option<(FrameHeader, usize)>,
}

/// Why an entry could not be read.
enum CursorError {
    Disk(Fault),
    /// Corruption at this offset of the segment.
    Corruption(u64, &'static str),
}

impl CursorError {
    fn fault(self, path: &str) -> Fault {
        match self {
            CursorError::Disk(fault) => fault,
            CursorError::Corruption(offset, what) => corruption(path, offset, what),
        }
    }
}

impl Cursor {
    /// Reads entries below `until` from the current frame.
    fn step(
        &mut self,
        buffer: &mut SegmentReader,
        until: LogIndex,
        batch: &mut ReadBatch,
    ) -> Result<(), CursorError> {
        let offset = self.position.offset;
        let (frame, mut at) = match self.frame {
            Some(current) => current,
            None => match buffer.frame(offset).map_err(CursorError::Disk)? {
                Some(frame) => (frame, FRAME_HEADER_BYTES),
                None => {
                    return Err(CursorError::Corruption(offset, "checksum mismatch in a frame"));
                }
            },
        };
        let bytes = buffer.bytes(offset, frame.length as usize).map_err(CursorError::Disk)?;
        while at < bytes.len() && self.next < until {
            let (record, next_record) = record_at(bytes, at)
                .map_err(|_| CursorError::Corruption(offset, "invalid record in a frame"))?;
            if let Record::Entry { index, term, kind, data } = record {
                if index > self.next {
                    return Err(CursorError::Corruption(
                        offset,
                        "an entry before this frame is missing",
                    ));
                }
                if index == self.next {
                    if !batch.has_space_for(data.len()) {
                        break;
                    }
                    batch.entries.push(LogEntry { index, term, kind, data: data.to_vec() });
                    self.next = index.next();
                }
            }
            at = next_record;
        }
        if at == bytes.len() {
            self.position.offset = offset + frame.padded_bytes();
            self.frame = None;
        } else {
            self.frame = Some((frame, at));
        }
        Ok(())
    }
}

/// The result of one read, limited in size.
struct ReadBatch {
    entries: Vec<LogEntry>,
    bytes: u64,
    bytes_max: u64,
    full: bool,
}

impl ReadBatch {
    fn has_space_for(&mut self, data_bytes: usize) -> bool {
        let bytes = self.bytes + data_bytes as u64;
        self.full = bytes > self.bytes_max && !self.entries.is_empty();
        if !self.full {
            self.bytes = bytes;
        }
        !self.full
    }
}

impl LogReader {
    pub(super) fn new(
        disk: Arc<dyn Disk>,
        options: LogOptions,
        history: History,
        segments: Segments,
        applied: LogIndex,
        (index, end): (Index, LogPosition),
    ) -> LogReader {
        let first_kept = segments.first_kept().min(applied.next());
        LogReader {
            disk,
            options,
            history,
            segments,
            first_kept,
            preceding: None,
            index,
            end,
            buffer: None,
            cursor: None,
        }
    }

    /// Makes appended entries readable. Calls must be in the order of the appends.
    pub fn extend(&mut self, appended: Appended) {
        assert!(
            appended.position >= self.end,
            "an append at {:?} was passed after the one that ended at {:?}",
            appended.position,
            self.end
        );
        if let Some(first) = appended.new_segment_first {
            self.segments.firsts.insert(appended.position.segment, first);
        }
        if let Some(entries) = &appended.entries {
            self.index.add(appended.position, entries);
        }
        self.end = appended.end;
        if let Some(buffer) =
            self.buffer.as_mut().filter(|buffer| buffer.segment() == appended.end.segment)
        {
            buffer.extend(appended.end.offset);
        }
    }

    /// Returns the first entry from which on all entries can be read, or the index after the last
    /// entry if there are none.
    pub fn first(&self) -> LogIndex {
        self.history.start_of(self.segments.first())
    }

    /// Returns the entry before [`LogReader::first`] and the log hash as of it, if old entries are
    /// missing. Returns a later entry if the history begins after the oldest segment.
    pub fn missing(&self) -> Option<(LogIndex, LogHash)> {
        self.history.missing_before(self.segments.first())
    }

    /// Returns the first entry available to peers that follow the log. Such entries are in `log/`,
    /// or were not in the checkpoint when the log was opened.
    pub fn first_kept(&self) -> LogIndex {
        self.first_kept
    }

    /// Returns the last entry that can be read, or the index before the first one if the log is
    /// empty.
    pub fn last(&self) -> LogIndex {
        self.index.last()
    }

    /// Returns the term of an entry. The term is always known for the last entry in the checkpoint,
    /// for all later entries of the log, and for an entry that was just read.
    pub fn term(&self, index: LogIndex) -> Option<Term> {
        let preceding = self.preceding.filter(|(at, _)| *at == index).map(|(_, term)| term);
        self.index
            .term(index)
            .or(preceding)
            .or_else(|| self.history.cached(index).map(|entry| entry.term))
    }

    /// Returns the entries of `from <= index < to`: at least one, then as many as fit `bytes_max`
    /// bytes of data. An empty range gives no entries.
    ///
    /// # Errors
    /// Returns the disk's fault, or corruption with file and offset.
    ///
    /// # Panics
    /// Panics if the range exceeds [`LogReader::first`] to [`LogReader::last`].
    pub fn read(
        &mut self,
        from: LogIndex,
        to: LogIndex,
        bytes_max: u64,
    ) -> Result<Vec<LogEntry>, Fault> {
        if from >= to {
            return Ok(Vec::new());
        }
        assert!(
            from >= self.first() && to <= self.last().next(),
            "cannot read entries {from} to {to}: the log has {} to {}",
            self.first(),
            self.last()
        );
        let first = self.segments.first();
        if from < first {
            return self.history.read(from, to.min(first), bytes_max);
        }
        match self.read_log(from, to, bytes_max) {
            Err(_) if self.follow_removals(from)? => self.read(from, to, bytes_max),
            read => read,
        }
    }

    fn read_log(
        &mut self,
        from: LogIndex,
        to: LogIndex,
        bytes_max: u64,
    ) -> Result<Vec<LogEntry>, Fault> {
        if from < self.index.first() {
            self.index_older(from)?;
        }
        let mut batch = ReadBatch { entries: Vec::new(), bytes: 0, bytes_max, full: false };
        let mut next = from;
        while next < to && !batch.full {
            let (item, until) = self.index.covering(next);
            next = self.read_item(item, next, until.min(to), &mut batch)?;
        }
        Ok(batch.entries)
    }

    /// Reads entries from `next` to below `until`, all covered by one index item. Returns the next
    /// index to read.
    fn read_item(
        &mut self,
        item: Item,
        next: LogIndex,
        until: LogIndex,
        batch: &mut ReadBatch,
    ) -> Result<LogIndex, Fault> {
        let mut cursor = match self.cursor.take() {
            // The previous read ended just before `next`, at or after the position of this item.
            // Continue there instead of at the item.
            Some(cursor) if cursor.next == next && cursor.position >= item.position => cursor,
            Some(_) | None => Cursor { next, position: item.position, frame: None },
        };
        let mut buffer = self.segment_reader(cursor.position.segment)?;
        while cursor.next < until && !batch.full {
            cursor
                .step(&mut buffer, until, batch)
                .map_err(|error| error.fault(&segment::path(buffer.segment())))?;
        }
        let reached = cursor.next;
        self.buffer = Some(buffer);
        self.cursor = Some(cursor);
        Ok(reached)
    }

    fn segment_reader(&mut self, number: SegmentNumber) -> Result<SegmentReader, Fault> {
        match self.buffer.take() {
            Some(buffer) if buffer.segment() == number => Ok(buffer),
            Some(_) | None => {
                let file = self.disk.open(&segment::path(number), OpenMode::Read)?;
                let end = if number == self.end.segment { self.end.offset } else { file.len()? };
                Ok(SegmentReader::new(file, self.options.node, number, end))
            }
        }
    }

    /// Indexes older segments down to the one that contains `from`.
    fn index_older(&mut self, from: LogIndex) -> Result<(), Fault> {
        // If the index is empty, all entries are in sealed segments.
        let indexed =
            self.index.first_position().map_or(self.end.segment, |position| position.segment);
        let mut headers = BTreeMap::new();
        for number in self.segments.firsts.range(..=indexed).rev().map(|(number, _)| *number) {
            let file = self.disk.open(&segment::path(number), OpenMode::Read)?;
            let header = segment::read_durable_header(&*file, number, &self.options)?;
            let first = header.first_index;
            headers.insert(number, header);
            if first <= from {
                break;
            }
        }
        let mut replay =
            Replay::at(headers.values().next().expect("at least one segment was read"));
        for ((number, header), next) in headers.iter().zip(headers.values().skip(1)) {
            let path = segment::path(*number);
            let file = self.disk.open(&path, OpenMode::Read)?;
            let end = file.len()?;
            let mut buffer = SegmentReader::new(file, self.options.node, *number, end);
            replay.sealed(&mut buffer, &path, header, next, &mut |_| {})?;
        }
        self.index.prepend(replay.index);
        assert!(
            self.index.first() <= from,
            "entry {from} is missing from the index, which starts at {}",
            self.index.first()
        );
        Ok(())
    }

    /// Returns the sealed segments whose entries are all at or below `flushed`, ascending.
    pub fn sealed_below(&self, flushed: LogIndex) -> Vec<SegmentNumber> {
        let Some(kept) = self.segments.containing_all_above(flushed) else {
            return Vec::new();
        };
        self.segments.firsts.range(..kept).map(|(number, _)| *number).collect()
    }

    /// Creates a scrub of the durable log.
    pub fn scrub(&self) -> LogScrub {
        let segments = self.segments.firsts.keys().copied().collect();
        LogScrub::new(self.options, segments, self.end)
    }

    /// Checks that all segments exist. A scrub skips a missing segment, which may be retired.
    ///
    /// # Errors
    /// Returns the fault of opening a segment.
    pub fn check_segments_exist(&self) -> Result<(), Fault> {
        let mut paths = self.segments.firsts.keys().map(|number| segment::path(*number));
        paths.try_for_each(|path| self.disk.open(&path, OpenMode::Read).map(drop))
    }

    /// Forgets these segments, whose entries are in the history. The caller then removes them with
    /// [`remove_segments`](super::remove_segments).
    ///
    /// # Panics
    /// Panics if an entry is not in the history, or if a segment does not belong to this log.
    pub fn retire(&mut self, segments: &[SegmentNumber]) {
        for number in segments {
            let removed = self.segments.firsts.remove(number);
            assert!(removed.is_some(), "segment {number} does not belong to this log");
        }
        let (first, (copied, _)) = (self.segments.first(), self.history.end());
        assert!(first <= copied.next(), "entries {copied} to {first} are not copied");
        self.first_kept = self.segments.first_kept();
        let oldest = *self.segments.firsts.keys().next().expect("there is an open segment");
        self.index.drop_below(LogPosition { segment: oldest, offset: 0 });
        self.buffer = None;
        self.cursor = None;
    }

    /// Returns the history.
    pub fn history(&self) -> &History {
        &self.history
    }

    /// Returns the history, to add ranges.
    pub fn history_mut(&mut self) -> &mut History {
        &mut self.history
    }

    /// Returns true if the history lacks entries that the log may have. The segments must stay
    /// until peers have sent these entries.
    pub fn overlaps_gap(&self) -> bool {
        self.history.newest_gap().is_some_and(|gap| self.segments.first() <= gap.last)
    }

    /// Returns an import that fills the newest gap of the history, if there is one.
    pub fn history_import(&self) -> Option<HistoryImport> {
        let gap = self.history.newest_gap()?;
        Some(HistoryImport::new(gap, self.options.fetched_file_bytes()))
    }

    /// Begins to write a damaged file of the history again, or the file for a gap.
    ///
    /// # Errors
    /// Returns the disk's fault, or corruption if the log hash at an end of the file is lost.
    pub fn repair_history(&self, name: HistoryName) -> Result<HistoryRepair, Fault> {
        HistoryRepair::begin(&self.history, name, &self.options)
    }

    /// Begins a new range of the history after the checkpoint's last entry, unless the history
    /// reaches the log. Called after the installation of a snapshot: the entries before it are
    /// missing until they are fetched from peers.
    ///
    /// # Errors
    /// Returns the disk's fault.
    pub fn continue_history(&mut self, applied: LogIndex, hash: LogHash) -> Result<(), Fault> {
        if self.history.end().0.next() < self.segments.first() {
            self.history.begin_range(applied, hash)?;
        }
        Ok(())
    }

    /// Returns a reader of the entries that are durable now, for another thread.
    #[must_use]
    pub fn fork(&self) -> LogReader {
        LogReader {
            disk: Arc::clone(&self.disk),
            options: self.options,
            history: self.history.fork(),
            segments: self.segments.clone(),
            first_kept: self.first_kept,
            preceding: self.preceding,
            index: self.index.clone(),
            end: self.end,
            buffer: None,
            cursor: None,
        }
    }

    /// Follows the removal of segments since this reader was forked. Returns true if the history
    /// now has an entry that this reader expected in the log.
    fn follow_removals(&mut self, index: LogIndex) -> Result<bool, Fault> {
        let found = segment::find_all(&*self.disk)?;
        let firsts = &mut self.segments.firsts;
        if firsts.keys().all(|number| found.contains(number)) {
            return Ok(false);
        }
        self.history = History::open(Arc::clone(&self.disk))?;
        let copied = self.history.end().0.next();
        firsts.retain(|number, _| found.contains(number));
        if firsts.is_empty() {
            firsts.insert(self.end.segment, copied);
        }
        let is_copied = index < self.segments.first().min(copied);
        Ok(is_copied && self.first() <= index)
    }
}
