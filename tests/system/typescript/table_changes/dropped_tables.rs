//! The export of a dropped table, and its wipe.

use std::fs;

use test_harness::await_condition;

use super::{CODE, NOTES, PROTO, STEPS, notes, write};
use crate::turn;
use crate::typescript::check_error;

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_dropped_table_can_be_exported_until_its_wipe() {
    let (_turn, project) = (turn(), notes("dropped-tables"));
    let server = project.serve(&[], &[("ONEBOX_PARTITIONS", "2")]);
    let run = |words: &str| project.run_at(&server, words);
    server.connect().succeed(&write(0, 9, "first"));
    STEPS[6].0.iter().for_each(|(file, old, new)| project.edit(file, old, new));
    run("push --unchecked --accept-loss").unwrap();

    // Neither a fill nor the limit of the stored versions ends that time.
    project.edit(PROTO, NOTES, r#"name: "notes" key: ["id", "shelf"]"#);
    project.edit(CODE, "get(id)", "get(id, id % 7)");
    let code = fs::read_to_string(project.path(CODE)).unwrap();
    for number in 0..16 {
        project.write(CODE, &code.replace("stars: 5", &format!("stars: {number}")));
        run("push --unchecked").unwrap();
    }
    assert!(
        run("migrate status").unwrap().contains("`export --dropped tags` reads that table until")
    );
    let printed = run("export --dropped tags --out tags.sqlite").unwrap();
    assert!(printed.contains(" 10 rows"), "{printed}");
    let database = rusqlite::Connection::open(project.path("tags.sqlite")).unwrap();
    let query =
        "SELECT sum(id), (SELECT count(*) FROM sqlite_master WHERE type = 'table') FROM tags";
    let found: (i64, i64) =
        database.query_row(query, [], |it| Ok((it.get(0)?, it.get(1)?))).unwrap();
    assert_eq!(found, (45, 1));
    check_error(run("export --dropped notes --out notes.sqlite"), "the cluster has these: tags");

    run("migrate finish --wipe-after 1s").unwrap();
    await_condition("the rows are wiped", || !run("migrate status").unwrap().contains("--dropped"));
    // An export counts the stored rows of all tables.
    assert!(run("export --out all.sqlite").unwrap().contains(" 10 rows"));
}
