//! The part of a table's description that concerns migrations: the versions of `apply` in which the
//! table begins and ends, and the conversion of its rows.

use std::collections::BTreeMap;

use crate::author::table::{self, IndexEntries};
use crate::{Read, Row};

/// The versions of `apply` in which a table begins and ends.
#[derive(Debug, Clone, Copy)]
pub struct Lifetime {
    /// The source of the first rows.
    pub origin: Origin,
    /// The first version that does not use the table.
    pub replaced_in: Option<u32>,
    /// Present if other tables are converted from this one.
    pub conversion: Option<Conversion>,
    /// True if the migration that ends this table fills no other one.
    pub is_dropped: bool,
}

impl Lifetime {
    /// The lifetime of a table that no migration concerns.
    pub const UNLIMITED: Lifetime =
        Lifetime { origin: Origin::Empty, replaced_in: None, conversion: None, is_dropped: false };

    /// Returns the version whose migration fills the table.
    pub fn filled_in(&self) -> Option<u32> {
        match self.origin {
            Origin::Empty => None,
            Origin::Rebuilt(version) | Origin::Converted(Source { version, .. }) => Some(version),
        }
    }

    /// Panics if the version of a request has no such table. All versions can read a converted
    /// table.
    #[inline]
    pub(crate) fn check_read(&self, table: &str, read: &dyn Read) {
        if let Some(replaced) = self.replaced_in {
            assert!(
                read.version() < replaced,
                "table {table} is replaced in version {replaced} of apply; use the new tables, or \
                 check version() first"
            );
        }
        if let Origin::Rebuilt(since) = self.origin {
            require_version(table, since, read);
        }
    }

    /// Panics if the version of a request must not write the table.
    #[inline]
    pub(crate) fn check_write(&self, table: &str, read: &dyn Read) {
        self.check_read(table, read);
        if let Origin::Converted(source) = self.origin {
            require_version(table, source.version, read);
        }
    }
}

/// The source of the first rows of a table.
#[derive(Debug, Clone, Copy)]
pub enum Origin {
    /// The table begins empty.
    Empty,
    /// The migration to this version applies all earlier events.
    Rebuilt(u32),
    /// A migration converts the rows of another table with the same primary key.
    Converted(Source),
}

/// The table from which a table is converted.
#[derive(Debug, Clone, Copy)]
pub struct Source {
    pub(crate) version: u32,
    pub(crate) table: u32,
    /// For each index of the new table, the number of the equal index of the source.
    pub(crate) indexes: &'static [u32],
    /// `None` for a table of a script.
    pub(crate) entries: Option<IndexEntries>,
}

impl Source {
    /// Describes the source of a table whose rows have no Rust type.
    pub const fn in_script(version: u32, table: u32, indexes: &'static [u32]) -> Source {
        Source { version, table, indexes, entries: None }
    }

    /// Describes the source of the table with rows of type `R`.
    pub const fn of<R: Row>(version: u32, table: u32, indexes: &'static [u32]) -> Source {
        Source { version, table, indexes, entries: Some(table::index_entries::<R>) }
    }
}

fn require_version(table: &str, since: u32, read: &dyn Read) {
    let version = read.version();
    assert!(
        version >= since,
        "table {table} exists from version {since} of apply on, and this tenant uses version \
         {version}; check version() first"
    );
}

/// Converts a row of a replaced table to rows of the tables that are `converted_from` it.
///
/// Both functions must depend only on their arguments. They must keep the values of the primary key
/// and of indexed fields.
pub trait Convert: Row {
    /// Adds at most one row for each new table.
    fn convert(self, new: &mut NewRows);

    /// Returns the old row for the new rows of one key, for `migrate back`. There is at least one
    /// new row.
    fn restore(new: &NewRows) -> Self;
}

/// The rows that the new tables have for one primary key.
#[derive(Debug, Default)]
pub struct NewRows(pub(crate) BTreeMap<u32, Vec<u8>>);

impl NewRows {
    /// Sets the row of a table.
    pub fn put<R: Row>(&mut self, row: &R) {
        self.0.insert(R::TABLE, row.encode_to_vec());
    }

    /// Returns the row of a table.
    pub fn get<R: Row>(&self) -> Option<R> {
        self.0.get(&R::TABLE).map(|row| table::decode(row))
    }
}

/// The code that converts the rows of a table.
#[derive(Debug, Clone, Copy)]
pub struct Conversion(pub(crate) Option<CompiledConversion>);

/// The functions of [`Convert`], for encoded rows.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CompiledConversion {
    pub(crate) convert: fn(&[u8], &mut NewRows),
    pub(crate) restore: fn(&NewRows) -> Vec<u8>,
    pub(crate) entries: IndexEntries,
}

impl Conversion {
    /// A conversion in a stored bundle of an older release. Its code never runs.
    pub const IN_SCRIPT: Conversion = Conversion(None);

    /// Returns the conversion of the table with rows of type `R`.
    pub const fn of<R: Convert>() -> Conversion {
        Conversion(Some(CompiledConversion {
            convert: |row, new| table::decode::<R>(row).convert(new),
            restore: |new| R::restore(new).encode_to_vec(),
            entries: table::index_entries::<R>,
        }))
    }
}
