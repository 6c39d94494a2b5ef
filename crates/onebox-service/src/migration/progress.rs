//! The rows that store the progress of a migration: one for the partition, and one for each tenant.
//!
//! The partition's row and a tenant's own choice state a goal. [Steps](super::step) move the phase
//! of each tenant towards its goal.

use prost::{Enumeration, Message};

use super::Obstacle;
use super::fill::{Deployment, DroppedTable, Fill};
use super::layout::AbandonedField;
use super::unfinished::AbandonedMigration;
use crate::storage::keyspace::{self, PLATFORM_TABLE};
use crate::storage::row_defaults::RowDefaults;
use crate::storage::row_numbers::{PARTITION_MIGRATION, TENANT_MIGRATION};
use crate::{Fault, FaultKind, Keyspace, KeyspaceMut, TenantId};

/// The stages of a migration in a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Enumeration)]
#[repr(i32)]
pub enum Stage {
    /// No migration is in progress. The row exists only for dropped tables, or for a layout.
    Idle = 0,
    /// Each tenant moves towards its goal.
    Running = 1,
    /// All tenants return to the old tables, and their new rows are deleted.
    Cancelling = 2,
    /// The version is active. The old rows are sealed until they are wiped.
    Finished = 3,
}

/// The migration of a partition.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct PartitionProgress {
    /// A [`Stage`].
    #[prost(enumeration = "Stage", tag = "1")]
    pub stage: i32,
    /// The version that uses the new tables.
    #[prost(uint32, tag = "2")]
    pub version: u32,
    /// True if tenants without an own choice should use the new tables. In a fill, true once
    /// partitions may activate its module.
    #[prost(bool, tag = "3")]
    pub wants_new: bool,
    /// Grows with each choice for all tenants, which ends the earlier choices for single tenants.
    #[prost(uint64, tag = "4")]
    pub epoch: u64,
    /// The limit of the background work, in rows or events.
    #[prost(uint32, tag = "5")]
    pub rows_per_second: u32,
    /// The log time from which the old rows of a finished migration are deleted.
    #[prost(fixed64, tag = "6")]
    pub wipe_at: u64,
    /// The ids of the replaced tables. A later build may wipe them without declaring them.
    #[prost(uint32, repeated, tag = "7")]
    pub old_tables: Vec<u32>,
    /// Present if a push has begun the migration.
    #[prost(message, optional, tag = "8")]
    pub fill: Option<Fill>,
    /// The tables that earlier fills have left behind. Their wipe delays no migration.
    #[prost(message, repeated, tag = "9")]
    pub dropped: Vec<DroppedTable>,
    /// The [layout](super::layout) of the tables of a Rust service.
    #[prost(fixed64, tag = "10")]
    pub layout: u64,
    /// The log time from which a build with that layout can apply all entries.
    #[prost(fixed64, tag = "11")]
    pub layout_since: u64,
    /// The fields of events that undone Rust builds have written.
    #[prost(message, repeated, tag = "12")]
    pub abandoned_fields: Vec<AbandonedField>,
    /// No operator has chosen the rate, so it yields only to writes.
    #[prost(bool, tag = "13")]
    pub is_rate_flexible: bool,
    /// Present from the first fill that replaces an unfinished migration, until such a fill succeeds.
    /// Needs format 7.
    #[prost(message, optional, boxed, tag = "14")]
    pub abandoned: Option<Box<AbandonedMigration>>,
}

/// The phases of a tenant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Enumeration)]
#[repr(i32)]
pub enum Phase {
    /// The old tables serve. A rebuild applies the earlier events to the new tables.
    Old = 0,
    /// A rebuild has all events, and compares the tables that both versions use.
    Comparing = 1,
    /// The old tables serve, and a rebuild applies each event to the new tables, too.
    Ready = 2,
    /// The new tables serve, and a conversion works through the old rows.
    Converting = 3,
    /// The new tables serve, and are complete.
    Switched = 4,
    /// The new tables serve, and a conversion writes their changes back to the old tables.
    Restoring = 5,
    /// The old tables serve, and the new rows are being deleted.
    Discarding = 6,
    /// The old tables serve, and a fill works through their rows.
    Filling = 7,
}

/// The events that a rebuild has applied.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct EventPosition {
    /// The number of the last event.
    #[prost(uint64, tag = "1")]
    pub last_event: u64,
    /// Identifies a compacted stream that is partly applied after `last_event`; 0 for none.
    #[prost(uint64, tag = "2")]
    pub stream: u64,
    /// The number of applied events of that stream.
    #[prost(uint64, tag = "3")]
    pub compacted: u64,
}

/// The migration of a tenant.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct TenantProgress {
    /// A [`Phase`].
    #[prost(enumeration = "Phase", tag = "1")]
    pub phase: i32,
    /// The key of the next row to compare, to convert or to fill.
    #[prost(bytes = "vec", tag = "2")]
    pub(super) position: Vec<u8>,
    /// The applied events, until the phase `Comparing`.
    #[prost(message, required, tag = "3")]
    pub events: EventPosition,
    /// The number of converted rows.
    #[prost(uint64, tag = "4")]
    pub converted: u64,
    /// The reason why the current phase cannot continue.
    #[prost(message, optional, tag = "5")]
    pub problem: Option<Obstacle>,
    /// The reason why the tenant cannot return to the old tables.
    #[prost(message, optional, tag = "6")]
    pub no_way_back: Option<Obstacle>,
    /// The tenant's own choice. It counts while `epoch` equals that of the partition.
    #[prost(bool, tag = "7")]
    pub(super) wants_new: bool,
    #[prost(uint64, tag = "8")]
    pub(super) epoch: u64,
    /// The key at which the deletion of new or old rows continues.
    #[prost(bytes = "vec", tag = "9")]
    pub(super) deleted_until: Vec<u8>,
    /// The version of the migration. This row may still exist in a build with the next migration.
    #[prost(uint32, tag = "10")]
    pub(super) version: u32,
}

impl PartitionProgress {
    /// Reads the row.
    ///
    /// # Errors
    /// Returns a fault if the row cannot be read.
    pub fn read(space: &dyn Keyspace) -> Result<PartitionProgress, Fault> {
        Ok(read(space, TenantId::PLATFORM, PARTITION_MIGRATION)?.unwrap_or_default())
    }

    /// Returns the key of the row.
    pub fn key() -> Vec<u8> {
        key(TenantId::PLATFORM, PARTITION_MIGRATION)
    }

    pub(super) fn write(&self, space: &mut dyn KeyspaceMut) -> Result<(), Fault> {
        let key = PartitionProgress::key();
        let tables = self.running_fill().into_iter().flat_map(|fill| &fill.tables);
        match self.stage() {
            Stage::Finished => RowDefaults::fix(space)?,
            Stage::Idle | Stage::Running | Stage::Cancelling => {
                RowDefaults::propose(space, tables.map(|it| (it.source, &it.defaults)))?;
            }
        }
        match self.stage() {
            Stage::Idle if self.ended() == PartitionProgress::default() => space.delete(&key),
            Stage::Idle | Stage::Running | Stage::Cancelling | Stage::Finished => {
                space.put(&key, &self.encode_to_vec())
            }
        }
    }

    /// Returns the row after the end of the migration.
    #[must_use]
    pub fn ended(&self) -> PartitionProgress {
        PartitionProgress {
            dropped: self.dropped.clone(),
            layout: self.layout,
            layout_since: self.layout_since,
            abandoned_fields: self.abandoned_fields.clone(),
            abandoned: self.abandoned.clone(),
            ..PartitionProgress::default()
        }
    }

    /// Returns the ids of the tables whose rows wait for their wipe.
    pub fn unused_tables(&self) -> Vec<u32> {
        self.old_tables.iter().copied().chain(self.dropped.iter().map(|it| it.id)).collect()
    }

    /// Returns the dropped tables that an export can read, with their names. An id tells two tables with
    /// one name apart.
    pub fn exportable_tables(&self) -> Vec<(String, &DroppedTable)> {
        let tables = || self.dropped.iter().filter(|it| !it.name.is_empty());
        let name = |table: &DroppedTable| match tables().filter(|it| it.name == table.name).count()
        {
            1 => table.name.clone(),
            _ => format!("{}.{}", table.name, table.id),
        };
        tables().map(|table| (name(table), table)).collect()
    }

    /// Returns the fill, unless it is cancelled or finished.
    pub fn running_fill(&self) -> Option<&Fill> {
        self.fill.as_ref().filter(|_| self.stage() == Stage::Running)
    }

    /// Returns the running fill of a Rust service.
    pub fn deployment(&self) -> Option<&Deployment> {
        self.running_fill()?.deployment.as_deref()
    }

    /// Returns the log time since which the tables fit a build with a layout, if they fit it.
    pub fn fits_since(&self, layout: u64) -> Option<u64> {
        let ready = self.deployment().filter(|it| self.wants_new && it.next == layout);
        ready.map(|it| it.ready_at).or((self.layout == layout).then_some(self.layout_since))
    }

    /// Returns the log time since which the tables fit the latest build that can use them.
    pub fn latest_layout_since(&self) -> u64 {
        self.deployment().filter(|_| self.wants_new).map_or(self.layout_since, |it| it.ready_at)
    }

    /// Like [`TenantProgress::read`]. A tenant that is younger than a fill is ready from the start.
    ///
    /// # Errors
    /// Returns a fault if the row cannot be read.
    pub fn of_tenant(
        &self,
        space: &dyn Keyspace,
        tenant: TenantId,
    ) -> Result<Option<TenantProgress>, Fault> {
        let is_younger = self.running_fill().is_some_and(|fill| tenant.0 > fill.last_tenant);
        let (phase, version) = (Phase::Ready as i32, self.version);
        let ready = || TenantProgress { phase, version, ..TenantProgress::default() };
        Ok(self.stored_row(space, tenant)?.or_else(|| is_younger.then(ready)))
    }

    /// Like [`TenantProgress::read`]. The row of an abandoned migration is in the phase `Discarding`.
    pub(super) fn stored_row(
        &self,
        space: &dyn Keyspace,
        tenant: TenantId,
    ) -> Result<Option<TenantProgress>, Fault> {
        Ok(TenantProgress::read(space, tenant)?.map(|row| match self.is_abandoned(&row) {
            true => TenantProgress {
                phase: Phase::Discarding as i32,
                version: row.version,
                deleted_until: row.deleted_until,
                ..TenantProgress::default()
            },
            false => row,
        }))
    }

    /// Returns true if a row belongs to the abandoned migration, and not to the fill.
    pub(super) fn is_abandoned(&self, row: &TenantProgress) -> bool {
        self.abandoned.as_ref().is_some_and(|it| it.version == row.version)
    }

    /// Returns true if a tenant should use the new tables.
    pub fn wants_new(&self, tenant: &TenantProgress) -> bool {
        let choice = if tenant.epoch == self.epoch { tenant.wants_new } else { self.wants_new };
        tenant.no_way_back.is_some() || (choice && self.stage() == Stage::Running)
    }
}

impl TenantProgress {
    /// Reads the row. A tenant without a row has no new rows, and is in the phase `Old`.
    ///
    /// # Errors
    /// Returns a fault if the row cannot be read.
    pub fn read(space: &dyn Keyspace, tenant: TenantId) -> Result<Option<TenantProgress>, Fault> {
        read(space, tenant, TENANT_MIGRATION)
    }

    pub(super) fn write(&self, space: &mut dyn KeyspaceMut, tenant: TenantId) -> Result<(), Fault> {
        space.put(&key(tenant, TENANT_MIGRATION), &self.encode_to_vec())
    }

    pub(super) fn delete(space: &mut dyn KeyspaceMut, tenant: TenantId) -> Result<(), Fault> {
        space.delete(&key(tenant, TENANT_MIGRATION))
    }

    /// Returns true if requests use the new version.
    pub fn uses_new_tables(&self) -> bool {
        match self.phase() {
            Phase::Converting | Phase::Switched | Phase::Restoring => true,
            Phase::Old | Phase::Comparing | Phase::Ready | Phase::Discarding | Phase::Filling => {
                false
            }
        }
    }

    /// Returns true if a rebuild can apply the next earlier events.
    pub fn awaits_events(&self) -> bool {
        self.phase() == Phase::Old && self.problem.is_none()
    }

    /// Returns the row for a staging copy. A deletion begins again, because its position can be an
    /// index entry with a personal value.
    #[must_use]
    pub fn without_values(self) -> TenantProgress {
        TenantProgress {
            problem: self.problem.map(Obstacle::without_message),
            no_way_back: self.no_way_back.map(Obstacle::without_message),
            deleted_until: Vec::new(),
            ..self
        }
    }

    /// Begins a phase. The problem of the previous phase no longer matters.
    pub(super) fn enter(&mut self, phase: Phase) {
        self.set_phase(phase);
        self.problem = None;
    }
}

fn key(tenant: TenantId, index: u32) -> Vec<u8> {
    keyspace::key(tenant, PLATFORM_TABLE, index, &())
}

fn read<M: Message + Default>(
    space: &dyn Keyspace,
    tenant: TenantId,
    index: u32,
) -> Result<Option<M>, Fault> {
    let row = space.get(&key(tenant, index))?.map(|row| M::decode(&row[..])).transpose();
    row.map_err(|error| {
        let detail = format!("the migration row of {tenant} is invalid: {error}");
        Fault::new(FaultKind::Corruption, "read", "checkpoint.redb", detail)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_staging_copy_keeps_a_failure_without_its_values() {
        let failed = Some(Obstacle::step_failed("cannot convert Annabel"));
        let row = TenantProgress {
            problem: failed.clone(),
            no_way_back: failed,
            deleted_until: b"Annabel".to_vec(),
            ..TenantProgress::default()
        };
        let copy = row.without_values();
        assert!(copy.problem.is_some() && copy.no_way_back.is_some());
        assert!(!String::from_utf8_lossy(&copy.encode_to_vec()).contains("Annabel"));
    }
}
