//! Selects the version and the tables of a tenant while a migration is pending.
//!
//! Invariant: until a migration is started, a build that has it writes the same rows as a build that
//! does not.

use std::rc::Rc;

use super::code::MigrationCode;
use super::conversion::Converting;
use super::progress::{Phase, TenantProgress};
use super::rebuild::{self, Scratch};
use super::{Kind, Migration, Obstacle};
use crate::author::pushed::active_schema;
use crate::personal::Respelling;
use crate::simulation_hooks::mutant::mutant;
use crate::storage::version;
use crate::{
    Budget, EventId, Failure, Fault, Keyspace, KeyspaceMut, Schema, Service, TenantId, Time,
};

/// The version and the tables that the code of a service uses for one request.
pub(crate) struct Shape<'s> {
    code: MigrationCode<'s>,
    tenant: TenantId,
    progress: TenantProgress,
    pub(crate) version: u32,
    /// True for the version of a rebuild that does not serve the tenant.
    is_standby: bool,
}

impl<'s> Shape<'s> {
    /// Returns the shape that serves a tenant, or `None` if no migration is pending.
    pub(crate) fn of(
        service: &'s dyn Service,
        space: &dyn Keyspace,
        tenant: TenantId,
    ) -> Result<Option<Shape<'s>>, Fault> {
        Shape::in_schema(service, active_schema(service, space)?, space, tenant)
    }

    /// Like [`Shape::of`], for a caller that has the active schema.
    pub(crate) fn in_schema(
        service: &'s dyn Service,
        schema: &'static Schema,
        space: &dyn Keyspace,
        tenant: TenantId,
    ) -> Result<Option<Shape<'s>>, Fault> {
        let Some(migration) = Migration::pending(schema, space)? else { return Ok(None) };
        let progress = migration.progress_of(space, tenant)?;
        // No script converts the rows, so SQL and the platform use the stored ones.
        if service.logs_rows() && migration.needs_conversion(&progress) {
            return Ok(None);
        }
        let code = MigrationCode::of(service, migration, space, tenant)?;
        let version =
            if progress.uses_new_tables() { migration.version } else { version::active(space)? };
        Ok(Some(Shape { code, tenant, progress, version, is_standby: false }))
    }

    /// Returns the shape of the other version, if its tables have all events.
    pub(crate) fn standby(self) -> Option<Shape<'s>> {
        Some(Shape { version: self.standby_version()?, is_standby: true, ..self })
    }

    fn standby_version(&self) -> Option<u32> {
        let (migration, progress) = (self.code.migration, &self.progress);
        if migration.kind != Kind::Rebuild {
            return None;
        }
        let version = match progress.phase() {
            Phase::Comparing | Phase::Ready if progress.problem.is_none() => migration.version,
            Phase::Switched if progress.no_way_back.is_none() => migration.version - 1,
            Phase::Old
            | Phase::Comparing
            | Phase::Ready
            | Phase::Converting
            | Phase::Switched
            | Phase::Restoring
            | Phase::Discarding
            | Phase::Filling => return None,
        };
        Some(version)
    }

    /// Calls `read` with the tables of this shape.
    pub(crate) fn read<T>(
        &self,
        space: &dyn Keyspace,
        budget: &Budget,
        read: impl FnOnce(&dyn Keyspace) -> T,
    ) -> T {
        match self.code.migration.kind {
            Kind::Rebuild if self.is_standby => {
                read(&Scratch::new(space, |id| self.code.is_shared(id)))
            }
            Kind::Rebuild => read(space),
            Kind::Conversion => {
                read(&Converting::new(space, &self.code, self.tenant, &self.progress, budget))
            }
        }
    }

    /// Calls `write` with the tables of this shape.
    pub(crate) fn write<T>(
        &self,
        space: &mut dyn KeyspaceMut,
        budget: &Budget,
        write: impl FnOnce(&mut dyn KeyspaceMut) -> T,
    ) -> T {
        let Shape { ref code, tenant, ref progress, .. } = *self;
        let migration = code.migration;
        match migration.kind {
            Kind::Rebuild if self.is_standby => {
                write(&mut Scratch::new(space, |id| code.is_shared(id)))
            }
            Kind::Rebuild => write(space),
            Kind::Conversion => write(&mut Converting::new(space, code, tenant, progress, budget)),
        }
    }

    /// Completes a request whose events are applied to the serving tables. The pair is
    /// the newest version that one of the events needs, and that event.
    ///
    /// A failure of the standby version does not fail the request. It ends the standby version.
    pub(crate) fn finish<'e>(
        &self,
        space: &mut dyn KeyspaceMut,
        events: impl Iterator<Item = (Time, EventId, &'e [u8])>,
        (newest, event): (u32, EventId),
        respelling: Option<Rc<Respelling>>,
    ) -> Result<(), Failure> {
        let Shape { ref code, tenant, ref progress, version, .. } = *self;
        let migration = code.migration;
        if newest > version {
            let name = migration.schema.event_name(event);
            return Err(Failure::Bug(format!("event {name} needs version {newest} of apply")));
        }
        let reason = if newest == migration.version && progress.no_way_back.is_none() {
            Obstacle::new_event(event)
        } else {
            let is_skipped = mutant("old tables miss events") && progress.uses_new_tables();
            let Some(standby) = self.standby_version().filter(|_| !is_skipped) else {
                return Ok(());
            };
            match rebuild::apply(code, space, (tenant, standby), events, respelling) {
                Ok(()) => return Ok(()),
                Err((id, Failure::Bug(_) | Failure::Refused(_))) => Obstacle::standby_failed(id),
                Err((_, fault @ Failure::Fault(_))) => return Err(fault),
            }
        };
        let mut progress = progress.clone();
        match progress.uses_new_tables() {
            true => progress.no_way_back = Some(reason),
            false => progress.problem = Some(reason),
        }
        progress.write(space, tenant).map_err(Failure::Fault)
    }
}
