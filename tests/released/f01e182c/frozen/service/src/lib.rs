//! A service as an author wrote it for the release f01e182c. Every later build must compile it.

#![allow(warnings, unused, clippy::all)]

use std::process::ExitCode;

#[path = "../../api/onebox.rs"]
mod api;
mod counters;
mod payments;
mod persons;
mod probe;
mod reminders;
mod rentals;
mod tools;
mod visits;
mod workload;

onebox::schema!("rental.v1");

/// Runs a program. Returns `None` if it belongs to another service.
pub fn run(program: &str) -> Option<ExitCode> {
    let binary = || {
        onebox::Binary::new(Rental)
            .simulation_workload(workload::Counts::default)
            .demo_load(workload::Counts::default())
            .web(onebox::web!["index.html"])
    };
    match program {
        "rental" => return Some(binary().run()),
        "chain" => return Some(onebox::Services::new("chain").with(binary()).run()),
        // The check reads the lock file in the folder `CARGO_MANIFEST_DIR`.
        "check-rental" => onebox::check_specs(Rental),
        "check-rental-function" => {
            let module = std::fs::read("function/visit.wasm").expect("the module exists");
            onebox::check_function(Rental, &module, include_str!("../function/visit.spec"));
        }
        "check-rental-journals" => onebox::check_workflows(Rental, "runs.journals"),
        _ => return None,
    }
    Some(ExitCode::SUCCESS)
}
