//! Selects the nodes of each partition, and the next change of members that leads there.
//!
//! The rules, by priority: no two replicas on one host, as few as possible in one zone, an equal
//! number on each node, and no needless move. Each move improves one of these, so the moves end.

use std::collections::BTreeMap;

use onebox_service::mutant::mutant;

use crate::protocol::membership::{Membership, MembershipChange, PeerId};

/// The nodes and the partitions of a cluster at one time.
#[derive(Debug, Clone, Default)]
pub struct Layout {
    /// By id. Each member of a partition must be one of them.
    pub nodes: BTreeMap<u64, Node>,
    /// By number.
    pub partitions: Vec<Partition>,
}

/// A node that can hold replicas.
#[derive(Debug, Clone)]
pub struct Node {
    /// An empty host equals no other.
    pub host: String,
    /// The nodes without a zone form one zone.
    pub zone: String,
    /// Decides whether the node gets and keeps replicas.
    pub condition: Condition,
}

/// The conditions of a node, in the order in which nodes lose a surplus replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Condition {
    /// The node has not responded for so long that other nodes get its replicas.
    Lost,
    /// An operator removes the node.
    Leaving,
    /// The node does not respond, and keeps its replicas.
    Down,
    /// The node keeps its replicas, but gets no further one: because of its disk, its build, or a
    /// failed copy.
    Unfit,
    /// The node accepts replicas.
    Up,
}

/// The replicas of a partition.
#[derive(Debug, Clone)]
pub struct Partition {
    /// Empty if they are unknown.
    pub members: Membership,
    /// The members cannot change without one.
    pub leader: Option<u64>,
    /// The number of voters that the partition should have.
    pub replicas: usize,
    /// The nodes whose replicas have caught up, each with the number of old entries that it lacks.
    pub ready: BTreeMap<u64, u64>,
    /// A number that changes while the first learner catches up, if that learner has reported one.
    pub progress: Option<u64>,
}

/// A replica that changes its node, appears or disappears.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Move {
    /// The number of the partition.
    pub partition: usize,
    /// `None` for an additional replica.
    pub from: Option<u64>,
    /// `None` for a surplus replica.
    pub to: Option<u64>,
}

/// The number of voting replicas of each node.
type Loads = BTreeMap<u64, usize>;

impl Layout {
    /// Returns the next change and its partition. Returns `None` also while a new replica catches up.
    #[must_use]
    pub fn next_change(&self) -> Option<(usize, MembershipChange)> {
        let mut loads = Loads::from_iter(self.nodes.keys().map(|node| (*node, 0)));
        for voter in self.partitions.iter().flat_map(|it| &it.members.voters) {
            *loads.entry(*voter).or_default() += 1;
        }
        // The last partitions move first, because added ones are still empty.
        let mut led = Vec::from_iter(self.partitions.iter().enumerate().rev());
        led.retain(|(_, it)| it.leader.is_some());
        // A move that has begun ends first. Then follows the partition with the fewest good voters.
        led.sort_by_key(|(_, it)| {
            let staying = self.staying_voters(it);
            let has_surplus = it.members.voters.len() > it.replicas;
            (!it.is_copying(), !has_surplus, staying >= it.replicas, staying)
        });
        let is_calm = self.is_calm();
        let change_in =
            |it: &Partition| self.change_of(it, &self.select(it, &loads, is_calm), &loads);
        let awaits_repair = |it: &Partition| {
            it.members.voters.len() < it.replicas
                && matches!(change_in(it), Some(MembershipChange::AddLearner(_)))
        };
        for &(number, partition) in &led {
            let change = change_in(partition);
            // A copy can take hours. It begins again after the repair.
            if change.is_none()
                && let Some(learner) = self.learner_for_balance(partition)
                && led.iter().any(|&(_, other)| awaits_repair(other))
            {
                return Some((number, MembershipChange::Remove(learner)));
            }
            if change.is_some() || partition.is_copying() {
                return Some(number).zip(change);
            }
        }
        None
    }

    /// Returns the moves that follow if no node changes its condition, and their result.
    #[must_use]
    pub fn forecast(&self) -> (Vec<Move>, Layout) {
        let (mut moves, mut layout) = (Vec::<Move>::new(), self.clone());
        for partition in &mut layout.partitions {
            partition.members.voters_outgoing.clear();
            let responding = self.nodes.iter().filter(|(_, node)| node.responds());
            partition.ready = responding.map(|(id, _)| (*id, 0)).collect();
        }
        while let Some((partition, change)) = layout.next_change() {
            let Membership { voters, learners, .. } = &mut layout.partitions[partition].members;
            let node = change.peer().0;
            learners.retain(|learner| *learner != node);
            match change {
                MembershipChange::AddLearner(_) => learners.push(node),
                MembershipChange::Promote(_) => {
                    voters.push(node);
                    moves.push(Move { partition, from: None, to: Some(node) });
                }
                MembershipChange::Remove(_) => {
                    voters.retain(|voter| *voter != node);
                    match moves.last_mut() {
                        Some(last) if last.partition == partition && last.from.is_none() => {
                            last.from = Some(node)
                        }
                        Some(_) | None => {
                            moves.push(Move { partition, from: Some(node), to: None })
                        }
                    }
                }
            }
        }
        (moves, layout)
    }

    /// Returns the number of voters that are neither lost nor leaving.
    #[must_use]
    pub fn staying_voters(&self, partition: &Partition) -> usize {
        partition.members.voters.iter().filter(|voter| self.nodes[*voter].stays()).count()
    }

    /// Returns the learner of a partition that has enough voters without it.
    fn learner_for_balance(&self, partition: &Partition) -> Option<PeerId> {
        let learner = *partition.members.learners.first()?;
        let has_enough = self.staying_voters(partition) >= partition.replicas;
        (has_enough && !partition.members.is_joint()).then_some(PeerId(learner))
    }

    /// Returns false during a failure. Replicas then move only to restore their number.
    fn is_calm(&self) -> bool {
        self.partitions.iter().all(|partition| {
            let mut voters = partition.members.voters.iter();
            partition.leader.is_some() && voters.all(|voter| self.nodes[voter].responds())
        })
    }

    /// Returns the nodes that should hold a partition. They are too few if the hosts are.
    fn select(&self, partition: &Partition, loads: &Loads, is_calm: bool) -> Vec<u64> {
        let Membership { voters, learners, .. } = &partition.members;
        let mut candidates = Vec::from_iter(&self.nodes);
        candidates.retain(|(id, node)| {
            let mut others = voters.iter().map(|voter| &self.nodes[voter]);
            let is_taken = others.any(|it| it.condition != Condition::Lost && it.shares_host(node));
            if voters.contains(id) {
                node.stays()
            } else {
                node.condition == Condition::Up && !is_taken
            }
        });
        let mut selected = Vec::new();
        while selected.len() < partition.replicas {
            let best = candidates.iter().min_by_key(|(id, node)| {
                let is_voter = voters.contains(id);
                let distance = (!is_voter, !learners.contains(id), !node.responds());
                let other_replicas = loads[*id] - usize::from(is_voter);
                let in_zone = self.count_in_zone(&selected, node);
                ((!is_calm).then_some(distance), in_zone, other_replicas, distance)
            });
            let Some(&(id, node)) = best else { break };
            selected.push(*id);
            candidates.retain(|(other, it)| *other != id && !it.shares_host(node));
        }
        selected
    }

    fn count_in_zone(&self, nodes: &[u64], of: &Node) -> usize {
        nodes.iter().filter(|node| self.nodes[*node].zone == of.zone).count()
    }

    fn change_of(
        &self,
        partition: &Partition,
        selected: &[u64],
        loads: &Loads,
    ) -> Option<MembershipChange> {
        let Membership { voters, learners, .. } = &partition.members;
        if partition.members.is_joint() {
            return None;
        }
        let surplus = voters.iter().filter(|voter| !selected.contains(voter)).max_by_key(|voter| {
            let node = &self.nodes[*voter];
            (std::cmp::Reverse(node.condition), self.count_in_zone(voters, node), loads[*voter])
        });
        if let Some(&learner) = learners.first() {
            if mutant("replica removed too early")
                && let Some(surplus) = surplus
            {
                return Some(MembershipChange::Remove(PeerId(*surplus)));
            }
            if !selected.contains(&learner) {
                return Some(MembershipChange::Remove(PeerId(learner)));
            }
            return partition
                .is_complete(learner)
                .then_some(MembershipChange::Promote(PeerId(learner)));
        }
        if voters.len() > partition.replicas {
            let surplus = surplus.filter(|voter| self.can_spare(partition, **voter));
            return surplus.map(|voter| MembershipChange::Remove(PeerId(*voter)));
        }
        let new = selected.iter().find(|node| !voters.contains(node));
        new.map(|node| MembershipChange::AddLearner(PeerId(*node)))
    }

    /// Returns true if the other voters have all that a voter has.
    fn can_spare(&self, partition: &Partition, voter: u64) -> bool {
        let others = partition.members.voters.iter().filter(|other| **other != voter);
        let complete = others.clone().filter(|other| partition.is_complete(**other)).count();
        // A voter without a report may have the only copy of old events.
        let keeps_events = partition.ready.contains_key(&voter)
            || others.clone().any(|other| partition.ready.get(other) == Some(&0));
        let is_lost = self.nodes[&voter].condition == Condition::Lost;
        keeps_events && (is_lost || complete >= partition.replicas)
    }
}

impl Node {
    fn stays(&self) -> bool {
        !matches!(self.condition, Condition::Lost | Condition::Leaving)
    }

    pub(super) fn responds(&self) -> bool {
        !matches!(self.condition, Condition::Lost | Condition::Down)
    }

    fn shares_host(&self, other: &Node) -> bool {
        !self.host.is_empty() && self.host == other.host && !mutant("two replicas on one host")
    }
}

impl Partition {
    /// Returns true while a new replica catches up, or the members change.
    #[must_use]
    pub fn is_copying(&self) -> bool {
        !self.members.learners.is_empty() || self.members.is_joint()
    }

    /// Returns true if a replica has caught up, and no voter has more old entries.
    fn is_complete(&self, node: u64) -> bool {
        let fewest = self.members.voters.iter().filter_map(|voter| self.ready.get(voter)).min();
        self.ready.get(&node).is_some_and(|missing| missing <= fewest.unwrap_or(&0))
    }
}

#[cfg(test)]
mod tests;
