//! Recovers a partition whose majority is lost for good: selects the surviving replica with the
//! most complete log, and copies its data to a new partition.
//!
//! Only entries that neither a survivor nor the archive has are lost, and their effects. The survivor
//! with the highest last term, and among those the one with the highest last entry, has every
//! committed entry that any survivor has. Raft elects leaders by the same rule.
//!
//! Entries that were never committed are kept, too. Nobody can know whether the lost replicas had
//! acknowledged them.

use std::sync::Arc;

use bytes::Bytes;
use onebox_replica::TimelineId;
use onebox_replica::archive::{Archive, LogEnd};
use onebox_replica::capabilities::erasure::erased_key;
use onebox_replica::capabilities::placement::vacancy;
use onebox_replica::capabilities::timelines::{BegunArchive, fence_key};
use onebox_replica::consensus::durability::UncleanFile;
use onebox_replica::consensus::generations::Generation;
use onebox_replica::consensus::membership_after;
use onebox_replica::log::encryption::decrypt_entry;
use onebox_replica::log::entry::{Entry, KIND_DATA};
use onebox_replica::log::record_kind::RecordKind;
use onebox_replica::protocol::membership::{Membership, PeerId};
use onebox_replica::protocol::peer::SnapshotChunk;
use onebox_replica::rebuild::archived_state::{Moment, Progress};
use onebox_replica::transfer::rows_check::RowsCheck;
use onebox_replica::transfer::snapshot_transfer::read_chunk;
use onebox_service::mutant::mutant;
use onebox_service::{Fault, FaultKind, Time};
use onebox_store::keys::Keys;
use onebox_store::log::{self, LogEntry, LogOptions, LogReader};
use onebox_store::state::{CheckpointMetadata, SnapshotSource, install_snapshot};
use onebox_store::{Disk, LogIndex, Term};
use prost::Message;

use super::consistent_cut::archive_copy::ArchivedCopy;
use super::consistent_cut::{PartitionCopy, Ties};
use super::restore::RestoredPartition;

/// Bytes of rows or entries that are copied at once. A larger row or entry is copied alone.
const COPY_BYTES: usize = 4 << 20;

/// Returns the position of the most complete log, or `None` if there is none.
pub fn most_complete(logs: &[LogEnd]) -> Option<usize> {
    let by_length = mutant("recovery from the longest log");
    let rank = |log: &LogEnd| (if by_length { Term(0) } else { log.term }, log.index);
    (0..logs.len()).rev().max_by_key(|position| rank(&logs[*position]))
}

/// Returns true if the survivors can elect a leader. They must not be recovered then, because the
/// partition has lost nothing.
pub fn have_quorum(members: &Membership, survivors: &[PeerId]) -> bool {
    let is_majority = |voters: &[u64]| {
        let alive = voters.iter().filter(|voter| survivors.contains(&PeerId(**voter))).count();
        voters.is_empty() || alive > voters.len() / 2
    };
    !members.voters.is_empty()
        && is_majority(&members.voters)
        && is_majority(&members.voters_outgoing)
}

/// The data of a replica that does not run.
pub struct Survivor {
    rows: SnapshotSource,
    log: LogReader,
    committed: LogIndex,
    /// The last entry to copy.
    last: LogIndex,
    members: Membership,
    is_unclean: bool,
    is_fenced: bool,
    /// The last timeline that has begun an archive.
    begun_archive: Option<BegunArchive>,
    /// Has the older states and entries, for a cut before the checkpoint.
    archive: Option<ArchivedCopy>,
    /// Has the entries after the checkpoint, if it is more complete than the log.
    tail: Option<Archive>,
    /// The end of the log, or of the tail.
    end: LogEnd,
    /// The log time of the rows, or of the end of the tail.
    time: Time,
    omitted: Omitted,
}

/// The damaged part of a survivor that a copy does not read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Omitted {
    Nothing,
    /// An older state and the entries replace the checkpoint.
    Rows,
    /// The entries up to the checkpoint.
    History,
}

impl Survivor {
    /// Opens the data of a replica like a start of its node, which may repair the end of the log.
    ///
    /// # Errors
    /// The data is missing or corrupt, or the disk failed.
    pub fn open(disk: &Arc<dyn Disk>, options: LogOptions) -> Result<Survivor, Fault> {
        vacancy::clear(&**disk)?;
        install_snapshot(disk, options)?;
        let rows = SnapshotSource::open(&**disk)?.ok_or_else(|| {
            let detail = "there is no checkpoint; recover from another node";
            Fault::new(FaultKind::Corruption, "open", "checkpoint.redb", detail)
        })?;
        let applied = rows.metadata().applied;
        let opened = log::open(Arc::clone(disk), options, applied.index, applied.term, None)?;
        let mut log = opened.reader;
        log.continue_history(applied.index, rows.metadata().log_hash)?;
        let committed = opened.hard_state.commit.max(applied.index);
        let recorded = rows.metadata().membership.or(opened.membership);
        let members = recorded.and_then(|bytes| Membership::decode(&bytes)).unwrap_or_default();
        let is_unclean = UncleanFile::find(&**disk)? != UncleanFile::Absent;
        let is_fenced = rows.contains(&fence_key())?;
        let begun_archive = rows.get(&BegunArchive::key())?;
        let begun_archive = begun_archive.and_then(|row| BegunArchive::decode(&row[..]).ok());
        let opened_only = Survivor::of(rows, log);
        let mut survivor =
            Survivor { committed, members, is_unclean, is_fenced, begun_archive, ..opened_only };
        survivor.scan_log(opened.restarted_after)?;
        Ok(survivor)
    }

    /// Returns a survivor whose entries are all committed.
    pub(crate) fn of(rows: SnapshotSource, log: LogReader) -> Survivor {
        let (last, members, archive) = (log.last(), Membership::default(), None);
        let (committed, is_unclean, is_fenced) = (last, false, false);
        let applied = rows.metadata().applied;
        let end = LogEnd { term: log.term(last).unwrap_or(applied.term), index: last };
        Survivor {
            rows,
            log,
            committed,
            last,
            members,
            is_unclean,
            is_fenced,
            begun_archive: None,
            archive,
            tail: None,
            end,
            time: applied.time,
            omitted: Omitted::Nothing,
        }
    }

    /// Lets a cut go back to the checkpoints in the archive of the survivor's timeline. An archive
    /// that ends before the survivor's first entry, or has no state up to its checkpoint, is ignored.
    ///
    /// # Errors
    /// The store failed.
    pub fn use_archive(&mut self, mut archive: Archive) -> Result<(), Fault> {
        let until = Moment::Entry(self.checkpoint());
        if archive.end()?.index.next() >= self.first_entry()
            && ArchivedCopy::exists(&archive, until)?
        {
            let keys = self.rows.keys().clone();
            self.archive = Some(ArchivedCopy::open(archive, keys, until, false)?);
        }
        Ok(())
    }

    /// Continues the checkpoint with the entries of the archive, if they are more complete than the log.
    ///
    /// # Errors
    /// The store failed, or its later entries do not continue the checkpoint.
    pub fn use_later_entries(&mut self, mut archive: Archive) -> Result<(), Fault> {
        let end = LogEnd::of_archive(&mut archive)?;
        // A recovery in place has replaced a log of an earlier generation.
        let is_replaced = Generation::of(end.term) > Generation::of(self.log_end().term);
        if end <= self.log_end()
            || is_replaced
            || !(archive.start().0..end.index).contains(&self.checkpoint())
        {
            return Ok(());
        }
        if archive.hash_at(self.checkpoint())? != Some(self.rows.metadata().log_hash) {
            let detail =
                "the archive is ahead of the survivor, and does not continue it; use `restore`";
            return Err(archive.fault("recover with", detail));
        }
        (self.end, self.time) = (end, archive.end()?.time);
        (self.tail, self.last, self.committed) = (Some(archive), end.index, end.index);
        Ok(())
    }

    /// Reads all rows and entries that a copy needs.
    ///
    /// # Errors
    /// The data is corrupt, or the disk failed.
    pub fn verify(&mut self) -> Result<(), Fault> {
        if self.omitted != Omitted::Rows {
            self.verify_rows()?;
        }
        let mut next = self.first_entry();
        while let Some(last) = self.entries(next)?.pop() {
            next = last.index.next();
        }
        Ok(())
    }

    fn verify_rows(&self) -> Result<(), Fault> {
        let mut check = RowsCheck::default();
        self.read_rows(&mut |chunk| check.add(&chunk))
    }

    /// Returns true if the checkpoint is damaged, and another state replaces it from now on.
    pub(super) fn replace_damaged_rows(&mut self) -> bool {
        let has_other_state = self.archive.is_some() || self.first_entry() == LogIndex(1);
        if has_other_state && self.verify_rows().is_err() {
            self.omitted = Omitted::Rows;
        }
        self.omitted == Omitted::Rows
    }

    /// Gives up the entries that the checkpoint contains, and verifies the rest.
    pub(super) fn omit_history(&mut self) -> Result<(), Fault> {
        (self.omitted, self.archive) = (Omitted::History, None);
        self.verify()
    }

    /// Returns the last entry that a copy can have.
    pub(super) fn end(&self) -> LogEnd {
        self.end
    }

    /// Returns true if the rows of a state are those of the checkpoint.
    fn is_own(&self, state: LogIndex) -> bool {
        state == self.checkpoint() && self.omitted != Omitted::Rows
    }

    /// Applies the membership changes and fences after the checkpoint. Some may not be committed.
    /// The recorded members include the changes up to `restarted_after`.
    fn scan_log(&mut self, restarted_after: LogIndex) -> Result<(), Fault> {
        let (mut next, end) = (self.checkpoint().next(), self.log.last().next());
        while next < end {
            for entry in self.log.read(next, end, COPY_BYTES as u64)? {
                next = entry.index.next();
                if entry.kind != KIND_DATA && entry.index > restarted_after {
                    self.members =
                        membership_after(&self.members, &entry.data).map_err(|detail| {
                            Fault::new(FaultKind::Corruption, "read", "log/", &detail)
                        })?;
                } else if entry.kind == KIND_DATA
                    && let Ok(data) = decrypt_entry(self.rows.keys(), &entry.data)
                    && let Ok(entry) = Entry::decode(&data)
                {
                    for record in entry.records().map_while(Result::ok) {
                        self.is_fenced |= record.kind == RecordKind::Fence;
                        self.is_fenced &= record.kind != RecordKind::BeginTimeline;
                        if record.kind == RecordKind::BeginArchive {
                            let request = record.private().map(|it| it.request.into_stored());
                            self.begun_archive =
                                BegunArchive::decode(request.unwrap_or_default()).ok();
                        }
                    }
                }
            }
        }
        Ok(())
    }

    /// Returns true if the replica may have lost acknowledged entries, and therefore cannot vote.
    pub fn is_unclean(&self) -> bool {
        self.is_unclean
    }

    /// Returns true if the replica has a fence, which a recovery removes.
    pub fn is_fenced(&self) -> bool {
        self.is_fenced
    }

    /// Returns true if the data states that a timeline has an archive. Format 5 begins to do that.
    pub fn records_archive(&self, timeline: TimelineId) -> bool {
        self.begun_archive == Some(BegunArchive { timeline: timeline.0 })
    }

    /// Returns the checkpoint.
    pub fn rows(&self) -> &SnapshotSource {
        &self.rows
    }

    /// Returns the end of the log.
    pub fn log_end(&self) -> LogEnd {
        let index = self.log.last();
        let term = self.log.term(index).expect("the last entry's term is known");
        LogEnd { term, index }
    }

    /// Returns the oldest entry that a recovery copies. The log may begin in a gap of the history.
    pub fn first_entry(&self) -> LogIndex {
        if self.omitted == Omitted::History {
            return self.checkpoint().next();
        }
        self.log.history().newest_gap().map_or(self.log.first(), |gap| gap.last.next())
    }

    /// Returns the last entry in the checkpoint.
    pub fn checkpoint(&self) -> LogIndex {
        self.rows.metadata().applied.index
    }

    /// Returns the term of an entry from the one of the checkpoint on.
    pub fn term(&self, index: LogIndex) -> Option<Term> {
        self.log.term(index)
    }

    /// Returns the last entry that the replica knows to be committed.
    pub fn committed(&self) -> LogIndex {
        self.committed
    }

    /// Returns a log time up to which the survivor has all entries.
    pub fn time(&self) -> Time {
        self.time
    }

    /// Returns the members, as last recorded.
    pub fn members(&self) -> &Membership {
        &self.members
    }

    /// Ends the copy at the entry that a [consistent cut](crate::consistent_cut) has
    /// selected.
    pub fn give_up_after(&mut self, last: LogIndex) {
        self.last = last;
    }

    /// Copies the rows and the entries to a new partition. Returns the last entry. `progress` receives
    /// the number of copied rows and the total.
    ///
    /// # Errors
    /// The data is corrupt, or a disk failed.
    pub fn copy_to(
        mut self,
        mut partition: RestoredPartition,
        progress: &mut dyn FnMut(u64, u64),
    ) -> Result<LogIndex, Fault> {
        let state = self.states().into_iter().find(|state| *state <= self.last);
        let state = state.expect("a cut is not before the oldest state");
        let mut next = state.next();
        let mut copied = 0;
        let mut add = |chunk: SnapshotChunk| {
            copied += chunk.rows.len() as u64;
            progress(copied, chunk.rows_total);
            partition.add_rows(chunk)
        };
        if self.is_own(state) {
            self.read_rows(&mut add)?;
            if self.omitted == Omitted::History {
                partition.skip_all_entries()?;
            } else if let Some(gap) = self.log.history().newest_gap() {
                // Entries before a gap of the history stay in the old data directory.
                partition.skip_lost_entries(gap.last, gap.hash)?;
            }
            next = self.first_entry();
        } else if let (Some(archive), 1..) = (&self.archive, state.0) {
            archive.read_rows(state, &mut add)?;
            partition.skip_all_entries()?;
        } else {
            partition.skip_rows()?;
        }
        while next <= self.last {
            let entries = self.entries(next)?;
            next = entries.last().expect("a read returns at least one entry").index.next();
            partition.add_entries(entries)?;
        }
        partition.finish()
    }

    fn read_rows(
        &self,
        each: &mut dyn FnMut(SnapshotChunk) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let readable = self.readable_rows()?;
        let (mut after, mut is_last) = (Bytes::new(), false);
        while !is_last {
            let chunk = SnapshotChunk {
                digest: Bytes::copy_from_slice(&readable.digest.0.to_le_bytes()),
                rows_total: readable.rows,
                ..read_chunk(&self.rows, after, COPY_BYTES)?
            };
            after = chunk.rows.last().map_or_else(Bytes::new, |row| row.key.clone());
            is_last = chunk.is_last;
            each(chunk)?;
        }
        Ok(())
    }

    /// Describes the rows to copy. The keyring may be from a node that has erased more tenants. The
    /// copy is then a [partial](onebox_replica::capabilities::erasure) state.
    fn readable_rows(&self) -> Result<CheckpointMetadata, Fault> {
        for tenant in self.rows.keys().destroyed() {
            if !self.rows.contains(&erased_key(tenant))? {
                return self.rows.readable_metadata();
            }
        }
        Ok(self.rows.metadata())
    }
}

impl PartitionCopy for Survivor {
    fn keys(&self) -> Keys {
        self.rows.keys().clone()
    }

    fn states(&self) -> Vec<LogIndex> {
        let mut states = Vec::from_iter(Some(self.checkpoint()).filter(|it| self.is_own(*it)));
        states.extend(self.archive.iter().flat_map(ArchivedCopy::states));
        states.extend((self.first_entry() == LogIndex(1)).then_some(LogIndex(0)));
        states.dedup();
        states
    }

    fn ties(&mut self, state: LogIndex, progress: &mut dyn FnMut(Progress)) -> Result<Ties, Fault> {
        let is_archived = !self.is_own(state);
        if let Some(archive) = self.archive.as_mut().filter(|_| is_archived) {
            return archive.ties(state, progress);
        }
        let (mut ties, mut after, mut rows) = (Ties::new(self.rows.keys()), Bytes::new(), 0);
        loop {
            let chunk = read_chunk(&self.rows, after, COPY_BYTES)?;
            ties.add_rows(&chunk);
            rows += chunk.rows.len() as u64;
            progress(Progress::Rows(rows, chunk.rows_total));
            match chunk.rows.last().filter(|_| !chunk.is_last) {
                Some(row) => after = row.key.clone(),
                None => return Ok(ties),
            }
        }
    }

    fn entries(&mut self, from: LogIndex) -> Result<Vec<LogEntry>, Fault> {
        let (first, checkpoint) = (self.first_entry(), self.checkpoint());
        let mut entries = match (&mut self.archive, &mut self.tail) {
            _ if from > self.last => Vec::new(),
            (_, Some(tail)) if from > checkpoint => tail.entries(from, COPY_BYTES)?,
            (Some(archive), _) if from < first => archive.entries(from)?,
            (archive, tail) => {
                let last = if tail.is_some() { checkpoint } else { self.last };
                // The archive may have the entries of a damaged file.
                self.log.read(from, last.next(), COPY_BYTES as u64).or_else(|fault| {
                    let archived = archive.as_mut().and_then(|it| it.entries(from).ok());
                    archived.filter(|entries| !entries.is_empty()).ok_or(fault)
                })?
            }
        };
        entries.retain(|entry| entry.index <= self.last);
        Ok(entries)
    }

    fn last_committed(&self) -> LogIndex {
        self.committed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_with_the_highest_term_is_the_most_complete() {
        let select = |logs: &[(u64, u64)]| {
            let end =
                |(term, index): &(u64, u64)| LogEnd { term: Term(*term), index: LogIndex(*index) };
            most_complete(&logs.iter().map(end).collect::<Vec<_>>())
        };
        assert_eq!(select(&[]), None);
        assert_eq!(select(&[(3, 9), (4, 7), (4, 8), (4, 8)]), Some(2));
    }

    #[test]
    fn a_majority_of_both_memberships_is_a_quorum() {
        let members = |voters: &[u64], voters_outgoing: &[u64]| Membership {
            voters: voters.to_vec(),
            voters_outgoing: voters_outgoing.to_vec(),
            ..Membership::default()
        };
        let survivors = [1, 2].map(PeerId);
        assert!(have_quorum(&members(&[1, 2, 3], &[]), &survivors));
        assert!(!have_quorum(&members(&[1, 2, 3, 4], &[]), &survivors));
        assert!(!have_quorum(&members(&[1, 2, 3], &[1, 4, 5]), &survivors));
        assert!(!have_quorum(&members(&[], &[]), &survivors), "the members are unknown");
    }
}
