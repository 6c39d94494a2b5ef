//! Sends entries that have left the disk to an observer, for a backup or for subscribers.
//!
//! These reads have a job of their own, so a slow store does not delay readers of recent entries.
//! Requests that arrive during a job are dropped, and the observer repeats them.

use onebox_service::Fault;
use onebox_store::{LogHash, LogIndex};

use super::{Archive, ArchiveConfig};
use crate::PeerId;
use crate::protocol::peer::{EntriesChunk, EntriesRequest, MissingEntries, RaftEntry};

/// Schedules the reads.
#[derive(Default)]
pub(crate) struct ArchiveReader {
    is_reading: bool,
    /// Keeps the last chunk in memory.
    archive: Option<Archive>,
    given_up: LogIndex,
}

impl ArchiveReader {
    /// Returns the last entry that is given up, as of the last read.
    pub(crate) fn given_up(&self) -> LogIndex {
        self.given_up
    }

    /// Returns the job that reads about `bytes`. `missing` is the last entry that the disk lacks.
    pub(crate) fn request(
        &mut self,
        config: &ArchiveConfig,
        (to, request): (PeerId, EntriesRequest),
        missing: (LogIndex, LogHash),
        bytes: usize,
    ) -> Option<Box<ReadJob>> {
        if std::mem::replace(&mut self.is_reading, true) {
            return None;
        }
        let (config, archive) = (config.clone(), self.archive.take());
        Some(Box::new(ReadJob { config, archive, to, request, missing, bytes }))
    }

    /// Returns the result of a job, and its receiver.
    pub(crate) fn finish_job(
        &mut self,
        read: ArchiveRead,
    ) -> Result<(PeerId, EntriesChunk), Fault> {
        (self.is_reading, self.archive) = (false, read.archive);
        self.given_up = self.archive.as_ref().map_or(self.given_up, Archive::given_up);
        read.result
    }
}

/// Reads archived entries.
#[derive(Debug)]
pub struct ReadJob {
    config: ArchiveConfig,
    archive: Option<Archive>,
    to: PeerId,
    request: EntriesRequest,
    missing: (LogIndex, LogHash),
    bytes: usize,
}

/// The result of a [`ReadJob`].
#[derive(Debug)]
pub struct ArchiveRead {
    archive: Option<Archive>,
    result: Result<(PeerId, EntriesChunk), Fault>,
}

impl ReadJob {
    /// Reads the entries.
    pub fn run(mut self) -> Box<ArchiveRead> {
        let was_open = self.archive.is_some();
        let mut result = self.read();
        // `archive replace` may have written another archive in the same place.
        if was_open && result.as_ref().ok().is_none_or(|chunk| chunk.entries.is_empty()) {
            self.archive = None;
            result = self.read();
        }
        let result = result.map(|chunk| (self.to, chunk));
        Box::new(ArchiveRead { archive: self.archive, result })
    }

    fn read(&mut self) -> Result<EntriesChunk, Fault> {
        let EntriesRequest { from, last } = self.request;
        // An operator may have copied a missing parent into the store.
        if self.archive.as_ref().is_none_or(|archive| from <= archive.start().0.0) {
            self.archive = self.config.open_for_reading(self.missing)?;
        }
        let (mut entries, mut missing) = (Vec::new(), self.missing);
        let mut is_given_up = false;
        if let Some(archive) = &mut self.archive {
            let read = archive.entries(LogIndex(from), self.bytes);
            is_given_up = from <= archive.given_up().0;
            if !is_given_up {
                entries = read?;
            }
            // The disk may still have entries that the archive has given up.
            let is_nearer = |start: &(LogIndex, LogHash)| (from..missing.0.0).contains(&start.0.0);
            missing = Some(archive.start()).filter(is_nearer).unwrap_or(missing);
        }
        let missing = MissingEntries { is_given_up, ..missing.into() };
        let missing = entries.is_empty().then_some(missing);
        entries.retain(|entry| entry.index.0 <= last.min(self.missing.0.0));
        Ok(EntriesChunk {
            from,
            entries: entries.into_iter().map(RaftEntry::from).collect(),
            missing,
        })
    }
}
