//! The compaction rules of a pushed service.

use std::fs;

use onebox::generic_server::check_project;
use onebox_typescript::Version;
use serde_json::json;

use super::migrations::empty_project;
use super::{Project, bundle, check_error, run};
use crate::setup::client::Request;
use crate::turn;

const PROTO: &str = r#"syntax = "proto3"; package a.v1;
    import "google/api/annotations.proto"; import "onebox/options.proto";
    service A {
      option (onebox.service) = { edition: 2027 };
      rpc Add(Number) returns (Count) { option (google.api.http) = { post: "/add" body: "*" }; }
    }
    message Number { uint32 n = 1; }
    message Count { uint32 count = 1; }
    message Added { option (onebox.event) = { id: 1 compact: true }; uint32 n = 1; uint32 times = 2; }
    message Total { option (onebox.table) = { id: 1 name: "totals" key: ["n"] }; uint32 n = 1; uint32 count = 2; }"#;
const SCRIPT: &str = r#"
    onebox.feature("a.v1.Number", (tx, { n }) => {
      tx.record("a.v1.Added", { n, times: 1 });
      return { count: tx.totals.get(n).count };
    });
    onebox.apply("a.v1.Added", (db, { n, times }) =>
      db.totals.put({ n, count: (db.totals.get(n)?.count ?? 0) + times }));
    onebox.specs("a.v1.Number", (spec) => [
      spec("a number is counted").given("a.v1.Added", { n: 1, times: 4 }).when({ n: 1 })
        .returns({ count: 5 }).records("a.v1.Added", { n: 1, times: 1 }),
    ]);"#;
const RULE: &str = r#"
    onebox.compact("a.v1.Added", (stream, { n, times }) => {
      const group = stream.group(0, n);
      group.keepOnly("a.v1.Added", { n, times: times + (group.last("a.v1.Added")?.times ?? 0) });
    });"#;

/// Returns the bundle after one edit of its schema or its script.
fn edited(old: &str, new: &str) -> Vec<u8> {
    let script = [SCRIPT, RULE].concat();
    assert!(PROTO.contains(old) || script.contains(old), "the source lacks {old}");
    bundle(&PROTO.replace(old, new), &script.replace(old, new))
}

fn run_with(project: &Project, code: &[u8], words: &str) -> Result<String, String> {
    fs::write(project.path("next.onebox"), code).unwrap();
    run(project.command(&[("ONEBOX_SERVICE", "next.onebox")]).args(words.split(' ')))
}

#[test]
fn a_compaction_runs_the_pushed_rules() {
    let (_turn, project) = (turn(), &empty_project("compaction-rules"));
    fs::write(project.path("first.onebox"), edited(RULE, "")).unwrap();
    let archive = project.0.url("archive");
    let settings = [("ONEBOX_SERVICE", "first.onebox"), ("ONEBOX_ARCHIVE", &archive)];
    let server = project.serve(&["--data", "data"], &settings);
    let mut connection = server.connect();
    for number in 0..300 {
        connection.succeed(&Request::post("/add", &json!({ "n": number % 100 })));
    }
    let push = |code: &[u8]| {
        run_with(project, code, &format!("push --unchecked --at {}", server.url())).unwrap();
    };
    // The script of the command cannot apply any event.
    let compact = || {
        project.run_at(&server, &format!("backup --to {archive}"))?;
        let broken = edited("db.totals.put", "broken");
        run_with(project, &broken, &format!("archive compact --from {archive}"))
    };
    let kept = compact().unwrap();
    assert!(kept.contains("300 of 300 events"), "{kept}");
    push(&edited("times: times +", "times: 2 +"));
    check_error(compact(), "the first differing row is in table totals");
    push(&edited(RULE, RULE));
    let summed = compact().unwrap();
    assert!(summed.contains("100 of 300 events"), "{summed}");
}

#[test]
fn the_specs_find_wrong_rules() {
    let check = |code: Vec<u8>| {
        let version = Version::load(&code)?;
        check_project(&(version as _), None).map(|count| count.to_string())
    };
    for rule in [RULE, ""] {
        assert_eq!(check(edited(RULE, rule)).unwrap(), "1");
    }
    for (old, new, expected) in [
        ("times: times +", "times: 2 +", "the first differing row"),
        ("group(0, n)", "group(256, n)", "from 0 to 255"),
        ("group(0, n)", "group(0, 'x'.repeat(5000))", "exceeds 4096 bytes"),
        ("group(0, n)", "group(0, undefined)", "the key of a group"),
    ] {
        check_error(check(edited(old, new)), expected);
    }
    let (project, unmarked) = (empty_project("unmarked-rule"), edited("compact: true", ""));
    check_error(run_with(&project, &unmarked, "check"), "needs `compact: true`");
}
