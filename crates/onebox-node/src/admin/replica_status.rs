//! Converts the status of a partition to and from the response of `GetReplica`.

use onebox_admin::{HashedEntry, OutdatedClient, ReplicaArchive, ReplicaLog, ReplicaStatus};
use onebox_service::{Format, Time};
use onebox_store::{LogHash, LogIndex};

use super::text_values::id;
use super::{ClusterStatus, KnownNode, OperationError};
use crate::partitions::node_report::name;

impl From<ClusterStatus> for ReplicaStatus {
    fn from(it: ClusterStatus) -> ReplicaStatus {
        let known = |KnownNode { node, address, is_connected }| onebox_admin::KnownNode {
            node: name(node),
            address,
            is_connected,
        };
        let outdated =
            |(description, Format(format_max))| OutdatedClient { description, format_max };
        let hashed =
            |(LogIndex(entry), LogHash(hash))| HashedEntry { entry, hash: format!("{hash:032x}") };
        ReplicaStatus {
            cluster: it.cluster,
            node: name(it.node),
            release: it.release,
            format: it.format.0,
            format_max: it.format_max.0,
            partitions: it.partitions,
            first_partitions: it.homes,
            leader: it.leader.map(name),
            voters: it.voters.into_iter().map(name).collect(),
            learners: it.learners.into_iter().map(name).collect(),
            is_changing: it.is_changing,
            known: it.known.into_iter().map(known).collect(),
            outdated: it.outdated.into_iter().map(outdated).collect(),
            is_placed: it.is_placed,
            voters_promised: it.voters_promised as u32,
            is_remote: it.is_remote,
            is_ready: it.is_ready,
            health: it.health,
            is_rejoining: it.is_rejoining,
            is_paused: it.is_paused,
            is_fenced: it.is_fenced,
            is_copy: it.is_copy,
            has_expired_certificate: it.has_expired_certificate,
            has_personal_fields: it.has_personal_fields,
            refuses_writes: it.refuses_writes,
            log: ReplicaLog {
                term: it.term,
                last: it.last,
                last_term: it.last_term,
                committed: it.committed,
                applied: it.applied,
                published: it.published,
                digest: format!("{:016x}", it.digest),
                events_from: it.events_from,
                events_missing: it.events_missing,
                has_damaged_entries: it.has_damaged_entries,
                before_local: it.before_local.map(hashed),
            },
            archive: ReplicaArchive {
                url: it.archive_url,
                is_recorded: it.records_archive,
                is_unread: it.is_archive_unread,
                last: it.archived,
                failures: it.archive_failures,
                is_behind: it.is_archive_behind,
                restorable_until_micros: it.restorable_until.map(|time| time.0),
                rival: it.rival.map(|timeline| format!("{timeline:08x}")),
            },
        }
    }
}

impl TryFrom<ReplicaStatus> for ClusterStatus {
    type Error = OperationError;

    fn try_from(it: ReplicaStatus) -> Result<ClusterStatus, OperationError> {
        let ids = |all: Vec<String>| all.iter().map(|it| id("node", it)).collect::<Result<_, _>>();
        let known = |onebox_admin::KnownNode { node, address, is_connected }| {
            id("node", &node).map(|node| KnownNode { node, address, is_connected })
        };
        let hashed =
            |it: HashedEntry| id("hash", &it.hash).map(|hash| (LogIndex(it.entry), LogHash(hash)));
        let outdated = |it: OutdatedClient| (it.description, Format(it.format_max));
        let (log, archive) = (it.log, it.archive);
        Ok(ClusterStatus {
            cluster: it.cluster,
            node: id("node", &it.node)?,
            release: it.release,
            format: Format(it.format),
            format_max: Format(it.format_max),
            partitions: it.partitions,
            homes: it.first_partitions,
            leader: it.leader.map(|it| id("leader", &it)).transpose()?,
            voters: ids(it.voters)?,
            learners: ids(it.learners)?,
            is_changing: it.is_changing,
            known: it.known.into_iter().map(known).collect::<Result<_, _>>()?,
            outdated: it.outdated.into_iter().map(outdated).collect(),
            is_placed: it.is_placed,
            voters_promised: it.voters_promised as usize,
            is_remote: it.is_remote,
            is_ready: it.is_ready,
            health: it.health,
            is_rejoining: it.is_rejoining,
            is_paused: it.is_paused,
            is_fenced: it.is_fenced,
            is_copy: it.is_copy,
            has_expired_certificate: it.has_expired_certificate,
            has_personal_fields: it.has_personal_fields,
            refuses_writes: it.refuses_writes,
            term: log.term,
            last: log.last,
            last_term: log.last_term,
            committed: log.committed,
            applied: log.applied,
            published: log.published,
            digest: id("digest", &log.digest)?,
            events_from: log.events_from,
            events_missing: log.events_missing,
            has_damaged_entries: log.has_damaged_entries,
            before_local: log.before_local.map(hashed).transpose()?,
            archive_url: archive.url,
            records_archive: archive.is_recorded,
            is_archive_unread: archive.is_unread,
            archived: archive.last,
            archive_failures: archive.failures,
            is_archive_behind: archive.is_behind,
            restorable_until: archive.restorable_until_micros.map(Time),
            rival: archive.rival.map(|it| id("rival", &it)).transpose()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_survives_its_json() {
        let status = ClusterStatus {
            node: u64::MAX >> 1,
            leader: Some(0xa),
            voters: vec![0xa, 0xb],
            learners: vec![0xc],
            known: vec![KnownNode { node: 0xb, address: "b:1".into(), is_connected: true }],
            outdated: vec![("a mirror".into(), Format::OLDEST)],
            homes: 2,
            partitions: 3,
            term: 4,
            last_term: 5,
            applied: 6,
            published: 7,
            committed: 8,
            last: 9,
            digest: u64::MAX,
            before_local: Some((LogIndex(1), LogHash(u128::MAX))),
            archived: Some(0),
            restorable_until: Some(Time(10)),
            rival: Some(u32::MAX),
            ..ClusterStatus::default()
        };
        let json = serde_json::to_string(&ReplicaStatus::from(status.clone())).unwrap();
        let read: ReplicaStatus = serde_json::from_str(&json).unwrap();
        assert_eq!(ClusterStatus::try_from(read).unwrap(), status);
    }
}
