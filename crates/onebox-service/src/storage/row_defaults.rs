//! Gives the rows from before a push their value in an added field, without writing them.
//!
//! The store passes each row of a table through [`RowDefaults`], so that no reader can miss a default.
//! A later row without the field has the zero value. The store appends a *stamp* to such a row, with the
//! number of the defaults that it has seen, and removes the stamp when it reads the row.
//!
//! Invariant: a row that was written after the switch reads exactly as it was written.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint};

use crate::storage::keyspace::{self, PLATFORM_TABLE};
use crate::storage::row_numbers::ROW_DEFAULTS;
use crate::values::encoding::{Value, take_field};
use crate::{Fault, FaultKind, Keyspace, KeyspaceMut, TenantId};

/// Protobuf reserves this number, so no row declares it.
const STAMP_FIELD: u32 = 19_000;

static KEY: LazyLock<Vec<u8>> =
    LazyLock::new(|| keyspace::key(TenantId::PLATFORM, PLATFORM_TABLE, ROW_DEFAULTS, &()));

/// The defaults of a partition. Its row is never deleted.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct RowDefaults {
    /// The oldest first.
    #[prost(message, repeated, tag = "1")]
    all: Vec<RowDefault>,
    /// The number of the defaults whose push has switched. The others belong to the running fill, and
    /// hold for all rows.
    #[prost(uint32, tag = "2")]
    fixed: u32,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct RowDefault {
    #[prost(uint32, tag = "1")]
    table: u32,
    #[prost(uint32, tag = "2")]
    field: u32,
    /// The field with its tag.
    #[prost(bytes = "vec", tag = "3")]
    encoded: Vec<u8>,
}

impl RowDefaults {
    /// Returns the key of the row.
    #[inline]
    pub fn key() -> &'static [u8] {
        &KEY
    }

    /// Reads the row.
    ///
    /// # Errors
    /// The row cannot be read.
    pub fn of(space: &dyn Keyspace) -> Result<RowDefaults, Fault> {
        space.get(&KEY)?.map_or_else(|| Ok(RowDefaults::default()), |row| RowDefaults::of_row(&row))
    }

    /// Decodes the row.
    ///
    /// # Errors
    /// The row is damaged.
    pub fn of_row(row: &[u8]) -> Result<RowDefaults, Fault> {
        RowDefaults::decode(row).map_err(|error| {
            let detail = format!("the defaults of rows are invalid: {error}");
            Fault::new(FaultKind::Corruption, "read", "checkpoint.redb", detail)
        })
    }

    /// Replaces the defaults of the running fill by these, which are by table and by field.
    pub(crate) fn propose<'f>(
        space: &mut dyn KeyspaceMut,
        tables: impl Iterator<Item = (u32, &'f BTreeMap<u32, Vec<u8>>)>,
    ) -> Result<(), Fault> {
        RowDefaults::change(space, |it| {
            it.all.truncate(it.fixed as usize);
            for (table, fields) in tables {
                let default = |(&field, encoded): (_, &Vec<u8>)| RowDefault {
                    table,
                    field,
                    encoded: encoded.clone(),
                };
                it.all.extend(fields.iter().map(default));
            }
        })
    }

    /// Lets the defaults of the running fill hold only for the rows that exist now.
    pub(crate) fn fix(space: &mut dyn KeyspaceMut) -> Result<(), Fault> {
        RowDefaults::change(space, |it| it.fixed = it.all.len() as u32)
    }

    fn change(space: &mut dyn KeyspaceMut, edit: impl FnOnce(&mut Self)) -> Result<(), Fault> {
        let old = RowDefaults::of(&*space)?;
        let mut new = old.clone();
        edit(&mut new);
        if new == old { Ok(()) } else { space.put(&KEY, &new.encode_to_vec()) }
    }

    /// Returns the defaults of a key, each with its position.
    fn of_key(&self, key: &[u8]) -> impl Iterator<Item = (u64, &RowDefault)> {
        let table = keyspace::split(key).filter(|it| it.index == 0).map(|it| it.table);
        (0..).zip(&self.all).filter(move |(_, it)| Some(it.table) == table)
    }

    /// Returns the row that readers see, unless it is the stored one.
    pub fn read(&self, key: &[u8], stored: &[u8]) -> Option<Vec<u8>> {
        let mut defaults = self.of_key(key).peekable();
        defaults.peek()?;
        let (row, stamp) = without_stamp(stored);
        let mut completed = (row.len() < stored.len()).then(|| row.to_vec());
        for (_, default) in defaults.filter(|(position, _)| *position >= stamp) {
            if let Some(at) = gap(completed.as_deref().unwrap_or(row), default.field) {
                let row = completed.get_or_insert_with(|| row.to_vec());
                row.splice(at..at, default.encoded.iter().copied());
            }
        }
        completed
    }

    /// Returns the form in which a row is stored, unless that is the row.
    pub fn write(&self, key: &[u8], row: &[u8]) -> Option<Vec<u8>> {
        let mut fixed = self.of_key(key).filter(|(position, _)| *position < self.fixed.into());
        fixed.any(|(_, it)| gap(row, it.field).is_some()).then(|| {
            let mut stamped = Vec::with_capacity(row.len() + 8);
            stamped.extend_from_slice(row);
            encode_key(STAMP_FIELD, WireType::Varint, &mut stamped);
            encode_varint(self.fixed.into(), &mut stamped);
            stamped
        })
    }
}

fn without_stamp(stored: &[u8]) -> (&[u8], u64) {
    let mut rest = stored;
    loop {
        let end = stored.len() - rest.len();
        match take_field(&mut rest) {
            Some((STAMP_FIELD, Value::Number(stamp))) => return (&stored[..end], stamp),
            Some(_) => {}
            None => return (stored, 0),
        }
    }
}

/// Returns the place of a field in a row that lacks it.
fn gap(row: &[u8], field: u32) -> Option<usize> {
    let (mut rest, mut place) = (row, None);
    loop {
        let start = row.len() - rest.len();
        match take_field(&mut rest) {
            Some((number, _)) if number == field => return None,
            Some((number, _)) if number > field => place = place.or(Some(start)),
            Some(_) => {}
            None => return place.or(Some(start)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_rows_from_before_a_switch_read_its_default() {
        let key = keyspace::key(TenantId::DEFAULT, 7, 0, &1);
        let default =
            |field, value| RowDefault { table: 7, field, encoded: vec![(field << 3) as u8, value] };
        let mut defaults = RowDefaults { all: vec![default(2, 20)], fixed: 0 };
        let row = [0x08, 1, 0x20, 4];
        assert_eq!(defaults.write(&key, &row), None);

        defaults.fixed = 1;
        let later = defaults.write(&key, &row).unwrap();
        assert_eq!(defaults.read(&key, &row).unwrap(), [0x08, 1, 0x10, 20, 0x20, 4]);
        assert_eq!(defaults.read(&key, &later).unwrap(), row);
        assert_eq!(defaults.write(&key, &[0x10, 9]), None);
        assert_eq!(defaults.read(&key, &[0x10, 9]), None);

        defaults.all.push(default(3, 30));
        assert_eq!(defaults.read(&key, &later).unwrap(), [0x08, 1, 0x18, 30, 0x20, 4]);
        for other in [(8, 0), (7, 1)]
            .map(|(table, index)| keyspace::key(TenantId::DEFAULT, table, index, &1))
        {
            assert_eq!((defaults.read(&other, &row), defaults.write(&other, &row)), (None, None));
        }
    }
}
