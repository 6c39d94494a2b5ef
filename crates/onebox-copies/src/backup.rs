//! Decides what a backup reads from a node. The host sends the requests, and stores the parts.
//!
//! ```text
//! confirm ──► rows and old entries of each partition ──► confirm ──► later entries
//! ```
//!
//! To *confirm* is to ask each leader for its last entry, with [`confirmation`].
//!
//! Invariants: the rows contain everything that was acknowledged before the first confirmation. The
//! second one follows all rows, so a [consistent cut](crate::consistent_cut) need not go
//! back before any of them.

use onebox_replica::protocol::peer::{
    EntriesChunk, EntriesRequest, PeerBody, SnapshotChunk, SnapshotRequest,
};
use onebox_replica::transfer::rows_check::RowsCheck;
use onebox_service::mutant::mutant;
use onebox_store::LogIndex;

use super::restore::EntriesCheck;

/// Decides whether a backup reads the entries up to its rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OldEntries {
    /// They follow the rows of their partition.
    Included,
    /// The host needs none, or reads them itself.
    Omitted,
}

/// A verified part of a backup.
#[derive(Debug, Clone)]
pub enum Part {
    /// Rows. A chunk with an empty `after_key` replaces all earlier ones of its partition.
    Rows(Box<SnapshotChunk>),
    /// Entries up to the rows.
    OldEntries(EntriesChunk),
    /// Entries after the rows.
    LaterEntries(EntriesChunk),
}

/// The progress of a backup.
#[derive(Debug)]
pub struct BackupFetch {
    partitions: Vec<PartitionFetch>,
    old_entries: OldEntries,
}

/// The progress of one partition.
#[derive(Debug, Default)]
pub struct PartitionFetch {
    /// The entry that the backup must contain.
    goal: LogIndex,
    /// The entry of the rows, or 0.
    pub snapshot: LogIndex,
    /// The number of all rows.
    pub rows_total: u64,
    /// The rows so far.
    pub rows: RowsCheck,
    /// The entries up to the rows so far. `None` until the rows are complete, or if they are omitted.
    pub old: Option<EntriesCheck>,
    /// The last one of the later entries so far, or else the entry of the rows.
    last: LogIndex,
}

impl BackupFetch {
    /// Begins with the confirmed entry of each partition.
    #[must_use]
    pub fn new(confirmed: &[LogIndex], old_entries: OldEntries) -> BackupFetch {
        let partition = |goal: &LogIndex| PartitionFetch { goal: *goal, ..Default::default() };
        BackupFetch { partitions: confirmed.iter().map(partition).collect(), old_entries }
    }

    /// Continues with the later entries, after the second confirmation.
    pub fn continue_until(&mut self, confirmed: &[LogIndex]) {
        if !mutant("backup without later entries") {
            self.partitions.iter_mut().zip(confirmed).for_each(|(it, goal)| it.goal = *goal);
        }
    }

    /// Returns the progress of all partitions.
    #[must_use]
    pub fn partitions(&self) -> &[PartitionFetch] {
        &self.partitions
    }

    /// Returns the request that the host must repeat until it has a [`Part`], and its partition.
    /// `None` if the backup has reached the last confirmation.
    #[must_use]
    pub fn request(&self) -> Option<(u32, PeerBody)> {
        (0..).zip(&self.partitions).find_map(|(number, it)| Some((number, it.request()?)))
    }

    /// Returns the part in a message of a partition, or `None` for a late or repeated message.
    ///
    /// # Errors
    /// The node has sent invalid data, or lacks entries.
    pub fn receive(&mut self, partition: u32, body: PeerBody) -> Result<Option<Part>, String> {
        let fetch = &mut self.partitions[partition as usize];
        match (fetch.request(), body) {
            (Some(PeerBody::SnapshotRequest(_)), PeerBody::SnapshotChunk(chunk)) => {
                fetch.add_rows(chunk, self.old_entries)
            }
            (Some(PeerBody::EntriesRequest(request)), PeerBody::EntriesChunk(chunk))
                if chunk.from == request.from =>
            {
                fetch.add_entries(chunk).map(Some)
            }
            _ => Ok(None),
        }
    }
}

impl PartitionFetch {
    fn request(&self) -> Option<PeerBody> {
        let entries = |from: LogIndex, last: LogIndex| {
            PeerBody::EntriesRequest(EntriesRequest { from: from.0, last: last.0 })
        };
        if !self.rows.is_complete() {
            return Some(PeerBody::SnapshotRequest(SnapshotRequest {
                snapshot_index: self.snapshot.0,
                index_min: self.goal.0.max(1),
                after_key: self.rows.last_key().to_vec().into(),
                diverged_at: 0,
                is_acknowledgement: false,
            }));
        }
        match &self.old {
            Some(old) if !old.is_complete() => Some(entries(old.next(), self.snapshot)),
            Some(_) | None => (self.last < self.goal).then(|| entries(self.last.next(), self.goal)),
        }
    }

    /// The node begins a new snapshot if it no longer has the earlier one.
    fn add_rows(&mut self, chunk: SnapshotChunk, old: OldEntries) -> Result<Option<Part>, String> {
        let is_same = chunk.snapshot_index == self.snapshot.0;
        let expected = if is_same { self.rows.last_key() } else { &[] };
        if chunk.after_key != expected {
            return Ok(None);
        }
        let invalid = |fault| format!("the node sent invalid rows: {fault}");
        self.rows.add(&chunk).map_err(invalid)?;
        (self.snapshot, self.rows_total) = (LogIndex(chunk.snapshot_index), chunk.rows_total);
        self.last = self.snapshot;
        if chunk.is_last && old == OldEntries::Included {
            self.old = Some(EntriesCheck::new(&chunk).map_err(invalid)?);
        }
        Ok(Some(Part::Rows(Box::new(chunk))))
    }

    fn add_entries(&mut self, chunk: EntriesChunk) -> Result<Part, String> {
        if let Some(old) = self.old.as_mut().filter(|old| !old.is_complete()) {
            // A node that has installed a snapshot since the rows has no entry that leads to them.
            if chunk.missing.as_ref().is_some_and(|it| chunk.from > 1 || it.last > self.snapshot.0)
            {
                return Err(lacks_entry(chunk.from));
            }
            old.add(&chunk).map_err(|fault| format!("the node sent invalid data: {fault}"))?;
            return Ok(Part::OldEntries(chunk));
        }
        if chunk.entries.first().is_none_or(|entry| entry.index != chunk.from) {
            return Err(lacks_entry(chunk.from));
        }
        self.last.0 += chunk.entries.len() as u64;
        Ok(Part::LaterEntries(chunk))
    }
}

fn lacks_entry(index: u64) -> String {
    format!("the node does not have entry {index}; use another node")
}

#[cfg(test)]
mod tests {
    use onebox_store::LogHash;

    use super::*;

    #[test]
    fn a_log_that_begins_after_the_rows_is_not_reported_as_corrupt() {
        let zero = || vec![0; 16].into();
        let rows = SnapshotChunk {
            snapshot_index: 7,
            chain: zero(),
            digest: zero(),
            log_hash: zero(),
            ..SnapshotChunk::default()
        };
        let error = |last| {
            let old = Some(EntriesCheck::new(&rows).unwrap());
            let mut fetch = PartitionFetch { snapshot: LogIndex(7), old, ..Default::default() };
            let missing = Some((LogIndex(last), LogHash(5)).into());
            fetch.add_entries(EntriesChunk { from: 1, entries: Vec::new(), missing }).unwrap_err()
        };
        assert_eq!(error(8), "the node does not have entry 1; use another node");
        assert!(error(7).contains("the entries differ"));
    }
}
