//! The metrics of a node: its partitions, its disk and its part in the cluster. The gateway adds
//! them to `/metrics`.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use onebox_admin::Plan;
use onebox_replica::Status;
use onebox_replica::capabilities::census;
use onebox_service::Format;
use onebox_service::pushed::outdated_module;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::registry::Unit;

use crate::directory::partition_count::folder_of;
use crate::directory::space::{self, Space};
use crate::machine::mutex::lock;
use crate::partition::handle::PartitionHandle;
use crate::partition::open_queries::Interruption;
use crate::partitions::Partitions;

/// A value of a partition, with its name and its description.
type StatusGauge = (&'static str, &'static str, fn(&Status) -> u64);

const STATUS_GAUGES: [StatusGauge; 13] = [
    ("leader", "1 if this node leads the partition, otherwise 0", |status| {
        u64::from(status.is_leader)
    }),
    ("term", "Raft term of the partition", |status| status.term.0),
    ("log_committed_entry", "Index of the last log entry known to be committed", |status| {
        status.committed.0
    }),
    ("log_applied_entry", "Index of the last log entry applied on this node", |status| {
        status.applied.0
    }),
    ("replication_lag_entries", "Committed log entries that this node has not applied", |status| {
        status.committed.0.saturating_sub(status.applied.0)
    }),
    ("queue_requests", "Requests that wait for execution", |status| status.queued as u64),
    (
        "writes_refused",
        "1 if writes are refused because the disk is nearly full, or those of a majority are",
        |status| u64::from(status.lacks_room),
    ),
    ("person_erasures", "Committed erasures of persons that destroy a key", |status| {
        status.obsolete_keys
    }),
    ("keyring_failures", "Failed writes of the keyring since the last success", |status| {
        status.keyring_failures
    }),
    ("personal_index_bytes", "Memory of the map for lookups by personal fields", |status| {
        status.token_map_bytes as u64
    }),
    ("personal_index_loading", "1 while lookups by personal fields wait for that map", |status| {
        u64::from(status.is_loading_tokens)
    }),
    ("format_active", "Active format of the partition", |status| u64::from(status.format.0)),
    ("format_max", "Newest format that this build supports", |_| u64::from(Format::NEWEST.0)),
];

/// These are reported only with an archive.
const ARCHIVE_GAUGES: [StatusGauge; 4] = [
    (
        "archive_restorable_time_seconds",
        "Unix time of the last restorable moment, or 0",
        |status| status.restorable_until().map_or(0, |time| time.0 / 1_000_000),
    ),
    ("archive_lag_entries", "Committed log entries that this leader has not archived", |status| {
        let archive = status.archive.filter(|_| status.is_leader);
        archive.map_or(0, |archive| status.committed.0.saturating_sub(archive.end.index.0))
    }),
    ("archive_checkpoint_entry", "Last log entry in the newest archived checkpoint", |status| {
        status.archive.unwrap_or_default().checkpoint.0
    }),
    ("archive_failures", "Failed attempts to use the archive since the last success", |status| {
        u64::from(status.archive.unwrap_or_default().failures)
    }),
];

/// Reads the metrics at each request of `/metrics`.
pub(crate) struct NodeMetrics {
    pub(crate) partitions: Arc<Partitions>,
    pub(crate) data: PathBuf,
}

impl fmt::Debug for NodeMetrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeMetrics").field("data", &self.data).finish_non_exhaustive()
    }
}

fn label(handle: &PartitionHandle) -> [(&'static str, String); 1] {
    [("partition", handle.partition.to_string())]
}

impl NodeMetrics {
    /// Includes the partitions on other nodes, so that a partition without a running replica still
    /// has a series.
    fn encode_health(&self, encoder: &mut DescriptorEncoder) -> Result<(), fmt::Error> {
        let verdict = self.partitions.local_verdict();
        let about = "0 if this node sees a defect in the copies or the archive of the partition";
        let mut metric = encoder.encode_descriptor("healthy", about, None, MetricType::Gauge)?;
        for handle in self.partitions.all() {
            let is_healthy = verdict.defects_of(handle.partition as usize).is_empty();
            metric.encode_family(&label(handle))?.encode_gauge(&u64::from(is_healthy))?;
        }
        Ok(())
    }
}

fn encode_queries(
    handles: &[&Arc<PartitionHandle>],
    encoder: &mut DescriptorEncoder,
) -> Result<(), fmt::Error> {
    let about = "Queries that run or wait for a thread";
    let mut metric = encoder.encode_descriptor("queries_open", about, None, MetricType::Gauge)?;
    for handle in handles {
        metric.encode_family(&label(handle))?.encode_gauge(&(handle.queries.count() as u64))?;
    }
    let about = "Queries that were ended early: `time_limit`, `deadline` or `caller_gone`";
    let mut metric =
        encoder.encode_descriptor("queries_interrupted", about, None, MetricType::Counter)?;
    for handle in handles {
        for cause in Interruption::ALL {
            let [partition] = label(handle);
            let labels = [partition, ("cause", cause.name().to_owned())];
            let count = ConstCounter::new(handle.queries.interrupted(cause));
            count.encode(metric.encode_family(&labels)?)?;
        }
    }
    Ok(())
}

impl Collector for NodeMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder) -> Result<(), fmt::Error> {
        let handles: Vec<_> = self.partitions.all().filter(|it| !it.is_vacant()).collect();
        let statuses: Vec<_> = handles
            .iter()
            .filter_map(|handle| Some((label(handle), handle.status()?.replica)))
            .collect();
        let has_archive = statuses.iter().any(|(_, status)| status.archive.is_some());
        let archive_gauges = ARCHIVE_GAUGES.into_iter().filter(|_| has_archive);
        for (name, about, value) in STATUS_GAUGES.into_iter().chain(archive_gauges) {
            let mut metric = encoder.encode_descriptor(name, about, None, MetricType::Gauge)?;
            for (labels, status) in &statuses {
                metric.encode_family(labels)?.encode_gauge(&value(status))?;
            }
        }
        let about = "Time of a write by the links, disk and processor of the leader; 0 if unknown";
        let mut metric =
            encoder.encode_descriptor("commit_time_seconds", about, None, MetricType::Gauge)?;
        for (labels, status) in &statuses {
            metric.encode_family(labels)?.encode_gauge(&(status.commit_micros as f64 / 1e6))?;
        }
        self.encode_health(&mut encoder)?;
        encode_queries(&handles, &mut encoder)?;
        for (name, about) in census::gauges() {
            let mut metric = encoder.encode_descriptor(name, about, None, MetricType::Gauge)?;
            for handle in &handles {
                let value = lock(&handle.stuck).gauge(name).unwrap_or(0);
                metric.encode_family(&label(handle))?.encode_gauge(&value)?;
            }
        }
        if let Some(version) = self.partitions.service().pushed().and_then(|it| it.published().id) {
            let about = "1, with the version of the pushed service whose routes this node serves";
            let mut metric =
                encoder.encode_descriptor("pushed_version", about, None, MetricType::Gauge)?;
            metric.encode_family(&[("version", version.to_string())])?.encode_gauge(&1_u64)?;
            let about = "1 if this release cannot run the pushed version, otherwise 0";
            let is_outdated = outdated_module(&**self.partitions.service()).is_some();
            encoder
                .encode_descriptor("pushed_code_outdated", about, None, MetricType::Gauge)?
                .encode_gauge(&u64::from(is_outdated))?;
        }
        let about = "1 if timers, messages and webhooks wait for `resume`, otherwise 0";
        let mut metric = encoder.encode_descriptor("paused", about, None, MetricType::Gauge)?;
        for handle in &handles {
            let is_paused = handle.status().is_some_and(|status| status.is_paused);
            metric.encode_family(&label(handle))?.encode_gauge(&u64::from(is_paused))?;
        }
        let about = "1 if a fill waits for a command, or a fill or a migration for disk space";
        let mut metric =
            encoder.encode_descriptor("fill_stopped", about, None, MetricType::Gauge)?;
        for handle in &handles {
            let is_stopped = handle.status().is_some_and(|status| {
                status.replica.lacks_room_to_fill || status.fill.is_some_and(|it| it.is_stopped)
            });
            metric.encode_family(&label(handle))?.encode_gauge(&u64::from(is_stopped))?;
        }
        let about = "Changes of the partition's leader that this node has seen";
        let mut metric =
            encoder.encode_descriptor("leader_changes", about, None, MetricType::Counter)?;
        for handle in &handles {
            let changes = ConstCounter::new(handle.leader_changes());
            changes.encode(metric.encode_family(&label(handle))?)?;
        }
        let about = "Time to write and sync a frame of the log";
        let seconds = Some(&Unit::Seconds);
        let mut metric = encoder.encode_descriptor(
            "log_sync_duration",
            about,
            seconds,
            MetricType::Histogram,
        )?;
        for handle in &handles {
            handle.sync_duration.encode(metric.encode_family(&label(handle))?)?;
        }
        let about = "Size of the data on the disk";
        let mut metric =
            encoder.encode_descriptor("disk", about, Some(&Unit::Bytes), MetricType::Gauge)?;
        for handle in &handles {
            let folder = folder_of(&self.data, handle.partition, handle.homes);
            let Space { log, history, checkpoint, other } = Space::of_partition(&folder);
            for (part, bytes) in [
                ("log", log),
                ("history", history),
                ("checkpoint.redb", checkpoint),
                ("other", other),
            ] {
                let [partition] = label(handle);
                let labels = [partition, ("part", part.to_owned())];
                metric.encode_family(&labels)?.encode_gauge(&bytes)?;
            }
        }
        let plan = self.partitions.placement.get().and_then(|it| lock(&it.plan).clone());
        let Plan { moves, obstacles, .. } = plan.unwrap_or_default();
        for (name, about, value) in [
            (
                "placement_moves",
                "Replicas that have to move; only the leader of partition 0 counts them",
                moves.len(),
            ),
            (
                "placement_obstacles",
                "Obstacles in `cluster plan`; only the leader of partition 0 counts them",
                obstacles.len(),
            ),
            (
                "keyring_spare_outdated",
                "1 if the spare copy of the keyring is missing or outdated, otherwise 0",
                usize::from(self.partitions.spare_keyring_defect().is_some()),
            ),
            (
                "partitions_opening",
                "Added partitions that accept no tenants yet",
                self.partitions.count().saturating_sub(self.partitions.open_count()) as usize,
            ),
        ] {
            encoder
                .encode_descriptor(name, about, None, MetricType::Gauge)?
                .encode_gauge(&(value as u64))?;
        }
        if let Ok(disk) = rustix::fs::statvfs(&self.data) {
            let (about, free) = ("Free space on the disk", space::free_bytes(&disk));
            encoder
                .encode_descriptor("disk_free", about, Some(&Unit::Bytes), MetricType::Gauge)?
                .encode_gauge(&free)?;
        }
        Ok(())
    }
}
