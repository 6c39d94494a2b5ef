//! The binary of the service. `cargo run -- --help` lists its commands.

use std::process::ExitCode;

/// Faster than the system allocator when one thread frees what another allocated.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    onebox::main(starter::Starter)
}
