//! The specs and the workload of the inventory of 9932910 pass.

use std::process::Command;

use crate::machine::{Machine, output_of};
use crate::release::FIRST;

#[test]
fn the_specs_hold() {
    let mut machine = Machine::new(FIRST, "check-inventory");
    machine.set("CARGO_MANIFEST_DIR", ".");
    machine.set("CI", "true");
    machine.run("");
}

#[test]
fn the_pages_of_the_release_are_current() {
    let machine = Machine::new(FIRST, "check-inventory-pages");
    let pages = FIRST.frozen("pages.tar.gz");
    output_of(Command::new("tar").arg("-xzf").arg(pages).current_dir(machine.path(""))).unwrap();
    machine.run("");
}

#[test]
fn the_simulator_takes_the_former_workload_flags_and_faults() {
    for flags in ["", "--toy", "--faults doubled,rot-in-log"] {
        Machine::new(FIRST, "inventory")
            .run(&format!("simulate --seed 1 --seeds 1 --duration 10s {flags}"));
    }
}
