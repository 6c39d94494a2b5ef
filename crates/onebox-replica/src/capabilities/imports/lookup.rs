//! Finds the rows of a file that have marks, without executing the others.
//!
//! Invariant: a response contains no identity of a row, because a key is data of another caller.

use onebox_service::attempt::ImportRow;
use onebox_service::{Code, Fault, Keyspace, TenantId, row_numbers};
use prost::Message;

use super::{Import, list};
use crate::capabilities::seam::{
    AfterFault, Command, CommandError, LeaderContext, Policy, Response, Room, RunsOn, find_tenant,
    refuse,
};
use crate::log::rows;
use crate::requests::import_notes::{self, Epoch};

/// Marks that one command looks up.
const LOOKUPS_MAX: usize = 2_048;
/// Imports that one [`SearchImports`] visits.
const SEARCHED_IMPORTS_MAX: usize = 32;

const POLICY: Policy = Policy {
    runs_on: RunsOn::Leader,
    is_refused_if_fenced: true,
    needs_disk_space: false,
    needs_room: Room::ForResponse,
    after_fault: AfterFault::Retry,
};

/// Queries the [`ImportState`] of an import, which need not exist.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct InspectImport {
    /// The name of the tenant.
    #[prost(string, tag = "1")]
    pub tenant: String,
    /// The name of the import.
    #[prost(string, tag = "2")]
    pub name: String,
    /// The identities of the rows.
    #[prost(string, repeated, tag = "3")]
    pub rows: Vec<String>,
}

/// Queries [`FoundImports`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct SearchImports {
    /// The name of the tenant.
    #[prost(string, tag = "1")]
    pub tenant: String,
    /// The search begins at this name.
    #[prost(string, tag = "2")]
    pub from: String,
    /// The identities of the rows.
    #[prost(string, repeated, tag = "3")]
    pub rows: Vec<String>,
}

/// An import, and its marks for the rows of a query.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ImportState {
    /// The name of the import.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The number of all its marks.
    #[prost(uint64, tag = "2")]
    pub marks: u64,
    /// The positions of the rows that have a mark.
    #[prost(uint32, repeated, tag = "3")]
    pub marked: Vec<u32>,
    /// The notes of the verb `import`.
    #[prost(string, tag = "4")]
    pub notes: String,
    /// Counts the changes of the notes.
    #[prost(uint64, tag = "5")]
    pub version: u64,
    /// The epoch whose rows the import accepts; 0 without notes.
    #[prost(uint32, tag = "6")]
    pub epoch: u32,
    /// The active format has notes.
    #[prost(bool, tag = "7")]
    pub keeps_notes: bool,
    /// The import is partly forgotten, or has another key than the rows.
    #[prost(bool, tag = "8")]
    pub refuses_rows: bool,
    /// The column that identifies the rows; empty if their content does.
    #[prost(string, tag = "9")]
    pub key: String,
}

/// The result of one step of a search.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct FoundImports {
    /// The imports that have marked one of the rows; all imports for a search without rows.
    #[prost(message, repeated, tag = "1")]
    pub imports: Vec<ImportState>,
    /// The name at which the search continues.
    #[prost(string, optional, tag = "2")]
    pub next: Option<String>,
}

impl Command for InspectImport {
    fn policy(&self) -> Policy {
        POLICY
    }

    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        check(&self.rows, LOOKUPS_MAX)?;
        check_part("the name of an import", &self.name)?;
        let state = &leader.entry().writer.state;
        let tenant = find_tenant(state, &self.tenant)?;
        Ok(Response::done(&inspect(state, tenant, &self.name, &self.rows)?))
    }
}

impl Command for SearchImports {
    fn policy(&self) -> Policy {
        POLICY
    }

    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        check(&self.rows, LOOKUPS_MAX / SEARCHED_IMPORTS_MAX)?;
        if !self.from.is_empty() {
            check_part("the name of an import", &self.from)?;
        }
        let state = &leader.entry().writer.state;
        let tenant = find_tenant(state, &self.tenant)?;
        let page = list(state, tenant, &self.from, SEARCHED_IMPORTS_MAX)?;
        let mut found = FoundImports { imports: Vec::new(), next: page.next };
        for name in page.imports.keys() {
            found.imports.push(inspect(state, tenant, name, &self.rows)?);
        }
        found.imports.retain(|import| self.rows.is_empty() || !import.marked.is_empty());
        Ok(Response::done(&found))
    }
}

fn check(rows: &[String], rows_max: usize) -> Result<(), CommandError> {
    if rows.len() > rows_max {
        return refuse(Code::InvalidArgument, format!("look up at most {rows_max} rows at once"));
    }
    rows.iter().try_for_each(|row| check_part("the `row` of an import", row))
}

pub(super) fn check_part(subject: &str, text: &str) -> Result<(), CommandError> {
    ImportRow::check_part(subject, text).or_else(|rule| refuse(Code::InvalidArgument, rule))
}

fn inspect(
    space: &dyn Keyspace,
    tenant: TenantId,
    name: &str,
    identities: &[String],
) -> Result<ImportState, Fault> {
    let epoch = Epoch::read(space, tenant, name)?.unwrap_or_default();
    let mut state = ImportState {
        name: name.to_owned(),
        notes: import_notes::read(space, tenant, name)?,
        version: epoch.version,
        epoch: epoch.number,
        keeps_notes: true,
        ..ImportState::default()
    };
    let Some(import) = Import::read(space, tenant, name)? else { return Ok(state) };
    state.marks = import.rows;
    state.key.clone_from(&import.column);
    state.refuses_rows = import.forgets_from.is_some();
    for (position, row) in (0..).zip(identities) {
        let (column, value) = ImportRow { import: name, row, former_key: "" }.column_and_value();
        if column != import.column {
            state.refuses_rows = true;
        } else if space.get(&rows::key(tenant, row_numbers::IMPORT_MARK, &(name, value)))?.is_some()
        {
            state.marked.push(position);
        }
    }
    Ok(state)
}
