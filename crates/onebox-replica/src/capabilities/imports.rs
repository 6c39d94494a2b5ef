//! Lists, inspects and forgets imports. The executor writes their marks, with the calls.
//!
//! Invariant: an import refuses all rows from the first step that forgets it to the last one.
//! Otherwise an arbitrary part of a file would take effect again.

mod lookup;
mod note;
pub(super) mod simulation;

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use onebox_service::attempt::ImportRow;
use onebox_service::{Fault, Keyspace, TenantId, keyspace, row_numbers};
use prost::Message;

pub use self::lookup::{FoundImports, ImportState, InspectImport, SearchImports};
pub use self::note::NoteImport;
use super::seam::{
    AfterFault, Command, CommandError, EntryContext, LeaderContext, MessageRecord, Place, Policy,
    Response, Room, RunsOn, find_tenant,
};
use crate::log::entry::RecordKind;
use crate::log::rows;
pub use crate::requests::import_marks::Import;
use crate::requests::import_marks::{self, Mark};

/// Imports in one [`ImportList`].
const LISTED_IMPORTS_MAX: usize = 256;
/// Marks that one [`ForgetImport`] deletes.
pub const FORGOTTEN_MARKS_MAX: u32 = 4_096;

/// Queries an [`ImportList`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ListImports {
    /// The name of the tenant.
    #[prost(string, tag = "1")]
    pub tenant: String,
    /// The list begins at this name.
    #[prost(string, tag = "2")]
    pub from: String,
}

/// Consecutive imports of a tenant.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ImportList {
    /// The imports, by name.
    #[prost(btree_map = "string, message", tag = "1")]
    pub imports: BTreeMap<String, Import>,
    /// The name of the next import.
    #[prost(string, optional, tag = "2")]
    pub next: Option<String>,
}

/// Deletes some marks of an import. The response is the remaining [`Import`], which has no rows
/// after the last step.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ForgetImport {
    /// The name of the tenant. Empty in the log.
    #[prost(string, tag = "1")]
    pub tenant: String,
    /// The name of the import.
    #[prost(string, tag = "2")]
    pub name: String,
    /// The number of marks, from 1 to [`FORGOTTEN_MARKS_MAX`].
    #[prost(uint32, tag = "3")]
    pub marks: u32,
}

/// The mark of a row that took effect under an idempotency key.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct AdoptedRow {
    #[prost(string, tag = "1")]
    import: String,
    #[prost(string, tag = "2")]
    row: String,
    #[prost(string, tag = "3")]
    caller: String,
    /// The half of the fingerprint that a mark keeps.
    #[prost(fixed64, tag = "4")]
    fingerprint: u64,
}

impl Command for ListImports {
    fn policy(&self) -> Policy {
        Policy {
            runs_on: RunsOn::Leader,
            is_refused_if_fenced: false,
            needs_disk_space: false,
            needs_room: Room::ForResponse,
            after_fault: AfterFault::Retry,
        }
    }

    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        let state = &leader.entry().writer.state;
        let tenant = find_tenant(state, &self.tenant)?;
        Ok(Response::done(&list(state, tenant, &self.from, LISTED_IMPORTS_MAX)?))
    }
}

impl Command for ForgetImport {
    fn policy(&self) -> Policy {
        Policy {
            runs_on: RunsOn::Writer,
            is_refused_if_fenced: true,
            needs_disk_space: false,
            needs_room: Room::InEntry,
            after_fault: AfterFault::Retry,
        }
    }

    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        let state = &leader.entry().writer.state;
        let tenant = find_tenant(state, &self.tenant)?;
        let marks = self.marks.clamp(1, FORGOTTEN_MARKS_MAX);
        let step = ForgetImport { tenant: String::new(), name: self.name, marks };
        if Import::read(state, tenant, &step.name)?.is_some() {
            leader.begin_entry()?.log(tenant, &step)?;
        }
        let rest = Import::read(&leader.entry().writer.state, tenant, &step.name)?;
        Ok(Response::done(&rest.unwrap_or_default()))
    }
}

impl MessageRecord for ForgetImport {
    const KIND: RecordKind = RecordKind::ForgetImport;
    const DESCRIPTION: &'static str = "a step that forgets an import";

    fn apply(&self, entry: &mut EntryContext<'_>, place: Place) -> Result<(), Fault> {
        let import = (place.tenant, &self.name[..]);
        import_marks::note_forgetting(&mut entry.writer.state, place.tenant, place.time)?;
        import_marks::forget(&mut entry.writer.state, import, self.marks as usize)
    }
}

impl AdoptedRow {
    pub(crate) fn of(mark: Mark<'_>) -> AdoptedRow {
        AdoptedRow {
            import: mark.row.import.to_owned(),
            row: mark.row.row.to_owned(),
            caller: mark.caller.to_owned(),
            fingerprint: mark.fingerprint as u64,
        }
    }
}

impl MessageRecord for AdoptedRow {
    const KIND: RecordKind = RecordKind::AdoptRow;
    const DESCRIPTION: &'static str = "an adopted row";

    fn apply(&self, entry: &mut EntryContext<'_>, place: Place) -> Result<(), Fault> {
        let row = ImportRow { import: &self.import, row: &self.row, former_key: "" };
        let (tenant, fingerprint) = (place.tenant, self.fingerprint.into());
        Mark { tenant, row, caller: &self.caller, fingerprint }
            .write(&mut entry.writer.state, place.time)
    }
}

fn list(
    space: &dyn Keyspace,
    tenant: TenantId,
    from: &str,
    max: usize,
) -> Result<ImportList, Fault> {
    let (prefix, mut list) = (rows::key(tenant, row_numbers::IMPORT, &()), ImportList::default());
    let from = rows::key(tenant, row_numbers::IMPORT, &from);
    space.scan(&from, &keyspace::end_of_prefix(prefix.clone()), &mut |key, value| {
        let name = rows::unpack(&key[prefix.len()..]);
        if list.imports.len() == max {
            list.next = Some(name);
            return ControlFlow::Break(());
        }
        list.imports.insert(name, Import::of_row(value));
        ControlFlow::Continue(())
    })?;
    Ok(list)
}
