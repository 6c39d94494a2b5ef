//! The subcommands of a service's binary, except `serve`. Each has a module with its name.
//!
//! A subcommand prints its result to standard output. `binary.rs` prints the error that it returns.

mod admin_api;
pub(crate) mod binary;
pub(crate) mod completions;
pub(crate) mod data;
pub(crate) mod develop;
mod http_client;
pub(crate) mod legacy;
pub(crate) mod operate;
pub(crate) mod process;
pub(crate) mod serve;
pub(crate) mod services;
pub(crate) mod terminal;
