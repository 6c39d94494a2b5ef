//! Describes the rows and pages that one call of a function touches, for its author.

use super::host::Ending;
use crate::Schema;
use crate::author::tx::Access;
use crate::storage::keyspace::{self, KeyParts, describe_fields};
use crate::values::failure::Failure;

/// The lines of one trace. The trace omits later lines, except for its result.
pub const TRACE_LINES_MAX: usize = 1_000;

pub(super) struct Trace {
    schema: &'static Schema,
    lines: Vec<String>,
}

impl Trace {
    pub(super) fn begin(schema: &'static Schema, access: &Access, title: String) -> Trace {
        access.note_keys(TRACE_LINES_MAX);
        Trace { schema, lines: vec![title] }
    }

    /// Adds the rows that were touched since the last line, and then a line.
    pub(super) fn add(&mut self, access: &Access, line: String) {
        self.add_rows(access);
        if self.lines.len() < TRACE_LINES_MAX {
            self.lines.push(line);
        }
    }

    pub(super) fn end(
        mut self,
        access: &Access,
        fuel: u64,
        result: &Result<Ending, Failure>,
    ) -> String {
        self.add_rows(access);
        access.note_keys(0);
        if self.lines.len() >= TRACE_LINES_MAX {
            self.lines.push("(further lines are omitted)".to_owned());
        }
        let result = match result {
            Ok(Ending::Returned) => "returns".to_owned(),
            Ok(Ending::Builtin) => "continues in Rust".to_owned(),
            Err(Failure::Refused(refusal)) => format!("refuses: {}", refusal.message),
            Err(Failure::Bug(bug)) => format!("fails: {bug}"),
            Err(Failure::Fault(fault)) => format!("fails: {fault}"),
        };
        self.lines.push(format!("after {fuel} units of fuel, {result}"));
        self.lines.join("\n  ")
    }

    fn add_rows(&mut self, access: &Access) {
        for (action, key) in access.take_noted_keys() {
            let Some(key) = keyspace::split(&key) else { continue };
            if self.lines.len() < TRACE_LINES_MAX {
                self.lines.push(format!("{action} {}", self.describe(key)));
            }
        }
    }

    fn describe(&self, KeyParts { table, index, mut fields, .. }: KeyParts<'_>) -> String {
        let Some(table) = self.schema.tables.iter().find(|info| info.id == table) else {
            return "the id counter".to_owned();
        };
        if table.is_canvas {
            return match keyspace::unpack_first::<u64>(&mut fields).unwrap_or_default() {
                crate::canvas::PAGES => format!("{}, protected regions", table.name),
                page => format!("{}, page {page:#x}", table.name),
            };
        }
        match (index as usize).checked_sub(1).and_then(|position| table.indexes.get(position)) {
            Some(index) => format!("{}.{} {}", table.name, index.name, describe_fields(fields)),
            None => format!("{} {}", table.name, describe_fields(fields)),
        }
    }
}
