//! The clocks of the machine, and the processor time, memory limit and build of this process.

#![allow(missing_docs, reason = "some items are public only for onebox-tools")]

pub(crate) mod beat;
pub(crate) mod build_id;
pub mod clocks;
pub(crate) mod held_abort;
pub mod huge_pages;
pub(crate) mod lookout;
pub(crate) mod memory_limit;
pub(crate) mod mutex;
pub(crate) mod per_schema;
pub(crate) mod processor;
pub(crate) mod thread_times;
