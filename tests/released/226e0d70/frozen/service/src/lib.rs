//! A service as an author wrote it for the release 226e0d70. Every later build must compile it.

#![allow(warnings, unused, clippy::all)]

use std::process::ExitCode;

#[path = "../../api/onebox.rs"]
mod api;
mod bills;
mod members;
mod offers;
mod visits;
mod welcomes;

onebox::schema!("club.v1");

/// Runs a program. Returns `None` if it belongs to another service.
pub fn run(program: &str) -> Option<ExitCode> {
    match program {
        "club" => return Some(onebox::Binary::new(Club).run()),
        // The check reads the lock files in the folder `CARGO_MANIFEST_DIR`.
        "check-club" => onebox::check_specs(Club),
        _ => return None,
    }
    Some(ExitCode::SUCCESS)
}
