//! All frozen services that are libraries, in one executable, because each costs time to link.
//!
//! The variable `PROGRAM` selects a service or a check, and `RELEASE` its commit. Child processes
//! inherit the variables.

#![allow(deprecated)]

use std::env;
use std::process::ExitCode;

#[expect(dead_code, reason = "its `main` is private, so the program `inventory` repeats it")]
#[rustfmt::skip]
#[path = "../9932910/frozen/inventory/src/main.rs"]
mod inventory_main;

fn main() -> ExitCode {
    let [release, program] = ["RELEASE", "PROGRAM"].map(|name| env::var(name).unwrap_or_default());
    let code = match &release[..] {
        "9932910" => run_inventory(&program),
        "a8f1f152" => payments_a8f1f152::run(&program),
        "226e0d70" => club_226e0d70::run(&program).or_else(|| payments_a8f1f152::run(&program)),
        _ => None,
    };
    code.unwrap_or_else(|| panic!("RELEASE={release:?} has no PROGRAM={program:?}"))
}

fn run_inventory(program: &str) -> Option<ExitCode> {
    match program {
        "inventory" => {
            return Some(onebox::main_with(inventory::Inventory, inventory::Life::default));
        }
        "check-inventory" => {
            onebox::check_specs(inventory::Inventory);
            assert_eq!(onebox::not_shown_by_specs(inventory::Inventory), Vec::<String>::new());
        }
        "check-inventory-pages" => onebox::check_pages(inventory::Inventory, "."),
        _ => return None,
    }
    Some(ExitCode::SUCCESS)
}
