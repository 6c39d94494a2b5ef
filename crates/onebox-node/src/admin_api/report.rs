//! Collects the condition of all members over the existing peer connections.

use std::collections::BTreeSet;
use std::sync::Arc;

use onebox_admin::Partition;
use onebox_gateway::erased;
use onebox_replica::verdict::{PartitionFacts, Verdict};

use super::limits::REPORT_TIME_MAX;
use crate::partitions::Partitions;
use crate::partitions::node_report::{Replica, Report, name, wall_clock};
use crate::peers::Peers;

#[derive(Debug, Clone, Default)]
pub(super) struct Member {
    pub(super) number: u64,
    pub(super) id: String,
    pub(super) address: String,
    pub(super) host: String,
    /// The difference to this node's clock that the round trip cannot explain.
    pub(super) clock_ahead_micros: i64,
    /// `None` if the node did not respond.
    pub(super) report: Option<Report>,
}

#[derive(Debug, Clone)]
pub(super) struct Cluster {
    pub(super) members: Vec<Member>,
    pub(super) partitions: Vec<Partition>,
}

impl Cluster {
    pub(super) async fn collect(partitions: &Arc<Partitions>, peers: &Arc<Peers>) -> Cluster {
        let memberships: Vec<_> =
            partitions.all().map(|handle| handle.overview().members).collect();
        let nodes = partitions.nodes().into_iter();
        let nodes: BTreeSet<u64> = nodes.chain([peers.local_node()]).collect();
        let fetch = |node| erased::spawn(Member::fetch(partitions.clone(), peers.clone(), node));
        let mut members = Vec::new();
        for task in nodes.into_iter().map(fetch).collect::<Vec<_>>() {
            members.extend(task.await);
        }
        members.sort_by(|a, b| a.address.cmp(&b.address));
        let partitions = memberships.iter().enumerate().map(|(number, membership)| {
            let replicas = members.iter().filter_map(|member| member.replica(number));
            let newest = replicas.clone().max_by_key(|it| (it.term, it.leader.is_some()));
            Partition {
                leader: newest.and_then(|replica| replica.leader.clone()),
                term: newest.map_or(0, |replica| replica.term),
                committed: replicas.map(|replica| replica.committed).max().unwrap_or(0),
                voters: membership.voters.iter().copied().map(name).collect(),
                learners: membership.learners.iter().copied().map(name).collect(),
                is_changing: membership.is_joint(),
            }
        });
        Cluster { partitions: partitions.collect(), members }
    }

    pub(super) fn verdict(&self) -> Verdict {
        Verdict::of(&Vec::from_iter((0..self.partitions.len()).map(|number| self.facts(number))))
    }

    fn facts(&self, number: usize) -> PartitionFacts {
        let partition = &self.partitions[number];
        let reports = self.members.iter().filter_map(|it| Some((it.number, it.report.as_ref()?)));
        let promised = reports
            .clone()
            .filter_map(|(_, report)| report.placement.as_ref()?.replicas.get(number).copied());
        let copies =
            reports.filter_map(|(node, report)| Some((node, report.replicas.get(number)?.facts())));
        PartitionFacts {
            voters: partition.voters.iter().map(|id| number_of(id)).collect(),
            learners: partition.learners.iter().map(|id| number_of(id)).collect(),
            is_changing: partition.is_changing,
            voters_promised: promised.max().unwrap_or(0),
            copies: copies.collect(),
        }
    }

    pub(super) fn member(&self, id: &str) -> Option<&Member> {
        self.members.iter().find(|member| member.id == id)
    }

    /// Returns true if the planner, and not an operator, changes the members.
    pub(super) fn is_placed(&self) -> bool {
        self.members.iter().flat_map(|it| &it.report).any(|report| report.placement.is_some())
    }

    pub(super) fn is_voter(&self, member: &Member) -> bool {
        self.partitions.iter().all(|partition| partition.voters.contains(&member.id))
    }

    /// Returns the most committed entries that a replica of the member has not applied.
    pub(super) fn lag(&self, member: &Member) -> u64 {
        let pairs = self
            .partitions
            .iter()
            .enumerate()
            .filter_map(|(number, all)| Some((all, member.replica(number)?)));
        pairs.map(|(all, own)| all.committed.saturating_sub(own.applied)).max().unwrap_or(0)
    }

    /// Returns the difference between the member's clock and the median, in microseconds.
    pub(super) fn clock_skew(&self, member: &Member) -> i64 {
        let responding = self.members.iter().filter(|member| member.report.is_some());
        let mut clocks: Vec<i64> = responding.map(|member| member.clock_ahead_micros).collect();
        clocks.sort_unstable();
        member.clock_ahead_micros.saturating_sub(*clocks.get(clocks.len() / 2).unwrap_or(&0))
    }
}

impl Member {
    async fn fetch(partitions: Arc<Partitions>, peers: Arc<Peers>, number: u64) -> Member {
        let sent = wall_clock();
        let report = Report::fetch(&partitions, &peers, number, REPORT_TIME_MAX).await;
        let clock = report.as_ref().map_or(sent, |report| report.clock_micros);
        let clock_ahead_micros = clock.wrapping_sub(clock.max(sent).min(wall_clock())) as i64;
        let known = peers.node_addresses().into_iter().find(|known| known.node == number);
        let (address, host) = known.map(|known| (known.address, known.host)).unwrap_or_default();
        Member { number, id: name(number), address, host, clock_ahead_micros, report }
    }

    /// Returns the replicas that serve their partitions.
    pub(super) fn replicas(&self) -> impl Iterator<Item = &Replica> {
        self.report.iter().flat_map(|report| &report.replicas).filter(|it| !it.is_remote)
    }

    pub(super) fn replica(&self, partition: usize) -> Option<&Replica> {
        self.report.as_ref()?.replicas.get(partition).filter(|it| !it.is_remote)
    }
}

fn number_of(id: &str) -> u64 {
    u64::from_str_radix(id, 16).expect("this node has formatted the id")
}

#[cfg(test)]
impl Cluster {
    /// Returns the healthy voters a, b and c. The leader is a.
    pub(super) fn example() -> Cluster {
        let voters = ["a", "b", "c"].map(str::to_owned).to_vec();
        let replicas = vec![Replica { is_ready: true, applied: 5_000, ..Replica::default() }];
        let report = Some(Report { connected: voters.clone(), replicas, ..Report::default() });
        let member = |id: &String| Member {
            number: number_of(id),
            id: id.clone(),
            address: id.clone(),
            report: report.clone(),
            ..Member::default()
        };
        let (members, leader) = (voters.iter().map(member).collect(), Some("a".to_owned()));
        Cluster {
            members,
            partitions: vec![Partition {
                leader,
                term: 1,
                committed: 5_000,
                voters,
                learners: Vec::new(),
                is_changing: false,
            }],
        }
    }

    pub(super) fn replica_mut(&mut self, member: usize) -> &mut Replica {
        &mut self.members[member].report.as_mut().expect("the node responds").replicas[0]
    }
}
