//! Rejects `put({ ...row, ...event })` if only one of the two messages has renamed a field.
//!
//! In edition 2026, `Copied` in `onebox.ts` accepts that object, because it has both names. But the
//! row would keep its old value, and the value of the event would be lost.

use std::io;
use std::path::Path;

use onebox_schema::model::Model;

use super::put_findings::{self, Finding};
use super::{identifiers, types};
use crate::message::shape::camel_case;

pub(super) fn check(folder: &Path, model: &Model) -> io::Result<()> {
    if types::other_names(model).is_empty() {
        return Ok(());
    }
    let stale = |row: &str| format!("$Stale<{row}, $Given, $OtherNames>");
    let mut errors = Vec::<String>::new();
    for Finding { place, fields } in put_findings::find(folder, model, &marked(model)?, stale)? {
        errors.extend(fields.iter().map(|field| {
            format!(
                "{}:{}: put keeps the stored value of the renamed field {name}, and drops the \
                 value under its other name; set {name}, or remove the other property",
                place.file,
                place.line,
                name = camel_case(field.name())
            )
        }));
    }
    if errors.is_empty() { Ok(()) } else { Err(io::Error::other(errors.join("\n"))) }
}

/// Returns `schema.ts` with `$Marked` rows.
fn marked(model: &Model) -> io::Result<String> {
    let names = identifiers::of_declarations(model);
    let mut schema = types::text(model).map_err(io::Error::other)?;
    for row in model.tables.iter().map(|table| &names[table.row.full_name()]) {
        schema = schema.replace(
            &format!("export interface {row} {{"),
            &format!("export type {row} = $Marked<{row}$, $OtherNames>;\ninterface {row}$ {{"),
        );
    }
    Ok(schema)
}
