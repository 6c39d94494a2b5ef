//! The marks of imported rows. Unlike an idempotency key, a mark never expires, has no response,
//! and is written only if its call succeeds. FORMAT.md has the layouts.
//!
//! Invariant: the row of an import counts its marks, and the reservation of a tenant is the sum of
//! these counts, each rounded up to a block.

use std::ops::ControlFlow;

use onebox_service::attempt::ImportRow;
use onebox_service::mutant::mutant;
use onebox_service::row_numbers::{IMPORT, IMPORT_MARK, IMPORT_RESERVATION, IMPORTS_FORGOTTEN};
use onebox_service::{
    Code, Fault, Format, Keyspace, KeyspaceMut, Reason, Refusal, TenantId, Time, format, keyspace,
};
use prost::Message;

use super::import_notes::{self, Epoch};
use crate::log::rows::{delete, key, put, unpack};

/// An import reserves this many marks at once. One limit thus bounds both imports and marks, and
/// few calls write the reservation. Part of the log format.
pub(crate) const BLOCK_MARKS: u64 = 1_024;
/// The bytes of a fingerprint that a mark keeps.
const FINGERPRINT_BYTES: usize = 8;

/// The stored state of an import.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Import {
    /// The number of marks.
    #[prost(uint64, tag = "1")]
    pub rows: u64,
    /// The log time of the newest mark.
    #[prost(fixed64, tag = "2")]
    pub last_row_at: u64,
    /// The caller of the first row.
    #[prost(string, tag = "3")]
    pub caller: String,
    /// The column that identifies the rows; empty if their content does.
    #[prost(string, tag = "4")]
    pub column: String,
    /// While the import is being forgotten: the first row that still has a mark.
    #[prost(string, optional, tag = "5")]
    pub forgets_from: Option<String>,
}

impl Import {
    pub(crate) fn of_row(value: &[u8]) -> Import {
        Import::decode(value).expect("the row of an import is valid")
    }

    pub(crate) fn read(
        space: &dyn Keyspace,
        tenant: TenantId,
        name: &str,
    ) -> Result<Option<Import>, Fault> {
        Ok(space.get(&key(tenant, IMPORT, &name))?.map(|value| Import::of_row(&value)))
    }
}

/// The mark that a call has, or would write.
#[derive(Clone, Copy)]
pub(crate) struct Mark<'m> {
    pub(crate) tenant: TenantId,
    pub(crate) row: ImportRow<'m>,
    pub(crate) caller: &'m str,
    pub(crate) fingerprint: u128,
}

/// The result of looking up a mark.
pub(crate) enum KnownRow {
    New,
    /// The same caller has imported the same request.
    Imported,
    Refused(Refusal),
}

impl Mark<'_> {
    pub(crate) fn look_up(&self, space: &dyn Keyspace, rows_max: u64) -> Result<KnownRow, Fault> {
        let (name, (column, _)) = (self.row.import, self.row.column_and_value());
        let stop = |why| Ok(KnownRow::Refused(Reason::ImportStopped.refusal(why)));
        let import = self.import(space)?;
        if import.forgets_from.is_some() {
            return stop(format!(
                "the import {name:?} is partly forgotten; run `imports forget` again"
            ));
        }
        if import.column != column {
            let identity = match &import.column[..] {
                "" => "by their content, without --key".to_owned(),
                column => format!("with --key {column}"),
            };
            return stop(format!(
                "the import {name:?} identifies its rows {identity}; do the same, or its rows \
                 would take effect again"
            ));
        }
        if let Some(epoch) = self.row.epoch()
            && Epoch::read(space, self.tenant, name)?.is_none_or(|it| it.number != epoch)
        {
            return stop(format!(
                "the import {name:?} was continued with other options, forgotten or restored during \
                 this run; run the command again when no other run is active"
            ));
        }
        if let Some(stored) = space.get(&self.key())?
            && !mutant("mark of an import ignored")
        {
            return Ok(self.compare(&stored, &import));
        }
        if import.rows.is_multiple_of(BLOCK_MARKS) && reservation(space, self.tenant)? >= rows_max {
            return stop(format!(
                "the imports of this tenant have reached the limit of {rows_max} rows; remove \
                 finished ones with `imports forget`"
            ));
        }
        Ok(KnownRow::New)
    }

    /// Compares the callers by name, because a caller could forge a fingerprint.
    fn compare(&self, stored: &[u8], import: &Import) -> KnownRow {
        let (own, name) = (self.value(import), self.row.import);
        if stored == own {
            return KnownRow::Imported;
        }
        let message = match stored[FINGERPRINT_BYTES..] == own[FINGERPRINT_BYTES..] {
            true => format!(
                "the row has changed since it took effect in the import {name:?}; the change was \
                 not imported"
            ),
            false => format!(
                "another caller has imported this row under the name {name:?}; if yours is a \
                 different import, give it another name"
            ),
        };
        KnownRow::Refused(Refusal::platform(Code::Aborted, message))
    }

    /// Writes a mark that is [new](KnownRow::New).
    pub(crate) fn write(&self, space: &mut dyn KeyspaceMut, now: Time) -> Result<(), Fault> {
        let mut import = self.import(space)?;
        space.put(&self.key(), &self.value(&import))?;
        reserve(space, self.tenant, import.rows, import.rows + 1)?;
        (import.rows, import.last_row_at) = (import.rows + 1, now.0);
        put(space, self.tenant, IMPORT, &self.row.import, &import.encode_to_vec())
    }

    /// Returns the key under which the response stays for a time, if the call has a former key.
    pub(crate) fn response_key(&self) -> Option<String> {
        (!self.row.former_key.is_empty()).then(|| ImportRow { former_key: "", ..self.row }.encode())
    }

    fn import(&self, space: &dyn Keyspace) -> Result<Import, Fault> {
        Ok(Import::read(space, self.tenant, self.row.import)?.unwrap_or_else(|| Import {
            caller: self.caller.to_owned(),
            column: self.row.column_and_value().0.to_owned(),
            ..Import::default()
        }))
    }

    fn key(&self) -> Vec<u8> {
        key(self.tenant, IMPORT_MARK, &(self.row.import, self.row.column_and_value().1))
    }

    fn value(&self, import: &Import) -> Vec<u8> {
        let fingerprint = &self.fingerprint.to_le_bytes()[..FINGERPRINT_BYTES];
        match self.caller == import.caller {
            true => fingerprint.to_vec(),
            false => [fingerprint, &[1], self.caller.as_bytes()].concat(),
        }
    }
}

/// Deletes at most `marks_max` marks of an import, and all its other rows with the last mark.
pub(crate) fn forget(
    space: &mut dyn KeyspaceMut,
    (tenant, name): (TenantId, &str),
    marks_max: usize,
) -> Result<(), Fault> {
    let Some(mut import) = Import::read(space, tenant, name)? else { return Ok(()) };
    let prefix = key(tenant, IMPORT_MARK, &name);
    let first = import.forgets_from.take().unwrap_or_default();
    let (from, mut marks) = (key(tenant, IMPORT_MARK, &(name, &first[..])), Vec::new());
    space.scan(&from, &keyspace::end_of_prefix(prefix.clone()), &mut |mark, _| {
        if marks.len() == marks_max {
            import.forgets_from = Some(unpack(&mark[prefix.len()..]));
            return ControlFlow::Break(());
        }
        marks.push(mark.to_vec());
        ControlFlow::Continue(())
    })?;
    marks.iter().try_for_each(|mark| space.delete(mark))?;
    let rows = import.rows - marks.len() as u64;
    reserve(space, tenant, import.rows, rows)?;
    match import.forgets_from {
        Some(_) => put(space, tenant, IMPORT, &name, &Import { rows, ..import }.encode_to_vec()),
        None => {
            delete(space, tenant, IMPORT, &name)?;
            import_notes::forget(space, tenant, name)
        }
    }
}

pub(crate) fn reservation(space: &dyn Keyspace, tenant: TenantId) -> Result<u64, Fault> {
    let value = space.get(&key(tenant, IMPORT_RESERVATION, &()))?;
    Ok(value.map_or(0, |it| u64::from_be_bytes(it[..].try_into().expect("numbers have 8 bytes"))))
}

/// Adapts the reservation to an import that had `old` marks, and has `new` ones now.
fn reserve(space: &mut dyn KeyspaceMut, tenant: TenantId, old: u64, new: u64) -> Result<(), Fault> {
    let [old, new] = [old, new].map(|marks| marks.next_multiple_of(BLOCK_MARKS));
    if old == new {
        return Ok(());
    }
    let reserved = reservation(space, tenant)? + new - old;
    put(space, tenant, IMPORT_RESERVATION, &(), &reserved.to_be_bytes())
}

/// Gives the rows that are imported from now on other [causes](cause_of_row).
pub(crate) fn note_forgetting(
    space: &mut dyn KeyspaceMut,
    tenant: TenantId,
    now: Time,
) -> Result<(), Fault> {
    if format::active(space)? < Format::V7 {
        return Ok(());
    }
    put(space, tenant, IMPORTS_FORGOTTEN, &(), &now.0.to_be_bytes())
}

/// Returns the text that identifies the outside calls of a row. The epoch and the former key can
/// differ in a later run of the import. After `imports forget`, the same row is a new intent.
pub(crate) fn cause_of_row(
    space: &dyn Keyspace,
    tenant: TenantId,
    row: ImportRow<'_>,
) -> Result<String, Fault> {
    let forgotten = space.get(&key(tenant, IMPORTS_FORGOTTEN, &()))?;
    let forgotten = forgotten.and_then(|it| it[..].try_into().ok()).map_or(0, u64::from_be_bytes);
    let (column, value) = row.column_and_value();
    Ok(ImportRow { row: &format!("{forgotten}:{column}:{value}"), former_key: "", ..row }.encode())
}
