//! Rollbacks of pushes that have changed tables, and trials on a share of the tenants.

use std::fs;

use serde_json::json;
use test_harness::transcript;

use super::{CODE, COUNTS, LANGUAGE, NOTES, PROTO, notes, sql, write};
use crate::setup::client::Request;
use crate::turn;
use crate::typescript::check_error;

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_rollback_keeps_the_later_writes_and_leaves_no_value_behind() {
    let (_turn, project) = (turn(), notes("undone-changes"));
    let server = project.serve(&["--data", "data"], &[("ONEBOX_PARTITIONS", "2")]);
    let send = |request: Request| server.connect().succeed(&request);
    let run = |words: &str| project.run_at(&server, words);
    let deployed = [PROTO, CODE, "schema.lock"].map(|it| (it, fs::read(project.path(it)).unwrap()));
    let check_out =
        || deployed.iter().for_each(|(file, it)| fs::write(project.path(file), it).unwrap());
    send(write(0, 2, "first"));

    // A field of the event and of the row needs no fill on the way there.
    project.edit(PROTO, "title = 2;", "title = 2; string language = 3;");
    project.edit(PROTO, "stars = 4;", "stars = 4; string language = 5;");
    project.edit(CODE, "{ id: next,", "{ id: next, language: 'de',");
    project.edit(CODE, "stars: 5", "stars: 5, language: 'de'");
    run("push --unchecked").unwrap();
    send(write(3, 0, "second"));
    check_error(run("rollback"), "would delete the values of notes.language");
    run("rollback --accept-loss").unwrap();
    check_out();
    project.edit(PROTO, "title = 2;", "title = 2; string country = 3;");
    check_error(run("push --unchecked"), "can have `string language` as field 3");
    check_out();
    project.edit(PROTO, "stars = 4;", "stars = 4; string country = 5;");
    run("push --unchecked").unwrap();
    assert_eq!(send(sql("SELECT count(*) FROM notes WHERE country = ''"))["rows"], json!([[4]]));
    run("rollback").unwrap();

    check_out();
    project.edit(PROTO, "stars = 4;", LANGUAGE);
    project.edit(PROTO, NOTES, r#"name: "notes" key: ["title"]"#);
    project.edit(PROTO, "message Note {", COUNTS);
    project.edit(CODE, "tx.notes.get(id)", "tx.notes.get(title)");
    project.edit(
        CODE,
        "stars: 5 });",
        "stars: 5, language: 'de' }); rows.counts.put({ id, writes: 1 });",
    );
    let plan = run("push --unchecked --dry-run").unwrap();
    assert!(plan.contains("can be undone until a duplicate of (id) in notes"), "{plan}");
    run("push --unchecked").unwrap();
    send(write(4, 0, "third"));
    run("rollback --accept-loss").unwrap();
    assert_eq!(send(write(4, 0, "fourth"))["previousTitle"], "third");
    let titles = json!([["first0"], ["first1"], ["first2"], ["second"], ["fourth"]]);
    assert_eq!(send(sql("SELECT title FROM notes ORDER BY id"))["rows"], titles);

    run("push --unchecked").unwrap();
    assert_eq!(send(sql("SELECT count(*) FROM notes WHERE language = 'en'"))["rows"], json!([[5]]));
    send(write(4, 0, "again"));
    let refusal = run("rollback --accept-loss").unwrap_err();
    assert!(refusal.contains("gets the key (4)") && refusal.contains("is cancelled"), "{refusal}");
    assert_eq!(send(sql("SELECT count(*) FROM notes"))["rows"], json!([[6]]));

    // The rows of the wider type get another id, and return to their own.
    project.edit(PROTO, "uint32 stars", "uint64 stars");
    project.edit(CODE, "stars: 5", "stars: 5_000_000_000n");
    run("push --unchecked").unwrap();
    project.edit(PROTO, r#"key: ["title"]"#, r#"key: ["title", "id"]"#);
    project.edit(CODE, "get(title)", "get(title, id)");
    run("push --unchecked").unwrap();
    send(write(9, 0, "wide"));
    run("rollback").unwrap();
    check_error(run("rollback"), "stored data depends on it");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn an_event_with_a_replaced_field_ends_the_way_back() {
    let (_turn, project) = (turn(), notes("replaced-event-field"));
    let server = project.serve(&[], &[]);
    project.edit(PROTO, "string title = 2;", "reserved 2; string heading = 3;");
    project.edit(CODE, "next, title:", "next, heading:");
    project.edit(CODE, "(rows, { id, title })", "(rows, { id, heading: title })");
    project.run_at(&server, "push --unchecked --accept-loss").unwrap();
    server.connect().succeed(&write(1, 0, "first"));
    check_error(project.run_at(&server, "rollback"), "stored data depends on it");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_push_names_the_write_that_ends_its_rollback_although_it_changes_no_row() {
    let (_turn, project) = (turn(), notes("ended-rollback"));
    project.edit(
        PROTO,
        "stars = 4;",
        "stars = 4; enum Kind { KIND_UNSPECIFIED = 0; } Kind kind = 5;",
    );
    project.edit(CODE, "stars: 5", "stars: 5, kind: 'KIND_UNSPECIFIED'");
    let server = project.serve(&[], &[]);
    project.edit(PROTO, "KIND_UNSPECIFIED = 0;", "KIND_UNSPECIFIED = 0; KIND_DRAFT = 1;");
    for words in [&["push", "--unchecked", "--dry-run"][..], &["push", "--unchecked"]] {
        let (_, printed) =
            transcript(project.command(&[]).args(words).args(["--at", &server.url()]));
        assert!(printed.contains("can be undone until a write to notes"), "{printed}");
    }
    server.connect().succeed(&write(1, 0, "first"));
    check_error(project.run_at(&server, "rollback"), "stored data depends on it");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn an_undone_schema_does_not_return_after_a_restart() {
    let (_turn, project) = (turn(), notes("undone-schema"));
    let server = project.serve(&["--data", "data"], &[]);
    project.edit(PROTO, "title = 2;", "title = 2; uint32 price = 3;");
    project.run_at(&server, "push --unchecked").unwrap();
    project.run_at(&server, "rollback").unwrap();
    server.connect().succeed(&write(1, 0, "first"));
    server.kill();
    let server = project.serve(&["--data", "data"], &[]);
    let events = server.connect().succeed(&Request::get("/onebox/v1/events"));
    assert_eq!(events["events"][0]["data"], json!({ "id": 1, "title": "first" }));
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_larger_share_keeps_the_tenants_of_a_smaller_one() {
    let (_turn, project) = (turn(), notes("shared-trial"));
    let server = project.serve(&[], &[("ONEBOX_PARTITIONS", "2")]);
    let send = |request: Request| server.connect().succeed(&request);
    let names = Vec::from_iter((0..60).map(|it| format!("t{it}")));
    for name in &names {
        send(Request::post("/onebox/v1/tenants", &json!({ "name": name })));
    }
    project.edit(CODE, "previous?.title ?? ''", "'tried'");
    let tried = |words: &str| {
        project.run_at(&server, words).unwrap();
        let is_tried = |it: &&String| {
            send(write(0, 0, "a").with("Onebox-Tenant", *it))["previousTitle"] == "tried"
        };
        Vec::from_iter(names.iter().filter(is_tried))
    };
    let (few, many) =
        (tried("push --unchecked --tenants 10%"), tried("push --unchecked --tenants 70%"));
    assert!((1..15).contains(&few.len()) && (30..55).contains(&many.len()), "{few:?} {many:?}");
    assert!(few.iter().all(|it| many.contains(it)));
    assert_eq!(tried("rollback").len(), 0);
    check_error(project.run_at(&server, "push --tenants 100%"), "from 1% to 99%");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_replay_names_the_rows_that_it_replaces_and_keeps_them_for_an_export() {
    let (_turn, project) = (turn(), notes("undone-replay"));
    let server = project.serve(&[], &[]);
    let send = |request: Request| server.connect().succeed(&request);
    send(write(0, 2, "first"));
    project.edit(PROTO, NOTES, &format!("{NOTES} from_events: true"));
    project.edit(CODE, "rows.notes.put", "if (id !== 1) rows.notes.put");
    check_error(project.run_at(&server, "push --unchecked"), "the push cannot be undone");
    project.run_at(&server, "push --unchecked --accept-loss=notes").unwrap();
    send(write(3, 0, "second"));
    assert_eq!(send(sql("SELECT id FROM notes"))["rows"], json!([[0], [2], [3]]));
    check_error(project.run_at(&server, "rollback"), "the former rows of table notes");
    let printed = project.run_at(&server, "export --dropped notes --out notes.sqlite").unwrap();
    assert!(printed.contains(" 3 rows"), "{printed}");
}
