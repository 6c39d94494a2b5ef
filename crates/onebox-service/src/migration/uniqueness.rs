//! The unique indexes on personal fields that a migration fills.
//!
//! The equal values of two persons have different tokens, and only a replica with their keys can
//! compare them. The steps of a rebuild therefore accept such duplicates, and the leader searches
//! for them before a tenant switches. A conversion keeps the entries of an equal unique index.

use super::progress::{Phase, TenantProgress};
use super::{Kind, Migration};
use crate::author::table::inspection::{Duplicate, UniqueIndex, unenforced_unique};
use crate::storage::keyspace;
use crate::{Fault, Keyspace, Schema, TenantId};

impl Migration {
    /// Returns the indexes that must be searched for duplicates before a tenant switches.
    pub fn indexes_to_search(self) -> Vec<UniqueIndex> {
        let mut indexes = unenforced_unique(self.schema);
        indexes.retain(|index| self.kind == Kind::Rebuild && self.fills(*index));
        indexes
    }

    fn fills(self, index: UniqueIndex) -> bool {
        !index.is_added() && index.table.lifetime.filled_in() == Some(self.version)
    }
}

/// Returns the unique indexes that can have duplicates, without those that a migration has only
/// partly filled or deleted in this tenant.
///
/// # Errors
/// The progress of the migration cannot be read.
pub fn searchable_indexes(
    schema: &'static Schema,
    space: &dyn Keyspace,
    tenant: TenantId,
) -> Result<Vec<UniqueIndex>, Fault> {
    let mut indexes = unenforced_unique(schema);
    let Some(migration) = Migration::pending(schema, space)? else { return Ok(indexes) };
    match TenantProgress::read(space, tenant)?.unwrap_or_default().phase() {
        Phase::Comparing | Phase::Ready | Phase::Switched => {}
        Phase::Old | Phase::Converting | Phase::Restoring | Phase::Discarding | Phase::Filling => {
            indexes.retain(|index| !migration.fills(*index));
        }
    }
    Ok(indexes)
}

/// Returns the problem that stops a tenant. It names keys, because the values are personal.
pub fn describe(duplicate: &Duplicate) -> String {
    let keys = duplicate.keys.iter().take(2).map(|key| keyspace::describe_fields(key));
    format!(
        "the rows {} of table {} have the same values in {}, and the index is unique; `indexes \
         check` lists all duplicates",
        Vec::from_iter(keys).join(" and "),
        duplicate.table.name,
        duplicate.index
    )
}
