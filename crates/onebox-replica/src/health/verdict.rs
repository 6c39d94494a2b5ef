//! Defines a healthy cluster: all promised copies exist, the archive can restore them, and the disks
//! have space for writes.
//!
//! The verbs, the console, the probe and the metrics collect facts, and [`Verdict::of`] judges
//! them. Readiness must not depend on the verdict, or a failing store would stop all traffic.

use std::collections::BTreeMap;
use std::fmt;

use onebox_service::Time;

/// The members of a partition, and their reports.
#[derive(Debug, Clone, Default)]
pub struct PartitionFacts {
    /// Empty if the members are unknown.
    pub voters: Vec<u64>,
    /// The members without a vote.
    pub learners: Vec<u64>,
    /// Whether a membership change is in progress.
    pub is_changing: bool,
    /// The number of voters by the setting `replicas`. With 0, each member is a promised copy.
    pub voters_promised: usize,
    /// The report of each node that responds.
    pub copies: BTreeMap<u64, CopyFacts>,
}

/// The report of a node about its replica. The default has no defect, because a node of an older
/// release omits some facts.
#[derive(Debug, Clone, Default)]
pub struct CopyFacts {
    /// `None` if the node is ready for requests to the partition.
    pub unready_reason: Option<String>,
    /// Whether other nodes serve the partition for this one.
    pub is_remote: bool,
    /// The number of older entries that the replica lacks.
    pub events_missing: u64,
    /// Whether a scrub or a read has found a corrupt entry.
    pub has_damaged_entries: bool,
    /// Whether the node has the setting `archive`, if that is known.
    pub has_archive: Option<bool>,
    /// Failed attempts to use the archive since the last success.
    pub archive_failures: u32,
    /// Whether the replica leads, and its uploads do not keep up.
    pub is_archive_behind: bool,
    /// The archive is known to restore all writes up to this time.
    pub restorable_until: Option<Time>,
    /// Whether the cluster is a copy, which uploads nothing.
    pub is_copy: bool,
    /// Whether a certificate of the node has expired.
    pub has_expired_certificate: bool,
    /// Whether the replica leads, and refuses writes for lack of disk space.
    pub refuses_writes: bool,
}

/// The health of a cluster.
#[derive(Debug, Clone)]
pub struct Verdict {
    /// Each defect with the number of its partition. A healthy cluster has none.
    pub defects: Vec<(usize, Defect)>,
    /// Whether any node has the setting `archive`.
    pub has_archive: bool,
    /// The last moment up to which the archive is known to restore all partitions.
    pub restorable_until: Option<Time>,
}

/// A reason why a partition is not healthy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Defect {
    /// The node that collects the facts has not received the members.
    MembersUnknown,
    /// A membership change is in progress.
    MembersChanging,
    /// The leader or a majority of the voters lacks disk space.
    WritesRefused,
    /// So many voters are missing from the number in the setting `replicas`.
    VotersMissing(usize),
    /// The replica of this node is not a complete copy.
    Replica(u64, ReplicaDefect),
    /// This node does not keep the archive current, or could not as a leader.
    Archive(u64, ArchiveDefect),
}

/// A reason why a replica is not a complete copy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReplicaDefect {
    /// The node does not respond.
    Unreachable,
    /// The node is a member, but still forwards the requests.
    Remote,
    /// The replica is not ready, for this reason.
    NotReady(String),
    /// The replica has a corrupt entry.
    Damaged,
    /// The replica lacks older entries.
    EventsMissing,
    /// The node keeps its connections, but can open no new ones.
    CertificateExpired,
}

/// A reason why the archive cannot restore the recent writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ArchiveDefect {
    /// Only other nodes have the setting `archive`.
    NotSet,
    /// The last attempt to use the store has failed.
    Failing,
    /// The uploads hang, or have not caught up.
    Behind,
    /// The cluster is a copy.
    Withheld,
}

impl Verdict {
    /// Judges all partitions of a cluster, in the order of their numbers.
    #[must_use]
    pub fn of(partitions: &[PartitionFacts]) -> Verdict {
        let mut copies = partitions.iter().flat_map(|it| it.copies.values());
        let has_archive = copies.any(|copy| copy.has_archive == Some(true));
        let defects = partitions.iter().enumerate().flat_map(|(number, partition)| {
            partition.defects(has_archive).into_iter().map(move |defect| (number, defect))
        });
        // `None` sorts first, so one partition without a moment leaves the cluster without one.
        let restorable_until =
            partitions.iter().map(PartitionFacts::restorable_until).min().flatten();
        Verdict { defects: defects.collect(), has_archive, restorable_until }
    }

    /// Returns the defects of one partition.
    #[must_use]
    pub fn defects_of(&self, partition: usize) -> Vec<&Defect> {
        let own = self.defects.iter().filter(|(number, _)| *number == partition);
        own.map(|(_, defect)| defect).collect()
    }

    /// Describes each defect, with its partition.
    #[must_use]
    pub fn reasons(&self) -> Vec<String> {
        self.defects.iter().map(|(number, it)| format!("in partition {number}, {it}")).collect()
    }
}

impl PartitionFacts {
    /// Returns the report of a member whose replica is ready.
    ///
    /// # Errors
    /// The reason why the member does not count towards a majority.
    pub fn check_ready(&self, node: u64) -> Result<&CopyFacts, ReplicaDefect> {
        let copy = self.copies.get(&node).ok_or(ReplicaDefect::Unreachable)?;
        if copy.is_remote {
            return Err(ReplicaDefect::Remote);
        }
        match &copy.unready_reason {
            Some(reason) => Err(ReplicaDefect::NotReady(reason.clone())),
            None => Ok(copy),
        }
    }

    fn defects(&self, has_archive: bool) -> Vec<Defect> {
        if self.voters.is_empty() {
            return vec![Defect::MembersUnknown];
        }
        let mut defects = Vec::new();
        if self.copies.values().any(|copy| copy.refuses_writes) {
            defects.push(Defect::WritesRefused);
        }
        // With the setting `replicas`, a learner is a further copy on its way.
        let learners = self.learners.iter().filter(|_| self.voters_promised == 0);
        for &node in self.voters.iter().chain(learners) {
            match self.check_ready(node) {
                Ok(copy) => {
                    defects.extend(copy.replica_defect().map(|it| Defect::Replica(node, it)));
                    let of_archive = copy.archive_defect(has_archive);
                    defects.extend(of_archive.map(|it| Defect::Archive(node, it)));
                }
                Err(defect) => defects.push(Defect::Replica(node, defect)),
            }
        }
        if let missing @ 1.. = self.voters_promised.saturating_sub(self.voters.len()) {
            defects.push(Defect::VotersMissing(missing));
        }
        if self.is_changing {
            defects.push(Defect::MembersChanging);
        }
        defects
    }

    fn restorable_until(&self) -> Option<Time> {
        self.copies.values().filter_map(|copy| copy.restorable_until).max()
    }
}

impl CopyFacts {
    fn replica_defect(&self) -> Option<ReplicaDefect> {
        if self.has_damaged_entries {
            Some(ReplicaDefect::Damaged)
        } else if self.has_expired_certificate {
            Some(ReplicaDefect::CertificateExpired)
        } else {
            (self.events_missing > 0).then_some(ReplicaDefect::EventsMissing)
        }
    }

    fn archive_defect(&self, is_expected: bool) -> Option<ArchiveDefect> {
        if is_expected && self.has_archive == Some(false) {
            Some(ArchiveDefect::NotSet)
        } else if self.archive_failures > 0 {
            Some(ArchiveDefect::Failing)
        } else if self.is_archive_behind && self.is_copy {
            Some(ArchiveDefect::Withheld)
        } else {
            self.is_archive_behind.then_some(ArchiveDefect::Behind)
        }
    }
}

impl fmt::Display for Defect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Defect::MembersUnknown => f.write_str("the members are unknown"),
            Defect::MembersChanging => f.write_str("the members are changing"),
            Defect::WritesRefused => f.write_str(
                "writes are refused for lack of disk space; see docs/operate/growth.md#free-disk-space",
            ),
            Defect::VotersMissing(count) => {
                write!(f, "replicas are missing ({count}); see `cluster plan`")
            }
            Defect::Replica(node, defect) => write!(f, "node {node:x} {defect}"),
            Defect::Archive(node, defect) => write!(f, "node {node:x} {defect}"),
        }
    }
}

impl fmt::Display for ReplicaDefect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ReplicaDefect::Unreachable => f.write_str("is unreachable"),
            ReplicaDefect::Remote => f.write_str("has no ready replica yet"),
            ReplicaDefect::NotReady(reason) => write!(f, "is not ready: {reason}"),
            ReplicaDefect::Damaged => f.write_str("has damaged entries; its log names the file"),
            ReplicaDefect::EventsMissing => f.write_str("is fetching older events"),
            ReplicaDefect::CertificateExpired => {
                f.write_str("has an expired certificate; renew it")
            }
        }
    }
}

impl fmt::Display for ArchiveDefect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ArchiveDefect::NotSet => "lacks the setting archive; set it",
            ArchiveDefect::Failing => "cannot use the archive; its log has the reason",
            ArchiveDefect::Behind => "is behind with its uploads to the archive",
            ArchiveDefect::Withheld => "belongs to a copy, which uploads nothing until `resume`",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn healthy(restorable_until: Option<Time>) -> PartitionFacts {
        let copy = CopyFacts { has_archive: Some(true), restorable_until, ..CopyFacts::default() };
        let copies = BTreeMap::from([(1, copy.clone()), (2, copy)]);
        PartitionFacts { voters: vec![1, 2], copies, ..PartitionFacts::default() }
    }

    fn second(partition: &mut PartitionFacts) -> &mut CopyFacts {
        partition.copies.get_mut(&2).expect("the node responds")
    }

    #[track_caller]
    fn check(change: fn(&mut PartitionFacts), expected: Option<Defect>) {
        let mut changed = healthy(None);
        change(&mut changed);
        let verdict = Verdict::of(&[healthy(None), changed]);
        assert_eq!(verdict.defects, Vec::from_iter(expected.map(|defect| (1, defect))));
    }

    #[test]
    fn a_healthy_partition_has_all_promised_copies_and_a_current_archive() {
        let replica = |node, defect| Some(Defect::Replica(node, defect));
        let archive = |defect| Some(Defect::Archive(2, defect));
        check(|_| {}, None);
        check(|it| *second(it) = CopyFacts::default(), None);
        check(|it| it.voters.clear(), Some(Defect::MembersUnknown));
        check(|it| second(it).refuses_writes = true, Some(Defect::WritesRefused));
        check(|it| it.voters_promised = 3, Some(Defect::VotersMissing(1)));
        check(|it| it.learners.push(3), replica(3, ReplicaDefect::Unreachable));
        check(|it| (it.learners, it.voters_promised) = (vec![3], 2), None);
        check(|it| second(it).has_damaged_entries = true, replica(2, ReplicaDefect::Damaged));
        check(|it| second(it).events_missing = 1, replica(2, ReplicaDefect::EventsMissing));
        check(|it| second(it).has_archive = Some(false), archive(ArchiveDefect::NotSet));
        check(|it| second(it).archive_failures = 1, archive(ArchiveDefect::Failing));
        check(|it| second(it).is_archive_behind = true, archive(ArchiveDefect::Behind));
        check(
            |it| (second(it).is_archive_behind, second(it).is_copy) = (true, true),
            archive(ArchiveDefect::Withheld),
        );
        let expired = replica(2, ReplicaDefect::CertificateExpired);
        check(|it| second(it).has_expired_certificate = true, expired);
    }

    #[test]
    fn the_earliest_partition_limits_the_restorable_moment() {
        let moment =
            |other| Verdict::of(&[healthy(Some(Time(7))), healthy(other)]).restorable_until;
        assert_eq!(moment(Some(Time(9))), Some(Time(7)));
        assert_eq!(moment(None), None);
    }
}
