//! Added unique indexes, and indexes on personal fields, on three nodes.

mod simulated;

use std::fs;
use std::ops::Range;
use std::sync::mpsc::{self, TryRecvError};

use onebox_service::token_map::INLINE_TOKENS_MAX;
use serde_json::{Value, json};
use test_harness::{Server, await_condition, transcript};

use super::nodes::{Addresses, Nodes};
use super::staging::{mark_names, new_project};
use super::{Project, check_error};
use crate::api::events::Stream;
use crate::setup::client::Request;
use crate::turn;

const FILES: [&str; 2] = ["lookups.proto", "src/lookups.ts"];
/// Each member has three tokens. A lookup cannot load so many without the background job.
const CROWD: Range<u32> = 100..100 + INLINE_TOKENS_MAX as u32 / 2;

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_push_adds_unique_indexes_and_marks_indexed_fields_under_load() {
    let (_turn, project) = (turn(), Project::of("tests/system/typescript/lookups", "lookups"));
    let second = FILES.map(|file| fs::read_to_string(project.path(file)).unwrap());
    fs::remove_file(project.path("schema.lock")).unwrap();
    FILES.iter().zip(&second).for_each(|(file, text)| project.write(file, &first_version(text)));
    let addresses = &Addresses::default();
    let mut nodes = Nodes::start(&project, addresses);
    let old = [member(1), with(3, "seat", 1), with(5, "phone", "phone-1"), member(7)];
    let old = save(old).with("Idempotency-Key", "old");
    addresses.send(0, &old);

    FILES.iter().zip(&second).for_each(|(file, text)| project.write(file, text));
    let node = nodes.server(1);
    std::thread::scope(|scope| {
        let (_running, stop) = mpsc::channel::<()>();
        let mut connection = node.connect();
        scope.spawn(move || {
            for id in (10_000..).take_while(|_| stop.try_recv() == Err(TryRecvError::Empty)) {
                connection.succeed(&save([with(id, "city", "Load")]));
                assert_eq!(connection.request(&find(id)).json()["id"], id);
            }
        });
        project.run_at(node, "push --unchecked").unwrap();
        check_duplicates(&project, node);
    });
    // A request from before the marking is still recognized.
    assert_eq!(status(node, &old), 200);
    check_uniqueness(node);
    check_erasure(node);
    check_fingerprints(&project, node);

    for ids in Vec::from_iter(CROWD).chunks(32) {
        addresses.send(0, &save(ids.iter().map(|id| with(*id, "city", "Crowd"))));
    }
    let check = |node| {
        CROWD.step_by(17).for_each(|id| assert_eq!(addresses.send(node, &find(id))["id"], id));
    };
    project.run_at(node, "tenant move other --to-partition 0").unwrap();
    check(0);
    for number in 0..3 {
        nodes.take(number).stop();
        check(number + 1);
        nodes.start_node(number, nodes.generic_server());
    }
    check(2);
    nodes.await_equal_digests();
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_spec_that_reuses_the_value_of_an_erased_person_has_its_fingerprints() {
    let project = new_project("reused-value");
    mark_names(&project);
    let spec = r#"specs(AddItem, (spec) => [
      spec("an erasure frees the name")
        .given(ItemAdded, { item: 7n, name: "Plum" })
        .givenErased(7n)
        .when({ name: "Plum" })
        .returns({ item: 8n })
        .records(ItemAdded, { item: 8n, name: "Plum" }),"#;
    project.edit("src/add_item.ts", "specs(AddItem, (spec) => [", spec);
    project.run("build").unwrap();
    project.edit("schema.lock", "newest_version 1", "released 1\nnewest_version 1");
    let (code, text) = transcript(project.command(&[]).arg("check"));
    assert!(code == Some(0) && !text.contains("panicked"), "{text}");

    project.edit("src/add_item.ts", "at: rows.now()", "at: item === 8n ? undefined : rows.now()");
    check_error(project.run("check"), "the meaning of old events has changed");
}

fn check_duplicates(project: &Project, node: &Server) {
    let listed = project.run_at(node, "indexes check --json").unwrap_err();
    let mut values = serde_json::Deserializer::from_str(&listed).into_iter::<Value>();
    let duplicate = |index, second: Value| {
        let rows = [member(1), second];
        json!({ "tenant": "other", "table": "members", "index": index, "rows": rows, "hasMore": false })
    };
    let same_phone = with(5, "phone", "phone-1");
    let expected =
        [duplicate("by_seat", with(3, "seat", 1)), duplicate("by_phone", same_phone.clone())];
    assert_eq!(values.next().unwrap().unwrap()["duplicates"], json!(expected));
    await_condition("the console has the problem", || {
        let health = node.connect().request(&Request::get("/onebox/v1/admin/cluster"));
        health.to_string().contains("indexes check --tenant other")
    });
    // A duplicate stays writable, and stays a duplicate when its value is sealed.
    assert_eq!(status(node, &save([same_phone, member(3)])), 200);
    // The verb reads the node's own replica, which may lag.
    let check = || project.run_at(node, "indexes check");
    await_condition("one is left", || check().is_err_and(|it| it.contains("with duplicates: 1;")));
    assert_eq!(status(node, &save([member(5)])), 200);
    await_condition("none is left", || check().is_ok_and(|it| it == "no duplicates\n"));
}

/// Member 1 has clear values, and member 3 has sealed ones.
fn check_uniqueness(node: &Server) {
    for field in ["email", "phone", "seat"] {
        for holder in [1, 3, 8] {
            let members = [member(8), with(9, field, member(holder)[field].clone())];
            let careless = post("/save", &json!({ "members": members, "isCareless": true }));
            let statuses = [save(members), careless].map(|request| status(node, &request));
            assert_eq!(statuses, [409, 409], "{field} of {holder}");
        }
    }
    assert_eq!(status(node, &find(8)), 404);
    let (mut ids, mut token) = (Vec::new(), String::new());
    for _ in 0..4 {
        let page = get(&format!("/cities/Ulm?pageSize=1&pageToken={token}"));
        let page = node.connect().request(&page).json();
        ids.push(page["members"][0]["id"].clone());
        token = page["nextPageToken"].as_str().unwrap().to_owned();
    }
    assert_eq!((json!(ids), &token[..]), (json!([1, 3, 5, 7]), ""));
    let rows = get("/onebox/v1/admin/rows?table=members&index=by_email&where.email=mail-3");
    assert_eq!(node.connect().request(&rows).json()["rows"][0]["row"], member(3));
}

fn check_erasure(node: &Server) {
    let mut watch = Stream::open(node.address(), "/cities/Bonn", "Onebox-Tenant: other\r\n");
    assert_eq!(watch.next().1["members"], json!([]));
    assert_eq!(status(node, &save([with(3, "city", "Bonn")])), 200);
    assert_eq!(watch.next().1["members"][0]["id"], 3);
    assert_eq!(status(node, &post("/erase", &json!({ "id": 3 }))), 200);
    assert_eq!(watch.next().1["members"], json!([]));
    assert_eq!(status(node, &find(3)), 404);
    assert_eq!(status(node, &save([with(4, "email", "mail-3")])), 200);
    assert_eq!(node.connect().request(&find(3)).json()["id"], 4);
}

/// After an erasure, a retry cannot test a guess of a personal field.
fn check_fingerprints(project: &Project, node: &Server) {
    let requests = [member(20), with(20, "email", "mail-21"), with(20, "seat", 21)];
    let requests = requests.map(|it| save([it]).with("Idempotency-Key", "new"));
    let statuses = || requests.each_ref().map(|it| status(node, it));
    assert_eq!(statuses(), [200, 409, 409]);
    assert_eq!(status(node, &post("/erase", &json!({ "id": 20 }))), 200);
    assert_eq!(statuses(), [200, 200, 409]);
    assert_eq!(status(node, &find(21)), 404);
    project.write("calls", &format!("Save {}", json!({ "members": [with(22, "seat", 1)] })));
    check_error(
        project.run_at(node, "call --file calls --name calls --tenant other"),
        "confirms a guess",
    );
}

/// Removes the marks and the added indexes.
fn first_version(text: &str) -> String {
    let is_new = |line: &&str| line.contains("_version") || line.contains("IsComplete");
    let text = text.replace(" newest_version: 2", "");
    Vec::from_iter(text.lines().filter(|line| !is_new(line)))
        .join("\n")
        .replace(" [(onebox.field) = { personal: true personal_since: 2 }]", "")
        .replace(" [(onebox.field).personal = true]", "")
}

fn member(id: u32) -> Value {
    let [email, phone] = ["mail", "phone"].map(|kind| format!("{kind}-{id}"));
    json!({ "id": id, "email": email, "city": "Ulm", "phone": phone, "seat": id })
}

fn with(id: u32, field: &str, value: impl Into<Value>) -> Value {
    let mut member = member(id);
    member[field] = value.into();
    member
}

fn save(members: impl IntoIterator<Item = Value>) -> Request {
    post("/save", &json!({ "members": Vec::from_iter(members) }))
}

fn find(id: u32) -> Request {
    get(&format!("/members/mail-{id}"))
}

fn get(path: &str) -> Request {
    Request::get(path).with("Onebox-Tenant", "other")
}

fn post(path: &str, body: &Value) -> Request {
    Request::post(path, body).with("Onebox-Tenant", "other")
}

fn status(node: &Server, request: &Request) -> u16 {
    node.connect().request(request).status
}
