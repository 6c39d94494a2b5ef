//! The binary of the service. `cargo run -p depot -- --help` lists its commands.

use std::process::ExitCode;

use mimalloc::MiMalloc;

/// Faster than the system allocator when one thread frees what another allocated.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    depot::binary().run()
}
