//! The binary of the service. `cargo run -p orders -- --help` lists its commands.

use std::process::ExitCode;

fn main() -> ExitCode {
    orders::binary().run()
}
