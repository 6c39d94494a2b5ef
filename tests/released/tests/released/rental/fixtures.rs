//! Continues the data directories, the backups and the archive of the release.

use std::fs;

use serde_json::json;

use super::{TENANTS, await_fill, continue_late, continue_restored, logins, open_and_continue};
use super::{serve_cluster, unpack, use_provider};
use crate::activation::{Format, select_format};
use crate::answers::{Origin, compare_answers, compare_digests, compare_logs};
use crate::http::Client;
use crate::machine::{Machine, Process};
use crate::payments::restore;
use crate::real_release;
use crate::release::F01E182C;
use crate::strict_reader::{StrictReader, object_names};

#[test]
fn a_node_continues() {
    let mut machine = unpack("node");
    open_and_continue(&mut machine, Format::Kept, check_node);
    StrictReader::of(F01E182C).check_archive(&machine.path("archive"));
}

#[test]
fn a_node_continues_after_the_activation() {
    open_and_continue(&mut unpack("node"), Format::Activated, check_node);
}

fn check_node(machine: &Machine, client: &Client) {
    logins::check_passwords(machine, client);
    // The function adds the fee of the tool, and the code in Rust would add 1.
    assert_eq!(client.of("acme").call("POST /v1/visits", r#"{"tool": 5}"#)["visits"], "6");
}

#[test]
fn the_archived_entries_and_the_saved_journals_fit_this_build() {
    let mut machine = unpack("node");
    compare_digests(&machine, "verification.txt", &machine.run("archive verify"));
    machine.run("replay");
    machine.set("PROGRAM", "check-rental-journals");
    machine.run("");
}

#[test]
fn the_archive_is_restored_with_the_spare_keyring_and_continues() {
    let machine = unpack("node");
    fs::remove_dir_all(machine.path("keys")).expect("the fixture has a keyring");
    machine.run("keyring load --from spare-keys");
    continue_copy(machine, "ARCHIVE");
}

#[test]
fn an_encrypted_backup_is_restored_and_continues() {
    continue_copy(unpack("pushed"), "backup");
}

fn continue_copy(mut machine: Machine, source: &str) {
    restore(&machine, source);
    let node = machine.serve("serve");
    compare_answers(&machine, &node.client(), Origin::Restored);
    node.stop();
    continue_restored(&mut machine);
}

#[test]
fn a_marked_copy_uploads_nothing_until_it_continues() {
    continue_marked_copy(Format::Kept);
}

#[test]
fn a_marked_copy_uploads_nothing_until_it_continues_after_the_activation() {
    continue_marked_copy(Format::Activated);
}

fn continue_marked_copy(format: Format) {
    let mut machine = unpack("copy");
    machine.set("ONEBOX_ARCHIVE_INTERVAL_MS", "100");
    let count_objects = |machine: &Machine| object_names(&machine.path("archive")).len();
    let original = count_objects(&machine);
    open_and_continue(&mut machine, format, |machine, _| {
        assert_eq!(count_objects(machine), original, "the copy has written to the archive");
    });
    assert!(count_objects(&machine) > original, "`resume` ends the mark");
}

#[test]
fn a_cluster_continues() {
    continue_cluster(Format::Kept);
}

#[test]
fn a_cluster_continues_after_the_activation() {
    continue_cluster(Format::Activated);
}

fn continue_cluster(format: Format) {
    let mut machine = unpack("cluster");
    let provider = use_provider(&mut machine);
    let nodes = serve_cluster(&mut machine);
    select_format(&machine, "node-0", format);
    compare_answers(&machine, &nodes[1].client(), Origin::Same);
    compare_logs(&machine, "node-2");
    logins::check_passwords(&machine, &nodes[2].client());
    continue_late(&machine, &nodes[0].client(), &provider);
    if format == Format::Kept {
        StrictReader::of(F01E182C).check_node(&machine, "", "node-0");
    }
    nodes.into_iter().for_each(Process::stop);
    if format == Format::Kept && real_release::select(&mut machine) {
        let nodes = serve_cluster(&mut machine);
        nodes[1].client().of("moved").await_value("/v1/counters/expired", "/value", 3);
    }
}

#[test]
fn a_dropped_table_is_exported() {
    open_and_continue(&mut unpack("pushed"), Format::Kept, check_pushed);
}

#[test]
fn a_dropped_table_is_exported_after_the_activation() {
    open_and_continue(&mut unpack("pushed"), Format::Activated, check_pushed);
}

fn check_pushed(machine: &Machine, client: &Client) {
    logins::check_passwords(machine, client);
    machine.run("export --dropped notes --tenant moved --out notes.sqlite --at data");
    let database = rusqlite::Connection::open(machine.path("notes.sqlite")).expect("it exists");
    let select = "select group_concat(text) from (select text from notes order by text)";
    let texts = database.query_row(select, [], |row| row.get::<_, String>(0));
    assert_eq!(texts.expect("the export has the table"), "oil,sharpen");
}

#[test]
fn a_fill_ends() {
    open_and_continue(&mut unpack("filling"), Format::Kept, check_filled);
}

#[test]
fn a_fill_ends_after_the_activation() {
    open_and_continue(&mut unpack("filling"), Format::Activated, check_filled);
}

/// Checks the backfilled field, the added index, the converted rows and the replayed table.
fn check_filled(_: &Machine, client: &Client) {
    await_fill(client);
    for client in TENANTS.map(|tenant| client.of(tenant)) {
        let rows = |query: &str| format!("/onebox/v1/admin/rows?table={query}");
        let by_fee = rows("tools&index=by_cents&where.cents=4");
        client.await_value(&by_fee, "/rows/0/row/name", "file");
        client.await_value(&by_fee, "/rows/0/row/language", "en");
        client.await_value(&rows("tags"), "/rows/2/row", json!({ "tag": "wood", "tool": "7" }));
        client.await_value(&rows("shelves"), "/rows/0/row", json!({ "name": "a", "tools": 3 }));
    }
    assert_eq!(client.call("GET /v1/counters/many", "")["value"], 6000, "the replay adds no count");
}
