//! Joins the logs of all replicas of a partition into one sequence of entries.
//!
//! The most complete log has every committed entry after its start. A node that joined later lacks
//! the older entries. Another log supplies them if it has the preceding entry with the same term,
//! because two Raft logs are equal up to such an entry.

use std::ops::{ControlFlow, RangeInclusive};
use std::sync::Arc;

use onebox_replica::archive::LogEnd;
use onebox_replica::consensus::membership_after;
use onebox_replica::log::entry::KIND_DATA;
use onebox_replica::protocol::membership::{Membership, PeerId};
use onebox_service::Fault;
use onebox_store::legacy::{Base, OldLog};
use onebox_store::log::LogEntry;
use onebox_store::{Disk, LogIndex, NodeId, Term};

use super::entry::OldEntry;
use super::invalid;
use crate::survivor::{have_quorum, most_complete};

/// The files of one replica.
#[derive(Debug)]
pub struct OldReplica {
    disk: Arc<dyn Disk>,
    id: PeerId,
    log: OldLog,
}

impl OldReplica {
    /// Verifies the log of a replica. `progress` receives the segments read, and their total.
    ///
    /// # Errors
    /// The log is corrupt or incomplete, or the disk failed.
    pub fn open(
        disk: Arc<dyn Disk>,
        node: NodeId,
        progress: &mut dyn FnMut(u64, u64),
    ) -> Result<OldReplica, Fault> {
        if disk.list("")?.iter().any(|name| name == "reset") {
            let what = "the node was installing a snapshot; start it once with its old build";
            return Err(invalid("log/", what));
        }
        let log = OldLog::open(Arc::clone(&disk), node, progress)?;
        Ok(OldReplica { disk, id: PeerId::of(node), log })
    }

    /// Returns true if the first entry with requests is from a later release.
    ///
    /// # Errors
    /// The disk failed.
    pub fn has_later_format(&self) -> Result<bool, Fault> {
        let mut is_later = false;
        let _ = self.log.read(LogIndex(1)..=self.log.last().0, &mut |entry| {
            if entry.kind != KIND_DATA || entry.data.is_empty() {
                return Ok(ControlFlow::Continue(()));
            }
            is_later = OldEntry::has_later_format(&entry.data);
            Ok(ControlFlow::Break(()))
        })?;
        Ok(is_later)
    }

    /// Returns true if the replica has no log.
    pub fn is_missing(&self) -> bool {
        self.log.is_missing()
    }
}

/// The entries of a partition.
#[derive(Debug)]
pub struct OldPartition {
    replicas: Vec<OldReplica>,
    /// The replica that supplies each range of entries, from the oldest range to the newest.
    pieces: Vec<(usize, RangeInclusive<LogIndex>)>,
}

impl OldPartition {
    /// Selects the entries of at least one replica.
    pub fn new(replicas: Vec<OldReplica>) -> OldPartition {
        let end = |(index, term)| LogEnd { term, index };
        let ends: Vec<LogEnd> = replicas.iter().map(|it| end(it.log.last())).collect();
        let newest = most_complete(&ends).expect("there is a replica");
        let (mut pieces, mut next) = (Vec::new(), Some((newest, ends[newest].index)));
        while let Some((position, last)) = next {
            let (before, term) = replicas[position].log.before;
            pieces.insert(0, (position, before.next()..=last));
            let continues = |other: &usize| replicas[*other].log.term(before) == Some(term);
            let older = (0..replicas.len()).filter(continues);
            next = older.min_by_key(|other| replicas[*other].log.before).map(|it| (it, before));
        }
        OldPartition { replicas, pieces }
    }

    fn oldest_log(&self) -> &OldLog {
        &self.replicas[self.pieces[0].0].log
    }

    fn newest(&self) -> &OldReplica {
        &self.replicas[self.pieces.last().expect("there is a piece").0]
    }

    pub(super) fn newest_disk(&self) -> &dyn Disk {
        &*self.newest().disk
    }

    /// Returns the last entry and its term. It may not be committed, but a new leader would commit
    /// it.
    pub fn last(&self) -> (LogIndex, Term) {
        let (index, term) = self.newest().log.last();
        (index, term.max(Term(1)))
    }

    /// Returns the members after the last entry.
    ///
    /// # Errors
    /// A change of the members is invalid.
    pub fn members(&self) -> Result<Membership, Fault> {
        let first = self.oldest_log().first_members.as_deref();
        let mut members = first.and_then(Membership::decode).unwrap_or_default();
        for (position, range) in self.pieces.iter().filter(|(_, range)| !range.is_empty()) {
            let changes = self.replicas[*position].log.membership_changes.range(range.clone());
            for (index, change) in changes {
                members = membership_after(&members, change)
                    .map_err(|what| invalid(format!("entry {index}"), what))?;
            }
        }
        Ok(members)
    }

    /// Returns the voters whose replicas were not given, and whether the others are a majority.
    ///
    /// # Errors
    /// A change of the members is invalid.
    pub fn absent_voters(&self) -> Result<(Vec<PeerId>, bool), Fault> {
        let members = self.members()?;
        let given: Vec<PeerId> = self.replicas.iter().map(|replica| replica.id).collect();
        let mut absent = members.peers();
        absent.retain(|peer| !given.contains(peer) && !members.learners.contains(&peer.0));
        Ok((absent, have_quorum(&members, &given) || self.last().0 == LogIndex(0)))
    }

    /// Checks that no entry with requests is missing.
    ///
    /// Each node but the first lacks the entries from before it joined. If these entries have no
    /// requests, the first request follows the empty hash chain.
    ///
    /// # Errors
    /// Names the missing entries.
    pub fn check_complete(&self) -> Result<(), Fault> {
        match self.first_requests()? {
            Some(entry) if !entry.is_first() => Err(self.gap()),
            Some(_) | None => Ok(()),
        }
    }

    /// Checks that the checkpoint fits the entries. If no log has requests, only the checkpoint can
    /// prove that the missing entries have none.
    pub(super) fn check_base(&self, base: Option<&Base>) -> Result<(), Fault> {
        let (missing, last) = (self.oldest_log().before.0, self.last().0);
        if let Some(Base { index, .. }) = base.filter(|base| base.index > last) {
            return Err(invalid(
                "log/",
                format!("it ends at entry {last}, before its rows at {index}"),
            ));
        }
        let is_proved = missing == LogIndex(0)
            || base.is_some_and(|base| base.is_new && base.index >= missing)
            || self.first_requests()?.is_some();
        if is_proved { Ok(()) } else { Err(self.gap()) }
    }

    fn first_requests(&self) -> Result<Option<OldEntry>, Fault> {
        let mut first = None;
        self.read(LogIndex(1), &mut |entry| {
            if entry.kind != KIND_DATA || entry.data.is_empty() {
                return Ok(ControlFlow::Continue(()));
            }
            first = Some(OldEntry::parse(entry.index, &entry.data)?);
            Ok(ControlFlow::Break(()))
        })?;
        Ok(first)
    }

    fn gap(&self) -> Fault {
        let last = self.oldest_log().before.0;
        let ends = self.replicas.iter().map(|it| it.log.committed.min(it.log.last().0));
        let first = ends.filter(|end| *end < last).max().unwrap_or_default().next();
        let what = format!(
            "no directory has the entries {first} to {last}; add the directory of a node that \
             has them, also a former one, or put their segments back into history/"
        );
        invalid("the log", what)
    }

    /// Passes the entries from `from` on to `each`. A missing entry has no data.
    pub(super) fn read(
        &self,
        from: LogIndex,
        each: &mut dyn FnMut(LogEntry) -> Result<ControlFlow<()>, Fault>,
    ) -> Result<(), Fault> {
        let (missing, term) = self.oldest_log().before;
        for index in (from.0..=missing.0).map(LogIndex) {
            if each(LogEntry { index, term, kind: KIND_DATA, data: Vec::new() })?.is_break() {
                return Ok(());
            }
        }
        for (position, range) in &self.pieces {
            let range = from.max(*range.start())..=*range.end();
            if self.replicas[*position].log.read(range, each)?.is_break() {
                break;
            }
        }
        Ok(())
    }
}
