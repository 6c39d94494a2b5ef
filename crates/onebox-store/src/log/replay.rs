//! Reads frames in order, and collects the index of the entries, the last hard state and the last
//! membership.
//!
//! A start uses this code for the entries that are not in the checkpoint. A reader uses it later
//! for older segments. A sealed segment must contain all of its frames. `open.rs` decides whether
//! an incomplete end of the open segment is a torn write or corruption. This module never changes
//! the disk.

use onebox_service::{Fault, FaultKind};

use super::HardState;
use super::format::{
    DurableEnd, FRAME_HEADER_BYTES, FrameHeader, LogPosition, Record, RecordError, SegmentHeader,
    Sequence, record_at,
};
use super::index::{FrameEntries, Index};
use super::segment::unsupported_version;
use super::segment_reader::SegmentReader;
use crate::names::{LogIndex, Term};

/// The content of the frames that were read so far.
#[derive(Debug)]
pub(super) struct Replay {
    pub(super) index: Index,
    pub(super) hard_state: HardState,
    pub(super) restarted_after: LogIndex,
    pub(super) membership: Option<Vec<u8>>,
    /// The number of the next frame.
    pub(super) sequence: Sequence,
    /// The end of the last frame.
    pub(super) end: LogPosition,
}

/// A callback that receives the size of each frame after it was read.
pub(super) type OnFrame<'a> = dyn FnMut(u64) + 'a;

impl Replay {
    /// Starts at the first frame of a segment.
    pub(super) fn at(header: &SegmentHeader) -> Replay {
        Replay {
            index: Index::after(
                LogIndex(header.first_index.0.saturating_sub(1)),
                header.term_below,
            ),
            hard_state: header.hard_state,
            restarted_after: header.restarted_after,
            membership: header.membership.clone(),
            sequence: header.first_sequence,
            end: first_position(header),
        }
    }

    /// Returns the end of the frames read, as the next frame will record it.
    pub(super) fn durable(&self) -> DurableEnd {
        DurableEnd { sequence: Sequence(self.sequence.0 - 1), end: self.end }
    }

    /// Reads a sealed segment. All of its frames were durable before segment `next` was created.
    pub(super) fn sealed(
        &mut self,
        segment_reader: &mut SegmentReader,
        path: &str,
        header: &SegmentHeader,
        next: &SegmentHeader,
        on_frame: &mut OnFrame<'_>,
    ) -> Result<(), Fault> {
        self.check_header(path, header)?;
        let end = self.frames(segment_reader, path, header, Some(next.first_sequence), on_frame)?;
        if self.sequence != next.first_sequence {
            let what = format!("frame {} is missing or has a checksum mismatch", self.sequence.0);
            return Err(corruption(
                path,
                end,
                &format!("{what}, but frames up to {} were durable", next.first_sequence.0 - 1),
            ));
        }
        if segment_reader.frame(end)?.is_some() {
            return Err(corruption(
                path,
                end,
                &format!(
                    "unexpected frame after the last one that segment {} records",
                    next.number
                ),
            ));
        }
        Ok(())
    }

    /// Reads the intact frames of the open segment and returns the offset after the last one.
    pub(super) fn open_segment(
        &mut self,
        segment_reader: &mut SegmentReader,
        path: &str,
        header: &SegmentHeader,
        on_frame: &mut OnFrame<'_>,
    ) -> Result<u64, Fault> {
        self.check_header(path, header)?;
        self.frames(segment_reader, path, header, None, on_frame)
    }

    /// Checks that a segment header agrees with the segments before it.
    fn check_header(&self, path: &str, header: &SegmentHeader) -> Result<(), Fault> {
        let last = self.index.last();
        let differs = [
            ("sequence number", header.first_sequence != self.sequence),
            ("first index", header.first_index != last.next()),
            ("hard state", header.hard_state != self.hard_state),
            ("position of the restart", header.restarted_after != self.restarted_after),
            ("membership", header.membership != self.membership),
        ];
        if let Some((name, _)) = differs.iter().find(|(_, differs)| *differs) {
            return Err(corruption(
                path,
                0,
                &format!("the {name} in the segment header contradicts the earlier segments"),
            ));
        }
        if header.first_index > LogIndex(1) && self.index.term(last) != Some(header.term_below) {
            let what = format!(
                "the term of entry {last} in the segment header is {}, but earlier segments differ",
                header.term_below.0
            );
            return Err(corruption(path, 0, &what));
        }
        Ok(())
    }

    fn frames(
        &mut self,
        segment_reader: &mut SegmentReader,
        path: &str,
        header: &SegmentHeader,
        stop: Option<Sequence>,
        on_frame: &mut OnFrame<'_>,
    ) -> Result<u64, Fault> {
        let mut offset = first_position(header).offset;
        while Some(self.sequence) != stop {
            let Some(frame) = segment_reader.frame(offset)? else { break };
            if frame.sequence != self.sequence {
                let what =
                    format!("found frame {}, expected frame {}", frame.sequence.0, self.sequence.0);
                return Err(corruption(path, offset, &what));
            }
            self.frame(segment_reader, path, header, &frame)?;
            offset += frame.padded_bytes();
            self.sequence = self.sequence.next();
            self.end = LogPosition { segment: header.number, offset };
            on_frame(frame.padded_bytes());
        }
        Ok(offset)
    }

    fn frame(
        &mut self,
        segment_reader: &mut SegmentReader,
        path: &str,
        header: &SegmentHeader,
        frame: &FrameHeader,
    ) -> Result<(), Fault> {
        let offset = frame.position.offset;
        let bytes = segment_reader.bytes(offset, frame.length as usize)?;
        let mut entries: Vec<(LogIndex, Term)> = Vec::new();
        let mut at = FRAME_HEADER_BYTES;
        for _ in 0..frame.records {
            let (record, next) = record_at(bytes, at)
                .map_err(|error| record_fault(error, path, offset, at, &header.writer))?;
            at = next;
            match record {
                Record::Entry { index, term, .. } => entries.push((index, term)),
                Record::HardState(hard_state) => self.hard_state = hard_state,
                Record::Membership(membership) => self.membership = Some(membership.to_vec()),
            }
        }
        if at != bytes.len() {
            return Err(corruption(path, offset, "the records do not fill their frame"));
        }
        let entries = FrameEntries::of(entries.into_iter()).map_err(|index| {
            corruption(path, offset, &format!("entry {index} does not follow the previous entry"))
        })?;
        if let Some(entries) = entries {
            let next = self.index.last().next();
            if entries.first > next || entries.first == LogIndex(0) {
                let what =
                    format!("found entry {}, expected entry {next} or a lower one", entries.first);
                return Err(corruption(path, offset, &what));
            }
            self.index.add(frame.position, &entries);
        }
        Ok(())
    }
}

/// Returns the fault for corrupt bytes of a segment.
pub(super) fn corruption(path: &str, offset: u64, what: &str) -> Fault {
    let detail = format!("{what} at offset {offset}; {ADVICE}");
    Fault::new(FaultKind::Corruption, "read", path, detail)
}

/// Returns the fault for a log that lacks a segment or entries.
pub(super) fn incomplete_log(path: &str, what: &str) -> Fault {
    Fault::new(FaultKind::Corruption, "open", path, format!("{what}; {ADVICE}"))
}

const ADVICE: &str = "replace this node (see docs/operate/cluster.md)";

/// Returns the fault for a record of an intact frame that cannot be decoded.
pub(super) fn record_fault(
    error: RecordError,
    path: &str,
    offset: u64,
    at: usize,
    writer: &str,
) -> Fault {
    match error {
        RecordError::UnknownKind(kind) => unsupported_version(
            path,
            &format!("unknown record kind {kind} at offset {offset}"),
            writer,
        ),
        RecordError::Malformed => {
            corruption(path, offset, &format!("invalid record at byte {at} of the frame"))
        }
    }
}

fn first_position(header: &SegmentHeader) -> LogPosition {
    LogPosition { segment: header.number, offset: super::format::SEGMENT_HEADER_BYTES }
}
