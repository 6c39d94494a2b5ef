//! Lists, inspects and forgets the imports of a tenant.

use onebox_admin::{
    Empty, ForgetImport, FoundImports, Import, ImportName, ImportNotes, ImportPage, ImportQuery,
    ImportRows, ImportSearch, ImportState, InspectImport, ListImports, NoteImport, RowsLeft,
    SearchImports,
};
use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::imports::{self, FORGOTTEN_MARKS_MAX, ImportList};
use onebox_service::{Time, Timestamp};

use super::{Execute, Operator, Route};
use crate::admin::error::OperationError;

pub(super) const ROUTES: &[Route] = &[
    Route::of(ListImports),
    Route::of(ForgetImport),
    Route::of(InspectImport),
    Route::of(SearchImports),
    Route::of(NoteImport),
];

impl Execute for ListImports {
    fn execute(operator: &Operator<'_>, query: ImportQuery) -> Result<ImportPage, OperationError> {
        let list = imports::ListImports { tenant: operator.tenant.into(), from: query.from };
        let ImportList { imports, next } = operator.command(PartitionCommand::ListImports(list))?;
        let imports = imports.into_iter().map(|(name, import)| Import {
            name,
            rows: import.rows,
            key: import.column,
            caller: import.caller,
            last_row_at: Timestamp::from(Time(import.last_row_at)).to_string(),
            partly_forgotten: import.forgets_from.is_some(),
        });
        Ok(ImportPage { imports: imports.collect(), next })
    }
}

impl Execute for ForgetImport {
    fn execute(operator: &Operator<'_>, import: ImportName) -> Result<RowsLeft, OperationError> {
        let tenant = operator.tenant.to_owned();
        let step = imports::ForgetImport { tenant, name: import.name, marks: FORGOTTEN_MARKS_MAX };
        let imports::Import { rows, .. } =
            operator.command(PartitionCommand::ForgetImport(step))?;
        Ok(RowsLeft { rows })
    }
}

impl Execute for InspectImport {
    fn execute(operator: &Operator<'_>, query: ImportRows) -> Result<ImportState, OperationError> {
        let rows = query.rows.lines().map(str::to_owned).collect();
        let inspect =
            imports::InspectImport { tenant: operator.tenant.into(), name: query.name, rows };
        operator.command(PartitionCommand::InspectImport(inspect)).map(state_of)
    }
}

impl Execute for SearchImports {
    fn execute(
        operator: &Operator<'_>,
        query: ImportSearch,
    ) -> Result<FoundImports, OperationError> {
        let rows = query.rows.lines().map(str::to_owned).collect();
        let search =
            imports::SearchImports { tenant: operator.tenant.into(), from: query.from, rows };
        let imports::FoundImports { imports, next } =
            operator.command(PartitionCommand::SearchImports(search))?;
        Ok(FoundImports { imports: imports.into_iter().map(state_of).collect(), next })
    }
}

impl Execute for NoteImport {
    fn execute(operator: &Operator<'_>, request: ImportNotes) -> Result<Empty, OperationError> {
        let ImportNotes { name, notes, epoch, version, marks } = request;
        let tenant = operator.tenant.to_owned();
        let note = imports::NoteImport { tenant, name, notes, epoch, version, marks };
        operator.command(PartitionCommand::NoteImport(note)).map(|()| Empty {})
    }
}

fn state_of(state: imports::ImportState) -> ImportState {
    ImportState {
        name: state.name,
        marks: state.marks,
        marked: state.marked,
        notes: state.notes,
        version: state.version,
        epoch: state.epoch,
        keeps_notes: true,
        refuses_rows: state.refuses_rows,
        key: state.key,
    }
}
