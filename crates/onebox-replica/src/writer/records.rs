//! Adds records to the open entry, each with the hash of the rows that it wrote.
//!
//! Invariant: a record writes counted rows only of its own tenant. The growth of the state since
//! the previous record is therefore the growth of that tenant.

use onebox_service::attempt::{Attempt, Command, ImportRow, RequestId, Sequence, SessionId};
use onebox_service::execute::RecordedEvents;
use onebox_service::{ANONYMOUS, Fault, Format, Sealed, TenantId, Time};

use super::StateWriter;
use crate::log::entry::{NewRecord, RecordKind, Retention};
use crate::log::row_hashes::{self, HashKey};
use crate::requests::EffectiveRequest;
use crate::requests::import_marks::Mark;

impl StateWriter {
    /// Adds a record without events that belongs to no session.
    pub(crate) fn add_platform_record(
        &mut self,
        kind: RecordKind,
        tenant: TenantId,
        request: &[u8],
    ) -> Result<(), Fault> {
        self.count_bytes(tenant)?;
        let key = self.hash_key(tenant)?;
        let record = NewRecord {
            tenant,
            request: Sealed::impersonal(request),
            ..platform_record(kind, &self.without_session())
        };
        self.push_record(record, key.as_ref(), &RecordedEvents::default());
        Ok(())
    }

    /// Returns the attempt of a record that belongs to no session.
    pub(crate) fn without_session(&self) -> Attempt {
        let id =
            RequestId { session: SessionId(0), sequence: Sequence(0), not_after: self.open.time };
        Attempt { id, acknowledged_below: id.sequence, command: Command::TouchSession }
    }

    /// Adds a record to the open entry, writes the rows of its idempotency key, and retains its
    /// response. Returns the number of its first event.
    pub fn add_record(
        &mut self,
        mut record: NewRecord<'_>,
        recorded: &RecordedEvents,
    ) -> Result<u64, Fault> {
        let tenant = record.tenant;
        let mut key = self.hash_key(tenant)?;
        if key.is_none() && tenant != TenantId::PLATFORM {
            let new = HashKey::derive(self.open.secret, tenant);
            self.requests.tenants.create(tenant, new);
            key = Some(new);
            record.hash_key = key;
        }
        self.count_bytes(tenant)?;
        record.first_event = self.count_events(tenant, recorded.iter().len() as u32)?;
        if !record.idempotency_key.is_empty() {
            let times = (self.open.time, self.retention());
            let key = (tenant, record.idempotency_key);
            let response = (record.response, record.kind == RecordKind::Refuse);
            self.apply_key(key, (record.caller, record.fingerprint), response, times)?;
        }
        if record.kind.properties().has_session {
            self.requests.retain_response(&EffectiveRequest {
                tenant,
                session: record.session,
                sequence: record.sequence,
                acknowledged_below: record.acknowledged_below,
                method: record.method,
                response: record.response.into_stored(),
            });
        }
        let first_event = record.first_event;
        self.push_record(record, key.as_ref(), recorded);
        Ok(first_event)
    }

    /// Writes the rows of an idempotency key, or the mark of an imported row.
    pub(crate) fn apply_key(
        &mut self,
        (tenant, key): (TenantId, &str),
        (caller, fingerprint): (&str, u128),
        response: (Sealed<&[u8]>, bool),
        times: (Time, Retention),
    ) -> Result<(), Fault> {
        let StateWriter { requests, state, .. } = self;
        let Some(row) = ImportRow::decode(key) else {
            return requests.apply_key(state, (tenant, key), fingerprint, response, times);
        };
        let mark = Mark { tenant, row, caller, fingerprint };
        mark.write(state, times.0)?;
        let Some(key) = mark.response_key() else { return Ok(()) };
        requests.apply_key(state, (tenant, &key), fingerprint, response, times)
    }

    /// Adds a record to the open entry, with the hash of all rows since the previous record.
    pub fn push_record(
        &mut self,
        mut record: NewRecord<'_>,
        key: Option<&HashKey>,
        recorded: &RecordedEvents,
    ) {
        self.assert_format_has(record.kind);
        record.rows_hash = self.take_rows_hash(key);
        self.open.writer.push(&record, recorded);
    }

    /// Returns the hash of all rows that were written since the previous record.
    pub(crate) fn take_rows_hash(&mut self, key: Option<&HashKey>) -> u128 {
        let hashes = self.state.write_hashes();
        let from = std::mem::replace(&mut self.open.hashed, hashes.len());
        row_hashes::rows_hash(key, &hashes[from..])
    }

    /// Returns the key of a tenant's row hashes. `None` for the platform, and for tenants without
    /// records.
    pub(crate) fn hash_key(&mut self, tenant: TenantId) -> Result<Option<HashKey>, Fault> {
        if tenant == TenantId::PLATFORM {
            return Ok(None);
        }
        Ok(self.requests.tenants.get(&self.state, tenant)?.map(|row| row.hash_key))
    }

    /// Assigns the next numbers to the events of a request. Returns the first, or 0 if there are no
    /// events.
    pub(crate) fn count_events(&mut self, tenant: TenantId, count: u32) -> Result<u64, Fault> {
        if count == 0 {
            return Ok(0);
        }
        let row = self.requests.tenants.get_mut(&self.state, tenant)?;
        let first = row.last_event + 1;
        row.last_event += u64::from(count);
        Ok(first)
    }

    /// Adds the writes since the previous record to the bytes of a tenant.
    pub(crate) fn count_bytes(&mut self, tenant: TenantId) -> Result<(), Fault> {
        let total = self.state.growth();
        let growth = total - std::mem::replace(&mut self.open.counted, total);
        // Specs write their given rows outside of records. Only their counts can be wrong.
        if growth != 0 && tenant != TenantId::PLATFORM {
            let row = self.requests.tenants.get_mut(&self.state, tenant)?;
            row.bytes = row.bytes.saturating_add_signed(growth);
        }
        Ok(())
    }

    /// The admission of each command must have checked this, with [`Format::require`].
    fn assert_format_has(&self, kind: RecordKind) {
        let active = self.open.format.max(Format::OLDEST);
        assert!(kind.format() <= active, "format {active} has no record {kind:?}");
    }
}

/// Returns a record of the platform's own tenant, with an empty method, request and response.
pub fn platform_record<'r>(kind: RecordKind, attempt: &Attempt) -> NewRecord<'r> {
    NewRecord {
        kind,
        tenant: TenantId::PLATFORM,
        session: attempt.id.session.0,
        sequence: attempt.id.sequence.0,
        acknowledged_below: attempt.acknowledged_below.0,
        caller: "",
        method: "",
        first_event: 0,
        rows_hash: 0,
        request: Sealed::default(),
        response: Sealed::default(),
        idempotency_key: "",
        fingerprint: 0,
        hash_key: None,
        inputs: &[],
        roles: &ANONYMOUS,
    }
}
