//! One version handles each request, and the cluster checks each change of the version.

use std::process::Command;

use serde_json::json;
use test_harness::{Server, await_condition};

use super::pushes::PROTO;
use super::shop::{SOURCE, Shop};
use super::{Project, check_error, run};
use crate::api::events::Stream;
use crate::setup::client::Request;
use crate::turn;

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn pushed_code_never_takes_a_missing_field_for_the_answer_of_a_provider() {
    let _turn = turn();
    let workflow = r#"
        const receipt = await flow.call(Charge, { card: kind });
        flow.record(Noted, { text: kind });
        await flow.signal(Approved);
        return { text: `${receipt.isValid}` };"#;
    let shop = Shop::start("new-field", workflow);
    let old = shop.order("old");
    await_condition("the result is stored", || shop.notes("default") == "old");
    shop.project.edit(PROTO, "message Receipt {", "message Receipt { bool is_valid = 2;");
    check_error(shop.run("push --unchecked"), "the new field Receipt.is_valid has its default");
    shop.project.edit(PROTO, "bool is_valid", "optional bool is_valid");
    shop.run("push --unchecked").unwrap();
    for (run, expected) in [(old, "undefined"), (shop.order("new"), "true")] {
        shop.decide(&run, &["approve"]);
        assert_eq!(shop.result(&run), expected);
    }
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_change_that_loses_names_code_or_runs_needs_a_flag() {
    let _turn = turn();
    let shop = Shop::start("losses", "await flow.signal(Approved); return {};");
    let project = &shop.project;
    project.edit(SOURCE, "await flow.signal", "flow.hasChange('new'); await flow.signal");
    shop.run("push --unchecked").unwrap();
    shop.order("");
    check_error(shop.run("rollback"), "cannot continue run 1 of tenant default");
    shop.run("rollback --accept-loss=runs:Order").unwrap();

    project.edit(PROTO, "id: 3 }; string text", "id: 3 }; string biography");
    (0..2).for_each(|_| project.edit(PROTO, "PayRequest", "Payment"));
    project.edit(SOURCE, "feature(Charged, note);", "");
    let refusal = shop.run("push --unchecked").unwrap_err();
    for loss in [
        "field 1 of shop.v1.Noted, text is now biography",
        "shop.v1.PayRequest is now shop.v1.Payment",
        "lacks feature(Charged); restore",
    ] {
        assert!(refusal.contains(loss), "{refusal}");
    }
    shop.run("push --unchecked --accept-loss").unwrap();

    project.write("src/unfinished.ts", "const unfinished = (");
    shop.run("cluster status").unwrap();
    check_error(shop.run("workflows check"), "unfinished.ts");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn an_open_watch_gets_no_result_of_a_version_that_excludes_its_caller() {
    let (_turn, project) = (turn(), Shop::project("permissions", "return {};"));
    let server = &project.serve(&[], &[("ONEBOX_GATEWAY_AUTHENTICATION", "required")]);
    let key =
        |role| project.run(&format!("keys create {role} --role {role}")).unwrap().trim().to_owned();
    let (admin, buyer) = (key("admin"), format!("Bearer {}", key("buyer")));
    let note =
        |text| Request::post("/notes", &json!({ "text": text })).with("Authorization", &buyer);
    await_condition("the key is valid", || server.connect().request(&note("a")).status == 200);
    let mut watch =
        Stream::open(server.address(), "/notes", &format!("Authorization: {buyer}\r\n"));
    assert_eq!(watch.next().1["text"], "a");
    let operate = |words| project.run_at(server, &format!("{words} --token {admin}")).unwrap();
    project.edit(PROTO, "read_only: true", "read_only: true allow: [\"staff\"]");
    project.edit(SOURCE, "text: reader.pages.get(1)?.content", "text: 'for staff'");
    operate("push --unchecked");
    assert_eq!(watch.next().1["code"], "PERMISSION_DENIED");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_restore_omits_a_push_that_a_partition_lacks_and_a_replay_accepts_its_code() {
    let (_turn, project) = (turn(), Shop::project("cut", "return {};"));
    let shell = |script| {
        run(Command::new("sh").args(["-ec", script]).current_dir(project.path(""))).unwrap()
    };
    shell("mkdir archive");
    let archive = format!("file://{}", project.path("archive").display());
    let server = project.serve(&[], &[("ONEBOX_PARTITIONS", "2"), ("ONEBOX_ARCHIVE", &archive)]);
    server.connect().succeed(&Request::post("/notes", &json!({ "text": "a" })));
    project.run_at(&server, &format!("backup --to {archive}")).unwrap();
    shell("cp -r archive earlier; cp -r archive reverse");

    project.edit(PROTO, "edition: 2027", "edition: 2027 newest_version: 2");
    project.edit(
        PROTO,
        "message Noted {",
        "message Noted { bool is_new = 2 [(onebox.field) = { since_version: 2 }];",
    );
    project.edit(SOURCE, "tx.record(Noted, { text }", "tx.record(Noted, { text, isNew: true }");
    let differences = project.run(&format!("replay --from {archive}")).unwrap_err();
    assert!(
        differences.contains("logged requests: 1") && !differences.contains("INTERNAL"),
        "{differences}"
    );
    project.run_at(&server, "push --unchecked").unwrap();
    project.run_at(&server, &format!("backup --to {archive}")).unwrap();
    server.kill();

    // Partition 0 has uploaded the entries of the push, and partition 1 has not.
    shell(
        "cd archive; first=$(find . -name entries | sort | head -1); cp -r $first/. ../earlier/$first",
    );
    let from = project.path("earlier");
    let report =
        project.run(&format!("restore --from file://{} --data restored", from.display())).unwrap();
    assert!(report.contains("partition 1 lacks a push"), "{report}");
    assert!(!report.contains("ends inside a push"), "{report}");

    // Only partition 1 has uploaded them.
    shell(
        "cd archive; last=$(find . -name entries | sort | tail -1); cp -r $last/. ../reverse/$last",
    );
    let from = project.path("reverse");
    let report =
        project.run(&format!("restore --from file://{} --data mixed", from.display())).unwrap();
    assert!(report.contains("ends inside a push") && !report.contains("given up"), "{report}");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_mirror_follows_a_push_and_keeps_its_columns_after_a_start_with_an_old_bundle() {
    let _turn = turn();
    let shop = Shop::start("mirror", "return {};");
    let project = &shop.project;
    project.run("build --out first.onebox").unwrap();
    let start = || {
        let mut command = project.command(&[("ONEBOX_SERVICE", "first.onebox")]);
        command.args(["mirror", "--to", "copy.sqlite"]);
        Server::launch(command)
    };
    let note = |text: &str, column: &str, expected: &str| {
        shop.post("/notes", json!({ "text": text }));
        await_condition(expected, || {
            let database = rusqlite::Connection::open(project.path("copy.sqlite")).unwrap();
            let sql = format!("SELECT {column} FROM pages");
            database.query_row(&sql, [], |row| row.get(0)) == Ok(expected.to_owned())
        });
    };
    let mirror = start();
    note("a", "content", "a");
    project.edit(PROTO, "edition: 2027", "edition: 2027 newest_version: 2");
    project.edit(PROTO, "string content = 2;", "string content = 2; string color = 3;");
    project.edit(SOURCE, "pages.put({", "pages.put({ color: rows.version() > 1 ? 'red' : '',");
    shop.run("push --unchecked").unwrap();
    note("b", "color", "red");

    mirror.kill();
    let mirror = start();
    note("c", "content || ' ' || color", "a b c red");
    assert!(!mirror.log().contains("replacing the rows"), "{}", mirror.log());
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_parked_result_prevents_a_new_field_without_presence() {
    let _turn = turn();
    let shop = Shop::start("parked-field", "return {};");
    shop.post("/pay", json!({ "text": "throws" }));
    await_condition("the result is parked", || shop.run("messages").unwrap().contains(".parked"));
    shop.project.edit(SOURCE, "IS_BROKEN = true", "IS_BROKEN = false");
    shop.project.edit(PROTO, "message Receipt {", "message Receipt { bool is_valid = 2;");
    check_error(shop.run("push --unchecked"), "--accept-loss=messages:Charged.response.is_valid");
    shop.project.edit(PROTO, "bool is_valid", "optional bool is_valid");
    shop.run("push --unchecked").unwrap();
    await_condition("the result runs", || shop.notes("default") == "throws");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_version_without_a_registered_compensation_does_not_end_its_run() {
    let _turn = turn();
    let workflow =
        "await flow.call(Note, { text: 'taken' }); await flow.signal(Approved); return {};";
    let shop = Shop::start("lost-undo", workflow);
    let (step, undone) = ("'taken' })", "'taken' }).undoWith(Note, () => ({ text: 'returned' }))");
    shop.project.edit(SOURCE, step, undone);
    shop.run("push --unchecked").unwrap();
    let run = shop.order("");
    check_error(shop.run("rollback"), "has 0 of its 1 compensations");

    shop.run("rollback --accept-loss=runs:Order").unwrap();
    shop.decide(&run, &["cancel"]);
    await_condition("the run is parked", || shop.admin("workflows").contains("0 of its 1"));
    shop.run("push --unchecked").unwrap();
    shop.run(&format!("workflows retry {run}")).unwrap();
    assert_eq!([shop.result(&run), shop.notes("default")], ["ABORTED", "taken returned"]);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_spec_fails_if_apply_reads_a_variable_of_its_feature() {
    let (_turn, project) = (turn(), Shop::project("variables", "return {};"));
    project.edit(SOURCE, "import { apply,", "import { specs, apply,");
    let spec = "spec('a note').when({ text: 'a' }).returns({}).records(Noted, { text: 'a' })";
    project.edit(
        SOURCE,
        "feature(Note, note);",
        &format!("let last = ''; feature(Note, note); specs(Note, (spec) => [{spec}]);"),
    );
    project.edit(SOURCE, "tx.record(Noted,", "last = text; tx.record(Noted,");
    project.run("spec").unwrap();
    project.edit(SOURCE, "${text}", "${last}");
    check_error(project.run("spec"), "other rows into table pages");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn results_that_the_check_has_missed_wait_until_a_new_field_is_optional() {
    let _turn = turn();
    let workflow = r#"
        const receipt = await flow.call(Charge, { card: "visa" });
        flow.record(Noted, { text: "charged" });
        await flow.signal(Approved);
        return { text: `${receipt.isValid}` };"#;
    let shop = Shop::start("missed-results", workflow);
    let run = shop.order("");
    shop.post("/pay", json!({ "text": "throws" }));
    await_condition("both results are stored", || {
        shop.notes("default") == "charged" && shop.run("messages").unwrap().contains(".parked")
    });
    shop.project.edit(SOURCE, "IS_BROKEN = true", "IS_BROKEN = false");
    shop.project.edit(PROTO, "message Receipt {", "message Receipt { bool is_valid = 2;");
    shop.run("push --unchecked --accept-loss").unwrap();
    shop.decide(&run, &["approve"]);
    await_condition("both are parked", || {
        [shop.admin("workflows"), shop.run("messages").unwrap()]
            .iter()
            .all(|it| it.contains("older than field is_valid"))
    });

    shop.project.edit(PROTO, "bool is_valid", "optional bool is_valid");
    shop.run("push --unchecked --accept-loss").unwrap();
    shop.run(&format!("workflows retry {run}")).unwrap();
    assert_eq!(shop.result(&run), "undefined");
    await_condition("the reply runs", || shop.notes("default") == "charged throws");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_watches_of_all_partitions_get_a_pushed_field() {
    let (_turn, project) = (turn(), Shop::project("watched-field", "return {};"));
    let server = &project.serve(&[], &[("ONEBOX_PARTITIONS", "4")]);
    let watches = ["a", "b", "c", "d", "e"].map(|name| {
        server.connect().succeed(&Request::post("/onebox/v1/tenants", &json!({ "name": name })));
        let mut watch =
            Stream::open(server.address(), "/notes", &format!("Onebox-Tenant: {name}\r\n"));
        watch.next();
        watch
    });
    project.edit(PROTO, "message Text {", "message Text { string color = 2;");
    project.edit(SOURCE, "text: reader.pages", "color: 'red', text: reader.pages");
    project.run_at(server, "push --unchecked").unwrap();
    for mut watch in watches {
        assert!((0..2).any(|_| watch.next().1["color"] == "red"));
    }
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_run_that_begins_behind_the_cursor_of_the_check_prevents_a_rollback() {
    let _turn = turn();
    let shop = Shop::start("late-run", "await flow.signal(Approved); return {};");
    shop.project.edit(SOURCE, "await flow.signal", "flow.hasChange('new'); await flow.signal");
    shop.run("push --unchecked").unwrap();
    shop.order("");
    let listed: serde_json::Value = shop.admin("versions").parse().unwrap();
    // This check began at the log time 1, and has passed the only tenant.
    let rollback = json!({
        "action": "rollback",
        "version": listed["serving"],
        "revisions": listed["revisions"],
        "cursor": "CAESAggBIgIQAQ==",
    });
    let response =
        shop.server.connect().request(&Request::post("/onebox/v1/admin/versions", &rollback));
    assert!(response.to_string().contains("cannot continue run 1"), "{response}");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn code_that_copies_a_message_must_follow_a_rename_on_either_side() {
    let (_turn, project) = (turn(), Project::of("services/starter", "renames"));
    let messages = r#"
        message Noted { option (onebox.event) = { id: 2 }; string id = 1; string text = 2; }
        message Note {
          option (onebox.table) = { id: 2 name: "notes" key: ["id"] };
          string id = 1;
          string text = 3;
        }
        message Item {"#;
    project.edit(PROTO, "message Item {", messages);
    let code = r##"import { apply } from "#onebox"; import { Noted } from "#schema";
        apply(Noted, (rows, event) => rows.notes.put(event));"##;
    project.write("src/notes.ts", code);
    let rename = |number: u32, name: &str| {
        let renamed = format!("{name} = {number} [(onebox.field).public_name = 'text'];");
        project.edit(PROTO, &format!("text = {number};"), &renamed);
    };
    rename(2, "words");
    check_error(project.run("check"), "this message has the field as text");
    rename(3, "summary");
    check_error(project.run("check"), "this message has the field as summary");
    project.edit("src/notes.ts", "put(event)", "put({ ...rows.notes.get(event.id)!, ...event })");
    check_error(project.run("check"), "this message has the field as summary");
    project.edit(SOURCE, "NameTaken }", "NameTaken, Noted }");
    let record = "tx.record(Noted, {}); ";
    project.edit(SOURCE, "const item =", &format!("{record}const item ="));
    check_error(project.run("spec"), "Note has the field words as summary since a rename");
    project.edit(SOURCE, record, "");
    let correction = ", summary: event.words, words: undefined";
    project.edit("src/notes.ts", "...event", &format!("...event{correction}"));
    project.run("check").unwrap();
}
