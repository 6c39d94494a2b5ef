//! Fetches the rows and the log entries of all partitions from a node, and writes them to a backup
//! file or an archive. [`onebox_copies::backup`] decides what to read.

use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use onebox_copies::backup::{BackupFetch, OldEntries, Part};
use onebox_copies::pipeline::Error;
use onebox_node::access::client_ids::timeline_of;
use onebox_node::admin::{ClusterStatus, Operator};
use onebox_node::archive_store;
use onebox_node::directory::identity;
use onebox_node::directory::keyring::Keyring;
use onebox_node::directory::partition_count::PartitionCount;
use onebox_node::machine::clocks::micros;
use onebox_replica::TimelineId;
use onebox_replica::archive::{Archive, CheckpointUpload, Descriptor, EntriesUpload, timelines};
use onebox_replica::encryption::encrypt_rows;
use onebox_replica::peer::EntriesChunk;
use onebox_service::{Fault, Format, Schema};
use onebox_store::LogIndex;
use onebox_store::log::LogEntry;
use onebox_store::objects::ObjectStore;
use prost::Message;

use super::file::{BackupWriter, Header, LaterEntries, RecordBody};
use super::restore::{BackupSummary, PartitionSummary};
use super::session::Session;
use crate::archive;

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
    /// The intact part of an old archive is being copied.
    OldArchive {
        /// The partition.
        partition: u32,
        /// The last copied entry, or that of a checkpoint.
        entry: u64,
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

impl PartitionProgress {
    pub(super) fn of(fetch: &BackupFetch, partition: u32, bytes: u64) -> PartitionProgress {
        let it = &fetch.partitions()[partition as usize];
        let (rows, rows_total, entry_last) = (it.rows.rows(), it.rows_total, it.snapshot.0);
        let entry = it.old.as_ref().map_or(0, |old| old.next().0 - 1);
        PartitionProgress { partition, rows, rows_total, entry, entry_last, bytes }
    }
}

/// A backup that has the rows of all partitions. They contain everything that was acknowledged
/// before it began. Dropping it removes an incomplete file. Uploaded objects stay.
pub struct Backup<'a> {
    session: Session<'a>,
    keyring: Keyring,
    summary: BackupSummary,
    target: Target,
    missing_events: MissingEvents,
}

enum Target {
    File(Box<BackupWriter>, BackupFetch),
    Archive(Vec<EntriesUpload>),
}

impl<'a> Backup<'a> {
    /// Writes the rows and the log to a new file, or adds them to the archive at a URL. The node
    /// needs no setting `archive`.
    ///
    /// # Errors
    /// The node cannot be reached or has no state, or the target cannot be written.
    pub fn begin(
        operator: &Operator<'a>,
        to: &str,
        missing_events: MissingEvents,
        progress: &mut dyn FnMut(BackupProgress),
    ) -> Result<Backup<'a>, String> {
        // The node that has all events must also be the one that sends them.
        let at = operator.at.pinned_to(operator.status(0)?.node);
        let mut session = Session::open(operator.through(at), "backup")?;
        let before = await_events(&mut session, missing_events, progress)?;
        Backup::through(session, &before, (to, missing_events), progress)
    }

    /// Like [`Backup::begin`], from the nodes of a session with their statuses.
    pub(super) fn through(
        mut session: Session<'a>,
        before: &[ClusterStatus],
        (to, missing_events): (&str, MissingEvents),
        progress: &mut dyn FnMut(BackupProgress),
    ) -> Result<Backup<'a>, String> {
        let Operator { schema, settings, .. } = session.operator;
        let store = archive::is_url(to).then(|| archive_store::open_store(to)).transpose()?;
        let keyring = Keyring::open(schema, settings)?;
        let (cluster, PartitionCount { homes, all: partitions }) =
            (before[0].cluster.clone(), session.count);
        let added = session.count.added();
        let created_at = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, micros);
        let confirmed = session.confirm()?;
        let (target, firsts) = if let Some(store) = store {
            let begin = |partition| {
                let descriptor = descriptor_of(schema, &store, (&before[0], partition))?;
                begin_upload(&mut session, &store, descriptor, missing_events)
            };
            let (uploads, firsts): (_, Vec<_>) =
                (0..partitions).map(begin).collect::<Result<_, Error>>()?;
            (Target::Archive(uploads), firsts)
        } else {
            let (service, version) = (schema.service.into(), env!("CARGO_PKG_VERSION").into());
            let header = Header {
                service,
                version,
                cluster: cluster.clone(),
                partitions,
                created_at,
                added,
            };
            let format = before.iter().map(|status| status.format).fold(Format::OLDEST, Ord::max);
            let writer = Box::new(BackupWriter::create(Path::new(to), header, format)?);
            let fetch = BackupFetch::new(&confirmed, OldEntries::Included);
            (Target::File(writer, fetch), vec![1; confirmed.len()])
        };
        let empty = |events_from| PartitionSummary { entry: 0, rows: 0, events_from };
        let partitions = firsts.into_iter().map(empty).collect();
        let summary = BackupSummary { cluster, created_at, partitions, homes, bytes: 0 };
        let mut backup = Backup { session, keyring, summary, target, missing_events };
        let progress = &mut |partition| progress(BackupProgress::Partition(partition));
        backup.write_file(progress)?;
        backup.upload_checkpoints(&confirmed, progress)?;
        Ok(backup)
    }

    /// Completes the backup. With several partitions, or with other services, it first adds the
    /// entries up to now. A restore would otherwise have to rebuild the later rows from events.
    ///
    /// # Errors
    /// As for [`Backup::begin`].
    pub fn finish(mut self, has_other_services: bool) -> Result<BackupSummary, String> {
        if has_other_services || self.summary.partitions.len() > 1 {
            let confirmed = self.session.confirm()?;
            match &mut self.target {
                Target::File(_, fetch) => fetch.continue_until(&confirmed),
                Target::Archive(uploads) => {
                    for (partition, (upload, last)) in (0..).zip(uploads.iter_mut().zip(confirmed))
                    {
                        let count = &mut |_, bytes| self.summary.bytes += bytes;
                        upload_entries(&mut self.session, (partition, upload), last, count)?;
                    }
                }
            }
            self.write_file(&mut |_| {})?;
        }
        if let Target::File(writer, _) = self.target {
            self.summary.bytes = writer.finish()?;
        }
        Ok(self.summary)
    }

    /// Writes the missing parts, if the target is a file.
    fn write_file(&mut self, progress: &mut dyn FnMut(PartitionProgress)) -> Result<(), String> {
        let Target::File(writer, fetch) = &mut self.target else { return Ok(()) };
        while let Some((partition, part)) = self.session.next(fetch)? {
            // The status does not show that the archive has lost the entries which the node has removed.
            if let Part::OldEntries(EntriesChunk { missing: Some(missing), .. }) = &part
                && !missing.is_given_up
                && self.missing_events == MissingEvents::Refused
            {
                return Err(format!(
                    "neither the node nor its archive has the events of partition {partition} up to \
                     entry {}; check the store, or add --allow-missing-events if they are lost",
                    missing.last
                ));
            }
            writer.add(match part {
                Part::Rows(chunk) => RecordBody::Rows(
                    encrypt_rows(&self.keyring.keys(partition), *chunk).map_err(text)?,
                ),
                Part::OldEntries(chunk) => RecordBody::Entries(chunk),
                Part::LaterEntries(chunk) => {
                    RecordBody::LaterEntries(LaterEntries { partition, chunk })
                }
            })?;
            progress(PartitionProgress::of(fetch, partition, writer.bytes()));
        }
        for (summary, it) in self.summary.partitions.iter_mut().zip(fetch.partitions()) {
            let events_from = it.old.as_ref().map_or(1, |old| old.first().0);
            *summary = PartitionSummary { entry: it.snapshot.0, rows: it.rows.rows(), events_from };
        }
        Ok(())
    }

    /// Uploads the rows of each partition and the entries up to them, if the target is an archive.
    fn upload_checkpoints(
        &mut self,
        confirmed: &[LogIndex],
        progress: &mut dyn FnMut(PartitionProgress),
    ) -> Result<(), String> {
        let Backup { session, keyring, summary, target: Target::Archive(uploads), .. } = self
        else {
            return Ok(());
        };
        let mut fetch = BackupFetch::new(confirmed, OldEntries::Omitted);
        let mut checkpoint = CheckpointUpload::default();
        while let Some((partition, Part::Rows(chunk))) = session.next(&mut fetch)? {
            let upload = &mut uploads[partition as usize];
            checkpoint.add(upload, &keyring.keys(partition), &chunk).map_err(text)?;
            summary.bytes += chunk.encoded_len() as u64;
            let done = PartitionProgress::of(&fetch, partition, summary.bytes);
            progress(done);
            if chunk.is_last {
                let report = &mut |entry, bytes| {
                    summary.bytes += bytes;
                    progress(PartitionProgress { entry, bytes: summary.bytes, ..done });
                };
                upload_entries(session, (partition, upload), LogIndex(done.entry_last), report)?;
                checkpoint.finish(upload).map_err(text)?;
                let summary = &mut summary.partitions[partition as usize];
                (summary.entry, summary.rows) = (done.entry_last, done.rows);
            }
        }
        Ok(())
    }
}

/// Describes the archive of a partition in a store, if the cluster with this status may write there.
pub(super) fn descriptor_of(
    schema: &Schema,
    store: &Arc<dyn ObjectStore>,
    (status, partition): (&ClusterStatus, u32),
) -> Result<Descriptor, Error> {
    let timeline = identity::parse_cluster_name(&status.cluster).map(timeline_of);
    let timeline = timeline.ok_or("the node sent an invalid name of its cluster".to_owned())?;
    if status.is_copy
        && timelines(&**store, 0)?
            .iter()
            .any(|it| it.service == schema.service && it.timeline != timeline.0)
    {
        return Err(Error::Other(
            "this cluster is a copy, and the archive may be that of its original; choose another \
             --to, or run `resume` first if the copy has replaced the original"
                .to_owned(),
        ));
    }
    let mut descriptor = Descriptor::new(schema.service, timeline, partition, status.homes);
    descriptor.added = status.count().added();
    Ok(descriptor)
}

/// Continues or begins the archive of a partition. Returns its first entry, too.
fn begin_upload(
    session: &mut Session<'_>,
    store: &Arc<dyn ObjectStore>,
    descriptor: Descriptor,
    missing_events: MissingEvents,
) -> Result<(EntriesUpload, u64), Error> {
    let partition = descriptor.partition;
    if let Some(begun) = Archive::open(store, TimelineId(descriptor.timeline), partition)? {
        return Ok((
            EntriesUpload::begin(store, descriptor, LogIndex(0))?,
            begun.start().0.next().0,
        ));
    }
    let missing = session.entries(partition, LogIndex(1), LogIndex(1))?.missing;
    let is_accepted = missing_events == MissingEvents::Allowed
        || missing.as_ref().is_some_and(|it| it.is_given_up);
    let (last, hash) = missing.map(|it| it.position()).transpose()?.unwrap_or_default();
    let missing_max = if is_accepted { last } else { LogIndex(0) };
    Ok((
        EntriesUpload::begin(store, descriptor.starting_after(last, hash), missing_max)?,
        last.0 + 1,
    ))
}

/// Uploads the entries up to `last`. `progress` receives the end and the bytes of each chunk.
fn upload_entries(
    session: &mut Session<'_>,
    (partition, upload): (u32, &mut EntriesUpload),
    last: LogIndex,
    progress: &mut dyn FnMut(u64, u64),
) -> Result<(), String> {
    while upload.end().index < last {
        let (end, mut chunk) = (upload.end(), session.entries(partition, upload.next(), last)?);
        // The node may lack the last archived entry. Its log hash then replaces the comparison.
        if chunk.entries.is_empty()
            && chunk.missing.as_ref().and_then(|it| it.position().ok())
                == Some((end.index, end.hash))
        {
            chunk = session.entries(partition, end.index.next(), last)?;
        }
        if chunk.missing.as_ref().is_some_and(|missing| missing.is_given_up) {
            return Err(format!(
                "the archive at this URL needs entry {}, which the cluster has given up; run `archive \
                 replace` with an empty --to instead",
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

pub(super) fn text(fault: Fault) -> String {
    fault.to_string()
}

/// Waits until the node has all old events that no operator has given up. Returns its status.
fn await_events(
    session: &mut Session<'_>,
    missing_events: MissingEvents,
    progress: &mut dyn FnMut(BackupProgress),
) -> Result<Vec<ClusterStatus>, String> {
    let (mut fewest, mut changed) = (u64::MAX, Instant::now());
    loop {
        let statuses = session.statuses()?;
        let mut lacking = None;
        for (partition, status) in (0..).zip(&statuses).filter(|(_, it)| it.events_from > 1) {
            let missing = session.entries(partition, LogIndex(1), LogIndex(1))?.missing;
            if missing.is_none_or(|it| !it.is_given_up) {
                lacking = Some(status);
                break;
            }
        }
        let Some(lacking) = lacking else { return Ok(statuses) };
        let missing = statuses.iter().map(|status| status.events_missing).sum();
        if missing < fewest {
            (fewest, changed) = (missing, Instant::now());
        } else if changed.elapsed() > EVENTS_TIMEOUT {
            if missing_events == MissingEvents::Allowed {
                return Ok(statuses);
            }
            return Err(format!(
                "the node at {} has only the events from entry {} on, and gets no older ones from \
                 its peers; use another node, or --allow-missing-events if no node has them",
                session.operator.at, lacking.events_from
            ));
        }
        progress(BackupProgress::Waiting { missing });
        thread::sleep(EVENTS_INTERVAL);
    }
}
