//! Imports into data of format 3, which has no rows for their progress.

use std::fs;

use crate::activation::{Format, select_format};
use crate::library::data_directories::listen_for_webhook;
use crate::library::unpack;
use crate::payments::run_at;

#[test]
fn an_import_needs_the_activation() {
    let _receiver = listen_for_webhook();
    let machine = unpack("plain");
    let node = machine.serve("serve");
    fs::write(machine.path("books.csv"), "ISBN,Pages\n900,1\n").unwrap();
    let import = "import AddBook books.csv --tenant acme";
    let refusal = machine.try_run(&format!("{import} --at {}", node.client().address)).unwrap_err();
    assert!(refusal.contains("run `cluster format activate`"), "{refusal}");

    select_format(&machine, "data", Format::Activated);
    let summary = run_at(&machine, &node.client(), import);
    assert!(summary.contains("1 imported"), "{summary}");
}
