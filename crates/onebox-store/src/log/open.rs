//! Opens a log: finds and checks its segments, reads the entries that the checkpoint does not
//! contain, and truncates a torn write. Creates the first segment of a new log.
//!
//! Invariants: corruption leaves the disk unchanged. All entries are made durable before a reader
//! returns them. A power loss may interrupt any step; the next start repeats it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use onebox_service::mutant::mutant;
use onebox_service::{Fault, FaultKind};

use super::format::{
    HeaderError, LogPosition, SEGMENT_HEADER_BYTES, SegmentHeader, SegmentNumber, Sequence, WRITER,
};
use super::reader::Segments;
use super::replay::{Replay, corruption, incomplete_log};
use super::segment;
use super::segment_reader::SegmentReader;
use super::{HardState, LogOptions, LogReader, LogWriter, SEGMENT_BYTES_MAX, SEGMENT_BYTES_MIN};
use crate::disk::{Disk, OpenMode, SECTOR_BYTES};
use crate::history::History;
use crate::names::{LogIndex, Term};

/// An opened log.
#[derive(Debug)]
pub struct Opened {
    /// Appends to the log.
    pub writer: LogWriter,
    /// Reads durable entries.
    pub reader: LogReader,
    /// The last recorded hard state.
    pub hard_state: HardState,
    /// The snapshot after which the log was restarted; 0 for none.
    pub restarted_after: LogIndex,
    /// The last recorded membership. In a restarted log it is the one as of `restarted_after`.
    pub membership: Option<Vec<u8>>,
    /// The torn write that was truncated, if there was one.
    pub torn_write: Option<TornWrite>,
}

/// The position of an incomplete write at the end of the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TornWrite {
    /// The segment file.
    pub file: String,
    /// The first truncated byte.
    pub offset: u64,
}

/// A callback that receives the bytes read so far and the total.
pub type Progress<'p> = dyn FnMut(u64, u64) + 'p;

/// The minimum number of bytes between two progress reports.
const PROGRESS_BYTES: u64 = 1 << 20;

/// Opens the log and the history, or creates an empty log.
///
/// `applied` and `applied_term` are the index and the term of the last entry in the checkpoint.
/// This function reads and verifies all later entries of the log. Earlier entries are verified when
/// they are read. If the log begins after `applied + 1`, the history must have the entries in
/// between.
///
/// # Errors
/// Returns the disk's fault; corruption with file and offset; or a fault that names the version to
/// install. All files are unchanged after an error, except if the disk itself failed.
///
/// # Panics
/// Panics if an option is out of bounds.
pub fn open(
    disk: Arc<dyn Disk>,
    options: LogOptions,
    applied: LogIndex,
    applied_term: Term,
    progress: Option<&mut Progress<'_>>,
) -> Result<Opened, Fault> {
    let size = options.segment_bytes;
    assert!(
        (SEGMENT_BYTES_MIN..=SEGMENT_BYTES_MAX).contains(&size),
        "segment_bytes is out of bounds: {size}"
    );
    assert!(size.is_multiple_of(SECTOR_BYTES), "segment_bytes is out of bounds: {size}");
    disk.make_folder(segment::FOLDER)?;
    let history = History::open(Arc::clone(&disk))?;
    let found = Found::in_log(&*disk, &options)?;
    if found.headers.is_empty() {
        return create_log(disk, options, history, applied, found.incomplete);
    }
    let from = found.segment_after(&history, applied)?;
    let read = read_segments(&*disk, &options, &found, from, progress)?;
    let last = read.replay.index.last();
    if last < applied {
        let what =
            format!("the log ends at entry {last}, but the checkpoint contains entry {applied}");
        return Err(incomplete_log(&read.path, &what));
    }
    let mut reader = reader_of(&disk, options, history, &found, (from, applied), &read);
    check_term(&mut reader, &read.path, applied, applied_term)?;
    repair(&*disk, &read, found.incomplete)?;
    finish(disk, options, &found, read, reader)
}

/// The entries of a node that is not running.
#[derive(Debug)]
pub struct OfflineLog {
    /// Reads the entries.
    pub reader: LogReader,
    /// The last recorded hard state. Later entries than its commit index may not be committed.
    pub hard_state: HardState,
    /// The number of the next new segment.
    pub next_segment: SegmentNumber,
    /// As [`Opened::restarted_after`].
    pub restarted_after: LogIndex,
    /// As [`Opened::membership`].
    pub membership: Option<Vec<u8>>,
}

impl OfflineLog {
    /// Returns the term of an entry, or `None` if the entry is missing.
    ///
    /// # Errors
    /// Returns the disk's fault, or corruption with file and offset.
    pub fn term_of(&mut self, index: LogIndex) -> Result<Option<Term>, Fault> {
        term_of(&mut self.reader, index)
    }
}

/// Opens the history and the log for reading. Returns `None` if there is no log. Verifies the
/// entries that are not in the history. Does not change them. If one of them is corrupt, returns
/// only the newest segment.
///
/// # Errors
/// Returns the disk's fault, or corruption with file and offset.
pub fn open_offline(
    disk: &Arc<dyn Disk>,
    options: LogOptions,
) -> Result<Option<OfflineLog>, Fault> {
    let history = History::open(Arc::clone(disk))?;
    let found = Found::in_log(&**disk, &options)?;
    let Some((&newest, _)) = found.headers.last_key_value() else { return Ok(None) };
    let next_segment = found.incomplete.unwrap_or(newest).next();
    let (copied, _) = history.end();
    let from = found.segment_after(&history, copied).unwrap_or(found.oldest());
    let (from, read) = match read_segments(&**disk, &options, &found, from, None) {
        Err(fault) if fault.kind == FaultKind::Corruption && from != newest => {
            (newest, read_segments(&**disk, &options, &found, newest, None)?)
        }
        read => (from, read?),
    };
    let reader = reader_of(disk, options, history, &found, (from, copied), &read);
    let Replay { hard_state, restarted_after, membership, .. } = read.replay;
    Ok(Some(OfflineLog { reader, hard_state, next_segment, restarted_after, membership }))
}

/// Returns index and term of the entry before the first one in the log. Returns `None` if there is
/// no log. Does not change the disk.
///
/// # Errors
/// Returns the disk's fault, or corruption with file and offset.
pub fn preceding_entry(
    disk: &dyn Disk,
    options: LogOptions,
) -> Result<Option<(LogIndex, Term)>, Fault> {
    let found = Found::in_log(disk, &options)?;
    let Some((&oldest, header)) = found.headers.first_key_value() else { return Ok(None) };
    let before = LogIndex(header.first_index.0.saturating_sub(1));
    // A later frame may have replaced the entry that the header describes.
    let index = read_segments(disk, &options, &found, oldest, None)?.replay.index;
    Ok(Some((before, index.term(before).unwrap_or(header.term_below))))
}

/// The segments of the log.
struct Found {
    /// All complete segments with their headers.
    headers: BTreeMap<SegmentNumber, SegmentHeader>,
    /// The newest segment, if its creation was interrupted.
    incomplete: Option<SegmentNumber>,
}

impl Found {
    fn in_log(disk: &dyn Disk, options: &LogOptions) -> Result<Found, Fault> {
        let numbers = segment::find_all(disk)?;
        check_none_missing(&numbers)?;
        let incomplete = incomplete_segment(disk, options, &numbers)?;
        let mut headers = BTreeMap::new();
        for number in numbers.into_iter().filter(|number| Some(*number) != incomplete) {
            let file = disk.open(&segment::path(number), OpenMode::Read)?;
            headers.insert(number, segment::read_durable_header(&*file, number, options)?);
        }
        Ok(Found { headers, incomplete })
    }

    fn oldest(&self) -> SegmentNumber {
        *self.headers.keys().next().expect("there are segments")
    }

    /// Returns the newest segment from which on all entries after `applied` can be read. If the log
    /// begins later, returns its oldest segment, and the history must have the entries before it.
    fn segment_after(&self, history: &History, applied: LogIndex) -> Result<SegmentNumber, Fault> {
        let oldest = self.oldest();
        let segments = Segments::new(&self.headers, oldest);
        if let Some(number) = segments.containing_all_above(applied) {
            return Ok(number);
        }
        if history.start_of(segments.first()) <= applied.next() {
            return Ok(oldest);
        }
        let missing = segment::path(SegmentNumber(oldest.0.saturating_sub(1)));
        let what = format!("the segment with entries from {} on is missing", applied.next());
        Err(incomplete_log(&missing, &what))
    }
}

/// Checks that no segment between the oldest and the newest is missing.
fn check_none_missing(found: &BTreeSet<SegmentNumber>) -> Result<(), Fault> {
    for (number, next) in found.iter().zip(found.iter().skip(1)) {
        if number.next() != *next {
            let missing = segment::path(number.next());
            let what = format!("the segment is missing, but {} exists", segment::path(*next));
            return Err(incomplete_log(&missing, &what));
        }
    }
    Ok(())
}

/// Returns the newest segment if its creation was interrupted: it has neither a valid header nor a
/// frame.
fn incomplete_segment(
    disk: &dyn Disk,
    options: &LogOptions,
    found: &BTreeSet<SegmentNumber>,
) -> Result<Option<SegmentNumber>, Fault> {
    let Some(number) = found.last() else { return Ok(None) };
    let path = segment::path(*number);
    let file = disk.open(&path, OpenMode::Read)?;
    if segment::read_header(&*file)? != Err(HeaderError::Corrupt) {
        return Ok(None);
    }
    let mut segment_reader =
        SegmentReader::new(Arc::clone(&file), options.node, *number, file.len()?);
    if scan_tail(&mut segment_reader, SEGMENT_HEADER_BYTES)?.has_frame {
        return Err(corruption(
            &path,
            0,
            "checksum mismatch in the header of a segment that has frames",
        ));
    }
    Ok(Some(*number))
}

/// The entries read from the log, and the repairs that its end needs.
struct Read {
    replay: Replay,
    /// The path of the open segment, and its size.
    path: String,
    bytes: u64,
    nonzero: Option<Range<u64>>,
    torn_write: Option<TornWrite>,
}

fn read_segments(
    disk: &dyn Disk,
    options: &LogOptions,
    found: &Found,
    from: SegmentNumber,
    mut progress: Option<&mut Progress<'_>>,
) -> Result<Read, Fault> {
    let open = |number: &SegmentNumber| disk.open(&segment::path(*number), OpenMode::Read);
    let headers = || found.headers.range(from..);
    let mut total = 0;
    for (number, _) in headers() {
        total += open(number)?.len()?;
    }
    let (mut done, mut reported) = (0, 0);
    let mut on_frame = |bytes: u64| {
        done += bytes;
        if done - reported >= PROGRESS_BYTES {
            reported = done;
            if let Some(progress) = &mut progress {
                progress(done, total);
            }
        }
    };
    let mut replay = Replay::at(&found.headers[&from]);
    for ((number, header), (_, next)) in headers().zip(headers().skip(1)) {
        let file = open(number)?;
        let mut segment_reader =
            SegmentReader::new(Arc::clone(&file), options.node, *number, file.len()?);
        replay.sealed(&mut segment_reader, &segment::path(*number), header, next, &mut on_frame)?;
    }
    let (number, header) = found.headers.last_key_value().expect("there is an open segment");
    let path = segment::path(*number);
    let file = open(number)?;
    let bytes = file.len()?;
    let mut segment_reader = SegmentReader::new(file, options.node, *number, bytes);
    let end = replay.open_segment(&mut segment_reader, &path, header, &mut on_frame)?;
    let tail = scan_tail(&mut segment_reader, end)?;
    let position = LogPosition { segment: *number, offset: end };
    // A newer segment is created only after all earlier frames are durable.
    let is_corrupt = tail.records_end_after(position)
        || (found.incomplete.is_some() && tail.nonzero.is_some())
        || segment_reader.has_flipped_bit(end)?;
    if is_corrupt && !mutant("corruption treated as a torn write") {
        let what = format!("checksum mismatch in frame {}, which was durable", replay.sequence.0);
        return Err(corruption(&path, end, &what));
    }
    let torn_write = tail.nonzero.as_ref().map(|_| TornWrite { file: path.clone(), offset: end });
    // The writer continues at this position, even if the segment has no frames yet.
    replay.end = position;
    Ok(Read { replay, path, bytes, nonzero: tail.nonzero, torn_write })
}

/// The content after the last intact frame of a segment.
#[derive(Default)]
struct TailScan {
    /// The range from the first to the last nonzero sector.
    nonzero: Option<Range<u64>>,
    has_frame: bool,
    /// The highest durable end that an intact frame records.
    durable_end: Option<LogPosition>,
}

impl TailScan {
    fn records_end_after(&self, position: LogPosition) -> bool {
        self.durable_end.is_some_and(|end| end > position)
    }
}

static ZERO_SECTOR: [u8; SECTOR_BYTES as usize] = [0; SECTOR_BYTES as usize];

fn scan_tail(segment_reader: &mut SegmentReader, from: u64) -> Result<TailScan, Fault> {
    let mut tail = TailScan::default();
    let mut at = from;
    while at + SECTOR_BYTES <= segment_reader.end() {
        if segment_reader.bytes(at, SECTOR_BYTES as usize)? != ZERO_SECTOR {
            let start = tail.nonzero.as_ref().map_or(at, |nonzero| nonzero.start);
            tail.nonzero = Some(start..at + SECTOR_BYTES);
            if let Some(frame) = segment_reader.frame(at)? {
                tail.has_frame = true;
                tail.durable_end = tail.durable_end.max(Some(frame.durable.end));
            }
        }
        at += SECTOR_BYTES;
    }
    Ok(tail)
}

/// Checks that the checkpoint's last entry has the same term in the log.
fn check_term(
    reader: &mut LogReader,
    path: &str,
    applied: LogIndex,
    applied_term: Term,
) -> Result<(), Fault> {
    match term_of(reader, applied)? {
        Some(term) if term == applied_term => Ok(()),
        None if applied == LogIndex(0) => Ok(()),
        // A checkpoint from the archive can end just before the history.
        None if applied.next() == reader.first() => {
            reader.preceding = Some((applied, applied_term));
            Ok(())
        }
        term => {
            let what = format!(
                "entry {applied} has {term:?} in the log, but {applied_term:?} in the checkpoint"
            );
            Err(incomplete_log(path, &what))
        }
    }
}

fn term_of(reader: &mut LogReader, index: LogIndex) -> Result<Option<Term>, Fault> {
    if reader.term(index).is_none() && (reader.first()..=reader.last()).contains(&index) {
        // An older entry. Reading it makes its term known.
        reader.read(index, index.next(), 0)?;
    }
    Ok(reader.term(index))
}

/// Applies the repairs: removes an incompletely created segment, zeroes a torn write, and syncs
/// everything that was read. A killed process may have left writes that are visible but not
/// durable.
fn repair(disk: &dyn Disk, read: &Read, incomplete: Option<SegmentNumber>) -> Result<(), Fault> {
    if let Some(incomplete) = incomplete {
        disk.remove(&segment::path(incomplete))?;
    }
    let file = disk.open(&read.path, OpenMode::Write)?;
    if let Some(nonzero) = &read.nonzero {
        segment::write_zeros(&*file, nonzero.start, nonzero.end)?;
    }
    file.sync()?;
    disk.sync_folder(segment::FOLDER)
}

fn reader_of(
    disk: &Arc<dyn Disk>,
    options: LogOptions,
    history: History,
    found: &Found,
    (from, applied): (SegmentNumber, LogIndex),
    read: &Read,
) -> LogReader {
    let segments = Segments::new(&found.headers, from);
    let (index, end) = (read.replay.index.clone(), read.replay.end);
    LogReader::new(Arc::clone(disk), options, history, segments, applied, (index, end))
}

fn finish(
    disk: Arc<dyn Disk>,
    options: LogOptions,
    found: &Found,
    read: Read,
    reader: LogReader,
) -> Result<Opened, Fault> {
    let (_, newest) = found.headers.last_key_value().expect("there is an open segment");
    let is_of_another_version = newest.writer != WRITER;
    disk.record_newest_segment(&read.path, read.bytes);
    let file = disk.open(&read.path, OpenMode::Write)?;
    let writer =
        LogWriter::new(disk, options, file, read.bytes, is_of_another_version, &read.replay)?;
    let Replay { hard_state, restarted_after, membership, .. } = read.replay;
    let torn_write = read.torn_write;
    Ok(Opened { writer, reader, hard_state, restarted_after, membership, torn_write })
}

/// Creates the first segment of a new log. Removes the incomplete segment of an interrupted
/// attempt.
fn create_log(
    disk: Arc<dyn Disk>,
    options: LogOptions,
    history: History,
    applied: LogIndex,
    incomplete: Option<SegmentNumber>,
) -> Result<Opened, Fault> {
    let number = SegmentNumber(1);
    let needed = applied.max(history.end().0);
    if needed > LogIndex(0) || incomplete.is_some_and(|incomplete| incomplete != number) {
        let what = format!(
            "the log has no valid segment, but the checkpoint or the history contains entry \
             {needed}"
        );
        return Err(incomplete_log(&segment::path(incomplete.unwrap_or(number)), &what));
    }
    let header = SegmentHeader {
        writer: WRITER.to_owned(),
        node: options.node,
        number,
        first_sequence: Sequence(1),
        first_index: LogIndex(1),
        term_below: Term(0),
        hard_state: HardState::default(),
        restarted_after: LogIndex(0),
        membership: None,
    };
    if incomplete.is_some() {
        disk.remove(&segment::path(number))?;
        disk.sync_folder(segment::FOLDER)?;
    }
    let (_, bytes) = segment::create(&*disk, &options, &header, options.small_segment_bytes())?;
    let (replay, path) = (Replay::at(&header), segment::path(number));
    let read = Read { replay, path, bytes, nonzero: None, torn_write: None };
    let found = Found { headers: BTreeMap::from([(number, header)]), incomplete: None };
    let reader = reader_of(&disk, options, history, &found, (number, applied), &read);
    finish(disk, options, &found, read, reader)
}
