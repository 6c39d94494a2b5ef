//! Fetches the rows and the log entries of all partitions from a node, and writes them to a backup
//! file or an archive. Or fetches only the rows, and writes them to a data directory.

use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use onebox_replica::archive::{CheckpointUpload, Descriptor, EntriesUpload};
use onebox_replica::encryption::encrypt_rows;
use onebox_replica::peer::{PeerBody, SnapshotChunk, SnapshotRequest};
use onebox_replica::restore::{EntriesCheck, RestoredPartition, RowsCheck};
use onebox_service::{Fault, Format, Schema, Service};
use onebox_store::keys::Keys;
use onebox_store::log::LogEntry;
use prost::Message;
use tokio::time::Instant;

use super::file::{BackupWriter, Header, LaterEntries, RecordBody};
use super::restore::{BackupSummary, NewData, PartitionSummary};
use crate::admin::{self, ClusterStatus};
use crate::client_ids::timeline_of;
use crate::clocks::micros;
use crate::keyring::Keyring;
use crate::peers::ObserverConnection;
use crate::settings::Settings;
use crate::{archive, cluster};

/// The time after which a backup no longer waits for missing old events, if the node fetches none.
const EVENTS_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval between two checks whether the node has all events.
const EVENTS_INTERVAL: Duration = Duration::from_millis(200);

/// Decides what happens if the node lacks old events and cannot get them from its peers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MissingEvents {
    /// The backup fails.
    Refused,
    /// The backup contains the events that the node has.
    Allowed,
}

/// The progress of a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BackupProgress {
    /// The backup has not begun: the node is fetching old events from its peers.
    Waiting {
        /// The number of events that the node lacks.
        missing: u64,
    },
    /// A partition is being read.
    Partition(PartitionProgress),
}

/// The progress of the partition that is being read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionProgress {
    /// The partition that is being read, from 0.
    pub partition: u32,
    /// Rows of this partition so far.
    pub rows: u64,
    /// Rows of this partition.
    pub rows_total: u64,
    /// The last log entry so far.
    pub entry: u64,
    /// The last log entry of this partition.
    pub entry_last: u64,
    /// Bytes of the file so far.
    pub bytes: u64,
}

/// Writes the rows and the log of all partitions to a new file. They contain everything that was
/// committed before the call. `at` is the address of any node, see [`admin::address`].
///
/// # Errors
/// The node cannot be reached or has no state, or the file cannot be written. There is no new file
/// then.
pub fn backup(
    schema: &Schema,
    settings: &Settings,
    at: &str,
    to: &Path,
    missing_events: MissingEvents,
    progress: &mut dyn FnMut(BackupProgress),
) -> Result<BackupSummary, String> {
    let before = await_events(schema, settings, at, missing_events, progress)?;
    let committed = committed_at_leaders(schema, settings, &before)?;
    let header = Header {
        service: schema.service.to_owned(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        cluster: before[0].cluster.clone(),
        partitions: before[0].partitions,
        created_at: SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, micros),
    };
    let format = before.iter().map(|status| status.format).max().unwrap_or_default();
    let mut writer = BackupWriter::create(to, header.clone(), format)?;
    let fetched =
        admin::block_on(fetch_all(schema, settings, at, &committed, &mut writer, progress));
    // Without these entries, a restore must rebuild the later partitions from their events.
    let fetched = fetched.and_then(|partitions| {
        if partitions.len() > 1 && format >= Format::V4 {
            let committed = committed_now(schema, settings, at)?;
            let ranges = partitions.iter().zip(committed).map(|(it, last)| it.entry + 1..=last);
            admin::block_on(fetch_later_entries(schema, settings, at, ranges, &mut writer))?;
        }
        Ok(partitions)
    });
    match fetched {
        Ok(partitions) => {
            let bytes = writer.finish()?;
            Ok(BackupSummary::new(&header, partitions, bytes))
        }
        Err(error) => {
            writer.discard();
            Err(error)
        }
    }
}

/// Writes the entries that bring all partitions past the moment of the newest rows. That moment is a
/// consistent cut.
async fn fetch_later_entries(
    schema: &Schema,
    settings: &Settings,
    at: &str,
    ranges: impl Iterator<Item = RangeInclusive<u64>>,
    writer: &mut BackupWriter,
) -> Result<(), String> {
    let mut connection = ObserverConnection::open(schema, settings, at, "backup").await?;
    for (partition, (mut next, last)) in (0..).zip(ranges.map(RangeInclusive::into_inner)) {
        while next <= last {
            let chunk = connection.entries(partition, next, last).await?;
            if chunk.entries.first().is_none_or(|entry| entry.index != next) {
                return Err(format!("the node does not have entry {next}; use another node"));
            }
            next += chunk.entries.len() as u64;
            writer.add(RecordBody::LaterEntries(LaterEntries { partition, chunk }))?;
        }
    }
    Ok(())
}

/// Adds a checkpoint and the missing entries of all partitions to an archive. They contain
/// everything that was committed before the call. The node needs no setting `archive`.
///
/// # Errors
/// The node cannot be reached or has no state, or the store failed. Uploaded entries stay.
pub fn backup_to_archive(
    schema: &Schema,
    settings: &Settings,
    at: &str,
    url: &str,
    missing_events: MissingEvents,
    progress: &mut dyn FnMut(BackupProgress),
) -> Result<BackupSummary, String> {
    let store = archive::open_store(url)?;
    let keyring = Keyring::open(schema, settings)?;
    let before = await_events(schema, settings, at, missing_events, progress)?;
    let committed = committed_at_leaders(schema, settings, &before)?;
    let ClusterStatus { cluster, partitions, .. } = before[0].clone();
    let timeline = cluster::parse_name(&cluster).map(timeline_of);
    let timeline = timeline.ok_or("the node sent an invalid name of its cluster")?;
    let created_at = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, micros);
    let mut summary = BackupSummary { cluster, created_at, partitions: Vec::new(), bytes: 0 };
    let progress = &mut |partition| progress(BackupProgress::Partition(partition));
    let mut uploads = Vec::new();
    admin::block_on(async {
        let connection = &mut ObserverConnection::open(schema, settings, at, "backup").await?;
        for (partition, committed) in (0..).zip(committed) {
            let missing = connection.entries(partition, 1, 1).await?.missing;
            let missing = missing.map(|missing| missing.position()).transpose().map_err(text)?;
            let (missing, hash) = missing.unwrap_or_default();
            let descriptor = Descriptor::new(schema.service, timeline, partition, partitions);
            let upload =
                EntriesUpload::begin(&store, descriptor.starting_after(missing, hash), missing);
            let to = (partition, uploads.push_mut(upload.map_err(text)?));
            let keys = keyring.keys(partition);
            let last = upload_partition(connection, to, &keys, committed, progress).await?;
            let PartitionProgress { entry_last: entry, rows, bytes, .. } = last;
            summary.partitions.push(PartitionSummary { entry, rows, events_from: missing.0 + 1 });
            summary.bytes += bytes;
        }
        Ok(())
    })?;
    if partitions == 1 {
        return Ok(summary);
    }
    // With these entries, a consistent cut contains all new checkpoints.
    let committed = committed_now(schema, settings, at)?;
    admin::block_on(async {
        let connection = &mut ObserverConnection::open(schema, settings, at, "backup").await?;
        for (partition, (upload, last)) in (0..).zip(uploads.iter_mut().zip(committed)) {
            let count = &mut |_, bytes| summary.bytes += bytes;
            upload_entries(connection, (partition, upload), last, count).await?;
        }
        Ok(summary)
    })
}

/// Uploads rows that contain entry `committed`, then the entries up to these rows.
async fn upload_partition(
    connection: &mut ObserverConnection,
    (partition, upload): (u32, &mut EntriesUpload),
    keys: &Keys,
    committed: u64,
    progress: &mut dyn FnMut(PartitionProgress),
) -> Result<PartitionProgress, String> {
    let (mut checkpoint, mut bytes) = (CheckpointUpload::default(), 0);
    let write = &mut |record| {
        if let RecordBody::Rows(chunk) = record {
            checkpoint.add(upload, keys, &chunk).map_err(text)?;
            bytes += chunk.encoded_len() as u64;
        }
        Ok(bytes)
    };
    let mut fetch = PartitionFetch { connection, partition, write, bytes: 0, progress };
    let (rows, entry_last, _) = fetch.rows(committed).await?;
    let mut done =
        PartitionProgress { partition, rows, rows_total: rows, entry: 0, entry_last, bytes };
    let mut report = |entry, bytes| {
        (done.entry, done.bytes) = (entry, done.bytes + bytes);
        progress(done);
    };
    upload_entries(connection, (partition, &mut *upload), entry_last, &mut report).await?;
    checkpoint.finish(upload).map(|()| done).map_err(text)
}

/// Uploads the entries up to `last`. `progress` receives the end and the bytes of each chunk.
async fn upload_entries(
    connection: &mut ObserverConnection,
    (partition, upload): (u32, &mut EntriesUpload),
    last: u64,
    progress: &mut dyn FnMut(u64, u64),
) -> Result<(), String> {
    while upload.end().index.0 < last {
        let chunk = connection.entries(partition, upload.next().0, last).await?;
        if chunk.missing.as_ref().is_some_and(|missing| missing.is_given_up) {
            return Err(format!(
                "the archive at this URL needs entry {}, which the cluster has given up; copy the \
                 objects of the cluster's archive to an empty place instead (see \
                 docs/compaction.md#give-up-the-originals)",
                chunk.from
            ));
        }
        if chunk.entries.is_empty() {
            return Err(format!("the node does not have entry {}; use another node", chunk.from));
        }
        let bytes = chunk.encoded_len() as u64;
        let entries: Result<_, _> = chunk.entries.into_iter().map(LogEntry::try_from).collect();
        entries.and_then(|entries| upload.append(entries)).map_err(text)?;
        progress(upload.end().index.0, bytes);
    }
    Ok(())
}

fn text(fault: Fault) -> String {
    fault.to_string()
}

/// Waits until the node has all old events. Returns its status.
fn await_events(
    schema: &Schema,
    settings: &Settings,
    at: &str,
    missing_events: MissingEvents,
    progress: &mut dyn FnMut(BackupProgress),
) -> Result<Vec<ClusterStatus>, String> {
    let (mut fewest, mut changed) = (u64::MAX, Instant::now());
    loop {
        let statuses = admin::statuses(schema, settings, at)?;
        let Some(lacking) = statuses.iter().find(|status| status.events_from > 1) else {
            return Ok(statuses);
        };
        let missing = statuses.iter().map(|status| status.events_missing).sum();
        if missing < fewest {
            (fewest, changed) = (missing, Instant::now());
        } else if changed.elapsed() > EVENTS_TIMEOUT {
            if missing_events == MissingEvents::Allowed {
                return Ok(statuses);
            }
            return Err(format!(
                "the node at {at} has only the events from entry {} on, and gets no older ones from \
                 its peers; use another node, or --allow-missing-events if no node has them",
                lacking.events_from
            ));
        }
        progress(BackupProgress::Waiting { missing });
        thread::sleep(EVENTS_INTERVAL);
    }
}

/// Creates a data directory with the rows of all partitions, and without events. The rows contain
/// everything that was committed before the call. No node can be started with this directory.
///
/// # Errors
/// The node cannot be reached or has no state, or the directory is not empty or cannot be written.
pub fn copy_rows(
    service: &Arc<dyn Service>,
    settings: &Settings,
    at: &str,
    data: &Path,
    progress: &mut dyn FnMut(PartitionProgress),
) -> Result<(), String> {
    let schema = service.schema();
    let before = admin::statuses(schema, settings, at)?;
    let committed = committed_at_leaders(schema, settings, &before)?;
    let new = NewData::create(schema, data, settings, before[0].partitions)?;
    admin::block_on(async {
        let mut connection = ObserverConnection::open(schema, settings, at, "export").await?;
        for (partition, committed) in (0..).zip(committed) {
            let mut restored = RestoredPartition::new(new.disk(partition)?, new.log_options());
            let mut write = |record| match record {
                RecordBody::Rows(chunk) => {
                    restored.add_rows(chunk).map(|()| 0).map_err(|fault| fault.to_string())
                }
                RecordBody::Header(_) | RecordBody::Entries(_) | RecordBody::LaterEntries(_) => {
                    Ok(0)
                }
            };
            let connection = &mut connection;
            let mut fetch =
                PartitionFetch { connection, partition, write: &mut write, bytes: 0, progress };
            fetch.rows(committed).await?;
            let restored = restored.skip_all_entries().and_then(|()| restored.finish());
            restored.map_err(|fault| fault.to_string())?;
        }
        Ok(())
    })?;
    new.finish()
}

/// Like [`committed_at_leaders`], with new statuses.
fn committed_now(schema: &Schema, settings: &Settings, at: &str) -> Result<Vec<u64>, String> {
    committed_at_leaders(schema, settings, &admin::statuses(schema, settings, at)?)
}

/// Returns the last entry that the leader of each partition has committed.
fn committed_at_leaders(
    schema: &Schema,
    settings: &Settings,
    statuses: &[ClusterStatus],
) -> Result<Vec<u64>, String> {
    let committed = |(partition, status)| committed_at_leader(schema, settings, status, partition);
    (0..).zip(statuses).map(committed).collect()
}

/// Returns the last entry that the leader of a partition has committed. Another node may not know
/// of the latest entries.
fn committed_at_leader(
    schema: &Schema,
    settings: &Settings,
    status: &ClusterStatus,
    partition: u32,
) -> Result<u64, String> {
    let leader = status.leader.ok_or_else(|| {
        format!("partition {partition} has no leader; wait until `cluster status` shows one")
    })?;
    if leader == status.node {
        return Ok(status.committed);
    }
    let known = status.known.iter().find(|known| known.node == leader);
    let known = known.ok_or_else(|| format!("the address of the leader {leader:x} is unknown"))?;
    Ok(admin::status(schema, settings, &known.address, partition)?.committed)
}

async fn fetch_all(
    schema: &Schema,
    settings: &Settings,
    at: &str,
    committed: &[u64],
    writer: &mut BackupWriter,
    progress: &mut dyn FnMut(BackupProgress),
) -> Result<Vec<PartitionSummary>, String> {
    let mut connection = ObserverConnection::open(schema, settings, at, "backup").await?;
    let keyring = Keyring::open(schema, settings)?;
    let mut progress = |partition| progress(BackupProgress::Partition(partition));
    let mut partitions = Vec::new();
    for (partition, committed) in (0..).zip(committed) {
        let keys = keyring.keys(partition);
        let mut write = |record| {
            writer.add(match record {
                RecordBody::Rows(chunk) => {
                    RecordBody::Rows(encrypt_rows(&keys, chunk).map_err(text)?)
                }
                RecordBody::Header(_) | RecordBody::Entries(_) | RecordBody::LaterEntries(_) => {
                    record
                }
            })?;
            Ok(writer.bytes())
        };
        let (connection, bytes) = (&mut connection, 0);
        let (write, progress) = (&mut write, &mut progress);
        let mut fetch = PartitionFetch { connection, partition, write, bytes, progress };
        partitions.push(fetch.run(*committed).await?);
    }
    Ok(partitions)
}

/// The transfer of one partition.
struct PartitionFetch<'a> {
    connection: &'a mut ObserverConnection,
    partition: u32,
    /// Writes a record. Returns the number of bytes written so far.
    write: &'a mut dyn FnMut(RecordBody) -> Result<u64, String>,
    bytes: u64,
    progress: &'a mut dyn FnMut(PartitionProgress),
}

impl PartitionFetch<'_> {
    /// Writes rows that contain entry `committed`. Returns the number of rows, their log
    /// index, and the check of the entries up to it.
    async fn rows(&mut self, committed: u64) -> Result<(u64, u64, EntriesCheck), String> {
        let mut rows = RowsFetch { committed, ..RowsFetch::default() };
        loop {
            let request = rows.request();
            let take = |body| rows.take_chunk(body);
            let chunk = self.connection.request(self.partition, request, take).await?;
            let check = EntriesCheck::new(&chunk);
            let check = check.map_err(|fault| format!("the node sent invalid rows: {fault}"))?;
            let is_last = chunk.is_last;
            let rows_total = chunk.rows_total;
            self.bytes = (self.write)(RecordBody::Rows(chunk))?;
            self.report(rows.check.rows(), rows_total, (0, rows.snapshot_index));
            if is_last {
                return Ok((rows.check.rows(), rows.snapshot_index, check));
            }
        }
    }

    /// Writes rows that contain entry `committed`, then the log up to these rows.
    async fn run(&mut self, committed: u64) -> Result<PartitionSummary, String> {
        let (rows, entry, mut entries) = self.rows(committed).await?;
        while !entries.is_complete() {
            let chunk = self.connection.entries(self.partition, entries.next().0, entry).await?;
            entries.add(&chunk).map_err(|fault| format!("the node sent invalid data: {fault}"))?;
            self.bytes = (self.write)(RecordBody::Entries(chunk))?;
            self.report(rows, rows, (entries.next().0.saturating_sub(1), entry));
        }
        Ok(PartitionSummary { entry, rows, events_from: entries.first().0 })
    }

    fn report(&mut self, rows: u64, rows_total: u64, (entry, entry_last): (u64, u64)) {
        let PartitionFetch { partition, bytes, .. } = *self;
        let progress = PartitionProgress { partition, rows, rows_total, entry, entry_last, bytes };
        (self.progress)(progress);
    }
}

/// The rows of one partition that were fetched so far.
#[derive(Default)]
struct RowsFetch {
    /// The rows must contain this entry.
    committed: u64,
    /// The entry of the rows that are being fetched, or 0.
    snapshot_index: u64,
    check: RowsCheck,
}

impl RowsFetch {
    fn request(&self) -> PeerBody {
        PeerBody::SnapshotRequest(SnapshotRequest {
            snapshot_index: self.snapshot_index,
            index_min: self.committed.max(1),
            after_key: self.check.last_key().to_vec().into(),
            diverged_at: 0,
            is_acknowledgement: false,
        })
    }

    /// Returns the chunk of a message if it is the next one. The node begins a new snapshot if it
    /// no longer has the earlier one.
    fn take_chunk(&mut self, body: PeerBody) -> Result<Option<SnapshotChunk>, String> {
        let PeerBody::SnapshotChunk(chunk) = body else { return Ok(None) };
        let continues =
            chunk.snapshot_index == self.snapshot_index && chunk.after_key == self.check.last_key();
        let begins = chunk.snapshot_index != self.snapshot_index && chunk.after_key.is_empty();
        if !continues && !begins {
            return Ok(None);
        }
        self.snapshot_index = chunk.snapshot_index;
        self.check.add(&chunk).map_err(|fault| format!("the node sent invalid rows: {fault}"))?;
        Ok(Some(chunk))
    }
}
