//! The example service `depot`: a hash map of blocks and a priority queue, both in canvases.
//!
//! Functions in `guests/` implement most methods. This crate has the remaining two, and the `apply`
//! of the only event.

mod queue;
mod simulation;

pub use simulation::DepotWorkload;

onebox::schema!("depot.v1");

/// Returns the binary of the service.
pub fn binary() -> onebox::Binary {
    onebox::Binary::new(Depot).simulation_workload(DepotWorkload::default)
}
