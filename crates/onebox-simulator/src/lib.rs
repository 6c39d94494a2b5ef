//! The simulator runs a cluster with the real service on one thread, in virtual time, and injects
//! faults. A seed determines everything that happens, so every run can be repeated.
//!
//! The simulated machines run the production code of the replica, log, state and client. The
//! simulator replaces only their environment: network, disks, clocks, processes and callers.
//! [`run`] executes a seed and returns a [`Report`].
//!
//! The modules are layers. A module imports only the modules before it:
//!
//! 1. [`random`]: the streams of random numbers.
//! 2. [`workload`]: the interface through which a service provides requests and checks.
//! 3. `plan`: the settings, [`capabilities`] and [`faults`] that a seed draws.
//! 4. [`register`]: a small service with its workload, which tests onebox itself.
//! 5. `report`: the verdict, the [`trace`] and the counts of a run.
//! 6. `world`: machines, disks, the network, the object store and gateways.
//! 7. `invariants`: the checks, and the models that they need.
//! 8. `simulation`: the loop over the events, the injection of faults, and the operator.
//! 9. [`shrink`] reduces the faults of a failed run. [`formation`] is a separate, small simulation.

pub mod formation;
mod invariants;
mod plan;
pub mod random;
pub mod register;
mod report;
pub mod shrink;
mod simulation;
pub mod workload;
mod world;

pub use plan::capabilities::{Capability, Mix};
pub use plan::faults::{FAULTS, Fault, Injection};
pub use plan::{Options, PARTITIONS_MAX};
pub use plan::{capabilities, faults};
pub use random::Random;
pub use report::archive_paths::{ArchiveCounts, ArchivePath};
pub use report::tally::Counts;
pub use report::verdict::{FailedInvariant, Verdict};
pub use report::{MigrationCounts, Report};
pub use report::{panics, timeline_view, trace, trace_page};
pub use simulation::run::run;
pub use workload::{
    Call, CallResult, Operation, ProviderCall, ProviderResponse, SentMessage, Workload,
};
pub use workload::{endless, linearizability, specs};
