//! Queries the members of all partitions, and decides whether a deployment may continue.
//!
//! Each member reports on itself, because the other nodes cannot see that it is behind.

use std::collections::BTreeSet;
use std::fmt::Display;

use onebox_node::admin::verdict::{Defect, PartitionFacts, Verdict};
use onebox_node::admin::{ClusterStatus, Operator};

/// The members of one partition.
pub(super) struct PartitionHealth {
    partition: u32,
    /// The status from the node that the user has named. That node need not be a member.
    pub(super) status: ClusterStatus,
    facts: PartitionFacts,
}

/// Returns all partitions, in order. Fails only if the operator's node does not respond.
pub(super) fn query(operator: &Operator<'_>) -> Result<Vec<PartitionHealth>, String> {
    // A lost node costs one timeout, and not one for each partition.
    let mut unreachable = BTreeSet::new();
    let mut partitions = Vec::new();
    for (partition, status) in (0..).zip(operator.statuses()?) {
        let mut responses = Vec::new();
        for known in status.known.iter().filter(|known| status.is_member(known.node)) {
            if !unreachable.contains(&known.node)
                && let Some(own) = operator.status_of(known.node, partition, &status)
            {
                responses.push(own);
            } else {
                unreachable.insert(known.node);
            }
        }
        partitions.push(PartitionHealth { partition, facts: status.facts(&responses), status });
    }
    Ok(partitions)
}

/// Checks that all promised copies exist, that the archive can restore them, and that writes have space.
pub(super) fn check_healthy(partitions: &[PartitionHealth]) -> Result<(), String> {
    check(partitions, |_| true)
}

/// Checks that the members do not change, and that all but some have complete replicas. A removal
/// needs no more than that.
pub(super) fn check_replicas_except(
    partitions: &[PartitionHealth],
    ignored: &[u64],
) -> Result<(), String> {
    check(partitions, |defect| match defect {
        Defect::MembersUnknown | Defect::MembersChanging => true,
        Defect::Replica(node, _) => !ignored.contains(node),
        Defect::WritesRefused | Defect::VotersMissing(_) | Defect::Archive(..) => false,
    })
}

fn check(partitions: &[PartitionHealth], counts: impl Fn(&Defect) -> bool) -> Result<(), String> {
    let verdict = Verdict::of(&Vec::from_iter(partitions.iter().map(|it| it.facts.clone())));
    match verdict.defects.iter().find(|(_, defect)| counts(defect)) {
        Some((number, defect)) => Err(partitions[*number].describe(defect)),
        None => Ok(()),
    }
}

impl PartitionHealth {
    /// Checks that the partition does not need the named node for its majority. Waiting cannot help
    /// a partition with fewer than three voters, or one that has lost its majority already.
    pub(super) fn check_may_stop(&self) -> Result<(), String> {
        let ClusterStatus { node, voters, .. } = &self.status;
        let majority = voters.len() / 2 + 1;
        let running = voters.iter().filter(|voter| self.facts.copies.contains_key(voter)).count();
        if !voters.contains(node) || voters.len() < 3 || running < majority {
            return Ok(());
        }
        let others = voters.iter().filter(|voter| *voter != node);
        let problems = Vec::from_iter(others.filter_map(|&other| {
            self.facts.check_ready(other).err().map(|defect| self.problem(other, defect))
        }));
        let ready_others = voters.len() - 1 - problems.len();
        if ready_others >= majority { Ok(()) } else { Err(problems.join("; ")) }
    }

    fn describe(&self, defect: &Defect) -> String {
        match defect {
            Defect::MembersUnknown => {
                self.problem(self.status.node, format!("is not ready: {}", self.status.health))
            }
            Defect::Replica(node, defect) => self.problem(*node, defect),
            Defect::Archive(node, defect) => self.problem(*node, defect),
            Defect::MembersChanging | Defect::WritesRefused | Defect::VotersMissing(_) => {
                format!("in partition {}, {defect}", self.partition)
            }
        }
    }

    fn problem(&self, node: u64, problem: impl Display) -> String {
        let known = self.status.known_node(node);
        let address = known.map_or("an unknown address", |known| &known.address);
        format!("in partition {}, node {node:x} at {address} {problem}", self.partition)
    }
}
