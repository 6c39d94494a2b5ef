//! Tries each kind of change on a cluster with data, and writes the manual's table of the outcomes.

use std::fmt::Write;
use std::fs;
use std::path::Path;

use expect_test::expect_file;

use super::meanings::{PROTO, SCHEMA, shop};
use super::turn;

const HEAD: &str = "# Outcomes of schema changes

A test tries each change on a service without a [release](schema.md#compatible-changes), which would
refuse more. The service has a row, an event, a timer, a waiting run and a stored response. A name in
the column of TypeScript is a [loss that needs consent](../operate/pushes.md#losses). The
[deployment](../build/rust-tables.md) of a Rust build has no check of single values, and lists each
possible loss. A node also checks [the keys of timers](../build/timers.md#change-a-timer) at its start.

| change | TypeScript | the build in Rust |
|---|---|---|
";

const KEY: &str = r#""items" key: ["sku"]"#;

/// The description, the old text and the new text.
const CHANGES: [(&str, &str, &str); 29] = [
    ("row: a new field", "size = 5;", "size = 5; Size box = 6;"),
    (
        "row: a new field with `backfill`",
        "size = 5;",
        r#"size = 5; uint32 tax = 6 [(onebox.field).backfill = "19"];"#,
    ),
    ("row: another name", "uint32 stock", "uint32 pieces"),
    ("row: a wider integer", "uint32 stock", "uint64 stock"),
    ("row: another type", "uint32 stock", "string stock"),
    ("row: another number", "uint32 stock = 2", "uint32 stock = 9"),
    ("row: a removed field", "uint32 stock = 2;", "reserved 2;"),
    ("row: a removed nested field", "uint32 width = 1;", "reserved 1;"),
    ("row: gains `optional`", "uint32 stock", "optional uint32 stock"),
    ("row: loses `optional`, and a value is absent", "optional uint32 shelf", "uint32 shelf"),
    (
        "row: a nested field gains `optional`, and no value is 0",
        "uint32 width",
        "optional uint32 width",
    ),
    (
        "row: a nested field gains `optional`, and a value is 0",
        "uint32 depth",
        "optional uint32 depth",
    ),
    ("row: a new enum value", "HIDDEN = 2;", "HIDDEN = 2; GONE = 3;"),
    ("row: a removed enum value that no row has", "HIDDEN = 2;", "reserved 2;"),
    ("row: a removed enum value that a row has", "LISTED = 1;", "reserved 1;"),
    (
        "table: a replay, and a new field with `backfill`",
        "key: [\"sku\"] };\n  string sku = 1;\n  uint32 stock",
        "key: [\"sku\"] from_events: true }; uint32 tax = 6 [(onebox.field).backfill = \"19\"]; string sku = 1; uint32 stock",
    ),
    ("table: a new index", KEY, r#""items" key: ["sku"] index: { fields: ["stock"] }"#),
    ("table: another key", KEY, r#""items" key: ["stock", "sku"]"#),
    ("table: dropped", r#"option (onebox.table) = { id: 2 name: "leads" key: ["name"] };"#, ""),
    ("event: a new field", "sold = 2;", "sold = 2; string note = 3;"),
    ("event: a removed field", "uint32 sold = 2;", "reserved 2;"),
    ("event: gains `optional`", "uint32 sold", "optional uint32 sold"),
    ("timer: a new field", "fee = 3;", "fee = 3; string note = 4;"),
    ("timer: a removed field that no timer has", "uint32 fee = 3;", "reserved 3;"),
    ("timer: a removed field that a timer has", "uint32 days = 2;", "reserved 2;"),
    ("timer: another key", r#"timer: { key: ["sku"] }"#, r#"timer: { key: ["sku", "days"] }"#),
    (
        "run: a field of its request is replaced",
        "uint32 amount = 1;",
        "reserved 1; uint64 cents = 3;",
    ),
    ("request: gains `optional`", "uint32 pieces", "optional uint32 pieces"),
    ("response: a removed field", "uint32 total = 1;", "reserved 1;"),
];

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_reference_has_the_outcome_of_each_kind_of_change() {
    let (_turn, (project, server)) = (turn(), shop("outcomes"));
    let in_rust = |lock: Option<&str>| {
        onebox_schema::compile(&project.path(PROTO), &[], lock).map(|it| it.lock)
    };
    let (lock, mut page) = (in_rust(None).unwrap(), HEAD.to_owned());
    let deployed = fs::read_to_string(project.path("schema.lock")).unwrap();
    for (change, old, new) in CHANGES {
        project.write(PROTO, SCHEMA);
        project.write("schema.lock", &deployed);
        project.edit(PROTO, old, new);
        let pushed = match project.run_at(&server, "push --unchecked --dry-run") {
            Ok(_) => "accepted".to_owned(),
            Err(ref text) if let Some((_, names)) = text.split_once("--accept-loss=") => {
                format!("`{}`", names.lines().next().unwrap())
            }
            Err(text) if text.contains("would have no effect") => "refused".to_owned(),
            Err(text) if text.contains("does not fit") => "refused, with the row".to_owned(),
            Err(text) if text.contains(PROTO) => "refused by the build".to_owned(),
            Err(text) => panic!("{change}: {text}"),
        };
        let built = match in_rust(Some(&lock)) {
            Ok(lock) if lock.contains("\nlayout ") => "a deployment",
            Ok(_) => "accepted",
            Err(_) => "refused by the build",
        };
        writeln!(page, "| {change} | {pushed} | {built} |").unwrap();
    }
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/changes.md");
    expect_file![path].assert_eq(&page);
}
