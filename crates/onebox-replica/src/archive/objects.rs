//! The names and contents of the objects in an archive, as FORMAT.md specifies them.

use bytes::Bytes;
use onebox_service::{Fault, Format, Time};
use onebox_store::log::LogEntry;
use onebox_store::objects::{self, ObjectStore, corruption};
use onebox_store::{LogHash, LogIndex};
use prost::Message;

use super::ArchiveEnd;
use crate::TimelineId;
use crate::log::encryption::entry_time;
use crate::log::entry::KIND_DATA;
use crate::protocol::peer::{RaftEntry, SnapshotChunk};

/// The folder of the descriptors.
pub(crate) const TIMELINES: &str = "timelines";

/// Describes the archive of one partition on one timeline.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Descriptor {
    /// The full name of the service.
    #[prost(string, tag = "1")]
    pub service: String,
    /// The timeline.
    #[prost(fixed32, tag = "2")]
    pub timeline: u32,
    /// The partition.
    #[prost(uint32, tag = "3")]
    pub partition: u32,
    /// The number of partitions with which the cluster was created.
    #[prost(uint32, tag = "4")]
    pub partitions: u32,
    /// The first entry of the first chunk.
    #[prost(uint64, tag = "5")]
    pub first: u64,
    #[prost(bytes = "vec", tag = "6")]
    hash_before: Vec<u8>,
    /// The number of partitions that were added before this archive began.
    #[prost(uint32, tag = "7")]
    pub added: u32,
}

impl Descriptor {
    /// Describes an archive that begins with entry 1.
    pub fn new(service: &str, timeline: TimelineId, partition: u32, partitions: u32) -> Descriptor {
        let (service, timeline) = (service.to_owned(), timeline.0);
        Descriptor { service, timeline, partition, partitions, first: 1, ..Descriptor::default() }
    }

    /// Lets the archive begin after an entry. `hash` is the log hash as of that entry.
    #[must_use]
    pub fn starting_after(self, index: LogIndex, hash: LogHash) -> Descriptor {
        Descriptor { first: index.next().0, hash_before: hash.0.to_le_bytes().to_vec(), ..self }
    }

    pub fn start(&self) -> (LogIndex, LogHash) {
        (LogIndex(self.first.saturating_sub(1)), decode_hash(&self.hash_before))
    }

    pub(crate) fn name(timeline: TimelineId, partition: u32) -> String {
        format!("{TIMELINES}/{timeline}-{partition}")
    }

    /// Returns the full name of an object or a folder of this archive.
    pub fn path(&self, name: &str) -> String {
        format!("{}/{}/{name}", TimelineId(self.timeline), self.partition)
    }

    pub(crate) fn fence_name(&self) -> String {
        self.path("fence")
    }

    pub fn chunk_name(&self, first: LogIndex) -> String {
        self.path(&format!("entries/{}-{first}", newest_first(first)))
    }

    pub fn manifest_name(&self, CheckpointName { index, time }: CheckpointName) -> String {
        self.path(&format!("checkpoints/{}-{index}-{}", newest_first(index), time.0))
    }

    pub fn part_name(&self, manifest: &Manifest, part: usize) -> String {
        let (index, hash) = (manifest.head.snapshot_index, manifest.parts[part].hash);
        self.path(&format!("rows/{index}/{part}-{hash:016x}"))
    }
}

/// Returns a prefix for names that sorts later entries first. Object stores list only in ascending
/// order. With this prefix, one short listing finds the chunk of any entry.
pub(crate) fn newest_first(index: LogIndex) -> String {
    format!("{:016x}", !index.0)
}

/// Identifies a complete checkpoint in an archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CheckpointName {
    /// The last entry that the checkpoint contains.
    pub index: LogIndex,
    /// The log time as of that entry.
    pub time: Time,
}

impl CheckpointName {
    pub fn parse(name: &str) -> Option<CheckpointName> {
        let (index, time) = name.split_once('-')?.1.split_once('-')?;
        Some(CheckpointName {
            index: LogIndex(index.parse().ok()?),
            time: Time(time.parse().ok()?),
        })
    }
}

/// Lists the parts of a checkpoint. It is created last, and so marks the checkpoint as complete.
#[derive(Clone, PartialEq, Message)]
pub struct Manifest {
    /// The first part without its rows.
    #[prost(message, required, tag = "1")]
    pub head: SnapshotChunk,
    #[prost(message, repeated, tag = "2")]
    pub parts: Vec<Part>,
    /// The uncompressed size of all parts.
    #[prost(uint64, tag = "3")]
    pub(crate) rows_bytes: u64,
    /// [`ArchiveEnd::bytes`] after the chunk with the last entry of the checkpoint.
    #[prost(uint64, tag = "4")]
    pub(crate) entries_bytes: u64,
    /// Identifies the last deployment of a Rust build that the rows are ready for, or is 0.
    #[prost(fixed64, tag = "5")]
    pub layout_since: u64,
}

#[derive(Clone, PartialEq, Message)]
pub struct Part {
    /// The number of rows in all earlier parts.
    #[prost(uint64, tag = "1")]
    pub(crate) rows_before: u64,
    /// The hash of the content. Two uploaders may divide the same checkpoint differently.
    #[prost(fixed64, tag = "2")]
    pub(crate) hash: u64,
}

impl Manifest {
    pub(crate) fn name(&self) -> CheckpointName {
        CheckpointName { index: LogIndex(self.head.snapshot_index), time: Time(self.head.time) }
    }
}

/// At least one committed entry, in order.
#[derive(Debug)]
pub struct Chunk {
    pub before: ArchiveEnd,
    pub entries: Vec<LogEntry>,
    pub end: ArchiveEnd,
}

/// The content of a chunk: the end of the archive before the chunk, and the entries.
#[derive(Clone, PartialEq, Message)]
struct StoredChunk {
    #[prost(bytes = "vec", tag = "1")]
    hash: Vec<u8>,
    #[prost(fixed64, tag = "2")]
    time: u64,
    #[prost(uint64, tag = "3")]
    bytes: u64,
    #[prost(message, repeated, tag = "4")]
    entries: Vec<RaftEntry>,
}

impl Chunk {
    pub fn encode(before: ArchiveEnd, entries: Vec<LogEntry>) -> Vec<u8> {
        let entries = entries.into_iter().map(RaftEntry::from).collect();
        let hash = before.hash.0.to_le_bytes().to_vec();
        StoredChunk { hash, time: before.time.0, bytes: before.bytes, entries }.encode_to_vec()
    }

    pub fn read(
        store: &dyn ObjectStore,
        name: &str,
        first: LogIndex,
    ) -> Result<Option<Chunk>, Fault> {
        let Some(StoredChunk { hash, time, bytes, entries }) = read(store, name)? else {
            return Ok(None);
        };
        let are_consecutive = entries.iter().zip(first.0..).all(|(entry, at)| entry.index == at);
        if entries.is_empty() || !are_consecutive {
            return Err(corruption(name, "the chunk has other entries than its name states"));
        }
        let entries = entries.into_iter().map(LogEntry::try_from).collect::<Result<Vec<_>, _>>()?;
        let (index, hash) = (LogIndex(first.0.saturating_sub(1)), decode_hash(&hash));
        let before = ArchiveEnd { index, hash, time: Time(time), bytes };
        let end = end_after(before, &entries);
        Ok(Some(Chunk { before, entries, end }))
    }

    pub(crate) fn check_continues(&self, previous: ArchiveEnd, name: &str) -> Result<(), Fault> {
        if self.before.hash == previous.hash {
            return Ok(());
        }
        Err(corruption(name, "the chunk does not continue the previous one"))
    }

    pub fn first(&self) -> LogIndex {
        self.entries[0].index
    }

    pub(crate) fn hash_at(&self, index: LogIndex) -> LogHash {
        let entries = self.entries.iter().take_while(|entry| entry.index <= index);
        entries.fold(self.before.hash, hash_after)
    }
}

/// Returns the end of an archive after further entries.
pub(crate) fn end_after(end: ArchiveEnd, entries: &[LogEntry]) -> ArchiveEnd {
    ArchiveEnd {
        index: entries.last().map_or(end.index, |entry| entry.index),
        hash: entries.iter().fold(end.hash, hash_after),
        time: entries.iter().rev().find_map(time_of).unwrap_or(end.time),
        bytes: end.bytes + entries.iter().map(|entry| entry.data.len() as u64).sum::<u64>(),
    }
}

pub fn hash_after(hash: LogHash, entry: &LogEntry) -> LogHash {
    hash.after(entry.index, entry.term, entry.kind, &entry.data)
}

/// Returns the log time of an entry with requests.
pub fn time_of(entry: &LogEntry) -> Option<Time> {
    let has_requests = entry.kind == KIND_DATA && !entry.data.is_empty();
    has_requests.then(|| entry_time(&entry.data))?
}

/// Decodes a log hash. No bytes stand for 0.
pub(crate) fn decode_hash(bytes: &[u8]) -> LogHash {
    LogHash(bytes.try_into().map_or(0, u128::from_le_bytes))
}

/// Creates an object. Returns false if the name exists already.
pub(crate) fn create(store: &dyn ObjectStore, name: &str, content: &[u8]) -> Result<bool, Fault> {
    store.create(name, objects::encode(name, content, Format::V3))
}

/// Like [`create`], for an object of a checkpoint. Its envelope has the format of the rows, so that
/// no older build restores them. The entries in a chunk state their own format.
pub(crate) fn create_for_rows(
    store: &dyn ObjectStore,
    name: &str,
    content: &[u8],
    rows: &SnapshotChunk,
) -> Result<bool, Fault> {
    store.create(name, objects::encode(name, content, Format::from_field(rows.format)))
}

/// Like [`create`], for a joined chunk or a mark. Both exist since format 4.
pub fn create_for_pruning(
    store: &dyn ObjectStore,
    name: &str,
    content: &[u8],
) -> Result<bool, Fault> {
    store.create(name, objects::encode(name, content, Format::V4))
}

/// Reads and verifies an object, if it exists.
pub(crate) fn read<M: Message + Default>(
    store: &dyn ObjectStore,
    name: &str,
) -> Result<Option<M>, Fault> {
    let Some(bytes) = store.get(name)? else { return Ok(None) };
    let content = Bytes::from(objects::decode(name, &bytes)?);
    M::decode(content).map(Some).map_err(|error| corruption(name, &error.to_string()))
}

/// Reads and verifies an object that must exist.
pub fn require<M: Message + Default>(store: &dyn ObjectStore, name: &str) -> Result<M, Fault> {
    read(store, name)?.ok_or_else(|| corruption(name, "the object is missing"))
}
