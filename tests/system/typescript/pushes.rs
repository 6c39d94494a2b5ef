//! Pushes, trials and rollbacks on running nodes.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};
use test_harness::{Server, number_from};

use super::nodes::{Addresses, Nodes, TENANTS};
use super::{Project, check_error};
use crate::cluster::membership::SetOnDrop;
use crate::setup::client::{Request, number};
use crate::turn;

pub(super) const PROTO: &str = "starter.proto";

/// Adds the method `CountN` with an event and a table, before all other methods.
pub(super) fn add_method(project: &Project, n: usize) {
    let declarations = format!(
        r#"message Count{n}Request {{ string name = 1; }}
        message Count{n}Response {{ uint64 id = 1; }}
        message Counted{n} {{
          option (onebox.event) = {{ id: {n} }};
          uint64 id = 1;
          string name = 2;
        }}
        message Counter{n} {{
          option (onebox.table) = {{ id: {n} name: "counters{n}" key: ["id"] }};
          uint64 id = 1;
          string name = 2;
        }}
        service Starter {{
          rpc Count{n}(Count{n}Request) returns (Count{n}Response) {{
            option (google.api.http) = {{ post: "/v1/count{n}" body: "*" }};
          }}"#
    );
    project.edit(PROTO, "service Starter {", &declarations);
    let code = format!(
        r##"import {{ apply, feature }} from "#onebox";
        import {{ Count{n}, Counted{n} }} from "#schema";
        feature(Count{n}, (tx, {{ name }}) => {{
          const id = (tx.counters{n}.all().reverse().next().value?.id ?? 0n) + 1n;
          tx.record(Counted{n}, {{ id, name }});
          return {{ id }};
        }});
        apply(Counted{n}, (rows, event) => rows.counters{n}.put(event));"##
    );
    project.write(&format!("src/count{n}.ts"), &code);
}

/// Adds an index to the table of `CountN`, in the version N.
fn add_index(project: &Project, n: usize) {
    let table = format!("name: \"counters{n}\"");
    project.edit(
        PROTO,
        &table,
        &format!("{table} index: [{{ fields: [\"name\"] since_version: {n} }}]"),
    );
    match n {
        2 => project.edit(PROTO, "edition: 2027", "edition: 2027 newest_version: 2"),
        _ => project.edit(
            PROTO,
            &format!("newest_version: {}", n - 1),
            &format!("newest_version: {n}"),
        ),
    }
}

pub(super) fn count(n: usize) -> Request {
    Request::post(format!("/v1/count{n}"), &json!({ "name": "x" }))
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn no_request_fails_during_pushes_and_kills() {
    let (_turn, addresses) = (turn(), &Addresses::default());
    let project = &Project::of("services/starter", "pushes");
    add_method(project, 2);
    let (mut nodes, last) =
        (Nodes::start(project, addresses), 2 + number_from("ONEBOX_TEST_PUSHES", 3) as usize);
    let (newest, is_done) = (&AtomicUsize::new(2), &AtomicBool::new(false));
    // Each request must return the next number of its table.
    let client = |tenant| {
        let mut counts = vec![0; last + 1];
        for sent in (0..).take_while(|_| !is_done.load(Relaxed)) {
            let n = (newest.load(Relaxed) - sent % 2).max(2);
            counts[n] += 1;
            let request = count(n).with("Onebox-Tenant", tenant).keyed(sent.to_string());
            assert_eq!(number(&addresses.send(sent, &request)["id"]), counts[n]);
            thread::sleep(Duration::from_millis(10));
        }
        counts
    };
    let counts = thread::scope(|scope| {
        let (clients, done) =
            (TENANTS.map(|tenant| scope.spawn(move || client(tenant))), SetOnDrop(is_done));
        let mut took = Duration::ZERO;
        for n in 3..=last {
            add_method(project, n);
            add_index(project, n - 1);
            let (victim, delay, began) =
                (nodes.take(n % 3), took.mul_f64(fastrand::f64()), std::time::Instant::now());
            let killer = scope.spawn(move || (thread::sleep(delay), victim.kill()));
            project.run_at(nodes.server(n + 1), "push --unchecked").unwrap();
            took = began.elapsed();
            killer.join().unwrap();
            newest.store(n, Relaxed);
            nodes.start_node(n % 3, nodes.generic_server());
        }
        drop(done);
        clients.map(|client| client.join().unwrap())
    });
    nodes.await_equal_digests();
    for (tenant, counts) in TENANTS.iter().zip(&counts) {
        for (n, expected) in counts.iter().enumerate().skip(2) {
            let query =
                json!({ "query": format!("select count(*) from counters{n} where name = 'x'") });
            let found = addresses.send(
                n,
                &Request::post("/onebox/v1/admin/sql", &query).with("Onebox-Tenant", *tenant),
            );
            assert_eq!(found["rows"], json!([[expected]]));
        }
    }
    eprintln!("{} pushes, {} requests", last - 2, counts.iter().flatten().sum::<i64>());

    // A gateway node and an added partition have seen none of these pushes.
    let gateway = Server::gateway(nodes.generic_server(), nodes.server(0)).until_ready();
    project.run_at(&gateway, "cluster add-partitions --total 3 --yes").unwrap();
    project.run_at(&gateway, "tenant move other --to-partition 2").unwrap();
    let next = gateway.connect().succeed(&count(last).with("Onebox-Tenant", "other"));
    assert_eq!(number(&next["id"]), counts[1][last] + 1);
    check_error(project.run_at(&gateway, "rollback"), "stored data depends on it (index by_name");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_push_can_be_tried_rolled_back_and_restored() {
    let _turn = turn();
    let project = &Project::of("services/starter", "rollback");
    project.run("build --out first.onebox").unwrap();
    let server = &project.serve(&[], &[("ONEBOX_PARTITIONS", "2")]);
    let (run, send) = (
        |words| project.run_at(server, words),
        |request: Request| server.connect().request(&request),
    );
    send(Request::post("/onebox/v1/tenants", &json!({ "name": "other", "partition": 1 })));
    let lists =
        || TENANTS.map(|it| send(Request::get("/v1/items").with("Onebox-Tenant", it)).status);
    check_error(run("rollback"), "it is the first version");

    project.edit("src/list_items.ts", "const all", "if (!pageSize) throw new Error();\nconst all");
    check_error(run("push"), "all items are returned");
    check_error(run("push --unchecked --tenants nobody"), "nobody");
    run("push --unchecked --tenants other").unwrap();
    assert_eq!(lists(), [200, 500]);
    run("push --unchecked").unwrap();
    assert_eq!(lists(), [500, 500]);
    run("rollback").unwrap();
    assert_eq!(lists(), [200, 200]);

    let has_method = || {
        ["/openapi.json", "/web/client.mjs", "/"]
            .map(|path| String::from_utf8_lossy(&send(Request::get(path)).body).contains("count2"))
    };
    add_method(project, 2);
    check_error(run("push --unchecked --tenants other"), "tries only changed code");
    run("push --unchecked").unwrap();
    assert_eq!(has_method(), [true; 3]);
    assert_eq!(send(Request::post("/v1/items", &json!({ "name": "a" }))).status, 200);
    run("rollback").unwrap();
    assert_eq!((has_method(), send(count(2)).status), ([false; 3], 404));

    // The data depends on the first of two pushes, although the second one has written it.
    run("push --unchecked").unwrap();
    project.write("web/index.html", "second");
    run("push --unchecked").unwrap();
    assert_eq!(send(Request::get("/web/")).body, b"second");
    assert_eq!(send(count(2).with("Onebox-Tenant", "other")).status, 200);
    run("rollback").unwrap();
    check_error(run("rollback"), "stored data depends on it (an event Counted2)");
    let events = send(Request::get("/onebox/v1/events").with("Onebox-Tenant", "other"));
    assert!(events.json().to_string().contains("starter.v1.Counted2"), "{events}");
    let mut old = project.command(&[("ONEBOX_SERVICE", "first.onebox")]);
    check_error(
        super::run(old.args(["push", "--at", &server.address().to_string()])),
        "cannot replace the running one",
    );

    run("backup --to all.backup").unwrap();
    let first = [("ONEBOX_SERVICE", "first.onebox"), ("ONEBOX_PARTITIONS", "2")];
    super::run(project.command(&first).args([
        "restore",
        "--from",
        "all.backup",
        "--data",
        "restored",
    ]))
    .unwrap();
    let restored = project.serve(&["--data", "restored"], &first);
    assert_eq!(restored.connect().succeed(&count(2).with("Onebox-Tenant", "other"))["id"], "2");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_push_needs_an_admin_and_names_its_caller() {
    let project = &Project::of("services/starter", "admin");
    let server = &project.serve(&[], &[("ONEBOX_GATEWAY_AUTHENTICATION", "required")]);
    let key = |name, role| {
        project.run(&format!("keys create {name} --role {role}")).unwrap().trim().to_owned()
    };
    let (admin, clerk) = (key("ann", "admin"), key("bob", "clerk"));
    project.write("web/index.html", "second");
    check_error(project.run_at(server, &format!("push --unchecked --token {clerk}")), "admin");
    project.run_at(server, &format!("push --token {admin}")).unwrap();
    let list: Value = project
        .run_at(server, &format!("versions --json --token {admin}"))
        .unwrap()
        .parse()
        .unwrap();
    assert!(list["versions"][1]["caller"].to_string().contains("ann"), "{list}");
    let metrics = server
        .connect()
        .request(&Request::get("/metrics").with("Authorization", format!("Bearer {admin}")));
    let expected = format!("onebox_pushed_version{{version={}}} 1", list["versions"][1]["id"]);
    assert!(metrics.to_string().contains(&expected), "{expected}");
}
