//! Creates the data of a new partition from the state of another one: from a backup, or from the
//! disk of the last surviving replica.
//!
//! ```text
//! rows as of entry 70     ──► RestoredPartition ──► checkpoint
//! entries 1 to 75         ──►                   ──► history, and a log that begins after entry 75
//! ```
//!
//! Invariant: the entries stay as they are. The archive finds the parent of a timeline by their log
//! hash. The new node is the only voter, because a replica ignores the membership changes before
//! the restart of its log. Its first start applies the entries after the rows, and it then begins a
//! timeline: see [`onebox_replica::capabilities::timelines`].
//!
//! The data is complete only after [`RestoredPartition::finish`]. The caller must not use the disk
//! before.

use std::sync::Arc;

use onebox_replica::protocol::membership::{Membership, PeerId};
use onebox_replica::protocol::peer::{EntriesChunk, SnapshotChunk};
use onebox_replica::transfer::rows_check::{check_continues, invalid};
use onebox_replica::transfer::snapshot_transfer::{ImportJob, metadata_of};
use onebox_service::Fault;
use onebox_store::history::{History, HistoryWriter, LogHash};
use onebox_store::log::{self, HardState, LogEntry, LogOptions, Reset, SegmentNumber};
use onebox_store::state::{SnapshotImport, install_snapshot};
use onebox_store::{Disk, LogIndex, Term};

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
    /// The last entry so far, or that of the rows if it is later.
    last: Position,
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
        let chunk = SnapshotChunk { membership: sole_voter(self.options).encode().into(), ..chunk };
        let import = ImportJob::new(import, chunk, self.options.node).run(&*self.disk)?;
        self.progress = match import {
            Some(import) => Progress::Rows(Some(import)),
            None => {
                let history = History::open(Arc::clone(&self.disk))?;
                let history = NewHistory { history, writer: None };
                Progress::Entries(Box::new(NewEntries { rows, rows_hash, history, last: rows }))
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
            Progress::Entries(Box::new(NewEntries { rows, rows_hash, history, last: rows }));
        Ok(())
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
        for entry in &entries {
            if entry.index == new.rows.index && entry.term != new.rows.term {
                return Err(invalid("the entries and the rows are from different logs"));
            }
            if entry.index == new.rows.index.next() {
                new.check_rows(&*disk)?;
            }
            if entry.index > new.rows.index {
                if entry.term < new.last.term {
                    return Err(invalid("an entry is missing"));
                }
                new.last = Position { index: entry.index, term: entry.term };
            }
            new.history.push(&disk, options, entry)?;
        }
        Ok(())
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
        let Progress::Entries(mut entries) = self.progress else {
            return Err(invalid("rows are missing"));
        };
        if entries.last == entries.rows {
            entries.check_rows(&*self.disk)?;
        }
        entries.history.end_file(&*self.disk)?;
        install_snapshot(&self.disk, self.options)?;
        let Position { index, term } = entries.last;
        restart_log(&self.disk, self.options, index, term)?;
        Ok(index)
    }
}

/// Begins an empty log after an entry, with its node as the only voter.
pub(crate) fn restart_log(
    disk: &Arc<dyn Disk>,
    options: LogOptions,
    last: LogIndex,
    term: Term,
) -> Result<(), Fault> {
    let reset = Reset {
        segment: SegmentNumber(1),
        snapshot_index: last,
        snapshot_term: term,
        hard_state: HardState { term, ..HardState::default() },
        membership: Some(sole_voter(options).encode()),
    };
    log::reset(disk, options, &reset)
}

pub(crate) fn sole_voter(options: LogOptions) -> Membership {
    Membership::of_voters([PeerId::of(options.node)])
}

impl NewEntries {
    /// Checks that the entries so far are those that the rows contain.
    fn check_rows(&mut self, disk: &dyn Disk) -> Result<(), Fault> {
        if self.history.end_file(disk)? != (self.rows.index, self.rows_hash) {
            return Err(invalid("the entries differ from those that the rows contain"));
        }
        Ok(())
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
    fn end_file(&mut self, disk: &dyn Disk) -> Result<(LogIndex, LogHash), Fault> {
        if let Some((writer, _)) = self.writer.take() {
            self.history.add(writer.finish(disk)?);
        }
        Ok(self.history.end())
    }
}

fn position_of(chunk: &SnapshotChunk) -> Position {
    Position { index: LogIndex(chunk.snapshot_index), term: Term(chunk.term) }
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
