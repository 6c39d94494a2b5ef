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

use std::fs::File;
use std::io;
use std::path::Path;

use test_harness::number_from;

/// Returns the lock of a test that loads the machine. Such tests run beside each other.
fn turn() -> File {
    lock_machine(File::lock_shared)
}

/// Excludes all other tests with a turn. For tests that measure, or that overload the machine. List
/// such a test in `.config/nextest.toml`, so that no other test occupies a slot only to wait.
fn exclusive_turn() -> File {
    lock_machine(File::lock)
}

/// Locks a file, because tests are threads with `cargo test` and processes with nextest.
fn lock_machine(lock: fn(&File) -> io::Result<()>) -> File {
    let open = |name| File::create(Path::new(env!("CARGO_TARGET_TMPDIR")).join(name)).unwrap();
    // A waiting test holds this lock, so that later shared turns cannot starve an exclusive one.
    let queue = open("turn-queue.lock");
    queue.lock().expect("the file can be locked");
    let machine = open("turn.lock");
    lock(&machine).expect("the file can be locked");
    machine
}

/// Returns the number of responses that a test under load awaits before a failure, and after it.
fn responses_per_phase() -> u64 {
    number_from("ONEBOX_TEST_RESPONSES", 150)
}
