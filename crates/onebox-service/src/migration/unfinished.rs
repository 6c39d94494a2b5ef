//! Reads the state of a migration that an earlier release has left unfinished in a pushed service.
//!
//! No step continues such a migration. A push ends it with a [fill](super::fill), which reads only
//! the events, and the tables that are current in every tenant.
//!
//! Invariant: no code runs on a table that lacks writes. The fill deletes the progress of the tenants,
//! so the service refuses requests from its start until a push has replaced the module.

use prost::Message;

use super::progress::{PartitionProgress, Phase, Stage, TenantProgress};
use super::step::{Page, Quantum};
use super::{Kind, Migration};
use crate::storage::keyspace::{self, PLATFORM_TABLE};
use crate::storage::row_numbers::OUTDATED_ROW;
use crate::{Code, Fault, Keyspace, Outcome, Refusal, Schema, TenantId};

/// The replacement for a migration, as the last part of an error.
pub const ADVICE: &str = "a TypeScript service changes its tables with one push: remove the replaced \
    tables and the options `replaced_in_version`, `rebuilt_in_version` and `converted_from`, give \
    each new table `from_rows` or `from_events`, and run `onebox push` (see docs/build/tables.md)";

/// The facts that remain of a migration after a fill has taken its place.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct AbandonedMigration {
    /// The version that would have used the new tables.
    #[prost(uint32, tag = "1")]
    pub version: u32,
    /// The ids of the old and the new tables that lack writes in some tenant.
    #[prost(uint32, repeated, tag = "2")]
    pub outdated_tables: Vec<u32>,
}

/// Checks that the module with this schema can run its code for a tenant.
///
/// # Errors
/// A row cannot be read. The inner result is the refusal.
#[inline]
pub fn check_runs(
    schema: &'static Schema,
    space: &dyn Keyspace,
    tenant: TenantId,
) -> Result<Outcome<()>, Fault> {
    let Some(migration) = Migration::pending(schema, space)? else { return Ok(Ok(())) };
    let row = PartitionProgress::read(space)?;
    if row.abandoned.is_none()
        && !migration.needs_conversion(&migration.progress_of(space, tenant)?)
    {
        return Ok(Ok(()));
    }
    let wait = match row.has_begun() {
        true => "is unfinished, and requests wait for the push that ends it",
        false => "has not begun, and requests wait for `onebox rollback` or for a push without it",
    };
    let message =
        format!("the migration to version {} of apply {wait}; {ADVICE}", migration.version);
    Ok(Err(Refusal::platform(Code::Unavailable, message)))
}

impl PartitionProgress {
    /// Returns true if a pending migration may have changed the tables that serve a tenant.
    pub fn has_begun(&self) -> bool {
        self.abandoned.is_some()
            || (self.fill.is_none() && matches!(self.stage(), Stage::Running | Stage::Cancelling))
    }
}

impl Migration {
    /// Returns the ids of the old and the new tables that lack writes of a tenant.
    ///
    /// # Errors
    /// Returns a fault if a row cannot be read.
    pub fn outdated_tables(
        self,
        space: &dyn Keyspace,
        tenant: TenantId,
    ) -> Result<Vec<u32>, Fault> {
        let progress = self.progress_of(space, tenant)?;
        let is_old_outdated = match self.kind {
            Kind::Rebuild => progress.no_way_back.is_some(),
            Kind::Conversion => has_outdated_row(space, tenant)?,
        };
        let old = self.old_tables().filter(|_| is_old_outdated);
        let new = self.new_tables().filter(|_| progress.phase() != Phase::Switched);
        Ok(old.chain(new).map(|table| table.id).collect())
    }

    /// Returns true if a read of the new tables would have to convert old rows.
    pub(super) fn needs_conversion(self, progress: &TenantProgress) -> bool {
        self.kind == Kind::Conversion && progress.phase() != Phase::Switched
    }
}

fn has_outdated_row(space: &dyn Keyspace, tenant: TenantId) -> Result<bool, Fault> {
    let [from, to] = [OUTDATED_ROW, OUTDATED_ROW + 1]
        .map(|index| keyspace::key(tenant, PLATFORM_TABLE, index, &()));
    Ok(!Page::read(space, &from, &to, Quantum { rows_max: 1, bytes_max: 1 })?.rows.is_empty())
}
