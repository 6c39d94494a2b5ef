//! `restore --staging`, from an encrypted cluster whose names became personal in its second
//! version.

use std::io::ErrorKind;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use test_harness::{Server, await_condition};

use super::pushes::PROTO;
use super::{Project, check_error, run};
use crate::setup::client::{Request, text};

const DECLARATIONS: &str = r#"
message Ping { option (onebox.call) = { endpoint: "bank" post: "/ping" returns: "Done" }; }
message Done {}
message RemindRequest { uint64 reminded = 1; string greeting = 2; }
message PingedRequest { Done response = 1; string refusal = 2; }
service Starter {
  rpc Remind(RemindRequest) returns (Done) {
    option (onebox.method) = { timer: { key: ["reminded"] } };
  }
  rpc Pinged(PingedRequest) returns (Done);"#;

const REMINDERS: &str = r##"import { feature } from "#onebox";
import { ItemAdded, Ping, Pinged, Remind } from "#schema";
feature(Remind, (tx, { greeting }) => {
  tx.callEndpoint(Ping, {}, { reply: [Pinged, {}] });
  const item = tx.newId();
  tx.record(ItemAdded, { item, name: `reminder ${item} (${greeting})` });
  return {};
});
feature(Pinged, () => ({}));"##;

/// Returns the starter with a map and a time in its event, and the time in its row and in an index.
pub(super) fn new_project(test: &str) -> Project {
    let project = Project::of("services/starter", test);
    std::fs::remove_file(project.path("schema.lock")).ok();
    project.edit(PROTO, "import ", "import \"google/protobuf/timestamp.proto\";\nimport ");
    project.edit(
        PROTO,
        "message ItemAdded {",
        "message ItemAdded { map<string, string> labels = 3; google.protobuf.Timestamp due = 4;",
    );
    project.edit(PROTO, "message Item {", "message Item { google.protobuf.Timestamp at = 3;");
    project.edit(PROTO, "unique: true }", "unique: true }, { fields: [\"at\", \"name\"] }");
    project.edit("src/add_item.ts", "id: item, name", "id: item, name, at: rows.now()");
    project
}

pub(super) fn mark_names(project: &Project) {
    let proto = std::fs::read_to_string(project.path(PROTO)).unwrap();
    let proto = ["name = 2", "greeting = 2", "name = 1"].iter().fold(proto, |proto, field| {
        proto.replace(&format!("{field};"), &format!("{field} [(onebox.field).personal = true];"))
    });
    let owner = "[(onebox.field).person_kind = 'member']";
    project.write(PROTO, &proto.replace("reminded = 1;", &format!("reminded = 1 {owner};")));
    project.edit(PROTO, "max_length: 100", "max_length: 100 personal: true");
    project.edit(PROTO, "new_id: true", "new_id: true person_kind: 'member'");
    project.edit(PROTO, "uint64 id = 1", &format!("uint64 id = 1 {owner}"));
    project.edit(PROTO, "NameTaken {", &format!("NameTaken {{ uint64 item = 2 {owner};"));
}

/// Adds a table that a replay of all events fills.
pub(super) fn add_rebuilt_table(project: &Project) {
    let table = r#"message Seen {
      option (onebox.table) = { id: 2 name: "seen" key: ["item"] from_events: true };
      uint64 item = 1;
    }
    message Item {"#;
    project.edit(PROTO, "message Item {", table);
    project.edit("src/add_item.ts", "rows.items.put", "rows.seen.put({ item }); rows.items.put");
}

pub(super) fn add(name: &str) -> Request {
    Request::post("/v1/items", &json!({ "name": name }))
}

pub(super) fn names(server: &Server) -> Vec<String> {
    let list = server.connect().succeed(&Request::get("/v1/items"));
    list["items"].as_array().unwrap().iter().map(|it| text(&it["name"]).to_owned()).collect()
}

pub(super) fn files_with(folder: &Path, words: &[&str]) -> String {
    let mut grep = Command::new("grep");
    run(grep.args(["-rlF", &words.join("\n")]).arg(folder)).unwrap_or_else(|errors| errors)
}

#[test]
#[ignore = "needs esbuild; run tests/all"]
fn a_staging_copy_works_without_personal_values_keys_and_outgoing_work() {
    let project = new_project("staging");
    project.edit(PROTO, "service Starter {", DECLARATIONS);
    project.write("src/reminders.ts", REMINDERS);
    let timer =
        "tx.schedule(tx.now(), Remind, { reminded: item, greeting: name }); return { item }";
    project.edit("src/add_item.ts", "return { item }", timer);
    project.edit("src/add_item.ts", "{ AddItem,", "{ AddItem, Remind,");
    project.write("master", "b2xkIG9sZCBvbGQgb2xkIG9sZCBvbGQgb2xkIG9sZCA=");
    let outside = TcpListener::bind("127.0.0.1:0").unwrap();
    outside.set_nonblocking(true).unwrap();
    let address = outside.local_addr().unwrap().to_string();
    let archive = format!("file://{}", project.path("archive").display());
    let settings = [
        ("ONEBOX_KEYRING", "keys"),
        ("ONEBOX_MASTER_KEY", "file:master"),
        ("ONEBOX_ARCHIVE", &archive),
        ("ONEBOX_ENDPOINTS", &format!("bank=http://{address}")),
    ];
    let verb = |words: &str| run(project.command(&settings).args(words.split(' '))).unwrap();
    verb("keyring create");
    let production = project.serve(&[], &settings);
    verb("pause --at data");
    let token = verb("keys create ann --role admin --at data");
    let subscription =
        verb(&format!("subscription create mails --url http://{address}/ --at data"));
    let secret = subscription.split_whitespace().find(|it| it.starts_with("whsec_")).unwrap();
    production.connect().succeed(&add("Annabel").keyed("Annabel"));
    production.connect().succeed(&add("Balthasar"));
    verb("backup --to unmarked.backup --at data");
    mark_names(&project);
    // No row of the copy may keep this field after its retirement.
    let nick = "string nick = 9 [(onebox.field).personal = true];";
    project.edit(PROTO, "message Item {", &format!("message Item {{ {nick}"));
    project.edit("src/add_item.ts", "id: item,", "id: item, nick: name,");
    verb("push --unchecked --at data");
    production.connect().succeed(&add("Casimir"));
    project.edit(PROTO, nick, "reserved 9;");
    project.edit("src/add_item.ts", " nick: name,", "");
    verb("push --unchecked --accept-loss=items.nick --at data");
    verb(&format!("backup --to {archive} --at data"));
    production.stop();

    let private = ["Annabel", "Balthasar", "Casimir", secret];
    for (from, data) in [("unmarked.backup", "early"), (&archive, "copy")] {
        let report = verb(&format!("restore --from {from} --data {data} --staging"));
        assert!(report.contains("omitted API keys: 1") && !report.contains("valid"), "{report}");
        assert_eq!(files_with(&project.path(data), &private), "");
        assert_ne!(files_with(&project.path(data), &["RemindRequest"]), "");
    }
    for file in ["keys", "archive"] {
        std::fs::remove_dir_all(project.path(file)).unwrap();
    }
    let flags = ["--data", "copy", "--peer-listen", "127.0.0.1:0", "--peers", &address];
    let copy = project.serve(&flags, &settings);
    let at_copy = |words: &str| project.run_at(&copy, words);
    assert_eq!(names(&copy), ["", "", ""]);
    let events = at_copy("events --json --type ItemAdded").unwrap();
    let event_name = |line: &str| line.parse::<Value>().unwrap()["data"]["name"].take();
    assert_eq!(Vec::from_iter(events.lines().map(event_name)), ["", "", ""]);
    check_error(at_copy(&format!("events --token {}", token.trim())), "key is unknown");

    copy.connect().succeed(&add("Annabel").keyed("Annabel"));
    assert_eq!(copy.connect().request(&add("Annabel")).code(), "ALREADY_EXISTS");
    at_copy("resume").unwrap();
    await_condition("the timers have fired", || names(&copy).len() == 8);
    let without_id = |name: &String| name.replace(char::is_numeric, "");
    let new = ["Annabel", "reminder  ()", "reminder  ()", "reminder  ()", "reminder  (Annabel)"];
    assert_eq!(Vec::from_iter(names(&copy)[3..].iter().map(without_id)), new);
    copy.await_line("a delivery failed");
    add_rebuilt_table(&project);
    at_copy("push --unchecked --yes").unwrap();
    let count = json!({ "query": "select count(*) from seen" });
    assert_eq!(
        copy.connect().succeed(&Request::post("/onebox/v1/admin/sql", &count))["rows"],
        json!([[8]])
    );
    project.run("backup --to seen.backup --at copy").unwrap();
    copy.stop();
    let behind = new_project("staging-behind");
    mark_names(&behind);
    let mut restore = behind.command(&[]);
    restore.args(["restore", "--staging", "--data", "copy", "--from"]);
    let report = run(restore.arg(project.path("seen.backup"))).unwrap();
    assert!(
        report.contains("wrote the staging copy") && !report.contains("omitted rows"),
        "{report}"
    );
    assert_eq!(outside.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
    assert!(!project.path("archive").exists());
}

#[test]
#[ignore = "needs esbuild; run tests/all"]
fn a_staging_copy_records_its_rows_again_despite_a_unique_index() {
    let project = new_project("staging-again");
    mark_names(&project);
    let method = r#"message TouchRequest {} message TouchResponse {}
    service Starter {
      rpc Touch(TouchRequest) returns (TouchResponse) {
        option (google.api.http) = { post: "/v1/touch" body: "*" };
      }"#;
    project.edit(PROTO, "service Starter {", method);
    let feature = r##"import { feature } from "#onebox";
    import { ItemAdded, Touch } from "#schema";
    feature(Touch, (tx) => {
      for (const { id, name } of tx.items.all().toArray()) tx.record(ItemAdded, { item: id, name });
      return {};
    });"##;
    project.write("src/touch.ts", feature);
    project.write("master", "b2xkIG9sZCBvbGQgb2xkIG9sZCBvbGQgb2xkIG9sZCA=");
    let settings = [("ONEBOX_KEYRING", "keys"), ("ONEBOX_MASTER_KEY", "file:master")];
    let verb = |words: &str| run(project.command(&settings).args(words.split(' '))).unwrap();
    verb("keyring create");
    let production = project.serve(&[], &settings);
    for name in ["Annabel", "Balthasar"] {
        production.connect().succeed(&add(name));
    }
    verb("backup --to backup --at data");
    production.stop();
    verb("restore --from backup --data copy --staging");
    let copy = project.serve(&["--data", "copy"], &[]);
    copy.connect().succeed(&add("Casimir"));
    for _ in 0..2 {
        copy.connect().succeed(&Request::post("/v1/touch", &json!({})));
        assert_eq!(names(&copy), ["", "", "Casimir"]);
    }
    assert_eq!(copy.connect().request(&add("Casimir")).code(), "ALREADY_EXISTS");
}

#[test]
#[ignore = "needs esbuild; run tests/all"]
fn a_staging_copy_has_no_value_that_the_project_cannot_mark() {
    const OLD: &str = r#"message Old {
      option (onebox.table) = { id: 2 name: "old" key: ["name"] }; string name = 5;
    }"#;
    let old = new_project("staging-old");
    old.edit(PROTO, "service Starter {", DECLARATIONS);
    old.write("src/reminders.ts", REMINDERS);
    old.edit(PROTO, "message Item {", &format!("{OLD} message Item {{ string nick = 9;"));
    let timer =
        "tx.schedule(tx.now(), Remind, { reminded: item, greeting: name }); return { item }";
    old.edit("src/add_item.ts", "return { item }", timer);
    old.edit("src/add_item.ts", "{ AddItem,", "{ AddItem, Remind,");
    old.edit("src/add_item.ts", "id: item,", "id: item, nick: name,");
    old.edit(
        "src/add_item.ts",
        "rows.items.put",
        "if (item > 1) rows.old.put({ name }); rows.items.put",
    );
    let production = old.serve(&[], &[]);
    old.run("pause --at data").unwrap();
    for (name, backup) in [("Annabel", "without-row"), ("Balthasar", "with-row")] {
        production.connect().succeed(&add(name));
        old.run(&format!("backup --to {backup} --at data")).unwrap();
    }
    production.stop();

    // This project lacks the table, the field `nick` and the method of the timer.
    let project = new_project("staging-new");
    mark_names(&project);
    let restore = |backup: &str| {
        let mut restore = project.command(&[]);
        restore.args(["restore", "--staging", "--data", backup, "--from"]).arg(old.path(backup));
        let result = run(&mut restore);
        assert_eq!(files_with(&project.path(backup), &["Annabel", "Balthasar"]), "");
        result
    };
    let report = restore("without-row").unwrap();
    assert!(report.contains("timers whose request the schema lacks: 1"), "{report}");
    check_error(restore("with-row"), "table old: the project marks more fields");
}
