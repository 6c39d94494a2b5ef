//! Runs the build that the variable `NOTES_BUILD` names.

use std::process::ExitCode;

fn main() -> ExitCode {
    let name = std::env::var("NOTES_BUILD").unwrap_or_else(|_| "first".to_owned());
    table_changes::run(&name).expect("NOTES_BUILD names a build that README.md lists")
}
