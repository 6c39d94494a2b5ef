//! Runs the demo and commands of single services. Cargo builds the binary for these tests. Other
//! tests start it.

#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "the test runs a command")]

use std::fs;
use std::process::Command;

use provider::{NewCharge, Records, Status};

#[test]
fn each_service_has_its_own_commands() {
    for (service, full_name) in [
        ("ledger", "ledger.v1.Ledger"),
        ("capacity", "capacity.v1.Capacity"),
        ("inventory", "inventory.v1.Inventory"),
        ("orders", "orders.v1.Orders"),
    ] {
        let schema = Command::new(env!("CARGO_BIN_EXE_shop")).args([service, "schema"]).output();
        let text = String::from_utf8(schema.expect("the binary can be started").stdout);
        let text = text.expect("the schema is text");
        assert!(text.contains(full_name), "{service}: {text}");
    }
}

#[test]
fn the_books_balance_after_a_short_demo_and_nothing_remains() {
    let folder = tempfile::tempdir().expect("a folder can be created");
    let mut demo = Command::new(env!("CARGO_BIN_EXE_shop"));
    demo.args(["demo", "--duration", "7s", "--kill-every", "3s"]).env("TMPDIR", folder.path());
    let output = demo.output().expect("the binary can be started");
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{text}{}", String::from_utf8_lossy(&output.stderr));
    assert!(text.ends_with("The books balance.\n"), "{text}");
    assert!(!text.contains("Nodes killed: 0"), "{text}");
    assert!(!text.contains("paid order: 0 slots"), "{text}");
    assert!(text.contains("ok     Each confirmed order is charged once"), "{text}");
    assert!(text.contains("ok     Each other order is not charged, or refunded"), "{text}");
    assert!(!text.contains(" 0 failed"), "{text}");

    assert_eq!(fs::read_dir(&folder).expect("the folder exists").count(), 0);
    for process in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let arguments = fs::read_to_string(process.path().join("cmdline")).unwrap_or_default();
        assert!(!arguments.contains(&*folder.path().to_string_lossy()), "running: {arguments}");
    }
}

#[test]
fn the_provider_charges_a_reference_once_and_never_after_a_reversal() {
    let mut records = Records::default();
    let charge = NewCharge { reference: "a".into(), amount: 900, card: "visa".into() };
    for key in ["1", "1", "2"] {
        assert_eq!(records.charge(key, &charge).map(|it| it.status), Some(Status::Paid));
    }
    assert!(records.charge("3", &NewCharge { amount: 1, ..charge.clone() }).is_none());
    records.charge("4", &NewCharge { reference: "b".into(), ..charge.clone() });
    records.reverse("a");
    records.reverse("c");
    records.charge("5", &NewCharge { reference: "c".into(), ..charge });
    let found = Vec::from_iter(records.charges().iter().map(|it| (it.status, it.keys.len())));
    assert_eq!(found, [(Status::Refunded, 2), (Status::Paid, 1), (Status::Blocked, 1)]);
}
