//! Services that wrap another service, so that specs, simulations and benchmarks can test an older
//! build or a pushed module without a cluster.

pub mod older_build;
pub mod with_function;
