//! Reads the indexes of a tenant for operators: the duplicates in unique indexes, and the entries
//! with a personal value.
//!
//! No row lists the duplicates, because a follower could not compute it for a personal field.

use std::ops::ControlFlow;

use super::spellings::Speller;
use super::{Cursor, Index};
use crate::author::context::unlimited;
use crate::author::personal_access::PersonalAccess;
use crate::author::tx::Access;
use crate::storage::keyspace::{self, Bytes, Direction, EachRow};
use crate::storage::person::fields::PersonalFields;
use crate::values::failure::guarded;
use crate::{
    ANONYMOUS, AddedIndex, Failure, Keyspace, Read, Reader, Schema, TableInfo, TenantId, Time,
};

/// The rows that a [`Duplicate`] lists.
pub const DUPLICATE_ROWS_MAX: usize = 10;
/// The duplicates after which a step of a search ends.
const DUPLICATES_PER_STEP_MAX: usize = 20;
/// A lookup costs about as much as scanning so many entries.
pub const LOOKUP_COST: usize = 8;

/// A unique index whose keys do not prevent duplicates: it is added, or has a personal field.
#[derive(Debug, Clone, Copy)]
pub struct UniqueIndex {
    /// The table.
    pub table: &'static TableInfo,
    /// The number of the index.
    pub number: u32,
    personal: Option<&'static PersonalFields>,
}

impl UniqueIndex {
    pub(crate) fn new(
        table: &'static TableInfo,
        number: u32,
        personal: Option<&'static PersonalFields>,
    ) -> UniqueIndex {
        UniqueIndex { table, number, personal }
    }

    /// Returns true if the index has a `since_version`.
    pub fn is_added(self) -> bool {
        self.index().added.is_some()
    }

    fn index(self) -> Index {
        Index::of(self.table, self.number)
    }

    /// Lists the first rows among `keys`, unless there is only one.
    fn duplicate(self, mut keys: Vec<Bytes>) -> Option<Duplicate> {
        let Index { added, info, .. } = self.index();
        let index = added.map(|it| it.name).or(info.map(|it| it.name))?;
        let has_more = keys.len() > DUPLICATE_ROWS_MAX;
        keys.sort();
        keys.truncate(DUPLICATE_ROWS_MAX);
        (keys.len() > 1).then_some(Duplicate { table: self.table, index, keys, has_more })
    }
}

/// Each pushed version has its own tables, even if they are equal.
impl PartialEq for UniqueIndex {
    fn eq(&self, other: &UniqueIndex) -> bool {
        std::ptr::eq(self.table, other.table) && self.number == other.number
    }
}

/// Rows with equal values in a unique index.
#[derive(Debug)]
pub struct Duplicate {
    /// The table.
    pub table: &'static TableInfo,
    /// The name of the index.
    pub index: &'static str,
    /// The encoded primary keys of the first rows.
    pub keys: Vec<Bytes>,
    /// True if further rows have these values.
    pub has_more: bool,
}

/// One step of [`find_duplicates`].
#[derive(Debug, Default)]
pub struct Search {
    /// The results of this step.
    pub duplicates: Vec<Duplicate>,
    /// The position of the next step. It stays valid if the tenant moves.
    pub next: Option<Vec<u8>>,
    /// The index at that position, if it is not active or not filled.
    pub incomplete: Option<&'static AddedIndex>,
}

/// Returns the added unique indexes, in the order of their keys.
pub fn added_unique(schema: &Schema) -> Vec<(&'static TableInfo, &'static AddedIndex)> {
    let all = schema.tables.iter().flat_map(|it| it.added_indexes.iter().map(move |to| (it, to)));
    let mut unique = Vec::from_iter(all.filter(|(_, index)| index.is_unique));
    unique.sort_by_key(|(table, index)| (table.id, index.number));
    unique
}

/// Returns each [`UniqueIndex`], in the order of their keys.
pub fn unenforced_unique(schema: &Schema) -> Vec<UniqueIndex> {
    let personal = PersonalFields::of(schema);
    let index = |table, number| UniqueIndex { table, number, personal };
    let added = added_unique(schema).into_iter();
    let mut all = Vec::from_iter(added.map(|(table, it)| index(table, it.number)));
    for table in schema.tables {
        let sealed = (1..).zip(table.indexes).filter(|(_, it)| it.unique && it.personal != 0);
        all.extend(sealed.map(|(number, _)| index(table, number)));
    }
    all.sort_by_key(|index| (index.table.id, index.number));
    all
}

/// Returns the rows that share the values of an entry. The index must not be an added one.
///
/// # Errors
/// As for [`find_duplicates`].
pub fn duplicate_at(
    unique: UniqueIndex,
    space: &dyn Keyspace,
    tenant: TenantId,
    stored: &[u8],
) -> Result<Option<Duplicate>, Failure> {
    with_reader(unique.personal, space, tenant, |reader| {
        let speller = Speller::new(reader, reader.keyspace(), unique.index());
        let spellings = speller.stored(&speller.open(stored)?);
        unique.duplicate(unique.index().holders(reader, &spellings, DUPLICATE_ROWS_MAX + 1))
    })
}

/// Searches indexes in the order of their keys, from a position on, which is empty at first.
/// Subtracts the entries from `left`.
///
/// # Errors
/// A row cannot be read, or an index on a personal field is not loaded.
pub fn find_duplicates(
    indexes: &[UniqueIndex],
    space: &dyn Keyspace,
    tenant: TenantId,
    position: &[u8],
    left: &mut usize,
) -> Result<Search, Failure> {
    with_reader(indexes.first().and_then(|it| it.personal), space, tenant, |reader| {
        let mut search = Search::default();
        for unique @ UniqueIndex { table, number, .. } in indexes.iter().copied() {
            let head = foundationdb_tuple::pack(&(table.id, number));
            let is_replaced = table.lifetime.replaced_in.is_some_and(|it| it <= reader.version());
            let from = position.max(&head[..]).strip_prefix(&head[..]);
            let Some(from) = from.filter(|_| !is_replaced) else { continue };
            let next = if unique.index().is_complete(reader) {
                search.read_index(reader, unique, from, left)
            } else {
                search.incomplete = unique.index().added;
                Some(from.to_vec())
            };
            if let Some(next) = next {
                search.next = Some([head, next].concat());
                break;
            }
        }
        search
    })
}

impl Search {
    /// Returns the fields at which the search of the index continues.
    fn read_index(
        &mut self,
        reader: &Reader<'_>,
        unique: UniqueIndex,
        from: &[u8],
        left: &mut usize,
    ) -> Option<Vec<u8>> {
        let index = unique.index();
        let (suspects, next) = suspects(reader, index, from, left);
        let speller = Speller::new(reader, reader.keyspace(), index);
        for stored in suspects {
            if self.duplicates.len() == DUPLICATES_PER_STEP_MAX {
                return Some(stored);
            }
            let spellings = speller.open(&stored).map(|it| speller.stored(&it)).unwrap_or_default();
            let keys = index.holders(reader, &spellings, DUPLICATE_ROWS_MAX + 1);
            // The search passes each spelling, and reports the value at the first one.
            let mut used =
                spellings.chunks(1).filter(|it| !index.holders(reader, it, 1).is_empty());
            if keys.len() > 1 && used.next().is_some_and(|first| first[0] == stored) {
                self.duplicates.extend(unique.duplicate(keys));
            }
        }
        next
    }
}

/// Returns the next stored fields that several rows may share, and the position after them.
fn suspects(
    read: &dyn Read,
    index: Index,
    from: &[u8],
    left: &mut usize,
) -> (Vec<Vec<u8>>, Option<Vec<u8>>) {
    let head = keyspace::join(read.tenant(), index.table, index.number, &[]);
    let end = keyspace::end_of_prefix(head.clone());
    let (mut suspects, mut next) = (Vec::<Vec<u8>>::new(), None);
    let mut last = Vec::new();
    read.scan(&[&head[..], from].concat(), &end, &mut |key, primary| {
        // Only the entries of an added index end with the primary key, unless a value is absent.
        let suffix = if index.added.is_some() { primary.len() } else { 0 };
        let fields = &key[head.len()..key.len() - suffix];
        *left = left.saturating_sub(if index.personal == 0 { 1 } else { LOOKUP_COST });
        // The next step begins after these fields, so the last entry is always a suspect.
        let is_suspect = index.personal != 0 || last == fields || *left == 0;
        if is_suspect && suspects.last().is_none_or(|known| known != fields) {
            suspects.push(fields.to_vec());
        }
        fields.clone_into(&mut last);
        if *left > 0 {
            return ControlFlow::Continue(());
        }
        next = Some(keyspace::end_of_prefix(fields.to_vec()));
        ControlFlow::Break(())
    });
    (suspects, next)
}

/// Scans a range of a complete index as if the personal values in `prefix` were stored as clear
/// text. Both ends of the range begin with the prefix.
///
/// # Errors
/// As for [`find_duplicates`].
pub fn scan_by_clear_values(
    schema: &Schema,
    space: &dyn Keyspace,
    (table, prefix): (&TableInfo, &[u8]),
    direction: Direction,
    range: (Vec<u8>, Vec<u8>),
    each: &mut EachRow<'_>,
) -> Result<(), Failure> {
    let key = keyspace::split(prefix).expect("the prefix has a head");
    let index = Index::of(table, key.index);
    if index.personal == 0 {
        return Ok(direction.scan(space, (&range.0, &range.1), each)?);
    }
    with_reader(PersonalFields::of(schema), space, key.tenant, |reader| {
        Cursor { direction, ..Cursor::new(reader, index, prefix.len(), range) }.scan(reader, each);
    })
}

fn with_reader<T>(
    personal: Option<&'static PersonalFields>,
    space: &dyn Keyspace,
    tenant: TenantId,
    read: impl FnOnce(&Reader<'_>) -> T,
) -> Result<T, Failure> {
    let mut access = Access::new(&unlimited(tenant, Time(0)), None);
    access.personal = personal.map(|it| PersonalAccess::of_migration(it, tenant));
    guarded(|| Ok(read(&Reader::new(space, &ANONYMOUS, access))))
}
