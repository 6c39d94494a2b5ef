//! Lets tsc select fields in each `put` of a project, with the types of `put_findings.d.ts`.

use std::fmt::Write;
use std::io;
use std::path::Path;

use onebox_schema::model::Model;
use prost_reflect::FieldDescriptor;

use super::identifiers;
use super::trial_types::{Diagnostic, diagnose};
use crate::message::shape::camel_case;

pub(super) struct Finding {
    /// The beginning of the expression before `.put`.
    pub(super) place: Diagnostic,
    pub(super) fields: Vec<FieldDescriptor>,
}

/// `schema` is a text of `schema.ts`. `selector` receives the type of a row, and returns a type with
/// names of its fields. In that type, `$Given` is the argument of `put`.
pub(super) fn find(
    folder: &Path,
    model: &Model,
    schema: &str,
    selector: impl Fn(&str) -> String,
) -> io::Result<Vec<Finding>> {
    let names = identifiers::of_declarations(model);
    let mut text = schema.replace("export interface $Writes", "export interface $Replaced");
    text.push_str(include_str!("put_findings.d.ts"));
    text.push_str("export interface $Writes {\n");
    for table in &model.tables {
        let _ = writeln!(
            text,
            "  {}: {{ put<$Given>(this: $Report<\"{}\", {}>, row: $Given): void }};",
            camel_case(&table.name),
            table.id,
            selector(&names[table.row.full_name()])
        );
    }
    text.push_str("}\n");
    let mut findings = Vec::new();
    for place in diagnose(folder, &text)? {
        let mut fields = Vec::new();
        for table in &model.tables {
            fields.extend(table.row.fields().filter(|field| {
                let finding = format!("\"finding {} {}\"", table.id, camel_case(field.name()));
                place.message.contains(&finding)
            }));
        }
        if !fields.is_empty() {
            findings.push(Finding { place, fields });
        }
    }
    Ok(findings)
}
