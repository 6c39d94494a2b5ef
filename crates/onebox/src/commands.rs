//! The subcommands of a service's binary, except `serve`. Each has a module with its name.
//!
//! A subcommand prints its result to standard output. `binary.rs` prints the error that it returns.

mod admin_api;
pub(crate) mod archive;
pub(crate) mod backup;
pub(crate) mod call;
mod call_stream;
pub(crate) mod client;
pub(crate) mod cluster;
#[cfg(any(feature = "postgres", feature = "sqlite"))]
mod columns;
mod compaction;
pub(crate) mod completions;
pub(crate) mod demo;
pub(crate) mod events;
#[cfg(feature = "sqlite")]
pub(crate) mod explore;
#[cfg(feature = "sqlite")]
pub(crate) mod export;
pub(crate) mod function;
mod http_client;
pub(crate) mod joint_backup;
pub(crate) mod keyring;
pub(crate) mod keys;
mod local_node;
pub(crate) mod log;
pub(crate) mod messages;
pub(crate) mod migrate;
#[cfg(any(feature = "postgres", feature = "sqlite"))]
pub(crate) mod mirror;
#[cfg(feature = "parquet")]
mod parquet;
mod remote_specs;
pub(crate) mod replay;
pub(crate) mod run_specs;
pub(crate) mod schema;
pub(crate) mod second_site;
pub(crate) mod simulate;
pub(crate) mod spec;
mod spec_bench;
#[cfg(feature = "sqlite")]
mod spec_bench_sqlite;
pub(crate) mod spec_report;
pub(crate) mod spec_service;
#[cfg(feature = "sqlite")]
mod sqlite;
pub(crate) mod stress;
pub(crate) mod subscription;
pub(crate) mod tenant;
pub(crate) mod terminal;
pub(crate) mod timers;
pub(crate) mod trace;
#[cfg(not(feature = "sqlite"))]
pub(crate) mod without_sqlite;
