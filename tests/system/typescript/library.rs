//! The routes of `google.api.http` and the rules of `buf.validate`, on a real node.

use serde_json::{Value, json};
use test_harness::{Server, await_condition};

use super::{Project, check_error, run};
use crate::setup::client::Request;
use crate::setup::programs;
use crate::turn;
use crate::world::assert_contains;

const FOLDER: &str = "tests/system/typescript/library";
const PROTO: &str = "library.proto";

#[track_caller]
fn check_refused(server: &Server, request: &Request, field: &str, words: &str) {
    let problem = server.connect().request(request).json();
    assert_eq!(problem["code"], "INVALID_ARGUMENT", "{problem}");
    assert_eq!(problem["field"].as_str().unwrap_or_default(), field, "{problem}");
    assert_contains(problem["detail"].to_string(), words);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_gateway_takes_fields_from_the_path_the_query_and_the_body() {
    let _turn = turn();
    let project = Project::of(FOLDER, "routes");
    let server = &project.serve(&[], &[]);
    let send = |request| server.connect().succeed(&request);
    let patch = |query: &str, body: &str| Request {
        method: "PATCH",
        ..Request::post_text(format!("/v1/shelves/1/books/2?{query}"), body)
    };
    let book = json!({ "name": "shelves/1/books/2", "title": "", "pageCount": 3 });
    for body in [r#"{"page_count": 3}"#, r#"{"name": "", "pageCount": 3}"#, &book.to_string()] {
        let expected = json!({ "book": book, "updateMask": "pageCount" });
        assert_eq!(send(patch("update_mask=page_count", body)), expected);
    }
    for (query, body, field, words) in [
        ("updateMask=pageCount&updateMask=title", "{}", "book.title", "is required"),
        ("updateMask=*", "", "book.title", "is required"),
        ("", r#"{"name": "shelves/1/books/3"}"#, "book.name", "set it once"),
        ("", r#"{"title": "a", "title": "b"}"#, "book", "duplicate field"),
        ("", r#"{"titel": "a"}"#, "book.titel", "unknown field"),
        ("", r#"{}, "updateMask": "title""#, "", "trailing characters"),
        ("", "[]", "book", "expected a JSON object"),
        ("book.title=a", "{}", "", "in the body"),
    ] {
        check_refused(server, &patch(query, body), field, words);
    }
    let tags = json!(["a", "b"]);
    assert_eq!(send(Request { method: "PUT", ..Request::post("/v1/tags/1", &tags) }), tags);

    let search = |query: &str| Request::get(format!("/v1/shelves/1/books?{query}"));
    let found = send(search("filter.is_lent=false&filter.since=2026-01-02&byTitle=true"));
    let filter = json!({ "isLent": false, "since": "2026-01-02T00:00:00Z", "years": [] });
    assert_eq!([&found["filter"], &found["byTitle"]], [&filter, &json!(true)]);
    assert_eq!(send(search(&"ids=7&".repeat(5000)))["ids"], json!(vec!["7"; 5000]));
    check_refused(server, &search(&"ids=7&".repeat(5001)), "ids", "at most 5000 elements");
    check_refused(server, &search("filter.yeers=1"), "filter.yeers", "no such field");
    check_refused(server, &search("filter=1"), "filter", "cannot be given in the URL");

    let paths = &send(Request::get("/openapi.json"))["paths"];
    let schema = |body: &Value| body["content"]["application/json"]["schema"].clone();
    let update = &paths["/v1/shelves/{shelvesId}/books/{booksId}"]["patch"];
    assert_eq!(schema(&update["requestBody"])["$ref"], "#/components/schemas/BookInput");
    assert_eq!(schema(&paths["/v1/tags/{shelf_id}"]["put"]["responses"]["200"])["type"], "array");
    assert_contains(paths["/v1/shelves/{shelvesId}/books"].to_string(), "filter.is_lent");
}

#[test]
#[ignore = "needs esbuild, tsc and Chromium; run tests/all"]
fn clients_the_verb_call_and_the_page_docs_follow_the_routes() {
    let _turn = turn();
    let project = Project::of(FOLDER, "routed-clients");
    let server = &project.serve(&[], &[]);
    for [language, tool, file] in
        [["typescript", "node", "program.mjs"], ["python", "python3", "program.py"]]
    {
        project.run(&format!("client {language} --out .")).unwrap();
        run(programs::command(tool).arg(project.path(file)).arg(server.url())).unwrap();
    }
    run(programs::in_chromium("typescript/library/docs.mjs").arg(server.url())).unwrap();
    let book = |name| json!({ "name": name, "title": "t", "pageCount": 1 });
    for (method, request) in [
        ("UpdateBook", json!({ "book": book("shelves/1/books/a:b"), "updateMask": "*" })),
        ("UpdateBook", json!({ "book": book("archive/a/b"), "updateMask": "pageCount" })),
        ("Search", json!({ "parent": "shelves/1", "filter": { "isLent": false, "years": [1] } })),
        ("Search", json!({ "parent": "shelves/1", "ids": vec!["0123456789"; 5000] })),
        ("Tag", json!({ "shelfId": "1", "tags": ["a"] })),
    ] {
        let printed = project.run_at(server, &format!("call {method} {request}")).unwrap();
        let response: Value = serde_json::from_str(&printed).unwrap();
        assert!(
            request.as_object().unwrap().iter().all(|(key, it)| response[key] == *it),
            "{printed}"
        );
    }
    check_error(project.run_at(server, r#"call Search {"parent":"1"}"#), "{parent=shelves/*}");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn rules_apply_to_new_requests_timers_and_messages() {
    let _turn = turn();
    let project = Project::of(FOLDER, "rules");
    assert_contains(project.run("check").unwrap(), "3 specs passed");
    project.edit(PROTO, "edition: 2027", "edition: 2027 validate: false");
    let server = &project.serve(&[], &[]);
    assert_contains(server.log(), "library.proto:49: (buf.validate.field) is not enforced: remove");
    assert_contains(server.log(), "(further lines: 65, 70, 72)");
    let send = |request: &Request| server.connect().succeed(request);
    let lend = |who: &str, body| Request::post(format!("/v1/readers/{who}:lend"), &body);
    let invalid = || lend("ann", json!({ "days": -5, "fee": 1 }));
    let accepted = send(&invalid().keyed("early"));

    project.edit(PROTO, " validate: false", "");
    project.run_at(server, "push --unchecked").unwrap();
    assert_eq!(send(&invalid().keyed("early")), accepted);
    check_refused(server, &invalid().keyed("late"), "days", "must be greater than 0");
    let corrected = lend("relay", json!({ "days": 1, "fee": 9 })).keyed("late");
    assert_eq!([&send(&corrected)["fee"], &send(&corrected)["fee"]], [0, 0]);
    await_condition("the timer and the message are set aside", || {
        let listed = |verb| project.run_at(server, verb).unwrap();
        listed("timers").contains("breaks a rule") && listed("messages").contains("/.refused")
    });
    let events = send(&Request::get("/onebox/v1/events")).to_string();
    assert!(!events.contains("timer pays") && !events.contains("message pays"), "{events}");
    let past = lend("ann", json!({ "days": 1, "until": "2001-01-01T00:00:00Z" })).keyed("past");
    check_refused(server, &past, "until", "must not be in the past");
    assert!(server.connect().request(&past).repeated());

    for (path, media_type, body) in [
        ("library.v1.Library/Lend", "grpc", "\0\0\0\0\0"),
        ("onebox/v1/calls", "x-ndjson", "{\"method\":\"Lend\",\"request\":{}}\n"),
    ] {
        project.write("body", body);
        let mut curl = programs::command("curl");
        curl.args(["-si", "--http2-prior-knowledge", "--data-binary", "@body"]);
        curl.args([
            format!("-HContent-Type: application/{media_type}"),
            format!("{}/{path}", server.url()),
        ]);
        let response = run(curl.current_dir(project.path(""))).unwrap();
        assert_contains(response.replace("%20", " "), "must be greater than 0");
    }
    project.write("loans.csv", "reader_id,days\nbob,-1\neve,2\n");
    let imported = project.run_at(server, "import Lend loans.csv").unwrap_or_else(|text| text);
    assert_contains(imported, "1 imported, 0 imported earlier, 1 rejected");

    let archive = project.0.url("archive");
    project.run_at(server, &format!("backup --to {archive}")).unwrap();
    check_error(project.run(&format!("replay --from {archive}")), "Lend: now refused (1)");
    project.edit(PROTO, "int32.gt", "int64.gt");
    check_error(
        project.run("build"),
        "library.proto:70: the rule int64 of buf.validate does not fit",
    );
}
