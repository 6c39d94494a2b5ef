//! The clocks of the machine, and the processor time, memory limit and build of this process.

pub(crate) mod beat;
pub(crate) mod build_id;
pub(crate) mod clocks;
pub(crate) mod held_abort;
pub mod huge_pages;
pub(crate) mod memory_limit;
pub(crate) mod mutex;
pub(crate) mod per_schema;
pub(crate) mod thread_times;
