//! Indexes with a `since_version`, which can be added to tables that already have rows.
//!
//! From the activation of that version on, each write updates the index. The leader adds the
//! entries of older rows in logged steps: one tenant after the other, in primary key order.
//!
//! Invariant: each index entry matches its row, and each row before the fill position has its
//! entry. The position is stored in rows, so a new leader continues the fill.

use std::fmt;
use std::ops::ControlFlow;
use std::panic::{RefUnwindSafe, resume_unwind};

use prost::Message;

use crate::author::table::{Entry, Index, add_item_entry, each_entry, legacy};
use crate::simulation_hooks::mutant::mutant;
use crate::storage::keyspace::{self, PLATFORM_TABLE};
use crate::storage::row_numbers::{FILL_NEXT_ROW, FILL_NEXT_TENANT};
use crate::storage::version;
use crate::values::failure::Abort;
use crate::{
    Code, Fault, FaultKind, IndexInfo, Keyspace, KeyspaceMut, Read, Refusal, Row, Schema,
    TableInfo, TenantId,
};

/// An index with a `since_version`. Older rows may have equal values, so the keys of its entries
/// end with the primary key, even if it is unique.
pub struct AddedIndex {
    table: u32,
    table_name: &'static str,
    pub(crate) number: u32,
    pub(crate) name: &'static str,
    /// The version of `apply` that adds the index.
    pub since_version: u32,
    pub(crate) is_unique: bool,
    info: Option<&'static IndexInfo>,
    indexed_fields: &'static IndexedFields,
}

/// Returns the encoded fields of an encoded row in the index with a number.
type IndexedFields = dyn Fn(&[u8], u32) -> Result<Vec<u8>, String> + Sync + RefUnwindSafe;

/// A step of a fill, as the log stores it. The step contains its limits, so that a changed setting
/// does not change a replay.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct FillStep {
    /// The id of the table.
    #[prost(uint32, tag = "1")]
    pub table: u32,
    /// The number of the index.
    #[prost(uint32, tag = "2")]
    pub index: u32,
    /// The step ends after this number of rows.
    #[prost(uint32, tag = "3")]
    pub rows_max: u32,
    /// The step ends when its rows have at least this size together.
    #[prost(uint32, tag = "4")]
    pub bytes_max: u32,
}

/// Activates a version of `apply`, and begins the fill of the indexes that it adds. In a state
/// without rows of tenants, these indexes are complete at once.
///
/// # Errors
/// Returns a fault if a row cannot be read.
pub fn activate_version(
    schema: &Schema,
    space: &mut dyn KeyspaceMut,
    new: u32,
) -> Result<(), Fault> {
    let old = version::active(space)?;
    version::set_active(space, new)?;
    all(schema)
        .filter(|index| old < index.since_version && index.since_version <= new)
        .try_for_each(|index| index.continue_after(space, TenantId::PLATFORM))
}

/// Returns the first index that is being filled, and the tenant of its next step.
///
/// # Errors
/// Returns a fault if a row cannot be read.
pub fn next_fill(
    schema: &Schema,
    space: &dyn Keyspace,
) -> Result<Option<(&'static AddedIndex, TenantId)>, Fault> {
    for index in all(schema) {
        if let Some(tenant) = index.next_tenant(space)? {
            return Ok(Some((index, tenant)));
        }
    }
    Ok(None)
}

/// Returns the index of a step, or `None` if the schema has no such index.
pub fn find(schema: &Schema, step: FillStep) -> Option<&'static AddedIndex> {
    all(schema).find(|index| (index.table, index.number) == (step.table, step.index))
}

/// Returns true if the index with this number has an entry for each row of a tenant's table.
///
/// # Errors
/// Returns a fault if a row cannot be read.
pub fn is_complete(
    table: &TableInfo,
    number: u32,
    space: &dyn Keyspace,
    tenant: TenantId,
) -> Result<bool, Fault> {
    let Some(index) = table.added_indexes.iter().find(|index| index.number == number) else {
        return Ok(true);
    };
    Ok(version::active(space)? >= index.since_version && !index.is_filling(space, tenant)?)
}

fn all(schema: &Schema) -> impl Iterator<Item = &'static AddedIndex> {
    schema.tables.iter().flat_map(|table| table.added_indexes)
}

impl AddedIndex {
    /// Describes an index of the table with rows of type `R`.
    pub const fn of<R: Row + 'static>(
        number: u32,
        name: &'static str,
        since_version: u32,
    ) -> AddedIndex {
        AddedIndex::new((R::TABLE, R::NAME), (number, name), since_version, &indexed_fields::<R>)
            .among(R::INDEXES)
    }

    /// Takes the form of absent values from the description of the table's indexes.
    #[doc(hidden)]
    #[must_use]
    pub const fn among(self, indexes: &'static [IndexInfo]) -> AddedIndex {
        let at = self.number as usize - 1;
        AddedIndex { info: if at < indexes.len() { Some(&indexes[at]) } else { None }, ..self }
    }

    /// Describes an index of a table whose rows have no Rust type.
    #[doc(hidden)]
    pub const fn new(
        (table, table_name): (u32, &'static str),
        (number, name): (u32, &'static str),
        since_version: u32,
        indexed_fields: &'static IndexedFields,
    ) -> AddedIndex {
        AddedIndex {
            table,
            table_name,
            number,
            name,
            since_version,
            is_unique: false,
            info: None,
            indexed_fields,
        }
    }

    /// Lets the complete index reject new duplicates.
    #[must_use]
    pub const fn unique(self) -> AddedIndex {
        AddedIndex { is_unique: true, ..self }
    }

    /// Returns a step of this index with these limits.
    pub fn step(&self, rows_max: u32, bytes_max: u32) -> FillStep {
        FillStep { table: self.table, index: self.number, rows_max, bytes_max }
    }

    /// Writes the index entries of a tenant's next rows, and advances the fill position. Returns
    /// the number of rows.
    ///
    /// # Errors
    /// Returns a fault if a row cannot be read or decoded.
    pub fn fill(
        &self,
        space: &mut dyn KeyspaceMut,
        tenant: TenantId,
        step: FillStep,
    ) -> Result<usize, Fault> {
        let position = self.position_key(tenant, FILL_NEXT_ROW);
        let table = keyspace::key(tenant, self.table, 0, &());
        let from = [&table[..], &space.get(&position)?.unwrap_or_default()].concat();
        let (mut rows, mut bytes, mut next) = (Vec::new(), 0, None);
        space.scan(&from, &keyspace::end_of_prefix(table.clone()), &mut |key, row| {
            let primary = key[table.len()..].to_vec();
            if rows.len() >= step.rows_max as usize || bytes >= step.bytes_max as usize {
                next = Some(primary);
                return ControlFlow::Break(());
            }
            bytes += row.len();
            rows.push((primary, (self.indexed_fields)(row, self.number)));
            ControlFlow::Continue(())
        })?;
        let version = version::active(space)?;
        for (primary, fields) in &rows {
            let fields = fields.as_ref().map_err(|error| self.corruption(error))?;
            let index = Index {
                table: self.table,
                number: self.number,
                personal: 0,
                added: None,
                info: self.info,
                declared: None,
            };
            let key = |entry: Entry| keyspace::join(tenant, self.table, self.number, &entry.fields);
            let mut entries = Vec::new();
            each_entry(self.info, fields, |it| entries.push(it.to_vec()));
            for fields in entries {
                let entry = Entry::new(index, false, fields, primary);
                let (entry, other) = legacy::forms(index, entry, primary, version);
                if let Some(other) = other
                    && space.get(&key(other))?.is_some()
                {
                    continue;
                }
                space.put(&key(entry), primary)?;
            }
        }
        if let Some(primary) = next {
            space.put(&position, &primary)?;
        } else {
            space.delete(&position)?;
            self.continue_after(space, tenant)?;
        }
        Ok(rows.len())
    }

    /// Returns the tenant of the next step, or `None` if the index is not being filled.
    ///
    /// # Errors
    /// Returns a fault if the row cannot be read.
    pub fn next_tenant(&self, space: &dyn Keyspace) -> Result<Option<TenantId>, Fault> {
        let position = self.position_key(TenantId::PLATFORM, FILL_NEXT_TENANT);
        let Some(value) = space.get(&position)? else { return Ok(None) };
        let bytes = value[..].try_into().map_err(|error| self.corruption(&error))?;
        Ok(Some(TenantId(u64::from_be_bytes(bytes))))
    }

    /// Returns true if the fill has yet to complete the index of this tenant.
    pub(crate) fn is_filling(&self, space: &dyn Keyspace, tenant: TenantId) -> Result<bool, Fault> {
        let next = self.next_tenant(space)?;
        if mutant("index read before it is filled") {
            return Ok(next.is_some_and(|next| next < tenant));
        }
        Ok(next.is_some_and(|next| next <= tenant))
    }

    /// Ends the request unless the index is complete.
    ///
    /// This check also runs in `apply`. It cannot fail for a committed event, because the event has
    /// passed it on the leader, at the same fill position.
    pub(crate) fn require_complete(&self, read: &dyn Read) {
        let (name, since, active) = (self.name, self.since_version, read.version());
        assert!(
            active >= since,
            "{self} exists from version {since} on, and version {active} is active; check \
             {name}_is_complete() first, or run `cluster activate` once all nodes have the new build"
        );
        if read.is_filling(self) {
            let message = format!("cannot read {self}: it is still being filled; retry later");
            resume_unwind(Box::new(Abort::Refused(Refusal::platform(Code::Unavailable, message))));
        }
    }

    /// Moves the fill to the next tenant that has any row, or ends the fill.
    fn continue_after(&self, space: &mut dyn KeyspaceMut, tenant: TenantId) -> Result<(), Fault> {
        let (mut from, mut next) = (Vec::new(), None);
        keyspace::pack_onto(&(tenant.0 + 1), &mut from);
        space.scan(&from, &keyspace::end_of_prefix(Vec::new()), &mut |key, _| {
            next = keyspace::tenant_of(key);
            ControlFlow::Break(())
        })?;
        let position = self.position_key(TenantId::PLATFORM, FILL_NEXT_TENANT);
        match next {
            Some(next) => space.put(&position, &next.0.to_be_bytes()),
            None => space.delete(&position),
        }
    }

    fn position_key(&self, tenant: TenantId, platform_index: u32) -> Vec<u8> {
        keyspace::key(tenant, PLATFORM_TABLE, platform_index, &(self.table, self.number))
    }

    fn corruption(&self, error: &dyn fmt::Display) -> Fault {
        let detail = format!("a row for the fill of {self} is invalid: {error}");
        Fault::new(FaultKind::Corruption, "read", "checkpoint.redb", detail)
    }
}

impl fmt::Display for AddedIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "index {} of table {}", self.name, self.table_name)
    }
}

impl fmt::Debug for AddedIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self} since version {}", self.since_version)
    }
}

/// Returns the encoded fields of index `number` for an encoded row.
fn indexed_fields<R: Row>(row: &[u8], number: u32) -> Result<Vec<u8>, String> {
    let mut found = Vec::new();
    let is_list = R::INDEXES.get(number as usize - 1).is_some_and(|index| index.list.is_some());
    R::decode(row).map_err(|error| error.to_string())?.pack_indexes(&mut |index, _, fields| {
        if index == number && is_list {
            add_item_entry(&fields, &mut found);
        } else if index == number {
            found = fields;
        }
    });
    Ok(found)
}
