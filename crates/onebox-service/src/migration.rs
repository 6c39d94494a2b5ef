//! Migrations: a version of `apply` replaces tables while the service runs, one tenant at a time.
//!
//! A *rebuild* fills the new tables from the events. A *conversion* fills them from the rows of the
//! replaced tables. The version is activated only when all tenants use the new tables. Until then
//! each tenant has its own version, and can return to the old tables.
//!
//! Only a Rust service migrates in this way. A [`fill`] prepares the tables of a push with the same
//! rows and steps, and needs no version.
//!
//! This file finds the migration of a schema. [`progress`] has the rows, [`step`] the
//! background work, and `shape.rs` selects the tables of a request.

mod code;
mod conversion;
pub mod fill;
pub mod layout;
mod obstacle;
pub mod outline;
pub mod progress;
pub(crate) mod read_access;
mod rebuild;
pub(crate) mod shape;
pub mod step;
pub mod unfinished;
pub mod uniqueness;

use std::ops::RangeInclusive;

pub use self::obstacle::Obstacle;
use self::progress::TenantProgress;
pub use self::rebuild::SCRATCH_TABLES;
pub use crate::author::lifetime::{Conversion, Convert, Lifetime, NewRows, Origin, Source};
use crate::storage::version;
use crate::values::budget::UNLIMITED;
use crate::{Fault, Keyspace, Schema, Service, TableInfo, TenantId};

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
                // The standby version of a rebuild keeps a dropped table current for the way back.
                Origin::Rebuilt(_) | Origin::Empty => Kind::Rebuild,
                Origin::Converted(_) => Kind::Conversion,
            };
            let dropped_in = table.lifetime.replaced_in.filter(|_| table.lifetime.is_dropped);
            let version = table.lifetime.filled_in().or(dropped_in).filter(|it| *it > version)?;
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

    /// Returns the progress of a tenant. The row of another migration or of a fill does not count.
    fn progress_of(self, space: &dyn Keyspace, tenant: TenantId) -> Result<TenantProgress, Fault> {
        let row = TenantProgress::read(space, tenant)?;
        Ok(row.filter(|row| row.version == self.version).unwrap_or_default())
    }

    /// Returns true if both versions use a table of the service.
    fn is_shared(self, id: u32) -> bool {
        // A canvas needs no copy, because `apply` cannot use it.
        let canvases = self.schema.tables.iter().filter(|table| table.is_canvas);
        !self.new_tables().chain(self.old_tables()).chain(canvases).any(|table| table.id == id)
    }
}

/// Returns the versions of `apply` with which the features of a build can run. A push activates its
/// newest version.
pub fn serving_versions(service: &dyn Service) -> RangeInclusive<u32> {
    let (oldest, newest) = service.versions().into_inner();
    if service.logs_rows() { newest..=newest } else { oldest..=newest }
}

/// Calls `read` with the encoded rows that a query of a tenant sees, and with the version of `apply`
/// that serves the tenant. During a conversion, these rows differ from the stored ones.
///
/// # Errors
/// Returns a fault if the progress of the migration cannot be read.
pub fn with_tables<T>(
    service: &dyn Service,
    space: &dyn Keyspace,
    tenant: TenantId,
    read: impl FnOnce(&dyn Keyspace, u32) -> T,
) -> Result<T, Fault> {
    Ok(match shape::Shape::of(service, space, tenant)? {
        Some(shape) => shape.read(space, &UNLIMITED, |space| read(space, shape.version)),
        None => read(space, version::active(space)?),
    })
}
