//! Records in the log that no majority has confirmed the result of a call.
//!
//! Invariant: the error for such a call waits for the commit of these records.
//! Every later leader then repeats the error instead of the stored response. The rows expire with
//! the session and the idempotency key of the call, and the key moves with its tenant.

use std::collections::{BTreeMap, BTreeSet};

use onebox_service::attempt::{Attempt, Command, ImportRow, RequestId};
use onebox_service::mutant::mutant;
use onebox_service::row_numbers::{KEY, SESSION, UNCONFIRMED};
use onebox_service::{Fault, Keyspace, Sealed, TenantId, Time};
use prost::Message;

use super::moves::Residence;
use super::seam::{EntryContext, MessageRecord, Place};
use crate::log::entry::{Entry, RecordKind};
use crate::log::rows::{self, IdempotencyRow, SessionRow};
use crate::tenants::directory;
use crate::tenants::tenant_removal::is_removed;

/// Bytes by which these records may exceed the limit of an entry. The open entry is often full,
/// because the leader has waited for the reports.
const EXCESS_BYTES_MAX: usize = 4 << 10;

/// Requests of a session, or an idempotency key of the record's tenant.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Unconfirmed {
    #[prost(uint64, tag = "1")]
    session: u64,
    #[prost(uint64, repeated, tag = "2")]
    sequences: Vec<u64>,
    #[prost(string, tag = "3")]
    key: String,
}

/// The ids and idempotency keys of calls whose results are unconfirmed.
#[derive(Default)]
pub(crate) struct UnconfirmedCalls {
    sessions: BTreeMap<u64, BTreeSet<u64>>,
    keys: Vec<(TenantId, String)>,
}

/// The result of [`UnconfirmedCalls::log`].
#[derive(Debug, Clone, Copy)]
pub(crate) enum Logging {
    /// The state has all rows, perhaps in the open entry.
    Complete,
    /// The open entry has no room for some records.
    Incomplete,
    /// The active format has no such records, or the timeline is fenced.
    Impossible,
}

impl UnconfirmedCalls {
    /// Returns the calls in a decrypted entry, or the reason why the entry is invalid.
    pub(crate) fn of_entry(data: &[u8]) -> Result<UnconfirmedCalls, String> {
        let mut calls = UnconfirmedCalls::default();
        for record in Entry::decode(data)?.records() {
            let record = record?;
            if record.kind == RecordKind::Call {
                calls.sessions.entry(record.session).or_default().insert(record.sequence);
                calls.add_key(record.tenant, record.private()?.idempotency_key);
            }
        }
        Ok(calls)
    }

    /// Returns the call that an attempt repeats.
    pub(crate) fn of_attempt(
        space: &dyn Keyspace,
        attempt: &Attempt,
    ) -> Result<UnconfirmedCalls, Fault> {
        let mut calls = UnconfirmedCalls::default();
        calls.sessions.entry(attempt.id.session.0).or_default().insert(attempt.id.sequence.0);
        if let Command::Call { tenant, key: Some(key), .. } = &attempt.command
            && let Some(tenant) = directory::tenant(space, tenant)?
        {
            calls.add_key(tenant, key);
        }
        Ok(calls)
    }

    fn add_key(&mut self, tenant: TenantId, key: &str) {
        if let Some(row) = ImportRow::decode(key) {
            self.keys.push((tenant, ImportRow { former_key: "", ..row }.encode()));
        } else if !key.is_empty() {
            self.keys.push((tenant, key.to_owned()));
        }
    }

    /// Adds the missing records to the open entry, which must have begun.
    pub(crate) fn log(self, entry: &mut EntryContext<'_>) -> Result<Logging, Fault> {
        if mutant("disputed response repeated") {
            return Ok(Logging::Impossible);
        }
        if entry.memory.timelines.is_fenced(&entry.writer.state)? {
            return Ok(Logging::Impossible);
        }
        let records = self.missing_records(&entry.writer.state, entry.writer.open.time)?;
        for (tenant, record) in records {
            let excess =
                entry.writer.open_bytes().saturating_sub(entry.writer.limits.entry_bytes_max);
            if excess >= EXCESS_BYTES_MAX {
                return Ok(Logging::Incomplete);
            }
            entry.log(tenant, &record)?;
        }
        Ok(Logging::Complete)
    }

    /// Omits expired keys and sessions, which a partial state may have removed already.
    fn missing_records(
        self,
        space: &dyn Keyspace,
        now: Time,
    ) -> Result<Vec<(TenantId, Unconfirmed)>, Fault> {
        let mut records = Vec::new();
        for (tenant, key) in self.keys {
            if !is_removed(space, tenant)?
                && !Residence::of(space, tenant)?.is_suspended
                && key_row(space, tenant, &key)?
                    .is_some_and(|it| !it.is_refused && it.expires > now)
            {
                records.push((tenant, Unconfirmed { key, ..Unconfirmed::default() }));
            }
        }
        for (session, mut sequences) in self.sessions {
            for stored in stored_sequences(space, session)? {
                sequences.remove(&stored);
            }
            let is_open = session_row(space, session)?.is_some_and(|row| row.expires > now);
            if is_open && !sequences.is_empty() {
                let sequences = Vec::from_iter(sequences);
                let record = Unconfirmed { session, sequences, key: String::new() };
                records.push((TenantId::PLATFORM, record));
            }
        }
        Ok(records)
    }
}

impl MessageRecord for Unconfirmed {
    const KIND: RecordKind = RecordKind::Unconfirmed;
    const DESCRIPTION: &'static str = "a list of unconfirmed calls";

    fn apply(&self, entry: &mut EntryContext<'_>, place: Place) -> Result<(), Fault> {
        let state = &mut entry.writer.state;
        if place.tenant != TenantId::PLATFORM {
            let Some(row) = key_row(&*state, place.tenant, &self.key)? else { return Ok(()) };
            let row = IdempotencyRow { is_refused: true, response: Sealed::default(), ..row };
            return rows::put(state, place.tenant, KEY, &self.key, &row.encode());
        }
        let Some(session) = session_row(&*state, self.session)? else { return Ok(()) };
        let mut sequences = stored_sequences(&*state, self.session)?;
        sequences.extend(&self.sequences);
        // The window of the session thus bounds the row.
        sequences.retain(|sequence| *sequence >= session.acknowledged_below);
        let row = Unconfirmed { sequences, ..Unconfirmed::default() };
        rows::put(state, TenantId::PLATFORM, UNCONFIRMED, &self.session, &row.encode_to_vec())
    }
}

/// Returns true if the log states that the result of a request is unconfirmed.
pub(crate) fn is_logged(space: &dyn Keyspace, id: RequestId) -> Result<bool, Fault> {
    Ok(stored_sequences(space, id.session.0)?.contains(&id.sequence.0))
}

fn stored_sequences(space: &dyn Keyspace, session: u64) -> Result<Vec<u64>, Fault> {
    let Some(row) = space.get(&rows::key(TenantId::PLATFORM, UNCONFIRMED, &session))? else {
        return Ok(Vec::new());
    };
    Ok(Unconfirmed::decode(&row[..]).expect("the row of unconfirmed calls is valid").sequences)
}

fn session_row(space: &dyn Keyspace, session: u64) -> Result<Option<SessionRow>, Fault> {
    let row = space.get(&rows::key(TenantId::PLATFORM, SESSION, &session))?;
    Ok(row.map(|row| SessionRow::decode(&row)))
}

fn key_row(
    space: &dyn Keyspace,
    tenant: TenantId,
    key: &str,
) -> Result<Option<IdempotencyRow>, Fault> {
    Ok(space.get(&rows::key(tenant, KEY, &key))?.map(|row| IdempotencyRow::decode(&row)))
}
