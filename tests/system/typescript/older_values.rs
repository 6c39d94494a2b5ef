//! Values from before their mark or the keyring: the sealing of their rows, their erasure, the
//! receipt, and the keyring that personal fields require.

mod unsealed_rows;

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use onebox_schema::load::Checked;
use onebox_typescript::{Bundle, SchemaSource};
use serde_json::{Value, json};
use test_harness::{Server, await_condition, transcript};

use super::migrations::empty_project;
use super::{Project, check_error, run};
use crate::setup::client::Request;
use crate::turn;
use crate::world::assert_contains;

const SCRIPT: &str = "
    onebox.feature('a.v1.SaveRequest', (tx, it) => {
      tx.record('a.v1.Saved', it);
      if (it.id < 3) tx.schedule(tx.now() + 10n ** 15n, 'a.v1.FindRequest', it);
      return it;
    });
    onebox.feature('a.v1.DropRequest', (tx, it) => {
      if (it.id == 999) onebox.refuse('a.v1.Stranger', { id: it.id, mail: it.mail });
      tx.record('a.v1.Dropped', it);
      return {};
    });
    onebox.feature('a.v1.FindRequest', (tx, { id, mail }) =>
      (mail ? tx.members.byMail(mail) : tx.members.get(id)) ?? {});
    onebox.apply('a.v1.Saved', (db, it) => {
      db.members.put(it);
      if (it.id == 2) db.notes.put({ number: 1, text: it.mail, id: IS_MARKED ? it.id : 0 });
      db.mails.put({ id: it.id, mail: it.mail });
    });
    onebox.apply('a.v1.Dropped', (db, { id, aliases: [alias] }) => {
      if (id == 150) db.notes.delete(1);
      const row = db.members.get(id);
      if (row) db.members.put({ ...row, aliases: row.aliases.filter((it) => it !== alias) });
    });";

/// A version of the service. Before the marks, it writes a row of `notes` that names no person.
#[derive(Clone, Copy, Default)]
struct Source {
    is_marked: bool,
    is_rebuilt: bool,
}

const MARKED: Source = Source { is_marked: true, is_rebuilt: false };

impl Source {
    fn bundle(self) -> Vec<u8> {
        let script = format!("const IS_MARKED = {}; {SCRIPT}", self.is_marked);
        Bundle { schema: self.schema(), script, runtimes: [(1, 2)].into(), ..Bundle::default() }
            .to_code()
            .unwrap()
    }

    fn schema(self) -> SchemaSource {
        let Source { is_marked, is_rebuilt } = self;
        let [person, personal] = match is_marked {
            true => ["[(onebox.field).person_kind = 'member']", "[(onebox.field).personal = true]"],
            false => ["", ""],
        };
        let mail = format!("uint32 id = 1 {person}; string mail = 2 {personal};");
        let fields = format!("{mail} repeated string aliases = 3 {personal};");
        let methods = String::from_iter(["Save", "Drop", "Find"].map(|name| {
            let timer = if name == "Find" {
                "option (onebox.method) = { public: false timer: { key: 'id' } };"
            } else {
                ""
            };
            format!(
                "rpc {name}({name}Request) returns ({name}Response) {{
                   option (google.api.http) = {{ post: '/{}' body: '*' }}; {timer} }}",
                name.to_lowercase()
            )
        }));
        let messages = String::from_iter(["Save", "Drop", "Find"].map(|name| {
            format!("message {name}Request {{ {fields} }} message {name}Response {{ {fields} }}")
        }));
        let proto = format!(
            "syntax = 'proto3'; package a.v1;
            import 'google/api/annotations.proto'; import 'onebox/options.proto';
            service A {{ option (onebox.service) = {{ edition: 2027 }}; {methods} }} {messages}
            message Saved {{ option (onebox.event) = {{ id: 1 }}; {fields} }}
            message Dropped {{ option (onebox.event) = {{ id: 2 }}; {fields} }}
            message Stranger {{ option (onebox.refusal) = {{ code: NOT_FOUND message: 'no' }}; {mail} }}
            message Member {{
              option (onebox.table) = {{
                id: 1 name: 'members' key: 'id' index: {{ fields: 'mail' unique: true }}
                from_events: {is_rebuilt}
              }};
              {fields}
            }}
            message Mail {{ option (onebox.table) = {{ id: 3 name: 'mails' key: 'id' }}; {mail} }}
            message Note {{ option (onebox.table) = {{ id: 2 name: 'notes' key: 'number' }};
              uint32 number = 1; string text = 2 {personal}; uint32 id = 3 {person}; }}"
        );
        let main = "a.proto".to_owned();
        let files = BTreeMap::from([(main.clone(), proto)]);
        // Only a lock that continues the deployed one requests the replay.
        let deployed = if is_rebuilt { MARKED.schema().lock } else { None };
        let lock = Checked::of_texts(files.clone(), &main, deployed.as_deref()).unwrap().lock;
        SchemaSource { main, files, lock: Some(lock) }
    }
}

fn member(id: u32) -> Value {
    let aliases = ["first", "second", "third"].map(|it| format!("{it}-of-{id}!"));
    json!({ "id": id, "mail": format!("mail-of-{id}!"), "aliases": aliases })
}

/// A single node without settings for a keyring.
struct Site(Project);

impl Site {
    fn new(name: &str, source: Source) -> Site {
        let site = Site(empty_project(name));
        site.write(source);
        site
    }

    fn write(&self, source: Source) {
        fs::write(self.0.path("a.onebox"), source.bundle()).unwrap();
    }

    fn command(&self, words: &str) -> Command {
        let archive = self.0.0.url("archive");
        let mut command =
            self.0.command(&[("ONEBOX_SERVICE", "a.onebox"), ("ONEBOX_ARCHIVE", &archive)]);
        command.args(words.replace("ARCHIVE", &archive).split(' '));
        command
    }

    fn serve(&self) -> Server {
        Server::run(self.command("serve --listen 127.0.0.1:0")).until_ready()
    }

    fn serve_without_keyring(&self) -> Server {
        let mut serve = self.command("serve --listen 127.0.0.1:0");
        serve.env("ONEBOX_WITHOUT_KEYRING", "true");
        Server::run(serve).until_ready()
    }

    fn run(&self, words: &str) -> Result<String, String> {
        run(&mut self.command(words))
    }

    fn push(&self, source: Source, flags: &str) -> Result<String, String> {
        self.write(source);
        self.run(&format!("push --unchecked {flags}--at data"))
    }
}

#[track_caller]
fn post(server: &Server, path: &str, body: Value) -> Value {
    server.connect().succeed(&Request::post(path, &body))
}

fn get(server: &Server, path: &str) -> String {
    server.connect().succeed(&Request::get(path)).to_string()
}

#[test]
fn older_values_are_sealed_erased_and_named_in_the_receipt() {
    let _turn = turn();
    let site = Site::new("older-values", Source::default());
    let server = site.serve_without_keyring();
    let save = |id: u32| Request::post("/save", &member(id)).keyed(id.to_string());
    let mut connection = server.connect();
    // One step seals fewer rows.
    for id in 1..=150 {
        connection.succeed(&save(id));
    }
    let refused = connection.request(&Request::post("/drop", &member(999)).keyed("refused"));
    assert_eq!(refused.json()["code"], "NOT_FOUND");
    site.push(MARKED, "").unwrap();
    post(&server, "/drop", json!({ "id": 3, "aliases": ["first-of-3!"] }));
    post(&server, "/save", member(151));
    await_condition("the row without a person is a problem", || {
        get(&server, "/onebox/v1/admin/cluster").contains("1 rows of the table notes stay unsealed")
    });
    server.stop();

    site.run("keyring setup").unwrap();
    let server = site.serve();
    site.run("keyring activate").unwrap();
    post(&server, "/drop", json!({ "id": 3, "aliases": ["second-of-3!"] }));
    post(&server, "/save", member(152));
    check_preview(&site);
    await_condition("no row is left with a public key", || {
        let receipt = site.run("person erase 151 --yes").unwrap();
        assert_contains(&receipt, "1 value of a.v1.Saved.mail in events, from before the keyring");
        !receipt.contains("in rows, from before")
    });
    assert_contains(site.run("person erase 999 --yes").unwrap(), "1 value of a.v1.Stranger.mail");
    let receipt = site.run("person erase 1 --yes").unwrap();
    assert_contains(&receipt, "3 values of a.v1.Saved.aliases in events, from before the mark");
    assert_contains(&receipt, "1 value of a.v1.FindRequest.mail in timers, from before the mark");
    assert_contains(&receipt, "1 value of a.v1.Note.text in rows, in clear text and without a");
    assert!(!receipt.contains("-of-") && receipt.starts_with("receipt"), "{receipt}");

    // The verbs have the bundle from before the marks.
    site.write(Source::default());
    let query = json!({ "query": "SELECT * FROM events" });
    for output in [
        get(&server, "/onebox/v1/events?type=Saved"),
        get(&server, "/onebox/v1/events?type=onebox.TimerSet"),
        get(&server, "/onebox/v1/admin/rows?table=members"),
        get(&server, "/onebox/v1/admin/timers"),
        post(&server, "/onebox/v1/admin/sql", query).to_string(),
        [1, 2].map(|id| server.connect().succeed(&save(id)).to_string()).concat(),
        site.run("log").unwrap(),
        site.run("timers").unwrap(),
    ] {
        assert!(output.contains("mail-of-2!") && !output.contains("-of-1!"), "{output:.2000}");
    }
    site.write(MARKED);
    assert!(!site.run("person export 1 --at data").unwrap().contains("-of-1!"));
    post(&server, "/save", json!({ "id": 153, "mail": "mail-of-1!" }));

    // The marked code cannot write the row without a person again, so that row must go.
    post(&server, "/drop", json!({ "id": 150 }));

    // A replay, a compaction and a rebuild apply the old events again, among them the two removals.
    site.run("backup --to ARCHIVE").unwrap();
    let replayed = site.run("replay").unwrap_err();
    assert_contains(&replayed, "the row (1) of table notes differs");
    assert_contains(&replayed, "differences: 1;");
    site.run("archive compact").unwrap();
    site.run("archive verify").unwrap();
    site.push(Source { is_rebuilt: true, ..MARKED }, "--yes --accept-loss=members ").unwrap();
    assert_eq!(post(&server, "/find", json!({ "id": 3 }))["aliases"], json!(["third-of-3!"]));
    assert_eq!(post(&server, "/find", json!({ "mail": "mail-of-1!" }))["id"], 153);
    assert_eq!(post(&server, "/find", json!({ "id": 1 }))["mail"], "");
    await_condition("the rebuilt rows are sealed", || {
        !site.run("person erase 1 --yes").unwrap().contains("in rows, from before")
    });
}

#[test]
fn the_export_of_a_moment_before_a_mark_lacks_the_erased_person() {
    let _turn = turn();
    let site = Site::new("older-export", Source::default());
    site.run("keyring setup").unwrap();
    let server = site.serve();
    for id in [1, 2] {
        post(&server, "/save", member(id));
    }
    let before = site.0.0.url("before");
    site.run(&format!("backup --to {before}")).unwrap();
    site.push(MARKED, "").unwrap();
    site.run("keyring activate").unwrap();
    site.run("person erase 1 --yes").unwrap();
    site.run(&format!("export --from {before} --out rows.sqlite")).unwrap();
    let rows = String::from_utf8_lossy(&fs::read(site.0.path("rows.sqlite")).unwrap()).into_owned();
    assert!(rows.contains("mail-of-2!") && !rows.contains("-of-1!"));
}

#[test]
fn an_erasure_ends_the_rollback_of_a_mark() {
    let _turn = turn();
    let site = Site::new("older-rollback", Source::default());
    let server = site.serve_without_keyring();
    post(&server, "/drop", member(1));
    site.push(MARKED, "").unwrap();
    site.run("rollback --at data").unwrap();
    site.push(MARKED, "").unwrap();
    site.run("person erase 1 --yes --rows-only").unwrap();
    check_error(site.run("rollback --at data"), "the erasure of a person");
}

/// Without a terminal, the verb shows the person and erases nothing.
fn check_preview(site: &Site) {
    let preview = |id| transcript(&mut site.command(&format!("person erase {id}"))).1;
    assert_contains(preview(4), "1 row in the table members");
    assert_contains(preview(4), "\"mail-of-4!\"");
    assert_contains(preview(998), "NOTHING in the tenant default names");
}

#[test]
fn no_personal_value_is_stored_without_a_keyring() {
    let _turn = turn();
    let check_protected = |site: &Site, server: &Server| {
        post(server, "/save", member(7));
        assert_contains(site.run("person erase 7 --yes").unwrap(), "still in files: no value");
    };
    let site = Site::new("keyring-at-start", MARKED);
    check_error(site.run("serve --listen 127.0.0.1:0"), "onebox keyring setup --data ./data");
    site.run("keyring setup --data ./data").unwrap();
    let server = site.serve();
    check_protected(&site, &server);

    let mut elsewhere = site.command("person erase 7 --yes --at data");
    assert_contains(run(elsewhere.env("ONEBOX_DATA", "elsewhere")).unwrap(), "key destroyed");

    // The files of a tenant outlive its rows.
    post(&server, "/onebox/v1/tenants", json!({ "name": "gone" }));
    site.run("tenant erase gone --yes --rows-only").unwrap();
    assert_contains(site.run("person erase 7 --tenant gone --yes").unwrap(), "key destroyed");
    assert_contains(site.run("keyring show").unwrap(), "erased persons: 2");

    // A new machine has only the backup, the spare copy and its master key.
    site.run("keyring save --to spare").unwrap();
    site.run("backup --to file").unwrap();
    let on_new_machine = |words: &str| run(site.command(words).env("ONEBOX_DATA", "new"));
    let refusal = on_new_machine("restore --from file --rehearse").unwrap_err();
    assert!(refusal.contains("need the keyring") && !refusal.contains("OTHER_SCHEMA"), "{refusal}");
    check_error(on_new_machine("keyring load --from spare"), "new-keys/master.key");
    let folder = site.command("").get_current_dir().unwrap().to_owned();
    std::fs::create_dir(folder.join("new-keys")).unwrap();
    std::fs::copy(folder.join("data-keys/master.key"), folder.join("new-keys/master.key")).unwrap();
    on_new_machine("keyring load --from spare").unwrap();
    assert_contains(on_new_machine("restore --from file --rehearse").unwrap(), "are correct");
    assert_contains(on_new_machine("restore --from file --data new").unwrap(), "DIR-keys");

    let site = Site::new("keyring-at-push", Source::default());
    let server = site.serve();
    check_error(site.push(MARKED, ""), "onebox keyring setup");
    site.run("keyring setup").unwrap();
    server.stop();
    let server = site.serve();
    site.push(MARKED, "").unwrap();
    check_protected(&site, &server);
}
