//! The binary of the service. `cargo run -p auth -- --help` lists its commands.

use std::process::ExitCode;

use mimalloc::MiMalloc;

/// Faster than the system allocator when one thread frees what another allocated.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    auth::binary().run()
}
