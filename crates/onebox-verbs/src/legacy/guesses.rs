//! Command lines that are an error, except for a service of edition 2026, whose scripts get a
//! warning.

use std::fmt;

use onebox_service::{Edition, Schema};

use crate::process::logging::print_error;

/// A flag without an effect, or the lack of a flag that prevents a guess.
#[derive(Debug)]
pub(crate) struct UnclearCommand(String);

/// Returns true if a verb continues after a warning about its input.
pub(crate) fn are_tolerated(schema: &Schema) -> bool {
    schema.edition() == Edition::E2026
}

/// Fails with a problem and its remedy, or prints them as a warning.
pub(crate) fn refuse(schema: &Schema, problem: String) -> Result<(), UnclearCommand> {
    if !are_tolerated(schema) {
        return Err(UnclearCommand(problem));
    }
    print_error(&format!(
        "warning: {problem}; this is an error in edition 2027, see docs/reference/editions.md"
    ));
    Ok(())
}

/// Refuses each flag that is paired with true. `situation` is a phrase like `with --list`.
pub(crate) fn refuse_ignored(
    schema: &Schema,
    flags: &[(&str, bool)],
    situation: &str,
) -> Result<(), UnclearCommand> {
    for (flag, _) in flags.iter().filter(|(_, is_ignored)| *is_ignored) {
        refuse(schema, format!("{flag} has no effect {situation}; remove it"))?;
    }
    Ok(())
}

impl fmt::Display for UnclearCommand {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.0)
    }
}

impl std::error::Error for UnclearCommand {}

impl From<UnclearCommand> for String {
    fn from(error: UnclearCommand) -> String {
        error.0
    }
}
