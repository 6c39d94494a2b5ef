//! The Rust services of the tests, in one executable, because each edit of onebox links each one
//! again. The name of the program selects the service, and `build.rs` creates links with these names.

mod endless_service;
mod members;
mod office;
mod provider_webhooks;
mod queries;

use std::process::ExitCode;

fn main() -> ExitCode {
    match std::env::args().next().unwrap_or_default().rsplit('/').next() {
        Some("members") => members::main(),
        Some("office") => office::main(),
        Some("provider-webhooks") => provider_webhooks::main(),
        Some("queries") => queries::main(),
        _ => endless_service::main(),
    }
}
