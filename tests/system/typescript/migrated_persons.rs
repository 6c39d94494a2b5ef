//! Fills of tables with personal fields and with an added unique index, on an encrypted node.

use std::process::Command;

use serde_json::json;
use test_harness::{Server, await_condition, transcript};

use super::migrations::project_without_sources;
use super::{Project, check_error, run};
use crate::setup::client::Request;
use crate::turn;

/// The options of the tables, which all have the same fields.
const FIRST: &str = "id: 1 name: 't1' key: 'id'";
const MAILS: &str = "id: 2 name: 't2' key: 'id' from_rows: 't1'";
const NAMES: &str = "id: 3 name: 't3' key: 'id' from_rows: 't1'";
const BY_NOTE: &str = "id: 4 name: 't4' key: ['note', 'id'] from_events: true";
const UNIQUE_SEAT: &str = "index: { fields: 'seat' unique: true since_version: 2 }";

/// Each script defines `write` and `find`.
const PLAIN: &str = "const write = (db, it) => db.t1.put(it), find = (db, it) => db.t1.byMail(it);";
const SPLIT: &str = "
    const write = (db, it) => [db.t2.put(it), db.t3.put({ ...it, seat: 0 })];
    const find = (db, it) => db.t3.get(db.t2.byMail(it)?.id ?? 0);
    convert('a.v1.Row2', (old) => old);
    convert('a.v1.Row3', (old) => ({ ...old, seat: 0 }));";
const REPLAYED: &str =
    "const write = (db, it) => db.t4.put(it), find = (db, it) => db.t4.byMail(it);";

/// Writes the schema and the code of a version.
fn write(project: &Project, newest_version: u32, tables: &[&str], script: &str) {
    let fields = "uint32 id = 1 [(onebox.field).person_kind = 'member']; uint32 seat = 2;
        string note = 3;
        string mail = 4 [(onebox.field).personal = true];
        string name = 5 [(onebox.field).personal = true];";
    let tables = String::from_iter(tables.iter().map(|table| {
        let options = format!("index: {{ fields: 'mail' unique: true }} {table}");
        format!(
            "message Row{} {{ option (onebox.table) = {{ {options} }}; {fields} }}",
            &table[4..5]
        )
    }));
    let proto = format!(
        "syntax = 'proto3'; package a.v1;
        import 'google/api/annotations.proto'; import 'onebox/options.proto';
        service A {{
          option (onebox.service) = {{ edition: 2027 newest_version: {newest_version} }};
          rpc Save(Member) returns (Done) {{ option (google.api.http) = {{ post: '/save' body: '*' }}; }}
          rpc Find(Search) returns (Found) {{
            option (google.api.http) = {{ get: '/find/{{mail}}' }};
            option (onebox.method) = {{ read_only: true }};
          }}
        }}
        message Member {{ {fields} }} message Done {{}}
        message Search {{ string mail = 1; }} message Found {{ {fields} }}
        message Saved {{ option (onebox.event) = {{ id: 1 }}; {fields} }} {tables}"
    );
    project.write("a.proto", &proto);
    let code = format!(
        "import {{ apply, convert, feature, query }} from '#onebox';
        {script}
        feature('a.v1.Member', (tx, it) => (tx.record('a.v1.Saved', it), {{}}));
        query('a.v1.Search', (reader, {{ mail }}) => find(reader, mail) ?? {{}});
        apply('a.v1.Saved', (db, it) => void write(db, it));"
    );
    project.write("src/a.ts", &code);
}

struct Node {
    server: Server,
    project: Project,
}

fn command(project: &Project, words: &str) -> Command {
    let mut command = project.command(&[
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
        let project = project_without_sources(name);
        project.write("master", "b2xkIG9sZCBvbGQgb2xkIG9sZCBvbGQgb2xkIG9sZCA=");
        write(&project, 1, &[FIRST], PLAIN);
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

    fn push(&self, version: u32, tables: &[&str], script: &str) -> Result<String, String> {
        write(&self.project, version, tables, script);
        test_harness::with_consent("push --unchecked --accept-loss", |words| self.run(words))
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
            let find = Request::get(format!("/find/Mail-{id}"));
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
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_split_only_copies_personal_values() {
    let _turn = turn();
    let node = Node::start("split-persons");
    for change in ["name: 'invented'", "note: old.name"] {
        let script = SPLIT.replace("...old, seat: 0", &format!("...old, {change}"));
        let error = node.push(1, &[MAILS, NAMES], &script).unwrap_err();
        assert!(error.contains("the conversion to table t3 fails"), "{error}");
        assert!(!error.contains("Name-"), "{error}");
        node.check_members(&[2, 3]);
    }
    node.push(1, &[MAILS, NAMES], SPLIT).unwrap();
    node.check_members(&[2, 3]);
    node.save(4, 4);
    node.run("person erase 2 --yes").unwrap();
    node.check_members(&[3, 4]);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_replay_stops_at_the_equal_unique_values_of_two_persons() {
    let _turn = turn();
    let node = Node::start("equal-persons");
    let rename = |id: u32, name: &str| {
        let member = json!({ "id": id, "mail": format!("Mail-{id}"), "name": name });
        node.server.connect().succeed(&Request::post("/save", &member));
    };
    let table = format!("{BY_NOTE} index: {{ fields: 'name' unique: true }}");
    rename(4, "Name-2");
    let error = node.push(1, &[&table], REPLAYED).unwrap_err();
    assert!(error.contains(r#"("", 4) of table t4 has the same values"#), "{error}");
    assert!(!error.contains("Name-2"), "{error}");

    // Neither the duplicate of the past nor the value of an erased person stops the replay.
    rename(4, "Name-1");
    node.push(1, &[&table], REPLAYED).unwrap();
    assert_eq!(node.run("indexes check").unwrap(), "no duplicates\n");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn copies_and_replays_keep_erasures_and_lookups_and_hide_no_duplicates() {
    let _turn = turn();
    let node = Node::start("replayed-persons");
    node.save(3, 2);
    let indexed = format!("{FIRST} {UNIQUE_SEAT}");
    let pushed = node.push(2, &[&indexed], PLAIN).unwrap();
    assert!(pushed.contains("Mail-3") && pushed.contains("is not unique"), "{pushed}");
    node.await_metric("index_duplicates", 1);

    // The copy has the added index with its duplicate.
    node.push(2, &[&indexed.replace("key: 'id'", "key: ['note', 'id']")], PLAIN).unwrap();
    node.check_members(&[2, 3]);
    check_error(node.run("indexes check"), "table t1, index by_seat");
    node.save(3, 3);
    assert_eq!(node.run("indexes check").unwrap(), "no duplicates\n");

    let invented = REPLAYED.replace("t4.put(it)", "t4.put({ ...it, mail: 'invented' })");
    check_error(node.push(2, &[BY_NOTE], &invented), "the new apply fails on Saved");
    node.push(2, &[BY_NOTE], REPLAYED).unwrap();
    node.check_members(&[2, 3]);
    node.save(4, 3);
    node.run("person erase 2 --yes").unwrap();
    node.check_members(&[3, 4]);
    node.run(&format!("backup --to {}", archive(&node.project))).unwrap();
    run(&mut command(&node.project, "archive verify")).unwrap();
}
