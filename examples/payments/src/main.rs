//! The binary of the service. `cargo run -p payments -- --help` lists its commands.

use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    payments::binary().run()
}
