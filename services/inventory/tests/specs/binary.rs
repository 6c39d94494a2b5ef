//! Tests the subcommands of the binary.

use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use onebox::Service;
use serde_json::Value;

/// The spec that docs/build/specs.md shows.
pub(crate) const EXAMPLE_SPEC: &str = "added stock increases what is on hand";

pub(crate) fn inventory(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_inventory"))
        .args(arguments)
        .stdin(Stdio::null())
        .output()
        .expect("the binary should start")
}

pub(crate) fn stdout(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).unwrap()
}

fn stderr(output: &Output) -> String {
    String::from_utf8(output.stderr.clone()).unwrap()
}

/// Creates a directory for a test in cargo's temporary directory.
fn folder(name: &str) -> PathBuf {
    let folder =
        Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("specs-{name}-{}", std::process::id()));
    std::fs::create_dir_all(&folder).unwrap();
    folder
}

#[test]
fn the_last_line_of_spec_counts_the_passed_specs() {
    let output = inventory(&["spec"]);
    let count = inventory::Inventory.specs().len();
    assert!(output.status.success(), "{}", stdout(&output));
    assert_eq!(stdout(&output).lines().last(), Some(&*format!("{count} passed, 0 failed")));
    let output = inventory(&["spec", "update_stock", "CANCEL"]);
    assert!(
        stdout(&output).ends_with(" passed, 0 failed\n")
            && !stdout(&output).starts_with(&count.to_string())
    );
    let output = inventory(&["spec", "no spec has such a name"]);
    assert!(
        !output.status.success()
            && stderr(&output).contains("no spec matches no spec has such a name")
    );
}

#[test]
fn specs_are_a_workload_for_a_simulated_cluster() {
    let output = inventory(&[
        "simulate",
        "--specs",
        "--seed",
        "1",
        "--seeds",
        "2",
        "--duration",
        "10s",
        "--nodes",
        "3",
    ]);
    let stdout = stdout(&output);
    assert!(output.status.success(), "{stdout}");
    let fewest_writes = stdout
        .lines()
        .find(|line| line.starts_with("leaders per run: "))
        .and_then(|line| line.rsplit(" minimum ").next());
    assert!(
        fewest_writes.is_some_and(|writes| writes.parse::<u64>().unwrap() > 3),
        "each run acknowledges some writes: {stdout}"
    );
    let output = inventory(&["simulate", "--specs", "--registers"]);
    assert!(!output.status.success() && stderr(&output).contains("exclude each other"));
}

#[test]
fn printed_specs_can_be_run_from_a_file() {
    let folder = folder("text");
    let file = folder.join("specs.txt");
    let printed = stdout(&inventory(&["spec", "--text", "cancel"]));
    std::fs::write(&file, &printed).unwrap();
    let file_name = file.to_str().unwrap();
    assert!(inventory(&["spec", "--from", file_name]).status.success());
    assert_eq!(stdout(&inventory(&["spec", "--from", file_name, "--text"])), printed);

    std::fs::write(
        &file,
        "SPEC wrong\nWHEN\n  CancelRequest { reservation: 1 }\nTHEN\n  CancelResponse {}\n",
    )
    .unwrap();
    let output = inventory(&["spec", "--from", file_name]);
    assert_eq!(output.status.code(), Some(1));
    assert!(stdout(&output).contains(
        "request: expected a response, got refusal: NOT_FOUND UnknownReservation { reservation: 1 }"
    ));
    assert!(stdout(&output).ends_with("\n0 passed, 1 failed\n"));
    let json: Value =
        serde_json::from_str(&stdout(&inventory(&["spec", "--from", file_name, "--json"])))
            .unwrap();
    assert_eq!(
        (json["failed"].as_u64(), json["specs"][0]["differences"][0]["path"].as_str()),
        (Some(1), Some("request"))
    );

    std::fs::write(&file, "SPEC wrong\nWHEN\n  CancelRequest { reservation: x }\n").unwrap();
    let output = inventory(&["spec", "--from", file_name]);
    assert!(stderr(&output).contains("specs.txt: line 3, column "), "{}", stderr(&output));
    std::fs::remove_dir_all(folder).unwrap();
}

#[test]
fn explore_writes_a_database_and_overwrites_no_other_file() {
    let folder = folder("explore");
    let file = folder.join("state.sqlite");
    let file_name = file.to_str().unwrap();
    for _ in 0..2 {
        let output = inventory(&["explore", EXAMPLE_SPEC, "--out", file_name]);
        assert!(output.status.success(), "{}", stderr(&output));
        assert!(stdout(&output).contains("balances ("), "{}", stdout(&output));
    }
    let database = rusqlite::Connection::open(&file).unwrap();
    let number = |query: &str| database.query_row(query, [], |row| row.get::<_, i64>(0)).unwrap();
    assert_eq!(number("SELECT count(*) FROM sqlite_master WHERE type = 'table'"), 8);
    assert_eq!(
        number(
            "SELECT count(*) FROM sqlite_master WHERE name IN ('products_by_sku', 'locations_by_parent_name')"
        ),
        2
    );
    assert_eq!(number("SELECT on_hand FROM balances WHERE location = 2 AND product = 4"), 12);
    assert_eq!(number("SELECT count(*) FROM locations"), 3);

    let other = folder.join("mine.txt");
    std::fs::write(&other, "mine").unwrap();
    let output = inventory(&["explore", EXAMPLE_SPEC, "--out", other.to_str().unwrap()]);
    assert!(
        !output.status.success()
            && stderr(&output).contains("is not a database of explore or export"),
        "{}",
        stderr(&output)
    );
    assert_eq!(std::fs::read_to_string(&other).unwrap(), "mine");
    let output = inventory(&["explore", "stock"]);
    assert!(
        !output.status.success() && stderr(&output).contains("give more of it:"),
        "{}",
        stderr(&output)
    );
    std::fs::remove_dir_all(folder).unwrap();
}

#[test]
fn schema_prints_methods_events_refusals_and_tables() {
    let stdout = stdout(&inventory(&["schema"]));
    for line in [
        "    POST /v1/locations/{location}:move",
        "  GetStock (read only)",
        "    4 StockUpdated { uint64 location = 1; uint64 product = 2; sint64 change = 3; sint64 on_hand = 4 }",
        "  NOT_FOUND UnknownSku { string sku = 1 }",
        "      index by_parent_name on parent, name, unique",
        "    request   ReserveRequest { string code = 1; uint64 location = 2; repeated ReserveLine lines = 3; map<string, string> tags = 4 }",
        "    1 LocationAdded { uint64 location = 1 [new_id]; string name = 2; uint64 parent = 3 }",
    ] {
        assert!(stdout.lines().any(|printed| printed == line), "{line}\nis not in\n{stdout}");
    }
}

#[test]
fn bench_prints_rates_and_latencies() {
    let output = inventory(&["spec", "--bench", "--seconds", "1", "cancel", "abandoned"]);
    let stdout = stdout(&output);
    assert!(output.status.success(), "{}", stderr(&output));
    assert!(!stderr(&output).contains("panicked"), "{}", stderr(&output));
    for expected in
        [" specs/s\n", " events applied/s\n", "SQLite in memory", "microseconds per spec"]
    {
        assert!(stdout.contains(expected), "{stdout}");
    }
}
