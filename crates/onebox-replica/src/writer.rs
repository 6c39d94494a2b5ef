//! X

pub(crate) mod reexecution;
pub mod samples;
pub mod watchdog;
