//! The service `payments`: outside calls, webhooks and workflows, for the manual, the system tests
//! and the benchmarks. `features/` implements one method per file.

mod features;
mod simulation;

pub use simulation::PaymentsWorkload;

onebox::schema!("payments.v1");

/// Returns the binary of the service.
pub fn binary() -> onebox::Binary {
    onebox::Binary::new(Payments).simulation_workload(PaymentsWorkload::default)
}
