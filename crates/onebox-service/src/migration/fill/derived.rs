//! Computes and stores the rows and index entries that the next module has for one stored row.

use prost::encoding::{DecodeContext, decode_key, skip_field};

use super::{Fill, FilledTable};
use crate::author::table::inspection::{UniqueIndex, duplicate_at};
use crate::author::table::{Index, lacks_field, legacy};
use crate::migration::code::MigrationCode;
use crate::simulation_hooks::mutant::mutant;
use crate::storage::amount_keys::has_malformed;
use crate::storage::keyspace::{self, describe_fields};
use crate::values::encoding::select;
use crate::values::failure::guarded;
use crate::{Bytes, Failure, Keyspace, KeyspaceMut, Refusal, TenantId};

/// A fill, with the code of its module for one tenant.
pub(super) struct Deriver<'f> {
    pub(super) fill: &'f Fill,
    pub(super) code: &'f MigrationCode<'f>,
    pub(super) tenant: TenantId,
}

/// A row of the next module.
pub(super) struct Derived {
    pub(super) row: Vec<u8>,
    /// The keys that the fill owns, with their values.
    pub(super) owned: Vec<(Vec<u8>, Vec<u8>)>,
}

impl Deriver<'_> {
    /// Only a conversion gives more or fewer rows than one.
    pub(super) fn derive(&self, table: &FilledTable, stored: &[u8]) -> Vec<Derived> {
        if table.is_checked {
            self.code.check_for_fill(table, stored);
        }
        let rows = match table.is_converted {
            true => self.code.convert_for_fill(table, stored),
            false if self.fill.deployment.is_some() => vec![stored.to_vec()],
            false => vec![with_fields(
                stored,
                table.fields.iter().map(|(number, it)| (*number, &it[..])),
            )],
        };
        rows.into_iter().map(|row| self.with_keys(table, row)).collect()
    }

    /// Returns the table and the primary key of a row in a deployment, if they differ between the builds
    /// and follow from the fields of both.
    pub(super) fn key_of_other_build(&self, source: u32, row: &[u8]) -> Option<(u32, Vec<u8>)> {
        let table =
            self.fill.tables_from(source).find(|it| it.is_copy() && !it.fields.is_empty())?;
        let layout = self.code.layout?;
        let is_common =
            layout.key_fields(table.target).iter().all(|it| !table.fields.contains_key(it));
        is_common.then(|| (table.target, layout.keys(table.target, row).swap_remove(0)))
    }

    fn with_keys(&self, table: &FilledTable, row: Vec<u8>) -> Derived {
        let (primary, entries) = self.code.entries(table.target, &row);
        let key = |index, fields: &[u8]| keyspace::join(self.tenant, table.target, index, fields);
        let mut owned = Vec::from_iter(table.is_copy().then(|| (key(0, &primary), row.clone())));
        for entry in entries.into_iter().filter(|entry| entry.index >= table.first_index) {
            let index = Index::of(self.code.table(table.target), entry.index);
            let (entry, _) = legacy::forms(index, entry, &primary, self.code.migration.version);
            owned.push((key(entry.index, &entry.fields), primary.clone()));
        }
        Derived { row, owned }
    }

    /// Writes everything that follows from the row with this key. None of it may exist yet.
    /// `before` is the row that a request has replaced.
    pub(super) fn add(
        &self,
        space: &mut dyn KeyspaceMut,
        (key, stored): (&[u8], &[u8]),
        before: Option<&[u8]>,
    ) -> Result<(), Failure> {
        let parts = keyspace::split(key).expect("it is a key");
        for table in self.fill.tables_from(parts.table) {
            let whole =
                self.fill.deployment.as_ref().map(|_| with_other_fields(table, stored, before));
            let whole = whole.filter(|whole| whole != stored);
            whole.iter().try_for_each(|whole| space.put(key, whole))?;
            let stored = whole.as_deref().unwrap_or(stored);
            let rows =
                guarded(|| Ok(self.derive(table, stored))).map_err(|failure| match failure {
                    Failure::Bug(why) | Failure::Refused(Refusal { message: why, .. }) => {
                        Failure::Bug(table.failure(
                            self.code.table(table.target).name,
                            parts.fields,
                            &why,
                        ))
                    }
                    fault @ Failure::Fault(_) => fault,
                })?;
            rows.into_iter().try_for_each(|row| self.store(space, table, (key, stored), row))?;
        }
        Ok(())
    }

    fn store(
        &self,
        space: &mut dyn KeyspaceMut,
        table: &FilledTable,
        (key, stored): (&[u8], &[u8]),
        Derived { row, owned }: Derived,
    ) -> Result<(), Failure> {
        let info = self.code.table(table.target);
        let fail = |problem: String| {
            let own = describe_fields(keyspace::split(key).expect("it is a key").fields);
            let relation = if table.is_converted { "that is converted to" } else { "of" };
            Err(Failure::Bug(format!("the row {own} {relation} table {} {problem}", info.name)))
        };
        if table.key_times.iter().any(|number| lacks_field(&row, *number)) {
            return fail("lacks a time or an amount of the new key".to_owned());
        }
        if !table.is_copy() && row != stored {
            space.put(key, &row)?;
        }
        for (key, value) in owned {
            let parts = keyspace::split(&key).expect("it is a key");
            let index = parts.index.checked_sub(1).map(|at| info.indexes[at as usize].name);
            if key.len() > self.fill.key_bytes_max as usize {
                let (max, index) = (self.fill.key_bytes_max, index.unwrap_or("the key"));
                return fail(format!("would have more than {max} bytes in {index}"));
            }
            if has_malformed(parts.fields) {
                let index = index.unwrap_or("the key");
                return fail(format!("has a malformed Decimal or Money for {index}"));
            }
            let holder = match space.get(&key)? {
                Some(holder) => Some(holder),
                None => {
                    space.put(&key, &value)?;
                    self.other_person_with(&*space, (&key, &value))?
                }
            };
            match (holder, index) {
                (None, _) => {}
                (Some(_), None) => {
                    let new = describe_fields(parts.fields);
                    return fail(format!("gets the key {new}, like another row"));
                }
                (Some(other), Some(index)) => {
                    let other = describe_fields(&other);
                    return fail(format!(
                        "has the same values as the row {other} in the unique index {index}"
                    ));
                }
            }
        }
        Ok(())
    }

    /// Returns the primary key of a duplicate of a stored entry in a unique index on a personal field.
    /// The equal values of two persons have different keys there.
    fn other_person_with(
        &self,
        space: &dyn Keyspace,
        (key, primary): (&[u8], &[u8]),
    ) -> Result<Option<Bytes>, Failure> {
        let parts = keyspace::split(key).expect("it is a key");
        let table = self.code.table(parts.table);
        if !Index::of(table, parts.index).info.is_some_and(|it| it.unique && it.personal != 0) {
            return Ok(None);
        }
        let index = UniqueIndex::new(table, parts.index, self.code.personal);
        let duplicate = duplicate_at(index, space, self.tenant, parts.fields)?;
        Ok(duplicate.and_then(|it| it.keys.into_iter().find(|other| **other != *primary)))
    }
}

/// Adds the fields that only the other build of a deployment has. As in SQL, an update keeps their
/// values, and an inserted row gets the first ones.
fn with_other_fields(table: &FilledTable, row: &[u8], before: Option<&[u8]>) -> Vec<u8> {
    let before = before.filter(|_| !mutant("deployment forgets a field"));
    let fields = Vec::from_iter(table.fields.iter().map(|(number, first)| {
        (*number, before.map_or_else(|| first.clone(), |before| select(before, &[*number])))
    }));
    with_fields(row, fields.iter().map(|(number, encoded)| (*number, &encoded[..])))
}

/// Replaces fields of a valid encoded row. `fields` is ascending, and has their whole encoding.
pub(super) fn with_fields<'f>(
    mut row: &[u8],
    fields: impl Iterator<Item = (u32, &'f [u8])> + Clone,
) -> Vec<u8> {
    let (mut out, mut pending) = (Vec::with_capacity(row.len()), fields.clone().peekable());
    while !row.is_empty() {
        let before = row;
        let (number, wire_type) = decode_key(&mut row).expect("the row is valid");
        skip_field(wire_type, number, &mut row, DecodeContext::default())
            .expect("the row is valid");
        while let Some((_, encoded)) = pending.next_if(|(it, _)| *it < number) {
            out.extend_from_slice(encoded);
        }
        if fields.clone().all(|(it, _)| it != number) {
            out.extend_from_slice(&before[..before.len() - row.len()]);
        }
    }
    pending.for_each(|(_, encoded)| out.extend_from_slice(encoded));
    out
}

#[cfg(test)]
mod tests {
    use super::with_fields;

    #[test]
    fn fields_are_replaced_in_the_order_of_their_numbers() {
        let row = [0x08, 1, 0x18, 3, 0x28, 5];
        let fields: [(u32, &[u8]); 3] = [(2, &[0x10, 2]), (3, &[0x18, 9]), (6, &[0x30, 6])];
        let filled = with_fields(&row, fields.into_iter());
        assert_eq!(filled, [0x08, 1, 0x10, 2, 0x18, 9, 0x28, 5, 0x30, 6]);
        assert_eq!(with_fields(&filled, fields.into_iter()), filled);
        let removed = with_fields(&filled, fields.into_iter().map(|(it, _)| (it, &[][..])));
        assert_eq!(removed, [0x08, 1, 0x28, 5]);
    }
}
