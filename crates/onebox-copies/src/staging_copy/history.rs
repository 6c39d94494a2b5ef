//! Reduces the entries of a partition to their events, for subscribers and rebuilds.
//!
//! Each event keeps its entry, its time and its number. Requests, responses, callers and hashes are
//! left out, so no replica can apply these entries.

use std::collections::BTreeSet;

use onebox_replica::archive::Archive;
use onebox_replica::log::encryption::decrypt_entry;
use onebox_replica::log::entry::{Entry, EntryHeader, EntryWriter, KIND_DATA, NewRecord};
use onebox_service::execute::RecordedEvents;
use onebox_service::{ANONYMOUS, Fault, Sealed, TenantId};
use onebox_store::LogIndex;
use onebox_store::log::LogEntry;

use super::COPY_BYTES;
use super::stand_ins::StandIns;
use crate::consistent_cut::PartitionCopy;
use crate::pipeline::Error;
use crate::survivor::Survivor;

pub(super) struct History {
    pub(super) local: Survivor,
    pub(super) archive: Option<Archive>,
    /// The entry of the rows.
    pub(super) last: LogIndex,
    pub(super) stand_ins: StandIns,
    /// Without encryption, the events of these tenants are still readable.
    pub(super) erased: BTreeSet<TenantId>,
}

impl History {
    /// Returns the entry before the first one that exists.
    pub(super) fn last_missing(&self) -> LogIndex {
        let local = LogIndex(self.local.first_entry().0 - 1);
        self.archive.as_ref().map_or(local, |archive| archive.start().0.min(local))
    }

    /// Passes all reduced entries to `each`. Each call passes the same bytes.
    pub(super) fn read(
        &mut self,
        each: &mut dyn FnMut(Vec<LogEntry>) -> Result<(), Fault>,
    ) -> Result<(), Error> {
        let first_local = self.local.first_entry();
        let mut next = self.last_missing().next();
        while next <= self.last {
            let (mut entries, end) = match self.archive.as_mut().filter(|_| next < first_local) {
                Some(archive) => (archive.entries(next, COPY_BYTES)?, first_local),
                None => (self.local.entries(next)?, self.last.next()),
            };
            entries.retain(|entry| entry.index < end);
            let missing = || format!("entry {next} is missing; run `archive verify`");
            next = entries.last().ok_or_else(missing)?.index.next();
            for entry in &mut entries {
                let reduced = self.reduced(entry);
                entry.data = reduced.map_err(|why| format!("entry {}: {why}", entry.index))?;
                entry.kind = KIND_DATA;
            }
            each(entries)?;
        }
        Ok(())
    }

    fn reduced(&self, entry: &LogEntry) -> Result<Vec<u8>, Error> {
        if entry.kind != KIND_DATA || entry.data.is_empty() {
            return Ok(Vec::new());
        }
        let data = decrypt_entry(&self.local.keys(), &entry.data)?;
        let entry = Entry::decode(&data)?;
        let mut writer = EntryWriter::default();
        for record in entry.records() {
            let record = record?;
            if record.event_count == 0 || record.is_erased() || self.erased.contains(&record.tenant)
            {
                continue;
            }
            let mut events = RecordedEvents::default();
            for event in record.private()?.events() {
                events.push_encoded(
                    event.id,
                    &self.stand_ins.event(event.id, event.data.into_stored()),
                );
            }
            let reduced = NewRecord {
                kind: record.kind,
                tenant: record.tenant,
                first_event: record.first_event,
                method: "",
                session: 0,
                sequence: 0,
                acknowledged_below: 0,
                caller: "",
                rows_hash: 0,
                request: Sealed::default(),
                response: Sealed::default(),
                idempotency_key: "",
                fingerprint: 0,
                hash_key: None,
                inputs: &[],
                roles: &ANONYMOUS,
            };
            writer.push(&reduced, &events);
        }
        Ok(writer.seal(&EntryHeader { seed: 0, chain_before: 0, rows_hash: 0, ..entry.header }).0)
    }
}
