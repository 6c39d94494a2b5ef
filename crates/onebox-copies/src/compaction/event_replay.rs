//! Builds the tables of a service from events alone, and compares them with another state. The
//! verification of a compacted stream and the specs of a service use this code.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use onebox_replica::limits::COMPACTION_BATCH_BYTES;
use onebox_replica::log::entry::Entry;
use onebox_replica::log::record_kind::RecordKind;
use onebox_service::compaction::StreamEvent;
use onebox_service::keyspace::{self, EachRow, end_of_prefix};
use onebox_service::person::Persons;
use onebox_service::personal::{ErasedValues, PersonalFields, Respelling};
use onebox_service::timer::PLATFORM_EVENT_ID_MIN;
use onebox_service::version::{self, FIRST_VERSION};
use onebox_service::{
    Bytes, EventId, Failure, Fault, Keyspace, KeyspaceMut, PersonKeys, Schema, Service, TableInfo,
    TenantId, added_index, canvas, execute,
};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The events of one record.
#[derive(Debug)]
pub struct RecordEvents {
    /// The tenant.
    pub tenant: TenantId,
    /// The number of the first event.
    pub first: u64,
    /// At least one event.
    pub events: Vec<StreamEvent>,
}

/// Returns the readable events of a decrypted entry.
///
/// # Errors
/// The reason why the bytes are invalid.
pub fn events_of(entry: &[u8]) -> Result<Vec<RecordEvents>, String> {
    let entry = Entry::decode(entry)?;
    let (time, mut version) = (entry.header.time, entry.header.service_version);
    let mut found = Vec::new();
    for record in entry.records() {
        let record = record?;
        if record.kind == RecordKind::ActivateVersion {
            let bytes = record.private()?.request.into_stored().try_into();
            version = u32::from_be_bytes(bytes.map_err(|_| "a version is not 4 bytes")?);
        } else if record.event_count > 0 && !record.is_erased() {
            let events = record.private()?.events();
            let events = events
                .map(|it| StreamEvent::new(time, version, it.id, it.data.as_stored().to_vec()));
            let (tenant, first) = (record.tenant, record.first_event);
            found.push(RecordEvents { tenant, first, events: events.collect() });
        }
    }
    Ok(found)
}

/// Applies events to a state that was empty. Skips the events of the platform, because they write
/// no table of the service.
pub struct EventReplay<'s> {
    service: &'s dyn Service,
    has_added_indexes: bool,
    /// The oldest version of `apply` that the replay uses.
    first_version: u32,
    /// The newest version of each tenant that has passed the first version.
    versions: BTreeMap<TenantId, u32>,
    /// The version in the state.
    active: u32,
}

impl<'s> EventReplay<'s> {
    /// Begins with a version of `apply`. An event that was recorded with a newer version is applied
    /// with that version. If the schema has added indexes, a tenant never returns to an older
    /// version, because that version would not update them.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn begin(
        service: &'s dyn Service,
        space: &mut dyn KeyspaceMut,
        version: u32,
    ) -> Result<EventReplay<'s>, Fault> {
        if version > FIRST_VERSION {
            added_index::activate_version(service.schema(), space, version)?;
        }
        let versions = BTreeMap::new();
        let mut tables = service.schema().tables.iter();
        let has_added_indexes = tables.any(|table| !table.added_indexes.is_empty());
        Ok(EventReplay {
            service,
            has_added_indexes,
            first_version: version,
            versions,
            active: version,
        })
    }

    /// Applies the next events of a tenant.
    ///
    /// # Errors
    /// An `apply` panicked, or a row cannot be read.
    pub fn apply(
        &mut self,
        space: &mut dyn KeyspaceMut,
        tenant: TenantId,
        events: &[StreamEvent],
    ) -> Result<(), Failure> {
        let context = |event: &StreamEvent| (event.time(), event.version());
        for events in events.chunk_by(|left, right| context(left) == context(right)) {
            let (time, version) = context(&events[0]);
            let writes_tables = |id: EventId| id.0 < PLATFORM_EVENT_ID_MIN || canvas::is_event(id);
            let events = events.iter().filter(|event| writes_tables(event.id()));
            let mut events = events.map(|event| (event.id(), event.data())).peekable();
            if events.peek().is_some() {
                self.select_version(space, tenant, version).map_err(Failure::Fault)?;
                execute::apply(self.service, events, space, tenant, time)?;
            }
        }
        Ok(())
    }

    fn select_version(
        &mut self,
        space: &mut dyn KeyspaceMut,
        tenant: TenantId,
        recorded: u32,
    ) -> Result<(), Fault> {
        let reached = self.versions.get(&tenant).copied().unwrap_or(self.first_version);
        let oldest = if self.has_added_indexes { reached } else { self.first_version };
        let version = recorded.clamp(oldest, reached);
        if self.active != version {
            version::set_active(space, version)?;
        }
        self.active = version.max(recorded);
        if recorded <= reached {
            return Ok(());
        }
        self.versions.insert(tenant, recorded);
        let (schema, space) = (self.service.schema(), &mut OneTenant { space, tenant });
        added_index::activate_version(schema, space, recorded)?;
        while let Some((index, _)) = added_index::next_fill(schema, space)? {
            index.fill(space, tenant, index.step(u32::MAX, COMPACTION_BATCH_BYTES as u32))?;
        }
        Ok(())
    }
}

/// Seals the personal values of a tenant's events as the state `keys` would seal them now.
pub(super) fn respell(
    service: &dyn Service,
    keys: &dyn Keyspace,
    tenant: TenantId,
    events: &mut [StreamEvent],
) -> Result<(), Fault> {
    let fields = service.personal_fields();
    let respelling = Respelling::of(fields, keys, ErasedValues::Comparable)?;
    let Some((fields, respelling)) = fields.zip(respelling) else { return Ok(()) };
    let persons = Persons::of(keys, tenant)?;
    for event in events {
        let name = fields.event_name(event.id()).unwrap_or_default();
        let sealed = respelling.respell((&persons, keys), name, &[], event.data())?.message;
        *event = StreamEvent::new(event.time(), event.version(), event.id(), sealed.into_owned());
    }
    Ok(())
}

/// Hides the rows of other tenants from scans, so that the fill of an index skips these tenants.
struct OneTenant<'k> {
    space: &'k mut dyn KeyspaceMut,
    tenant: TenantId,
}

impl Keyspace for OneTenant<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        self.space.get(key)
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        let first = foundationdb_tuple::pack(&self.tenant.0);
        let end = end_of_prefix(first.clone());
        self.space.scan(from.max(&first[..]), to.min(&end[..]), each)
    }

    fn scan_backward(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        let first = foundationdb_tuple::pack(&self.tenant.0);
        let end = end_of_prefix(first.clone());
        self.space.scan_backward(from.max(&first[..]), to.min(&end[..]), each)
    }

    fn person_keys(&self) -> Option<&PersonKeys> {
        self.space.person_keys()
    }
}

impl KeyspaceMut for OneTenant<'_> {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        self.space.put(key, value)
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Fault> {
        self.space.delete(key)
    }
}

/// A row that differs between two states.
#[derive(Debug, Clone)]
pub struct RowDifference {
    /// The table.
    pub table: &'static TableInfo,
    /// The encoded row in the correct state, if it has the row.
    pub expected: Option<Vec<u8>>,
    /// The encoded row after the replay, if the replay has written it.
    pub replayed: Option<Vec<u8>>,
}

/// The number of equal rows, and the sum of their hashes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct TableDigest {
    /// The number of rows.
    pub rows: u64,
    /// The sum of the hashes.
    pub digest: u64,
}

/// Compares the rows of a tenant in all tables of the schema, and adds equal rows to `digest`.
/// Returns the first difference. Index entries follow from the rows, so they are not compared.
/// The leader seals older personal values without an event, so their spellings may differ.
///
/// # Errors
/// The fault of reading a row, or of a missing keyring.
pub fn compare_tables(
    schema: &Schema,
    tenant: TenantId,
    [expected, replayed]: [&dyn Keyspace; 2],
    digest: &mut TableDigest,
) -> Result<Option<RowDifference>, Fault> {
    let fields = PersonalFields::of(schema);
    let persons = Persons::of(expected, tenant)?;
    for table in schema.tables {
        let mut from = keyspace::key(tenant, table.id, 0, &());
        let to = end_of_prefix(from.clone());
        loop {
            let (mut left, mut right) = (page(expected, &from, &to)?, page(replayed, &from, &to)?);
            if let Some(fields) = fields.filter(|fields| fields.has(table.row)) {
                // The sizes of the rows differ, so the pages can have different lengths.
                let length = left.len().min(right.len()).max(1);
                left.truncate(length);
                right.truncate(length);
                for ((_, one), (_, other)) in left.iter().zip(&mut right) {
                    if fields.have_same_values((&persons, expected), table.row, [one, other])? {
                        other.clone_from(one);
                    }
                }
            }
            if left != right {
                return Ok(Some(first_difference(table, &left, &right)));
            }
            for (key, value) in &left {
                let hash = xxh3_64_with_seed(value, xxh3_64_with_seed(key, 0));
                (digest.rows, digest.digest) = (digest.rows + 1, digest.digest.wrapping_add(hash));
            }
            let Some((last, _)) = left.last() else { break };
            from = [last, &[0][..]].concat();
        }
    }
    Ok(None)
}

type StoredRow = (Vec<u8>, Vec<u8>);

/// Returns the first rows of a range. The end of a page depends only on its rows, so a page that is
/// a proper prefix of another page has reached the end of the range.
fn page(space: &dyn Keyspace, from: &[u8], to: &[u8]) -> Result<Vec<StoredRow>, Fault> {
    let (mut rows, mut room) = (Vec::new(), COMPACTION_BATCH_BYTES);
    space.scan(from, to, &mut |key, value| {
        rows.push((key.to_vec(), value.to_vec()));
        room = room.saturating_sub(key.len() + value.len());
        if room > 0 { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    Ok(rows)
}

fn first_difference(
    table: &'static TableInfo,
    expected: &[StoredRow],
    replayed: &[StoredRow],
) -> RowDifference {
    let equal = expected.iter().zip(replayed).take_while(|(left, right)| left == right).count();
    let rows = [expected.get(equal), replayed.get(equal)];
    let first = rows.iter().flatten().map(|(key, _)| key).min();
    let [expected, replayed] =
        rows.map(|row| row.filter(|(key, _)| Some(key) == first).map(|(_, value)| value.clone()));
    RowDifference { table, expected, replayed }
}
