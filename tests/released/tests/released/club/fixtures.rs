//! Continues the data directories, backups and archives of the service in Rust.

use super::{ANN, TENANTS, assert_addresses, fire_timers, open_and_continue, unpack};
use crate::activation::{Format, select_format};
use crate::answers::{Origin, compare, compare_answers, compare_outputs};
use crate::http::Client;
use crate::machine::{Machine, eventually};
use crate::payments::{restore, run_at};
use crate::provider::Provider;
use crate::release::{Release, tests_of};
use crate::strict_reader::StrictReader;

tests_of! { r226e0d70 R226E0D70:
    sealed_values_continue_and_are_compacted,
    sealed_values_are_restored_and_continue_after_the_activation,
    an_encrypted_backup_is_restored_and_continues,
    a_keyring_keeps_persons_erased_in_an_older_backup,
    a_staging_copy_continues,
}

fn sealed_values_continue_and_are_compacted(release: Release) {
    let mut machine = unpack(release, "sealed");
    super::verify_archive(&machine);
    open_and_continue(&mut machine, Origin::Same, Format::Kept, |machine, client| {
        repeat_repair_and_import(machine, client);
        machine.run("backup --to ARCHIVE");
        machine.run("archive compact");
    });
    StrictReader::of_previous_release().check_archive(&machine.path("archive"));
}

fn sealed_values_are_restored_and_continue_after_the_activation(release: Release) {
    let mut machine = unpack(release, "sealed");
    restore(&machine, "ARCHIVE");
    open_and_continue(&mut machine, Origin::Restored, Format::Activated, repeat_repair_and_import);
}

fn an_encrypted_backup_is_restored_and_continues(release: Release) {
    let mut machine = unpack(release, "encrypted");
    restore(&machine, "backup");
    open_and_continue(&mut machine, Origin::Restored, Format::Kept, repeat_repair_and_import);
}

fn repeat_repair_and_import(machine: &Machine, client: &Client) {
    let tenant = "moved";
    let run = |line| run_at(machine, client, &format!("{line} --tenant {tenant}"));
    let repairs = || client.of(tenant).call("GET /onebox/v1/admin/repairs", "");
    let before = repairs();
    // The command would fail if the sealed events had another fingerprint.
    run("repair dora.json --reason mistyped --yes");
    assert_eq!(repairs(), before, "a repair takes effect once");
    run("repair dora.json --reason mistyped --yes --name again");
    assert_eq!(repairs()["repairs"][1], before["repairs"][0], "the list continues");
    let summary = run("import Visit visits.csv");
    assert!(summary.contains("3 imported earlier"), "{summary}");
}

fn a_keyring_keeps_persons_erased_in_an_older_backup(release: Release) {
    for fixture in ["sealed", "encrypted"] {
        let machine = unpack(release, fixture);
        let keyring = machine.read_json("keyring.json");
        let found = serde_json::from_str(&machine.run("keyring show --json")).expect("it is JSON");
        assert_eq!(compare(&keyring, &found, Origin::Same), Ok(()));
        let key = keyring["publicKey"].as_str().expect("the key is text");
        machine.run(&format!("keyring verify receipt.txt --public-key {key}"));

        restore(&machine, "before-erasures");
        let node = machine.serve("serve");
        for tenant in TENANTS {
            assert_addresses(&node.client().of(tenant), [ANN, "", "", "dora@club.example"]);
        }
    }
}

fn a_staging_copy_continues(release: Release) {
    let mut machine = unpack(release, "staging");
    // The copy must ignore these settings of production.
    let provider = Provider::start();
    machine.set("ONEBOX_ENDPOINTS", &format!("provider=http://{}", provider.address));
    machine.set("ONEBOX_ARCHIVE", "ARCHIVE");
    let node = machine.serve("serve");
    select_format(&machine, "data", Format::Kept);
    compare_answers(&machine, &node.client(), Origin::Same);
    compare_outputs(&machine, &node.client());
    machine.run("resume");

    let acme = node.client().of("acme");
    let member = acme.call("POST /v1/members", &format!(r#"{{"email": "{ANN}"}}"#));
    assert_eq!(member["email"], ANN, "the address is free, and a new value is readable");
    acme.call("POST /v1/welcomes", &format!(r#"{{"id": {}}}"#, member["id"]));
    eventually(|| match acme.try_get("/onebox/v1/admin/outside-calls")? {
        list if list["calls"][0]["error"].as_str().is_some_and(|it| !it.is_empty()) => Ok(()),
        list => Err(format!("no attempt has failed: {list}")),
    });
    node.stop();
    fire_timers(&mut machine, Format::Kept, "");
    assert!(provider.requests().is_empty(), "the copy has called production");
    assert!(!machine.path("archive").exists(), "the copy has written to the archive");
}
