//! The generic server. The command `onebox` passes it each verb that needs a service.

use std::process::ExitCode;

/// Faster than the system allocator when one thread frees what another allocated.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    onebox_typescript::main()
}
