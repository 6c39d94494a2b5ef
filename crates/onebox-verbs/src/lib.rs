//! The command line of a service's binary.
//!
//! The verbs are in four folders: `serve`, `develop`, `operate` and `data`. A verb is one file with
//! a struct `Args` and a function `run`. To add a verb, write that file, and add it to the enum
//! `Verb` of its folder. The doc comments of `Args` are the help texts.
//!
//! A verb prints its result to standard output. `binary.rs` prints the error that it returns.
//! `exports` and `mirror` write tables to Parquet, SQLite and PostgreSQL for their verbs.

mod admin_api;
pub(crate) mod binary;
mod completions;
mod context;
mod data;
mod develop;
mod exports;
#[doc(hidden)]
pub mod generic_server;
mod legacy;
#[cfg(any(feature = "postgres", feature = "sqlite"))]
mod mirror;
mod operate;
mod process;
mod serve;
pub(crate) mod services;
mod stored_code;
mod target;
mod terminal;
mod unclear_command;
mod values;
pub(crate) mod verbs;

pub use binary::{Binary, main};
pub use services::Services;
pub use verbs::{GROUPS, command};
