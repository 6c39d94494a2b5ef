//! The report of a node about its own condition. It needs neither the disk nor the replicas, so a
//! node with a hanging disk still sends it.

use std::collections::BTreeMap;
use std::time::Duration;

use onebox_replica::verdict::{CopyFacts, PartitionFacts, Verdict};
use onebox_service::Time;
use onebox_service::attempt::Reply;
use serde::{Deserialize, Serialize};

use crate::directory::space::Volume;
use crate::machine::clocks::Clocks;
use crate::machine::mutex::lock;
use crate::partition::handle::{PartitionHandle, PartitionStatus};
use crate::partition::keyring_defect::KeyringDefect;
use crate::partition::recent_load::LoadReport;
use crate::partition::running_fill::RunningFill;
use crate::partitions::Partitions;
use crate::partitions::placement::Offer;
use crate::peers::Peers;
use crate::peers::round_trips::RoundTrip;
use crate::peers::wire::RequestBody;

/// The condition of a node, as the node itself reports it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Report {
    pub(crate) onebox_version: String,
    /// The first and the last supported version of `apply`.
    pub(crate) versions: (u32, u32),
    pub(crate) uptime_micros: u64,
    pub(crate) clock_micros: u64,
    /// The nodes to which this node has a connection, and this node.
    pub(crate) connected: Vec<String>,
    /// The links to the other ones of these nodes.
    pub(crate) round_trips: BTreeMap<String, RoundTrip>,
    /// The time that a slow processor adds to a write.
    pub(crate) processor_micros: u64,
    pub(crate) full_volume: Option<Volume>,
    pub(crate) zones: Zones,
    /// One for each partition.
    pub(crate) replicas: Vec<Replica>,
    /// The state of the compilation of each stored module.
    pub(crate) modules: BTreeMap<String, String>,
    /// `None` without the setting `replicas`.
    pub(crate) placement: Option<Offer>,
    /// An action of this node drains or removes a member.
    pub(crate) is_removing_member: bool,
    /// The seconds until the expiry of each certificate that needs a renewal, by its setting.
    pub(crate) expiring_certificates: BTreeMap<String, i64>,
    pub(crate) spare_keyring_defect: Option<SpareDefect>,
}

/// The ways in which the spare copy of the keyring can differ from the keyring of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum SpareDefect {
    Missing,
    HasErasedKeys,
    NeedsOtherMasterKey,
}

/// The settings `zone` and `leader_zone`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Zones {
    pub(crate) own: String,
    pub(crate) of_leaders: String,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Replica {
    pub(crate) is_ready: bool,
    /// Other nodes serve the partition. The other fields describe a learner, or are empty.
    pub(crate) is_remote: bool,
    pub(crate) is_open: bool,
    pub(crate) health: String,
    pub(crate) leader: Option<String>,
    pub(crate) term: u64,
    pub(crate) applied: u64,
    pub(crate) committed: u64,
    pub(crate) queued: usize,
    /// The received rows of a snapshot, and their total.
    pub(crate) snapshot: Option<(u64, u64)>,
    pub(crate) events_missing: u64,
    pub(crate) sync_micros: u64,
    pub(crate) stall_micros: u64,
    pub(crate) is_disk_full: bool,
    /// The replica leads, and its disk or those of a majority are nearly full.
    pub(crate) refuses_writes: bool,
    pub(crate) fill: Option<RunningFill>,
    /// The replica leads, and its fill or migration waits for disk space.
    pub(crate) lacks_room_to_fill: bool,
    pub(crate) has_damaged_entries: bool,
    /// `None` if the replica is not open.
    pub(crate) has_archive: Option<bool>,
    pub(crate) archive_failures: u32,
    pub(crate) is_archive_behind: bool,
    pub(crate) restorable_until_micros: Option<u64>,
    pub(crate) is_paused: bool,
    pub(crate) is_copy: bool,
    pub(crate) has_expired_certificate: bool,
    pub(crate) keyring_defect: Option<KeyringDefect>,
    pub(crate) load: LoadReport,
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
            round_trips: peers
                .round_trips
                .open()
                .into_iter()
                .map(|(node, it)| (name(node), it))
                .collect(),
            processor_micros: crate::machine::processor::delay_micros(),
            full_volume: *lock(&partitions.full_volume),
            zones: partitions.zones.get().cloned().unwrap_or_default(),
            replicas: partitions.all().map(|handle| Replica::of(handle)).collect(),
            modules: lock(&partitions.module_states).clone(),
            placement: partitions.placement.get().map(|it| it.offer()),
            is_removing_member: partitions.member_removal.available_permits() == 0,
            expiring_certificates: expiring_certificates(wall_clock() / 1_000_000),
            spare_keyring_defect: partitions.spare_keyring_defect(),
        }
    }

    /// Returns the report of any node, or `None` if the node does not respond in time.
    pub(crate) async fn fetch(
        partitions: &Partitions,
        peers: &Peers,
        node: u64,
        time_max: Duration,
    ) -> Option<Report> {
        if node == peers.local_node() {
            return Some(Report::of(partitions, peers));
        }
        let reply = partitions.first().request(node, RequestBody::Report(()));
        match tokio::time::timeout(time_max, reply).await {
            Ok(Reply::Done { response, .. }) => serde_json::from_slice(&response).ok(),
            Ok(_) | Err(_) => None,
        }
    }

    pub(crate) fn reply(&self) -> Reply {
        let response = serde_json::to_vec(self).expect("strings and numbers are valid JSON");
        Reply::Done { response, repeated: false }
    }
}

impl Partitions {
    /// Only the nodes with the first partition know the spare copy.
    pub(crate) fn spare_keyring_defect(&self) -> Option<SpareDefect> {
        let own = (*lock(&self.keyring_summary))?;
        let status = self.first().status().filter(|_| self.first().replica_health().ready)?;
        if status.is_copy {
            return None;
        }
        match status.spare_keyring.filter(|spare| spare.id == own.id) {
            None => Some(SpareDefect::Missing),
            Some(it) if it.master_key != own.master_key => Some(SpareDefect::NeedsOtherMasterKey),
            Some(it) => (it.destroyed < own.destroyed).then_some(SpareDefect::HasErasedKeys),
        }
    }

    /// Returns the number of voters of a partition by the setting `replicas`, or 0.
    pub(crate) fn voters_promised(&self, partition: u32) -> usize {
        let offer = self.placement.get().map(|it| it.offer()).unwrap_or_default();
        offer.replicas.get(partition as usize).copied().unwrap_or(0)
    }

    /// Judges the facts that this node has without a request: the members, its connections and its
    /// own replicas. Each other node judges its own replicas.
    pub(crate) fn local_verdict(&self) -> Verdict {
        let local_node = self.peers.get().map(|peers| peers.local_node());
        let known = self.peers.get().map_or_else(Vec::new, |peers| peers.known());
        let partitions = Vec::from_iter(self.all().map(|handle| {
            let connected = known.iter().filter(|peer| peer.is_connected);
            let mut copies =
                BTreeMap::from_iter(connected.map(|it| (it.node, CopyFacts::default())));
            copies.extend(local_node.map(|node| (node, Replica::of(handle).facts())));
            let members = handle.overview().members;
            PartitionFacts {
                is_changing: members.is_joint(),
                voters: members.voters,
                learners: members.learners,
                voters_promised: self.voters_promised(handle.partition),
                copies,
            }
        }));
        Verdict::of(&partitions)
    }
}

impl Replica {
    pub(crate) fn facts(&self) -> CopyFacts {
        CopyFacts {
            unready_reason: (!self.is_ready).then(|| self.health.clone()),
            is_remote: self.is_remote,
            events_missing: self.events_missing,
            has_damaged_entries: self.has_damaged_entries,
            has_archive: self.has_archive,
            archive_failures: self.archive_failures,
            is_archive_behind: self.is_archive_behind,
            restorable_until: self.restorable_until_micros.map(Time),
            is_copy: self.is_copy,
            has_expired_certificate: self.has_expired_certificate,
            refuses_writes: self.refuses_writes,
        }
    }

    fn of(handle: &PartitionHandle) -> Replica {
        let (health, is_remote) = (handle.replica_health(), handle.is_remote());
        let load = lock(&handle.recent_load).report(handle.uptime());
        let Some(PartitionStatus { replica, is_paused, is_copy, keyring_defect, fill, .. }) =
            handle.status()
        else {
            return Replica {
                health: handle.health().reason,
                is_remote,
                load,
                ..Replica::default()
            };
        };
        let leader = replica.leader.filter(|_| replica.is_leader || replica.has_active_leader);
        Replica {
            is_ready: health.ready,
            is_open: true,
            is_remote,
            health: health.reason,
            leader: leader.map(|leader| name(leader.0)),
            term: replica.term.0,
            applied: if is_remote {
                replica.applied
            } else {
                replica.applied.max(handle.published())
            }
            .0,
            committed: replica.committed.0,
            queued: replica.queued,
            snapshot: replica.snapshot_progress,
            events_missing: replica.events_missing,
            sync_micros: handle.recent_syncs.micros(),
            stall_micros: replica.sync_stall.unwrap_or(0),
            is_disk_full: replica.disk_low,
            refuses_writes: replica.is_leader && replica.lacks_room,
            fill,
            lacks_room_to_fill: replica.lacks_room_to_fill,
            has_damaged_entries: replica.has_damaged_entries,
            has_archive: Some(replica.archive.is_some()),
            archive_failures: replica.archive.unwrap_or_default().failures,
            is_archive_behind: replica.is_archive_behind(),
            restorable_until_micros: replica.restorable_until().map(|time| time.0),
            is_paused,
            is_copy,
            has_expired_certificate: crate::peers::tls::has_expired_certificate(),
            keyring_defect,
            load,
        }
    }
}

fn expiring_certificates(now: u64) -> BTreeMap<String, i64> {
    let all = onebox_gateway::certificates_in_use().into_iter();
    all.filter(|(_, it)| now > it.renewal_time())
        .map(|(setting, it)| (setting.to_owned(), it.until.cast_signed() - now.cast_signed()))
        .collect()
}

/// Formats the id of a node like the command line.
pub(crate) fn name(node: u64) -> String {
    format!("{node:x}")
}

pub(crate) fn wall_clock() -> u64 {
    Clocks::start().read().wall.0
}
