//! One description of an index for typed and untyped tables, with its lookup and its unique check.
//!
//! Two kinds of unique index cannot rely on the keys of their entries. An added index may have
//! duplicates from before, so its keys end with the primary key. An index on a personal field has
//! another token for each person.
//!
//! Invariant: only a new request checks these two kinds. A follower may lack the keys of persons,
//! and a rebuild passes through the duplicates of the past. The leader searches the result of a
//! rebuild instead.

use std::ops::ControlFlow;

use super::legacy::{self, FormerTimes};
use super::spellings::Speller;
use super::{Absence, Cursor, Entry, Row};
use crate::storage::amount_keys::has_malformed;
use crate::storage::key_fields::{elements, has_null};
use crate::storage::keyspace::{self, Bytes};
use crate::{AddedIndex, FieldInfo, IndexInfo, Read, Rows, TableInfo};

/// An index, or the primary key with the number 0.
#[derive(Clone, Copy)]
pub(crate) struct Index {
    pub(crate) table: u32,
    pub(crate) number: u32,
    /// See [`IndexInfo::personal`].
    pub(crate) personal: u32,
    pub(crate) added: Option<&'static AddedIndex>,
    /// `None` for the primary key, and for a [`Row`] that is not generated.
    pub(crate) info: Option<&'static IndexInfo>,
    /// The name and the primary key of a table whose id a push can change.
    pub(crate) declared: Option<(&'static str, &'static [FieldInfo])>,
}

impl Index {
    #[inline]
    pub(crate) fn of_row<R: Row>(number: u32) -> Index {
        let personal = R::PERSONAL_INDEXES.iter().find(|it| it.0 == number).map_or(0, |it| it.1);
        let added = R::ADDED_INDEXES.iter().find(|added| added.number == number);
        let info = number.checked_sub(1).and_then(|at| R::INDEXES.get(at as usize));
        Index { table: R::TABLE, number, personal, added, info, declared: None }
    }

    #[inline]
    pub(crate) fn of(table: &TableInfo, number: u32) -> Index {
        let info = number.checked_sub(1).and_then(|at| table.indexes.get(at as usize));
        let added = table.added_indexes.iter().find(|added| added.number == number);
        let (personal, declared) =
            (info.map_or(0, |it| it.personal), Some((table.name, table.key)));
        Index { table: table.id, number, personal, added, info, declared }
    }

    #[inline]
    pub(super) fn absence(self) -> Absence {
        self.info.map_or(Absence::Never, |info| info.absence)
    }

    #[inline]
    pub(super) fn can_be_absent(self) -> bool {
        !matches!(self.absence(), Absence::Never)
    }

    /// Returns the key at which a scan finds the entry of a row.
    pub(crate) fn key_of(self, read: &dyn Read, mut entry: Entry, primary: &[u8]) -> Vec<u8> {
        if matches!(self.absence(), Absence::NullSince { .. }) {
            entry = legacy::stored_form(self, entry, primary, read.version(), |fields| {
                read.get(self.table, self.number, &|out| out.extend_from_slice(fields))
            });
        }
        keyspace::join(read.tenant(), self.table, self.number, &entry.fields)
    }

    /// Returns true if the index contains all rows of the tenant, and can be read.
    pub(crate) fn is_complete(self, read: &dyn Read) -> bool {
        self.added.is_none_or(|it| read.version() >= it.since_version && !read.is_filling(it))
    }

    /// Returns the value of the first entry with these fields.
    #[inline]
    pub(crate) fn first(self, read: &dyn Read, fields: &dyn Fn(&mut Vec<u8>)) -> Option<Bytes> {
        let has_former = self.can_be_absent() && FormerTimes::of(read, self, usize::MAX).is_some();
        if self.personal == 0 && self.added.is_none() && !has_former {
            return read.get(self.table, self.number, fields);
        }
        let mut from = keyspace::join(read.tenant(), self.table, self.number, &[]);
        fields(&mut from);
        let to = keyspace::end_of_prefix(from.clone());
        let mut first = None;
        Cursor::new(read, self, from.len(), (from, to)).scan(read, &mut |_, value| {
            first = Some(value.into());
            ControlFlow::Break(())
        });
        first
    }

    /// Returns true if a new request must pass its entries to [`Index::admit`].
    #[inline]
    pub(super) fn is_guarded(self) -> bool {
        self.personal != 0 || self.added.is_some_and(|added| added.is_unique)
    }

    /// Makes the tokens of a new entry known to the lookups of this request. Returns false if the
    /// entry would add a duplicate to a unique index. The old entry of the row must still exist.
    pub(super) fn admit(self, rows: &Rows<'_>, entry: &Entry, primary: &[u8]) -> bool {
        let suffix = if entry.unique { &[] } else { primary };
        let stored = &entry.fields[..entry.fields.len() - suffix.len()];
        let speller = Speller::new(rows, rows.keyspace(), self);
        let Some(clear) = speller.open(stored) else { return true };
        // A feature cannot refuse duplicates before it can read the index.
        let is_unique =
            entry.unique || (self.added.is_some_and(|it| it.is_unique) && self.is_complete(rows));
        if !is_unique {
            return true;
        }
        let spellings = speller.stored(&clear);
        // A duplicate from before keeps its place when its clear value becomes a token.
        let is_own = |fields: &Vec<u8>| {
            let key = |out: &mut Vec<u8>| out.extend(fields.iter().chain(suffix));
            rows.get(self.table, self.number, &key).as_deref() == Some(primary)
        };
        self.holders(rows, &spellings, 1).is_empty() || spellings.iter().any(is_own)
    }

    /// Returns the primary keys of up to `max` entries that begin with one of these stored fields.
    /// No row holds an absent, a malformed or an erased value.
    pub(super) fn holders(self, read: &dyn Read, spellings: &[Vec<u8>], max: usize) -> Vec<Bytes> {
        let mut holders = Vec::new();
        let older = read.lend_older_entries().filter(|_| self.personal != 0);
        for fields in spellings {
            let times = match self.can_be_absent() {
                true if has_null(fields) || has_malformed(fields) => continue,
                true => FormerTimes::of(read, self, elements(fields).count()),
                false => None,
            };
            let from = keyspace::join(read.tenant(), self.table, self.number, fields);
            read.scan(&from, &keyspace::end_of_prefix(from.clone()), &mut |key, primary| {
                if times.is_none_or(|times| !times.hides(read, key, primary))
                    && older.as_ref().is_none_or(|it| !it.is_erased(self.personal, &from, primary))
                {
                    holders.push(Bytes::from(primary));
                }
                if holders.len() < max { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            });
            if holders.len() == max {
                break;
            }
        }
        holders
    }
}
