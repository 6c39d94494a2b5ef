//! Runs nodes as processes on this machine, and measures them. `cluster local`, `demo`, `stress`,
//! the benchmarks, the drills and the system tests share this code.
//!
//! Invariant: no process outlives its owner. Nothing here depends on a particular service.

mod cluster;
pub mod http;
mod log;
mod node;
mod percentiles;
mod process;
pub mod this_program;

pub use cluster::{LocalCluster, free_addresses};
pub use log::Log;
pub use node::LocalNode;
pub use percentiles::{percentile_of_counts, percentiles};
pub use process::{Process, Signal, WAIT_MAX, memory_bytes, output, remove_settings, retry};
