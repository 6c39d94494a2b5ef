//! Collects the condition of all members over the existing peer connections. A report needs neither
//! the disk nor the replica, so a node with a hanging disk still sends it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use onebox_service::attempt::Reply;
use serde::{Deserialize, Serialize};

use super::limits::REPORT_TIME_MAX;
use crate::machine::clocks::{Clocks, micros};
use crate::partition::handle::{PartitionHandle, PartitionStatus};
use crate::partition::partitions::Partitions;
use crate::peers::wire::RequestBody;
use crate::peers::{Peers, lock};

/// The condition of a node, as the node itself reports it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Report {
    pub(super) onebox_version: String,
    /// The first and the last supported version of `apply`.
    pub(super) versions: (u32, u32),
    pub(super) uptime_micros: u64,
    pub(super) clock_micros: u64,
    /// The nodes to which this node has a connection, and this node.
    pub(super) connected: Vec<String>,
    /// One for each partition.
    pub(super) replicas: Vec<Replica>,
    /// The state of the compilation of each stored module.
    pub(super) modules: BTreeMap<String, String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Replica {
    pub(super) is_ready: bool,
    pub(super) health: String,
    pub(super) leader: Option<String>,
    pub(super) term: u64,
    pub(super) applied: u64,
    pub(super) committed: u64,
    pub(super) queued: usize,
    /// The received rows of a snapshot, and their total.
    pub(super) snapshot: Option<(u64, u64)>,
    pub(super) events_missing: u64,
    pub(super) sync_micros: u64,
    pub(super) stall_micros: u64,
    pub(super) is_disk_full: bool,
    pub(super) archive_failures: u32,
    pub(super) is_paused: bool,
}

#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Member {
    #[serde(skip)]
    pub(super) number: u64,
    pub(super) id: String,
    pub(super) address: String,
    pub(super) host: String,
    /// The difference to this node's clock that the round trip cannot explain.
    pub(super) clock_ahead_micros: i64,
    /// `None` if the node did not respond.
    pub(super) report: Option<Report>,
}

#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct Partition {
    pub(super) leader: Option<String>,
    pub(super) term: u64,
    pub(super) committed: u64,
    pub(super) voters: Vec<String>,
}

#[derive(Debug, Clone)]
pub(super) struct Cluster {
    pub(super) members: Vec<Member>,
    pub(super) partitions: Vec<Partition>,
}

/// Formats the id of a node like the command line.
pub(super) fn name(node: u64) -> String {
    format!("{node:x}")
}

impl Cluster {
    pub(super) async fn collect(partitions: &Arc<Partitions>, peers: &Arc<Peers>) -> Cluster {
        let memberships: Vec<_> = partitions
            .all()
            .map(|handle| handle.status().map(|status| status.members).unwrap_or_default())
            .collect();
        let nodes = memberships.iter().flat_map(|members| members.peers()).map(|peer| peer.0);
        let nodes: BTreeSet<u64> = nodes.chain([peers.local_node()]).collect();
        let fetch = |node| tokio::spawn(Member::fetch(partitions.clone(), peers.clone(), node));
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
            }
        });
        Cluster { partitions: partitions.collect(), members }
    }

    pub(super) fn member(&self, id: &str) -> Option<&Member> {
        self.members.iter().find(|member| member.id == id)
    }

    pub(super) fn is_voter(&self, member: &Member) -> bool {
        self.partitions.iter().all(|partition| partition.voters.contains(&member.id))
    }

    /// Returns the most committed entries that a replica of the member has not applied.
    pub(super) fn lag(&self, member: &Member) -> u64 {
        let pairs = self.partitions.iter().zip(member.replicas());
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
        let report: Option<Report> = if number == peers.local_node() {
            Some(Report::of(&partitions, &peers))
        } else {
            let reply = partitions.first().request(number, RequestBody::Report(()));
            match tokio::time::timeout(REPORT_TIME_MAX, reply).await {
                Ok(Reply::Done { response, .. }) => serde_json::from_slice(&response).ok(),
                Ok(_) | Err(_) => None,
            }
        };
        let clock = report.as_ref().map_or(sent, |report| report.clock_micros);
        let clock_ahead_micros = clock.wrapping_sub(clock.max(sent).min(wall_clock())) as i64;
        let known = peers.node_addresses().into_iter().find(|known| known.node == number);
        let (address, host) = known.map(|known| (known.address, known.host)).unwrap_or_default();
        Member { number, id: name(number), address, host, clock_ahead_micros, report }
    }

    pub(super) fn replicas(&self) -> &[Replica] {
        self.report.as_ref().map_or(&[], |report| &report.replicas)
    }

    fn replica(&self, partition: usize) -> Option<&Replica> {
        self.replicas().get(partition)
    }
}

impl Report {
    pub(crate) fn of(partitions: &Partitions, peers: &Peers) -> Report {
        let connected = peers.known().into_iter().filter(|peer| peer.is_connected);
        Report {
            onebox_version: env!("CARGO_PKG_VERSION").to_owned(),
            versions: partitions.service().versions().into_inner(),
            uptime_micros: partitions.first().uptime(),
            clock_micros: wall_clock(),
            connected: connected.map(|peer| name(peer.node)).collect(),
            replicas: partitions.all().map(|handle| Replica::of(handle)).collect(),
            modules: lock(&partitions.module_states).clone(),
        }
    }

    pub(crate) fn reply(&self) -> Reply {
        let response = serde_json::to_vec(self).expect("strings and numbers are valid JSON");
        Reply::Done { response, repeated: false }
    }
}

impl Replica {
    fn of(handle: &PartitionHandle) -> Replica {
        let health = handle.health();
        let Some(PartitionStatus { replica, is_paused, .. }) = handle.status() else {
            return Replica { health: health.reason, ..Replica::default() };
        };
        let leader = replica.leader.filter(|_| replica.is_leader || replica.has_active_leader);
        Replica {
            is_ready: health.ready,
            health: health.reason,
            leader: leader.map(|leader| name(leader.0)),
            term: replica.term.0,
            applied: replica.applied.max(handle.published()).0,
            committed: replica.committed.0,
            queued: replica.queued,
            snapshot: replica.snapshot_progress,
            events_missing: replica.events_missing,
            sync_micros: handle.recent_syncs.micros(),
            stall_micros: replica.sync_stall.unwrap_or(0),
            is_disk_full: replica.disk_low,
            archive_failures: replica.archive.unwrap_or_default().failures,
            is_paused,
        }
    }
}

fn wall_clock() -> u64 {
    Clocks::start().read().wall.0
}

/// The moving average of the log's sync times, and the start of the last sync.
#[derive(Default)]
pub(crate) struct RecentSyncs(Mutex<(u64, Option<Instant>)>);

impl RecentSyncs {
    /// An idle node must not report a slow disk forever.
    const AGE_MAX: Duration = Duration::from_secs(30);

    pub(crate) fn add(&self, started: Instant) {
        let mut recent = lock(&self.0);
        *recent = ((7 * recent.0 + micros(started.elapsed())) / 8, Some(started));
    }

    fn micros(&self) -> u64 {
        let (average, last) = *lock(&self.0);
        if last.is_some_and(|last| last.elapsed() < Self::AGE_MAX) { average } else { 0 }
    }
}

#[cfg(test)]
impl Cluster {
    /// Returns the healthy voters a, b and c. The leader is a.
    pub(super) fn example() -> Cluster {
        let voters = ["a", "b", "c"].map(str::to_owned).to_vec();
        let replicas = vec![Replica { is_ready: true, applied: 5_000, ..Replica::default() }];
        let report = Some(Report { connected: voters.clone(), replicas, ..Report::default() });
        let member = |id: &String| Member {
            id: id.clone(),
            address: id.clone(),
            report: report.clone(),
            ..Member::default()
        };
        let (members, leader) = (voters.iter().map(member).collect(), Some("a".to_owned()));
        Cluster {
            members,
            partitions: vec![Partition { leader, term: 1, committed: 5_000, voters }],
        }
    }

    pub(super) fn replica_mut(&mut self, member: usize) -> &mut Replica {
        &mut self.members[member].report.as_mut().expect("the node responds").replicas[0]
    }
}
