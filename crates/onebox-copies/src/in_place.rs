//! Recovers a partition without a majority on its running survivors, while the other partitions serve.
//!
//! ```text
//! survivor's log ── archive's later entries ── empty entries ── removal of the lost voters ── election
//!                                              └ a new generation begins
//! ```
//!
//! The empty entries take the places of the lost ones, so that no position of a lost write names a new
//! one. Invariants: [`Recovery::plan`] changes nothing. After an interruption, a new plan continues.

use onebox_replica::archive::upload::other_log;
use onebox_replica::archive::{Archive, LogEnd};
use onebox_replica::capabilities::recovery::{Inspection, NAME, RecoveryCommand};
use onebox_replica::consensus::generations::Generation;
use onebox_replica::consensus::membership_entries;
use onebox_replica::log::entry::KIND_DATA;
use onebox_replica::loss::{Facts, Objection, PartitionFacts, Survivors, Verb};
use onebox_replica::protocol::peer::{RaftEntry, SnapshotChunk};
use onebox_replica::rebuild::archived_state::Progress;
use onebox_replica::{Membership, MembershipChange, PeerId};
use onebox_service::{Fault, FaultKind, Format, Time};
use onebox_store::keys::Keys;
use onebox_store::log::LogEntry;
use onebox_store::{LogIndex, Term};

use super::consistent_cut::{self, Cluster, PartitionCopy, Ties};
use super::pipeline::Error;
use super::survivor::have_quorum;

/// The empty entries in one command.
const EMPTY_ENTRIES_MAX: u64 = 4_096;
/// The bytes of archived entries in one command. A larger entry is sent alone.
const ARCHIVED_BYTES_MAX: usize = 256 << 10;
/// The pauses without progress after which a recovery fails.
const PAUSES_MAX: u32 = 1_200;

/// The running replicas of one partition. Each call blocks.
pub trait Replicas {
    /// Sends a command to the replica of a node.
    fn send(&mut self, node: PeerId, command: RecoveryCommand) -> Result<Inspection, Error>;
    /// Waits for about one tick.
    fn pause(&mut self);
}

/// The plan for one partition.
#[derive(Debug, Clone)]
pub struct Recovery {
    /// The partition.
    pub partition: u32,
    /// The survivor with the most complete log.
    pub node: PeerId,
    /// The last entry that this survivor has applied.
    pub applied: LogIndex,
    /// The last entry that is kept.
    pub last: LogIndex,
    /// The archive continues the log of the survivor.
    pub ends_in_archive: bool,
    /// All writes up to this time are kept.
    pub complete_until: Time,
    /// The members that the recovery removes.
    pub lost: Vec<PeerId>,
    /// The number of partitions that this one lists; 0 if it knows no added one.
    pub listed: u32,
    survivors: Vec<(PeerId, Inspection)>,
    archive: Option<(Archive, LogEnd)>,
}

impl Recovery {
    /// Compares all replicas that respond, and the archive.
    ///
    /// # Errors
    /// The partition needs no recovery, or no survivor can continue it.
    pub fn plan(
        partition: u32,
        survivors: Vec<(PeerId, Inspection)>,
        archive: Option<Archive>,
    ) -> Result<Recovery, Error> {
        let best = survivors.iter().max_by_key(|(_, it)| (end_of(it), it.can_lead, it.applied));
        let (best, voting) = (best.filter(|(_, it)| it.can_lead).cloned(), voting(&survivors));
        let has_leader = survivors.iter().any(|it| it.1.has_leader);
        let can_elect = |it| have_quorum(&members_of(it), &voting) && !is_unfinished(it);
        let is_fenced = archive.as_ref().map(Archive::is_fenced).transpose();
        let facts = PartitionFacts {
            number: partition,
            survivors: match &best {
                None => Survivors::None,
                Some((_, best)) if has_leader || can_elect(best) => Survivors::Majority,
                Some(_) => Survivors::Minority,
            },
            is_fenced: is_fenced.map_err(Error::unread_archive)? == Some(true),
            ..PartitionFacts::default()
        };
        Facts { partitions: vec![facts], ..Facts::new(Verb::RecoverInPlace) }.plan()?;
        let (node, best) = best.expect("the plan needs a survivor that can lead");
        if Format(best.format) < Format::OLDEST {
            return Err(Error::Other(format!(
                "partition {partition} has an older format than {NAME} needs; if other nodes run an \
                 older release, start them with this build; if they are lost, use `cluster recover`"
            )));
        }
        let mut lost = members_of(&best).peers();
        lost.retain(|member| !voting.contains(member));
        let mut recovery = Recovery {
            partition,
            node,
            applied: LogIndex(best.applied),
            last: LogIndex(best.last),
            ends_in_archive: false,
            complete_until: Time(best.time),
            lost,
            listed: best.listed,
            survivors,
            archive: None,
        };
        if let Some(archive) = archive {
            recovery.add_archive(archive, &best).map_err(Error::unread_archive)?;
        }
        Ok(recovery)
    }

    /// Returns the part of this partition in the plan of the whole cluster.
    #[must_use]
    pub fn facts(&self) -> PartitionFacts {
        PartitionFacts {
            number: self.partition,
            kept: Some(self.last),
            complete_until: Some(self.complete_until),
            survivors: Survivors::Minority,
            ..PartitionFacts::default()
        }
    }

    fn add_archive(&mut self, mut archive: Archive, best: &Inspection) -> Result<(), Fault> {
        let end = LogEnd::of_archive(&mut archive)?;
        if end > end_of(best) {
            if archive.hash_at(self.applied)?.map(|hash| hash.0 as u64) != Some(best.hash) {
                return Err(other_log(&archive, self.applied));
            }
            (self.last, self.ends_in_archive) = (end.index, true);
            self.complete_until = archive.end()?.time;
        }
        self.archive = Some((archive, end));
        Ok(())
    }

    /// Returns some of the kept entries, from `from` on.
    ///
    /// # Errors
    /// The survivor or the store has failed.
    pub fn entries(
        &mut self,
        replicas: &mut dyn Replicas,
        from: LogIndex,
    ) -> Result<Vec<LogEntry>, Error> {
        let mut entries = match self.archive.as_mut().filter(|_| self.ends_in_archive) {
            Some((archive, _)) => {
                archive.entries(from, ARCHIVED_BYTES_MAX).map_err(Error::unread_archive)?
            }
            None => {
                let read = RecoveryCommand { read_from: from.0, ..RecoveryCommand::default() };
                let entries = replicas.send(self.node, read)?.entries;
                entries.into_iter().map(LogEntry::try_from).collect::<Result<_, _>>()?
            }
        };
        entries.retain(|entry| entry.index <= self.last);
        Ok(entries)
    }

    /// Recovers the partition, and waits for its leader. `skipped` is the number of empty entries.
    ///
    /// # Errors
    /// A survivor has failed, or the lost voters still run.
    pub fn run(mut self, replicas: &mut dyn Replicas, skipped: u64) -> Result<(), Error> {
        self.require_no_upload()?;
        let terms = self.survivors.iter().map(|(_, it)| Term(it.term));
        let newest = terms.chain(self.archive.iter().map(|(_, end)| end.term)).max();
        let generation = Generation(Generation::of(newest.unwrap_or_default()).0 + 1);
        for (node, seen) in &self.survivors {
            replicas.send(*node, force(generation, seen, Vec::new()))?;
        }
        let goal = LogIndex(self.last.0 + skipped.max(1));
        let mut pauses = 0;
        while pauses < PAUSES_MAX {
            let seen = replicas.send(self.node, RecoveryCommand::default())?;
            if seen.recovered >= generation.0 {
                return Ok(());
            }
            let entries = match seen.is_settled && is_unfinished(&seen) {
                true => self.next_entries(replicas, &seen, goal)?,
                false => Vec::new(),
            };
            if entries.is_empty() {
                pauses += 1;
                replicas.pause();
            } else {
                pauses = 0;
                replicas.send(self.node, force(generation, &seen, entries))?;
            }
        }
        Err(Error::Other(format!(
            "partition {} has no leader yet; check the log of node {}, and repeat the command",
            self.partition, self.node
        )))
    }

    fn next_entries(
        &mut self,
        replicas: &mut dyn Replicas,
        seen: &Inspection,
        goal: LogIndex,
    ) -> Result<Vec<LogEntry>, Error> {
        if self.ends_in_archive && seen.applied < self.last.0 {
            return self.entries(replicas, LogIndex(seen.applied + 1));
        }
        let generation = Generation::of(Term(seen.term));
        let contents = match goal.0.saturating_sub(seen.last).min(EMPTY_ENTRIES_MAX) {
            0 => membership_entries(&members_of(seen), &self.changes(&members_of(seen))),
            count => vec![(KIND_DATA, Vec::new()); count as usize],
        };
        if contents.is_empty() {
            self.require_no_upload()?;
            let (index, term) = (LogIndex(seen.last + 1), generation.recovery_term());
            return Ok(vec![LogEntry { index, term, kind: KIND_DATA, data: Vec::new() }]);
        }
        let entry = |(index, (kind, data))| {
            let is_first = index == self.last.next();
            let term = if is_first { generation.first_term() } else { generation.middle_term() };
            LogEntry { index, term, kind, data }
        };
        Ok((seen.last + 1..).map(LogIndex).zip(contents).map(entry).collect())
    }

    /// The empty entries take time, in which nodes that were only unreachable can upload.
    fn require_no_upload(&mut self) -> Result<(), Error> {
        let Some((archive, end)) = &mut self.archive else { return Ok(()) };
        if archive.end()?.index > end.index {
            return Err(Objection::StillRuns(Verb::RecoverInPlace).into());
        }
        Ok(())
    }

    fn changes(&self, members: &Membership) -> Vec<MembershipChange> {
        let voting = voting(&self.survivors);
        let lost = members.voters.iter().chain(&members.learners).copied().map(PeerId);
        let lost = lost.filter(|member| !voting.contains(member)).map(MembershipChange::Remove);
        let promotion = (!members.voters.contains(&self.node.0))
            .then_some(MembershipChange::Promote(self.node));
        promotion.into_iter().chain(lost).collect()
    }
}

fn force(
    Generation(generation): Generation,
    seen: &Inspection,
    entries: Vec<LogEntry>,
) -> RecoveryCommand {
    let entries = entries.into_iter().map(RaftEntry::from).collect();
    RecoveryCommand {
        read_from: 0,
        accepts_misfits: false,
        generation,
        last_term: seen.last_term,
        last: seen.last,
        entries,
    }
}

fn is_unfinished(seen: &Inspection) -> bool {
    Generation::is_unfinished(Term(seen.term), || Term(seen.last_term))
}

fn end_of(seen: &Inspection) -> LogEnd {
    LogEnd { term: Term(seen.last_term), index: LogIndex(seen.last) }
}

fn members_of(seen: &Inspection) -> Membership {
    Membership::decode(&seen.members).unwrap_or_default()
}

fn voting(survivors: &[(PeerId, Inspection)]) -> Vec<PeerId> {
    survivors.iter().filter(|(_, it)| it.can_lead).map(|(node, _)| *node).collect()
}

/// Reads at least one entry from the first index on, and needs none after the second.
pub type ReadEntries<'r> = Box<dyn FnMut(LogIndex, LogIndex) -> Result<Vec<LogEntry>, Error> + 'r>;

/// The ties in the rows of a running replica, and its later entries.
pub struct RunningCopy<'r> {
    /// The keys of the partition.
    pub keys: Keys,
    /// The ties of the rows.
    pub ties: Ties,
    /// The entry of the rows.
    pub rows: LogIndex,
    /// The last entry.
    pub last: LogIndex,
    /// The partition has no majority, so the entries after the rows may be uncommitted.
    pub is_lost: bool,
    /// Reads these entries.
    pub read: ReadEntries<'r>,
}

impl RunningCopy<'_> {
    /// Adds the next rows.
    pub fn add_rows(&mut self, chunk: &SnapshotChunk) {
        self.ties.add_rows(chunk);
        self.rows = LogIndex(chunk.snapshot_index);
    }
}

/// Describes the effects of lost entries. The partitions that serve are read like a
/// [backup](super::backup), so their rows have all such effects, and their entries all other causes.
///
/// # Errors
/// An entry cannot be read.
pub fn lost_causes(cluster: Cluster, copies: &mut [RunningCopy<'_>]) -> Result<Vec<String>, Fault> {
    let cut = consistent_cut::find(&[cluster], copies, &mut |_, _, _| {})?;
    let lost = cut.ends.into_iter().zip(copies).filter(|(_, copy)| copy.is_lost);
    let blocked =
        lost.filter_map(|(end, _)| Some(format!("in {}, {}", end.partition, end.given_up?.reason)));
    Ok(cut.misfits.into_iter().chain(blocked).collect())
}

impl PartitionCopy for RunningCopy<'_> {
    fn keys(&self) -> Keys {
        self.keys.clone()
    }

    fn states(&self) -> Vec<LogIndex> {
        vec![self.rows]
    }

    fn ties(&mut self, _: LogIndex, _: &mut dyn FnMut(Progress)) -> Result<Ties, Fault> {
        Ok(self.ties.clone())
    }

    fn entries(&mut self, from: LogIndex) -> Result<Vec<LogEntry>, Fault> {
        if from > self.last {
            return Ok(Vec::new());
        }
        let fault = |what: &str| Fault::new(FaultKind::Io, "read", format!("entry {from}"), what);
        let mut entries =
            (self.read)(from, self.last).map_err(|error| fault(&error.to_string()))?;
        if entries.first().is_none_or(|entry| entry.index != from) {
            return Err(fault("the node does not have it; use another node"));
        }
        entries.retain(|entry| entry.index <= self.last);
        Ok(entries)
    }

    fn last_committed(&self) -> LogIndex {
        if self.is_lost { self.rows } else { self.last }
    }
}
