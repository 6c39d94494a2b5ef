//! Creates a new cluster from the surviving nodes after the permanent loss of a majority, or to set
//! log time back.
//!
//! [`RecoveryPlan::new`] compares the survivors and changes nothing. The operator decides, then
//! [`RecoveryPlan::run`] copies the most complete data to a new directory.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use onebox_replica::archive::Archive;
use onebox_replica::capabilities::placement::vacancy;
use onebox_replica::capabilities::timelines::{self, ResetTime};
use onebox_replica::copies::restore::RestoredPartition;
use onebox_replica::copies::survivor::{LogEnd, Survivor, have_quorum, most_complete};
use onebox_replica::{EndedTimeline, Input, PartitionCommand, PeerId};
use onebox_service::{Service, Time};
use onebox_store::log::LogOptions;
use onebox_store::names::NodeId;
use onebox_store::{LogIndex, Term};

use super::restore::NewData;
use crate::access::client_ids::timeline_of;
use crate::admin::{self, Address, ClusterStatus};
use crate::directory::directory_lock::DirectoryLock;
use crate::directory::folder::Folder;
use crate::directory::identity;
use crate::directory::keyring::Keyring;
use crate::directory::partition_count::{self, PartitionCount, folder_of};
use crate::peers::PeerRegistry;
use crate::settings::Settings;
use crate::startup::cluster;
use crate::tools::archive::ClusterArchive;
use crate::tools::consistent_cut::{CutPlan, Inconsistency, cluster_of};

/// A stopped node whose data directory is on this machine.
struct StoppedNode {
    data: PathBuf,
    node: NodeId,
    cluster: NodeId,
    /// `None` for a partition that the node does not hold.
    partitions: Vec<Option<Survivor>>,
    homes: u32,
    _lock: DirectoryLock,
}

/// The reason for a new cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecoveryReason {
    /// The survivors are a minority. Acknowledged writes may be lost.
    MajorityLost,
    /// Log time must return to this machine's clock. The survivors must be a majority, so that the
    /// most complete log has all acknowledged writes.
    LogTimeAhead,
}

/// What a recovery would do. It holds the locks of the data directories.
pub struct RecoveryPlan {
    reason: RecoveryReason,
    stopped: Vec<StoppedNode>,
    /// The most complete replica of each partition.
    survivors: Vec<Survivor>,
    cut: CutPlan,
    /// The archive of each partition, and its end when the plan was made.
    archives: Vec<(Archive, LogIndex)>,
    /// The addresses of the running survivors, and their statuses when the plan was made.
    running: Vec<(Address, Vec<ClusterStatus>)>,
    /// The partitions, in order.
    pub partitions: Vec<PartitionPlan>,
}

/// What a recovery would do with a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionPlan {
    /// The position of the stopped node in the list.
    from: usize,
    /// The survivors are a majority of the voters.
    is_majority: bool,
    /// The data directory with the most complete log.
    pub data: PathBuf,
    /// The archive continues that log.
    pub ends_in_archive: bool,
    /// The last entry of that log, or of the archive.
    pub last: u64,
    /// The last entry that is known to be committed. The entries after it are kept.
    pub committed: u64,
    /// A log time, in microseconds since 1970, up to which nothing is lost.
    pub complete_until: u64,
    /// The first entry that the survivor still has. Older events are lost.
    pub events_from: u64,
    /// The voters that are not among the survivors.
    pub lost: Vec<u64>,
    /// A second site has fenced the partition. The new cluster has no fence.
    pub is_fenced: bool,
}

impl RecoveryPlan {
    /// Compares the survivors: stopped nodes, by their data directories, and running ones, by their
    /// addresses.
    ///
    /// # Errors
    /// A survivor cannot be read, they belong to different clusters, the cluster does not need a
    /// recovery, or a running node has the most complete log.
    pub fn new(
        service: &Arc<dyn Service>,
        settings: &Settings,
        stopped: &[PathBuf],
        running: &[Address],
        (reason, inconsistency): (RecoveryReason, Inconsistency),
    ) -> Result<RecoveryPlan, String> {
        let keyring = Keyring::open(service.schema(), settings)?;
        let mut stopped: Vec<StoppedNode> = stopped
            .iter()
            .map(|data| StoppedNode::open(data, settings, &keyring))
            .collect::<Result<_, _>>()?;
        let first = stopped.first().ok_or("a recovery needs the data directory of a survivor")?;
        let running: Vec<(&Address, Vec<ClusterStatus>)> = running
            .iter()
            .map(|at| Ok((at, admin::statuses(service.schema(), settings, at)?)))
            .collect::<Result<_, String>>()?;
        for (at, statuses) in &running {
            require_no_leader(at, statuses, reason)?;
        }
        // The operator may have omitted nodes that still run.
        for address in stopped.iter().flat_map(|node| PeerRegistry::stored_addresses(&node.data)) {
            let address = Address::peer(address);
            if let Ok(statuses) = admin::statuses(service.schema(), settings, &address) {
                require_no_leader(&address, &statuses, reason)?;
            }
        }
        let belongs = |cluster: &str, name: &dyn std::fmt::Display| {
            if cluster == first.cluster.to_string() {
                return Ok(());
            }
            Err(format!(
                "{} belongs to cluster {}, but {name} belongs to cluster {cluster}",
                first.data.display(),
                first.cluster
            ))
        };
        for node in &stopped {
            belongs(&node.cluster.to_string(), &node.data.display())?;
        }
        for (at, statuses) in &running {
            belongs(&statuses[0].cluster, at)?;
        }
        // Some nodes may not have learned of the last added partitions.
        let counts =
            stopped.iter().map(|it| it.partitions.len()).chain(running.iter().map(|it| it.1.len()));
        let (homes, all) = (first.homes, counts.max().unwrap_or(1));
        stopped.iter_mut().for_each(|node| node.partitions.resize_with(all, || None));
        require_best_logs(&stopped, &running)?;
        let mut partitions: Vec<PartitionPlan> = (0..all)
            .map(|partition| plan_partition(partition, &stopped, &running, reason))
            .collect::<Result<_, _>>()?;
        if reason == RecoveryReason::MajorityLost && partitions.iter().all(|it| it.is_majority) {
            return Err(
                "a majority of the voters survives, so nothing is lost: start these nodes with their \
                 usual command lines, then replace the others"
                    .to_owned(),
            );
        }
        let running = running.into_iter().map(|(at, statuses)| (at.clone(), statuses)).collect();
        let selected = partitions.iter().enumerate();
        let mut survivors = Vec::from_iter(
            selected.filter_map(|(number, it)| stopped[it.from].partitions[number].take()),
        );
        // A majority has all acknowledged writes, and needs no further source.
        let mut archives = Vec::new();
        if reason == RecoveryReason::MajorityLost && !settings.archive.is_empty() {
            let (url, timeline) = (&settings.archive, Some(timeline_of(stopped[0].cluster)));
            let archive = ClusterArchive::open(service.schema(), url, timeline);
            let added = archive.and_then(|it| add_archive(it, &mut survivors, &mut partitions));
            archives = added.map_err(|error| unread_archive(url, &error))?;
        }
        let clusters = vec![cluster_of(&**service, PartitionCount { homes, all: all as u32 })];
        let cut = CutPlan::find(clusters, inconsistency, &mut survivors, &mut |_, _, _| {})?;
        let earliest = partitions.iter().map(|plan| plan.complete_until).min().unwrap_or(0);
        for (number, plan) in (0..).zip(&mut partitions) {
            if let Some(LogIndex(last)) = cut.last(number).filter(|last| last.0 < plan.last) {
                (plan.committed, plan.complete_until) = (plan.committed.min(last), earliest);
            }
        }
        Ok(RecoveryPlan { reason, stopped, survivors, cut, archives, running, partitions })
    }

    /// Describes the writes that the survivors have, and that the recovery gives up because their
    /// causes in other partitions are lost.
    pub fn report(&self) -> String {
        self.cut.report()
    }

    /// Creates the data directory of the new cluster. `progress` receives the number of copied rows
    /// and the total of each partition. The data of the survivors stays as it is. Returns
    /// whether the old cluster is fenced, in words.
    ///
    /// # Errors
    /// The directory is not empty or cannot be written, or the data of a survivor is corrupt.
    pub fn run(
        self,
        service: &Arc<dyn Service>,
        settings: &Settings,
        data: &Path,
        progress: &mut dyn FnMut(u64, u64),
    ) -> Result<String, String> {
        let RecoveryPlan { reason, stopped, survivors, cut, archives, running, partitions } = self;
        let ended = timeline_of(stopped[0].cluster);
        let count = PartitionCount { homes: stopped[0].homes, all: partitions.len() as u32 };
        let new = NewData::create(service.schema(), data, settings, count)?;
        let mut ties = Vec::new();
        for (number, mut survivor) in (0..).zip(survivors) {
            if let Some(last) = cut.last(ties.len()) {
                survivor.give_up_after(last);
            }
            let restored = RestoredPartition::new(new.disk(number)?, new.log_options());
            let last = survivor.copy_to(restored, progress).map_err(|fault| fault.to_string())?;
            let mut replica =
                new.begin_timeline(service, number, EndedTimeline { id: ended, last })?;
            if reason == RecoveryReason::LogTimeAhead {
                timelines::reset_time(|tenant| {
                    replica.execute(|token| {
                        Input::command(token, PartitionCommand::ResetTime(ResetTime(tenant)))
                    })
                })?;
            }
            ties.push(replica.ties()?);
            replica.finish()?;
        }
        cut.check(&ties)?;
        if !new.reconcile(service)?.is_empty() {
            tracing::warn!("no named node has the last added partitions, so they begin empty");
        }
        if reason == RecoveryReason::LogTimeAhead {
            for (at, before) in &running {
                let now = admin::statuses(service.schema(), settings, at)?;
                let log_end = |status: &ClusterStatus| (status.last_term, status.last);
                if now.iter().map(log_end).ne(before.iter().map(log_end)) {
                    return Err(format!(
                        "the log of the node at {at} has changed, so the old cluster runs again; \
                         keep a majority of the voters stopped, and repeat the command"
                    ));
                }
            }
        }
        require_no_upload(archives)?;
        let successor = new.log_options().node;
        new.finish()?;
        let fenced = match &settings.archive[..] {
            "" => Err("the command has no archive".to_owned()),
            url => ClusterArchive::open(service.schema(), url, Some(ended))
                .and_then(|it| it.fence(successor)),
        };
        Ok(match fenced {
            Ok(()) => "The archive has a fence for the old cluster.\n".to_owned(),
            Err(error) => format!("The old cluster is NOT fenced: {error}\n"),
        })
    }
}

fn unread_archive(url: &str, error: &str) -> String {
    format!(
        "cannot use the archive {url}, which may have writes that the survivors lack: {error}\nTo \
         accept their loss, add --without-archive"
    )
}

/// Fails if an archive has grown since the plan, because its cluster is only unreachable.
fn require_no_upload(archives: Vec<(Archive, LogIndex)>) -> Result<(), String> {
    for (mut archive, last) in archives {
        if archive.end().map_err(|it| it.to_string())?.index > last {
            return Err(
                "the archive still grows, so the old cluster runs; stop it first".to_owned()
            );
        }
    }
    Ok(())
}

/// Gives the survivors the older states and the later entries of their archive. Returns its ends.
fn add_archive(
    archive: ClusterArchive,
    survivors: &mut [Survivor],
    plans: &mut [PartitionPlan],
) -> Result<Vec<(Archive, LogIndex)>, String> {
    if archive.partitions.len() > survivors.len() {
        return Err("it has an added partition that no survivor has; use `restore`".to_owned());
    }
    let mut ends = Vec::new();
    for ((mut archive, survivor), plan) in archive.partitions.into_iter().zip(survivors).zip(plans)
    {
        ends.push((archive.clone(), archive.end().map_err(|it| it.to_string())?.index));
        plan.is_fenced |= archive.is_fenced().map_err(|it| it.to_string())?;
        survivor.use_archive(archive.clone()).map_err(|it| it.to_string())?;
        if let Some(end) = survivor.use_later_entries(archive).map_err(|it| it.to_string())? {
            (plan.last, plan.committed, plan.complete_until) =
                (end.index.0, end.index.0, end.time.0);
            plan.ends_in_archive = true;
        }
    }
    Ok(ends)
}

impl StoppedNode {
    fn open(data: &Path, settings: &Settings, keyring: &Keyring) -> Result<StoppedNode, String> {
        let shown = data.display();
        if !identity::is_initialized(data)? {
            return Err(format!("{shown} is not the data directory of a node"));
        }
        let lock = DirectoryLock::acquire(data, "recovering the cluster")?;
        let node = identity::node_id(data)?;
        let cluster = cluster::read(data)?.map_or(node, |cluster| cluster.creator);
        let count = partition_count::read_or_set_count(data, 0, None)?;
        let options = LogOptions { segment_bytes: settings.segment_bytes, node };
        let open = |partition| {
            Folder::of_partition(&folder_of(data, partition, count.homes), keyring, partition)
                .and_then(|disk| match vacancy::is_vacant(&*disk)? {
                    true => Ok(None),
                    false => Survivor::open(&disk, options)
                        .map(|it| Some(it).filter(|it| !it.members().is_empty())),
                })
                .map_err(|fault| format!("cannot recover from {shown}: {fault}"))
        };
        let partitions = (0..count.all).map(open).collect::<Result<_, _>>()?;
        Ok(StoppedNode {
            data: data.to_owned(),
            node,
            cluster,
            partitions,
            homes: count.homes,
            _lock: lock,
        })
    }
}

/// Fails if the node at an address knows a leader: the cluster can still commit writes then, and a
/// recovery would create a second cluster beside it.
fn require_no_leader(
    address: &Address,
    statuses: &[ClusterStatus],
    reason: RecoveryReason,
) -> Result<(), String> {
    if statuses.iter().all(|status| status.leader.is_none()) {
        return Ok(());
    }
    if statuses.iter().any(|status| status.is_placed && status.leader.is_none()) {
        return Err(format!(
            "some partitions of the node at {address} still accept writes; stop all nodes, because a \
             recovery replaces the whole cluster"
        ));
    }
    if reason == RecoveryReason::LogTimeAhead {
        return Err(format!(
            "the node at {address} has a leader, so the cluster still accepts writes; stop a \
             majority of the voters, and try again after a few seconds"
        ));
    }
    Err(format!(
        "the node at {address} has a leader, so the cluster works without a recovery; replace the \
         lost nodes instead (if they were stopped only now, try again in a few seconds)"
    ))
}

/// Fails if a running node has a more complete log than all stopped ones.
fn require_best_logs(
    stopped: &[StoppedNode],
    running: &[(&Address, Vec<ClusterStatus>)],
) -> Result<(), String> {
    let best_stopped = |partition: usize| {
        stopped
            .iter()
            .flat_map(|node| &node.partitions[partition])
            .map(Survivor::log_end)
            .max()
            .unwrap_or_default()
    };
    let log_end =
        |it: &ClusterStatus| LogEnd { term: Term(it.last_term), index: LogIndex(it.last) };
    let names = Vec::from_iter(running.iter().map(|(at, _)| at.to_string()));
    let logs = running.iter().map(|(_, all)| {
        (0..stopped[0].partitions.len())
            .map(|it| all.get(it).map(log_end).unwrap_or_default())
            .collect()
    });
    let running = names.iter().map(String::as_str).zip(logs);
    let stopped = Vec::from_iter((0..stopped[0].partitions.len()).map(best_stopped));
    advise(&stopped, &Vec::from_iter(running)).map_or(Ok(()), Err)
}

/// Names the running nodes that a recovery needs. Each node has a log end for each partition.
fn advise(stopped: &[LogEnd], running: &[(&str, Vec<LogEnd>)]) -> Option<String> {
    let best = |at: usize| running.iter().map(|(_, logs)| logs[at]).fold(stopped[at], LogEnd::max);
    let partition = (0..stopped.len()).find(|at| best(*at) > stopped[*at])?;
    let has_all = |logs: &[LogEnd]| (0..stopped.len()).all(|at| logs[at] == best(at));
    if let Some((at, _)) = running.iter().find(|(_, logs)| has_all(logs)) {
        return Some(format!(
            "the running node at {at} has the most complete log of partition {partition}; start this \
             node again, stop that one, and run the command on its machine"
        ));
    }
    let is_needed = |logs: &[LogEnd]| logs.iter().zip(stopped).any(|(log, own)| log > own);
    let needed = running.iter().filter(|(_, logs)| is_needed(logs)).map(|(at, _)| *at);
    Some(format!(
        "no single node has the most complete logs of all partitions; stop the nodes at {}, copy \
         their data directories to this machine, and name each of them with another --data",
        Vec::from_iter(needed).join(" and ")
    ))
}

fn plan_partition(
    partition: usize,
    stopped: &[StoppedNode],
    running: &[(&Address, Vec<ClusterStatus>)],
    reason: RecoveryReason,
) -> Result<PartitionPlan, String> {
    let held = stopped
        .iter()
        .enumerate()
        .filter_map(|(at, it)| Some((at, it.partitions[partition].as_ref()?)));
    let held = Vec::from_iter(held);
    let logs = Vec::from_iter(held.iter().map(|(_, survivor)| survivor.log_end()));
    let (from, survivor) = most_complete(&logs).map(|best| held[best]).ok_or_else(|| {
        format!(
            "no named node holds partition {partition}; add one with --data, or restore a backup"
        )
    })?;
    let node = &stopped[from];
    let members = survivor.members();
    // A node that cannot vote in some partition counts as lost in all partitions, because they are
    // recovered together.
    let clean =
        stopped.iter().filter(|node| !node.partitions.iter().flatten().any(Survivor::is_unclean));
    let voting = running.iter().filter(|(_, statuses)| !statuses.iter().any(|it| it.is_rejoining));
    // The members of an outdated log include nodes that have deleted their replicas since.
    let clean = clean.filter(|node| node.partitions[partition].is_some());
    let voting =
        voting.filter(|(_, statuses)| statuses.get(partition).is_some_and(|it| !it.is_remote));
    let mut survivors: Vec<PeerId> = clean.map(|node| PeerId::of(node.node)).collect();
    survivors.extend(voting.map(|(_, statuses)| PeerId(statuses[partition].node)));
    let is_majority = have_quorum(members, &survivors);
    if reason == RecoveryReason::LogTimeAhead && !is_majority {
        return Err(format!(
            "the named nodes are not a majority of the voters of partition {partition}, and may \
             lack acknowledged writes; name more nodes with --survivor or --data (nodes that must \
             rejoin after an unclean stop do not count, see docs/operate/durability.md)"
        ));
    }
    let Time(complete_until) = survivor.time();
    Ok(PartitionPlan {
        from,
        is_majority,
        data: node.data.clone(),
        ends_in_archive: false,
        last: survivor.log_end().index.0,
        committed: survivor.committed().0,
        complete_until,
        events_from: survivor.first_entry().0,
        is_fenced: survivor.is_fenced(),
        lost: members
            .voters
            .iter()
            .copied()
            .filter(|voter| !survivors.contains(&PeerId(*voter)))
            .collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advice_never_leads_back_to_the_first_survivor() {
        let logs = |last: [u64; 2]| last.map(|it| LogEnd { term: Term(1), index: LogIndex(it) });
        let advice = |own, other| advise(&logs(own), &[("b:1", logs(other).to_vec())]);
        assert_eq!(advice([5, 5], [5, 4]), None);
        assert!(advice([5, 4], [5, 5]).unwrap().contains("run the command on its machine"));
        assert!(advice([5, 4], [4, 5]).unwrap().contains("stop the nodes at b:1, copy"));
    }
}
