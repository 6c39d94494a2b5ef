//! Tables that a push computes from the rows of the running version.

use serde_json::json;

use super::{CODE, NOTES, PROTO, notes, sql, write};
use crate::setup::client::Request;
use crate::turn;
use crate::typescript::check_error;

const WORDS: &str = r#"message Word {
  option (onebox.table) = { id: 3 name: "words" key: ["id", "word"] from_rows: "notes" };
  uint32 id = 1;
  string word = 2;
}
message Note {"#;

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn one_push_splits_a_table_and_changes_a_type() {
    let (_turn, project) = (turn(), notes("split-table"));
    let server = project.serve(&["--data", "data"], &[]);
    let send = |request: Request| server.connect().succeed(&request);
    let push = || project.run_at(&server, "push --unchecked --accept-loss=notes.title");
    for (id, title) in (0..).zip(["a b", "", "c"]) {
        send(write(id, 0, title));
    }
    project.edit(PROTO, "message Note {", WORDS);
    project.edit(PROTO, NOTES, &format!(r#"{NOTES} from_rows: "notes""#));
    project.edit(PROTO, "string title = 3;\n  uint32 stars", "string stars");
    project.edit(CODE, "previous?.title", "previous?.stars");
    project.edit(CODE, "title, stars: 5", "stars: title");
    check_error(push(), "has `from_rows`, but the code lacks convert(");

    project.edit(CODE, "{ apply,", "{ apply, convert,");
    project.edit(CODE, "{ Write,", "{ Note, Word, Write,");
    let functions = "convert(Note, (old) => ({ ...old, stars: '*'.repeat(old.stars) }));
        convert(Word, (old) => old.titel.split(' ').filter(Boolean).map((word: string) => ({ id: old.id, word })));
        apply(";
    project.edit(CODE, "apply(", functions);
    check_error(push(), "the old row has no field titel, only id, shelf, title, stars");
    project.edit(CODE, "titel", "title");
    project.run_at(&server, "push --accept-loss=notes.title").unwrap();
    assert_eq!(
        send(sql("SELECT id, word FROM words"))["rows"],
        json!([[0, "a"], [0, "b"], [2, "c"]])
    );
    assert_eq!(send(write(1, 0, "d"))["previousTitle"], "*****");
    check_error(project.run_at(&server, "rollback"), "the former rows of table notes");

    // The function must not run again by surprise, and must not seem to.
    project.edit(PROTO, "stars = 4;", "stars = 4; bool old = 5;");
    project.edit(CODE, "stars: title", "stars: title, old: false");
    project.edit(CODE, "stars: '*'.repeat(old.stars)", "old: true");
    check_error(push(), "it would not compute the new field old");
    project.edit(PROTO, "id: 1 name", "id: 4 name");
    push().unwrap();
    let rows = json!([["*****", 1], ["d", 1], ["*****", 1]]);
    assert_eq!(send(sql("SELECT stars, old + 0 FROM notes"))["rows"], rows);
    let export =
        |table| project.run_at(&server, &format!("export --dropped {table} --out old.sqlite"));
    check_error(export("notes"), "the cluster has these: notes.1, notes.255");
    assert!(export("notes.1").unwrap().contains(" 3 rows"));
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_converted_personal_value_stays_with_its_person() {
    let (_turn, project) = (turn(), notes("split-persons"));
    let owner = r#"uint32 id = 1 [(onebox.field).person_kind = "author"];"#;
    let mark = " [(onebox.field).personal = true]";
    project.edit(
        PROTO,
        "uint32 id = 1;\n  string title = 2",
        &format!("{owner} string title = 2{mark}"),
    );
    project.edit(PROTO, "uint32 id = 1;\n  uint32 shelf", &format!("{owner} uint32 shelf"));
    project.edit(PROTO, "title = 3;\n  uint32 stars", &format!("title = 3{mark}; uint32 stars"));
    project.edit(CODE, "previous?.title ?? ''", "''");
    let server = project.serve(&["--data", "data"], &[("ONEBOX_WITHOUT_KEYRING", "true")]);
    let send = |request: Request| server.connect().succeed(&request);
    let push = || project.run_at(&server, "push --unchecked");
    send(write(1, 1, "name"));

    let table = format!(
        r#"message Name {{ option (onebox.table) = {{ id: 3 name: "names" key: ["id"] from_rows: "notes" }};
        {owner} string name = 2{mark}; }} message Note {{"#
    );
    project.edit(PROTO, "message Note {", &table);
    project.edit(PROTO, &format!("string title = 3{mark};"), "reserved 3;");
    project.edit(CODE, "title, stars: 5 });", "stars: 5 }); rows.names.put({ id, name: title });");
    project.edit(CODE, "{ apply,", "{ apply, convert,");
    project.edit(CODE, "{ Write,", "{ Name, Write,");
    project.edit(
        CODE,
        "apply(",
        "convert(Name, (old) => ({ id: old.id + 5, name: old.title })); apply(",
    );
    check_error(push(), "the values of notes.title are deleted, unless `convert` copies them");
    let push = || project.run_at(&server, "push --unchecked --accept-loss");
    check_error(push(), "the conversion to table names fails on the row (1)");
    project.edit(CODE, "old.id + 5, name: old.title", "old.id, name: 'clear'");
    check_error(push(), "the conversion to table names fails on the row (1)");
    project.edit(CODE, "'clear'", "old.title");
    push().unwrap();
    assert_eq!(send(sql("SELECT name FROM names"))["rows"], json!([["name1"], ["name2"]]));
    project.run_at(&server, "person erase 1 --yes --rows-only --skip-search").unwrap();
    assert_eq!(send(sql("SELECT id FROM names WHERE name LIKE 'name%'"))["rows"], json!([[2]]));
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_conversion_is_neither_repeated_nor_skipped_nor_lost() {
    let (_turn, project) = (turn(), notes("single-conversion"));
    let [server, behind] = ["data", "behind"].map(|data| project.serve(&["--data", data], &[]));
    let push = || project.run_at(&server, "push --unchecked");
    let option = r#" from_rows: "notes""#;
    server.connect().succeed(&write(0, 0, "a"));
    project.edit(PROTO, NOTES, &format!("{NOTES}{option}"));
    project.edit(CODE, "{ apply,", "{ apply, convert,");
    project.edit(CODE, "{ Write,", "{ Note, Write,");
    let function = "convert(Note, (old) => ({ ...old, stars: 100 * old.stars }));";
    project.edit(CODE, "apply(", &format!("{function} apply("));
    push().unwrap();
    let converting =
        [PROTO, CODE].map(|it| (it, std::fs::read_to_string(project.path(it)).unwrap()));
    let clean_up = || {
        project.edit(PROTO, option, "");
        project.edit(CODE, function, "");
    };
    let revert = || converting.iter().for_each(|(file, text)| project.write(file, text));

    clean_up();
    check_error(project.run_at(&behind, "push --unchecked"), "this cluster has never received");
    revert();
    push().unwrap();
    clean_up();
    push().unwrap();
    revert();
    check_error(push(), "`from_rows` of table notes has acted already");
    assert_eq!(server.connect().succeed(&sql("SELECT stars FROM notes"))["rows"], json!([[500]]));

    clean_up();
    project.edit(PROTO, NOTES, &format!("{NOTES} from_events: true"));
    check_error(
        project.run_at(&server, "push --unchecked"),
        "lose their backfilled or converted values",
    );
    let plan = project.run_at(&server, "push --unchecked --dry-run --accept-loss").unwrap();
    assert!(plan.contains("cannot be undone"), "{plan}");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_conversion_cannot_read_the_rows_that_a_replay_corrects() {
    let (_turn, project) = (turn(), notes("replayed-source"));
    let server = project.serve(&[], &[]);
    project.edit(PROTO, "message Note {", WORDS);
    project.edit(PROTO, NOTES, &format!("{NOTES} from_events: true"));
    check_error(project.run_at(&server, "push --unchecked"), "push the replay first");
}
