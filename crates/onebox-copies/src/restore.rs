//! Creates the data of a new partition from the state of another one: from a backup, or from the
//! disk of the last surviving replica.
//!
//! ```text
//! rows as of entry 70     ──► RestoredPartition ──► checkpoint with the new node as only voter
//! entries 1 to 70         ──►                   ──► history
//! entries 71 to 75        ──►                   ──► log
//! ```
//!
//! The new partition has one voter, the new node. Membership changes after the rows would add the
//! old members again, so they become entries without data. The new node then begins a timeline: see
//! [`onebox_replica::capabilities::timelines`].
//!
//! The data is complete only after [`RestoredPartition::finish`]. The caller must not use the disk
//! before.

use std::sync::Arc;

use onebox_replica::log::entry::KIND_DATA;
use onebox_replica::protocol::membership::{Membership, PeerId};
use onebox_replica::protocol::peer::{EntriesChunk, SnapshotChunk};
use onebox_replica::transfer::rows_check::{check_continues, invalid};
use onebox_replica::transfer::snapshot_transfer::{ImportJob, metadata_of};
use onebox_service::Fault;
use onebox_service::mutant::mutant;
use onebox_store::history::{History, HistoryWriter, LogHash};
use onebox_store::log::{
    self, Batch, HardState, LogEntry, LogOptions, LogWriter, Reset, SegmentNumber,
};
use onebox_store::state::{SnapshotImport, install_snapshot};
use onebox_store::{Disk, LogIndex, Term};

/// Bytes that a log frame needs for an entry in addition to its data, and for its own header if the
/// entry is the first one. Not less than the real number.
pub(crate) const ENTRY_OVERHEAD_BYTES: u64 = 128;

/// A partition that is being created on an empty disk.
pub struct RestoredPartition {
    disk: Arc<dyn Disk>,
    options: LogOptions,
    progress: Progress,
}

enum Progress {
    /// Rows are being written. `None` before the first chunk.
    Rows(Option<Box<SnapshotImport>>),
    /// The rows are complete. Entries may follow.
    Entries(Box<NewEntries>),
}

/// The entries of the new partition.
struct NewEntries {
    /// The last entry that the rows contain.
    rows: Position,
    /// The log hash as of that entry.
    rows_hash: LogHash,
    history: NewHistory,
    /// The entries after the rows. `None` until the first one is added.
    log: Option<NewLog>,
}

/// The history of the new partition.
struct NewHistory {
    history: History,
    /// An incomplete file, and the bytes of its entries.
    writer: Option<(HistoryWriter, u64)>,
}

/// An entry and its term.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Position {
    index: LogIndex,
    term: Term,
}

/// The log of the new partition.
struct NewLog {
    writer: LogWriter,
    last: Position,
}

impl RestoredPartition {
    /// Begins with an empty disk. `options` name the new node.
    pub fn new(disk: Arc<dyn Disk>, options: LogOptions) -> RestoredPartition {
        RestoredPartition { disk, options, progress: Progress::Rows(None) }
    }

    /// Writes the next rows. A chunk with an empty `after_key` replaces all earlier rows.
    ///
    /// # Errors
    /// Corruption, if the rows are not those that the first chunk describes, or the disk's fault.
    pub fn add_rows(&mut self, chunk: SnapshotChunk) -> Result<(), Fault> {
        let Progress::Rows(import) = &mut self.progress else {
            return Err(invalid("rows follow after the last row"));
        };
        let import = import.take().filter(|_| !chunk.after_key.is_empty());
        check_continues(import.as_ref().map(|import| import.last_key()), &chunk)?;
        let (rows, rows_hash) = (position_of(&chunk), metadata_of(&chunk)?.log_hash);
        let chunk = SnapshotChunk { membership: self.membership().into(), ..chunk };
        let import = ImportJob::new(import, chunk, self.options.node).run(&*self.disk)?;
        self.progress = match import {
            Some(import) => Progress::Rows(Some(import)),
            None => {
                let history = History::open(Arc::clone(&self.disk))?;
                let history = NewHistory { history, writer: None };
                Progress::Entries(Box::new(NewEntries { rows, rows_hash, history, log: None }))
            }
        };
        Ok(())
    }

    /// Begins with the empty state instead of rows. All entries from the first one on must follow,
    /// and the first start applies them.
    ///
    /// # Errors
    /// The disk's fault.
    pub fn skip_rows(&mut self) -> Result<(), Fault> {
        let history = NewHistory { history: History::open(Arc::clone(&self.disk))?, writer: None };
        let (rows, rows_hash) =
            (Position { index: LogIndex(0), term: Term(0) }, LogHash::default());
        self.progress =
            Progress::Entries(Box::new(NewEntries { rows, rows_hash, history, log: None }));
        Ok(())
    }

    fn membership(&self) -> Vec<u8> {
        Membership::of_voters([PeerId::of(self.options.node)]).encode()
    }

    /// Writes the next entries of a backup.
    ///
    /// # Errors
    /// The entries do not follow, or the disk's fault.
    pub fn add_chunk(&mut self, chunk: EntriesChunk) -> Result<(), Fault> {
        if let Some(missing) = &chunk.missing {
            let (last, hash) = missing.position()?;
            self.skip_lost_entries(last, hash)?;
        }
        let entries =
            chunk.entries.into_iter().map(LogEntry::try_from).collect::<Result<_, _>>()?;
        self.add_entries(entries)
    }

    /// Records that the entries up to `last` are lost. `hash` is the log hash as of that entry.
    /// Call it before any entry is added.
    ///
    /// # Errors
    /// Rows are missing, or the disk's fault.
    pub fn skip_lost_entries(&mut self, last: LogIndex, hash: LogHash) -> Result<(), Fault> {
        self.entries()?.history.history.begin_range(last, hash)
    }

    /// Records that there are no entries: the partition consists of its rows.
    ///
    /// # Errors
    /// Rows are missing, or the disk's fault.
    pub fn skip_all_entries(&mut self) -> Result<(), Fault> {
        let entries = self.entries()?;
        entries.history.history.begin_range(entries.rows.index, entries.rows_hash)
    }

    /// Writes the next entries. They continue those that were written before.
    ///
    /// # Errors
    /// The entries do not follow, or the disk's fault.
    pub fn add_entries(&mut self, entries: Vec<LogEntry>) -> Result<(), Fault> {
        let (disk, options) = (Arc::clone(&self.disk), self.options);
        let new = self.entries()?;
        let after_rows = entries.partition_point(|entry| entry.index <= new.rows.index);
        let (old, recent) = entries.split_at(after_rows);
        for entry in old {
            if entry.index == new.rows.index && entry.term != new.rows.term {
                return Err(invalid("the entries and the rows are from different logs"));
            }
            new.history.push(&disk, options, entry)?;
        }
        if recent.is_empty() {
            return Ok(());
        }
        let log = match &mut new.log {
            Some(log) => log,
            None => new.log.insert(NewLog::begin(&disk, options, new.rows)?),
        };
        log.append(recent.to_vec(), options.frame_bytes_max())
    }

    fn entries(&mut self) -> Result<&mut NewEntries, Fault> {
        match &mut self.progress {
            Progress::Entries(entries) => Ok(entries),
            Progress::Rows(_) => Err(invalid("entries precede the last row")),
        }
    }

    /// Completes the partition. Returns its last entry.
    ///
    /// # Errors
    /// Rows or entries are missing, or the disk's fault.
    pub fn finish(self) -> Result<LogIndex, Fault> {
        let membership = self.membership();
        let Progress::Entries(entries) = self.progress else {
            return Err(invalid("rows are missing"));
        };
        let NewEntries { rows, rows_hash, history, log } = *entries;
        if history.finish(&*self.disk)? != (rows.index, rows_hash) {
            return Err(invalid("the entries differ from those that the rows contain"));
        }
        let mut log = match log {
            Some(log) => log,
            None => NewLog::begin(&self.disk, self.options, rows)?,
        };
        let Position { index, term } = log.last;
        let hard_state = HardState { term, vote: 0, commit: index };
        let (hard_state, membership) = (Some(hard_state), Some(membership));
        let _appended =
            log.writer.append(&Batch { hard_state, membership, entries: Vec::new() })?;
        drop(log);
        // The log begins after the rows, so that it stays as it is.
        install_snapshot(&self.disk, self.options)?;
        Ok(index)
    }
}

impl NewHistory {
    /// Writes the next entry. Each file has entries of about one log segment.
    fn push(
        &mut self,
        disk: &Arc<dyn Disk>,
        options: LogOptions,
        entry: &LogEntry,
    ) -> Result<(), Fault> {
        let (mut writer, bytes) = match self.writer.take() {
            Some(writer) => writer,
            None => (HistoryWriter::continue_after(&self.history, &**disk, &options)?, 0),
        };
        if entry.index != writer.next() {
            return Err(invalid("an entry is missing"));
        }
        writer.push(entry)?;
        let bytes = bytes + entry.data.len() as u64;
        if bytes < options.segment_bytes {
            self.writer = Some((writer, bytes));
        } else {
            self.history.add(writer.finish(&**disk)?);
        }
        Ok(())
    }

    /// Completes the last file. Returns the last entry and the log hash.
    fn finish(mut self, disk: &dyn Disk) -> Result<(LogIndex, LogHash), Fault> {
        if let Some((writer, _)) = self.writer.take() {
            self.history.add(writer.finish(disk)?);
        }
        Ok(self.history.end())
    }
}

impl NewLog {
    /// Creates a log that begins after an entry.
    fn begin(disk: &Arc<dyn Disk>, options: LogOptions, before: Position) -> Result<NewLog, Fault> {
        let reset = Reset {
            segment: SegmentNumber(1),
            snapshot_index: before.index,
            snapshot_term: before.term,
            hard_state: HardState::default(),
            membership: None,
        };
        log::reset(disk, options, &reset)?;
        let opened = log::open(Arc::clone(disk), options, before.index, before.term, None)?;
        Ok(NewLog { writer: opened.writer, last: before })
    }

    fn append(&mut self, entries: Vec<LogEntry>, frame_bytes_max: u64) -> Result<(), Fault> {
        let (mut batch, mut bytes) = (Batch::default(), 0);
        for entry in entries {
            let position = Position { index: entry.index, term: entry.term };
            if position.index != self.last.index.next() || position.term < self.last.term {
                return Err(invalid("an entry is missing"));
            }
            self.last = position;
            let entry_bytes = entry.data.len() as u64 + ENTRY_OVERHEAD_BYTES;
            if bytes + entry_bytes > frame_bytes_max && bytes > 0 {
                let _appended = self.writer.append(&std::mem::take(&mut batch))?;
                bytes = 0;
            }
            bytes += entry_bytes;
            batch.entries.push(without_membership(entry));
        }
        self.writer.append(&batch).map(drop)
    }
}

fn position_of(chunk: &SnapshotChunk) -> Position {
    Position { index: LogIndex(chunk.snapshot_index), term: Term(chunk.term) }
}

/// Replaces a membership change by an entry without data.
fn without_membership(entry: LogEntry) -> LogEntry {
    if entry.kind == KIND_DATA || mutant("old members in a restored log") {
        return entry;
    }
    LogEntry { kind: KIND_DATA, data: Vec::new(), ..entry }
}

/// Verifies the entries of a partition: consecutive ones up to the rows, unchanged.
#[derive(Debug)]
pub struct EntriesCheck {
    rows: Position,
    /// The log hash as of the rows.
    rows_hash: LogHash,
    /// The last entry so far, and the log hash as of it.
    last: LogIndex,
    hash: LogHash,
    /// The last entry that is missing at the beginning, or 0.
    missing: LogIndex,
}

impl EntriesCheck {
    /// Begins after the rows. `chunk` is one of them.
    ///
    /// # Errors
    /// Corruption of the chunk.
    pub fn new(chunk: &SnapshotChunk) -> Result<EntriesCheck, Fault> {
        let (rows, rows_hash) = (position_of(chunk), metadata_of(chunk)?.log_hash);
        let (last, hash) = (LogIndex(0), LogHash::default());
        Ok(EntriesCheck { rows, rows_hash, last, hash, missing: last })
    }

    /// Adds the next chunk.
    ///
    /// # Errors
    /// Corruption, if an entry is missing, was changed or is from another log.
    pub fn add(&mut self, chunk: &EntriesChunk) -> Result<(), Fault> {
        let is_next = chunk.from == self.next().0;
        match &chunk.missing {
            // The log hash of the rows verifies this one.
            Some(missing) if is_next && chunk.from == 1 => {
                (self.last, self.hash) = missing.position()?;
                self.missing = self.last;
            }
            None if is_next && !chunk.entries.is_empty() => {}
            Some(_) | None => return Err(invalid("entries are missing between two chunks")),
        }
        for entry in &chunk.entries {
            let entry = LogEntry::try_from(entry.clone())?;
            if entry.index != self.next() || entry.index > self.rows.index {
                return Err(invalid("an entry is missing"));
            }
            self.last = entry.index;
            self.hash = self.hash.after(entry.index, entry.term, entry.kind, &entry.data);
        }
        if self.is_complete() && self.hash != self.rows_hash {
            return Err(invalid("the entries differ from those that the rows contain"));
        }
        Ok(())
    }

    /// Returns true once the last entry was added.
    pub fn is_complete(&self) -> bool {
        self.last >= self.rows.index
    }

    /// Returns the next entry to add.
    pub fn next(&self) -> LogIndex {
        self.last.next()
    }

    /// Returns the first entry that is not missing.
    pub fn first(&self) -> LogIndex {
        self.missing.next()
    }
}
