//! A shop on one machine: the services ledger, capacity, inventory and orders in one process,
//! behind one port.

use std::process::ExitCode;

use mimalloc::MiMalloc;

mod books;
mod demo;
mod load;

/// Faster than the system allocator when one thread frees what another allocated.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    onebox::Services::new("shop")
        .with(ledger::binary())
        .with(capacity::binary())
        .with(inventory::binary())
        .with(orders::binary())
        .demo(demo::BlackFriday::default())
        .run()
}
