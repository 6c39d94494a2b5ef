//! Lists and forgets the imports of a tenant.

use onebox_admin::{
    ForgetImport, Import, ImportName, ImportPage, ImportQuery, ListImports, RowsLeft,
};
use onebox_replica::PartitionCommand;
use onebox_replica::capabilities::imports::{self, FORGOTTEN_MARKS_MAX, ImportList};
use onebox_service::{Time, Timestamp};

use super::{Execute, Operator, Route};
use crate::admin::error::OperationError;

pub(super) const ROUTES: &[Route] = &[Route::of(ListImports), Route::of(ForgetImport)];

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
