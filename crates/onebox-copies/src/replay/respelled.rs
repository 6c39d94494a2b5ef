//! Finds the records whose rows a replay must copy, because only the keys of a leader produce them:
//! the steps that seal older rows, and the requests whose `apply` has met such a row.

use std::cell::Cell;

use onebox_replica::Executor;
use onebox_replica::log::entry::{EntryHeader, Private, Record};
use onebox_replica::log::record_kind::RecordKind;
use onebox_service::keyspace::{self, EachRow};
use onebox_service::person::Persons;
use onebox_service::personal::{PersonalFields, RowSealing, may_be_sealed};
use onebox_service::{Bytes, Fault, Format, Keyspace, KeyspaceMut, PersonKeys, execute};

/// Returns true if `apply` alone cannot repeat the writes of a record.
pub(super) fn needs_logged_rows(
    executor: &mut Executor,
    header: EntryHeader,
    record: &Record<'_>,
    private: &Private<'_>,
) -> Result<bool, Fault> {
    if record.kind == RecordKind::SealRows {
        return Ok(true);
    }
    let (service, state) = (&*executor.writer.service, &mut executor.writer.state);
    let (Some(fields), Some(rows)) = (service.personal_fields(), private.rows) else {
        return Ok(false);
    };
    let has_tokens =
        may_be_sealed(rows) || private.events().any(|it| may_be_sealed(it.data.into_stored()));
    if header.format < Format::V6 || !has_tokens {
        return Ok(false);
    }
    if let Some(sealing) = RowSealing::of(service, &*state)?
        && sealing.progress(&*state, record.tenant, header.time)?.ended_at.is_some()
    {
        return Ok(false);
    }
    let search = Search {
        fields,
        persons: Persons::of(&*state, record.tenant)?,
        has_found: Cell::new(false),
    };
    // Only the rows that these trials meet matter. The replay itself reports their failures.
    state.with_rollback(|space| {
        let events = private.events().map(|event| (event.id, event.data.into_stored()));
        let mut watched = Watched { space, search: &search };
        let _ = execute::apply(service, events, &mut watched, record.tenant, header.time);
    });
    state.with_rollback(|space| {
        let mut watched = Watched { space, search: &search };
        let _ = execute::copy_rows(service, std::iter::empty(), rows, &mut watched);
    });
    Ok(search.has_found.get())
}

struct Search {
    fields: &'static PersonalFields,
    persons: Persons,
    has_found: Cell<bool>,
}

impl Search {
    fn inspect(&self, key: &[u8], row: &[u8]) {
        let key = keyspace::split(key).filter(|key| key.index == 0);
        let Some(name) = key.and_then(|key| self.fields.row_name(key.table)) else { return };
        self.fields.visit(name, row, &mut |it| {
            self.has_found.set(self.has_found.get() || self.persons.is_outdated(it.value));
        });
    }
}

/// Searches the rows that are read, replaced or deleted for outdated values.
struct Watched<'w> {
    space: &'w mut dyn KeyspaceMut,
    search: &'w Search,
}

impl Keyspace for Watched<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        Ok(self.space.get(key)?.inspect(|row| self.search.inspect(key, row)))
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        self.space.scan(from, to, &mut |key, row| {
            self.search.inspect(key, row);
            each(key, row)
        })
    }

    fn scan_backward(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        self.space.scan_backward(from, to, &mut |key, row| {
            self.search.inspect(key, row);
            each(key, row)
        })
    }

    fn person_keys(&self) -> Option<&PersonKeys> {
        self.space.person_keys()
    }
}

impl KeyspaceMut for Watched<'_> {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        self.get(key)?;
        self.space.put(key, value)
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Fault> {
        self.get(key)?;
        self.space.delete(key)
    }
}
