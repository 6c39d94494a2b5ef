//! Creates the data directory of a new cluster from a backup file, and verifies backup files.
//!
//! Invariant: no command uses an incomplete data directory. The file `restoring` exists from before
//! the first write until everything is durable, and [`DirectoryLock`] rejects the directory
//! meanwhile.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use onebox_replica::encryption::decrypt_rows;
use onebox_replica::restore::{EntriesCheck, RestoredPartition, RowsCheck};
use onebox_replica::{Bootstrap, EndedTimeline, Input, Replica};
use onebox_service::{Fault, Schema, Service};
use onebox_store::keys::Keys;
use onebox_store::log::LogOptions;
use onebox_store::names::NodeId;
use onebox_store::{Disk, LogIndex};

use super::file::{BackupReader, Header, RecordBody};
use crate::client_ids::timeline_of;
use crate::directory_lock::{DirectoryLock, Restoring};
use crate::folder::Folder;
use crate::keyring::Keyring;
use crate::offline_replica::OfflineReplica;
use crate::opening::replica_config;
use crate::partitions::{PARTITIONS_MAX, folder_of};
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

/// Verifies a backup file completely. `progress` receives the bytes read and the total.
///
/// # Errors
/// The file cannot be read, belongs to another service, is incomplete, or was changed.
pub fn verify(
    schema: &Schema,
    settings: &Settings,
    from: &Path,
    progress: &mut dyn FnMut(u64, u64),
) -> Result<BackupSummary, String> {
    let mut reader = open(schema, from)?;
    let mut partitions = Vec::new();
    let keyring = Keyring::open(schema, settings)?;
    for keys in (0..reader.header.partitions).map(|partition| keyring.keys(partition)) {
        partitions.push(read_partition(&mut reader, &keys, &mut |_| Ok(()), progress)?);
    }
    expect_end(&mut reader)?;
    Ok(BackupSummary::new(&reader.header, partitions, reader.bytes()))
}

/// Reads and verifies the rows and then the entries of the next partition. Passes each record to
/// `write`.
fn read_partition(
    reader: &mut BackupReader,
    keys: &Keys,
    write: &mut dyn FnMut(RecordBody) -> Result<(), Fault>,
    progress: &mut dyn FnMut(u64, u64),
) -> Result<PartitionSummary, String> {
    let mut rows = RowsCheck::default();
    let mut entries: Option<(LogIndex, EntriesCheck)> = None;
    loop {
        let record = reader.next()?.ok_or_else(|| reader.corrupt("a partition is missing"))?;
        let record = match record {
            RecordBody::Rows(chunk) => {
                RecordBody::Rows(decrypt_rows(keys, chunk).map_err(|fault| fault.to_string())?)
            }
            RecordBody::Header(_) | RecordBody::Entries(_) => record,
        };
        let checked = match (&record, &mut entries) {
            (RecordBody::Rows(chunk), None) => rows.add(chunk).and_then(|()| {
                if rows.is_complete() {
                    let entry = LogIndex(chunk.snapshot_index);
                    entries = Some((entry, EntriesCheck::new(chunk)?));
                }
                Ok(())
            }),
            (RecordBody::Entries(chunk), Some((_, entries))) => entries.add(chunk),
            _ => return Err(reader.corrupt("a record is not in its place")),
        };
        checked.map_err(|fault| reader.corrupt(&fault.to_string()))?;
        write(record).map_err(|fault| fault.to_string())?;
        progress(reader.bytes(), reader.bytes_total());
        if let Some((LogIndex(entry), entries)) = &entries
            && entries.is_complete()
        {
            let (rows, events_from) = (rows.rows(), entries.first().0);
            return Ok(PartitionSummary { entry: *entry, rows, events_from });
        }
    }
}

fn expect_end(reader: &mut BackupReader) -> Result<(), String> {
    match reader.next()? {
        None => Ok(()),
        Some(_) => Err(reader.corrupt("it has more partitions than its header states")),
    }
}

fn open(schema: &Schema, from: &Path) -> Result<BackupReader, String> {
    let reader = BackupReader::open(from)?;
    let Header { service, partitions, .. } = &reader.header;
    if service != schema.service {
        return Err(format!(
            "the backup {} is of the service {service}, and this program runs {}",
            from.display(),
            schema.service
        ));
    }
    if !(1..=PARTITIONS_MAX).contains(partitions) {
        return Err(reader.corrupt("the number of partitions is invalid"));
    }
    Ok(reader)
}

/// Creates the data directory of a new cluster from a backup. The new cluster has one node, and
/// begins with outgoing work paused. `progress` receives the bytes read and the total, first for
/// the verification, then for the restore.
///
/// # Errors
/// The backup is not valid, or the directory is not empty or cannot be written. No node starts with
/// an incomplete directory.
pub fn restore(
    service: &Arc<dyn Service>,
    settings: &Settings,
    from: &Path,
    data: &Path,
    progress: &mut dyn FnMut(u64, u64),
) -> Result<BackupSummary, String> {
    let summary = verify(service.schema(), settings, from, progress)?;
    let mut reader = open(service.schema(), from)?;
    let ended = cluster::parse_name(&reader.header.cluster)
        .ok_or_else(|| reader.corrupt("the name of the cluster is invalid"))?;
    let new = NewData::create(service.schema(), data, settings, reader.header.partitions)?;
    for partition in 0..new.partitions {
        let mut restored = RestoredPartition::new(new.disk(partition)?, new.log_options());
        let mut write = |record| match record {
            RecordBody::Rows(chunk) => restored.add_rows(chunk),
            RecordBody::Entries(chunk) => restored.add_chunk(chunk),
            RecordBody::Header(_) => Ok(()),
        };
        read_partition(&mut reader, &new.keyring.keys(partition), &mut write, progress)?;
        let last = restored.finish().map_err(|fault| fault.to_string())?;
        new.begin_timeline(service, partition, EndedTimeline { id: timeline_of(ended), last })?
            .finish()?;
    }
    expect_end(&mut reader)?;
    new.finish()?;
    Ok(summary)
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
