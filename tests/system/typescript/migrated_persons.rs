//! Migrations of tables with personal fields and with an added unique index, on an encrypted node.

use std::fs;
use std::process::Command;

use serde_json::json;
use test_harness::{Server, await_condition, transcript};

use super::migrations::empty_project;
use super::{Project, bundle, check_error, run};
use crate::setup::client::Request;
use crate::turn;

/// The options of the tables, which all have the same fields.
const FIRST: &str = "id: 1 name: 't1' key: 'id'";
const MAILS: &str = "id: 2 name: 't2' key: 'id'";
const NAMES: &str = "id: 3 name: 't3' key: 'id'";
const BY_NOTE: &str = "id: 4 name: 't4' key: ['note', 'id']";
const UNIQUE_SEAT: &str = "index: { fields: 'seat' unique: true since_version: 2 }";

/// Each script defines `write` and `find`.
const PLAIN: &str = "const write = (db, it) => db.t1.put(it), find = (db, it) => db.t1.byMail(it);";
const SPLIT: &str = "
    const parts = (it) => ({ t2: { ...it, name: '' }, t3: { ...it, seat: 0 } });
    const whole = ({ t2, t3 }) => t2 && { ...t2, name: t3.name };
    const write = (db, it) =>
      db.version() < 2 ? db.t1.put(it) : [db.t2.put(parts(it).t2), db.t3.put(parts(it).t3)];
    const find = (db, it) => whole({ t2: db.t2.byMail(it), t3: db.t3.byMail(it) });
    onebox.convert('a.v1.Row1', { convert: (it) => parts(it), restore: (it) => whole(it) });";
const REBUILT: &str = "
    const write = (db, it) => (db.version() < 3 ? db.t1.put(it) : db.t4.put(it));
    const find = (db, it) => (db.version() < 3 ? db.t1 : db.t4).byMail(it);";

fn version([oldest, newest]: [u32; 2], tables: &[[&str; 2]], script: &str) -> Vec<u8> {
    let fields = "uint32 id = 1 [(onebox.field).person = true]; uint32 seat = 2; string note = 3;
        string mail = 4 [(onebox.field).personal = true];
        string name = 5 [(onebox.field).personal = true];";
    let tables = String::from_iter(tables.iter().map(|[table, more]| {
        let options = format!("{table} index: {{ fields: 'mail' unique: true }} {more}");
        format!(
            "message Row{} {{ option (onebox.table) = {{ {options} }}; {fields} }}",
            &table[4..5]
        )
    }));
    let proto = format!(
        "syntax = 'proto3'; package a.v1;
        import 'google/api/annotations.proto'; import 'onebox/options.proto';
        service A {{
          option (onebox.service) = {{ oldest_version: {oldest} newest_version: {newest} }};
          rpc Save(Member) returns (Done) {{ option (google.api.http) = {{ post: '/save' body: '*' }}; }}
          rpc Find(Search) returns (Found) {{ option (google.api.http) = {{ post: '/find' body: '*' }}; }}
        }}
        message Member {{ {fields} }} message Done {{}}
        message Search {{ {fields} }} message Found {{ {fields} }}
        message Saved {{ option (onebox.event) = {{ id: 1 }}; {fields} }} {tables}"
    );
    let features = "
        onebox.feature('a.v1.Member', (tx, it) => (tx.record('a.v1.Saved', it), {}));
        onebox.feature('a.v1.Search', (tx, { mail }) => find(tx, mail) ?? {});
        onebox.apply('a.v1.Saved', (db, it) => void write(db, it));";
    bundle(&proto, &format!("{script}{features}"))
}

struct Node {
    server: Server,
    project: Project,
}

fn command(project: &Project, words: &str) -> Command {
    let mut command = project.command(&[
        ("ONEBOX_SERVICE", "a.onebox"),
        ("ONEBOX_KEYRING", "keys"),
        ("ONEBOX_MASTER_KEY", "file:master"),
        ("ONEBOX_ARCHIVE", &archive(project)),
    ]);
    command.args(words.split_whitespace());
    command
}

fn archive(project: &Project) -> String {
    project.0.url("archive")
}

impl Node {
    /// Saves the members 1 to 3, and erases the first one.
    fn start(name: &str) -> Node {
        let project = empty_project(name);
        project.write("master", "b2xkIG9sZCBvbGQgb2xkIG9sZCBvbGQgb2xkIG9sZCA=");
        fs::write(project.path("a.onebox"), version([1, 1], &[[FIRST, ""]], PLAIN)).unwrap();
        run(&mut command(&project, "keyring create")).unwrap();
        let server =
            Server::run(command(&project, "serve --listen 127.0.0.1:0 --data data")).until_ready();
        let node = Node { server, project };
        (1..=3).for_each(|id| node.save(id, id));
        node.run("person erase 1 --yes").unwrap();
        node
    }

    /// Returns all that a verb has printed, including its warnings.
    fn run(&self, words: &str) -> Result<String, String> {
        let words = format!("{words} --at http://{}", self.server.address());
        let (code, text) = transcript(&mut command(&self.project, &words));
        if code == Some(0) { Ok(text) } else { Err(text) }
    }

    fn push(&self, code: &[u8], flags: &str) -> Result<String, String> {
        fs::write(self.project.path("a.onebox"), code).unwrap();
        self.run(&format!("push --unchecked {flags}"))
    }

    fn save(&self, id: u32, seat: u32) {
        let [mail, name] = ["Mail", "Name"].map(|kind| format!("{kind}-{id}"));
        let member = json!({ "id": id, "seat": seat, "mail": mail, "name": name });
        self.server.connect().succeed(&Request::post("/save", &member));
    }

    /// Checks that the lookups find exactly these members, with their names.
    #[track_caller]
    fn check_members(&self, expected: &[u32]) {
        for id in 1..=4 {
            let find = Request::post("/find", &json!({ "mail": format!("Mail-{id}") }));
            let found = self.server.connect().succeed(&find);
            match expected.contains(&id) {
                true => assert_eq!(found["name"], format!("Name-{id}")),
                false => assert_eq!(found["id"], 0),
            }
        }
    }

    fn await_metric(&self, name: &str, value: u32) {
        let line = format!("onebox_{name}{{partition=\"0\"}} {value}\n");
        await_condition(&line, || {
            let metrics = self.server.connect().request(&Request::get("/metrics")).body;
            String::from_utf8(metrics).unwrap().contains(&line)
        });
    }
}

#[test]
fn a_split_only_copies_personal_values() {
    let _turn = turn();
    let node = Node::start("split-persons");
    let converted = "converted_from: 't1'";
    let tables = [[FIRST, "replaced_in_version: 2"], [MAILS, converted], [NAMES, converted]];
    let split = |script: &str| version([1, 2], &tables, script);
    let cut = SPLIT.replace("=> parts(it)", "=> parts({ ...it, name: it.name.slice(0, 9) })");
    check_error(node.push(&split(&cut), "--migrate"), "convert has written a value");
    node.await_metric("migration_tenants_failed", 1);
    node.run("migrate cancel").unwrap();

    let leak = SPLIT.replace("=> whole(it)", "=> ({ ...whole(it), note: it.t3.name })");
    node.push(&split(&leak), "").unwrap();
    node.check_members(&[2, 3]);
    node.push(&split(&leak), "--migrate").unwrap();
    node.await_metric("migration_progress", 3);
    node.await_metric("migration_tenants_switched", 1);
    node.save(4, 4);
    node.save(2, 5);
    node.run("person erase 2 --yes").unwrap();
    node.check_members(&[3, 4]);
    check_error(node.run("migrate back"), "restore has copied a personal value");
    node.push(&split(SPLIT), "").unwrap();
    node.run("migrate back --tenant default").unwrap();
    node.check_members(&[3, 4]);
}

#[test]
fn a_rebuild_stops_at_the_equal_unique_values_of_two_persons() {
    let _turn = turn();
    let node = Node::start("equal-persons");
    let rename = |id: u32, name: &str| {
        let member = json!({ "id": id, "mail": format!("Mail-{id}"), "name": name });
        node.server.connect().succeed(&Request::post("/save", &member));
    };
    let unique_name = "rebuilt_in_version: 2 index: { fields: 'name' unique: true }";
    let tables = [[FIRST, "replaced_in_version: 2"], [BY_NOTE, unique_name]];
    let rebuilt = version([1, 2], &tables, &REBUILT.replace("< 3", "< 2"));
    rename(4, "Name-2");
    let error = node.push(&rebuilt, "--migrate").unwrap_err();
    assert!(error.contains(r#"("", 2) and ("", 4) of table t4"#), "{error}");
    assert!(!error.contains("Name-2"), "{error}");
    check_error(node.run("indexes check"), "table t4, index by_name");

    // Neither the duplicate of the past nor the value of an erased person stops the rebuild.
    rename(4, "Name-1");
    node.run("migrate cancel").unwrap();
    node.run("migrate start").unwrap();
    assert_eq!(node.run("indexes check").unwrap(), "no duplicates\n");

    // The old version accepts a duplicate after the search.
    let problem = r#"("", 3) and ("", 4) of table t4"#;
    rename(4, "Name-3");
    await_condition("the tenant has the problem", || {
        node.run("migrate status").unwrap_or_else(|text| text).contains(problem)
    });

    // A switch searches again, because the leader has not watched the tables since the last one.
    rename(4, "Name-4");
    node.run("migrate cancel").unwrap();
    node.push(&rebuilt, "--migrate").unwrap();
    node.run("migrate back").unwrap();
    rename(4, "Name-3");
    check_error(node.run("migrate switch --force"), problem);
}

#[test]
fn a_rebuild_keeps_erasures_and_lookups_and_hides_no_duplicates() {
    let _turn = turn();
    let node = Node::start("rebuilt-persons");
    node.save(3, 2);
    let pushed = node.push(&version([1, 2], &[[FIRST, UNIQUE_SEAT]], PLAIN), "").unwrap();
    assert!(pushed.contains("Mail-3") && pushed.contains("is not unique"), "{pushed}");

    let replaced = format!("{UNIQUE_SEAT} replaced_in_version: 3");
    let tables = [[FIRST, &replaced[..]], [BY_NOTE, "rebuilt_in_version: 3"]];
    let lower = REBUILT.replace("t4.put(it)", "t4.put({ ...it, mail: it.mail.toLowerCase() })");
    check_error(node.push(&version([2, 3], &tables, &lower), "--migrate"), "that is no copy");
    node.run("migrate cancel").unwrap();
    node.push(&version([2, 3], &tables, REBUILT), "--migrate").unwrap();
    node.check_members(&[2, 3]);

    // The census finds the tenant clean, before the standby version adds a duplicate.
    node.await_metric("index_duplicates", 1);
    node.save(3, 3);
    node.await_metric("index_duplicates", 0);
    node.save(4, 3);
    node.run("person erase 2 --yes").unwrap();
    node.check_members(&[3, 4]);
    node.run("migrate back").unwrap();
    node.check_members(&[3, 4]);
    node.await_metric("index_duplicates", 1);

    // The comparison may have noticed that only the new version accepts the duplicate.
    node.run("migrate switch --force").unwrap();
    node.run("migrate finish --wipe-after 1s").unwrap();
    node.push(&version([3, 3], &[[BY_NOTE, ""]], &PLAIN.replace("t1", "t4")), "").unwrap();
    node.check_members(&[3, 4]);
    node.run(&format!("backup --to {}", archive(&node.project))).unwrap();
    run(&mut command(&node.project, "archive verify")).unwrap();
    let replayed = run(&mut command(&node.project, "replay"));
    check_error(replayed, "version 1 of apply here, which this build has removed. Pass `--since`");
}
