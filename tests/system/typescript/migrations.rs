//! Migrations and compaction rules of a pushed service. The random operator runs them on clusters.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use std::{fs, thread};

use onebox::generic_server::check_project;
use onebox_typescript::Version;
use serde_json::json;
use test_harness::{Server, TestFolder, await_condition};

use super::tallies::{FIRST, NONE, OTHER_KEY, RULE, SPLIT, Source};
use super::{Project, check_error, run};
use crate::cluster::membership::SetOnDrop;
use crate::setup::client::Request;
use crate::turn;

pub(super) fn empty_project(name: &str) -> Project {
    let project = Project(TestFolder::new(&format!("typescript-{name}")));
    fs::create_dir_all(project.path("")).unwrap();
    project
}

fn run_with(project: &Project, source: &Source, words: &str) -> Result<String, String> {
    fs::write(project.path("next.onebox"), source.bundle()).unwrap();
    run(project.command(&[("ONEBOX_SERVICE", "next.onebox")]).args(words.split(' ')))
}

struct Node {
    server: Server,
    project: Project,
    archive: String,
}

impl Node {
    fn start(name: &str, first: &Source) -> Node {
        let project = empty_project(name);
        fs::write(project.path("first.onebox"), first.bundle()).unwrap();
        let archive = project.0.url("archive");
        let settings = [("ONEBOX_SERVICE", "first.onebox"), ("ONEBOX_ARCHIVE", &archive)];
        Node { server: project.serve(&["--data", "data"], &settings), project, archive }
    }

    fn run(&self, words: &str) -> Result<String, String> {
        self.project.run_at(&self.server, words)
    }

    fn push(&self, source: &Source, flags: &str) -> Result<String, String> {
        let words = format!("push --unchecked --at http://{} {flags}", self.server.address());
        run_with(&self.project, source, words.trim_end())
    }

    /// Runs a verb of `archive` with a script that cannot apply any event.
    fn archive(&self, verb: &str) -> Result<String, String> {
        self.run(&format!("backup --to {}", self.archive))?;
        let broken = Source::plain(1, FIRST).with("db.totals.put", "broken");
        run_with(&self.project, &broken, &format!("archive {verb} --from {}", self.archive))
    }

    fn await_status(&self, text: &str) {
        await_condition(text, || self.run("migrate status").unwrap().contains(text));
    }
}

/// Sends the requests with these numbers, and checks each response.
fn add(server: &Server, requests: impl Iterator<Item = u32>) {
    let mut connection = server.connect();
    for number in requests {
        let response = connection.succeed(&Request::post("/add", &json!({ "n": number % 100 })));
        assert_eq!(response["count"], number / 100 + 1);
    }
}

#[cfg_attr(feature = "long", test)]
#[cfg_attr(not(feature = "long"), allow(dead_code))]
fn tables_are_split_rebuilt_and_dropped_under_load() {
    let _turn = turn();
    let node = Node::start("migrations", &Source::plain(1, FIRST));
    let (server, is_done) = (&node.server, AtomicBool::new(false));
    add(server, 0..300);
    thread::scope(|scope| {
        let paced = (300..).inspect(|_| thread::sleep(Duration::from_millis(5)));
        scope.spawn(|| add(server, paced.take_while(|_| !is_done.load(Relaxed))));
        let _done = SetOnDrop(&is_done);
        let cleaned = Source::plain(2, SPLIT);
        node.push(&Source::split(), "").unwrap();
        check_error(node.push(&cleaned, ""), "raise oldest_version only after");
        let later = Source::split().with("newest_version: 2", "newest_version: 3");
        check_error(node.push(&later, ""), "keep newest_version at 2");
        assert!(
            node.push(&Source::split(), "--migrate").unwrap().contains("converts t1 to t2, t3")
        );
        check_error(node.run("rollback"), "running migration");
        node.run("migrate cancel").unwrap();
        node.run("rollback").unwrap();

        node.push(&Source::split(), "--migrate").unwrap();
        node.run("migrate finish --wipe-after 1s").unwrap();
        check_error(node.run("rollback"), "begin using table t1");
        node.push(&cleaned, "").unwrap();
        node.await_status("no migration is pending");

        node.push(&Source::rebuilt(3, SPLIT, OTHER_KEY), "--migrate").unwrap();
        node.run("migrate back").unwrap();
        node.run("migrate switch").unwrap();
        // `onebox dev` finishes the previous migration by itself.
        node.push(&Source::rebuilt(4, OTHER_KEY, NONE), "--dev").unwrap();
        node.await_status("version 4 drops t4");
        check_error(node.run("sql select*from(t4)"), "is replaced in version 4");
        node.run("migrate back").unwrap();
        node.run("sql select*from(t4)").unwrap();
    });
    node.archive("verify").unwrap();
}

#[cfg_attr(feature = "long", test)]
#[cfg_attr(not(feature = "long"), allow(dead_code))]
fn a_failure_of_the_new_code_stops_only_the_migration() {
    let _turn = turn();
    let first = Source::plain(1, NONE);
    let node = Node::start("failed-migrations", &first);
    add(&node.server, 0..100);
    let added = Source::rebuilt(2, NONE, OTHER_KEY);
    let before_write = |code| added.with("db.t4.put", &format!("{code}; db.t4.put"));
    check_error(node.push(&before_write("while (n === 70)"), "--migrate"), "fails on Added");
    node.run("migrate cancel").unwrap();
    node.push(&first, "").unwrap();

    // The rows of 64 old events exceed a step, and those of one new event exceed a request.
    let large = "for (let i = 0; i < (count > 1 ? 999 : n < 12 ? 1 : 0); i++) \
                 db.t4.put({ padding: 'x'.repeat(1e5) })";
    node.push(&before_write(large), "").unwrap();
    node.run("migrate start").unwrap();
    add(&node.server, 100..110);
    node.await_status("has failed: the standby version");
    node.push(&added, "--dev").unwrap();
    node.await_status("new tables: default");
    add(&node.server, 110..210);
}

#[test]
fn a_new_cluster_needs_no_migration_and_compacts_with_the_pushed_rules() {
    let _turn = turn();
    let node = Node::start("compaction-rules", &Source::split().with(RULE, ""));
    node.await_status("version 2 is active; no migration is pending");
    add(&node.server, 0..300);
    let kept = node.archive("compact").unwrap();
    assert!(kept.contains("300 of 300 events"), "{kept}");
    node.push(&Source::split().with("times: times +", "times: 2 +"), "").unwrap();
    check_error(node.archive("compact"), "the first differing row is in table t2");
    node.push(&Source::split(), "").unwrap();
    let summed = node.archive("compact").unwrap();
    assert!(summed.contains("100 of 300 events"), "{summed}");
    add(&node.server, 300..350);
    node.push(&Source::rebuilt(3, SPLIT, OTHER_KEY), "").unwrap();
    node.run(&format!("migrate start --compacted {}", node.archive)).unwrap();
    node.run("migrate switch").unwrap();
    add(&node.server, 350..450);
}

#[test]
fn the_specs_find_wrong_conversions_rebuilds_and_rules() {
    let check = |source: &Source| {
        let version = Version::load(&source.bundle())?;
        check_project(&(version as _), None).map(|count| count.to_string())
    };
    let (split, rebuilt) = (Source::split(), Source::rebuilt(2, FIRST, OTHER_KEY));
    for source in [&split, &rebuilt, &split.with(RULE, "")] {
        assert_eq!(check(source).unwrap(), "1");
    }
    for (source, expected) in [
        (split.with("2 * t2.count", "t2.count"), "check `restore`"),
        (split.with("({ t2: {", "({ t9: {"), "but not to t9"),
        (split.with("=> ({ t2: {", "=> void ({ t2: {"), "must return an object"),
        (split.with("({ t2: { n,", "({ t2: { n: 7,"), "changes the key"),
        (split.with("({ t2: { n,", "({ t2: { n: Date.now(),"), "cannot read the time"),
        (rebuilt.with("read(tx, n)", "tx.t4.get('key', n).count"), "exists from version 2"),
        (split.with("times: times +", "times: 2 +"), "the first differing row"),
        (split.with("group(0, n)", "group(256, n)"), "from 0 to 255"),
        (split.with("group(0, n)", "group(0, 'x'.repeat(5000))"), "exceeds 4096 bytes"),
        (split.with("group(0, n)", "group(0, undefined)"), "the key of a group"),
    ] {
        check_error(check(&source), expected);
    }
    let (project, unmarked) = (empty_project("unmarked-rule"), split.with("compact: true", ""));
    check_error(run_with(&project, &unmarked, "check"), "needs `compact: true`");
}

#[cfg_attr(feature = "long", test)]
#[cfg_attr(not(feature = "long"), allow(dead_code))]
fn the_simulator_runs_the_migration_of_a_project() {
    let _turn = turn();
    let project = empty_project("simulated-migrations");
    for source in [Source::split(), Source::rebuilt(2, FIRST, OTHER_KEY)] {
        let report =
            run_with(&project, &source, "simulate --seed 1 --seeds 2 --duration 5s --jobs 1");
        assert!(report.as_ref().unwrap().contains("migration: tenant Switched"), "{report:?}");
    }
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_conversion_has_types() {
    let project = Project::of("services/starter", "typed-conversion");
    let proto = super::pushes::PROTO;
    project.edit(proto, "edition: 2027", "edition: 2027 newest_version: 2");
    let tables = r#"
        message Tag { option (onebox.table) = { id: 7 name: "tags" key: ["id"] replaced_in_version: 2 }; uint64 id = 1; }
        message NewTag { option (onebox.table) = { id: 8 name: "new_tags" key: ["id"] converted_from: "tags" }; uint64 id = 1; }
        service Starter {"#;
    project.edit(proto, "service Starter {", tables);
    project.write(
        "src/tags.ts",
        r##"import { convert } from "#onebox";
        import { Tag } from "#schema";
        convert(Tag, { convert: ({ id }) => ({ newTags: { id } }), restore: (it) => it.newTags! });"##,
    );
    project.run("check").unwrap();
    project.edit("src/tags.ts", "it.newTags", "it.tags");
    check_error(project.run("check"), "Property 'tags' does not exist");
}
