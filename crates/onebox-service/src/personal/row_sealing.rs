//! Seals the rows from before a mark or a keyring, with their index entries, in a leader's steps.
//!
//! Invariant: each index entry matches its row, and no row before the position of a tenant has an
//! outdated value that can be sealed. The position is a row of the tenant, so a new leader and the
//! destination of a move continue there.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::ControlFlow;

use prost::Message;

use super::{ErasedValues, PersonalFields, Respelling, active_fields};
use crate::author::context::RecordedEvents;
use crate::author::logged_rows::Logging;
use crate::author::pushed::active_schema;
use crate::author::table::{Entry, Index, legacy};
use crate::person::{Persons, Sealing};
use crate::storage::keyspace::{self, PLATFORM_TABLE};
use crate::storage::row_numbers::ROW_SEALING;
use crate::untyped;
use crate::values::failure::guarded;
use crate::{
    Failure, Fault, Keyspace, KeyspaceMut, Schema, Service, TableInfo, TableScript, TenantId, Time,
};

/// A tenant with at most so many rows, which are all current, gets no row of progress.
const UNRECORDED_ROWS_MAX: usize = 64;
/// The time after which a tenant with unsealed rows is searched again: one hour.
pub const SEALING_REPEAT_MICROS: u64 = 3_600_000_000;

/// The progress of one tenant. FORMAT.md of `onebox-replica` describes the row.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct SealingProgress {
    /// The [`RowSealing::goal`] of this search.
    #[prost(fixed64, tag = "1")]
    goal: u64,
    /// The table of the next row.
    #[prost(uint32, tag = "2")]
    table: u32,
    /// The primary key of the next row.
    #[prost(bytes = "vec", tag = "3")]
    key: Vec<u8>,
    /// The log time at which the search has ended.
    #[prost(fixed64, optional, tag = "4")]
    pub ended_at: Option<u64>,
    /// The number of rows with a clear value and without a person, by the name of their table.
    #[prost(btree_map = "string, uint64", tag = "5")]
    pub unnamed: BTreeMap<String, u64>,
    /// The number of rows that would become too large or violate a unique index, by table.
    #[prost(btree_map = "string, uint64", tag = "6")]
    pub blocked: BTreeMap<String, u64>,
}

/// The size of a step.
#[derive(Debug, Clone, Copy)]
pub struct SealingLimits {
    /// The step ends after this number of rows; at least 1.
    pub rows_max: usize,
    /// The step ends when it has read or written so many bytes; at least 1.
    pub bytes_max: usize,
    /// A row stays as it is if it would exceed this size.
    pub row_bytes_max: usize,
}

/// The result of [`RowSealing::step`].
#[derive(Debug)]
pub struct SealingStep {
    /// The number of rows that the step has read.
    pub rows: usize,
    /// The progress after the step.
    pub progress: SealingProgress,
    /// The writes, which the caller must log.
    pub written: RecordedEvents,
}

/// The sealing of a partition, under its present marks and keys.
#[derive(Debug)]
pub struct RowSealing {
    schema: &'static Schema,
    fields: &'static PersonalFields,
    respelling: Respelling,
    /// Changes with the marks and the keys.
    pub goal: u64,
}

/// The rows of one step, each with its table and its primary key.
#[derive(Default)]
struct Page {
    rows: Vec<(&'static TableInfo, Vec<u8>, Vec<u8>)>,
    has_more: bool,
}

impl SealingProgress {
    /// Returns the key of the row.
    pub fn key(tenant: TenantId) -> Vec<u8> {
        keyspace::key(tenant, PLATFORM_TABLE, ROW_SEALING, &())
    }

    /// Returns the number of rows that the search could not seal.
    pub fn unsealed(&self) -> u64 {
        self.unnamed.values().chain(self.blocked.values()).sum()
    }

    /// Makes the leader search all rows of a tenant again.
    pub(crate) fn restart(space: &mut dyn KeyspaceMut, tenant: TenantId) -> Result<(), Fault> {
        let key = SealingProgress::key(tenant);
        if space.get(&key)?.is_some() { space.delete(&key) } else { Ok(()) }
    }
}

impl RowSealing {
    /// Returns `None` without personal fields, before format 6, and without the active keyring.
    ///
    /// # Errors
    /// A row cannot be read.
    pub fn of(service: &dyn Service, space: &dyn Keyspace) -> Result<Option<RowSealing>, Fault> {
        let fields = active_fields(service, space)?;
        let Some((fields, respelling)) =
            fields.zip(Respelling::of(fields, space, ErasedValues::Emptied)?)
        else {
            return Ok(None);
        };
        let (sealing, keys) = (Sealing::read(space)?, space.person_keys());
        let schema = active_schema(service, space)?;
        let rows = Vec::from_iter(schema.tables.iter().map(|table| table.row));
        let goal = respelling.goal(rows, sealing.is_protected(keys));
        let found = RowSealing { schema, fields, respelling, goal };
        Ok((!sealing.is_keyring_missing(keys)).then_some(found))
    }

    /// Returns the progress of a tenant towards the present goal.
    ///
    /// # Errors
    /// The row cannot be read.
    pub fn progress(
        &self,
        space: &dyn Keyspace,
        tenant: TenantId,
        now: Time,
    ) -> Result<SealingProgress, Fault> {
        let row = space.get(&SealingProgress::key(tenant))?;
        let decode = |row| SealingProgress::decode(row).expect("rows of the platform are valid");
        let is_due = |it: &SealingProgress| {
            let repeat_at = it.ended_at.map(|ended| ended.saturating_add(SEALING_REPEAT_MICROS));
            it.unsealed() > 0 && repeat_at.is_some_and(|at| at <= now.0)
        };
        let stored = row.as_deref().map(decode).filter(|it| it.goal == self.goal && !is_due(it));
        Ok(stored.unwrap_or(SealingProgress { goal: self.goal, ..SealingProgress::default() }))
    }

    /// Returns true if a tenant has only a few rows, none of which needs a step.
    ///
    /// # Errors
    /// A row cannot be read.
    pub fn is_small_and_current(
        &self,
        space: &dyn Keyspace,
        tenant: TenantId,
        limits: SealingLimits,
    ) -> Result<bool, Fault> {
        if space.get(&SealingProgress::key(tenant))?.is_some() {
            return Ok(false);
        }
        let limits = SealingLimits { rows_max: UNRECORDED_ROWS_MAX, ..limits };
        let page = self.read(space, tenant, &SealingProgress::default(), limits)?;
        let persons = Persons::of(space, tenant)?;
        let mut is_current = !page.has_more;
        for (table, _, row) in &page.rows {
            self.fields
                .visit(table.row, row, &mut |it| is_current &= !persons.is_outdated(it.value));
        }
        Ok(is_current)
    }

    /// Seals the next rows of a tenant, and stores its progress.
    ///
    /// # Errors
    /// A row cannot be read. The caller must undo the step.
    pub fn step(
        &self,
        service: &dyn Service,
        space: &mut dyn KeyspaceMut,
        (tenant, now): (TenantId, Time),
        limits: SealingLimits,
    ) -> Result<SealingStep, Fault> {
        let mut progress = self.progress(space, tenant, now)?;
        let page = self.read(space, tenant, &progress, limits)?;
        let mut writer = RowWriter {
            service,
            script: service.table_script(space, tenant)?,
            tenant,
            space: Logging::new(space, usize::MAX),
        };
        let persons = Persons::of(&writer.space, tenant)?;
        let mut rows = 0;
        for (table, primary, row) in &page.rows {
            if writer.space.rows.len() >= limits.bytes_max {
                break;
            }
            let key = keyspace::join(tenant, table.id, 0, primary);
            let new = self.respelling.respell((&persons, &writer.space), table.row, &key, row)?;
            if new.lacks_person {
                *progress.unnamed.entry(table.name.to_owned()).or_default() += 1;
            }
            if let Cow::Owned(new) = new.message
                && (new.len() > limits.row_bytes_max
                    || !writer.replace(table, &key, [row, &new])?)
            {
                *progress.blocked.entry(table.name.to_owned()).or_default() += 1;
            }
            (progress.table, progress.key) = (table.id, keyspace::successor(primary));
            rows += 1;
        }
        if rows == page.rows.len() && !page.has_more {
            (progress.table, progress.key) = (0, Vec::new());
            progress.ended_at = Some(now.0);
        }
        writer.space.put(&SealingProgress::key(tenant), &progress.encode_to_vec())?;
        let mut written = RecordedEvents::default();
        written.rows = Some(writer.space.rows);
        Ok(SealingStep { rows, progress, written })
    }

    fn read(
        &self,
        space: &dyn Keyspace,
        tenant: TenantId,
        from: &SealingProgress,
        limits: SealingLimits,
    ) -> Result<Page, Fault> {
        let has_work = |it: &&TableInfo| it.id >= from.table && self.fields.has(it.row);
        let mut tables = Vec::from_iter(self.schema.tables.iter().filter(has_work));
        tables.sort_by_key(|table| table.id);
        let (mut page, mut bytes) = (Page::default(), 0);
        for table in tables {
            let head = keyspace::key(tenant, table.id, 0, &());
            let first = [&head[..], if table.id == from.table { &from.key } else { &[] }].concat();
            space.scan(&first, &keyspace::end_of_prefix(head.clone()), &mut |key, row| {
                page.has_more = page.rows.len() >= limits.rows_max || bytes >= limits.bytes_max;
                if page.has_more {
                    return ControlFlow::Break(());
                }
                bytes += row.len();
                page.rows.push((table, key[head.len()..].to_vec(), row.to_vec()));
                ControlFlow::Continue(())
            })?;
            if page.has_more {
                break;
            }
        }
        Ok(page)
    }
}

struct RowWriter<'w> {
    service: &'w dyn Service,
    script: Option<Box<dyn TableScript>>,
    tenant: TenantId,
    space: Logging<'w>,
}

impl RowWriter<'_> {
    /// Replaces a row and those of its entries that exist. An added index may still lack them.
    /// Returns false without a write if another row has one of the new entries.
    fn replace(&mut self, table: &TableInfo, key: &[u8], rows: [&[u8]; 2]) -> Result<bool, Fault> {
        let primary = keyspace::split(key).expect("it is a key").fields;
        let (Some(stale), Some(fresh)) =
            (self.entries(table, rows[0]), self.entries(table, rows[1]))
        else {
            return Ok(false);
        };
        let mut changes = Vec::new();
        for (stale, fresh) in stale.into_iter().zip(fresh).filter(|(stale, fresh)| stale != fresh) {
            let [stale, fresh] = [stale, fresh].map(|it| self.keys_of(table, it, primary));
            for (stale, fresh) in stale.into_iter().zip(fresh) {
                if self.space.get(&stale)?.as_deref() != Some(primary) {
                    continue;
                }
                if self.space.get(&fresh)?.is_some() {
                    return Ok(false);
                }
                changes.push((stale, fresh));
            }
        }
        for (stale, fresh) in changes {
            self.space.delete(&stale)?;
            self.space.put(&fresh, primary)?;
        }
        self.space.put(key, rows[1]).map(|()| true)
    }

    /// Returns the entries of a row in all indexes, or `None` if the row cannot be decoded.
    fn entries(&self, table: &TableInfo, row: &[u8]) -> Option<Vec<Entry>> {
        if table.indexes.iter().all(|index| index.personal == 0) {
            return Some(Vec::new());
        }
        let entries = guarded(|| match &self.script {
            Some(it) => {
                Ok(untyped::entries_of_version(|| u32::MAX, table, &it.keys(table.id, row)))
            }
            None => {
                let typed = self.service.row_entries().iter().find(|it| it.table == table.id);
                let typed = typed.ok_or_else(|| Failure::Bug("the table has no type".into()))?;
                Ok((typed.entries)(row, u32::MAX).1)
            }
        });
        entries.ok()
    }

    /// Returns the keys that an entry can have.
    fn keys_of(&self, table: &TableInfo, entry: Entry, primary: &[u8]) -> Vec<Vec<u8>> {
        let (own, other) = legacy::forms(Index::of(table, entry.index), entry, primary, u32::MAX);
        let key = |it: Entry| keyspace::join(self.tenant, table.id, it.index, &it.fields);
        std::iter::once(own).chain(other).map(key).collect()
    }
}
