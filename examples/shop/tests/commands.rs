//! Runs commands of single services. Cargo builds the binary for this test, and other tests start it.

#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "the test runs a command")]

use std::process::Command;

#[test]
fn each_service_has_its_own_commands() {
    for (service, full_name) in [
        ("ledger", "ledger.v1.Ledger"),
        ("capacity", "capacity.v1.Capacity"),
        ("inventory", "inventory.v1.Inventory"),
    ] {
        let schema = Command::new(env!("CARGO_BIN_EXE_shop")).args([service, "schema"]).output();
        let text = String::from_utf8(schema.expect("the binary can be started").stdout);
        let text = text.expect("the schema is text");
        assert!(text.contains(full_name), "{service}: {text}");
    }
}
