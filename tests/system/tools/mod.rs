//! The tools for developers and operators, and the commands that the manual shows.

mod admin_api;
mod command_line;
pub(crate) mod console;
pub(crate) mod demo;
mod excerpts;
mod monitoring;
pub(crate) mod readme;
mod reference;
pub(crate) mod stress;
pub(crate) mod traces;
