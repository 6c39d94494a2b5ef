//! The errors and warnings of the build for SQL, logins and dialects.

use test_harness::transcript;

use super::{FOLDER, PROTO, Project};
use crate::turn;
use crate::typescript::check_error;

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_build_names_each_mistake() {
    let (_turn, project) = (turn(), Project::of(FOLDER, "queries-mistakes"));
    let original = std::fs::read_to_string(project.path(PROTO)).unwrap();
    let edition = "edition: 2027";
    let http = |options: &str| format!("{edition} http: {{ {options} }}");
    for (old, new, expected) in [
        ("select name,", "select nmae,", "no such column: nmae"),
        ("select name,", "select id as name,", "does not fit the field `name`"),
        ("select name,", "select name, id,", "has no field `id`"),
        ("select name,", "select", "no column sets the field `name`"),
        ("id = :caller", "id = :user", "there is no parameter :user"),
        ("id = :caller", "id = ?", "write a parameter as :name"),
        ("id = :caller", "id = random()", "random"),
        (
            "select count(*) as total, sum(rank) as ranks from found",
            "delete from things",
            "read-only",
        ),
        ("from found order by shelf, id", "from found", "end its statement with ORDER BY"),
        ("(:tag is null or contains(tags, :tag))", "true", "`tag` would have no effect"),
        ("optional string tag", "string tag", ":tag is never null"),
        ("[\"tags\"] }", "[\"tags\"] unique: true }", "unique"),
        ("\"X-Tag\"", "\"Cookie\"", "onebox handles this header itself"),
        ("status: 201", "status: 204", "the status 204 has no body"),
        ("string role = 2", "string role = 2 [(onebox.field).secret = true]", "login_account"),
        (edition, &http("error_body: '{\"a\": \"{mesage}\"}'"), "{mesage} is no placeholder"),
        (edition, &http("statuses: [{ code: UNAVAILABLE status: 400 }]"), "keeps its status"),
        (edition, &http("statuses: [{ code: NOT_FOUND status: 200 }]"), "use 400 to 499"),
    ] {
        project.edit(PROTO, old, new);
        let result = project.run("build");
        check_error(result.clone(), expected);
        check_error(result, "queries.proto:");
        project.write(PROTO, &original);
    }

    let warnings = || transcript(project.command(&[]).arg("build")).1;
    assert!(!warnings().contains("warning"), "{}", warnings());
    project.edit(PROTO, "shelf = 0 and id", "id");
    assert!(warnings().contains("GetMine: the SQL can read all rows of table things"));
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_push_that_changes_a_table_checks_the_sql_again() {
    let (_turn, project) = (turn(), Project::of(FOLDER, "queries-push"));
    let server = project.serve(&[], &[]);
    super::save(&server, serde_json::json!([{ "id": 1, "rank": 5, "tags": ["a"] }]));
    project.edit(PROTO, "int32 level = 2;", "int32 level = 2; repeated string aliases = 3;");
    project.edit(
        PROTO,
        "int32 rank = 4;",
        "int32 rank = 4 [(onebox.field).public_name = 'place'];",
    );
    check_error(project.run_at(&server, "push --unchecked"), "no such column: rank");
    project.edit(PROTO, " [(onebox.field).public_name = 'place']", "");
    project.edit(PROTO, "sum(rank)", "sum(rank) + 1");
    project.run_at(&server, "push --unchecked").unwrap();
    assert_eq!(super::read_all(&server, "/find", Some("a"))[2], "6");
}
