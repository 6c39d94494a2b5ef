//! The log of format 1: segments in `history/` and `log/`, with the frames of the current log.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, RangeInclusive};
use std::sync::Arc;

use onebox_service::{Fault, FaultKind};

use crate::disk::SECTOR_BYTES;
use crate::log::LogEntry;
use crate::log::format::{
    FRAME_HEADER_BYTES, FrameHeader, Record, has_flipped_bit, is_frame_intact, record_at,
};
use crate::{Disk, LogIndex, NodeId, OpenMode, Term};

const SECTOR: usize = SECTOR_BYTES as usize;
/// The kind of entries that change the members.
const KIND_MEMBERSHIP: u8 = 2;
/// A larger frame with one wrong bit could also be a torn write.
const FLIPPED_FRAME_BYTES_MAX: usize = 16 << 10;

/// The log of one replica, verified.
#[derive(Debug)]
pub struct OldLog {
    disk: Arc<dyn Disk>,
    node: NodeId,
    paths: BTreeMap<u64, String>,
    /// The entries that no later entry has replaced, ascending and without gaps.
    runs: Vec<Run>,
    /// The entry before the first one, and its term.
    pub before: (LogIndex, Term),
    /// The members as of that entry, if the log states them.
    pub first_members: Option<Vec<u8>>,
    /// The data of the entries that change the members.
    pub membership_changes: BTreeMap<LogIndex, Vec<u8>>,
    /// The last entry that is known to be committed.
    pub committed: LogIndex,
}

/// Consecutive entries of one term in one segment.
#[derive(Debug, Clone, Copy)]
struct Run {
    segment: u64,
    /// The offset of the frame with the first entry.
    offset: usize,
    first: LogIndex,
    last: LogIndex,
    term: Term,
}

/// The content of a segment file.
struct Segment {
    number: u64,
    path: String,
    bytes: Vec<u8>,
}

impl OldLog {
    /// Reads and verifies all segments. `progress` receives the number of segments read, and the
    /// total.
    ///
    /// # Errors
    /// A segment is missing or corrupt, or the disk failed.
    pub fn open(
        disk: Arc<dyn Disk>,
        node: NodeId,
        progress: &mut dyn FnMut(u64, u64),
    ) -> Result<OldLog, Fault> {
        let mut paths = BTreeMap::new();
        // After an interrupted move, the segment in `log/` counts.
        for folder in ["history", "log"] {
            for name in disk.list(folder)? {
                let number = name.strip_suffix(".seg").and_then(|number| number.parse().ok());
                paths.extend(number.map(|number: u64| (number, format!("{folder}/{name}"))));
            }
        }
        let (before, first_members, membership_changes, committed) = Default::default();
        let runs = Vec::new();
        let mut log = OldLog {
            disk,
            node,
            paths,
            runs,
            before,
            first_members,
            membership_changes,
            committed,
        };
        log.scan(progress)?;
        Ok(log)
    }

    /// Returns true if the log has no segment.
    pub fn is_missing(&self) -> bool {
        self.paths.is_empty()
    }

    /// Returns the last entry and its term.
    pub fn last(&self) -> (LogIndex, Term) {
        self.runs.last().map_or(self.before, |run| (run.last, run.term))
    }

    /// Returns the term of an entry that the log contains.
    pub fn term(&self, index: LogIndex) -> Option<Term> {
        self.runs.iter().find(|run| (run.first..=run.last).contains(&index)).map(|run| run.term)
    }

    /// Passes the entries in a range to `each`, in order, until it returns `Break`.
    ///
    /// # Errors
    /// The fault of `each` or of the disk, or a file has changed since it was verified.
    pub fn read(
        &self,
        range: RangeInclusive<LogIndex>,
        each: &mut dyn FnMut(LogEntry) -> Result<ControlFlow<()>, Fault>,
    ) -> Result<ControlFlow<()>, Fault> {
        let mut loaded: Option<Segment> = None;
        for run in &self.runs {
            let (mut next, last) = (run.first.max(*range.start()), run.last.min(*range.end()));
            let mut offset = run.offset;
            while next <= last {
                let segment = match loaded.take().filter(|it| it.number == run.segment) {
                    Some(segment) => loaded.insert(segment),
                    None => loaded.insert(self.load(run.segment)?),
                };
                let header = segment.frame_at(offset, self.node);
                let header =
                    header.ok_or_else(|| segment.corrupt(offset, "a frame has changed"))?;
                for record in segment.records(offset, header)? {
                    if let Record::Entry { index, term, kind, data } = record
                        && index == next
                        && index <= last
                    {
                        next = next.next();
                        if each(LogEntry { index, term, kind, data: data.to_vec() })?.is_break() {
                            return Ok(ControlFlow::Break(()));
                        }
                    }
                }
                offset += header.padded_bytes() as usize;
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    fn load(&self, number: u64) -> Result<Segment, Fault> {
        let path = self.paths[&number].clone();
        let file = self.disk.open(&path, OpenMode::Read)?;
        let mut bytes = vec![0; file.len()? as usize];
        file.read_at(0, &mut bytes)?;
        Ok(Segment { number, path, bytes })
    }

    fn scan(&mut self, progress: &mut dyn FnMut(u64, u64)) -> Result<(), Fault> {
        let numbers: Vec<u64> = self.paths.keys().copied().collect();
        // The previous segment, the end of its frames, and the number of the next frame.
        let mut end: Option<(Segment, usize, u64)> = None;
        for (position, number) in numbers.iter().enumerate() {
            let segment = self.load(*number)?;
            if !segment.has_header(self.node) {
                // A crash has interrupted the creation of the newest segment.
                if position + 1 == numbers.len() && segment.frames_from(SECTOR, self.node) == 0 {
                    self.paths.remove(number);
                    break;
                }
                return Err(segment.corrupt(0, "the header is invalid, or is that of another node"));
            }
            let first_frame = segment.number_at(72);
            match end {
                None => self.begin_with(&segment),
                Some((previous, ..)) if previous.number + 1 != *number => {
                    let what = format!("segment {} is missing", previous.number + 1);
                    return Err(segment.corrupt(0, &what));
                }
                Some((previous, offset, next_frame)) if next_frame != first_frame => {
                    return Err(previous.corrupt(offset, "checksum mismatch in a frame"));
                }
                Some(_) => {}
            }
            let (offset, next_frame) = self.add_frames(&segment, first_frame)?;
            end = Some((segment, offset, next_frame));
            progress(position as u64 + 1, numbers.len() as u64);
        }
        match end {
            Some((segment, offset, _)) if !segment.is_torn_at(offset, self.node) => {
                Err(segment.corrupt(offset, "checksum mismatch in a frame"))
            }
            Some(_) | None => Ok(()),
        }
    }

    fn begin_with(&mut self, segment: &Segment) {
        self.before = (LogIndex(segment.number_at(80) - 1), Term(segment.number_at(88)));
        self.committed = LogIndex(segment.number_at(112));
        let length = segment.number_at(120) as u32 as usize;
        let members = segment.bytes[128..SECTOR].get(..length).filter(|bytes| !bytes.is_empty());
        self.first_members = members.map(<[u8]>::to_vec);
    }

    /// Adds the intact frames of a segment. Returns their end, and the number of the next frame.
    fn add_frames(&mut self, segment: &Segment, mut next: u64) -> Result<(usize, u64), Fault> {
        let mut offset = SECTOR;
        while let Some(header) = segment.frame_at(offset, self.node)
            && header.sequence.0 == next
        {
            for record in segment.records(offset, header)? {
                match record {
                    Record::HardState(hard_state) => self.committed = hard_state.commit,
                    Record::Membership(members) => {
                        self.first_members.get_or_insert_with(|| members.to_vec());
                    }
                    Record::Entry { index, .. } if index > self.last().0.next() => {
                        return Err(segment.corrupt(offset, "an entry is missing"));
                    }
                    Record::Entry { index, term, kind, data } => {
                        let (first, last) = (index, index);
                        self.add_entry(Run { segment: segment.number, offset, first, last, term });
                        if kind == KIND_MEMBERSHIP {
                            self.membership_changes.insert(index, data.to_vec());
                        }
                    }
                }
            }
            (offset, next) = (offset + header.padded_bytes() as usize, next + 1);
        }
        Ok((offset, next))
    }

    /// Adds one entry, which replaces all entries from its index on.
    fn add_entry(&mut self, entry: Run) {
        let continues = entry.first == self.last().0.next();
        if !continues {
            let previous = LogIndex(entry.first.0.saturating_sub(1));
            self.runs.retain(|run| run.first <= previous);
            self.runs.last_mut().into_iter().for_each(|run| run.last = run.last.min(previous));
            self.membership_changes.split_off(&entry.first);
        }
        match self.runs.last_mut() {
            Some(run) if continues && (run.segment, run.term) == (entry.segment, entry.term) => {
                run.last = entry.last;
            }
            Some(_) | None => self.runs.push(entry),
        }
    }
}

impl Segment {
    fn number_at(&self, offset: usize) -> u64 {
        u64::from_le_bytes(self.bytes[offset..offset + 8].try_into().expect("8 bytes"))
    }

    fn has_header(&self, node: NodeId) -> bool {
        let Some(header) = self.bytes.get(..SECTOR) else { return false };
        let checked = [&header[..12], &[0; 4], &header[16..]].concat();
        header.starts_with(b"oneboxlg\x01\0\0\0")
            && header[12..16] == crc_fast::crc32_iscsi(&checked).to_le_bytes()
            && header[48..64] == node.0.to_le_bytes()
            && self.number_at(64) == self.number
            && self.number_at(80) > 0
    }

    /// Returns the header and the bytes of a frame, with its padding and without any check.
    fn unverified_at(&self, offset: usize) -> Option<(FrameHeader, &[u8])> {
        let rest = self.bytes.get(offset..).filter(|rest| rest.len() >= FRAME_HEADER_BYTES)?;
        let header = FrameHeader::decode_unverified(rest, rest.len() as u64)?;
        Some((header, &rest[..header.padded_bytes() as usize]))
    }

    fn frame_at(&self, offset: usize, node: NodeId) -> Option<FrameHeader> {
        let (header, frame) = self.unverified_at(offset)?;
        let is_in_place = (header.position.segment.0, header.position.offset);
        (is_in_place == (self.number, offset as u64) && is_frame_intact(frame, node))
            .then_some(header)
    }

    /// Counts the intact frames from an offset on.
    fn frames_from(&self, offset: usize, node: NodeId) -> usize {
        (offset..self.bytes.len()).step_by(SECTOR).filter_map(|at| self.frame_at(at, node)).count()
    }

    /// Returns true if the bytes after the last frame can be the rest of an interrupted write. Each
    /// frame was synced before the next one, so a later frame proves a corruption.
    fn is_torn_at(&self, offset: usize, node: NodeId) -> bool {
        let has_one_wrong_bit = self.unverified_at(offset).is_some_and(|(header, frame)| {
            header.records > 0
                && frame.len() <= FLIPPED_FRAME_BYTES_MAX
                && has_flipped_bit(frame, node)
        });
        !has_one_wrong_bit && self.frames_from(offset + SECTOR, node) == 0
    }

    fn records(&self, offset: usize, header: FrameHeader) -> Result<Vec<Record<'_>>, Fault> {
        let frame = &self.bytes[offset..offset + header.length as usize];
        let mut at = FRAME_HEADER_BYTES;
        let next = |_| {
            let record;
            (record, at) =
                record_at(frame, at).map_err(|_| self.corrupt(offset, "a record is invalid"))?;
            Ok(record)
        };
        (0..header.records).map(next).collect()
    }

    fn corrupt(&self, offset: usize, what: &str) -> Fault {
        Fault::new(FaultKind::Corruption, "read", &self.path, format!("{what} at offset {offset}"))
    }
}
