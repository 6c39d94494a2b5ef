//! The background work of a fill: the pass over the stored rows, and its undoing.

use std::ops::{ControlFlow, Range};

use super::derived::{Deriver, with_fields};
use super::{Fill, FilledTable};
use crate::migration::SCRATCH_TABLES;
use crate::migration::code::MigrationCode;
use crate::migration::progress::{Phase, TenantProgress};
use crate::migration::step::{KeyRange, Page, Quantum};
use crate::simulation_hooks::mutant::mutant;
use crate::storage::keyspace;
use crate::{Failure, Fault, Keyspace, KeyspaceMut, Service, TenantId};

/// Fills the next rows, and returns their number.
pub(in crate::migration) fn fill_next(
    (fill, code, tenant): (&Fill, &MigrationCode<'_>, TenantId),
    space: &mut dyn KeyspaceMut,
    progress: &mut TenantProgress,
    quantum: Quantum,
) -> Result<usize, Failure> {
    let deriver = Deriver { fill, code, tenant };
    for table in fill.tables.iter().filter(|it| !it.skips_rows) {
        let Range { start, end } = rows_of(tenant, table.source);
        let page = Page::read(&*space, (&progress.position).max(&start), &end, quantum)?;
        for (key, row) in &page.rows {
            deriver.add(space, (key, row), None)?;
        }
        if !page.rows.is_empty() {
            progress.position = page.next.unwrap_or(end);
            progress.converted += page.rows.len() as u64;
            return Ok(page.rows.len());
        }
    }
    progress.enter(Phase::Ready);
    Ok(0)
}

/// Deletes the next keys of a fill, or removes its fields from the next rows. Returns 0 at the end.
pub(in crate::migration) fn discard_next(
    (fill, tenant): (&Fill, TenantId),
    space: &mut dyn KeyspaceMut,
    progress: &mut TenantProgress,
    quantum: Quantum,
) -> Result<usize, Fault> {
    let mut changed = fill.tables.clone();
    if let Some(deployment) = &fill.deployment {
        // The source of a copy has the new fields, too.
        let sources = fill.tables.iter().filter(|it| it.is_copy());
        changed.extend(sources.map(|it| FilledTable {
            target: it.source,
            first_index: u32::MAX,
            ..it.clone()
        }));
        changed.extend(
            deployment.added.iter().map(|&target| FilledTable { target, ..FilledTable::default() }),
        );
    }
    delete_next((&changed, fill.replays), tenant, space, progress, quantum)
}

/// Like [`discard_next`], for the indexes and fields that a rollback leaves behind.
pub(in crate::migration) fn wipe_next(
    (fill, tenant): (&Fill, TenantId),
    space: &mut dyn KeyspaceMut,
    progress: &mut TenantProgress,
    quantum: Quantum,
) -> Result<usize, Fault> {
    if mutant("rollback leaves an index") {
        return Ok(0);
    }
    delete_next((&fill.leftovers, false), tenant, space, progress, quantum)
}

fn delete_next(
    (changed, has_scratch_tables): (&[FilledTable], bool),
    tenant: TenantId,
    space: &mut dyn KeyspaceMut,
    progress: &mut TenantProgress,
    quantum: Quantum,
) -> Result<usize, Fault> {
    let in_place = changed.iter().filter(|it| !it.is_copy() && !it.fields.is_empty());
    let mut parts = Vec::from_iter(in_place.map(|it| (rows_of(tenant, it.source), Some(it))));
    parts.extend(changed.iter().map(|it| (keys_from(tenant, it.target, it.first_index), None)));
    let scratch = KeyRange::of_dropped(tenant, SCRATCH_TABLES);
    parts.extend(has_scratch_tables.then_some((scratch.from..scratch.to, None)));
    parts.sort_by(|(one, _), (other, _)| one.start.cmp(&other.start));
    for (Range { start, end }, table) in parts {
        let page = Page::read(&*space, (&progress.deleted_until).max(&start), &end, quantum)?;
        for (key, row) in &page.rows {
            match table.map(|table| without_fields(table, row)) {
                None => space.delete(key)?,
                Some(stripped) if stripped != *row => space.put(key, &stripped)?,
                Some(_) => {}
            }
        }
        if !page.rows.is_empty() {
            progress.deleted_until = page.next.unwrap_or(end);
            return Ok(page.rows.len());
        }
    }
    Ok(0)
}

/// Checks that the filled rows and entries of a ready tenant are exactly those of its stored rows.
/// Reads all of them, so it suits only tests.
///
/// # Errors
/// Describes the first difference, or a row cannot be read.
pub fn check_complete(
    service: &dyn Service,
    space: &dyn Keyspace,
    (fill, tenant): (&Fill, TenantId),
) -> Result<(), Failure> {
    let code = MigrationCode::of_fill(service, fill, space, tenant)?;
    let deriver = Deriver { fill, code: &code, tenant };
    let read = |Range { start, end }: Range<Vec<u8>>| {
        let mut rows = Vec::new();
        let scanned = space.scan(&start, &end, &mut |key, value| {
            rows.push((key.to_vec(), value.to_vec()));
            ControlFlow::Continue(())
        });
        scanned.map(|()| rows)
    };
    for table in &fill.tables {
        let (mut expected, mut has_fields) = (Vec::new(), true);
        for (_, row) in read(rows_of(tenant, table.source))? {
            for derived in deriver.derive(table, &row) {
                has_fields &= table.is_copy() || derived.row == row;
                expected.extend(derived.owned);
            }
        }
        expected.sort();
        if !has_fields || expected != read(keys_from(tenant, table.target, table.first_index))? {
            let name = code.table(table.target).name;
            return Err(Failure::Bug(format!("the fill of table {name} differs from its rows")));
        }
    }
    Ok(())
}

fn without_fields(table: &FilledTable, row: &[u8]) -> Vec<u8> {
    with_fields(row, table.fields.keys().map(|number| (*number, &[][..])))
}

fn rows_of(tenant: TenantId, table: u32) -> Range<Vec<u8>> {
    keyspace::key(tenant, table, 0, &())..keyspace::key(tenant, table, 1, &())
}

fn keys_from(tenant: TenantId, table: u32, index: u32) -> Range<Vec<u8>> {
    keyspace::key(tenant, table, index, &())..keyspace::key(tenant, table + 1, 0, &())
}
