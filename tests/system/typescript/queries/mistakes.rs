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
        ("id = :caller", "id = name", "in `id = name`: the types integer and text do not fit"),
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
fn a_text_from_a_personal_value_needs_a_personal_field() {
    let (_turn, project) =
        (turn(), Project::of("tests/system/typescript/personal", "queries-marks"));
    let original = std::fs::read_to_string(project.path("members.proto")).unwrap();
    let build = |field: &str, select: &str| {
        let method = format!(
            "rpc Show(ShowRequest) returns (Shown) {{
               option (onebox.method).sql = {{ full_scan: true select: {select:?} }};
             }}\nrpc Greet("
        );
        let messages = format!("message ShowRequest {{}}\nmessage Shown {{ {field}; }}\n");
        project.write("members.proto", &(original.replace("rpc Greet(", &method) + &messages));
        project.run("build")
    };
    let plain = "string shown = 1";
    for value in [
        "name",
        "city || ' ' || name",
        "upper(name)",
        "group_concat(name)",
        "cast(name as text)",
        "case when id = 1 then city else name end",
        "profile ->> 'title'",
        "json_extract(profile, '$.phones[0]')",
        "(select min(value) from json_each(profile, '$.phones'))",
        "(select it from (select city as it union select name))",
    ] {
        let select = format!("select {value} as shown from members");
        check_error(build(plain, &select), "column `shown` is personal; mark the field `shown`");
    }
    let place = "message Place { string title = 1; Letter letter = 2; } repeated Place shown = 1";
    for (field, value, unmarked) in [
        (plain, "profile", "`shown` of Shown"),
        (plain, "(select value from json_tree(profile))", "`shown` of Shown"),
        (place, "json_group_array(json_object('title', name))", "`title` of Place"),
        (place, "json_array(profile)", "`shown` of Shown"),
        (place, "json_array(json_object('title', profile ->> 'title'))", "`title` of Place"),
        (plain, "(select min(key) from json_each(name))", "`shown` of Shown"),
        (
            "message Note { string note = 1; } map<string, Note> shown = 1",
            "json_object('k', json_object('note', name))",
            "`note` of Note",
        ),
        (plain, "date(name)", "`shown` of Shown"),
        ("int64 shown = 1", "cast(name as integer)", "`shown` of Shown"),
        ("int64 shown = 1", "unixepoch(name) / 86400", "`shown` of Shown"),
    ] {
        let select = format!("select {value} as shown from members");
        check_error(build(field, &select), &format!("is personal; mark the field {unmarked}"));
    }
    for (field, value) in [
        ("string shown = 1 [(onebox.field).personal = true]", "upper(name)"),
        ("repeated Letter shown = 1", "json_group_array(json_object('text', name))"),
        ("uint32 shown = 1", "length(name)"),
        ("Profile shown = 1", "coalesce(profile, '{}')"),
        (place, "json_array(json_object('title', city, 'letter', json_object('text', name)))"),
        (plain, "city || ': ' || count(distinct name)"),
        (plain, "iif(name = '', 'erased', city)"),
        (plain, "(select city where name <> '')"),
    ] {
        build(field, &format!("select {value} as shown from members")).unwrap();
    }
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
