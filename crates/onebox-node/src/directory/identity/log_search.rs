//! Searches the logs of a data directory for requests that may have stored a part of a schema.
//!
//! The search runs before the partitions open, and changes no file. It may find a request that has
//! not stored the part, but never misses a request that has.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use onebox_replica::entry::{Entry, KIND_DATA, Record, RecordKind};
use onebox_service::Event;
use onebox_service::message::MessageSent;
use onebox_service::outside_call::EndpointCalled;
use onebox_service::timer::TimerSet;
use onebox_store::log::{self, LogOptions, LogReader, SEGMENT_BYTES_MAX};
use onebox_store::{Disk, LogIndex};

use super::node_id;
use super::unreleased::Listed;
use crate::directory::folder::Folder;
use crate::directory::partition_count::folder_of;

/// The entries that the search holds in memory.
const READ_BYTES_MAX: u64 = 4 << 20;

/// The result of a search, in ascending certainty that the data has the part.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Found {
    No,
    /// The log is missing, incomplete, encrypted or invalid.
    Unknown,
    Yes,
}

/// Returns the last entry of each partition, or 0 if its log cannot be read.
pub(super) fn ends(data: &Path) -> Vec<u64> {
    let end = |folder: &PathBuf| open(data, folder).map_or(0, |reader| reader.last().0);
    folders(data).iter().map(end).collect()
}

pub(super) fn search(data: &Path, listed: &Listed) -> Found {
    let in_partition = |(partition, folder): (usize, &PathBuf)| {
        let after = LogIndex(listed.after.get(partition).copied().unwrap_or(0));
        let found = open(data, folder).and_then(|reader| Search::of(listed, after).run(reader));
        found.unwrap_or(Found::Unknown)
    };
    folders(data).iter().enumerate().map(in_partition).max().unwrap_or(Found::Unknown)
}

/// Returns the folder of each partition. The number of partitions is not stored before the first
/// start.
fn folders(data: &Path) -> Vec<PathBuf> {
    let several = (0..).map(|partition| folder_of(data, partition, 2));
    let several: Vec<PathBuf> = several.take_while(|folder| folder.exists()).collect();
    if several.is_empty() { vec![data.to_owned()] } else { several }
}

/// Returns `None` after a fault, which the start of the partition reports.
fn open(data: &Path, folder: &Path) -> Option<LogReader> {
    if !folder.join("log").exists() {
        return None;
    }
    let disk: Arc<dyn Disk> = Arc::new(Folder::open(folder).ok()?);
    let options = LogOptions { segment_bytes: SEGMENT_BYTES_MAX, node: node_id(data).ok()? };
    Some(log::open_offline(&disk, options).ok()??.reader)
}

/// The search in the entries of one partition.
struct Search<'l> {
    /// The first two words of the place, for example `event` and `7`.
    root: (&'l str, &'l str),
    version: u32,
    after: LogIndex,
    is_active: bool,
    /// Tenants can have rows.
    has_rows: bool,
}

impl<'l> Search<'l> {
    fn of(Listed { part, .. }: &'l Listed, after: LogIndex) -> Search<'l> {
        let mut words = part.place.split('/');
        let root = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
        let version = part.version.unwrap_or(1);
        Search { root, version, after, is_active: false, has_rows: after > LogIndex(0) }
    }

    fn run(mut self, mut reader: LogReader) -> Option<Found> {
        let (mut next, end) = (self.after.next(), reader.last().next());
        if next < reader.first() {
            return None;
        }
        while next < end {
            for entry in reader.read(next, end, READ_BYTES_MAX).ok()? {
                next = entry.index.next();
                if entry.kind == KIND_DATA && !entry.data.is_empty() && self.stores(&entry.data)? {
                    return Some(Found::Yes);
                }
            }
        }
        Some(Found::No)
    }

    /// Returns whether an entry may have stored the part, or `None` if it cannot be decoded.
    fn stores(&mut self, entry: &[u8]) -> Option<bool> {
        let entry = Entry::decode(entry).ok()?;
        self.is_active |= entry.header.service_version >= self.version;
        for record in entry.records() {
            let record = record.ok()?;
            if record.kind == RecordKind::ActivateVersion {
                let version = record.private().ok()?.request.into_stored().try_into().ok()?;
                self.is_active |= u32::from_be_bytes(version) >= self.version;
            }
            self.has_rows |= writes_rows(&record);
            if self.is_active && self.is_in(&record)? {
                return Some(true);
            }
        }
        Some(false)
    }

    fn is_in(&self, record: &Record<'_>) -> Option<bool> {
        let has_event = |is_meant: &dyn Fn(u32) -> bool| match record.event_count {
            0 => Some(false),
            _ => Some(record.private().ok()?.events().any(|event| is_meant(event.id.0))),
        };
        // A tenant brings its rows, timers and kept responses from another partition.
        if record.kind == RecordKind::ImportRows {
            return Some(true);
        }
        match self.root {
            ("version", _) => Some(self.has_rows),
            ("table", _) => Some(writes_rows(record)),
            ("event", id) => has_event(&|event| id.parse() == Ok(event)),
            ("refusal", _) => {
                Some(matches!(record.kind, RecordKind::Refuse | RecordKind::Received))
            }
            (_, method) if record.method == method => Some(true),
            // Timers, messages and outside calls store the requests of other methods.
            ("request", _) => has_event(&|event| {
                [TimerSet::ID.0, MessageSent::ID.0, EndpointCalled::ID.0].contains(&event)
            }),
            _ => Some(false),
        }
    }
}

fn writes_rows(record: &Record<'_>) -> bool {
    record.event_count > 0 || matches!(record.kind, RecordKind::Migrate | RecordKind::ImportRows)
}
