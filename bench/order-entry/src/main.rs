//! The service `wholesale`: the five transactions of order entry, and the load of its rows.

mod customers;
mod deliver;
mod load;
mod order_status;
mod pay;
mod place_order;
mod stock_level;

use std::process::ExitCode;

use mimalloc::MiMalloc;

onebox::schema!("wholesale.v1");

/// Faster than the system allocator when one thread frees what another allocated.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    onebox::Binary::new(Wholesale).run()
}

#[cfg(test)]
#[test]
fn specs() {
    onebox::check_specs(Wholesale);
}
