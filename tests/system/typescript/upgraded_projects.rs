//! Projects and bundles that began in edition 2026. `tests/released` opens their stored data.

use std::fs;

use super::globals::{PROTO, evaluate, project};
use super::shop::SOURCE;
use super::{bundle, check_error, run};
use crate::turn;

const COPIES: &str = r#"message Copy {
  option (onebox.table) = { id: 2 name: "copies" key: ["id"] from_events: true };
  uint32 id = 1;
  string text = 2;
}
message Note {"#;

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_replay_stops_where_an_older_version_of_apply_had_another_result() {
    let _turn = turn();
    let project = project("older-apply");
    let server = project.serve(&[], &[]);
    evaluate(&server, "store({})");

    let upgraded = "edition 2027 since_version 2\nruntime 2 since_version 2";
    project.edit("schema.lock", "edition 2027 since_version 1", upgraded);
    project.edit("starter.proto", "edition: 2027", "edition: 2027 newest_version: 2");
    check_error(project.run_at(&server, "push --unchecked"), "would get edition 2026");
    project.run_at(&server, "push --unchecked --accept-loss").unwrap();

    project.edit("starter.proto", "message Note {", COPIES);
    let put = "rows.copies.put({ id: 1, text: new Date(0).toString() }); rows.notes.put(";
    project.edit(SOURCE, "rows.notes.put(", put);
    check_error(project.run_at(&server, "push --unchecked"), "ran in JavaScript runtime 1");
    let push = || project.run_at(&server, "push --unchecked --trust-replay");
    check_error(push(), "toString() of Date had another result");

    let by_version = "[rows.version() < 2 ? 'toUTCString' : 'toString']()";
    project.edit(SOURCE, ".toString()", by_version);
    push().unwrap();
    let copies =
        run(project.command(&[]).args(["sql", "select text from copies", "--at", &server.url()]));
    assert!(copies.as_ref().unwrap().contains("Thu, 01 Jan 1970"), "{copies:?}");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_bundle_of_edition_2026_is_neither_tested_nor_pushed() {
    let project = project("older-bundle");
    let server = project.serve(&[], &[]);
    let old = bundle(&PROTO.replace("edition: 2027", ""), "throw new Error('the script runs');");
    fs::write(project.path("old.onebox"), old).unwrap();
    for words in [&["check"][..], &["spec"], &["push", "--unchecked", "--at", &server.url()]] {
        let mut command = project.command(&[("ONEBOX_SERVICE", "old.onebox")]);
        check_error(run(command.args(words)), "run `onebox upgrade` of release 0.4.0");
    }
}
