//! Verifies a backup file completely, and then reads its partitions in any order.

use std::collections::BTreeMap;
use std::path::Path;

use onebox_copies::consistent_cut::{PartitionCopy, Ties};
use onebox_copies::pipeline::{Chosen, Error, Source, Target, Written};
use onebox_copies::restore::EntriesCheck;
use onebox_copies::{Progress, RowsCheck};
use onebox_node::directory::keyring::Keyring;
use onebox_node::settings::PARTITIONS_MAX;
use onebox_replica::archive::LogEnd;
use onebox_replica::encryption::decrypt_rows;
use onebox_replica::peer::EntriesChunk;
use onebox_service::{Fault, FaultKind, Schema, Time};
use onebox_store::LogIndex;
use onebox_store::keys::Keys;
use onebox_store::log::LogEntry;

use super::file::{BackupReader, Header, LaterEntries, RecordBody};
use super::restore::{BackupSummary, PartitionSummary};

/// One partition of a verified backup file.
pub(super) struct BackupCopy {
    reader: BackupReader,
    keys: Keys,
    summary: PartitionSummary,
    ties: Ties,
    /// The offset of the first record.
    offset: u64,
    /// The offsets of the records with entries, by their first entry.
    chunks: BTreeMap<u64, u64>,
    /// The last entry. It is not before the rows.
    last: u64,
}

/// Verifies a file. `progress` receives the bytes read and the total.
pub(super) fn verify(
    schema: &Schema,
    keyring: &Keyring,
    from: &Path,
    progress: &mut dyn FnMut(u64, u64),
) -> Result<(BackupSummary, Vec<BackupCopy>), String> {
    let (mut reader, mut copies) = (open(schema, from)?, Vec::new());
    for keys in (0..reader.header.partitions).map(|partition| keyring.keys(partition)) {
        let (offset, mut ties, mut chunks) = (reader.bytes(), Ties::new(&keys), BTreeMap::new());
        let mut note = |offset, record| {
            match record {
                RecordBody::Rows(chunk) => ties.add_rows(&chunk),
                RecordBody::Entries(chunk) => chunks.extend(first_entry(&chunk).zip(Some(offset))),
                RecordBody::Header(_) | RecordBody::LaterEntries(_) => {}
            }
            Ok(())
        };
        let summary = read_partition(&mut reader, &keys, &mut note, progress)?;
        let (reader, last) = (BackupReader::open(from)?, summary.entry);
        copies.push(BackupCopy { reader, keys, summary, ties, offset, chunks, last });
    }
    while let (offset, Some(record)) = (reader.bytes(), reader.next()?) {
        let RecordBody::LaterEntries(LaterEntries { partition, chunk }) = record else {
            return Err(reader.corrupt("it has more partitions than its header states"));
        };
        let copy = copies.get_mut(partition as usize).filter(|copy| copy.is_continued_by(&chunk));
        let copy = copy.ok_or_else(|| reader.corrupt("an entry is missing"))?;
        copy.chunks.insert(copy.last + 1, offset);
        copy.last += chunk.entries.len() as u64;
        progress(reader.bytes(), reader.bytes_total());
    }
    let partitions = copies.iter().map(|copy| copy.summary).collect();
    let Header { cluster, created_at, added, .. } = reader.header.clone();
    let homes = reader.header.partitions - added;
    Ok((BackupSummary { cluster, created_at, partitions, homes, bytes: reader.bytes() }, copies))
}

fn open(schema: &Schema, from: &Path) -> Result<BackupReader, String> {
    let reader = BackupReader::open(from)?;
    let Header { service, partitions, added, .. } = &reader.header;
    if service != schema.service {
        return Err(format!(
            "the backup {} is of the service {service}, and this program runs {}",
            from.display(),
            schema.service
        ));
    }
    if !(1..=PARTITIONS_MAX).contains(partitions) || added >= partitions {
        return Err(reader.corrupt("the number of partitions is invalid"));
    }
    Ok(reader)
}

fn first_entry(chunk: &EntriesChunk) -> Option<u64> {
    chunk.entries.first().map(|entry| entry.index)
}

/// Reads and verifies the rows of the next partition, and then the entries up to these rows. Passes
/// each record with its offset to `write`.
fn read_partition(
    reader: &mut BackupReader,
    keys: &Keys,
    write: &mut dyn FnMut(u64, RecordBody) -> Result<(), Fault>,
    progress: &mut dyn FnMut(u64, u64),
) -> Result<PartitionSummary, String> {
    let mut rows = RowsCheck::default();
    let mut entries: Option<(LogIndex, EntriesCheck)> = None;
    loop {
        let offset = reader.bytes();
        let record = reader.next()?.ok_or_else(|| reader.corrupt("a partition is missing"))?;
        let record = match record {
            RecordBody::Rows(chunk) => {
                RecordBody::Rows(decrypt_rows(keys, chunk).map_err(|fault| fault.to_string())?)
            }
            RecordBody::Header(_) | RecordBody::Entries(_) | RecordBody::LaterEntries(_) => record,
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
        write(offset, record).map_err(|fault| fault.to_string())?;
        progress(reader.bytes(), reader.bytes_total());
        if let Some((LogIndex(entry), entries)) = &entries
            && entries.is_complete()
        {
            let (rows, events_from) = (rows.rows(), entries.first().0);
            return Ok(PartitionSummary { entry: *entry, rows, events_from });
        }
    }
}

impl BackupCopy {
    fn is_continued_by(&self, chunk: &EntriesChunk) -> bool {
        let indexes = chunk.entries.iter().map(|entry| entry.index);
        !chunk.entries.is_empty() && indexes.eq((self.last + 1..).take(chunk.entries.len()))
    }

    /// Describes the partition as a source of a recovery.
    pub(super) fn into_candidate(mut self, name: String) -> Result<Chosen, Fault> {
        let index = LogIndex(self.last);
        let term = self.entries(index)?.first().map(|it| it.term).unwrap_or_default();
        Ok(Chosen {
            name,
            end: LogEnd { term, index },
            ends_in_archive: false,
            complete_until: Time(self.reader.header.created_at),
            events_from: LogIndex(self.summary.events_from),
            source: Box::new(self),
        })
    }
}

impl Source for BackupCopy {
    /// The progress counts the bytes of the file instead of rows.
    fn write(
        mut self: Box<Self>,
        last: Option<LogIndex>,
        target: &dyn Target,
        partition: u32,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<Written, Error> {
        let mut restored = target.begin(partition)?;
        let progress = &mut |bytes, total| progress(Progress::Rows(bytes, total));
        let (rows, last) = (LogIndex(self.summary.entry), last.unwrap_or(LogIndex(self.last)));

        let mut next = if last < rows {
            restored.skip_rows()?;
            LogIndex(1)
        } else {
            self.reader.seek(self.offset)?;
            let mut write = |_, record| match record {
                RecordBody::Rows(chunk) => restored.add_rows(chunk),
                RecordBody::Entries(chunk) => restored.add_chunk(chunk),
                RecordBody::Header(_) | RecordBody::LaterEntries(_) => Ok(()),
            };
            read_partition(&mut self.reader, &self.keys, &mut write, progress)?;
            rows.next()
        };
        while next <= last {
            let mut entries = self.entries(next)?;
            entries.retain(|entry| entry.index <= last);
            next = entries
                .last()
                .ok_or_else(|| "the backup has changed during the restore".to_owned())?
                .index
                .next();
            restored.add_entries(entries)?;
            progress(self.reader.bytes(), self.reader.bytes_total());
        }
        Ok(Written::until(restored.finish()?))
    }
}

impl PartitionCopy for BackupCopy {
    fn keys(&self) -> Keys {
        self.keys.clone()
    }

    fn states(&self) -> Vec<LogIndex> {
        let PartitionSummary { entry, events_from, .. } = self.summary;
        [entry].into_iter().chain((events_from == 1).then_some(0)).map(LogIndex).collect()
    }

    fn ties(&mut self, _: LogIndex, _: &mut dyn FnMut(Progress)) -> Result<Ties, Fault> {
        Ok(self.ties.clone())
    }

    fn entries(&mut self, LogIndex(from): LogIndex) -> Result<Vec<LogEntry>, Fault> {
        let found = self.chunks.range(..=from).next_back().filter(|_| from <= self.last);
        let Some((_, offset)) = found else { return Ok(Vec::new()) };
        let fault = |what| Fault::new(FaultKind::Corruption, "read", format!("entry {from}"), what);
        match self.reader.seek(*offset).and_then(|()| self.reader.next()).map_err(fault)? {
            Some(
                RecordBody::Entries(chunk) | RecordBody::LaterEntries(LaterEntries { chunk, .. }),
            ) => {
                let entries = chunk.entries.into_iter().filter(|entry| entry.index >= from);
                entries.map(LogEntry::try_from).collect()
            }
            Some(RecordBody::Header(_) | RecordBody::Rows(_)) | None => {
                Err(fault(self.reader.corrupt("it has changed since its verification")))
            }
        }
    }
}
