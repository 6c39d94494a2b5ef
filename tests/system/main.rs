//! The system tests of the platform: real binaries, a real disk, and a client that shares no code
//! with the server. The folders are subjects, and form one test binary, which is linked once.
//!
//! The tests use only the public API over sockets. Tests that load the machine take a [`turn`].
//! Every server is killed at the end of its test.

mod access;
mod api;
mod capabilities;
mod cluster;
mod copies;
mod drills;
mod node;
mod outside;
mod people;
mod setup;
mod tools;
mod typescript;
mod upgrades;
mod world;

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
