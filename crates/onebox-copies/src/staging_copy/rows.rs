//! Selects and rewrites the rows of a staging copy.
//!
//! Invariant: no row that stays refers to one that is left out.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use onebox_replica::log::counters::{Counter, write_counter};
use onebox_replica::log::rows::{self, TenantRow};
use onebox_replica::rebuild::follower::run_flushes;
use onebox_replica::tenants::tenant_removal::{self, Reason};
use onebox_replica::transfer::snapshot_transfer::read_chunk;
use onebox_service::delivery::Source;
use onebox_service::keyspace::{self, KeyParts, PLATFORM_TABLE};
use onebox_service::migration::progress::TenantProgress;
use onebox_service::row_defaults::RowDefaults;
use onebox_service::row_numbers::{self, ARRIVAL, ERASED, REMOVING, TENANT_ROW, TIMER};
use onebox_service::row_treatment::Staging;
use onebox_service::timer::{Timer, due_key_of_row};
use onebox_service::workflow::Wake;
use onebox_service::{Fault, Keyspace, KeyspaceMut, TenantId, Time, format, person, usage};
use onebox_store::Term;
use onebox_store::state::{Chain, State};
use prost::Message;

use super::COPY_BYTES;
use super::stand_ins::StandIns;
use crate::pipeline::Error;

/// The data that a staging copy lacks, for the operator.
#[derive(Debug, Default)]
pub struct Omissions {
    /// The number of items of each kind.
    pub counts: BTreeMap<&'static str, u64>,
    /// The source lacks the first entries of a partition.
    pub lacks_old_events: bool,
    /// A schema marks at least one field as personal.
    pub has_personal_fields: bool,
}

struct Writer<'w> {
    state: &'w mut State,
    stand_ins: &'w StandIns,
    omissions: &'w mut Omissions,
    /// Written at the end, with the new numbers of bytes.
    tenants: BTreeMap<TenantId, TenantRow>,
    /// See [`copy`].
    doubt: Option<String>,
}

/// Returns the tenants whose erasure has begun.
pub(super) fn erased_tenants(state: &State) -> Result<BTreeSet<TenantId>, Fault> {
    let mut erased = BTreeSet::from_iter(rows::all(state, ERASED)?.iter().map(|it| TenantId(it.0)));
    for (id, _) in rows::all(state, REMOVING)? {
        if tenant_removal::reason(state, TenantId(id))? == Reason::Erased {
            erased.insert(TenantId(id));
        }
    }
    Ok(erased)
}

/// Returns true if a tenant has moved here. Its earlier events are in another partition.
pub(super) fn has_arrivals(state: &State) -> Result<bool, Fault> {
    Ok(!rows::all::<u32>(state, ARRIVAL)?.is_empty())
}

/// Writes and flushes the rows of the copy into an empty state. Returns the error for the case that
/// the events do not prove the rows free of clear personal values.
pub(super) fn copy(
    original: &State,
    state: &mut State,
    stand_ins: &StandIns,
    erased: &BTreeSet<TenantId>,
    omissions: &mut Omissions,
) -> Result<Option<String>, Error> {
    omissions.has_personal_fields |= stand_ins.has_personal_fields();
    state.set_replaying(true);
    format::set_active(state, format::active(original)?)?;
    let mut writer = Writer { state, stand_ins, omissions, tenants: BTreeMap::new(), doubt: None };
    // A chunk has the stored form of each row.
    let defaults = RowDefaults::of(original)?;
    let mut next = Some(Bytes::new());
    while let Some(after) = next {
        let chunk = read_chunk(&original.snapshot(), after, COPY_BYTES)?;
        for row in &chunk.rows {
            match keyspace::split(&row.key).filter(|parts| !erased.contains(&parts.tenant)) {
                Some(parts) if parts.table == PLATFORM_TABLE => {
                    writer.add_platform_row(parts, &row.key, &row.value)?;
                }
                Some(parts) => {
                    let whole = defaults.read(&row.key, &row.value);
                    writer.add_service_row(parts, whole.as_deref().unwrap_or(&row.value))?;
                }
                None => {}
            }
        }
        writer.commit()?;
        next = chunk.rows.last().filter(|_| !chunk.is_last).map(|row| row.key.clone());
    }
    let doubt = writer.doubt.take();
    writer.finish()?;
    Ok(doubt)
}

impl Writer<'_> {
    fn add_service_row(&mut self, parts: KeyParts<'_>, value: &[u8]) -> Result<(), Error> {
        let Some(table) = self.stand_ins.table(parts.table) else {
            self.count("rows of tables that the schema lacks");
            return Ok(());
        };
        if let Some(doubt) = self.stand_ins.doubt(table) {
            if !doubt.needs_clear_events {
                return Err(doubt.error.clone().into());
            }
            self.doubt.get_or_insert_with(|| doubt.error.clone());
        }
        let mut key = keyspace::key(parts.tenant, parts.table, parts.index, &());
        if parts.index == 0 {
            key.extend(parts.fields);
            return Ok(self.put(parts.tenant, &key, &self.stand_ins.row(table, value))?);
        }
        let Some(fields) = self.stand_ins.index_fields(table, parts.index, parts.fields) else {
            self.count("entries of indexes that the schema lacks");
            return Ok(());
        };
        Ok(self.put(parts.tenant, &[key, fields].concat(), value)?)
    }

    fn add_platform_row(
        &mut self,
        parts: KeyParts<'_>,
        key: &[u8],
        value: &[u8],
    ) -> Result<(), Fault> {
        match row_numbers::treatment(parts.index).map_or(Staging::Dropped, |it| it.staging) {
            Staging::Kept => self.put(parts.tenant, key, value)?,
            Staging::NewTenantRow => {
                let new = TenantRow::new(self.stand_ins.hash_key(parts.tenant));
                let last_event = TenantRow::decode(value).last_event;
                self.tenants.insert(parts.tenant, TenantRow { last_event, ..new });
            }
            Staging::BlankProgress => {
                let progress = decode::<TenantProgress>(value).without_values();
                self.state.put(key, &progress.encode_to_vec())?;
            }
            Staging::BlankTimer => self.add_timer(parts.tenant, decode(value))?,
            Staging::OnlyPosition => {
                let Source { service, position, .. } = decode(value);
                self.state
                    .put(key, &Source { service, position, ..Source::default() }.encode_to_vec())?;
            }
            Staging::Reported(items) => self.count(items),
            Staging::Dropped => {}
        }
        Ok(())
    }

    /// A request without its personal values has another id.
    fn add_timer(&mut self, tenant: TenantId, timer: Timer) -> Result<(), Fault> {
        let Some(request) = timer.request.as_ref().filter(|it| Wake::in_request(it).is_none())
        else {
            return Ok(());
        };
        let Some(request) = self.stand_ins.request(request) else {
            self.count("timers whose request the schema lacks");
            return Ok(());
        };
        let key = timer.key.as_deref().and_then(|it| self.stand_ins.request(it)).map(Box::new);
        let timer = Timer { request: Some(request), key, message: String::new(), ..timer };
        let key = rows::key(tenant, TIMER, &timer.id().0.to_be_bytes().as_slice());
        if self.state.get(&key)?.is_some() {
            self.count("timers that differ from another one only in personal fields");
            return Ok(());
        }
        let is_due = timer.due > 0;
        let value = timer.encode_to_vec();
        if let Some(due) = due_key_of_row(&key, &value).filter(|_| is_due) {
            self.state.put(&due, &[])?;
        }
        self.put(tenant, &key, &value)
    }

    /// The row of a tenant precedes all its counted rows.
    fn put(&mut self, tenant: TenantId, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        if let Some(row) = self.tenants.get_mut(&tenant).filter(|_| usage::is_counted(key)) {
            row.bytes += (key.len() + value.len()) as u64;
        }
        self.state.put(key, value)
    }

    fn count(&mut self, kind: &'static str) {
        *self.omissions.counts.entry(kind).or_default() += 1;
    }

    fn commit(&mut self) -> Result<(), Fault> {
        // The chain 0 would mark a new partition.
        self.state.seal_entry(Chain(1));
        let index = self.state.applied().index.next();
        self.state.commit_entry(index, Term(1), Time(0));
        run_flushes(self.state).map(drop)
    }

    fn finish(mut self) -> Result<(), Fault> {
        for (tenant, row) in &self.tenants {
            rows::put(self.state, *tenant, TENANT_ROW, &(), &row.encode())?;
        }
        write_counter(self.state, Counter::OpenSessions, 0)?;
        person::withhold_all(self.state)?;
        self.commit()?;
        self.state.request_flush();
        run_flushes(self.state).map(drop)
    }
}

fn decode<M: Message + Default>(row: &[u8]) -> M {
    M::decode(row).expect("rows of the platform are valid")
}
