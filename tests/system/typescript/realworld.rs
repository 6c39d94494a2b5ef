//! The example `realworld`: its own logins, the forms of an existing API, and lists in SQL.

use serde_json::{Value, json};
use test_harness::{Cluster, Server, await_condition};

use super::staging::files_with;
use super::{Project, check_error, run};
use crate::api::events::Stream;
use crate::setup::client::{Reply, Request, text};
use crate::setup::programs;
use crate::turn;

const SETTINGS: [(&str, &str); 2] =
    [("ONEBOX_GATEWAY_AUTHENTICATION", "required"), ("ONEBOX_WITHOUT_KEYRING", "true")];

/// Returns the example with cheap hashes.
fn example(test: &str) -> Project {
    let project = Project::at("examples/realworld", test);
    for call in ["hashPassword(user!.password", "verifyPassword(user!.password, hash"] {
        project.edit("src/users.ts", call, &format!("{call}, {{ memoryKib: 8 }}"));
    }
    project
}

fn three_nodes(project: &Project) -> Cluster {
    project.run("build --out first.onebox").unwrap();
    let binary = project.command(&[&SETTINGS[..], &[("ONEBOX_SERVICE", "first.onebox")]].concat());
    Cluster::new(&project.0, binary).start()
}

fn request(method: &'static str, path: &str, body: Value) -> Request {
    let path = format!("/api/{path}");
    let request = if body.is_null() { Request::get(path) } else { Request::post(path, &body) };
    Request { method, ..request }
}

fn register(name: &str) -> Request {
    let user = json!({ "username": name, "email": format!("{name}@x.test"), "password": "right" });
    request("POST", "users", json!({ "user": user }))
}

fn log_in(name: &str, password: &str) -> Request {
    let user = json!({ "email": format!("{name}@x.test"), "password": password });
    request("POST", "users/login", json!({ "user": user }))
}

fn send(server: &Server, token: &str, mut request: Request) -> Reply {
    request
        .headers
        .extend((!token.is_empty()).then(|| ("Authorization", format!("Token {token}"))));
    server.connect().request(&request)
}

#[track_caller]
fn token_of(server: &Server, request: Request) -> String {
    text(&server.connect().succeed(&request)["user"]["token"]).to_owned()
}

fn status_of(server: &Server, token: &str) -> u16 {
    send(server, token, Request::get("/api/user")).status
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn the_example_passes_its_check_without_a_warning() {
    let _turn = turn();
    let project = Project::at("examples/realworld", "realworld-check");
    let (_, printed) = test_harness::transcript(project.command(&[]).arg("check"));
    assert_eq!(printed.trim(), "7 specs passed");
    project.edit("conduit.proto", "select username, bio,", "select email as username, bio,");
    check_error(project.run("build"), "mark the field `username` of Profile as personal");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn statuses_and_errors_are_those_of_the_existing_api() {
    let (_turn, project) = (turn(), example("realworld-dialect"));
    let server = project.serve(&[], &SETTINGS);
    let created = send(&server, "", register("ann"));
    let user = created.json()["user"].take();
    assert_eq!((created.status, user.get("bio")), (201, Some(&Value::Null)), "{created}");
    let (ann, bob) = (text(&user["token"]), &token_of(&server, register("bob")));
    assert_eq!(send(&server, ann, Request::get("/api/user?unknown=1")).json()["user"], user);

    let article =
        json!({ "title": "T", "description": "d", "body": "b", "tagList": ["y", "x"], "new": 1 });
    let created = send(&server, ann, request("POST", "articles", json!({ "article": article })));
    assert_eq!(created.status, 201, "{created}");
    let path = format!("articles/{}", text(&created.json()["article"]["slug"]));
    let delete = || request("DELETE", &path, Value::Null);
    let untitled = json!({ "article": { "description": "d", "body": "b" } });
    let mistyped = json!({ "article": { "title": 7 } });
    for (token, request, status, field, words) in [
        ("", delete(), 401, "body", "token"),
        ("obl_x.y", delete(), 401, "body", "damaged"),
        ("", log_in("ann", "guess"), 401, "body", "wrong email or password"),
        (bob, delete(), 403, "body", "only the author"),
        ("", Request::get("/api/articles/none"), 404, "body", "there is no such article"),
        ("", register("ann"), 409, "username", "has already been taken"),
        (ann, request("POST", "articles", untitled), 422, "title", "required"),
        (ann, request("POST", "articles", mistyped), 422, "title", "string"),
        ("", Request::get("/api/articles?limit=101"), 422, "limit", "100"),
        (ann, request("DELETE", &path, json!({ "slug": "other" })), 422, "body", "into the URL"),
    ] {
        let reply = send(&server, token, request);
        let message = reply.json()["errors"][field][0].take();
        assert_eq!(reply.json(), json!({ "errors": { field: [message] } }));
        assert!(reply.status == status && text(&message).contains(words), "{reply}");
        assert_eq!(reply.header("content-type"), Some("application/json"));
    }
    let standard = register("ann").with("Accept", "application/vnd.onebox+json");
    assert_eq!(send(&server, "", standard).code(), "ALREADY_EXISTS");

    send(&server, bob, request("POST", &format!("{path}/favorite"), json!({ "ignored": true })));
    for (query, count) in [("tag=x&favorited=bob", 1), ("author=ann&offset=1", 1), ("tag=z", 0)] {
        let list = send(&server, "", Request::get(format!("/api/articles?{query}"))).json();
        assert_eq!(list["articlesCount"], count, "{query}");
    }
    let deleted = send(&server, ann, delete());
    assert_eq!((deleted.status, &deleted.body[..]), (204, &[][..]));

    let openapi = server.connect().succeed(&Request::get("/openapi.json"));
    let responses = &openapi["paths"]["/api/articles"]["post"]["responses"];
    assert!(responses["201"].is_object() && responses["200"].is_null(), "{responses}");
    assert!(responses["422"]["content"]["application/json"]["example"]["errors"].is_object());
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_login_holds_on_every_node_until_it_ends() {
    let (_turn, project) = (turn(), example("realworld-logins"));
    let cluster = three_nodes(&project);
    let gateway = Server::gateway(cluster.command(), cluster.server(0)).until_ready();
    let nodes = Vec::from_iter(cluster.servers().chain([&gateway]));
    let statuses = |token: &str| Vec::from_iter(nodes.iter().map(|node| status_of(node, token)));
    let first = token_of(&gateway, register("ann").keyed("sign-up"));
    let second = token_of(nodes[1], log_in("ann", "right").keyed("login"));
    assert_eq!([statuses(&first), statuses(&second)], [[200; 4]; 2]);

    // A known key repeats the token only with the same password.
    assert_eq!(token_of(nodes[2], log_in("ann", "right").keyed("login")), second);
    assert_eq!(send(nodes[2], "", log_in("ann", "guess").keyed("login")).status, 409);

    let admin = cluster.operate(&["keys", "create", "operator", "--role", "admin"]).unwrap();
    let create = Request::post("/onebox/v1/tenants", &json!({ "name": "other" }));
    await_condition("the tenant exists", || {
        send(&gateway, admin.trim(), create.clone()).status == 201
    });
    let foreign = Request::get("/api/user").with("Onebox-Tenant", "other");
    assert_eq!(send(&gateway, &first, foreign).status, 403);
    for path in ["/onebox/v1/events", "/onebox/v1/admin/rows?table=users"] {
        assert_eq!(send(&gateway, &first, Request::get(path)).status, 403, "{path}");
    }

    let watch = |token: &str, path: &str| {
        let mut stream =
            Stream::open(gateway.address(), path, &format!("Authorization: Token {token}\r\n"));
        assert!(stream.next().1["code"].is_null());
        stream
    };
    // The second query ignores its caller, so all users share its runs.
    let streams = [watch(&first, "/api/articles/feed"), watch(&first, "/api/tags")];
    assert_eq!(send(nodes[0], &first, request("POST", "users/logout", Value::Null)).status, 204);
    assert_eq!([statuses(&first), statuses(&second)], [[401; 4], [200; 4]]);
    streams.into_iter().for_each(|mut it| assert_eq!(it.next().1["reason"], "LOGIN_ENDED"));

    let backup = project.path("backup").display().to_string();
    cluster.operate(&["backup", "--to", &backup]).unwrap();
    let macs = [&first, &second].map(|token| token.split_once('.').unwrap().1);
    assert_eq!(files_with(&project.0.join(""), &macs), "");
    assert!(nodes.iter().all(|node| !node.log().contains(macs[1])));
    for (data, flag) in [("restored", ""), ("staging", " --staging")] {
        project.run(&format!("restore --from backup --data {data}{flag}")).unwrap();
        let copy = project.serve(&["--data", data], &SETTINGS);
        assert_eq!(status_of(&copy, &second), 401, "{data}");
        let again = send(&copy, "", register("ann").keyed("sign-up"));
        // A restore keeps the key, but not the secret that covers the password.
        assert_eq!(again.to_string().contains("Idempotency-Key"), flag.is_empty(), "{again}");
    }

    let mut stream = watch(&second, "/api/tags");
    let user = send(&gateway, &second, Request::get("/api/user")).json();
    cluster
        .operate(&["person", "erase", text(&user["user"]["id"]), "--rows-only", "--yes"])
        .unwrap();
    assert_eq!(statuses(&second), [401; 4]);
    assert_eq!(stream.next().1["reason"], "LOGIN_ENDED");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn guesses_are_limited_and_other_sites_cannot_use_the_cookie() {
    let (_turn, project) = (turn(), example("realworld-strangers"));
    let header = ("ONEBOX_GATEWAY_CLIENT_ADDRESS_HEADER", "X-Forwarded-For");
    let server = project
        .serve(&[], &[SETTINGS[0], SETTINGS[1], header, ("ONEBOX_GATEWAY_CORS_ORIGINS", "none")]);
    let created = send(&server, "", register("ann").keyed("first"));
    let cookie = created.header("set-cookie").unwrap();
    assert!(cookie.contains("; HttpOnly; SameSite=Strict"), "{cookie}");
    let with_cookie = |request: Request| request.with("Cookie", cookie.split(';').next().unwrap());
    for (name, value, status) in [
        ("Sec-Fetch-Site", "same-origin", 200),
        ("Sec-Fetch-Site", "same-site", 401),
        ("Sec-Fetch-Site", "cross-site", 401),
        ("Origin", "http://localhost:1", 401),
    ] {
        let reply = send(&server, "", with_cookie(Request::get("/api/user")).with(name, value));
        assert_eq!(reply.status, status, "{value}");
        assert!(!reply.to_string().contains("obl_"), "{reply}");
    }

    let reply = send(&server, "", with_cookie(Request::get("/api/tags")));
    assert_eq!(reply.header("cache-control"), Some("no-store"));
    let foreign = with_cookie(Request::get("/api/tags")).with("Onebox-Tenant", "other");
    assert_eq!(send(&server, "", foreign).status, 404);
    // The response was lost after its headers.
    assert!(send(&server, "", with_cookie(register("ann").keyed("first"))).repeated());
    send(&server, "", with_cookie(request("POST", "users/logout", Value::Null)));
    for (request, status) in
        [(Request::get("/api/user"), 401), (Request::get("/api/tags"), 200), (register("bob"), 201)]
    {
        let reply = send(&server, "", with_cookie(request));
        assert_eq!(reply.status, status, "{reply}");
        assert_eq!(reply.header("set-cookie").is_some(), status == 201);
    }

    let standard = log_in("bob", "right").with("Accept", "application/vnd.onebox+json");
    let standard = send(&server, "", standard);
    assert_eq!(standard.header("set-cookie"), None);
    let bob = standard.json()["user"]["token"].take();

    let from = |token, address, password| {
        send(&server, token, log_in("ann", password).with("X-Forwarded-For", address)).status
    };
    assert_eq!([(); 10].map(|()| from(text(&bob), "10.0.0.1", "guess")), [401; 10]);
    assert_eq!(
        [from("", "é, 10.0.0.1", "right"), from(text(&bob), "10.0.0.2", "right")],
        [429, 200]
    );

    // Under a known key, 409 tells a wrong password from the right one.
    let again = |password| {
        let request = log_in("bob", password).keyed("known").with("X-Forwarded-For", "10.0.0.3");
        send(&server, "", request).status
    };
    assert_eq!(again("right"), 200);
    assert_eq!([(); 10].map(|()| again("guess")), [409; 10]);
    assert_eq!(again("right"), 429);
}

#[test]
#[ignore = "needs Chromium, esbuild and tsc; run tests/all"]
fn a_browser_stays_logged_in_when_the_leader_dies() {
    let (_turn, project) = (turn(), example("realworld-browser"));
    let mut cluster = three_nodes(&project);
    let leader = cluster.leading();
    let leading = cluster.take(leader);
    let follower = cluster.servers().next().unwrap();
    let mut script = programs::in_chromium("typescript/realworld.mjs");
    let token = run(script.arg(follower.url()).arg(leading.pid().to_string())).unwrap();
    assert_eq!(leading.exit().0, None);
    cluster.start_node(leader);
    for node in cluster.servers() {
        await_condition("the node refuses the token", || status_of(node, token.trim()) == 401);
    }
}

#[test]
#[ignore = "needs Chromium, esbuild and tsc; run tests/all"]
fn the_console_cuts_long_texts_and_keeps_ids_on_one_line() {
    let (_turn, project) = (turn(), example("realworld-console"));
    let server = project.serve(&[], &SETTINGS[1..]);
    let (title, body) = ("How to train a very large dragon", "Very carefully. ".repeat(99));
    let article = json!({ "article": { "title": title, "description": title, "body": body } });
    let ann = token_of(&server, register("ann"));
    assert_eq!(send(&server, &ann, request("POST", "articles", article)).status, 201);
    run(programs::in_chromium("typescript/realworld_console.mjs").arg(server.url())).unwrap();
}
