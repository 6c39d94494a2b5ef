//! The clocks of the machine, and the processor time and the build of this process.

pub(crate) mod build_id;
pub(crate) mod clocks;
pub(crate) mod held_abort;
pub(crate) mod mutex;
pub(crate) mod thread_times;
