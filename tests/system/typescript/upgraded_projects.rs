//! Projects and bundles that began in edition 2026. `tests/released` opens their stored data.

use std::fs;

use super::globals::{PROTO, evaluate, project};
use super::shop::SOURCE;
use super::{bundle, check_error, run};
use crate::turn;

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn an_older_version_of_apply_stops_where_it_had_another_result() {
    let _turn = turn();
    let project = project("older-apply");
    project.edit(SOURCE, "JSON.stringify(json ?? small)", "new Date(0).toUTCString()");
    let server = project.serve(&[], &[]);
    evaluate(&server, "store({})");
    let archive = project.0.url("archive");
    project.run_at(&server, &format!("backup --to {archive}")).unwrap();
    let replay = || project.run(&format!("replay --from {archive}"));

    let upgraded = "edition 2027 since_version 2\nruntime 2 since_version 2";
    project.edit("schema.lock", "edition 2027 since_version 1", upgraded);
    project.edit("starter.proto", "edition: 2027", "edition: 2027 newest_version: 2");
    check_error(project.run_at(&server, "push --unchecked"), "would get edition 2026");
    project.run_at(&server, "push --unchecked --accept-loss").unwrap();

    project.edit(SOURCE, ".toUTCString()", ".toString()");
    check_error(replay(), "apply fails on the recorded events");

    project.edit(SOURCE, ".toString()", "[rows.version() < 2 ? 'toUTCString' : 'toString']()");
    replay().unwrap();
    project.run_at(&server, "push").unwrap();
    assert!(evaluate(&server, "store({})").starts_with("Thu Jan 01 1970"));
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
