//! Released projects, versions of `apply`, and the migrations of release 0.4.0: each of them changes
//! its tables with one push. `migrations/write-fixtures` describes the data of that release.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};
use test_harness::{Server, TestFolder, await_condition};

use super::{Project, check_error, run};
use crate::setup::client::Request;
use crate::turn;

const PROTO: &str = "counts.proto";
const CODE: &str = "src/counts.ts";
const LOCK: &str = "schema.lock";
const CONVERTED: &str = r#"converted_from: "totals""#;
const ONE_PUSH: &str = "`from_rows` or `from_events`";

pub(super) fn empty_project(name: &str) -> Project {
    let project = Project(TestFolder::new(&format!("typescript-{name}")));
    fs::create_dir_all(project.path("")).unwrap();
    project
}

/// Returns a project that has only its settings for the tools.
pub(super) fn project_without_sources(test: &str) -> Project {
    let project = Project::of("services/starter", test);
    fs::remove_dir_all(project.path("src")).unwrap();
    fs::create_dir(project.path("src")).unwrap();
    for file in ["starter.proto", LOCK] {
        fs::remove_file(project.path(file)).unwrap();
    }
    project
}

/// A node of the service `counts`, with its project.
struct Site {
    server: Server,
    project: Project,
}

impl Site {
    /// Starts a released project without data.
    fn released(test: &str) -> Site {
        let project = project_without_sources(test);
        project.write(PROTO, include_str!("migrations/counts.proto"));
        project.write(CODE, include_str!("migrations/src/counts.ts"));
        project.run("build").unwrap();
        project.edit(LOCK, "edition 2027", "released 1\nedition 2027");
        project.run("check").unwrap();
        Site::start(project)
    }

    /// Opens a fixture of release 0.4.0, whose project must build after the upgrade step for callers.
    fn of_fixture(fixture: &str) -> Site {
        Site::of_fixture_in(fixture, fixture)
    }

    fn of_fixture_in(folder: &str, fixture: &str) -> Site {
        let project = project_without_sources(folder);
        let file =
            concat!(env!("CARGO_MANIFEST_DIR"), "/typescript/migrations/release-0.4.0.tar.gz");
        let mut tar = Command::new("tar");
        run(tar
            .args(["-xzf", file, "--strip-components=1", fixture])
            .current_dir(project.path("")))
        .unwrap();
        project.edit(PROTO, "{ timer:", "{ public: false timer:");
        run(project.command(&[]).arg("check").env("CI", "true")).unwrap();
        Site::start(project)
    }

    fn start(project: Project) -> Site {
        Site { server: project.serve(&["--data", "data"], &[]), project }
    }

    fn run(&self, words: &str) -> Result<String, String> {
        self.project.run_at(&self.server, words)
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.project.path(file)).unwrap()
    }

    /// Returns the count of a number after one more request, or the refusal.
    fn add(&self, tenant: &str, n: u32) -> Result<String, String> {
        let request = Request::post("/add", &json!({ "n": n })).with("Onebox-Tenant", tenant);
        let response = self.server.connect().request(&request);
        match response.status {
            200 => {
                Ok(serde_json::from_slice::<Value>(&response.body).unwrap()["count"].to_string())
            }
            _ => Err(response.to_string()),
        }
    }

    fn rows(&self, tenant: &str, query: &str) -> Value {
        let request = Request::post("/onebox/v1/admin/sql", &json!({ "query": query }));
        self.server.connect().succeed(&request.with("Onebox-Tenant", tenant))["rows"].clone()
    }

    #[track_caller]
    fn check_rows(&self, tenant: &str, query: &str, expected: &Value) {
        assert_eq!(&self.rows(tenant, query), expected, "{query} in {tenant}");
    }

    /// Returns one column of a table in the exports of both tenants.
    fn exported(&self, table: &str, column: &str) -> Vec<u32> {
        let mut values = Vec::new();
        for tenant in ["default", "other"] {
            let file = format!("{tenant}-{table}.db");
            self.run(&format!("export --tenant {tenant} --out {file}")).unwrap();
            let database = rusqlite::Connection::open(self.project.path(&file)).unwrap();
            let mut query =
                database.prepare(&format!("SELECT {column} FROM {table} ORDER BY n")).unwrap();
            let rows = query.query_map([], |row| row.get::<_, u32>(0)).unwrap();
            values.extend(rows.map(Result::unwrap));
        }
        values
    }

    /// Leaves only the table `scores` of a migration, and replaces the option of its source.
    fn remove_migration(&self, old_source: &str, new_source: &str) {
        let totals = r#"option (onebox.table) = { id: 1 name: "totals" replaced_in_version: 2 key: ["n"] };"#;
        self.project.edit(PROTO, totals, "");
        self.project.edit(PROTO, old_source, new_source);
        self.project.write(CODE, include_str!("migrations/src/scores.ts"));
    }

    fn convert_totals(&self) {
        let function = "convert(Score, ({ n, count }) => ({ n, points: 10 * count })); apply(";
        self.project.edit(CODE, "apply(", function);
        self.project.edit(CODE, "{ apply,", "{ apply, convert,");
        self.project.edit(CODE, "Added }", "Added, Score }");
    }

    /// Checks the data of a fixture after its push, and then in a node that is restored from the log.
    fn check_counts_and_restore(self, query: &str, expected: &Value) {
        self.check_rows("other", query, expected);
        assert_eq!(["default", "other"].map(|it| self.add(it, 1).unwrap()), ["3", "3"]);
        self.check_restored(|restored| {
            assert_eq!(restored.add("other", 1).unwrap(), "4");
            restored.check_rows("default", "SELECT sum FROM sums", &json!([[7]]));
        });
    }

    /// Applies the whole log to an empty node, and checks that node. Returns the original one.
    fn check_restored(self, check: impl FnOnce(&Site)) -> Site {
        let Site { server, project } = self;
        let archive = project.0.url("archive");
        project.run_at(&server, &format!("backup --to {archive}")).unwrap();
        server.stop();
        project.run(&format!("archive verify --from {archive}")).unwrap();
        project.run(&format!("restore --from {archive} --data copy --events-only")).unwrap();
        // The check can edit the project, and pushes only to the copy.
        let serve = |project: Project, data: &str| Site {
            server: project.serve(&["--data", data], &[("ONEBOX_SERVICE", "stored")]),
            project,
        };
        let restored = serve(project, "copy");
        check(&restored);
        let Site { server, project } = restored;
        server.stop();
        fs::remove_dir_all(project.path("copy")).unwrap();
        fs::remove_dir_all(project.0.join("archive")).unwrap();
        serve(project, "data")
    }
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_released_project_changes_its_tables_with_one_push_and_protects_its_clients() {
    let (_turn, site) = (turn(), Site::released("released-changes"));
    let project = &site.project;
    site.add("default", 1).unwrap();
    project.edit(CODE, "sum ?? 0) + n", "sum ?? 0) - n + 9");
    check_error(site.run("push"), "the meaning of old events has changed");
    project.edit(CODE, "- n + 9", "+ n");

    // The event gets a field without a version, and the table another key and a first value.
    project.edit(PROTO, "{ id: 1 };", "{ id: 1 }; string note = 2;");
    project.edit(PROTO, r#""totals" key: ["n"] };"#, r#""totals" key: ["year", "n"] };"#);
    project.edit(
        PROTO,
        "count = 2;",
        r#"count = 2; uint32 year = 3 [(onebox.field).backfill = "27"];"#,
    );
    (0..2).for_each(|_| project.edit(CODE, "totals.get(n)", "totals.get(27, n)"));
    project.edit(CODE, "put({ n,", "put({ year: 27, n,");
    site.run("push").unwrap();
    assert_eq!(site.add("default", 1).unwrap(), "2");

    // The release has never had the copy that this push replaces.
    project.edit(PROTO, r#"["year", "n"]"#, r#"["n", "year"]"#);
    (0..2).for_each(|_| project.edit(CODE, "get(27, n)", "get(n, 27)"));
    site.run("push").unwrap();
    assert_eq!(site.add("default", 1).unwrap(), "3");
    site.run("rollback").unwrap();
    assert_eq!(site.add("default", 1).unwrap(), "4");

    let proto = site.read(PROTO);
    for (old, new, expected) in [
        ("uint32 count = 1;", "uint64 count = 1;", "released messages would be misread"),
        ("note = 2;\n  uint32 n", "note = 2; uint64 n", "released messages would be misread"),
        ("uint32 count = 2;", "uint32 times = 2;", "was released as `count`"),
        ("\"/add\"", "\"/count\"", "requests of clients would fail"),
    ] {
        project.edit(PROTO, old, new);
        check_error(project.run("build"), expected);
        project.write(PROTO, &proto);
    }
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_replay_has_the_version_of_apply_that_its_push_activates() {
    let (_turn, site) = (turn(), Site::released("replayed-version"));
    let project = &site.project;
    site.add("default", 1).unwrap();
    project.edit(PROTO, "edition: 2027", "edition: 2027 newest_version: 2");
    project.edit(CODE, ".count };", ".count + 100 * tx.version() };");
    project.edit(CODE, "count ?? 0) + 1", "count ?? 0) + 5 * rows.version()");
    project.edit(PROTO, r#"name: "totals""#, r#"name: "totals" from_events: true"#);
    let index = r#"index: { fields: ["sum"] since_version: 2 }"#;
    project.edit(PROTO, r#"name: "sums""#, &format!(r#"name: "sums" {index}"#));
    check_error(
        site.run("push --unchecked"),
        "remove the `since_version`, or push that index first",
    );
    project.edit(PROTO, index, "");
    site.run("push --unchecked --accept-loss=totals").unwrap();
    assert_eq!(site.add("default", 1).unwrap(), "220");
    check_error(site.run("rollback"), "the former rows of table totals");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn no_migration_begins() {
    let (_turn, site) = (turn(), Site::released("new-migration"));
    for verb in ["start", "switch", "back"] {
        check_error(site.run(&format!("migrate {verb}")), ONE_PUSH);
    }
    site.project.edit(PROTO, "edition: 2027", "edition: 2027 newest_version: 2");
    site.project.edit(PROTO, r#"name: "totals""#, r#"name: "totals" replaced_in_version: 2"#);
    check_error(site.project.run("build"), ONE_PUSH);
    // Without the lock, only the running version shows that the migration is new.
    fs::remove_file(site.project.path(LOCK)).unwrap();
    fs::remove_dir_all(site.project.path("generated")).unwrap();
    check_error(site.run("push --unchecked --accept-loss"), ONE_PUSH);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_push_ends_an_unfinished_rebuild_with_the_old_rows() {
    let (_turn, site) = (turn(), Site::of_fixture("rebuilding"));
    let site = site.check_restored(|restored| {
        assert_eq!(restored.exported("totals", "count"), [2; 4]);
        assert_eq!(restored.exported("scores", "points"), [20; 4]);
    });
    assert_eq!(["default", "other"].map(|it| site.add(it, 2).unwrap()), ["3", "3"]);
    assert!(site.run("migrate status").unwrap().contains(ONE_PUSH));
    for command in
        ["migrate switch", "migrate cancel", "migrate finish --wipe-after 1s", "rollback"]
    {
        check_error(site.run(command), ONE_PUSH);
    }
    site.project.edit(CODE, "a number is counted", "it counts");
    check_error(site.run("push --unchecked"), "which this cluster has not finished");

    site.remove_migration("rebuilt_in_version: 2", "");
    check_error(site.run("push --unchecked"), "the rows of table totals are deleted");
    check_error(site.run("push --unchecked --accept-loss"), "needs format 7");
    site.run("cluster format activate").unwrap();
    check_error(
        site.run("push --unchecked --accept-loss"),
        "left table scores without some writes",
    );
    assert_eq!(site.add("other", 3).unwrap(), "1");

    // A failed fill has deleted the progress, so no tenant may return to its old table.
    site.project.edit(PROTO, r#"name: "scores""#, r#"name: "scores" from_rows: "totals""#);
    site.convert_totals();
    site.project.edit(CODE, "10 * count", "-count");
    check_error(site.run("push --unchecked --accept-loss"), "Requests wait until a push ends");
    check_error(site.add("other", 1), "requests wait for the push that ends it");
    check_error(site.run("rollback"), "has begun");
    site.project.edit(CODE, "-count", "10 * count");
    site.run("push --accept-loss").unwrap();
    site.check_rows("other", "SELECT n, points FROM scores", &json!([[1, 20], [2, 30], [3, 10]]));
    assert_eq!(["default", "other"].map(|it| site.add(it, 1).unwrap()), ["3", "3"]);

    // The scratch tables of the rebuild would double the sums of a replay.
    site.project.edit(PROTO, r#"name: "sums""#, r#"name: "sums" from_events: true"#);
    site.run("push --trust-replay --accept-loss=sums").unwrap();
    site.check_restored(|it| it.check_rows("other", "SELECT sum FROM sums", &json!([[12]])));
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_push_ends_an_unfinished_conversion_with_the_events() {
    let (_turn, site) = (turn(), Site::of_fixture("converting"));
    let site = site.check_restored(|restored| {
        restored.check_rows("default", "SELECT n, count FROM totals", &json!([[1, 2], [2, 2]]));
        restored.check_rows("other", "SELECT n, points FROM scores", &json!([[1, 20], [2, 20]]));
        assert_eq!(restored.exported("totals", "count"), [2, 2, 1, 1]);
    });
    check_error(site.add("default", 1), ONE_PUSH);
    // This request sets a timer that is due at once, and counts 0.
    assert_eq!(site.add("other", 9).unwrap(), "1");

    site.run("cluster format activate").unwrap();
    site.remove_migration(CONVERTED, r#"from_rows: "totals""#);
    let code = site.read(CODE);
    site.convert_totals();
    check_error(
        site.run("push --unchecked --accept-loss"),
        "left table totals without some writes",
    );
    site.check_rows("other", "SELECT n FROM scores", &json!([[1], [2], [9]]));
    site.project.write(CODE, &code);
    site.project.edit(PROTO, r#"from_rows: "totals""#, "from_events: true");
    site.run("push --accept-loss").unwrap();
    await_condition("the timer has fired", || {
        site.rows("other", "SELECT n FROM scores WHERE n = 0") == json!([[0]])
    });
    await_condition("the fill has ended", || {
        site.run("migrate status").unwrap().contains("version 2 is active; no migration is pending")
    });
    site.check_counts_and_restore(
        "SELECT n, points FROM scores",
        &json!([[0, 10], [1, 20], [2, 20], [9, 10]]),
    );
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn rollbacks_remove_a_cancelled_conversion_in_format_6() {
    let (_turn, site) = (turn(), Site::of_fixture("cancelled"));
    for _ in 0..2 {
        check_error(site.add("other", 1), "requests wait for `onebox rollback`");
        site.run("rollback").unwrap();
    }
    assert_eq!(site.add("other", 1).unwrap(), "3");
}

/// A leader of release 0.4.0 could not remove the added values.
#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn an_added_value_ends_the_rollback_of_a_push_that_format_6_accepts() {
    let (_turn, site) = (turn(), Site::released("added-value"));
    site.project.edit(PROTO, "count = 2;", "count = 2; bool is_new = 3;");
    site.project.edit(CODE, "put({ n,", "put({ isNew: true, n,");
    site.run("push").unwrap();
    site.add("default", 1).unwrap();
    check_error(site.run("rollback --accept-loss"), "a row of table totals");
}

const BONUS: &str = r#"points = 2; uint32 bonus = 3 [(onebox.field).backfill = "7"];"#;

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_finished_migration_needs_no_edit_and_its_replaced_table_never_returns() {
    let (_turn, site) = (turn(), Site::of_fixture("finished-2027"));
    assert_eq!(site.add("other", 3).unwrap(), "1");
    site.project.edit(PROTO, "points = 2;", BONUS);
    site.project.edit(CODE, "put({ n, points", "put({ n, bonus: 7, points");
    check_error(site.run("push"), "needs format 7");
    site.run("cluster format activate").unwrap();
    site.run("push").unwrap();

    site.remove_migration(CONVERTED, r#"from_rows: "totals""#);
    site.convert_totals();
    check_error(
        site.run("push --unchecked --accept-loss"),
        "left table totals without some writes",
    );
    site.project.edit(PROTO, r#"from_rows: "totals""#, "");
    site.project.write(CODE, include_str!("migrations/src/scores.ts"));
    site.project.edit(CODE, "put({ n, points", "put({ n, bonus: 7, points");
    site.run("push --accept-loss").unwrap();
    let expected = json!([[20, 7], [20, 7], [10, 7]]);
    site.check_counts_and_restore("SELECT points, bonus FROM scores", &expected);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_decimal_in_a_key_needs_format_7() {
    let (_turn, site) = (turn(), Site::of_fixture_in("decimal-key", "finished-2027"));
    let table = r#"import "google/type/decimal.proto";
        message Rate {
          option (onebox.table) = { id: 90 name: "rates" key: ["rate"] };
          google.type.Decimal rate = 1;
        }"#;
    site.project.write(PROTO, &(site.read(PROTO) + table));
    check_error(site.run("push"), "Decimal or Money in a key or an index, needs format 7");
    site.run("cluster format activate").unwrap();
    site.run("push").unwrap();
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_first_push_over_edition_2026_changes_tables_and_names_its_losses() {
    let (_turn, site) = (turn(), Site::of_fixture("finished-2026"));
    assert!(site.read(LOCK).contains("edition 2027 since_version 3"));
    check_error(site.run("cluster format activate"), "push the upgraded project first");
    site.remove_migration(CONVERTED, "");
    site.project.edit(PROTO, "points = 2;", BONUS);
    site.project.edit(CODE, "put({ n, points", "put({ n, bonus: 7, points");
    check_error(site.run("push"), "the rows of table totals are deleted");
    check_error(site.run("push --accept-loss"), "needs format 7");
    site.run("cluster format activate").unwrap();
    site.run("push --accept-loss").unwrap();
    site.check_counts_and_restore("SELECT points, bonus FROM scores", &json!([[20, 7], [20, 7]]));
}
