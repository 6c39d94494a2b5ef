//! The code of a service that a migration runs: compiled functions, or a script.

use super::fill::{Fill, FilledTable, RowConverter};
use super::layout::Layout;
use super::{Kind, Migration};
use crate::author::lifetime::{CompiledConversion, NewRows, Origin};
use crate::author::personal_access::PersonalAccess;
use crate::author::table::Entry;
use crate::personal::{self, PersonalFields, Respelling};
use crate::storage::version;
use crate::untyped;
use crate::{EventId, Failure, Fault, Keyspace, Rows, Service, TableInfo, TableScript, TenantId};

/// A migration with the code that serves one tenant.
pub(super) struct MigrationCode<'s> {
    pub(super) migration: Migration,
    service: &'s dyn Service,
    script: Option<Box<dyn TableScript>>,
    /// The other build of a deployment.
    pub(super) layout: Option<&'static Layout>,
    pub(super) personal: Option<&'static PersonalFields>,
    tenant: TenantId,
    /// A fill replays events only into scratch tables, and then copies some of them.
    pub(super) is_of_fill: bool,
    /// See [`Fill::guarded`].
    pub(super) guarded: Vec<u32>,
    /// The conversions of a fill, and the personal fields of their sources.
    converter: Option<(RowConverter, Option<&'static PersonalFields>)>,
}

impl<'s> MigrationCode<'s> {
    pub(super) fn of(
        service: &'s dyn Service,
        migration: Migration,
        space: &dyn Keyspace,
        tenant: TenantId,
    ) -> Result<MigrationCode<'s>, Fault> {
        let script = service.table_script(space, tenant)?;
        let personal = personal::active_fields(service, space)?;
        Ok(MigrationCode {
            migration,
            service,
            script,
            layout: None,
            personal,
            tenant,
            is_of_fill: false,
            guarded: Vec::new(),
            converter: None,
        })
    }

    /// Returns the code of the module that a fill prepares, as the standby version of a rebuild.
    pub(super) fn of_fill(
        service: &'s dyn Service,
        fill: &Fill,
        space: &dyn Keyspace,
        tenant: TenantId,
    ) -> Result<MigrationCode<'s>, Fault> {
        if fill.deployment.is_some() {
            let layout = Layout::stored(space, &fill.module)?;
            let (version, schema) = (version::active(space)?, layout.schema);
            return Ok(MigrationCode {
                migration: Migration { version, kind: Kind::Rebuild, schema },
                service,
                script: None,
                layout: Some(layout),
                personal: PersonalFields::of(schema),
                tenant,
                is_of_fill: true,
                guarded: Vec::new(),
                converter: None,
            });
        }
        let pushed = service.pushed().expect("no other build opens the data of a fill");
        let next = pushed.stored_service(space, fill.module())?;
        // The activation of the module also activates its newest version.
        let (version, schema) =
            (version::active(space)?.max(*next.versions().end()), next.schema());
        let converter = match fill.tables.iter().any(|it| it.is_converted || it.is_checked) {
            true => Some((
                pushed.converter(space, fill.module())?,
                personal::active_fields(service, space)?,
            )),
            false => None,
        };
        Ok(MigrationCode {
            migration: Migration { version, kind: Kind::Rebuild, schema },
            service,
            script: next.table_script(space, tenant)?,
            layout: None,
            personal: next.personal_fields(),
            tenant,
            is_of_fill: true,
            guarded: fill.guarded.clone(),
            converter,
        })
    }

    /// Returns true if the standby version uses a scratch copy of a table.
    pub(super) fn is_shared(&self, id: u32) -> bool {
        self.is_of_fill || self.migration.is_shared(id)
    }

    /// Checks the tables that the `apply` of one event has read. A missing value can also prevent a write,
    /// so the written tables prove nothing.
    pub(super) fn check_replay(&self, read: &[u32]) -> Result<(), Failure> {
        let Some(table) = self.guarded.iter().find(|id| read.contains(id)) else { return Ok(()) };
        Err(Failure::Bug(format!(
            "it reads table {}, and no event has the values that a `backfill` or a conversion has stored \
             there; if apply writes these values for the old events, too, or does not use them, add \
             --trust-replay",
            self.table(*table).name
        )))
    }

    /// Returns the rules of a request or a step, for the messages of this code.
    pub(super) fn respelling(&self, serving: Option<&Respelling>) -> Option<Respelling> {
        Some(serving?.with_fields(self.personal?))
    }

    /// Returns the check of personal values for one call of the code.
    pub(super) fn guard(&self) -> Option<PersonalAccess> {
        self.personal.map(|fields| PersonalAccess::of_migration(fields, self.tenant))
    }

    pub(super) fn table(&self, id: u32) -> &'static TableInfo {
        let table = self.migration.schema.tables.iter().find(|table| table.id == id);
        table.expect("the schema has the tables of its migration")
    }

    pub(super) fn apply(
        &self,
        id: EventId,
        bytes: &[u8],
        rows: &mut Rows<'_>,
    ) -> Result<(), String> {
        let Some(script) = &self.script else { return self.service.apply(id, bytes, rows) };
        script.apply(id, bytes, rows);
        Ok(())
    }

    pub(super) fn convert(&self, table: u32, row: &[u8]) -> NewRows {
        let mut new = NewRows::default();
        (self.compiled(table).convert)(row, &mut new);
        if let Some(guard) = self.guard() {
            guard.accept(self.table(table).row, row);
            new.0.iter().for_each(|(id, row)| guard.check_row("convert", self.table(*id).row, row));
        }
        new
    }

    /// Returns the rows that a fill computes from a stored row.
    pub(super) fn convert_for_fill(&self, table: &FilledTable, stored: &[u8]) -> Vec<Vec<u8>> {
        let (convert, old) = self.converter.as_ref().expect("the fill converts a table");
        let rows = convert(table, stored);
        if let Some(fields) = self.personal {
            let guard =
                PersonalAccess::of_conversion(fields, self.tenant, (*old, table.source, stored));
            rows.iter()
                .for_each(|row| guard.check_row("convert", self.table(table.target).row, row));
        }
        rows
    }

    /// Unwinds if the next module would misread a value of a stored row.
    pub(super) fn check_for_fill(&self, table: &FilledTable, stored: &[u8]) {
        (self.converter.as_ref().expect("the fill checks a table").0)(table, stored);
    }

    pub(super) fn restore(&self, table: u32, new: &NewRows) -> Vec<u8> {
        let old = (self.compiled(table).restore)(new);
        if let Some(guard) = self.guard() {
            new.0.iter().for_each(|(id, row)| guard.accept(self.table(*id).row, row));
            guard.check_row("restore", self.table(table).row, &old);
        }
        old
    }

    /// Returns the primary key and the index entries of an old or a new row of a conversion.
    pub(super) fn entries(&self, table: u32, row: &[u8]) -> (Vec<u8>, Vec<Entry>) {
        let (info, version) = (self.table(table), self.migration.version);
        let keys = self.script.as_ref().map(|script| script.keys(table, row));
        if let Some(mut keys) = keys.or_else(|| Some(self.layout?.keys(table, row))) {
            let entries = untyped::entries_of_version(|| version, info, &keys);
            return (keys.swap_remove(0), entries);
        }
        let entries = match info.lifetime.origin {
            Origin::Converted(source) => source.entries.expect("the rows have a Rust type"),
            Origin::Empty | Origin::Rebuilt(_) => self.compiled(table).entries,
        };
        entries(row, version)
    }

    fn compiled(&self, table: u32) -> CompiledConversion {
        let conversion = self.table(table).lifetime.conversion.and_then(|it| it.0);
        conversion.expect("only the Rust build has the conversion of the table")
    }
}
