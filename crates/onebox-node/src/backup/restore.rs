//! Creates the data directory of a new cluster from a backup file, and verifies backup files.
//!
//! Invariant: no command uses an incomplete data directory. The file `restoring` exists from before
//! the first write until everything is durable, and [`DirectoryLock`] rejects the directory
//! meanwhile.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use onebox_replica::archive::Progress;
use onebox_replica::restore::RestoredPartition;
use onebox_replica::{Bootstrap, EndedTimeline, Input, Replica};
use onebox_service::{Schema, Service};
use onebox_store::Disk;
use onebox_store::log::LogOptions;
use onebox_store::names::NodeId;

use super::content::{self, BackupCopy};
use super::file::Header;
use crate::client_ids::timeline_of;
use crate::consistent_cut::{CutPlan, Inconsistency};
use crate::directory_lock::{DirectoryLock, Restoring};
use crate::folder::Folder;
use crate::keyring::Keyring;
use crate::offline_replica::OfflineReplica;
use crate::opening::replica_config;
use crate::partitions::folder_of;
use crate::settings::Settings;
use crate::{cluster, identity, partitions};

/// The content of a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupSummary {
    /// The name of the cluster.
    pub cluster: String,
    /// The wall clock at the beginning of the backup, in microseconds since 1970.
    pub created_at: u64,
    /// The partitions, in order.
    pub partitions: Vec<PartitionSummary>,
    /// The length of the file.
    pub bytes: u64,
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

impl BackupSummary {
    pub(super) fn new(
        header: &Header,
        partitions: Vec<PartitionSummary>,
        bytes: u64,
    ) -> BackupSummary {
        let Header { cluster, created_at, .. } = header.clone();
        BackupSummary { cluster, created_at, partitions, bytes }
    }
}

/// The progress of a verification or a restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestoreProgress {
    /// The position in the file, and its length. A restore reads the file twice.
    Bytes(u64, u64),
    /// The search for a consistent cut has reached this entry of a partition.
    Cut(u32, u64),
}

/// Verifies a backup file completely. Also returns the report of its consistent cut.
///
/// # Errors
/// The file cannot be read, belongs to another service, is incomplete, or was changed.
pub fn verify(
    service: &dyn Service,
    settings: &Settings,
    (from, inconsistency): (&Path, Inconsistency),
    progress: &mut dyn FnMut(RestoreProgress),
) -> Result<(BackupSummary, String), String> {
    let (summary, _, plan) = plan(service, settings, (from, inconsistency), progress)?;
    Ok((summary, plan.report()))
}

fn plan(
    service: &dyn Service,
    settings: &Settings,
    (from, inconsistency): (&Path, Inconsistency),
    progress: &mut dyn FnMut(RestoreProgress),
) -> Result<(BackupSummary, Vec<BackupCopy>, CutPlan), String> {
    let schema = service.schema();
    let keyring = Keyring::open(schema, settings)?;
    let bytes = &mut |bytes, total| progress(RestoreProgress::Bytes(bytes, total));
    let (summary, mut copies) = content::verify(schema, &keyring, from, bytes)?;
    let entries = &mut |partition, step| {
        if let Progress::Entries(at) = step {
            progress(RestoreProgress::Cut(partition, at.index.0));
        }
    };
    let plan = CutPlan::find(service, inconsistency, &mut copies, entries)?;
    Ok((summary, copies, plan))
}

/// Creates the data directory of a new cluster from a backup. The new cluster has one node, and
/// begins with outgoing work paused. Also returns the report of the consistent cut.
///
/// # Errors
/// The backup is not valid, or the directory is not empty or cannot be written. No node starts with
/// an incomplete directory.
pub fn restore(
    service: &Arc<dyn Service>,
    settings: &Settings,
    from: (&Path, Inconsistency),
    data: &Path,
    progress: &mut dyn FnMut(RestoreProgress),
) -> Result<(BackupSummary, String), String> {
    let (summary, copies, plan) = plan(&**service, settings, from, progress)?;
    let ended = cluster::parse_name(&summary.cluster).ok_or_else(|| {
        format!("the backup {} is corrupt: the name of the cluster is invalid", from.0.display())
    })?;
    let new = NewData::create(service.schema(), data, settings, copies.len() as u32)?;
    let mut ties = Vec::new();
    for (partition, copy) in (0..).zip(copies) {
        let restored = RestoredPartition::new(new.disk(partition)?, new.log_options());
        let bytes = &mut |bytes, total| progress(RestoreProgress::Bytes(bytes, total));
        let last = copy.write_to(restored, plan.last(partition), bytes)?;
        let ended = EndedTimeline { id: timeline_of(ended), last };
        let replica = new.begin_timeline(service, partition, ended)?;
        ties.push(replica.ties()?);
        replica.finish()?;
    }
    let report = plan.check(&**service, &ties)?;
    new.finish().map(|()| (summary, report))
}

/// The data directory of a new cluster while it is being written.
pub(crate) struct NewData<'a> {
    data: PathBuf,
    settings: &'a Settings,
    keyring: Keyring,
    restoring: Restoring,
    node: NodeId,
    partitions: u32,
}

impl NewData<'_> {
    /// Begins with an empty directory, or one with an interrupted restore.
    pub(crate) fn create<'a>(
        schema: &Schema,
        data: &Path,
        settings: &'a Settings,
        partitions: u32,
    ) -> Result<NewData<'a>, String> {
        NewData::resume(schema, data, settings, partitions, None)
    }

    /// Like `create`, but keeps the files of an interrupted restore with the same purpose.
    pub(crate) fn resume<'a>(
        schema: &Schema,
        data: &Path,
        settings: &'a Settings,
        partitions: u32,
        purpose: Option<&str>,
    ) -> Result<NewData<'a>, String> {
        let keyring = Keyring::open(schema, settings)?;
        Folder::open(data).map_err(|fault| fault.to_string())?;
        let restoring = DirectoryLock::begin_restore(data, purpose)?;
        let node = identity::node_id(data)?;
        partitions::read_or_set_count(data, partitions, None)?;
        Ok(NewData { data: data.to_owned(), settings, keyring, restoring, node, partitions })
    }

    /// Makes the next restore start over, because the following steps cannot be repeated.
    pub(crate) fn forbid_resuming(&self) -> Result<(), String> {
        self.restoring.set_purpose(None)
    }

    pub(crate) fn disk(&self, partition: u32) -> Result<Arc<dyn Disk>, String> {
        let folder = folder_of(&self.data, partition, self.partitions);
        Folder::of_partition(&folder, &self.keyring, partition).map_err(|fault| fault.to_string())
    }

    pub(crate) fn log_options(&self) -> LogOptions {
        LogOptions { segment_bytes: self.settings.segment_bytes, node: self.node }
    }

    /// Applies the log of a restored partition, and begins the timeline of the new cluster.
    pub(crate) fn begin_timeline(
        &self,
        service: &Arc<dyn Service>,
        partition: u32,
        ended: EndedTimeline,
    ) -> Result<OfflineReplica, String> {
        let disk = self.disk(partition)?;
        let seed = u64::from_le_bytes(identity::entropy()?);
        let config =
            replica_config(self.settings, self.node, Bootstrap::Single, seed, self.partitions)?;
        let opened =
            Replica::open(&disk, Arc::clone(service), config).map_err(|fault| fault.to_string())?;
        let failed = |error| format!("cannot restore partition {partition}: {error}");
        let mut replica = OfflineReplica::start(opened, disk).map_err(failed)?;
        replica.execute(|token| Input::BeginTimeline(token, ended)).map_err(failed)?;
        Ok(replica)
    }

    /// Completes the directory. Nodes can use it from now on.
    pub(crate) fn finish(self) -> Result<(), String> {
        cluster::create_restored(&self.data, self.node)?;
        identity::set_initialized(&self.data)?;
        self.restoring.finish()
    }
}
