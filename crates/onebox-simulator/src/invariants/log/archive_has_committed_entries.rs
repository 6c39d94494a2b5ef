//! The archive contains only committed entries, without gaps, and each entry in one chunk.

use onebox_replica::AppliedEntry;
use onebox_replica::archive::{Archive, ArchiveConfig};
use onebox_replica::encryption::{decrypt_entry, entry_time};
use onebox_replica::entry::{Entry, KIND_DATA};
use onebox_replica::peer::RaftEntry;
use onebox_service::{Fault, Time};
use onebox_store::LogIndex;
use onebox_store::keys::Keys;

use super::replicas_agree::AppliedEntries;
use crate::report::verdict::Violation;

const INVARIANT: &str = "the archive has committed entries, each once";

/// The checked part of the archive of a partition.
#[derive(Default)]
pub(crate) struct ArchivedEntries {
    archive: Option<Archive>,
    /// The log time as of each entry.
    times: Vec<Time>,
}

impl ArchivedEntries {
    /// Reads and checks the new chunks.
    pub(crate) fn read_new(
        &mut self,
        config: &ArchiveConfig,
        keys: &Keys,
        committed: &AppliedEntries,
    ) -> Result<(), Violation> {
        if self.archive.is_none() {
            self.archive = config.open().map_err(violation)?;
        }
        loop {
            let next = self.last().next();
            let Some(archive) = &mut self.archive else { return Ok(()) };
            let entries = archive.entries(next, usize::MAX).map_err(violation)?;
            if entries.is_empty() {
                return Ok(());
            }
            for entry in entries {
                let (index, term) = (entry.index, entry.term.0);
                let has_requests = entry.kind == KIND_DATA && !entry.data.is_empty();
                let time =
                    entry_time(&entry.data).filter(|_| has_requests).or(self.times.last().copied());
                self.times.push(time.unwrap_or_default());
                if !committed
                    .get(self.last())
                    .is_some_and(|known| is_equal(keys, &entry.into(), known))
                {
                    let what =
                        format!("the archived entry {index} of term {term} is not committed");
                    return Err((INVARIANT, what));
                }
            }
        }
    }

    /// Continues with the archive of the next timeline, which has the same entries up to `last`.
    pub(crate) fn end_timeline(&mut self, last: LogIndex) {
        self.times.truncate(last.0 as usize);
        self.archive = None;
    }

    /// Checks that the store has no chunks besides the consecutive ones, and those that are joined.
    pub(crate) fn check_chunks(&self, config: &ArchiveConfig) -> Result<(), Violation> {
        let Some(mut archive) = config.open().map_err(violation)? else { return Ok(()) };
        let (mut last, mut read) = (LogIndex(archive.descriptor().first.saturating_sub(1)), 0);
        while let Some(entry) = archive.entries(last.next(), usize::MAX).map_err(violation)?.pop() {
            (last, read) = (entry.index, read + usize::from(entry.index > archive.joined()));
        }
        let names = config.store.list(&config.descriptor.path("entries"), "", usize::MAX);
        let is_joined = |name: &str| {
            let first = name.split_once('-').and_then(|(_, first)| first.parse().ok());
            first.is_some_and(|first| LogIndex(first) <= archive.joined())
        };
        let stored = names.map_err(violation)?.iter().filter(|name| !is_joined(name)).count();
        if stored == read {
            return Ok(());
        }
        Err((INVARIANT, format!("{read} chunks contain all entries, but the store has {stored}")))
    }

    /// Returns true if the present timeline has an archive.
    pub(crate) fn exists(&self) -> bool {
        self.archive.is_some()
    }

    pub(crate) fn last(&self) -> LogIndex {
        LogIndex(self.times.len() as u64)
    }

    pub(crate) fn time_of(&self, index: LogIndex) -> Time {
        self.times[index.0 as usize - 1]
    }

    /// Returns the entry before the first one with a later log time.
    pub(crate) fn last_until(&self, until: Time) -> LogIndex {
        LogIndex(self.times.iter().take_while(|time| **time <= until).count() as u64)
    }

    /// Returns the last entry of the newest checkpoint, or 0.
    pub(crate) fn newest_checkpoint(&self) -> LogIndex {
        let names = self.archive.as_ref().and_then(|archive| archive.checkpoints().ok());
        names.unwrap_or_default().first().map_or(LogIndex(0), |name| name.index)
    }
}

fn violation(fault: Fault) -> Violation {
    (INVARIANT, fault.to_string())
}

pub(crate) fn is_equal(keys: &Keys, entry: &RaftEntry, committed: &AppliedEntry) -> bool {
    let has_records = entry.kind == u32::from(KIND_DATA) && !entry.data.is_empty();
    let chain = || Entry::decode(&decrypt_entry(keys, &entry.data)?)?.chain_after();
    entry.term == committed.term.0 && (!has_records || chain() == Ok(committed.chain))
}
