//! Changes of tables that take one edit and one push.

mod conditions;
mod conversions;
mod dropped_tables;
mod interruptions;
mod meanings;
mod outcomes;
mod persons;
mod replays;
mod rollbacks;
mod simulated;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use std::{fs, thread};

use serde_json::{Value, json};
use test_harness::{Server, await_condition, number_from};

use super::nodes::{Addresses, Nodes, TENANTS};
use super::{Project, check_error};
use crate::cluster::membership::SetOnDrop;
use crate::setup::client::Request;
use crate::turn;

const PROTO: &str = "notes.proto";
const CODE: &str = "src/notes.ts";
const NOTES: &str = r#"name: "notes" key: ["id"]"#;
const LANGUAGE: &str = r#"stars = 4; string language = 5 [(onebox.field).backfill = "en"];"#;
const COUNTS: &str = r#"message Count {
  option (onebox.table) = { id: 3 name: "counts" key: ["id"] from_events: true };
  uint32 id = 1;
  uint32 writes = 2;
}
message Note {"#;

fn notes(test: &str) -> Project {
    let project = Project::of("services/starter", test);
    fs::remove_dir_all(project.path("src")).unwrap();
    fs::create_dir(project.path("src")).unwrap();
    for file in ["starter.proto", "schema.lock"] {
        fs::remove_file(project.path(file)).unwrap();
    }
    project.write(PROTO, include_str!("table_changes/notes.proto"));
    project.write(CODE, include_str!("table_changes/src/notes.ts"));
    project
}

fn write(id: u64, more: u64, title: &str) -> Request {
    Request::post("/write", &json!({ "id": id, "more": more, "title": title }))
}

fn sql(query: &str) -> Request {
    Request::post("/onebox/v1/admin/sql", &json!({ "query": query }))
}

/// The file, the old text and the new text of each edit, and the expected line of the plan.
type Step = (&'static [(&'static str, &'static str, &'static str)], &'static str);

const STEPS: [Step; 9] = [
    (
        &[(PROTO, "stars = 4;", LANGUAGE), (CODE, "stars: 5", "stars: 5, language: 'en'")],
        r#"notes.language   new, "en" in the stored rows"#,
    ),
    (
        &[
            (PROTO, "uint32 stars", "uint64 likes"),
            (CODE, "stars: 5", "likes: 5n"),
            (PROTO, NOTES, r#"name: "notes" key: ["id"] index: { fields: ["likes"] }"#),
        ],
        "notes.likes   uint32 -> uint64",
    ),
    (
        &[
            (PROTO, r#"["likes"] }"#, r#"["likes"] } index: { fields: ["title"] unique: true }"#),
            (CODE, "tx.notes.get(id)", "tx.notes.byTitle(tx.notes.get(id)?.title ?? '')"),
        ],
        "notes   new unique index (title); reads N rows",
    ),
    (
        &[
            (PROTO, NOTES, r#"name: "notes" key: ["shelf", "id"]"#),
            (CODE, "get(id)", "get(id % 7, id)"),
        ],
        "notes   new key (shelf, id); copies N rows",
    ),
    (
        &[
            (PROTO, "message Note {", COUNTS),
            (
                CODE,
                "  rows.tags",
                "rows.counts.put({ id, writes: (rows.counts.get(id)?.writes ?? 0) + 2 }); rows.tags",
            ),
        ],
        "counts   new; filled from N events",
    ),
    (
        &[(PROTO, "id: 3 name", "id: 4 name"), (CODE, "+ 2 })", "+ 1 })")],
        "counts   filled again from N events",
    ),
    (
        &[
            (PROTO, r#"option (onebox.table) = { id: 2 name: "tags" key: ["id"] };"#, ""),
            (CODE, "rows.tags.put({ id });", ""),
        ],
        "tags   dropped; N rows can be exported for N days",
    ),
    (
        &[(PROTO, r#"index: { fields: ["likes"] }"#, "")],
        "notes   drops the index (likes); copies N rows",
    ),
    (
        &[
            (PROTO, r#"["shelf", "id"]"#, r#"["shelf", "id"] from_rows: "notes""#),
            (PROTO, "likes = 4;", "likes = 4; uint32 letters = 6;"),
            (CODE, "{ apply,", "{ apply, convert,"),
            (CODE, "{ Write,", "{ Note, Write,"),
            (CODE, "likes: 5n", "likes: 5n, letters: title.length"),
            (
                CODE,
                "apply(",
                "convert(Note, (old) => ({ ...old, letters: old.title.length })); apply(",
            ),
        ],
        "notes   converts N rows of notes",
    ),
];

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn each_change_takes_one_push_under_load() {
    let (_turn, addresses, project) = (turn(), &Addresses::default(), &notes("table-changes"));
    let mut nodes = Nodes::start(project, addresses);
    let mut mirror = project.command(&[("ONEBOX_SERVICE", "first.onebox")]);
    mirror.args([
        "mirror",
        "--to",
        "copy.sqlite",
        "--at",
        &nodes.server(0).peer_address().to_string(),
    ]);
    let _mirror = Server::launch(mirror);
    let rows = number_from("ONEBOX_TEST_CHANGED_ROWS", 600) / 2;
    let send =
        |tenant: &str, request: Request| addresses.send(0, &request.with("Onebox-Tenant", tenant));
    for tenant in TENANTS {
        (0..rows)
            .step_by(100)
            .for_each(|id| drop(send(tenant, write(id, 99, "first").keyed(format!("a{id}")))));
    }

    let is_done = &AtomicBool::new(false);
    let client = |tenant| {
        let mut notes = BTreeMap::from_iter((0..rows).map(|id| (id, (format!("first{id}"), 1))));
        for sent in (0..).take_while(|_| !is_done.load(Relaxed)) {
            let (id, title) = (fastrand::u64(0..rows + 50), format!("later{sent}"));
            let facts = send(tenant, write(id, 0, &title).keyed(sent.to_string()));
            let note = notes.entry(id).or_default();
            assert_eq!(facts["previousTitle"], note.0);
            *note = (title, note.1 + 1);
            thread::sleep(Duration::from_millis(30));
        }
        notes
    };
    let models = thread::scope(|scope| {
        let (clients, done) =
            (TENANTS.map(|tenant| scope.spawn(move || client(tenant))), SetOnDrop(is_done));
        for (number, (edits, line)) in STEPS.into_iter().enumerate() {
            edits.iter().for_each(|(file, old, new)| project.edit(file, old, new));
            let mut push = project.command(&[]);
            push.args([
                "push",
                "--unchecked",
                "--at",
                &format!("http://{}", nodes.server(0).address()),
            ]);
            push.arg("--accept-loss=tags,counts");
            let began = std::time::Instant::now();
            let pushing = scope.spawn(move || push.output().unwrap());
            let is_filling = || {
                addresses.send(0, &Request::get("/onebox/v1/admin/versions"))["filling"].is_string()
            };
            if number == 3 {
                await_condition("the fill begins", || pushing.is_finished() || is_filling());
                nodes.take(1).kill();
                nodes.start_node(1, nodes.generic_server());
            }
            let output = pushing.join().unwrap();
            let printed = String::from_utf8_lossy(&output.stderr).replace("at least ", "");
            let is_amount = |word: &str| word.chars().all(|it| it.is_ascii_digit() || it == ',');
            let words =
                printed.split(' ').map(|it| if !it.is_empty() && is_amount(it) { "N" } else { it });
            let printed = Vec::from_iter(words).join(" ");
            let has_line = words_of(&printed).contains(&words_of(line));
            assert!(output.status.success() && has_line, "{line}: {printed}");
            eprintln!("{line}: {:.1} s", began.elapsed().as_secs_f64());
            if [2, 3, 4].contains(&number) {
                project.run_at(nodes.server(0), "rollback").unwrap();
                project.run_at(nodes.server(0), "push --unchecked").unwrap();
            }
        }
        drop(done);
        clients.map(|client| client.join().unwrap())
    });

    let columns = "SELECT notes.id, title, writes, shelf, CAST(likes AS INTEGER), language, letters FROM notes \
                   JOIN counts USING (TENANT id)";
    for (tenant, model) in TENANTS.iter().zip(&models) {
        let expected = model
            .iter()
            .map(|(id, (title, writes))| json!([id, title, writes, id % 7, 5, "en", title.len()]));
        let expected = Vec::from_iter(expected);
        for (page, rows) in expected.chunks(500).enumerate().take(2) {
            let query = format!(
                "{} ORDER BY notes.id LIMIT 500 OFFSET {}",
                columns.replace("TENANT", ""),
                500 * page
            );
            assert_eq!(send(tenant, sql(&query))["rows"], json!(rows));
        }
        let query = columns.replace("TENANT", "tenant,") + " WHERE tenant = ? ORDER BY notes.id";
        await_condition("the mirror equals the tables", || {
            read_mirror(project, &query, tenant).is_ok_and(|found| found == expected)
        });
    }
    project.run("check").unwrap();
    nodes.await_equal_digests();
    let move_tenant = || project.run_at(nodes.server(0), "tenant move other --to-partition 0");
    check_error(move_tenant(), "a move would delete the rows that `export --dropped counts`");
    project.run_at(nodes.server(0), "migrate finish --wipe-after 1s").unwrap();
    await_condition("the tenant moves after the wipe", || move_tenant().is_ok());
    assert_eq!(send("other", write(0, 0, "moved"))["previousTitle"], models[1][&0].0);
}

fn read_mirror(project: &Project, query: &str, tenant: &str) -> rusqlite::Result<Vec<Value>> {
    let database = rusqlite::Connection::open(project.path("copy.sqlite"))?;
    let mut query = database.prepare(query)?;
    let rows = query.query_map([tenant], |row| {
        let (number, text) = (|at| row.get::<_, i64>(at), |at| row.get::<_, String>(at));
        Ok(json!([number(0)?, text(1)?, number(2)?, number(3)?, number(4)?, text(5)?, number(6)?]))
    })?;
    rows.collect()
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_refused_change_leaves_no_trace() {
    let (_turn, project) = (turn(), notes("refused-changes"));
    let server = project.serve(&["--data", "data"], &[]);
    let send = |request: Request| server.connect().succeed(&request);
    let push =
        |flags: &str| project.run_at(&server, format!("push --unchecked {flags}").trim_end());
    let deployed = [PROTO, CODE, "schema.lock"].map(|it| (it, fs::read(project.path(it)).unwrap()));
    let check_out =
        || deployed.iter().for_each(|(file, it)| fs::write(project.path(file), it).unwrap());
    send(write(0, 199, "first"));
    send(write(170, 0, "first3"));

    // The field of the cancelled push must not appear in another field with its number.
    let unique = format!(r#"{NOTES} index: {{ fields: ["title"] unique: true }}"#);
    project.edit(PROTO, "stars = 4;", LANGUAGE);
    project.edit(CODE, "stars: 5", "stars: 5, language: 'en'");
    project.edit(PROTO, NOTES, &unique);
    let duplicate =
        "the row (170) of table notes has the same values as the row (3) in the unique index";
    check_error(push(""), duplicate);
    let plan = project.run_at(&server, "push --dry-run").unwrap_err();
    assert!(plan.contains(r#"notes (title): 2 rows of tenant "default" have "first3""#), "{plan}");
    check_out();
    project.edit(PROTO, NOTES, r#"name: "notes" key: ["shelf"]"#);
    check_error(push(""), "the row (7) of table notes gets the key (0), like another row");
    check_out();
    project.edit(PROTO, "stars = 4;", "stars = 4; string country = 5;");
    project.edit(CODE, "stars: 5", "stars: 5, country: ''");
    push("").unwrap();
    assert_eq!(send(sql("SELECT count(*) FROM notes WHERE country = ''"))["rows"], json!([[200]]));

    // The events still have the duplicate, which precedes the index.
    send(write(170, 0, "unique"));
    project.edit(PROTO, NOTES, &unique);
    push("").unwrap();
    let taken = server.connect().send(&write(171, 0, "unique")).unwrap();
    assert_eq!(taken.status, 409, "{taken}");
    project.edit(PROTO, "message Note {", COUNTS);
    check_error(push(""), "table counts has `from_events`, but no code uses it");
    let count =
        "rows.counts.put({ id, writes: 1 }); if (id === 150) throw new Error('odd'); rows.tags";
    project.edit(CODE, "  rows.tags", count);
    check_error(push(""), "the new apply fails on Written");
    project.edit(CODE, "apply(Written", "if (false) apply(Written");
    check_error(push("--accept-loss"), "the replay needs apply(Written)");
    project.edit(CODE, "if (false) ", "");
    project.edit(CODE, "if (id === 150) throw new Error('odd');", "");
    push("").unwrap();
    assert_eq!(send(sql("SELECT count(*) FROM counts"))["rows"], json!([[200]]));

    // Only the duplicates after the last event stop a replay. It does not keep backfilled values.
    project.edit(PROTO, "country = 5;", r#"country = 5 [(onebox.field).backfill = "ch"];"#);
    check_error(push(""), "its `backfill` would have no effect");
    project.edit(
        PROTO,
        r#"5 [(onebox.field).backfill = "ch"];"#,
        r#"5; bool old = 6 [(onebox.field).backfill = "true"];"#,
    );
    push("").unwrap();
    project.edit(PROTO, r#" [(onebox.field).backfill = "true"]"#, "");
    project.edit(PROTO, NOTES, &format!("{NOTES} from_events: true"));
    project.edit(CODE, "country: ''", "country: '', old: !!rows.notes.byTitle('first3')");
    check_error(push(""), "and lose their backfilled or converted values");
    push("--accept-loss").unwrap();
    // The lookup finds the row 3, also while and after the row 170 has its title.
    assert_eq!(
        send(sql("SELECT id FROM notes WHERE NOT old"))["rows"],
        json!([[0], [1], [2], [3]])
    );

    STEPS[6].0.iter().for_each(|(file, old, new)| project.edit(file, old, new));
    check_error(push(""), "the rows of table tags are deleted");
    let plan: Value = push("--dry-run --json --accept-loss").unwrap().parse().unwrap();
    let spent = "is replayed already; to repeat that with this `apply`, give it an unused id";
    assert_eq!(
        plan["changes"],
        json!([
            { "subject": "counts", "change": spent },
            { "subject": "notes", "change": spent },
            { "subject": "tags", "change": "dropped; 200 rows can be exported for 7 days" },
        ])
    );
    assert_eq!(
        plan["rollback"],
        "cannot be undone, because of the loss of the former rows of table tags"
    );
    assert_eq!(send(sql("SELECT count(*) FROM tags"))["rows"], json!([[200]]));

    check_out();
    check_error(
        push("--accept-loss"),
        "table `counts` has changed since this project has branched off",
    );
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_table_of_another_branch_is_no_rename() {
    let (_turn, project) = (turn(), notes("branched-tables"));
    let server = project.serve(&["--data", "data"], &[]);
    let lock = fs::read(project.path("schema.lock")).unwrap();
    let table = r#"message Ban { option (onebox.table) = { id: 5 name: "bans" key: ["id"] }; bool id = 1; }"#;
    project.edit(PROTO, "message Note {", &format!("{table} message Note {{"));
    project.run_at(&server, "push --unchecked").unwrap();
    project.edit(PROTO, "bans", "admins");
    project.run_at(&server, "push --unchecked --dry-run").unwrap();
    fs::write(project.path("schema.lock"), lock).unwrap();
    check_error(
        project.run_at(&server, "push --unchecked"),
        "admins takes the place of table bans",
    );
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_reopened_project_changes_its_tables_without_versions() {
    let (_turn, project) = (turn(), notes("reopened"));
    project.run("build").unwrap();
    let lock = || fs::read_to_string(project.path("schema.lock")).unwrap();
    project.write("schema.lock", &lock().replace("edition 2027", "released 1\nedition 2027"));
    let server = project.serve(&[], &[]);
    server.connect().succeed(&write(1, 0, "first"));
    project.write("schema.lock", &lock().replace("released 1\n", ""));
    project.run_at(&server, "push --unchecked").unwrap();
    project.edit(PROTO, "stars = 4;", LANGUAGE);
    project.run_at(&server, "push --unchecked").unwrap();
    let rows = server.connect().succeed(&sql("SELECT language FROM notes"));
    assert_eq!(rows["rows"], json!([["en"]]));
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_removed_field_needs_a_flag_and_its_preview_leaves_the_lock() {
    let (_turn, project) = (turn(), notes("removed-field"));
    let server = project.serve(&[], &[]);
    let lock = || fs::read_to_string(project.path("schema.lock")).unwrap();
    let deployed = lock();
    project.edit(PROTO, "uint32 stars = 4;", "reserved 4;");
    check_error(
        project.run_at(&server, "push --unchecked"),
        "the values of notes.stars are deleted",
    );
    project.run_at(&server, "push --unchecked --dry-run --accept-loss").unwrap();
    assert_eq!(lock(), deployed);
    project.run_at(&server, "push --unchecked --accept-loss").unwrap();
    assert_ne!(lock(), deployed);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_write_without_a_removed_field_ends_the_rollback_of_a_released_schema() {
    let (_turn, project) = (turn(), notes("removed-released-field"));
    project.run("build").unwrap();
    project.edit("schema.lock", "edition 2027", "released 1\nedition 2027");
    let server = project.serve(&[], &[]);
    server.connect().succeed(&write(1, 0, "a"));
    project.edit(PROTO, "uint32 stars = 4;", "reserved 4;");
    project.edit(CODE, "stars: 5", "");
    project.run_at(&server, "push --unchecked --accept-loss").unwrap();
    server.connect().succeed(&write(1, 0, "b"));
    check_error(project.run_at(&server, "rollback"), "a row of table notes");
}

/// The width of the plan's first column depends on its other lines.
fn words_of(line: &str) -> String {
    Vec::from_iter(line.split_whitespace()).join(" ")
}
