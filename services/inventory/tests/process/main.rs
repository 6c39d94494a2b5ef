//! The service as a process: a real binary, a real disk, and a client that shares no code with the
//! server.
//!
//! The tests use only the public API over sockets. Tests that load the machine take a [`turn`].
//! Every server is killed at the end of its test.

#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "tests start real nodes")]

mod archive;
mod archive_s3;
mod area;
mod attacks;
mod authentication;
mod backup;
mod balancers;
mod call_streams;
mod client;
mod cluster;
mod compaction;
mod consistent_cuts;
mod console;
mod corruption;
mod demo;
mod drills;
mod endless_requests;
mod erasure;
mod events;
mod fill;
mod format_1;
mod full_disk;
mod functions;
mod gateway_nodes;
mod headers;
mod history;
mod invalid_requests;
mod join;
mod kill;
mod load;
mod log_output;
mod logins;
mod memory_quorum;
mod messages;
mod migrations;
mod mirror;
mod network;
mod new_cluster;
mod next_version;
mod oidc;
mod openapi;
mod overload;
mod partitions;
mod pauses;
mod readme;
mod released;
mod replay;
mod second_site;
mod server;
mod shop;
mod shutdown;
mod startup;
mod stress;
mod subscriptions;
mod tenant_moves;
mod tenants;
mod test_folder;
mod traces;
mod web_clients;
mod worker;

use std::sync::{PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

/// A panic in one test does not affect the others, so they ignore the poison of this lock.
static MACHINE: RwLock<()> = RwLock::new(());

/// Returns the lock of a test that loads the machine. Such tests run beside each other.
fn turn() -> RwLockReadGuard<'static, ()> {
    MACHINE.read().unwrap_or_else(PoisonError::into_inner)
}

/// Excludes all other tests with a turn. For tests that measure, that overload the machine, or that
/// release ports and bind them later.
fn exclusive_turn() -> RwLockWriteGuard<'static, ()> {
    MACHINE.write().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the number of responses that a test under load awaits before a failure, and after it.
fn responses_per_phase() -> u64 {
    number_from("ONEBOX_TEST_RESPONSES", 150)
}

/// Returns a number from an environment variable, for example to make a test run longer.
fn number_from(variable: &str, default: u64) -> u64 {
    match std::env::var(variable) {
        Ok(text) => {
            text.parse().unwrap_or_else(|_| panic!("{variable} is {text:?}; it must be a number"))
        }
        Err(_) => default,
    }
}
