//! The verb `replay` on a log with changes of tables.

use super::{CODE, NOTES, PROTO, notes, write};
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
