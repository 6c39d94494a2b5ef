//! Builds a TypeScript project, and pushes it to the running service.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::{Question, isolation, print, question_for};
use crate::server;

/// Runs a verb of the generic server, and prints its problems. Returns its output, or the question
/// that its failure raises. A verb that succeeds prints only with `printed`, and only new lines.
pub(super) fn run(
    arguments: &[&str],
    printed: Option<&mut String>,
) -> Result<Result<String, Option<Question>>, String> {
    let ran = isolation::command(&server::path()).args(arguments).output();
    let ran = ran.map_err(|error| server::cannot_start(&error))?;
    let problems = String::from_utf8_lossy(&ran.stderr);
    if !ran.status.success() {
        problems.lines().for_each(print);
    } else if let Some(printed) = printed {
        problems.lines().filter(|line| !printed.lines().any(|it| it == *line)).for_each(print);
        printed.push_str(&problems);
    }
    Ok(match ran.status.success() {
        true => Ok(String::from_utf8_lossy(&ran.stdout).trim_end().to_owned()),
        false => Err(question_for(&problems)),
    })
}

/// Returns the files and folders that a build reads.
pub(super) fn inputs() -> Result<BTreeSet<PathBuf>, String> {
    Ok(run(&["build", "--inputs"], None)?.unwrap_or_default().lines().map(PathBuf::from).collect())
}
