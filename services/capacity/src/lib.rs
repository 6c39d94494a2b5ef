//! The service `capacity`: delivery capacity per area and time slot that is never overbooked.
//!
//! `capacity.proto` defines the API, events and tables. `features/` implements one method per file,
//! and `pool.rs` holds the rules that several methods share.

mod features;
mod model;
mod pool;
mod simulation;

pub use simulation::CapacityWorkload;

onebox::schema!("capacity.v1");

/// Returns the binary of the service.
pub fn binary() -> onebox::Binary {
    onebox::Binary::new(Capacity).simulation_workload(CapacityWorkload::default).web(onebox::web![
        "index.html",
        "planner.css",
        "planner.js"
    ])
}
