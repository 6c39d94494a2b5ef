//! The specs of the inventory pass across both migrations, and so does a simulation.

use std::process::Command;

#[test]
fn the_specs_and_a_simulation_pass() {
    let simulate = "simulate --seed 1 --seeds 1 --duration 10s --no-erasures --partitions 1";
    for binary in
        [env!("CARGO_BIN_EXE_inventory-converted"), env!("CARGO_BIN_EXE_inventory-rebuilt")]
    {
        for (words, expected) in [("spec", "passed"), (simulate, "migration: tenant Switched")] {
            let output = Command::new(binary).args(words.split(' ')).output().expect("it starts");
            let text = String::from_utf8_lossy(&output.stdout);
            assert!(
                output.status.success() && text.contains(expected),
                "{binary} {words}:\n{text}"
            );
        }
    }
}
