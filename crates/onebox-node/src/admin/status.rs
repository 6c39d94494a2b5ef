//! Queries the status of a cluster, as one node reports it.

use onebox_admin::Health;
use onebox_replica::verdict::{CopyFacts, PartitionFacts, Verdict};
use onebox_service::{Code, Format, Refusal, Time, Timestamp};
use onebox_store::{LogHash, LogIndex};

use crate::admin::Operator;
use crate::admin::client::complete;
use crate::directory::partition_count::PartitionCount;
use crate::peers::wire::{Hello, KnownNode, ReplyMessage, StatusMessage};
use crate::peers::{self, AdminResponse};

/// The status of one partition of a cluster, as one node reports it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ClusterStatus {
    /// The name of the cluster.
    pub cluster: String,
    /// The node that reported this status.
    pub node: u64,
    /// The leader, or `None` if the node does not know it.
    pub leader: Option<u64>,
    /// The current Raft term of the partition.
    pub term: u64,
    /// The index of the last entry that the node has applied.
    pub applied: u64,
    /// The index of the last entry that the node knows to be committed.
    pub committed: u64,
    /// The index of the last entry that a response can reflect. It can be newer than `committed`.
    pub published: u64,
    /// The index of the last entry in the node's log.
    pub last: u64,
    /// The voters.
    pub voters: Vec<u64>,
    /// The learners.
    pub learners: Vec<u64>,
    /// Whether a membership change is in progress.
    pub is_changing: bool,
    /// All nodes in the node's peer registry.
    pub known: Vec<KnownNode>,
    /// Whether the node serves the partition.
    pub is_ready: bool,
    /// Whether another timeline has replaced that of the node.
    pub is_fenced: bool,
    /// The reason why the node is ready or not.
    pub health: String,
    /// The low half of the state digest. Equal states have equal digests.
    pub digest: u64,
    /// The number of partitions of the cluster.
    pub partitions: u32,
    /// The number of partitions with which the cluster was created.
    pub homes: u32,
    /// The first entry from which on the node has all events. It is 1 unless the node installed a
    /// snapshot and is still fetching older events.
    pub events_from: u64,
    /// The number of older entries that the node lacks.
    pub events_missing: u64,
    /// Whether outgoing work is paused.
    pub is_paused: bool,
    /// The term of the last entry in the node's log.
    pub last_term: u64,
    /// Whether the node cannot vote yet after an unclean stop.
    pub is_rejoining: bool,
    /// The last entry that is known to be archived, if the node has an archive.
    pub archived: Option<u64>,
    /// Failed attempts to use the archive since the last success.
    pub archive_failures: u32,
    /// The active format of the partition.
    pub format: Format,
    /// The newest format of the node's build.
    pub format_max: Format,
    /// The version of onebox that the node runs.
    pub release: String,
    /// The connected gateway nodes and observers with an older build, and their newest formats.
    pub outdated: Vec<(String, Format)>,
    /// Whether the node has the setting `replicas`.
    pub is_placed: bool,
    /// Whether other nodes serve the partition for this one. The members are then those of the leader.
    pub is_remote: bool,
    /// The number of voters by the setting `replicas`, or 0.
    pub voters_promised: usize,
    /// Whether a scrub or a read has found a corrupt entry.
    pub has_damaged_entries: bool,
    /// Whether the node leads, and its uploads to the archive do not keep up.
    pub is_archive_behind: bool,
    /// The archive is known to restore all writes up to this time.
    pub restorable_until: Option<Time>,
    /// Whether the active schema marks a field as personal.
    pub has_personal_fields: bool,
    /// Whether the cluster is a copy, which waits for `resume`.
    pub is_copy: bool,
    /// Whether the rows state that the cluster has an archive.
    pub records_archive: bool,
    /// The entry before the oldest one on the disk, with its log hash.
    pub before_local: Option<(LogIndex, LogHash)>,
    /// Whether a certificate in `peer_tls` has expired.
    pub has_expired_certificate: bool,
    /// The timeline that has replaced the original of this copy.
    pub rival: Option<u32>,
    /// The setting `archive`.
    pub archive_url: String,
    /// Whether the node has not tried to read its archive yet, so that `rival` is unknown.
    pub is_archive_unread: bool,
    /// Whether the node leads, and refuses writes for lack of disk space.
    pub refuses_writes: bool,
}

impl ClusterStatus {
    pub fn count(&self) -> PartitionCount {
        PartitionCount { homes: self.homes, all: self.partitions }
    }

    /// Returns true if a node is a voter or a learner.
    #[must_use]
    pub fn is_member(&self, node: u64) -> bool {
        self.voters.contains(&node) || self.learners.contains(&node)
    }

    /// Returns a node of the peer registry.
    #[must_use]
    pub fn known_node(&self, node: u64) -> Option<&KnownNode> {
        self.known.iter().find(|known| known.node == node)
    }

    /// Returns true if the node that reported this status has a connection to `node`.
    #[must_use]
    pub fn is_connected(&self, node: u64) -> bool {
        self.known_node(node).is_some_and(|known| known.is_connected)
    }

    /// Returns the members in this status, with the statuses that they have reported themselves.
    #[must_use]
    pub fn facts(&self, responses: &[ClusterStatus]) -> PartitionFacts {
        let promised = responses.iter().map(|own| own.voters_promised);
        PartitionFacts {
            voters: self.voters.clone(),
            learners: self.learners.clone(),
            is_changing: self.is_changing,
            voters_promised: promised.fold(self.voters_promised, usize::max),
            copies: responses.iter().map(|own| (own.node, own.copy_facts())).collect(),
        }
    }

    pub(super) fn copy_facts(&self) -> CopyFacts {
        CopyFacts {
            unready_reason: (!self.is_ready).then(|| self.health.clone()),
            is_remote: self.is_remote,
            events_missing: self.events_missing,
            has_damaged_entries: self.has_damaged_entries,
            has_archive: Some(self.archived.is_some()),
            archive_failures: self.archive_failures,
            is_archive_behind: self.is_archive_behind,
            restorable_until: self.restorable_until,
            is_copy: self.is_copy,
            has_expired_certificate: self.has_expired_certificate,
            refuses_writes: self.refuses_writes,
        }
    }

    /// Returns true if the node has an archive, or its rows state that the cluster has one.
    #[must_use]
    pub fn has_archive(&self) -> bool {
        self.archived.is_some() || self.records_archive
    }

    /// Returns the peer address of the node that reported this status.
    #[must_use]
    pub fn peer_address(&self) -> &str {
        self.known_node(self.node).map_or("", |own| &own.address)
    }

    /// Fails if the build of the node is too old to work with this one.
    pub(super) fn of_supported_build(self) -> Result<ClusterStatus, Refusal> {
        peers::check_node_build(self.node, &self.release, self.format_max)?;
        Ok(self)
    }
}

impl Operator<'_> {
    /// Queries the status of a partition.
    ///
    /// # Errors
    /// The node did not answer.
    pub fn status(&self, partition: u32) -> Result<ClusterStatus, String> {
        Ok(complete(self.client_of(partition).status(&self.at))?)
    }

    /// Queries the status of all partitions, in order.
    ///
    /// # Errors
    /// The node did not answer.
    pub fn statuses(&self) -> Result<Vec<ClusterStatus>, String> {
        let first = self.status(0)?;
        let pinned = self.through(self.at.pinned_to(first.node));
        let rest = (1..first.partitions).map(|partition| pinned.status(partition));
        std::iter::once(Ok(first)).chain(rest).collect()
    }

    /// Like [`Self::statuses`]. If the node has neither a replica nor a leader of a partition, the
    /// members and the format are those that another node reports.
    ///
    /// # Errors
    /// The node did not answer.
    pub fn informed_statuses(&self) -> Result<Vec<ClusterStatus>, String> {
        let mut all = self.statuses()?;
        for (partition, own) in
            (0..).zip(&mut all).filter(|(_, it)| it.is_remote && it.voters.is_empty())
        {
            let others = own.known.iter().filter(|it| it.is_connected);
            let others =
                others.filter_map(|it| self.through(self.at.of_member(it)).status(partition).ok());
            if let Some(other) = others.max_by_key(|it| it.applied) {
                (own.voters, own.learners, own.format) =
                    (other.voters, other.learners, other.format);
            }
        }
        Ok(all)
    }

    /// Returns the own status of a node that `first` names, or `None` if that node is unreachable.
    #[must_use]
    pub fn status_of(
        &self,
        node: u64,
        partition: u32,
        first: &ClusterStatus,
    ) -> Option<ClusterStatus> {
        if node == first.node {
            return Some(first.clone());
        }
        let member = self.through(self.at.of_member(first.known_node(node)?));
        member.status(partition).ok().filter(|status| status.node == node)
    }
}

/// Returns a verdict as the admin API and `cluster status --json` report it.
#[must_use]
pub fn health_of(verdict: &Verdict) -> Health {
    let restorable_until = verdict.restorable_until.map(|time| Timestamp::from(time).to_string());
    Health {
        is_healthy: verdict.defects.is_empty(),
        defects: verdict.reasons(),
        has_archive: verdict.has_archive,
        restorable_until,
    }
}

/// Converts the response to a status query. `is_relayed` is true if a node has passed it on.
pub(crate) fn cluster_status(
    AdminResponse { hello, response }: AdminResponse,
    is_relayed: bool,
) -> Result<ClusterStatus, Refusal> {
    match response.reply {
        Some(ReplyMessage::Status(status)) => {
            let status = convert(hello, *status, is_relayed);
            ClusterStatus { published: response.at, ..status }.of_supported_build()
        }
        Some(ReplyMessage::Refused(it)) => {
            Err(Refusal::platform(Code::FailedPrecondition, it.message))
        }
        Some(_) | None => {
            Err(Refusal::platform(Code::Unavailable, "the node did not return a status"))
        }
    }
}

fn convert(hello: Hello, status: StatusMessage, is_relayed: bool) -> ClusterStatus {
    let outdated = status.outdated.into_iter();
    // Only the nodes of format 1 send the name of their cluster without its key. A relay removes
    // the key.
    let has_format_1 = !is_relayed && !hello.cluster.is_empty() && hello.cluster_key.is_empty();
    let format = |field| if has_format_1 { Format(1) } else { Format::from_field(field) };
    ClusterStatus {
        published: 0,
        release: peers::release_of(&hello),
        format_max: format(hello.format_max),
        format: format(status.format),
        outdated: outdated.map(|client| (client.description, Format(client.format_max))).collect(),
        cluster: hello.cluster,
        node: hello.node,
        leader: (status.leader != 0).then_some(status.leader),
        term: status.term,
        applied: status.applied,
        committed: status.committed,
        last: status.last,
        voters: status.voters,
        learners: status.learners,
        is_changing: status.is_changing,
        known: status.known,
        is_ready: status.is_ready.unwrap_or_default(),
        is_fenced: status.is_fenced.unwrap_or_default(),
        health: status.health,
        digest: status.digest,
        partitions: status.partitions.max(1),
        homes: hello.partitions.max(1),
        events_from: status.events_from,
        events_missing: status.events_missing,
        is_paused: status.is_paused,
        is_placed: status.is_placed,
        is_remote: status.is_remote,
        last_term: status.last_term,
        is_rejoining: status.is_rejoining,
        archived: status.archived,
        archive_failures: status.archive_failures,
        voters_promised: status.voters_promised as usize,
        has_damaged_entries: status.has_damaged_entries,
        is_archive_behind: status.is_archive_behind,
        has_personal_fields: status.has_personal_fields,
        is_copy: status.is_copy,
        records_archive: status.records_archive,
        before_local: status.before_local.and_then(|it| it.position().ok()),
        has_expired_certificate: status.has_expired_certificate,
        rival: status.rival,
        archive_url: status.archive_url,
        is_archive_unread: status.is_archive_unread,
        refuses_writes: status.refuses_writes,
        restorable_until: (status.restorable_until != 0).then_some(Time(status.restorable_until)),
    }
}
