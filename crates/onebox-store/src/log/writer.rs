//! Appends batches to the log. Each batch becomes one frame, with one write and one sync.
//!
//! Invariants: a batch is durable when [`LogWriter::append`] returns. After a fault, the writer
//! rejects all further appends.

use std::sync::Arc;

use onebox_service::buggify::buggify;
use onebox_service::mutant::mutant;
use onebox_service::{Fault, FaultKind};

use super::format::{
    DurableEnd, LogPosition, MEMBERSHIP_BYTES_MAX, SEGMENT_HEADER_BYTES, SegmentHeader,
    SegmentNumber, WRITER, encode_frame,
};
use super::index::FrameEntries;
use super::replay::Replay;
use super::segment;
use super::{Batch, HardState, LogOptions};
use crate::disk::{Disk, DiskFile, SECTOR_BYTES};
use crate::names::{LogIndex, Term};

/// The small segments after which a writer without preallocation, as in a restore, creates whole ones.
const SMALL_SEGMENTS_MAX: u64 = 16;

/// The entries that an append made durable. Pass them to
/// [`LogReader::extend`](super::LogReader::extend).
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use = "pass it to LogReader::extend"]
pub struct Appended {
    pub(super) position: LogPosition,
    pub(super) end: LogPosition,
    pub(super) entries: Option<FrameEntries>,
    /// The first index of the segment, if the append created one.
    pub(super) new_segment_first: Option<LogIndex>,
}

impl Appended {
    /// Returns the position at which the log writes its next frame.
    #[must_use]
    pub fn write_position(&self) -> WritePosition {
        self.end.into()
    }
}

/// The position at which a log writes its next frame. It only moves forward, also if entries are
/// replaced or the log is restarted after a snapshot. A log with an earlier position than before
/// has lost durable frames.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct WritePosition(pub u64);

impl From<LogPosition> for WritePosition {
    fn from(LogPosition { segment, offset }: LogPosition) -> WritePosition {
        WritePosition((segment.0 << 32) | (offset / SECTOR_BYTES))
    }
}

/// Appends to a log. Each log has one writer.
#[derive(Debug)]
pub struct LogWriter {
    disk: Arc<dyn Disk>,
    options: LogOptions,
    file: Arc<dyn DiskFile>,
    /// The size of the open segment. [`LogOptions::segment_bytes`] may have changed since its
    /// creation.
    segment_bytes: u64,
    /// Set if another program version created the open segment. The next append then starts a new
    /// segment.
    start_new_segment: bool,
    preallocated: bool,
    /// The number of segments that this writer has created.
    created: u64,
    durable: DurableEnd,
    last: LogIndex,
    last_term: Term,
    hard_state: HardState,
    restarted_after: LogIndex,
    membership: Option<Vec<u8>>,
    frame: Vec<u8>,
    failed: Option<Fault>,
}

impl LogWriter {
    pub(super) fn new(
        disk: Arc<dyn Disk>,
        options: LogOptions,
        file: Arc<dyn DiskFile>,
        segment_bytes: u64,
        start_new_segment: bool,
        replay: &Replay,
    ) -> Result<LogWriter, Fault> {
        let preallocated = segment::is_preallocated(&*disk, options.segment_bytes)?;
        let last = replay.index.last();
        Ok(LogWriter {
            disk,
            options,
            file,
            segment_bytes,
            start_new_segment,
            preallocated,
            created: 0,
            durable: replay.durable(),
            last,
            last_term: replay.index.term(last).expect("the last entry's term is known"),
            hard_state: replay.hard_state,
            restarted_after: replay.restarted_after,
            membership: replay.membership.clone(),
            frame: Vec::new(),
            failed: None,
        })
    }

    /// Returns the position at which the log writes its next frame.
    #[must_use]
    pub fn write_position(&self) -> WritePosition {
        self.durable.end.into()
    }

    /// Returns the last entry of the log.
    pub fn last(&self) -> LogIndex {
        self.last
    }

    /// Returns whether the caller should run [`preallocate_segment`](super::preallocate_segment)
    /// and then call [`LogWriter::on_preallocated`].
    pub fn needs_preallocation(&self) -> bool {
        let LogOptions { segment_bytes, .. } = self.options;
        // An idle log saves the space of the next segment.
        let is_due = self.options.small_segment_bytes() == segment_bytes
            || self.durable.end.offset > (self.segment_bytes / 2).min(segment_bytes / 16);
        is_due && !self.preallocated
    }

    /// Records that a segment was preallocated.
    pub fn on_preallocated(&mut self) {
        // A small segment may have ended meanwhile, and the file has then become the next one.
        let bytes = self.options.segment_bytes;
        self.preallocated = self.options.small_segment_bytes() == bytes
            || segment::is_preallocated(&*self.disk, bytes) == Ok(true);
    }

    /// Writes and syncs a batch. Creates a new segment if the batch does not fit the open one.
    ///
    /// # Errors
    /// Returns the disk's fault. All later calls return the same fault. A batch larger than
    /// [`LogOptions::frame_bytes_max`] is rejected too, but later calls can succeed.
    ///
    /// # Panics
    /// Panics if the indexes are not consecutive or leave a gap after the last entry, if an entry
    /// would replace a committed one, or if the membership is empty or longer than
    /// [`MEMBERSHIP_BYTES_MAX`](super::MEMBERSHIP_BYTES_MAX).
    pub fn append(&mut self, batch: &Batch) -> Result<Appended, Fault> {
        if let Some(fault) = &self.failed {
            return Err(fault.clone());
        }
        let entries = self.check(batch);
        let (bytes, most) = (batch.frame_bytes(), self.options.frame_bytes_max());
        if bytes > most {
            let path = segment::path(self.segment());
            return Err(Fault::new(
                FaultKind::Io,
                "append to",
                path,
                format!("the batch has {bytes} bytes, the maximum is {most}"),
            ));
        }
        let appended = self.write(batch, bytes, entries);
        if let Err(fault) = &appended {
            self.failed = Some(fault.clone());
        }
        appended
    }

    fn check(&self, batch: &Batch) -> Option<FrameEntries> {
        let entries = FrameEntries::of(batch.entries.iter().map(|entry| (entry.index, entry.term)));
        let entries = entries.unwrap_or_else(|index| {
            panic!("entry {index} of a batch does not follow the previous entry")
        });
        if let Some(entries) = &entries {
            let (last, commit) = (self.last, self.hard_state.commit);
            assert!(
                entries.first <= last.next(),
                "entry {} leaves a gap after entry {last}",
                entries.first
            );
            assert!(
                entries.first > commit,
                "entry {} would replace a committed entry: the commit index is {commit}",
                entries.first
            );
        }
        if let Some(membership) = &batch.membership {
            assert!(!membership.is_empty(), "a membership record must not be empty");
            assert!(
                membership.len() <= MEMBERSHIP_BYTES_MAX,
                "a membership record of {} bytes exceeds the maximum",
                membership.len()
            );
        }
        entries
    }

    fn write(
        &mut self,
        batch: &Batch,
        bytes: u64,
        entries: Option<FrameEntries>,
    ) -> Result<Appended, Fault> {
        let full = self.start_new_segment
            || buggify("a segment ends early", 64)
            || self.durable.end.offset + bytes > self.segment_bytes;
        let new_segment_first = full.then(|| self.last.next());
        let position = if full { self.create_segment(bytes)? } else { self.durable.end };
        let sequence = self.durable.sequence.next();
        encode_frame(batch, self.options.node, sequence, position, self.durable, &mut self.frame);
        assert_eq!(self.frame.len() as u64, bytes, "the frame size was computed correctly");
        let written = self.file.write_at(position.offset, &self.frame).and_then(|()| {
            match self.file.sync() {
                Err(_) if mutant("failed sync ignored") => Ok(()),
                synced => synced,
            }
        });
        if let Err(fault) = written {
            // The frame may be in the operating system's cache, where the next process would find
            // it, although it is not durable. It was never acknowledged. Overwrite it.
            let _ = segment::write_zeros(&*self.file, position.offset, position.offset + bytes);
            return Err(fault);
        }
        let end = LogPosition { segment: position.segment, offset: position.offset + bytes };
        self.durable = DurableEnd { sequence, end };
        if let Some(entries) = &entries {
            self.last = entries.last;
            self.last_term = entries.terms.last().expect("entries have terms").1;
        }
        self.hard_state = batch.hard_state.unwrap_or(self.hard_state);
        if batch.membership.is_some() {
            self.membership.clone_from(&batch.membership);
        }
        Ok(Appended { position, end, entries, new_segment_first })
    }

    fn create_segment(&mut self, frame_bytes: u64) -> Result<LogPosition, Fault> {
        let header = SegmentHeader {
            writer: WRITER.to_owned(),
            node: self.options.node,
            number: self.segment().next(),
            first_sequence: self.durable.sequence.next(),
            first_index: self.last.next(),
            term_below: self.last_term,
            hard_state: self.hard_state,
            restarted_after: self.restarted_after,
            membership: self.membership.clone(),
        };
        // A sudden load must not wait for the zeros of a whole segment. Small ones follow each other
        // until the preallocation has ended.
        let (small, whole) = (self.options.small_segment_bytes(), self.options.segment_bytes);
        let stays_small = (self.segment_bytes < whole || self.start_new_segment)
            && self.created < SMALL_SEGMENTS_MAX;
        let fitting = (SEGMENT_HEADER_BYTES + frame_bytes).next_multiple_of(small).min(whole);
        let bytes = if stays_small { fitting } else { whole };
        (self.file, self.segment_bytes) =
            segment::create(&*self.disk, &self.options, &header, bytes)?;
        self.start_new_segment = false;
        self.preallocated = false;
        self.created += 1;
        Ok(LogPosition { segment: header.number, offset: SEGMENT_HEADER_BYTES })
    }

    fn segment(&self) -> SegmentNumber {
        self.durable.end.segment
    }
}
