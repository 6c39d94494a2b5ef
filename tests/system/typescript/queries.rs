//! Totals, indexes of items, SQL, headers and the terms of logins, in both languages.

mod edges;
mod mistakes;
mod random;

use serde_json::{Value, json};
use test_harness::{Server, await_condition, command_of};

use super::{Project, SERVER, run};
use crate::setup::client::{Request, text};
use crate::turn;

const FOLDER: &str = "tests/system/typescript/queries";
const PROTO: &str = "queries.proto";
const RUST: &str = concat!(env!("OUT_DIR"), "/queries");

fn start(test: &str, binary: &str) -> (Project, Server) {
    let project = Project::of(FOLDER, test);
    let command = |line: &str| {
        let mut command = command_of(&[], binary, &[]);
        command.current_dir(project.path("")).env_remove("CI").args(line.split(' '));
        command
    };
    run(&mut command("spec")).unwrap();
    let server = Server::run(command("serve --listen 127.0.0.1:0")).until_ready();
    (project, server)
}

fn save(server: &Server, things: Value) -> Value {
    server.connect().succeed(&Request::post("/save", &json!({ "things": things })))
}

/// Returns the ids of all pages, the total and the sum.
fn read_all(server: &Server, path: &str, tag: Option<&str>) -> Value {
    let (mut ids, mut token) = (Vec::new(), String::new());
    loop {
        let mut request = Request::get(format!("{path}?pageSize=2&pageToken={token}"));
        request.headers.extend(tag.map(|tag| ("X-Tag", tag.to_owned())));
        let reply = server.connect().request(&request);
        let page = reply.json();
        assert!(page["total"].is_null(), "{reply}");
        ids.extend_from_slice(page["ids"].as_array().unwrap_or_else(|| panic!("{reply}")));
        token = text(&page["nextPageToken"]).to_owned();
        if token.is_empty() {
            return json!([ids, reply.header("x-total-count"), page["ranks"]]);
        }
    }
}

fn check_reads(test: &str, binary: &str) {
    let (_turn, (_project, server)) = (turn(), start(test, binary));
    let saved = save(
        &server,
        json!([
            { "shelf": -1, "id": 1, "rank": -7, "tags": ["a", "b", "a"] },
            { "shelf": 0, "id": 2, "rank": 2_000_000_000, "tags": ["a"] },
            { "shelf": 0, "id": 3, "tags": ["ab", "a"] },
            { "shelf": 4, "id": 4, "rank": 2_000_000_000 },
        ]),
    );
    assert_eq!(saved["ids"], json!([1, 2, 3, 4]));
    assert_eq!(read_all(&server, "/add", None), json!([[2, 3, 4], "3", "4000000000"]));
    let of_rank = |query| server.connect().request(&Request::get(format!("/of-rank{query}")));
    assert_eq!(of_rank("?rank=-7").json()["things"][0]["id"], 1);
    assert_eq!(of_rank("?rank=0").json()["things"], json!([]));
    let omitted = of_rank("");
    assert_eq!(omitted.code(), "INVALID_ARGUMENT");
    assert!(omitted.to_string().contains("the request lacks `rank`"), "{omitted}");
    let check = |tag, expected: Value| {
        ["/find", "/add"].map(|it| assert_eq!(read_all(&server, it, Some(tag)), expected, "{it}"))
    };
    check("a", json!([[1, 2, 3], "3", "1999999993"]));
    check("a' or '1' = '1", json!([[], "0", "0"]));
    save(&server, json!([{ "shelf": -1, "id": 1, "tags": ["b"] }, { "id": 2, "name": "gone" }]));
    check("a", json!([[3], "1", "0"]));
    check("b", json!([[1], "1", "0"]));

    // Code that builds its rows would exceed the budget of a query.
    for first in (0..20_000).step_by(2_000) {
        let thing = |id| json!({ "shelf": 9, "id": id, "rank": 1, "tags": ["many"] });
        save(&server, (first..first + 2_000).map(thing).collect());
    }
    for path in ["/find", "/add"] {
        let reply = server.connect().request(&Request::get(path).with("X-Tag", "many"));
        assert_eq!(reply.header("x-total-count"), Some("20000"), "{reply}");
        assert_eq!(reply.json()["ranks"], "20000");
    }
}

fn check_logins(test: &str, binary: &str) {
    let (_turn, (_project, server)) = (turn(), start(test, binary));
    save(&server, json!([{ "id": 7, "name": "seven" }]));
    let log_in = |id: u32, role: &str, seconds: u32| {
        let body = json!({ "id": id, "role": role, "seconds": seconds });
        server.connect().request(&Request::post("/logins", &body))
    };
    let mine = |login: &Value| {
        let header = format!("Bearer {}", text(&login["token"]));
        server.connect().request(&Request::get("/mine").with("Authorization", header)).json()
    };
    assert_eq!(mine(&log_in(7, "clerk", 600).json()), json!({ "name": "seven", "isClerk": true }));
    assert_eq!(mine(&log_in(7, "guest", 600).json())["isClerk"], false);
    assert_eq!(mine(&log_in(8, "clerk", 600).json())["code"], "NOT_FOUND");
    for role in ["admin", "events", "import", "service:shop"] {
        assert_eq!(log_in(7, role, 600).code(), "INTERNAL", "{role}");
    }
    // The outcome of a request has its ticket, as the log does.
    let first = log_in(7, "clerk", 600);
    let outcome = format!("/onebox/v1/requests/{}", first.header("onebox-request-id").unwrap());
    let ticket = server.connect().succeed(&Request::get(outcome))["response"].take();
    assert!(text(&ticket["token"]).starts_with("unsigned-login:"), "{ticket}");
    assert_eq!(mine(&ticket)["code"], "UNAUTHENTICATED");
    assert_eq!(server.connect().succeed(&Request::post("/logins", &ticket))["token"], "");

    let short = log_in(7, "clerk", 1).json();
    await_condition("the login expires", || mine(&short)["reason"] == "LOGIN_ENDED");

    let all = Vec::from_iter((0..101).map(|_| log_in(9, "clerk", 600).json()));
    assert_eq!(mine(&all[0])["reason"], "LOGIN_ENDED");
    assert_eq!(mine(&all[1])["code"], "NOT_FOUND");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_script_counts_sums_and_selects() {
    check_reads("queries-script", SERVER);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn rust_counts_sums_and_selects() {
    check_reads("queries-rust", RUST);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_login_of_a_script_has_its_roles_and_its_lifetime() {
    check_logins("queries-script-logins", SERVER);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_login_in_rust_has_its_roles_and_its_lifetime() {
    check_logins("queries-rust-logins", RUST);
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_simulator_runs_sql_lists_and_logins() {
    let (_turn, project) = (turn(), Project::of(FOLDER, "queries-simulation"));
    project.run("simulate --seed 1 --seeds 1 --duration 8s --jobs 1").unwrap();
}
