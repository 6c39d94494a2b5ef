//! The history: committed entries that the log no longer has, in immutable compressed files.
//!
//! ```text
//! log/ ──HistoryCopy──► history/ ──BlockRead──► a peer's HistoryImport ──► its history/
//! ```
//!
//! A node copies its committed entries to the history before it removes their log segments. A node
//! that installed a snapshot lacks entries. It fetches them from its peers, from the newest to the
//! oldest. The [`LogHash`] proves that each fetched block is correct. A [`HistoryScrub`] finds a
//! damaged file, and a [`HistoryRepair`] replaces it.
//!
//! Invariants: a file of the history is complete and durable before its name exists. Entries are
//! removed only if the archive has them. Use [`LogReader`](crate::log::LogReader) to read entries of
//! history and log in order.

mod file;
mod format;
mod hash;
mod import;
mod repair;
mod scrub;
mod trim;
mod writer;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use onebox_service::buggify::buggify;
use onebox_service::{Fault, FaultKind};

use self::file::HistoryFile;
pub use self::format::HistoryRange;
pub use self::hash::LogHash;
pub use self::import::HistoryImport;
pub use self::repair::{HistoryRepair, RepairProgress, entries_of_block};
pub use self::scrub::HistoryScrub;
pub use self::trim::HistoryTrim;
pub use self::writer::HistoryWriter;
pub(crate) use self::writer::write_empty;
use crate::disk::{Disk, OpenMode};
use crate::log::LogEntry;
use crate::names::LogIndex;

const FOLDER: &str = "history";
/// An incomplete file.
const NEW_FILE: &str = "history/new";
const SUFFIX: &str = ".entries";

/// The files of the history, and the ranges of entries that they contain.
#[derive(Debug)]
pub struct History {
    disk: Arc<dyn Disk>,
    /// The first and the last entry of each file.
    files: BTreeMap<LogIndex, LogIndex>,
    /// The files without entries.
    empty_files: BTreeSet<HistoryName>,
    /// The ranges, ascending. There is a gap between two ranges.
    ranges: Vec<HistoryRange>,
    /// These entries do not count as missing.
    archived: ArchivedRange,
    /// The files up to this entry are removed, or are about to be removed.
    trimmed: LogIndex,
    file: Option<HistoryFile>,
    /// The block that was read last.
    block: Vec<LogEntry>,
}

/// The name of a history file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct HistoryName {
    /// The first entry.
    pub first: LogIndex,
    /// The last entry, or the one before `first` if the file has no entries.
    pub last: LogIndex,
}

impl HistoryName {
    /// Returns the name in a path, if the path is that of a history file.
    pub fn of_path(path: &str) -> Option<HistoryName> {
        let (first, last) = parse(path.rsplit('/').next()?)?;
        Some(HistoryName { first, last })
    }

    /// Returns the path in the folder of the partition.
    pub fn path(self) -> String {
        path(self.first, self.last)
    }
}

/// The entries that an archive has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ArchivedRange {
    /// The first entry.
    pub first: LogIndex,
    /// The last entry; 0 if there are none.
    pub last: LogIndex,
    /// The log hash as of that entry.
    pub hash: LogHash,
}

/// Entries that are missing between two ranges of the history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HistoryGap {
    /// The last entry before the gap, or 0.
    pub after: LogIndex,
    /// The log hash as of that entry.
    pub hash_after: LogHash,
    /// The last missing entry.
    pub last: LogIndex,
    /// The log hash as of that entry.
    pub hash: LogHash,
}

impl HistoryGap {
    /// Returns the name of a file that would fill the gap.
    pub fn name(&self) -> HistoryName {
        HistoryName { first: self.after.next(), last: self.last }
    }

    /// Describes the missing entries.
    pub fn fault(&self) -> Fault {
        let detail = format!(
            "no file has the entries {} to {} (see docs/operate/scrubs.md)",
            self.after.next(),
            self.last
        );
        Fault::new(FaultKind::Corruption, "read", self.name().path(), detail)
    }
}

impl History {
    /// Opens the history. Creates its folder if it is missing.
    ///
    /// # Errors
    /// Returns the disk's fault, or corruption with file and offset.
    pub fn open(disk: Arc<dyn Disk>) -> Result<History, Fault> {
        disk.make_folder(FOLDER)?;
        // A killed process may have left names that are not durable.
        disk.sync_folder(FOLDER)?;
        let mut named: Vec<_> = disk.list(FOLDER)?.iter().filter_map(|name| parse(name)).collect();
        named.sort_unstable();
        let mut end = LogIndex(0);
        named.retain(|(first, last)| {
            let is_new = *first > end;
            end = end.max(*last);
            is_new
        });
        let ranges = named.chunk_by(|(_, last), (first, _)| last.next() == *first);
        let ranges = ranges.map(|files| read_range(&*disk, files)).collect::<Result<_, _>>()?;
        let names = named.iter().map(|&(first, last)| HistoryName { first, last });
        let empty_files = names.filter(|name| name.last < name.first).collect();
        let files = named.into_iter().filter(|(first, last)| first <= last).collect();
        let (archived, trimmed) = Default::default();
        Ok(History {
            disk,
            files,
            empty_files,
            ranges,
            archived,
            trimmed,
            file: None,
            block: Vec::new(),
        })
    }

    /// Removes the files that begin after an entry, from a history that no replica uses yet.
    ///
    /// # Errors
    /// Returns the disk's fault.
    pub fn remove_after(disk: &dyn Disk, index: LogIndex) -> Result<(), Fault> {
        let files = disk.list(FOLDER)?;
        let mut later = files.iter().filter_map(|name| parse(name)).filter(|it| it.0 > index);
        later.try_for_each(|(first, last)| disk.remove(&path(first, last)))
    }

    /// Renames the file of a fault if its header is corrupt, because such a file can prevent
    /// [`History::open`]. Its entries then count as missing. Returns true if the file was renamed.
    ///
    /// # Errors
    /// Returns the disk's fault.
    pub fn move_aside(disk: &dyn Disk, fault: &Fault) -> Result<bool, Fault> {
        let is_corrupt = |fault: &Fault| fault.kind == FaultKind::Corruption;
        let Some(path) = HistoryName::of_path(&fault.file).map(HistoryName::path) else {
            return Ok(false);
        };
        let has_corrupt_header = is_corrupt(fault)
            && HistoryFile::read_range(disk, &path).as_ref().is_err_and(is_corrupt);
        if has_corrupt_header {
            disk.rename(&path, &format!("{path}.corrupt"))?;
            disk.sync_folder(FOLDER)?;
        }
        Ok(has_corrupt_header)
    }

    /// Returns the file after another one, or the oldest file for `None`.
    pub fn file_after(&self, previous: Option<HistoryName>) -> Option<HistoryName> {
        let from = previous.map_or(LogIndex(0), |name| name.last.next());
        let full =
            self.files.range(from..).next().map(|(&first, &last)| HistoryName { first, last });
        let after = previous.map_or(Bound::Unbounded, Bound::Excluded);
        let empty = self.empty_files.range((after, Bound::Unbounded)).next().copied();
        full.into_iter().chain(empty).min()
    }

    /// Returns true if a file belongs to the history.
    pub fn has_file(&self, name: HistoryName) -> bool {
        self.files.get(&name.first) == Some(&name.last) || self.empty_files.contains(&name)
    }

    /// Adds a file that a [`HistoryRepair`] has written.
    pub fn add_repaired(&mut self, range: HistoryRange) {
        // The open file may be the replaced one.
        self.file = None;
        if !self.has_file(HistoryName { first: range.first, last: range.last }) {
            self.add(range);
        }
    }

    /// Returns the log hash at a boundary of a file or a gap, unless the headers on both sides are
    /// unreadable.
    fn hash_at(&self, index: LogIndex) -> Option<LogHash> {
        let bounds = [
            HistoryRange::empty_after(LogIndex(0), LogHash::default()),
            HistoryRange::empty_after(self.archived.last, self.archived.hash),
        ];
        let paths = [index, index.next()].into_iter().filter_map(|index| self.path_of(index));
        let headers = paths.filter_map(|path| HistoryFile::read_range(&*self.disk, &path).ok());
        self.ranges.iter().copied().chain(headers).chain(bounds).find_map(|range| {
            let before = (range.first == index.next()).then_some(range.hash_before);
            before.or((range.last == index).then_some(range.hash_after))
        })
    }

    /// Adds a file that was written.
    pub fn add(&mut self, range: HistoryRange) {
        if range.first <= self.trimmed {
            // The import of this file began before the trim.
            return;
        }
        if range.is_empty() {
            self.empty_files.insert(HistoryName { first: range.first, last: range.last });
        } else {
            self.files.insert(range.first, range.last);
        }
        let at = self
            .ranges
            .partition_point(|other| (other.first, other.last) < (range.first, range.last));
        self.ranges.insert(at, range);
        // Join the range with the next one and the previous one.
        for left in [at, at.wrapping_sub(1)] {
            if let (Some(before), Some(after)) =
                (self.ranges.get(left).copied(), self.ranges.get(left.wrapping_add(1)).copied())
                && before.last.next() == after.first
            {
                self.ranges[left] =
                    HistoryRange { last: after.last, hash_after: after.hash_after, ..before };
                self.ranges.remove(left + 1);
            }
        }
    }

    /// Begins a new range after an entry, so that the following entries can be copied. `hash` is
    /// the log hash as of that entry.
    ///
    /// # Errors
    /// Returns the disk's fault.
    pub fn begin_range(&mut self, after: LogIndex, hash: LogHash) -> Result<(), Fault> {
        let range = writer::write_empty(&*self.disk, after, hash)?;
        self.add(range);
        Ok(())
    }

    /// Returns the last copied entry, and the log hash as of that entry.
    pub fn end(&self) -> (LogIndex, LogHash) {
        self.ranges.last().map_or_else(Default::default, |range| (range.last, range.hash_after))
    }

    /// Returns the first entry from which on the history has all entries below `next`. Returns
    /// `next` if entry `next - 1` is missing.
    pub fn start_of(&self, next: LogIndex) -> LogIndex {
        let contains = |range: &&HistoryRange| range.first < next && next <= range.last.next();
        self.ranges.iter().rev().find(contains).map_or(next, |range| range.first)
    }

    /// Returns the last entry that is missing before the consecutive entries up to `next`, and the
    /// log hash as of that entry. Returns `None` if no entry is missing.
    ///
    /// A trim can end after `next`. The result is then the end of the trim, because no file has an
    /// earlier log hash.
    pub fn missing_before(&self, next: LogIndex) -> Option<(LogIndex, LogHash)> {
        let first = self.start_of(next);
        let range = self.ranges.iter().find(|range| range.first >= first)?;
        (first > LogIndex(1)).then(|| (LogIndex(range.first.0 - 1), range.hash_before))
    }

    /// Returns the newest gap.
    pub fn newest_gap(&self) -> Option<HistoryGap> {
        let (newest, older) = self.ranges.split_last()?;
        let (after, hash_after) =
            older.last().map_or_else(Default::default, |older| (older.last, older.hash_after));
        let (after, hash_after) = match self.archived {
            archived if archived.last > after => (archived.last, archived.hash),
            _ => (after, hash_after),
        };
        let last = LogIndex(newest.first.0 - 1);
        (after < last).then_some(HistoryGap { after, hash_after, last, hash: newest.hash_before })
    }

    /// Returns the number of entries that are missing before the last copied entry.
    pub fn missing(&self) -> u64 {
        self.missing_after(LogIndex(0))
    }

    /// Like [`History::missing`], without the entries up to `unneeded`.
    pub fn missing_after(&self, unneeded: LogIndex) -> u64 {
        let archived = self.archived.last.max(unneeded).0;
        let length =
            |range: &HistoryRange| range.last.0.saturating_sub(archived.max(range.first.0 - 1));
        self.end().0.0.saturating_sub(archived) - self.ranges.iter().map(length).sum::<u64>()
    }

    /// Records the entries that the archive has.
    pub fn set_archived(&mut self, range: ArchivedRange) {
        if range.last >= self.archived.last {
            self.archived = range;
        }
    }

    /// Returns the last entry that the archive is known to have, or 0.
    pub fn archived_until(&self) -> LogIndex {
        self.archived.last
    }

    /// Returns the first entry of the archive if the archive reaches `next`, otherwise `next`.
    pub fn start_with_archive(&self, next: LogIndex) -> LogIndex {
        let ArchivedRange { first, last, .. } = self.archived;
        if last.0 > 0 && next <= last.next() { first.min(next) } else { next }
    }

    /// Returns the oldest file if it ends before entry `keep_from`, is not the only file, and all
    /// files together exceed `keep_bytes`.
    ///
    /// # Errors
    /// Returns the disk's fault, or corruption of a header.
    pub fn oldest_file(
        &self,
        keep_from: LogIndex,
        keep_bytes: u64,
    ) -> Result<Option<HistoryTrim>, Fault> {
        let oldest = self.files.first_key_value().filter(|(_, last)| **last < keep_from);
        let Some((&first, &last)) = oldest.filter(|_| self.files.len() > 1) else {
            return Ok(None);
        };
        let mut bytes = 0;
        for (from, to) in &self.files {
            bytes += self.disk.open(&path(*from, *to), OpenMode::Read)?.len()?;
            if bytes > keep_bytes {
                let hash = HistoryFile::read_range(&*self.disk, &path(first, last))?.hash_after;
                return Ok(Some(HistoryTrim { first, last, hash }));
            }
        }
        Ok(None)
    }

    /// Forgets the oldest file. The caller then removes it with [`HistoryTrim::run`].
    pub fn forget(&mut self, trim: HistoryTrim) {
        self.trimmed = self.trimmed.max(trim.last);
        self.files.retain(|_, last| *last > trim.last);
        self.empty_files.retain(|name| name.last > trim.last);
        self.ranges.retain(|range| range.last > trim.last);
        let oldest = self.ranges.first_mut().expect("the newest file stays");
        if oldest.first <= trim.last {
            (oldest.first, oldest.hash_before) = (trim.last.next(), trim.hash);
        }
        self.file = None;
    }

    /// Returns entries from `from` on, which must be present: at least one, then as many below `to`
    /// as fit `bytes_max` bytes of data.
    pub(crate) fn read(
        &mut self,
        from: LogIndex,
        to: LogIndex,
        bytes_max: u64,
    ) -> Result<Vec<LogEntry>, Fault> {
        if self.cached(from).is_none() {
            if !self.file.as_ref().is_some_and(|file| file.contains(from)) {
                let path = self.path_of(from).unwrap_or_else(|| {
                    panic!("entry {from} is neither in the history nor in the log")
                });
                self.file = Some(HistoryFile::open(&*self.disk, path)?);
            }
            let file = self.file.as_ref().expect("the file was opened");
            (_, self.block) = file.block(from)?;
        }
        let mut bytes = 0;
        let fits = |entry: &&LogEntry| {
            bytes += entry.data.len() as u64;
            entry.index < to && (entry.index == from || bytes <= bytes_max)
        };
        let offset = (from.0 - self.block[0].index.0) as usize;
        Ok(self.block.iter().skip(offset).take_while(fits).cloned().collect())
    }

    /// Returns an entry if it is in the block that was read last.
    pub(crate) fn cached(&self, index: LogIndex) -> Option<&LogEntry> {
        let offset = index.0.checked_sub(self.block.first()?.index.0)?;
        self.block.get(usize::try_from(offset).ok()?)
    }

    /// Returns the read of the block that contains an entry, or `None` if the entry is missing.
    pub fn block_read(&self, index: LogIndex) -> Option<BlockRead> {
        self.path_of(index).map(|path| BlockRead { path, index })
    }

    fn path_of(&self, index: LogIndex) -> Option<String> {
        let (first, last) = self.files.range(..=index).next_back()?;
        (index <= *last).then(|| path(*first, *last))
    }

    /// Returns a copy for another thread.
    pub(crate) fn fork(&self) -> History {
        History {
            disk: Arc::clone(&self.disk),
            files: self.files.clone(),
            empty_files: self.empty_files.clone(),
            ranges: self.ranges.clone(),
            archived: self.archived,
            trimmed: self.trimmed,
            file: None,
            block: Vec::new(),
        }
    }
}

/// Reads a block for a peer, on another thread.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlockRead {
    path: String,
    index: LogIndex,
}

impl BlockRead {
    /// Returns the encoded block.
    ///
    /// # Errors
    /// Returns the disk's fault, or corruption with file and offset.
    pub fn run(&self, disk: &dyn Disk) -> Result<Vec<u8>, Fault> {
        let (block, entries) = HistoryFile::open(disk, self.path.clone())?.block(self.index)?;
        Ok(if buggify("a peer sends a wrong block", 8) {
            format::with_wrong_entry(&block, entries)
        } else {
            block
        })
    }
}

/// Reads the range of consecutive files. Reads only the first and the last header, so that a start
/// does not take longer with a long history.
fn read_range(disk: &dyn Disk, files: &[(LogIndex, LogIndex)]) -> Result<HistoryRange, Fault> {
    let header = |(first, last)| HistoryFile::read_range(disk, &path(first, last));
    let (first, last) = (header(files[0])?, header(files[files.len() - 1])?);
    Ok(HistoryRange { last: last.last, hash_after: last.hash_after, ..first })
}

fn path(first: LogIndex, last: LogIndex) -> String {
    format!("{FOLDER}/{:016}-{:016}{SUFFIX}", first.0, last.0)
}

fn parse(name: &str) -> Option<(LogIndex, LogIndex)> {
    let (first, last) = name.strip_suffix(SUFFIX)?.split_once('-')?;
    Some((LogIndex(first.parse().ok()?), LogIndex(last.parse().ok()?)))
}
