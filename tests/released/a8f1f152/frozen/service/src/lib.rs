//! A service as an author wrote it for the release a8f1f152. Every later build must compile it.

#![allow(warnings, unused, clippy::all)]

use std::process::ExitCode;

#[path = "../../api/onebox.rs"]
mod api;
mod features;
mod simulation;

onebox::schema!("payments.v1");

/// Runs a program. Returns `None` if it belongs to another service.
pub fn run(program: &str) -> Option<ExitCode> {
    match program {
        "payments" => {
            let binary = onebox::Binary::new(Cashier);
            return Some(binary.simulation_workload(simulation::PaymentsWorkload::default).run());
        }
        // The check reads the lock files in the folder `CARGO_MANIFEST_DIR`.
        "check-payments" => onebox::check_specs(Cashier),
        "check-payments-journals" => onebox::check_workflows(Cashier, "runs.journals"),
        _ => return None,
    }
    Some(ExitCode::SUCCESS)
}
