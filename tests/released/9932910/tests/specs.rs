//! The specs and the workload of the frozen inventory pass.

use std::process::Command;

#[test]
fn the_specs_hold() {
    onebox::check_specs(inventory::Inventory);
    assert_eq!(onebox::not_shown_by_specs(inventory::Inventory), Vec::<String>::new());
}

#[test]
fn the_pages_of_the_release_are_current() {
    let folder = concat!(env!("CARGO_TARGET_TMPDIR"), "/pages-9932910");
    let pages = concat!(env!("CARGO_MANIFEST_DIR"), "/frozen/pages.tar.gz");
    std::fs::create_dir_all(folder).unwrap();
    assert!(Command::new("tar").args(["-xzf", pages, "-C", folder]).status().unwrap().success());
    onebox::check_pages(inventory::Inventory, folder);
}

#[test]
fn the_simulator_takes_the_former_workload_flags_and_faults() {
    for flags in [&[][..], &["--toy"], &["--faults", "doubled,rot-in-log"]] {
        let output = Command::new(env!("CARGO_BIN_EXE_inventory-9932910"))
            .args(["simulate", "--seed", "1", "--seeds", "1", "--duration", "10s"])
            .args(flags)
            .output()
            .unwrap();
        assert!(output.status.success(), "{flags:?}: {output:?}");
    }
}
