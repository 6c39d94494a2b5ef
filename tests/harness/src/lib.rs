//! The harness of all tests that start real nodes. A [`Server`] is one process, and a [`Cluster`]
//! has several.
//!
//! Invariant: no process outlives its test. The harness depends on no service: a test passes the
//! command of its binary.

mod cluster;
mod commands;
mod ports;
mod server;
mod test_folder;
mod verbs;
mod waiting;

pub use cluster::{Cluster, NodeAddresses};
pub use commands::{command_of, delayed, number_from};
pub use ports::reserve_port;
pub use server::Server;
pub use test_folder::{TestFolder, file_names};
pub use verbs::{Failure, exits_with, succeed, transcript, try_run, with_consent};
pub use waiting::{await_condition, await_condition_within};
