//! Fills of indexes on personal fields.

use serde_json::json;
use test_harness::await_condition;

use super::interruptions::{abandon, is_filling};
use super::{CODE, NOTES, PROTO, notes, write};
use crate::setup::client::Request;
use crate::turn;
use crate::typescript::{Project, check_error, run};

/// Each note is a person.
fn mark_titles(project: &Project) {
    let owner = r#"uint32 id = 1 [(onebox.field).person_kind = "author"];"#;
    let mark = " [(onebox.field).personal = true]";
    project.edit(
        PROTO,
        "uint32 id = 1;\n  string title = 2",
        &format!("{owner} string title = 2{mark}"),
    );
    project.edit(PROTO, "uint32 id = 1;\n  uint32 shelf", &format!("{owner} uint32 shelf"));
    project.edit(
        PROTO,
        "string title = 3;\n  uint32 stars",
        &format!("string title = 3{mark}; uint32 stars"),
    );
    project.edit(CODE, "previous?.title ?? ''", "''");
}

/// The large tenant delays the sealing of the other one, whose fill is complete at once.
#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn an_index_that_follows_a_mark_has_no_clear_value() {
    let (_turn, project) = (turn(), notes("marked-index"));
    let server = project.serve(&["--data", "data"], &[("ONEBOX_WITHOUT_KEYRING", "true")]);
    let send = |request: Request| server.connect().succeed(&request);
    (0..12_000).step_by(500).for_each(|id| drop(send(write(id, 499, "first"))));
    send(Request::post("/onebox/v1/tenants", &json!({ "name": "small" })));
    let small = |request: Request| send(request.with("Onebox-Tenant", "small"));
    small(write(0, 9, "first"));

    mark_titles(&project);
    project.run("build --out marked.onebox").unwrap();
    project.edit(PROTO, NOTES, &format!(r#"{NOTES} index: {{ fields: ["title"] }}"#));
    project.edit(
        CODE,
        "previousTitle: ''",
        "previousTitle: `${tx.notes.byTitle('first1').toArray().length}`",
    );
    project.run("build --out indexed.onebox").unwrap();
    for bundle in ["marked.onebox", "indexed.onebox"] {
        let at = format!("http://{}", server.address());
        run(project.command(&[("ONEBOX_SERVICE", bundle)]).args([
            "push",
            "--unchecked",
            "--at",
            &at,
        ]))
        .unwrap();
    }
    let count = || small(write(5, 0, "other"))["previousTitle"].clone();
    assert_eq!(count(), "1");
    small(write(1, 0, "changed"));
    assert_eq!(count(), "0");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_unique_index_compares_the_values_of_different_persons() {
    let (_turn, project) = (turn(), notes("personal-uniqueness"));
    mark_titles(&project);
    let serve = || project.serve(&["--data", "data"], &[("ONEBOX_WITHOUT_KEYRING", "true")]);
    let server = serve();
    (1..2_000).step_by(200).for_each(|id| drop(server.connect().succeed(&write(id, 199, "first"))));
    server.connect().succeed(&write(9, 0, "first3"));
    project.edit(PROTO, NOTES, &format!(r#"{NOTES} index: {{ fields: ["title"] unique: true }}"#));
    project.edit(CODE, "previousTitle: ''", "previousTitle: `${tx.notes.byTitle('first1')?.id}`");
    let duplicate = "the row (9) of table notes has the same values as the row (3) in the unique";
    check_error(project.run_at(&server, "push --unchecked"), duplicate);
    server.connect().succeed(&write(9, 0, "other"));

    // The restarted node finds the first entries only in its checkpoint.
    abandon(&project, &server, "push --unchecked");
    await_condition("some rows are filled", || {
        let status = project.run_at(&server, "migrate status").unwrap();
        status.contains("rows converted") || !is_filling(&server)
    });
    server.stop();
    let server = serve();
    await_condition("the cluster switches", || !is_filling(&server));
    assert_eq!(server.connect().succeed(&write(9, 0, "last"))["previousTitle"], "1");
    let taken = server.connect().send(&write(9, 0, "first2")).unwrap();
    assert_eq!(taken.status, 409, "{taken}");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn an_erasure_reaches_the_rows_that_were_dropped_before_a_mark() {
    let (_turn, project) = (turn(), notes("marked-after-drop"));
    let server = project.serve(&[], &[("ONEBOX_WITHOUT_KEYRING", "true")]);
    let run = |words: &str| project.run_at(&server, words);
    server.connect().succeed(&write(1, 1, "first"));
    project.edit(PROTO, NOTES, &format!(r#"{NOTES} from_rows: "notes""#));
    let conversion = r##"import { convert } from "#onebox"; import { Note } from "#schema";
        convert(Note, (old) => ({ ...old }) as never);"##;
    project.write("src/conversion.ts", conversion);
    run("push --unchecked --accept-loss").unwrap();
    mark_titles(&project);
    run("push --unchecked").unwrap();
    run("person erase 1 --yes --rows-only").unwrap();
    run("export --dropped notes --out former.sqlite").unwrap();
    let database = rusqlite::Connection::open(project.path("former.sqlite")).unwrap();
    let titles = "SELECT group_concat(id || ' ' || coalesce(title, '')) FROM notes";
    assert_eq!(database.query_row(titles, [], |it| it.get::<_, String>(0)).unwrap(), "1 ,2 first2");
}
