//! Migrations: a version of `apply` replaces tables while the service runs, one tenant at a time.
//!
//! A *rebuild* fills the new tables from the events. A *conversion* fills them from the rows of the
//! replaced tables. The version is activated only when all tenants use the new tables. Until then
//! each tenant has its own version, and can return to the old tables.
//!
//! This file describes the migration of a schema. [`progress`] has the rows, [`step`] the
//! background work, and `shape.rs` selects the tables of a request.

mod conversion;
mod obstacle;
pub mod progress;
mod rebuild;
pub(crate) mod shape;
pub mod step;

pub use self::conversion::{Conversion, Convert, NewRows};
pub use self::obstacle::Obstacle;
pub use self::rebuild::SCRATCH_TABLES;
use crate::table::{self, IndexEntries};
use crate::{Fault, Keyspace, Read, Row, Schema, TableInfo, version};

/// The versions of `apply` in which a table begins and ends.
#[derive(Debug, Clone, Copy)]
pub struct Lifetime {
    /// The source of the first rows.
    pub origin: Origin,
    /// The first version that does not use the table.
    pub replaced_in: Option<u32>,
    /// Present if other tables are converted from this one.
    pub conversion: Option<Conversion>,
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
    version: u32,
    table: u32,
    /// For each index of the new table, the number of the equal index of the source.
    indexes: &'static [u32],
    entries: IndexEntries,
}

impl Source {
    /// Describes the source of the table with rows of type `R`.
    pub const fn of<R: Row>(version: u32, table: u32, indexes: &'static [u32]) -> Source {
        Source { version, table, indexes, entries: table::index_entries::<R> }
    }
}

impl Lifetime {
    /// The lifetime of a table that no migration concerns.
    pub const UNLIMITED: Lifetime =
        Lifetime { origin: Origin::Empty, replaced_in: None, conversion: None };

    /// Returns the version whose migration fills the table.
    fn filled_in(&self) -> Option<u32> {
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

fn require_version(table: &str, since: u32, read: &dyn Read) {
    let version = read.version();
    assert!(
        version >= since,
        "table {table} exists from version {since} of apply on, and this tenant uses version \
         {version}; check version() first"
    );
}

/// The methods of filling new tables.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// From the events, beside the old tables.
    Rebuild,
    /// From the old rows, in place.
    Conversion,
}

/// The migration to a version of `apply`.
#[derive(Debug, Clone, Copy)]
pub struct Migration {
    /// The version that uses the new tables.
    pub version: u32,
    /// The method of filling them.
    pub kind: Kind,
    schema: &'static Schema,
}

impl Migration {
    /// Returns the first migration to a version after `version`.
    pub fn after(schema: &'static Schema, version: u32) -> Option<Migration> {
        let of_table = |table: &TableInfo| {
            let kind = match table.lifetime.origin {
                Origin::Rebuilt(_) => Kind::Rebuild,
                Origin::Converted(_) | Origin::Empty => Kind::Conversion,
            };
            let version = table.lifetime.filled_in().filter(|filled| *filled > version)?;
            Some(Migration { version, kind, schema })
        };
        schema.tables.iter().filter_map(of_table).min_by_key(|migration| migration.version)
    }

    /// Returns the first migration whose version is not active. Reads no row unless the schema has
    /// a migration.
    ///
    /// # Errors
    /// Returns a fault if the active version cannot be read.
    pub fn pending(
        schema: &'static Schema,
        space: &dyn Keyspace,
    ) -> Result<Option<Migration>, Fault> {
        if Migration::after(schema, 0).is_none() {
            return Ok(None);
        }
        Ok(Migration::after(schema, version::active(space)?))
    }

    /// Returns the tables that the migration fills, ascending by id.
    pub fn new_tables(self) -> impl Iterator<Item = &'static TableInfo> {
        let is_new = move |table: &&TableInfo| table.lifetime.filled_in() == Some(self.version);
        self.schema.tables.iter().filter(is_new)
    }

    /// Returns the tables that the migration replaces, ascending by id.
    pub fn old_tables(self) -> impl Iterator<Item = &'static TableInfo> {
        let is_old = move |table: &&TableInfo| table.lifetime.replaced_in == Some(self.version);
        self.schema.tables.iter().filter(is_old)
    }

    /// Returns true if both versions use a table of the service.
    fn is_shared(self, id: u32) -> bool {
        // A canvas needs no copy, because `apply` cannot use it.
        let canvases = self.schema.tables.iter().filter(|table| table.is_canvas);
        !self.new_tables().chain(self.old_tables()).chain(canvases).any(|table| table.id == id)
    }
}
