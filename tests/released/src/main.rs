//! All frozen services that are libraries, in one executable, because each costs time to link.
//!
//! The variable `PROGRAM` selects a service or a check. Child processes inherit the variable.

#![allow(deprecated)]

use std::process::ExitCode;

#[expect(dead_code, reason = "its `main` is private, so the program `inventory` repeats it")]
#[path = "../9932910/frozen/inventory/src/main.rs"]
mod inventory_main;

fn main() -> ExitCode {
    match &std::env::var("PROGRAM").unwrap_or_default()[..] {
        "inventory" => return onebox::main_with(inventory::Inventory, inventory::Life::default),
        "check-inventory" => {
            onebox::check_specs(inventory::Inventory);
            assert_eq!(onebox::not_shown_by_specs(inventory::Inventory), Vec::<String>::new());
        }
        "check-inventory-pages" => onebox::check_pages(inventory::Inventory, "."),
        other => panic!("there is no program {other:?}; set the variable PROGRAM"),
    }
    ExitCode::SUCCESS
}
