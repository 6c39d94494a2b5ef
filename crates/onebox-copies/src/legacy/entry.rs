//! Decodes an entry of format 1, and adds its records to an entry of the current format.

use std::collections::BTreeSet;

use bytes::Bytes;
use onebox_replica::executor::Executor;
use onebox_replica::executor::call::fingerprint;
use onebox_replica::log::entry::{NewRecord, Retention};
use onebox_replica::log::record_kind::RecordKind;
use onebox_replica::tenants::directory;
use onebox_replica::writer::StateWriter;
use onebox_replica::writer::records::platform_record;
use onebox_service::attempt::{Attempt, Command, RequestId, Sequence, SessionId};
use onebox_service::execute::{self, Failure, RecordedEvents};
use onebox_service::{ANONYMOUS, EventId, Fault, Sealed, TenantId, Time, version};
use onebox_store::LogIndex;
use prost::Message;

use super::invalid;

#[derive(Clone, PartialEq, Message)]
pub(super) struct OldEntry {
    #[prost(fixed64, tag = "1")]
    time: u64,
    #[prost(uint32, tag = "2")]
    format: u32,
    #[prost(bytes = "bytes", tag = "3")]
    chain_before: Bytes,
    #[prost(bytes = "bytes", tag = "4")]
    chain_after: Bytes,
    #[prost(string, repeated, tag = "5")]
    methods: Vec<String>,
    #[prost(fixed64, tag = "6")]
    seed: u64,
    #[prost(message, repeated, tag = "7")]
    records: Vec<OldRecord>,
    #[prost(uint64, tag = "8")]
    session_idle_micros: u64,
    #[prost(uint64, tag = "9")]
    idempotency_micros: u64,
}

#[derive(Clone, PartialEq, Message)]
struct OldRecord {
    #[prost(uint64, tag = "1")]
    tenant: u64,
    #[prost(uint64, tag = "2")]
    session: u64,
    #[prost(uint64, tag = "3")]
    sequence: u64,
    #[prost(uint64, tag = "4")]
    acknowledged_below: u64,
    #[prost(uint32, tag = "5")]
    method: u32,
    #[prost(bytes = "bytes", tag = "6")]
    request: Bytes,
    #[prost(message, repeated, tag = "7")]
    events: Vec<OldEvent>,
    #[prost(bytes = "bytes", tag = "8")]
    response: Bytes,
    #[prost(string, tag = "9")]
    idempotency_key: String,
    /// The kinds 0 to 6 have the numbers of [`RecordKind`].
    #[prost(uint32, tag = "11")]
    kind: u32,
}

#[derive(Clone, PartialEq, Message)]
struct OldEvent {
    #[prost(uint32, tag = "1")]
    id: u32,
    #[prost(bytes = "bytes", tag = "2")]
    data: Bytes,
}

impl OldEntry {
    pub(super) fn parse(index: LogIndex, data: &[u8]) -> Result<OldEntry, Fault> {
        let entry = OldEntry::decode(Bytes::copy_from_slice(data));
        let entry = entry.ok().filter(|entry| entry.format == 1);
        entry.ok_or_else(|| invalid(format!("entry {index}"), "it does not have format 1"))
    }

    /// Returns true if a later release has written an entry.
    pub(super) fn has_later_format(data: &[u8]) -> bool {
        #[derive(Clone, PartialEq, Message)]
        struct Header {
            #[prost(uint32, tag = "2")]
            format: u32,
        }
        Header::decode(data).is_ok_and(|header| header.format > 1)
    }

    /// Returns true if no earlier entry has requests.
    pub(super) fn is_first(&self) -> bool {
        self.chain_before.iter().all(|byte| *byte == 0)
    }
}

/// Executes the entries of one partition again, from their events.
pub(super) struct Converter {
    pub(super) executor: Executor,
    /// The source of the hash keys of the tenants.
    secret: u64,
    /// The old hash chain after the last entry of this process.
    chain: Option<Bytes>,
    /// The names of methods, which may not be in the schema anymore.
    methods: BTreeSet<&'static str>,
    events: RecordedEvents,
}

impl Converter {
    pub(super) fn new(executor: Executor, secret: u64) -> Converter {
        let (chain, methods, events) = Default::default();
        Converter { executor, secret, chain, methods, events }
    }

    /// Writes the rows of an old entry, and returns the sealed new one.
    pub(super) fn convert(&mut self, index: LogIndex, data: &[u8]) -> Result<Vec<u8>, Fault> {
        let old = OldEntry::parse(index, data)?;
        let object = || format!("entry {index}");
        if self.chain.replace(old.chain_after.clone()).is_some_and(|it| it != old.chain_before) {
            return Err(invalid(object(), "it does not continue the hash chain of the log"));
        }
        let limits = &mut self.executor.writer.limits;
        limits.session_idle_max = old.session_idle_micros;
        limits.idempotency_retention = old.idempotency_micros;
        self.executor.begin_entry(Time(old.time), self.secret.wrapping_add(index.0))?;
        self.executor.set_entry_seed(old.seed);
        for record in &old.records {
            self.add(&old, record).map_err(|failure| match failure {
                Failure::Fault(fault) => fault,
                Failure::Bug(what) => invalid(object(), what),
                Failure::Refused(refusal) => invalid(object(), refusal.message),
            })?;
        }
        self.executor.seal_entry()
    }

    fn add(&mut self, entry: &OldEntry, old: &OldRecord) -> Result<(), Failure> {
        let (session, sequence) = (SessionId(old.session), Sequence(old.sequence));
        let attempt = Attempt {
            id: RequestId { session, sequence, not_after: Time(entry.time) },
            acknowledged_below: Sequence(old.acknowledged_below),
            command: Command::TouchSession,
        };
        let method = self.name(entry.methods.get(old.method as usize).map_or("", String::as_str));
        let (request, response) = (&old.request[..], &old.response[..]);
        let record = |kind| NewRecord {
            method,
            request: Sealed::from_stored(request),
            response: Sealed::from_stored(response),
            ..platform_record(kind, &attempt)
        };
        let bug = |what: &str| Failure::Bug(what.to_owned());
        let name = || str::from_utf8(request).map_err(|_| bug("a tenant's name is not UTF-8"));
        let number = || response.try_into().map(u64::from_be_bytes).map_err(|_| bug("bad number"));
        let executor = &mut self.executor;
        self.events.clear();
        let record = match old.kind {
            0 => return self.add_call(old, record(RecordKind::Call)),
            1 => {
                directory::apply_tenant(&mut executor.writer.state, name()?, TenantId(number()?))
                    .map_err(Failure::Fault)?;
                record(RecordKind::CreateTenant)
            }
            2 => {
                let (session_idle_micros, idempotency_micros) =
                    (entry.session_idle_micros, entry.idempotency_micros);
                let retention = Retention { session_idle_micros, idempotency_micros };
                let (session, now) = (SessionId(number()?), Time(entry.time));
                executor
                    .writer
                    .requests
                    .apply_session(&mut executor.writer.state, session, now, retention)
                    .map_err(Failure::Fault)?;
                executor.writer.push_record(record(RecordKind::OpenSession), None, &self.events);
                return Ok(());
            }
            3 => record(RecordKind::TouchSession),
            4 => record(RecordKind::Withdraw),
            5 => {
                let version = request.try_into().map_err(|_| bug("a version is not 4 bytes"))?;
                return executor
                    .activate_version(u32::from_be_bytes(version))
                    .map_err(Failure::Fault);
            }
            6 => {
                directory::apply_placement(&mut executor.writer.state, name()?, number()? as u32)
                    .map_err(Failure::Fault)?;
                record(RecordKind::PlaceTenant)
            }
            kind => return Err(Failure::Bug(format!("unknown record kind {kind}"))),
        };
        executor.writer.add_record(record, &self.events).map(drop).map_err(Failure::Fault)
    }

    fn add_call(&mut self, old: &OldRecord, record: NewRecord<'_>) -> Result<(), Failure> {
        let (tenant, now) = (TenantId(old.tenant), self.executor.entry_time());
        let StateWriter { service, state, .. } = &mut self.executor.writer;
        let active = version::active(state).map_err(Failure::Fault)?;
        if !service.versions().contains(&active) {
            return Err(Failure::Bug(format!(
                "it needs version {active} of apply; convert with a build that has all versions"
            )));
        }
        let events = old.events.iter().map(|event| (EventId(event.id), &event.data[..]));
        execute::apply(&**service, events.clone(), state, tenant, now)?;
        events.for_each(|(id, data)| self.events.push_encoded(id, data));
        // Format 1 has no callers, and its fingerprints lack the caller's name.
        let fingerprint = fingerprint(&ANONYMOUS, record.method, record.request.into_stored());
        let idempotency_key = &old.idempotency_key[..];
        let record = NewRecord { tenant, idempotency_key, fingerprint, ..record };
        self.executor.writer.add_record(record, &self.events).map(drop).map_err(Failure::Fault)
    }

    /// An entry refers to names that live as long as the process. Each name is allocated once.
    fn name(&mut self, method: &str) -> &'static str {
        self.methods.get(method).copied().unwrap_or_else(|| {
            let name = &*method.to_owned().leak();
            self.methods.insert(name);
            name
        })
    }
}
