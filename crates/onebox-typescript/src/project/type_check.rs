//! Checks the types of a project, and warns of the code that the types of edition 2027 reject.

use std::io;
use std::path::Path;

use onebox_schema::model::{Edition, Model};

use super::trial_types::{Diagnostic, diagnose, read_model};
use super::{handle_check, renames, tools, types};

pub(crate) fn check_types(folder: &Path) -> io::Result<()> {
    let mut model = read_model(folder)?;
    if model.edition >= Edition::E2027 {
        tools::run_tsc(folder, "tsconfig.json").map_err(handle_check::explain)?;
        return if types::has_handles(&model) { handle_check::check(folder) } else { Ok(()) };
    }
    model.edition = Edition::E2027;
    check_older_edition(folder, &model)?;
    renames::check(folder, &model)
}

/// The newer types are stricter, so code that satisfies them needs no second run of tsc.
fn check_older_edition(folder: &Path, upgraded: &Model) -> io::Result<()> {
    let strict = diagnose(folder, &types::text(upgraded).map_err(io::Error::other)?);
    if strict.as_ref().is_ok_and(Vec::is_empty) {
        return Ok(());
    }
    tools::run_tsc(folder, "tsconfig.json")?;
    for Diagnostic { file, line, message, .. } in strict.unwrap_or_default() {
        let problem = if message.contains("NoTimer") {
            "the method lacks the option `timer`, so the key of its timers is the whole request"
        } else {
            let reason = message.trim_end_matches('.');
            &format!("edition 2027 needs whole rows, and one name for each field: {reason}")
        };
        eprintln!("warning: {file}:{line}: {problem}; see docs/reference/editions.md");
    }
    Ok(())
}
