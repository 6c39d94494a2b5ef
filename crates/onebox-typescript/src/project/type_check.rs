//! Checks the types of a project.

use std::io;
use std::path::Path;

use super::{handle_check, read_schema, tools};

pub(crate) fn check_types(folder: &Path) -> io::Result<()> {
    let checked = read_schema(folder).map_err(io::Error::other)?.check();
    let model = checked.map_err(|errors| io::Error::other(errors.to_string()))?.model;
    tools::run_tsc(folder, "tsconfig.json").map_err(handle_check::explain)?;
    if model.has_personal_fields() { handle_check::check(folder) } else { Ok(()) }
}
