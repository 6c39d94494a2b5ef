//! Statements that are easy to misread, dates in headers, and logins of several kinds of persons.

use serde_json::{Value, json};
use test_harness::await_condition;

use super::{FOLDER, PROTO, Project, save};
use crate::setup::client::{Request, text};
use crate::turn;

const MESSAGES: &str = r#"import "google/protobuf/timestamp.proto";
import "google/protobuf/duration.proto";
import "google/type/decimal.proto";
message Long { repeated uint64 ids = 1; }
message Wait { google.protobuf.Duration time = 1; }
message Texts { repeated string ids = 1; }
message Times { repeated google.protobuf.Timestamp all = 1; google.protobuf.Timestamp one = 2; }
message Price { google.type.Decimal price = 1; }
message Ids { repeated uint32 ids = 1; }
message Nested { repeated Thing things = 1; repeated uint32 ranks = 2; }
message Number { optional uint32 n = 1; }
message Since { google.protobuf.Timestamp at = 1 [(onebox.field).header = "If-Modified-Since"]; }
message Modified { google.protobuf.Timestamp at = 1 [(onebox.field).header = "Last-Modified"]; }
message Nothing"#;

fn declare(project: &Project, name: &str, (request, response): (&str, &str), select: &str) {
    let field = if response == "Ids" { "field: 'ids'" } else { "" };
    let rpc = format!(
        "rpc {name}({request}) returns ({response}) {{
           option (google.api.http) = {{ post: '/{name}' body: '*' }};
           option (onebox.method).sql = {{ {field} full_scan: true select: {select:?} }};
         }}\nrpc Save("
    );
    project.edit(PROTO, "rpc Save(", &rpc);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn statements_mean_what_they_say() {
    let (_turn, project) = (turn(), Project::of(FOLDER, "queries-edges"));
    project.edit(PROTO, "message Nothing", MESSAGES);
    // The entries of this index have `shelf` twice.
    project.edit(PROTO, r#"fields: ["name"]"#, r#"fields: ["name", "shelf"]"#);
    let nested = "select json_group_array(json_object('id', id, 'tags', tags)) as things, \
                  json_group_array(rank) as ranks from things where id = 7";
    let listed =
        "select id from things where (:ids is null or id in (select value from json_each(:ids)))";
    let thing = json!({ "shelf": 0, "id": 7, "name": "", "tags": ["a"] });
    let seven = json!({ "ids": [7] });
    let long_ids = json!({ "ids": ["1", "10"] });
    let times = |one: &str| json!({ "all": ["2030-01-02T03:04:05.6Z"], "one": one });
    let cases = [
        ("Nothing", "select id from things where :caller in (id, shelf)", json!({}), json!([7])),
        (
            "Nothing",
            "select id from things where :caller not in (id, shelf)",
            json!({}),
            json!([8]),
        ),
        ("Nothing", "select id from things where coalesce(id, 0) = :caller", json!({}), json!([7])),
        (
            "Number",
            "select iif(:n is null or id = :n, id, 0) from things",
            json!({}),
            json!([7, 8]),
        ),
        ("Number", "select max(:n is null or id = :n, 5) from things", json!({}), json!([5, 5])),
        (
            "Ids",
            "select value from json_each(:ids) where value = :caller",
            seven.clone(),
            json!([7]),
        ),
        (
            "Ids",
            "select 1 where :caller not in (select value from json_each(:ids))",
            seven,
            json!([]),
        ),
        ("Number", "select min(:caller, :n)", json!({ "n": 10 }), json!([7])),
        (
            "Long",
            "select value from json_each(:ids) union select :caller order by 1",
            long_ids.clone(),
            json!([1, 7, 10]),
        ),
        ("Nothing", "select datetime(:now, '+1 minute') > :now", json!({}), json!([1])),
        ("Long", "select value from json_each(:ids) where value > 5", long_ids, json!([10])),
        ("Times", "select contains(:all, :one)", times("2030-01-02T03:04:05.600Z"), json!([1])),
        ("Times", "select contains(:all, :one)", times("2030-01-02T03:04:05Z"), json!([0])),
        ("Wait", "select cast(1 + :time as int)", json!({ "time": "9s" }), json!([10])),
        (
            "Price",
            "select cast(3 * :price as int)",
            json!({ "price": { "value": "2" } }),
            json!([6]),
        ),
        (
            "Number",
            "select id from things where name = '' and shelf = :n",
            json!({ "n": 0 }),
            json!([7, 8]),
        ),
        ("Nothing", "select count(*) from things", json!({}), json!([2])),
        ("Nothing", "select count(*) from things where id % 7 = 0", json!({}), json!([1])),
        ("Ids", listed, json!({}), json!([7, 8])),
        ("Ids", listed, json!({ "ids": [8] }), json!([8])),
    ];
    for (number, (request, select, ..)) in cases.iter().enumerate() {
        declare(&project, &format!("Case{number}"), (request, "Ids"), select);
    }
    declare(&project, "Nest", ("Nothing", "Nested"), nested);
    declare(&project, "Echo", ("Since", "Modified"), "select :at as at");
    declare(
        &project,
        "Costly",
        ("Texts", "Ids"),
        "select id from things where contains(:ids, name)",
    );
    let server = project.serve(&[], &[]);
    save(&server, json!([thing, { "id": 8 }]));
    let post = |path: &str, body: &Value| Request::post(path, body);
    let login = json!({ "id": 7, "role": "clerk", "seconds": 600 });
    let login = server.connect().succeed(&post("/logins", &login));
    let bearer = format!("Bearer {}", text(&login["token"]));
    for (number, (_, select, body, ids)) in cases.iter().enumerate() {
        let request = post(&format!("/Case{number}"), body).with("Authorization", &bearer);
        assert_eq!(&server.connect().succeed(&request)["ids"], ids, "{select}");
    }
    let nest = server.connect().succeed(&post("/Nest", &json!({})));
    assert_eq!(nest, json!({ "things": [thing], "ranks": [] }));

    let date = "Sun, 06 Nov 1994 08:49:37 GMT";
    let echo = server.connect().request(&post("/Echo", &json!({})).with("If-Modified-Since", date));
    assert_eq!(echo.header("last-modified"), Some(date), "{echo}");

    save(&server, (0..2_000).map(|id| json!({ "id": id })).collect());
    let long = json!({ "ids": vec!["x".repeat(1_000); 140] });
    assert_eq!(server.connect().request(&post("/Costly", &long)).code(), "RESOURCE_EXHAUSTED");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn only_the_digits_of_an_id_name_its_caller() {
    let (_turn, project) = (turn(), Project::of(FOLDER, "queries-digits"));
    project.edit(
        PROTO,
        "message Nothing",
        "message Ids { repeated uint32 ids = 1; }\nmessage Nothing",
    );
    let conditions = [
        "id = :caller",
        ":caller = id",
        "id in (:caller, shelf)",
        ":caller in (select id from things)",
        "id between :caller and :caller",
        "id = coalesce(:caller, 0)",
        "id in (select shelf from things union select :caller)",
        "id in (select :caller union all select shelf from things)",
        "id in (select me from (select :caller as me))",
        "exists (select id intersect select :caller)",
        "not exists (select id except select :caller)",
        "not exists (select :caller except select id)",
        "(select count(*) from (select id from things union select :caller)) = 1",
        "exists (select 1 from things join (select :caller as id) using (id))",
        "nullif(id, :caller) is null",
        "not exists (select max(id) from things except select :caller)",
        "not exists (select * from (select id union select :caller) except select :caller)",
        "(with recursive team(member) as (select :caller union select id from things, team order by 1) \
          select count(*) from team) = 1",
    ];
    for (number, condition) in conditions.iter().enumerate() {
        let select = format!("select id from things where {condition}");
        declare(&project, &format!("Case{number}"), ("Nothing", "Ids"), &select);
    }
    let server = project.serve(&[], &[]);
    save(&server, json!([{ "id": 7 }]));
    for (name, ids) in [("7", json!([7])), ("007", json!([])), ("7e0", json!([]))] {
        let key = key_of_user(&project, name);
        let request = |number| {
            let bearer = format!("Bearer {}", key.trim());
            Request::post(format!("/Case{number}"), &json!({})).with("Authorization", bearer)
        };
        await_condition("the key is valid", || server.connect().request(&request(0)).status == 200);
        for (number, condition) in conditions.iter().enumerate() {
            let found = server.connect().succeed(&request(number));
            assert_eq!(found["ids"], ids, "{name}: {condition}");
        }
    }
}

/// Creates an API key whose caller is the user with this name.
fn key_of_user(project: &Project, name: &str) -> String {
    let mut command = project.command(&[("ONEBOX_GATEWAY_SHARED_CALLERS", name)]);
    crate::typescript::run(command.args(["keys", "create", name])).unwrap()
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn an_id_of_64_bits_names_its_caller() {
    let (_turn, project) = (turn(), Project::of(FOLDER, "queries-large-ids"));
    project.edit(
        PROTO,
        "message Nothing",
        "message Ids { repeated uint32 ids = 1; }\nmessage Nothing",
    );
    project.edit(PROTO, "int32 level = 2;", "int32 level = 2; uint64 id = 3;");
    let cases = [
        ("id = :caller", json!([2])),
        ("id <> :caller", json!([1, 3])),
        ("id not in (select id from owners where level = 3 union select :caller)", json!([1])),
    ];
    for (number, (condition, _)) in cases.iter().enumerate() {
        let select = format!("select level from owners where {condition} order by level");
        declare(&project, &format!("Case{number}"), ("Nothing", "Ids"), &select);
    }
    let server = project.serve(&[], &[]);
    let ids = [7, u64::MAX - 1, u64::MAX].map(|it| it.to_string());
    let owners =
        (1..).zip(&ids).map(|(level, id)| json!({ "owner": id, "level": level, "id": id }));
    server.connect().succeed(&Request::post("/save", &json!({ "owners": Vec::from_iter(owners) })));
    let bearer = format!("Bearer {}", key_of_user(&project, &ids[1]).trim());
    let request =
        |number| Request::post(format!("/Case{number}"), &json!({})).with("Authorization", &bearer);
    await_condition("the key is valid", || server.connect().request(&request(0)).status == 200);
    for (number, (condition, levels)) in cases.iter().enumerate() {
        assert_eq!(&server.connect().succeed(&request(number))["ids"], levels, "{condition}");
    }
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn equal_ids_of_two_kinds_are_different_callers() {
    let (_turn, project) = (turn(), Project::of("tests/system/typescript/owners", "queries-kinds"));
    let method = r#"rpc Enter(EnterRequest) returns (Entered) {
        option (google.api.http) = { post: "/enter" body: "*" };
      }
      rpc SignUp"#;
    let messages = "message EnterRequest { string user = 1; bool is_bare = 2; }
        message Entered { string token = 1 [(onebox.field).login_token = true]; string caller = 2; }
        message Done";
    project.edit("office.proto", "edition: 2027", "edition: 2027 public: false");
    project.edit("office.proto", "rpc SignUp", method);
    project.edit("office.proto", "message Done", messages);
    let code = r##"import { feature } from "#onebox"; import { Enter } from "#schema";
        feature(Enter, (tx, { user, isBare }) => ({
          caller: tx.caller().name,
          token: user && tx.logIn(user, { bareKind: isBare ? "customer" : undefined }),
        }));"##;
    project.write("src/enter.ts", code);
    let server = project.serve(&[], &[("ONEBOX_WITHOUT_KEYRING", "true")]);
    let enter = |body: Value| server.connect().request(&Request::post("/enter", &body)).json();
    assert!(text(&enter(json!({ "user": "42" }))["detail"]).contains("like \"customer:ID\""));
    let logins =
        [json!({ "user": "employee:42" }), json!({ "user": "42", "isBare": true })].map(enter);
    let callers = || {
        logins.each_ref().map(|login| {
            let bearer = format!("Bearer {}", text(&login["token"]));
            let request = Request::post("/enter", &json!({})).with("Authorization", bearer);
            server.connect().request(&request).json()["caller"].take()
        })
    };
    assert_eq!(callers(), ["employee:42", "42"]);
    for (action, expected) in [("dismiss", json!([null, "42"])), ("erase", json!([null, null]))] {
        server
            .connect()
            .succeed(&Request::post("/actions", &json!({ "id": 42, "action": action })));
        assert_eq!(json!(callers()), expected);
    }
}
