//! Runs a SQL mirror: finds the cluster, steps [`onebox_copies::mirror`], and logs the
//! lag.
//!
//! The caller provides the database. The process may end at any moment.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, thread};

use onebox_client::home_partition;
use onebox_copies::mirror::{Cluster, Mirror, Progress, Source, Stop};
pub use onebox_copies::mirror::{Commit, Database, Header, Owner, Position, Row, Target, Tenants};
use onebox_copies::second_site::Primary;
use onebox_node::access::client_ids::timeline_of;
use onebox_node::admin::{Address, ClusterStatus, Operator};
use onebox_node::directory::directory_lock::DirectoryLock;
use onebox_node::directory::folder::Folder;
use onebox_node::directory::identity;
use onebox_node::directory::keyring::Keyring;
use onebox_node::directory::partition_count::PartitionCount;
use onebox_node::machine::clocks::Clocks;
use onebox_node::settings::PARTITIONS_MAX;
use onebox_node::startup::opening::{PROGRESS_INTERVAL, replica_config};
use onebox_node::{Settings, StartError};
use onebox_replica::Bootstrap;
pub use onebox_replica::TimelineId;
use onebox_replica::peer::{SnapshotChunk, SnapshotRequest};
use onebox_service::{Service, Time};
pub use onebox_store::LogIndex;
use onebox_store::NodeId;
use onebox_store::log::LogEntry;

use crate::leaders::Leaders;

/// The pause of a mirror that is current. The writes of this time share a transaction.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The pause after a failure of the database, or of all partitions.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// The interval between two log lines with the lag.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);
/// The name of the file that records an ended timeline, without the id of the timeline.
const ENDED_PREFIX: &str = "ended-";

/// Mirrors the cluster that has a node at one of the addresses. The local replicas are in the
/// directory of the setting `data`.
///
/// # Errors
/// The directory cannot be used, this build cannot apply an entry, or another mirror took over.
pub fn run(
    service: &Arc<dyn Service>,
    settings: &Settings,
    addresses: &[Address],
    database: &mut dyn Database,
) -> Result<Infallible, StartError> {
    Folder::open(&settings.data)?;
    let _lock = DirectoryLock::acquire_mirror(&settings.data)?;
    identity::check_schema(&settings.data, service.schema())?;
    let keyring = Keyring::open(service.schema(), settings)?;
    let (clocks, mut log) = (Clocks::start(), Log::new());
    let mut mirror = Mirror::new(Arc::clone(service));
    let mut followed: Option<(TimelineId, Leaders)> = None;
    let mut ended = read_ended(&settings.data)?;
    loop {
        // A restored cluster may have taken the place of the followed one.
        let is_lost = mirror.lags().all(|lag| lag.error.is_some());
        if is_lost || mirror.lacks_partitions()? {
            // All nodes at the given addresses may have been replaced.
            let leader = followed.as_mut().and_then(|(_, leaders)| leaders.find(0).ok());
            let asked = leader.iter().map(|(address, _)| address).chain(addresses);
            let operator = |at: &Address| Operator::new(service.schema(), settings, at.clone());
            let statuses = asked.map(|it| (it, operator(it).status(0)));
            let known = followed.as_ref().map(|(timeline, _)| *timeline);
            record_ended(&settings.data, &mirror, &mut ended)?;
            let found = choose_timeline(statuses, known, &ended);
            log.failure("the cluster".to_owned(), found.as_ref().err().map(String::as_str));
            if let Ok((timeline, partitions)) = found
                && (known != Some(timeline) || partitions.all as usize > mirror.lags().count())
            {
                tracing::info!(%timeline, partitions = partitions.all, "mirroring a cluster");
                mirror.follow(&local_cluster(settings, &keyring, timeline, partitions)?)?;
                if known != Some(timeline) {
                    let leaders = Leaders::new(
                        service.schema(),
                        "mirror",
                        settings,
                        timeline,
                        addresses.to_vec(),
                    );
                    followed = Some((timeline, leaders?));
                }
            }
        }
        let Some((_, leaders)) = &mut followed else {
            thread::sleep(RETRY_INTERVAL);
            continue;
        };
        let is_before_first_commit = mirror.lags().any(|lag| lag.written.is_none());
        let stepped = mirror.step(clocks.read().wall, (leaders, database), &mut |progress| {
            log.progress(progress);
        });
        let has_more = stepped.map_err(|stop| match stop {
            Stop::Fault(fault) => StartError::Fault(fault),
            Stop::Replaced => StartError::Other(
                "another mirror has taken over the database; run one mirror for each".to_owned(),
            ),
        })?;
        if is_before_first_commit {
            record_ended(&settings.data, &mirror, &mut ended)?;
        }
        if mirror.lags().any(|lag| lag.error.is_none()) && !mirror.lacks_partitions()? {
            log.failures.remove("the cluster");
        }
        log.report(&mirror, clocks.read().wall);
        if !has_more {
            let has_failed =
                is_lost || mirror.database_error().is_some() || mirror.lacks_partitions()?;
            thread::sleep(if has_failed { RETRY_INTERVAL } else { POLL_INTERVAL });
        }
    }
}

/// Returns the ended timelines that earlier processes have recorded.
fn read_ended(data: &Path) -> Result<BTreeSet<TimelineId>, String> {
    let unreadable = |error: std::io::Error| format!("cannot read {}: {error}", data.display());
    let mut ended = BTreeSet::new();
    for file in fs::read_dir(data).map_err(unreadable)? {
        let name = file.map_err(unreadable)?.file_name();
        let id = name.to_str().and_then(|name| name.strip_prefix(ENDED_PREFIX));
        ended.extend(id.and_then(|id| u32::from_str_radix(id, 16).ok()).map(TimelineId));
    }
    Ok(ended)
}

/// Records the timelines that the followed one has ended. The local replicas have them too, but a
/// process opens its replicas only after it has chosen a timeline.
fn record_ended(
    data: &Path,
    mirror: &Mirror,
    ended: &mut BTreeSet<TimelineId>,
) -> Result<(), StartError> {
    for timeline in mirror.ended_timelines()?.iter() {
        if ended.insert(timeline.id) {
            let name = format!("{ENDED_PREFIX}{}", timeline.id);
            identity::write_durably(data, &name, "")
                .map_err(|error| format!("cannot write {name} to {}: {error}", data.display()))?;
        }
    }
    Ok(())
}

/// Returns the timeline to follow and its number of partitions. `statuses` has the response from
/// each address. The followed timeline stays while it has a leader without a fence.
fn choose_timeline<'a>(
    statuses: impl Iterator<Item = (&'a Address, Result<ClusterStatus, String>)>,
    followed: Option<TimelineId>,
    ended: &BTreeSet<TimelineId>,
) -> Result<(TimelineId, PartitionCount), String> {
    let (mut usable, mut errors) = (BTreeMap::new(), Vec::new());
    for (address, status) in statuses {
        let checked = |status| {
            usable_timeline(&status, ended).map_err(|reason| format!("{address} {reason}"))
        };
        match status.and_then(checked) {
            Ok(found) if Some(found.0) == followed => return Ok(found),
            Ok(found) => usable.extend([found]),
            Err(error) => errors.push(error),
        }
    }
    if usable.len() > 1 {
        return Err("--at has nodes of several running clusters; remove the old nodes".to_owned());
    }
    usable.pop_first().ok_or_else(|| errors.join("; "))
}

fn usable_timeline(
    status: &ClusterStatus,
    ended: &BTreeSet<TimelineId>,
) -> Result<(TimelineId, PartitionCount), &'static str> {
    let name = identity::parse_cluster_name(&status.cluster);
    let name = name.filter(|_| (1..=PARTITIONS_MAX).contains(&status.partitions));
    let timeline = timeline_of(name.ok_or("belongs to no cluster")?);
    // A learner starts no election, so it may still report a lost leader.
    let connected = status.known.iter().filter(|it| it.is_connected).map(|it| it.node);
    if ended.contains(&timeline) {
        Err("belongs to a timeline that has ended; remove it from --at, or use an empty --data")
    } else if status.is_fenced {
        Err("is fenced; mirror the promoted site")
    } else if connected.chain([status.node]).all(|node| Some(node) != status.leader) {
        Err("has no leader")
    } else {
        Ok((timeline, status.count()))
    }
}

fn local_cluster(
    settings: &Settings,
    keyring: &Keyring,
    timeline: TimelineId,
    PartitionCount { homes, all: partitions }: PartitionCount,
) -> Result<Cluster, StartError> {
    let folder = |partition: u32| settings.data.join(format!("partition-{partition}"));
    for unused in (partitions..PARTITIONS_MAX).map(folder).filter(|folder| folder.exists()) {
        let removed = fs::remove_dir_all(&unused);
        removed.map_err(|error| format!("cannot remove {}: {error}", unused.display()))?;
    }
    let disk = |partition| Folder::of_partition(&folder(partition), keyring, partition);
    let seed = u64::from_le_bytes(identity::entropy()?);
    Ok(Cluster {
        timeline,
        default_partition: home_partition("default", homes),
        disks: (0..partitions).map(disk).collect::<Result<_, _>>()?,
        config: replica_config(settings, NodeId(0), Bootstrap::Join, seed, partitions)?,
    })
}

impl Source for Leaders {
    fn committed(&mut self, partition: u32) -> Result<LogIndex, String> {
        Primary::committed(self, partition)
    }

    fn entries(&mut self, partition: u32, from: LogIndex) -> Result<Vec<LogEntry>, String> {
        Primary::entries(self, partition, from)
    }

    fn rows(&mut self, partition: u32, request: SnapshotRequest) -> Result<SnapshotChunk, String> {
        self.snapshot_chunk(partition, request)
    }
}

/// Limits the log lines of a mirror.
struct Log {
    /// The last logged failure of each side that is failing.
    failures: BTreeMap<String, String>,
    progress_at: Instant,
    /// `None` until the first commit.
    reported_at: Option<Instant>,
}

impl Log {
    fn new() -> Log {
        Log { failures: BTreeMap::new(), progress_at: Instant::now(), reported_at: None }
    }

    /// Logs a new failure, or the end of a failure.
    fn failure(&mut self, side: String, error: Option<&str>) {
        match (self.failures.remove(&side), error) {
            (None, None) => {}
            (Some(_), None) => tracing::info!("{side} works again"),
            (last, Some(error)) => {
                if last.as_deref() != Some(error) {
                    tracing::warn!(error, "cannot use {side}; retrying");
                }
                self.failures.insert(side, error.to_owned());
            }
        }
    }

    fn progress(&mut self, progress: Progress) {
        let is_due = self.progress_at.elapsed() >= PROGRESS_INTERVAL;
        match progress {
            Progress::Replacing(tenants) => {
                tracing::info!(tenants, "replacing the rows of tenants")
            }
            Progress::Fetched(partition, rows, total) if is_due || rows == total => {
                tracing::info!(partition, rows, total, "fetching a snapshot");
            }
            Progress::Written(rows) if is_due => tracing::info!(rows, "writing rows"),
            Progress::Fetched(..) | Progress::Written(_) => return,
        }
        self.progress_at = Instant::now();
    }

    fn report(&mut self, mirror: &Mirror, now: Time) {
        self.failure("the database".to_owned(), mirror.database_error());
        let (mut lag_ms, mut entries_behind) = (0, 0);
        for (partition, lag) in mirror.lags().enumerate() {
            self.failure(format!("partition {partition}"), lag.error.as_deref());
        }

        for lag in mirror.lags() {
            let Some((entry, complete_until)) = lag.written else { return };
            lag_ms = lag_ms.max(now.0.saturating_sub(complete_until.0) / 1_000);
            entries_behind += lag.newest.0.saturating_sub(entry.0);
        }
        if self.reported_at.is_none_or(|last| last.elapsed() >= REPORT_INTERVAL) {
            self.reported_at = Some(Instant::now());
            tracing::info!(lag_ms, entries_behind, "lag of the mirror");
        }
    }
}

#[cfg(test)]
mod tests {
    use onebox_node::admin::KnownNode;

    use super::*;

    const ENDED: u32 = 9;

    /// Returns the status of node 1, which is connected to node 2 and not to node 3.
    fn status(timeline: u32, leader: Option<u64>) -> ClusterStatus {
        let known = |node| KnownNode { node, address: String::new(), is_connected: node == 2 };
        ClusterStatus {
            cluster: format!("{timeline:08x}{:024x}", 0),
            node: 1,
            leader,
            known: vec![known(2), known(3)],
            partitions: 1,
            ..ClusterStatus::default()
        }
    }

    #[track_caller]
    fn check(followed: Option<u32>, statuses: &[&ClusterStatus], expected: Option<u32>) {
        let address = Address::peer("");
        let ended = BTreeSet::from([TimelineId(ENDED)]);
        let statuses = statuses.iter().map(|it| (&address, Ok((*it).clone())));
        let found = choose_timeline(statuses, followed.map(TimelineId), &ended);
        assert_eq!(found.ok().map(|(timeline, _)| timeline.0), expected);
    }

    #[test]
    fn a_mirror_chooses_a_timeline_with_a_leader_and_without_a_fence() {
        let (old, new) = (status(1, Some(1)), status(2, Some(2)));
        let fenced = ClusterStatus { is_fenced: true, ..old.clone() };
        for unusable in [status(1, None), status(1, Some(3)), fenced, status(ENDED, Some(1))] {
            check(None, &[&unusable, &new, &new], Some(2));
            check(Some(1), &[&unusable, &new], Some(2));
            check(Some(2), &[&unusable, &status(2, None)], None);
        }
        check(Some(2), &[&old, &new], Some(2));
        check(None, &[&old, &new], None);
    }
}
