//! Replays of a log with changes of tables: by a push, and by the verb `replay`.

use std::fs;

use serde_json::json;

use super::{CODE, COUNTS, LANGUAGE, NOTES, PROTO, notes, sql, write};
use crate::turn;
use crate::typescript::check_error;

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_replay_takes_the_rows_of_earlier_code_from_the_log() {
    let (_turn, project) = (turn(), notes("replayed-changes"));
    let archive = format!("file://{}", project.path("archive").display());
    let server = project.serve(&[], &[("ONEBOX_ARCHIVE", &archive)]);
    server.connect().succeed(&write(1, 0, "first"));
    project.edit(PROTO, NOTES, r#"name: "notes" key: ["shelf", "id"]"#);
    project.edit(CODE, "get(id)", "get(id % 7, id)");
    project.run_at(&server, "push --unchecked").unwrap();
    for title in ["second", "third"] {
        server.connect().succeed(&write(1, 0, title));
    }
    let replay = || project.run(&format!("replay --from {archive}"));
    test_harness::await_condition("the archive has the requests", || {
        replay().is_ok_and(|it| it.contains("differences: 0; logged requests: 2;"))
    });
    assert!(replay().unwrap().contains("from before its change by a push (1)"));

    project.edit(CODE, "stars: 5", "stars: 4");
    check_error(replay(), "Write: other rows (2)");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_replay_reads_backfilled_tables_only_with_a_flag() {
    let (_turn, project) = (turn(), notes("replayed-backfill"));
    let server = project.serve(&["--data", "data"], &[]);
    let run = |words: &str| project.run_at(&server, &format!("{words} --unchecked"));
    let counts = || server.connect().succeed(&sql("SELECT writes FROM counts"))["rows"].clone();
    server.connect().succeed(&write(1, 0, "first"));
    project.edit(PROTO, "stars = 4;", LANGUAGE);
    run("push").unwrap();

    let lock = fs::read(project.path("schema.lock")).unwrap();
    project.edit(PROTO, "message Note {", COUNTS);
    check_error(run("push"), "no code uses it");
    assert_eq!(fs::read(project.path("schema.lock")).unwrap(), lock);
    let count = "rows.counts.put({ id, writes: rows.notes.get(id)!.language.length }); rows.tags";
    project.edit(CODE, "  rows.tags", count);
    project.edit(CODE, "stars: 5", "stars: 5, language: ''");
    let difference = "it reads table notes, and no event has the values";
    check_error(run("push --accept-loss"), difference);
    run("push --trust-replay").unwrap();
    assert_eq!(counts(), json!([[0]]));

    project.edit(CODE, "language: ''", "language: 'en'");
    project.edit(PROTO, "id: 3 name", "id: 4 name");
    run("push --trust-replay --accept-loss=counts").unwrap();
    assert_eq!(counts(), json!([[2]]));
    check_error(project.run_at(&server, "rollback"), "the former rows of table counts");

    project.edit(CODE, "rows.notes.get(id)!.language.length", "7");
    project.edit(PROTO, "id: 4 name", "id: 5 name");
    run("push --accept-loss=counts").unwrap();
    assert_eq!(counts(), json!([[7]]));

    project.edit(PROTO, NOTES, &format!("{NOTES} from_events: true"));
    run("push --accept-loss").unwrap();
    let export = project.run_at(&server, "export --dropped notes --out old.sqlite").unwrap();
    assert!(export.contains(" 1 row"), "{export}");
}
