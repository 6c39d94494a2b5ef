//! Creates the data directory of a new cluster from a backup file, and verifies backup files.
//!
//! Invariant: no command uses an incomplete data directory. The file `restoring` exists from before
//! the first write until everything is durable, and [`DirectoryLock`] rejects the directory
//! meanwhile.

use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use onebox_replica::copies::Progress;
use onebox_replica::copies::restore::RestoredPartition;
use onebox_replica::{
    Bootstrap, EndedTimeline, Input, Origin, PartitionCommand, Replica, ReplicaConfig,
};
use onebox_service::{Schema, Service};
use onebox_store::Disk;
use onebox_store::log::LogOptions;
use onebox_store::names::NodeId;

use super::content::{self, BackupCopy};
use crate::access::client_ids::timeline_of;
use crate::directory::directory_lock::{DirectoryLock, Restoring};
use crate::directory::folder::Folder;
use crate::directory::identity;
use crate::directory::keyring::Keyring;
use crate::directory::partition_count::{self, PartitionCount, folder_of};
use crate::settings::Settings;
use crate::startup::cluster;
use crate::startup::opening::replica_config;
use crate::tools::added_partitions::{self, Mentioned};
use crate::tools::consistent_cut::{
    CutPlan, Inconsistency, RestoredService, cluster_of, if_several,
};
use crate::tools::offline_replica::OfflineReplica;

/// The content of a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupSummary {
    /// The name of the cluster.
    pub cluster: String,
    /// The wall clock at the beginning of the backup, in microseconds since 1970.
    pub created_at: u64,
    /// The partitions, in order.
    pub partitions: Vec<PartitionSummary>,
    /// The number of partitions with which the cluster was created.
    pub homes: u32,
    /// The length of the file.
    pub bytes: u64,
}

impl BackupSummary {
    fn count(&self) -> PartitionCount {
        PartitionCount { homes: self.homes, all: self.partitions.len() as u32 }
    }
}

/// The content of a backup for one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionSummary {
    /// The log index of the state.
    pub entry: u64,
    /// The number of rows.
    pub rows: u64,
    /// The first entry that the backup contains. It is 1 unless the cluster has lost old events.
    pub events_from: u64,
}

/// The progress of a verification or a restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestoreProgress {
    /// The position in the file, and its length. A restore reads the file twice.
    Bytes(u64, u64),
    /// The search for a consistent cut has reached this entry of a partition.
    Cut(u32, u64),
}

/// A service whose backup is a file.
pub type FileRestore<'a> = RestoredService<'a, PathBuf>;
/// The content of each backup, and the report of their consistent cut.
pub(crate) type Restored = (Vec<BackupSummary>, String);

/// Verifies backup files completely, and searches their consistent cut.
///
/// # Errors
/// A file cannot be read, belongs to another service, is incomplete, or was changed.
pub fn verify(
    services: &[FileRestore<'_>],
    inconsistency: Inconsistency,
    progress: &mut dyn FnMut(RestoreProgress),
) -> Result<Restored, String> {
    let (summaries, _, plan) = plan(services, inconsistency, progress)?;
    Ok((summaries, plan.report()))
}

fn plan(
    services: &[FileRestore<'_>],
    inconsistency: Inconsistency,
    progress: &mut dyn FnMut(RestoreProgress),
) -> Result<(Vec<BackupSummary>, Vec<BackupCopy>, CutPlan), String> {
    let (mut summaries, mut copies, mut clusters) = (Vec::new(), Vec::new(), Vec::new());
    for RestoredService { service, settings, from, .. } in services {
        let keyring = Keyring::open(service.schema(), settings)?;
        let bytes = &mut |bytes, total| progress(RestoreProgress::Bytes(bytes, total));
        let (summary, partitions) = content::verify(service.schema(), &keyring, from, bytes)?;
        clusters.push(cluster_of(&***service, summary.count()));
        summaries.push(summary);
        copies.extend(partitions);
    }
    let entries = &mut |_, partition, step| {
        if let Progress::Entries(at) = step {
            progress(RestoreProgress::Cut(partition, at.index.0));
        }
    };
    let plan = CutPlan::find(clusters, inconsistency, if_several(&mut copies), entries)?;
    Ok((summaries, copies, plan))
}

/// Creates the data directories of new clusters from backups, as one moment. Each cluster has one
/// node, and begins with outgoing work paused.
///
/// # Errors
/// A backup is not valid, or a directory is not empty or cannot be written. No node starts with an
/// incomplete directory.
pub fn restore(
    services: &[FileRestore<'_>],
    inconsistency: Inconsistency,
    progress: &mut dyn FnMut(RestoreProgress),
) -> Result<Restored, String> {
    let (summaries, copies, plan) = plan(services, inconsistency, progress)?;
    let mut warnings = String::new();
    let (mut copies, mut ties, mut directories) = (copies.into_iter(), Vec::new(), Vec::new());
    for (RestoredService { service, settings, from, data }, summary) in
        services.iter().zip(&summaries)
    {
        let ended = identity::parse_cluster_name(&summary.cluster).ok_or_else(|| {
            format!("the backup {} is corrupt: the name of the cluster is invalid", from.display())
        })?;
        let count = summary.count();
        let new = NewData::create(service.schema(), data, settings, count)?;
        for (partition, copy) in (0..count.all).zip(&mut copies) {
            let restored = RestoredPartition::new(new.disk(partition)?, new.log_options());
            let bytes = &mut |bytes, total| progress(RestoreProgress::Bytes(bytes, total));
            let last = copy.write_to(restored, plan.last(ties.len()), bytes)?;
            let ended = EndedTimeline { id: timeline_of(ended), last };
            let replica = new.begin_timeline(service, partition, ended)?;
            ties.push(replica.ties()?);
            replica.finish()?;
        }
        warnings += &new.reconcile(service)?;
        directories.push(new);
    }
    let report = plan.check(&ties)? + &warnings;
    directories.into_iter().try_for_each(NewData::finish)?;
    Ok((summaries, report))
}

/// The data directory of a new cluster while it is being written.
pub(crate) struct NewData<'a> {
    data: PathBuf,
    settings: &'a Settings,
    keyring: Keyring,
    restoring: Restoring,
    node: NodeId,
    partitions: PartitionCount,
    mentioned: Cell<Mentioned>,
}

impl NewData<'_> {
    /// Begins with an empty directory, or one with an interrupted restore.
    pub(crate) fn create<'a>(
        schema: &Schema,
        data: &Path,
        settings: &'a Settings,
        partitions: PartitionCount,
    ) -> Result<NewData<'a>, String> {
        NewData::resume(schema, data, settings, partitions, None)
    }

    /// Like `create`, but keeps the files of an interrupted restore with the same purpose.
    pub(crate) fn resume<'a>(
        schema: &Schema,
        data: &Path,
        settings: &'a Settings,
        partitions: PartitionCount,
        purpose: Option<&str>,
    ) -> Result<NewData<'a>, String> {
        let keyring = Keyring::open(schema, settings)?;
        Folder::open(data).map_err(|fault| fault.to_string())?;
        let restoring = DirectoryLock::begin_restore(data, purpose)?;
        let node = identity::node_id(data)?;
        partitions.store(data)?;
        Ok(NewData {
            data: data.to_owned(),
            settings,
            keyring,
            restoring,
            node,
            partitions,
            mentioned: Cell::default(),
        })
    }

    /// Makes the next restore start over, because the following steps cannot be repeated.
    pub(crate) fn forbid_resuming(&self) -> Result<(), String> {
        self.restoring.set_purpose(None)
    }

    pub(crate) fn disk(&self, partition: u32) -> Result<Arc<dyn Disk>, String> {
        let folder = folder_of(&self.data, partition, self.partitions.homes);
        Folder::of_partition(&folder, &self.keyring, partition).map_err(|fault| fault.to_string())
    }

    pub(crate) fn log_options(&self) -> LogOptions {
        LogOptions { segment_bytes: self.settings.segment_bytes, node: self.node }
    }

    /// Applies the log of a restored partition.
    pub(crate) fn open(
        &self,
        service: &Arc<dyn Service>,
        partition: u32,
    ) -> Result<OfflineReplica, String> {
        let disk = self.disk(partition)?;
        let seed = u64::from_le_bytes(identity::entropy()?);
        let config =
            replica_config(self.settings, self.node, Bootstrap::Single, seed, self.partitions.all)?;
        let config =
            ReplicaConfig { origin: Origin::of(partition, self.partitions.homes), ..config };
        let opened =
            Replica::open(&disk, Arc::clone(service), config).map_err(|fault| fault.to_string())?;
        let failed = |error| format!("cannot restore partition {partition}: {error}");
        OfflineReplica::start(opened, disk).map_err(failed)
    }

    /// Applies the log of a restored partition, and begins the timeline of the new cluster.
    pub(crate) fn begin_timeline(
        &self,
        service: &Arc<dyn Service>,
        partition: u32,
        ended: EndedTimeline,
    ) -> Result<OfflineReplica, String> {
        let mut replica = self.open(service, partition)?;
        let begun =
            replica.execute(|token| Input::command(token, PartitionCommand::BeginTimeline(ended)));
        begun.map_err(|error| format!("cannot restore partition {partition}: {error}"))?;
        self.mentioned.set(self.mentioned.get().with(&replica)?);
        Ok(replica)
    }

    /// Leaves the list in the first partition as it is, because no node will use the directory.
    pub(crate) fn keep_list(&self) {
        self.mentioned.set(Mentioned { listed: self.partitions.all, used: 0 });
    }

    /// Removes an added partition that had no entry at the restored moment.
    pub(crate) fn discard(&self, partition: u32) -> Result<(), String> {
        partition_count::remove_folder(&partition_count::own_folder(&self.data, partition))
    }

    /// See [`added_partitions::reconcile`].
    pub(crate) fn reconcile(&self, service: &Arc<dyn Service>) -> Result<String, String> {
        added_partitions::reconcile(&self.data, self.partitions, self.mentioned.get(), |it| {
            self.open(service, it)
        })
    }

    /// Completes the directory. Nodes can use it from now on.
    pub(crate) fn finish(self) -> Result<(), String> {
        cluster::create_restored(&self.data, self.node)?;
        identity::set_initialized(&self.data)?;
        self.restoring.finish()
    }
}
