//! Checks the invariants of one partition. The checker receives the entries of all replicas and the
//! responses to all clients.

use std::collections::BTreeMap;
use std::ops::Range;

use onebox_replica::AppliedEntry;
use onebox_replica::encryption::decrypt_entry;
use onebox_replica::entry::{Entry, Private, Record, RecordKind};
use onebox_service::attempt::{RequestId, RequestStatus};
use onebox_service::message::DeliveryRefused;
use onebox_service::timer::TimerFailed;
use onebox_service::{Event, Time};
use onebox_store::LogIndex;
use onebox_store::keys::Keys;
use onebox_store::log::LogEntry;

use crate::invariants::applied_by_a_majority::AppliedPositions;
use crate::invariants::erased_tenants_are_gone::{FIRST_SHORT_LIVED, ShortLivedTenants};
use crate::invariants::events_are_numbered::EventNumbers;
use crate::invariants::formats_wait_for_activation::Formats;
use crate::invariants::functions_switch_in_the_log::ActiveModules;
use crate::invariants::messages_execute_once::{Messages, position_of};
use crate::invariants::one_leader_per_term::Leaders;
use crate::invariants::refusals_change_nothing::RefusedRequests;
use crate::invariants::replicas_agree::AppliedEntries;
use crate::invariants::requests_take_effect_once::{CommittedRequests, Key};
use crate::invariants::timers_fire_once::Timers;
use crate::invariants::webhooks_get_all_events::Webhook;
use crate::invariants::{Violation, acknowledged_writes_survive, reads_never_go_back};
use crate::workload::{Call, Workload};

#[derive(Default)]
pub(crate) struct Checker {
    pub(crate) entries: AppliedEntries,
    pub(crate) leaders: Leaders,
    pub(crate) committed: CommittedRequests,
    pub(crate) positions: AppliedPositions,
    refused: RefusedRequests,
    event_numbers: EventNumbers,
    /// Entries that a replica wrote to its log and that no replica has applied yet, by index and
    /// term.
    logged: BTreeMap<(u64, u64), Vec<u8>>,
    pub(crate) timers: Timers,
    pub(crate) messages: Messages,
    pub(crate) webhook: Webhook,
    pub(crate) functions: ActiveModules,
    pub(crate) formats: Formats,
    /// All keys, including those that the machines have destroyed.
    pub(crate) keys: Keys,
    pub(crate) short_lived: ShortLivedTenants,
    /// The data of all committed entries with requests, if a migration may need them.
    pub(crate) history: Option<Vec<Vec<u8>>>,
    /// The entries from the first step of a migration to before its last one.
    migrating: Option<Range<LogIndex>>,
}

impl Checker {
    /// Checks entries that a replica writes to its log.
    pub(crate) fn entries_logged(&mut self, entries: &[LogEntry]) -> Result<(), Violation> {
        let applied = self.entries.last().0;
        for entry in entries.iter().filter(|entry| entry.index.0 > applied && entry.kind == 0) {
            match self.logged.get(&(entry.index.0, entry.term.0)) {
                None => drop(self.logged.insert((entry.index.0, entry.term.0), entry.data.clone())),
                Some(known) if *known == entry.data => {}
                Some(_) => {
                    let message = format!(
                        "two replicas have different entries with index {} and term {}",
                        entry.index, entry.term.0
                    );
                    return Err(("logs match", message));
                }
            }
        }
        Ok(())
    }

    /// Returns true if the state after an entry may have a migration in progress.
    pub(crate) fn is_migrating_at(&self, index: LogIndex) -> bool {
        self.migrating.as_ref().is_some_and(|entries| entries.contains(&index))
    }

    /// Replaces the digest of a partial state by that of the whole state. After the last erasure,
    /// no state may be partial, so the entry stays unchanged.
    pub(crate) fn with_whole_digest(&self, entry: AppliedEntry) -> AppliedEntry {
        let may_differ = entry.is_partial && !self.short_lived.erased_after(entry.index).is_empty();
        let known = may_differ.then(|| self.entries.get(entry.index)).flatten();
        known.map_or(entry, |known| AppliedEntry {
            digest: known.digest,
            is_partial: false,
            ..entry
        })
    }

    /// Checks an entry that a replica applied.
    pub(crate) fn entry_applied(
        &mut self,
        machine: usize,
        entry: AppliedEntry,
        workloads: &mut [Box<dyn Workload>],
    ) -> Result<(), Violation> {
        if !self.entries.add(machine, self.with_whole_digest(entry))? {
            // The requests of this entry were checked when the first replica applied it.
            return Ok(());
        }
        let data = self.logged.remove(&(entry.index.0, entry.term.0)).unwrap_or_default();
        while self.logged.first_key_value().is_some_and(|((index, _), _)| *index <= entry.index.0) {
            self.logged.pop_first();
        }
        if data.is_empty() {
            // The entry begins a term or changes the membership. It contains no requests.
            return Ok(());
        }
        self.history.iter_mut().for_each(|history| history.push(data.clone()));
        let undecodable = |message| ("entries can be decoded", message);
        let decrypted = decrypt_entry(&self.keys, &data).map_err(undecodable)?;
        let decoded = Entry::decode(&decrypted).map_err(undecodable)?;
        self.formats.add(entry.index, &decoded)?;
        for record in decoded.records() {
            let record = record.map_err(undecodable)?;
            if record.kind == RecordKind::Migrate {
                self.migrating.get_or_insert(entry.index..entry.index).end = entry.index;
            }
            self.event_numbers.add(entry.index, &record)?;
            let private = record.private().map_err(undecodable)?;
            self.short_lived.add((entry.index, &data), &record, &private)?;
            if record.tenant >= FIRST_SHORT_LIVED {
                continue;
            }
            if record.kind == RecordKind::Function {
                self.functions.add(private.request, workloads)?;
            }
            self.timers.add(decoded.header.time, &record, &private)?;
            self.messages.add(&record, &private);
            self.webhook.add(&record, &private)?;
            if record.kind == RecordKind::Call {
                self.committed.add(entry.index, &record, &private)?;
                self.refused.check_committed(&record, private.idempotency_key)?;
            }
            compare_with_model(decoded.header.time, &record, &private, workloads).map_err(
                |message| {
                    let place = format!("{} in entry {}", record.method, entry.index);
                    ("the workload's checks", format!("{place}: {message}"))
                },
            )?;
        }
        Ok(())
    }

    /// Checks the response to a successful request. `position` is the log index that the client
    /// received with the response. `always_writes` is true if the request cannot succeed without an
    /// event.
    pub(crate) fn request_acknowledged(
        &self,
        (id, key): (RequestId, Option<Key<'_>>),
        (response, position): (&[u8], LogIndex),
        always_writes: bool,
    ) -> Result<(), Violation> {
        acknowledged_writes_survive::check(id, key, response, always_writes, &self.committed)?;
        // A client may later read at this position. The read must find the client's own write.
        self.committed
            .find(id, key)
            .map_or(Ok(()), |(index, _)| reads_never_go_back::check(index, position))
    }

    /// Checks the status that a replica reported for a request. `Pending` proves nothing, because
    /// the request may still take effect. `Forgotten` proves nothing, because the replica no longer
    /// stores the outcome.
    pub(crate) fn status_reported(
        &mut self,
        id: RequestId,
        status: &RequestStatus,
    ) -> Result<(), Violation> {
        match status {
            RequestStatus::TookEffect { response, .. } => {
                acknowledged_writes_survive::check(id, None, response, true, &self.committed)
            }
            RequestStatus::NoEffect => self.refused.add(id, None, &self.committed),
            RequestStatus::Pending | RequestStatus::Forgotten => Ok(()),
        }
    }

    /// Checks a refusal that a client received. `key` is the idempotency key if the service refused
    /// the request.
    pub(crate) fn request_refused(
        &mut self,
        id: RequestId,
        key: Option<Key<'_>>,
    ) -> Result<(), Violation> {
        self.refused.add(id, key, &self.committed)
    }
}

/// Passes a record to the workload of its tenant, if the record is that of a successful feature.
fn compare_with_model(
    time: Time,
    record: &Record<'_>,
    private: &Private<'_>,
    workloads: &mut [Box<dyn Workload>],
) -> Result<(), String> {
    if !matches!(record.kind, RecordKind::Call | RecordKind::Timer | RecordKind::Received)
        || private.events().any(|event| [TimerFailed::ID, DeliveryRefused::ID].contains(&event.id))
    {
        return Ok(());
    }
    let workload = &mut workloads[position_of(record.tenant)];
    let Some(method) = workload.service().schema().method(record.method) else { return Ok(()) };
    let body = private.request.to_vec();
    let call = Call { method, body, read_only: false, always_writes: false };
    workload.set_time(time);
    workload.committed(&call, private.response)?;
    crate::legacy::report_committed(&mut **workload, record, private)
}
