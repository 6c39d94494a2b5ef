//! Runs the *standby* version of a rebuild: the version of `apply` that does not serve the tenant.
//!
//! `apply` reads tables that both versions use, and must find them as they were at the time of the
//! event. The standby version therefore has its own *scratch* copy of these tables.
//!
//! Invariant: the standby version writes only scratch tables, and tables that the other version does
//! not use.

use std::borrow::Cow;
use std::cell::Cell;
use std::ops::{ControlFlow, Deref, DerefMut};
use std::rc::Rc;

use super::code::MigrationCode;
use super::step::{Page, Quantum};
use super::{Migration, Obstacle};
use crate::author::context::unlimited;
use crate::author::personal_access::PersonalAccess;
use crate::author::tx::{Access, Ids};
use crate::person::Persons;
use crate::personal::{PersonalFields, Respelling};
use crate::simulation_hooks::mutant::mutant;
use crate::storage::keyspace::{self, EachRow, PLATFORM_TABLE};
use crate::storage::person::token_map::TokenSource;
use crate::values::failure::guarded;
use crate::{
    Bytes, EventId, Failure, Fault, Keyspace, KeyspaceMut, PersonKeys, Rows, TenantId, Time,
};

/// The id of a scratch table is the id of its original plus this number.
pub const SCRATCH_TABLES: u32 = 1 << 31;

/// A keyspace in which scratch tables replace the tables that both versions use.
pub(super) struct Scratch<S, F> {
    space: S,
    is_shared: F,
    /// The memory for the next stored key.
    spare: Cell<Vec<u8>>,
}

impl<S, F: Fn(u32) -> bool> Scratch<S, F> {
    pub(super) fn new(space: S, is_shared: F) -> Scratch<S, F> {
        Scratch { space, is_shared, spare: Cell::default() }
    }

    /// Returns the stored key, or `None` for a row of the platform.
    fn stored<'k>(&self, key: &'k [u8]) -> Option<Cow<'k, [u8]>> {
        let table = keyspace::split(key).filter(|key| key.table != PLATFORM_TABLE)?.table;
        Some(match (self.is_shared)(table) && !mutant("rebuild writes serving tables") {
            true => Cow::Owned(in_other_copy(key, self.spare.take())),
            false => Cow::Borrowed(key),
        })
    }

    /// Keeps the memory of a result of [`Self::stored`].
    fn reuse(&self, stored: Option<Cow<'_, [u8]>>) {
        if let Some(Cow::Owned(memory)) = stored {
            self.spare.set(memory);
        }
    }

    /// Lets a scan of a scratch table return the keys of its original.
    fn with_original_keys(
        &self,
        each: &mut EachRow<'_>,
    ) -> impl FnMut(&[u8], &[u8]) -> ControlFlow<()> {
        move |key, row| {
            let original = in_other_copy(key, self.spare.take());
            let flow = each(&original, row);
            self.spare.set(original);
            flow
        }
    }
}

/// Converts a key of a table to the key of its scratch table, or back.
fn in_other_copy(key: &[u8], mut memory: Vec<u8>) -> Vec<u8> {
    let key = keyspace::split(key).expect("the key belongs to a table");
    memory.clear();
    keyspace::pack_head(key.tenant, key.table ^ SCRATCH_TABLES, key.index, &mut memory);
    memory.extend_from_slice(key.fields);
    memory
}

impl<S: Deref<Target: Keyspace>, F: Fn(u32) -> bool> Keyspace for Scratch<S, F> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        self.space.get(self.stored(key).as_deref().unwrap_or(key))
    }

    fn copy_value(&self, key: &[u8], out: &mut Vec<u8>) -> Result<bool, Fault> {
        let stored = self.stored(key);
        let exists = self.space.copy_value(stored.as_deref().unwrap_or(key), out);
        self.reuse(stored);
        exists
    }

    fn token_source(&self, head: &[u8]) -> Option<TokenSource<'_>> {
        self.space.token_source(self.stored(head).as_deref().unwrap_or(head))
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        match self.stored(from) {
            Some(Cow::Owned(from)) => {
                let to = in_other_copy(to, Vec::new());
                self.space.scan(&from, &to, &mut self.with_original_keys(each))
            }
            Some(Cow::Borrowed(_)) | None => self.space.scan(from, to, each),
        }
    }

    fn scan_backward(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        match self.stored(from) {
            Some(Cow::Owned(from)) => {
                let to = in_other_copy(to, Vec::new());
                self.space.scan_backward(&from, &to, &mut self.with_original_keys(each))
            }
            Some(Cow::Borrowed(_)) | None => self.space.scan_backward(from, to, each),
        }
    }

    fn person_keys(&self) -> Option<&PersonKeys> {
        self.space.person_keys()
    }
}

impl<S: DerefMut<Target: KeyspaceMut>, F: Fn(u32) -> bool> KeyspaceMut for Scratch<S, F> {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        let stored = self.stored(key);
        let result = stored.as_ref().map_or(Ok(()), |key| self.space.put(key, value));
        self.reuse(stored);
        result
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Fault> {
        self.stored(key).map_or(Ok(()), |key| self.space.delete(&key))
    }

    fn expect(&mut self, key: &[u8]) {
        let stored = self.stored(key);
        stored.iter().for_each(|key| self.space.expect(key));
        self.reuse(stored);
    }
}

/// Applies events with the standby version. Skips the events of timers, messages and scripts. An
/// error contains the id of the event.
pub(super) fn apply<'e>(
    code: &MigrationCode<'_>,
    space: &mut dyn KeyspaceMut,
    (tenant, version): (TenantId, u32),
    events: impl Iterator<Item = (Time, EventId, &'e [u8])>,
    respelling: Option<Rc<Respelling>>,
) -> Result<(), (EventId, Failure)> {
    let migration = code.migration;
    let mut space = Scratch::new(space, |id| code.is_shared(id));
    let is_own = |id| migration.schema.events.iter().any(|event| event.id == id);
    for (time, id, bytes) in events.filter(|(_, id, _)| is_own(*id)) {
        let mut access = Access::new(&unlimited(tenant, time), Some(version));
        let guard = code.guard().map(|it| PersonalAccess { respelling: respelling.clone(), ..it });
        access.personal = guard.inspect(|guard| guard.accept_event(id, bytes));
        access.keeps_duplicates = code.is_of_fill;
        access.noted_tables = (!code.guarded.is_empty()).then(Default::default);
        let mut ids = Ids::default();
        let rows = &mut Rows::new(&mut space, &access, &mut ids);
        guarded(|| code.apply(id, bytes, rows).map_err(Failure::Bug))
            .map_err(|failure| (id, failure))?;
        let noted = access.noted_tables.take().unwrap_or_default().into_inner();
        code.check_replay(&noted).map_err(|failure| (id, failure))?;
    }
    Ok(())
}

/// The result of comparing some rows with their scratch copies.
pub(super) enum Comparison {
    /// This number of rows is equal. The comparison continues at the key.
    Equal(usize, Vec<u8>),
    /// All remaining rows are equal.
    Complete,
    /// The first difference.
    Different(Obstacle),
}

/// Compares the next rows of the tables that both versions use. With `fields`, the spellings of
/// personal values may differ.
pub(super) fn compare(
    migration: Migration,
    space: &dyn Keyspace,
    tenant: TenantId,
    position: &[u8],
    quantum: Quantum,
    fields: Option<&PersonalFields>,
) -> Result<Comparison, Fault> {
    for table in migration.schema.tables.iter().filter(|table| migration.is_shared(table.id)) {
        let head = keyspace::key(tenant, table.id, 0, &());
        let (from, to) = (position.max(&head[..]), keyspace::end_of_prefix(head.clone()));
        if *from >= *to {
            continue;
        }
        let mut serving = Page::read(space, from, &to, quantum)?;
        let copies = Scratch::new(space, |id| migration.is_shared(id));
        let mut scratch = Page::read(&copies, from, &to, quantum)?;
        if let Some(fields) = fields.filter(|it| it.has(table.row)) {
            // The sizes of the rows differ, so the pages can end at different keys.
            let end = serving.next.iter().chain(&scratch.next).min().cloned();
            for page in [&mut serving, &mut scratch] {
                page.rows.retain(|(key, _)| end.as_ref().is_none_or(|end| key < end));
            }
            let persons = Persons::of(space, tenant)?;
            for ((_, one), (_, other)) in serving.rows.iter().zip(&mut scratch.rows) {
                if fields.have_same_values((&persons, space), table.row, [one, other])? {
                    other.clone_from(one);
                }
            }
        }
        let rows = serving.rows.len().max(scratch.rows.len());
        let pairs = (0..rows).map(|at| [serving.rows.get(at), scratch.rows.get(at)]);
        let differing = pairs.filter(|[one, other]| one != other).flatten().flatten().take(2);
        if let Some((key, _)) = differing.min() {
            return Ok(Comparison::Different(Obstacle::rows_differ(table.id, &key[head.len()..])));
        }
        if rows > 0 {
            let next = serving.next.into_iter().chain(scratch.next).min();
            return Ok(Comparison::Equal(rows, next.unwrap_or(to)));
        }
    }
    Ok(Comparison::Complete)
}
