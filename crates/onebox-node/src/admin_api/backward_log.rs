//! Reads committed entries from the newest to the oldest.
//!
//! The replica reads only forward, and ends a response at a size in bytes. This reader therefore
//! requests windows of entries, and adapts their length until one response holds a whole window.

use std::ops::{ControlFlow, RangeInclusive};
use std::sync::Arc;

use onebox_replica::encryption::decrypt_entry;
use onebox_replica::entry::{Entry, KIND_DATA, Private, Record};
use onebox_replica::peer::RaftEntry;
use onebox_service::{Code, Outcome, Refusal, TenantId, Time};
use onebox_store::LogIndex;
use onebox_store::keys::Keys;

use super::limits::{WINDOW_ENTRIES_FIRST, WINDOW_ENTRIES_MAX};
use crate::access::client_ids::ClientIds;
use crate::partition::handle::PartitionHandle;

pub(super) struct BackwardLog {
    handle: Arc<PartitionHandle>,
    first: u64,
    /// The newest entry that no window has contained.
    last: u64,
    window_entries: u64,
    lacks_entries: bool,
    is_given_up: bool,
}

/// Consecutive entries.
pub(super) struct Window {
    entries: Vec<RaftEntry>,
    partition: u32,
    keys: Keys,
}

/// A record with its place in the log.
pub(super) struct Logged<'e> {
    pub(super) partition: u32,
    pub(super) entry: LogIndex,
    pub(super) time: Time,
    pub(super) record: &'e Record<'e>,
    pub(super) private: Private<'e>,
}

impl BackwardLog {
    pub(super) fn new(handle: &Arc<PartitionHandle>, entries: RangeInclusive<u64>) -> BackwardLog {
        BackwardLog {
            handle: Arc::clone(handle),
            first: (*entries.start()).max(1),
            last: (*entries.end()).min(handle.published().0),
            window_entries: WINDOW_ENTRIES_FIRST,
            lacks_entries: false,
            is_given_up: false,
        }
    }

    /// Returns the newest entry that is still to be read.
    pub(super) fn unread(&self) -> Option<LogIndex> {
        (self.first <= self.last).then_some(LogIndex(self.last))
    }

    /// Returns true if the reader ends early, at entries that this node does not have.
    pub(super) fn lacks_entries(&self) -> bool {
        self.lacks_entries
    }

    /// Returns true if an operator has given up the entries that the reader lacks.
    pub(super) fn is_given_up(&self) -> bool {
        self.is_given_up
    }

    /// Returns the entries before the previous window.
    pub(super) async fn next(&mut self) -> Outcome<Option<Window>> {
        self.next_within(self.first..=self.last).await
    }

    /// Like [`BackwardLog::next`]. Skips the unread entries after a range, and reads none before it.
    pub(super) async fn next_within(
        &mut self,
        range: RangeInclusive<u64>,
    ) -> Outcome<Option<Window>> {
        let handle = &self.handle;
        self.last = self.last.min(*range.end());
        while self.first <= self.last {
            let first = self.first.max(*range.start());
            let from = (self.last + 1).saturating_sub(self.window_entries).max(first);
            let chunk = handle.events.chunk(handle, LogIndex(from), LogIndex(self.last)).await?;
            let mut entries = chunk.entries;
            entries.retain(|entry| entry.index <= self.last);
            self.is_given_up |= chunk.missing.as_ref().is_some_and(|it| it.is_given_up);
            let present_from = match chunk.missing {
                Some(missing) => missing.last.max(from) + 1,
                None => entries.first().map_or(self.last + 1, |first| first.index),
            };
            if present_from > from {
                (self.first, self.lacks_entries) = (present_from, true);
            } else if entries.last().is_some_and(|entry| entry.index == self.last) {
                self.last = from - 1;
                self.window_entries = (2 * self.window_entries).min(WINDOW_ENTRIES_MAX);
                let keys = handle.keys()?;
                return Ok(Some(Window { entries, partition: handle.partition, keys }));
            } else {
                self.window_entries = (self.last - from).div_ceil(4).max(1);
            }
        }
        Ok(None)
    }
}

impl Window {
    /// Passes the records of a tenant to `each`, the newest first. Returns the value of a `Break`.
    pub(super) fn search<T>(
        &self,
        tenant: TenantId,
        mut each: impl FnMut(&Logged<'_>) -> ControlFlow<T>,
    ) -> Outcome<Option<T>> {
        let has_records =
            |raw: &&RaftEntry| raw.kind == u32::from(KIND_DATA) && !raw.data.is_empty();
        for raw in self.entries.iter().rev().filter(has_records) {
            let invalid = |what: String| {
                Refusal::platform(Code::Internal, format!("log entry {}: {what}", raw.index))
            };
            let data = decrypt_entry(&self.keys, &raw.data).map_err(invalid)?;
            let decoded = Entry::decode(&data).map_err(invalid)?;
            let records: Vec<_> = decoded.records().collect::<Result<_, _>>().map_err(invalid)?;
            let (partition, entry, time) =
                (self.partition, LogIndex(raw.index), decoded.header.time);
            for record in records.iter().rev().filter(|it| it.tenant == tenant && !it.is_erased()) {
                let private = record.private().map_err(invalid)?;
                let found = each(&Logged { partition, entry, time, record, private });
                if found.is_break() {
                    return Ok(found.break_value());
                }
            }
        }
        Ok(None)
    }
}

impl Logged<'_> {
    /// Returns the field `request` of the record's events. It is empty for timers and messages.
    pub(super) fn request(&self) -> String {
        match self.record.session {
            0 => String::new(),
            session => ClientIds::request_prefix(self.partition, session, self.record.sequence),
        }
    }
}
