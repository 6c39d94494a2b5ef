//! What the node reads from its machine and its process: clocks, processor time, its build.

pub(crate) mod build_id;
pub(crate) mod clocks;
pub(crate) mod held_abort;
pub(crate) mod mutex;
pub(crate) mod thread_times;
