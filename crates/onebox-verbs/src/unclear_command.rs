//! The error for a command line that would not do what its user expects.

use std::fmt;

/// A flag without an effect, or a setting that endangers other data, with its remedy.
#[derive(Debug)]
pub(crate) struct UnclearCommand(pub(crate) String);

/// Refuses each flag that is paired with true. `situation` is a phrase like `with --list`.
pub(crate) fn refuse_ignored(
    flags: &[(&str, bool)],
    situation: &str,
) -> Result<(), UnclearCommand> {
    match flags.iter().find(|(_, is_ignored)| *is_ignored) {
        Some((flag, _)) => {
            Err(UnclearCommand(format!("{flag} has no effect {situation}; remove it")))
        }
        None => Ok(()),
    }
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
