//! Continues the copies of a cluster that the release wrote: backups, archives with a compacted
//! stream, a mirror and a second site.

use std::fs;

use rusqlite::Connection;
use rusqlite::types::ValueRef;
use serde_json::{Map, Value, json};

use crate::activation::Format;
use crate::answers::{Origin, compare, compare_answers, compare_digests};
use crate::library;
use crate::machine::{Machine, eventually};
use crate::release::E124071;
use crate::strict_reader::StrictReader;

/// Replaces the data directory of a fixture by a restored one.
fn restore(fixture: &str, source: &str) -> Machine {
    let machine = library::unpack(fixture);
    fs::remove_dir_all(machine.path("data")).expect("the fixture has a data directory");
    machine.run(&format!("restore --from {source} --data data"));
    machine
}

fn restore_and_continue(fixture: &str, source: &str, format: Format) {
    let mut machine = restore(fixture, source);
    let node = library::open_and_continue(&mut machine, Origin::Restored, format);
    library::finish(&machine, node, format);
}

#[test]
fn a_backup_is_restored_and_continues() {
    restore_and_continue("partitions", "backup", Format::Kept);
}

#[test]
fn an_encrypted_backup_is_restored_and_continues_after_the_activation() {
    restore_and_continue("encrypted", "backup", Format::Activated);
}

#[test]
fn an_archive_is_restored_and_continues_after_the_activation() {
    restore_and_continue("partitions", "ARCHIVE", Format::Activated);
}

#[test]
fn an_encrypted_archive_is_restored_and_continues() {
    restore_and_continue("encrypted", "ARCHIVE", Format::Kept);
}

#[test]
fn a_backup_from_before_an_erasure_does_not_bring_the_tenant_back() {
    let machine = restore("encrypted", "backup-before-erasure");
    let node = machine.serve("serve");
    node.client().of("acme").await_value("/v1/books", "/books/0/title", "Emma");
    library::assert_is_erased(&node.client());
}

#[test]
fn archived_entries_write_the_same_rows_and_give_the_same_results() {
    for fixture in ["partitions", "encrypted"] {
        let machine = library::unpack(fixture);
        compare_digests(&machine, "verification.txt", &machine.run("archive verify"));
        machine.run("replay");
    }
}

#[test]
fn three_partitions_continue_with_their_mirror_second_site_and_compacted_stream() {
    continue_partitions(Format::Kept);
}

#[test]
fn three_partitions_and_their_copies_continue_after_the_activation() {
    continue_partitions(Format::Activated);
}

fn continue_partitions(format: Format) {
    let mut machine = library::unpack("partitions");
    let recorded = machine.read_json("mirror-books.json");
    let node = library::open_and_continue(&mut machine, Origin::Same, format);
    let client = node.client();

    let mirror = machine.start("mirror --to mirror.sqlite --data mirror");
    let database = Connection::open(machine.path("mirror.sqlite")).expect("the file exists");
    await_rows(&database, "checkouts where tenant = 'moved' and book = 3", &json!([{}]));
    await_rows(&database, "books where tenant != 'later' order by tenant, id", &recorded);
    let log = mirror.log();
    assert!(!log.contains("fetching a snapshot"), "the mirror has not continued its copy:\n{log}");
    mirror.stop();

    library::compact_again(&machine, 3);

    let site = machine.serve("serve --data site --follow ARCHIVE");
    let stale = site.client().of("moved").with("Onebox-Read", "stale");
    stale.await_value("/v1/summary", "/counters/charges", "4");
    site.stop();

    // These commands write the remaining kinds of records.
    let at = client.address;
    machine.run(&format!("tenant move acme --to-partition 1 --at {at}"));
    machine.run(&format!("tenant quota --all --bytes 1000000 --at {at}"));
    machine.run(&format!("function rollback --at {at}"));
    machine.run("keys create new --tenant acme --role librarian --days 1");
    machine.run("tenant erase later --rows-only --yes");
    library::finish(&machine, node, format);

    machine.run("archive verify");
    if format == Format::Kept {
        StrictReader::of_previous_release().check_folder(&machine.path("mirror"));
        StrictReader::of_previous_release().check_folder(&machine.path("site"));
        StrictReader::of_previous_release().check_archive(&machine.path("archive"));
    } else {
        // A later build needs this file to refuse a directory before it writes anything.
        machine.run("restore --from ARCHIVE --data restored");
        assert!(machine.path("restored/partition-0/format").exists());
    }
}

#[test]
fn an_archive_without_its_oldest_entries_is_restored_and_compacted() {
    let mut machine = Machine::new(E124071, "library").with_fixture("cut");
    machine.set("ONEBOX_ARCHIVE", "ARCHIVE");
    compare_digests(&machine, "verification.txt", &machine.run("archive verify"));
    machine.run("restore --from ARCHIVE --data data");
    let node = machine.serve("serve");
    compare_answers(&machine, &node.client(), Origin::Restored);
    node.client().call("POST /v1/audits", "{}");
    machine.run("resume");
    machine.run("backup --to ARCHIVE");
    let status = machine.run("cluster status --at data");
    let timeline = &status.trim_start_matches("cluster ")[..8];
    machine.run(&format!("archive compact --timeline {timeline}"));
    machine.run(&format!("archive drop-originals --yes --timeline {timeline}"));
    node.stop();
    StrictReader::of_previous_release().check_archive(&machine.path("archive"));
}

/// Waits until `select * from SOURCE` returns rows with at least the expected columns.
fn await_rows(database: &Connection, source: &str, expected: &Value) {
    let to_json = |row: &rusqlite::Row<'_>| {
        let mut object = Map::new();
        for name in row.as_ref().column_names() {
            let value = match row.get_ref(name)? {
                ValueRef::Integer(number) => json!(number),
                ValueRef::Text(text) => json!(String::from_utf8_lossy(text)),
                ValueRef::Null | ValueRef::Real(_) | ValueRef::Blob(_) => Value::Null,
            };
            object.insert(name.to_owned(), value);
        }
        Ok(Value::Object(object))
    };
    let select = || -> rusqlite::Result<Value> {
        database.prepare(&format!("select * from {source}"))?.query_map([], to_json)?.collect()
    };
    eventually(|| {
        let rows = select().map_err(|error| error.to_string())?;
        compare(expected, &rows, Origin::Same).map_err(|at| format!("{source} differs at {at}"))
    });
}
