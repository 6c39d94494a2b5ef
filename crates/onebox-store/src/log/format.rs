//! Encodes and decodes the segment headers, frames and records of the log, as FORMAT.md specifies
//! them.
//!
//! These functions do not access the disk. They verify checksums. Their callers verify that a
//! header or frame is at its correct position.

use std::fmt;

use crc_fast::{CrcAlgorithm, Digest};

use super::{Batch, HardState, LogEntry};
use crate::disk::SECTOR_BYTES;
use crate::names::{LogIndex, NodeId, Term};

/// The version of the log format that this build writes, and the latest that it reads.
pub const FORMAT_VERSION: u32 = 1;

/// The maximum size of a membership record: it must fit the segment header.
pub const MEMBERSHIP_BYTES_MAX: usize = SEGMENT_HEADER_BYTES as usize - MEMBERSHIP_AT;

pub(super) const SEGMENT_HEADER_BYTES: u64 = SECTOR_BYTES;
pub(crate) const FRAME_HEADER_BYTES: usize = 64;

/// The program version recorded in new segments.
pub(super) const WRITER: &str = env!("CARGO_PKG_VERSION");

const SEGMENT_MAGIC: &[u8; 8] = b"oneboxlg";
const FRAME_MAGIC: &[u8; 4] = b"frm1";
const HEADER_CRC_AT: usize = 12;
const WRITER_AT: usize = 16;
const WRITER_BYTES: usize = 32;
const NODE_AT: usize = 48;
const MEMBERSHIP_AT: usize = 136;
const FRAME_CRC_AT: usize = 4;
const FRAME_CRC_FROM: usize = 8;
const RECORD_HEADER_BYTES: usize = 5;
const ENTRY_HEADER_BYTES: usize = 17;
const HARD_STATE_BYTES: usize = 24;

const RECORD_ENTRY: u8 = 1;
const RECORD_HARD_STATE: u8 = 2;
const RECORD_MEMBERSHIP: u8 = 3;

/// The number of a log segment, starting at 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SegmentNumber(pub u64);

impl SegmentNumber {
    pub(super) fn next(self) -> SegmentNumber {
        SegmentNumber(self.0 + 1)
    }
}

impl fmt::Display for SegmentNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016}", self.0)
    }
}

/// The number of a frame, starting at 1 and consecutive across segments.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Sequence(pub(crate) u64);

impl Sequence {
    pub(super) fn next(self) -> Sequence {
        Sequence(self.0 + 1)
    }
}

/// A byte position in the log. Positions are ordered by segment, then by offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LogPosition {
    pub(crate) segment: SegmentNumber,
    pub(crate) offset: u64,
}

/// The header in the first sector of a segment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct SegmentHeader {
    pub(super) writer: String,
    pub(super) node: NodeId,
    pub(super) number: SegmentNumber,
    pub(super) first_sequence: Sequence,
    pub(super) first_index: LogIndex,
    pub(super) term_below: Term,
    pub(super) hard_state: HardState,
    /// The snapshot after which the log was restarted; 0 for none.
    pub(super) restarted_after: LogIndex,
    pub(super) membership: Option<Vec<u8>>,
}

/// Why a segment header cannot be used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum HeaderError {
    /// The header was never written, is torn or is corrupt.
    Corrupt,
    /// The header is intact, but has a format version that this build does not support.
    Newer { version: u32, writer: String },
}

impl SegmentHeader {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(SEGMENT_HEADER_BYTES as usize);
        bytes.extend_from_slice(SEGMENT_MAGIC);
        bytes.extend_from_slice(&FORMAT_VERSION.to_le_bytes());
        bytes.extend_from_slice(&[0; 4]);
        bytes.extend_from_slice(self.writer.as_bytes());
        assert!(
            bytes.len() <= NODE_AT,
            "the program version {} exceeds {WRITER_BYTES} bytes",
            self.writer
        );
        bytes.resize(NODE_AT, 0);
        bytes.extend_from_slice(&self.node.0.to_le_bytes());
        for number in [self.number.0, self.first_sequence.0, self.first_index.0, self.term_below.0]
        {
            bytes.extend_from_slice(&number.to_le_bytes());
        }
        put_hard_state(&self.hard_state, &mut bytes);
        bytes.extend_from_slice(&self.restarted_after.0.to_le_bytes());
        let membership = self.membership.as_deref().unwrap_or_default();
        put_u32(membership.len(), &mut bytes);
        bytes.extend_from_slice(&[0; 4]);
        bytes.extend_from_slice(membership);
        assert!(
            bytes.len() <= SEGMENT_HEADER_BYTES as usize,
            "a membership record of {} bytes exceeds the maximum",
            membership.len()
        );
        bytes.resize(SEGMENT_HEADER_BYTES as usize, 0);
        let crc = header_crc(&bytes);
        bytes[HEADER_CRC_AT..HEADER_CRC_AT + 4].copy_from_slice(&crc.to_le_bytes());
        bytes
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<SegmentHeader, HeaderError> {
        assert_eq!(bytes.len() as u64, SEGMENT_HEADER_BYTES, "a header is one sector");
        if bytes[..8] != *SEGMENT_MAGIC || header_crc(bytes) != get_u32(bytes, HEADER_CRC_AT) {
            return Err(HeaderError::Corrupt);
        }
        let writer = bytes[WRITER_AT..NODE_AT].split(|&byte| byte == 0).next().unwrap_or_default();
        let writer = String::from_utf8_lossy(writer).into_owned();
        let version = get_u32(bytes, 8);
        if version != FORMAT_VERSION {
            return Err(HeaderError::Newer { version, writer });
        }
        let membership_bytes = get_u32(bytes, 128) as usize;
        let membership = bytes
            .get(MEMBERSHIP_AT..MEMBERSHIP_AT + membership_bytes)
            .ok_or(HeaderError::Corrupt)?;
        Ok(SegmentHeader {
            writer,
            node: NodeId(u128::from_le_bytes(
                bytes[NODE_AT..NODE_AT + 16].try_into().expect("16 bytes"),
            )),
            number: SegmentNumber(get_u64(bytes, 64)),
            first_sequence: Sequence(get_u64(bytes, 72)),
            first_index: LogIndex(get_u64(bytes, 80)),
            term_below: Term(get_u64(bytes, 88)),
            hard_state: get_hard_state(&bytes[96..120]),
            restarted_after: LogIndex(get_u64(bytes, 120)),
            membership: (!membership.is_empty()).then(|| membership.to_vec()),
        })
    }
}

fn header_crc(bytes: &[u8]) -> u32 {
    let mut digest = Digest::new(CrcAlgorithm::Crc32Iscsi);
    digest.update(&bytes[..HEADER_CRC_AT]);
    digest.update(&[0; 4]);
    digest.update(&bytes[HEADER_CRC_AT + 4..]);
    digest.finalize() as u32
}

/// The header of a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FrameHeader {
    /// The length of header and records, without padding.
    pub(crate) length: u32,
    pub(crate) records: u32,
    pub(crate) sequence: Sequence,
    pub(crate) position: LogPosition,
    pub(super) durable: DurableEnd,
}

/// The end of the durable part of the log when a frame was written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct DurableEnd {
    /// The last durable frame.
    pub(super) sequence: Sequence,
    /// The end of that frame, including its padding.
    pub(super) end: LogPosition,
}

impl FrameHeader {
    /// Returns the length including padding.
    pub(crate) fn padded_bytes(&self) -> u64 {
        u64::from(self.length).next_multiple_of(SECTOR_BYTES)
    }

    /// Decodes a frame header after checking only the magic number and the length. The caller must
    /// verify the checksum of the whole frame.
    pub(crate) fn decode_unverified(bytes: &[u8], bytes_max: u64) -> Option<FrameHeader> {
        if bytes[..4] != *FRAME_MAGIC {
            return None;
        }
        let position = |at: usize| LogPosition {
            segment: SegmentNumber(get_u64(bytes, at)),
            offset: get_u64(bytes, at + 8),
        };
        let header = FrameHeader {
            length: get_u32(bytes, 8),
            records: get_u32(bytes, 12),
            sequence: Sequence(get_u64(bytes, 16)),
            position: position(24),
            durable: DurableEnd { sequence: Sequence(get_u64(bytes, 40)), end: position(48) },
        };
        (header.length as usize >= FRAME_HEADER_BYTES && header.padded_bytes() <= bytes_max)
            .then_some(header)
    }
}

/// Verifies the checksum of a padded frame.
pub(crate) fn is_frame_intact(frame: &[u8], node: NodeId) -> bool {
    frame_crc(frame, node) == get_u32(frame, FRAME_CRC_AT)
}

/// Returns true if the checksum of a padded frame would match without a single flipped bit after
/// the checksum.
///
/// A flipped bit changes the checksum by a value that depends only on the number of bits after it.
pub(crate) fn has_flipped_bit(frame: &[u8], node: NodeId) -> bool {
    /// The reversed polynomial of CRC-32/ISCSI.
    const POLYNOMIAL: u32 = 0x82f6_3b78;
    let difference = frame_crc(frame, node) ^ get_u32(frame, FRAME_CRC_AT);
    let mut of_bit = POLYNOMIAL;
    for _ in 0..8 * (frame.len() - FRAME_CRC_FROM) {
        if of_bit == difference {
            return true;
        }
        of_bit = (of_bit >> 1) ^ (POLYNOMIAL * (of_bit & 1));
    }
    false
}

fn frame_crc(frame: &[u8], node: NodeId) -> u32 {
    let mut digest = Digest::new(CrcAlgorithm::Crc32Iscsi);
    digest.update(&node.0.to_le_bytes());
    digest.update(&frame[FRAME_CRC_FROM..]);
    digest.finalize() as u32
}

pub(super) fn frame_bytes(batch: &Batch) -> u64 {
    let entry = |entry: &LogEntry| RECORD_HEADER_BYTES + ENTRY_HEADER_BYTES + entry.data.len();
    let entries: usize = batch.entries.iter().map(entry).sum();
    let hard_state = batch.hard_state.map_or(0, |_| RECORD_HEADER_BYTES + HARD_STATE_BYTES);
    let membership = batch.membership.as_ref().map_or(0, |bytes| RECORD_HEADER_BYTES + bytes.len());
    ((FRAME_HEADER_BYTES + entries + hard_state + membership) as u64).next_multiple_of(SECTOR_BYTES)
}

/// Encodes a batch as frame number `sequence` at `position`, with padding. Overwrites the content
/// of `frame`.
pub(super) fn encode_frame(
    batch: &Batch,
    node: NodeId,
    sequence: Sequence,
    position: LogPosition,
    durable: DurableEnd,
    frame: &mut Vec<u8>,
) {
    frame.clear();
    frame.resize(FRAME_HEADER_BYTES, 0);
    if let Some(hard_state) = &batch.hard_state {
        put_record(RECORD_HARD_STATE, HARD_STATE_BYTES, frame);
        put_hard_state(hard_state, frame);
    }
    if let Some(membership) = &batch.membership {
        put_record(RECORD_MEMBERSHIP, membership.len(), frame);
        frame.extend_from_slice(membership);
    }
    for entry in &batch.entries {
        put_record(RECORD_ENTRY, ENTRY_HEADER_BYTES + entry.data.len(), frame);
        frame.extend_from_slice(&entry.index.0.to_le_bytes());
        frame.extend_from_slice(&entry.term.0.to_le_bytes());
        frame.push(entry.kind);
        frame.extend_from_slice(&entry.data);
    }
    let records = batch.entries.len()
        + usize::from(batch.hard_state.is_some())
        + usize::from(batch.membership.is_some());
    let mut header = Vec::with_capacity(FRAME_HEADER_BYTES);
    header.extend_from_slice(FRAME_MAGIC);
    header.extend_from_slice(&[0; 4]);
    put_u32(frame.len(), &mut header);
    put_u32(records, &mut header);
    for number in [sequence.0, position.segment.0, position.offset] {
        header.extend_from_slice(&number.to_le_bytes());
    }
    for number in [durable.sequence.0, durable.end.segment.0, durable.end.offset] {
        header.extend_from_slice(&number.to_le_bytes());
    }
    frame[..FRAME_HEADER_BYTES].copy_from_slice(&header);
    frame.resize(frame.len().next_multiple_of(SECTOR_BYTES as usize), 0);
    let crc = frame_crc(frame, node);
    frame[FRAME_CRC_AT..FRAME_CRC_AT + 4].copy_from_slice(&crc.to_le_bytes());
}

/// A record of a frame.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Record<'f> {
    Entry { index: LogIndex, term: Term, kind: u8, data: &'f [u8] },
    HardState(HardState),
    Membership(&'f [u8]),
}

/// Why a record of an intact frame cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RecordError {
    /// This build does not support the record kind.
    UnknownKind(u8),
    /// The record's length does not match its kind or exceeds the frame.
    Malformed,
}

/// Decodes the record at offset `at` of a frame without padding. Returns the record and the offset
/// of the next one.
pub(crate) fn record_at(frame: &[u8], at: usize) -> Result<(Record<'_>, usize), RecordError> {
    let head = frame.get(at..at + RECORD_HEADER_BYTES).ok_or(RecordError::Malformed)?;
    let start = at + RECORD_HEADER_BYTES;
    let end = start + get_u32(head, 1) as usize;
    let body = frame.get(start..end).ok_or(RecordError::Malformed)?;
    let record = match head[0] {
        RECORD_ENTRY if body.len() >= ENTRY_HEADER_BYTES => Record::Entry {
            index: LogIndex(get_u64(body, 0)),
            term: Term(get_u64(body, 8)),
            kind: body[16],
            data: &body[ENTRY_HEADER_BYTES..],
        },
        RECORD_HARD_STATE if body.len() == HARD_STATE_BYTES => {
            Record::HardState(get_hard_state(body))
        }
        RECORD_MEMBERSHIP if !body.is_empty() && body.len() <= MEMBERSHIP_BYTES_MAX => {
            Record::Membership(body)
        }
        RECORD_ENTRY | RECORD_HARD_STATE | RECORD_MEMBERSHIP => return Err(RecordError::Malformed),
        unknown => return Err(RecordError::UnknownKind(unknown)),
    };
    Ok((record, end))
}

fn put_record(kind: u8, length: usize, out: &mut Vec<u8>) {
    out.push(kind);
    put_u32(length, out);
}

fn put_hard_state(hard_state: &HardState, out: &mut Vec<u8>) {
    for number in [hard_state.term.0, hard_state.vote, hard_state.commit.0] {
        out.extend_from_slice(&number.to_le_bytes());
    }
}

fn get_hard_state(bytes: &[u8]) -> HardState {
    HardState {
        term: Term(get_u64(bytes, 0)),
        vote: get_u64(bytes, 8),
        commit: LogIndex(get_u64(bytes, 16)),
    }
}

fn put_u32(number: usize, out: &mut Vec<u8>) {
    out.extend_from_slice(
        &u32::try_from(number).expect("lengths in a segment fit 32 bits").to_le_bytes(),
    );
}

fn get_u32(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("4 bytes"))
}

fn get_u64(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("8 bytes"))
}
