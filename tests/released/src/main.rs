//! The services that open the fixtures, in one executable, because each costs time to link.
//!
//! The variable `PROGRAM` selects a service or a check. Child processes inherit it.
//!
//! Each module is the service of an earlier release after `onebox upgrade` of 0.4.0. Its `apply`
//! must keep writing the rows whose hashes the fixtures have logged. The fixtures check that, so
//! the services have no specs.

#![expect(unreachable_pub, reason = "`onebox::schema!` exports its names for the root of a crate")]

mod billing;
mod club;
mod library;
mod payments;

use std::env;
use std::process::ExitCode;

use onebox::{Binary, Services};

fn main() -> ExitCode {
    match &env::var("PROGRAM").unwrap_or_default()[..] {
        "inventory" => onebox::main(inventory::Inventory),
        "library" => onebox::main(library::Library),
        "billing" => onebox::main(billing::Billing),
        "town" => Services::new("town")
            .with(Binary::new(library::Library))
            .with(Binary::new(billing::Billing))
            .run(),
        "payments" => onebox::main(payments::Cashier),
        "check-payments-journals" => {
            onebox::check_workflows(payments::Cashier, "runs.journals");
            ExitCode::SUCCESS
        }
        "club" => onebox::main(club::Club),
        other => {
            rental_f01e182c::run(other).unwrap_or_else(|| panic!("there is no PROGRAM={other:?}"))
        }
    }
}
