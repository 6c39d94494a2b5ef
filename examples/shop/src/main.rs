//! A shop on one machine: the services ledger, capacity and inventory in one process, behind one
//! port.

use std::process::ExitCode;

use mimalloc::MiMalloc;

/// Faster than the system allocator when one thread frees what another allocated.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    onebox::Services::new("shop")
        .with(ledger::binary())
        .with(capacity::binary())
        .with(inventory::binary())
        .run()
}
