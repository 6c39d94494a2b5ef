//! The process of a verb: its log, its signals and its program file.

pub(crate) mod logging;
pub(crate) mod signals;

pub(crate) use onebox_harness::this_program;
