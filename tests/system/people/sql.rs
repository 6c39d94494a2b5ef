//! SQL on a node: the verb, the route, cancellation, clusters, moves and erasure.
//! The tests of `onebox-sql` cover the results of queries and their limits.

use std::io::Write;
use std::net::TcpStream;
use std::process::Command;

use expect_test::expect;
use serde_json::{Value, json};
use test_harness::{Server, TestFolder, await_condition};

use crate::access::authentication::output_of;
use crate::capabilities::erasure::Site;
use crate::cluster::gateway_nodes::start_gateway;
use crate::setup::client::{Request, text};
use crate::setup::cluster::three_partitioned_nodes;
use crate::setup::programs;
use crate::setup::server::{INVENTORY, InventoryServer, command};
use crate::turn;

const PATH: &str = "/onebox/v1/admin/sql";
const ENDLESS: &str =
    "with recursive n(i) as (select 1 union all select i from n) select max(i) from n";

fn post(server: &Server, tenant: &str, body: Value) -> Value {
    server.connect().request(&Request::post(PATH, &body).with("Onebox-Tenant", tenant)).json()
}

/// Returns the rows of a query, or its error.
fn rows(server: &Server, tenant: &str, query: &str) -> Value {
    let response = post(server, tenant, json!({ "query": query }));
    response.get("rows").unwrap_or(&response["detail"]).clone()
}

#[track_caller]
fn check_error(server: &Server, tenant: &str, body: Value, expected: &str) {
    let response = post(server, tenant, body);
    assert!(response["detail"].to_string().contains(expected), "{response}");
}

fn add(server: &Server, tenant: &str, skus: &[&str]) {
    let request = Request::post("/v1/products", &json!({ "skus": skus }));
    server.connect().succeed(&request.with("Onebox-Tenant", tenant));
}

fn create_tenant(server: &Server, name: &str) {
    let request = Request::post("/onebox/v1/tenants", &json!({ "name": name, "partition": 0 }));
    assert_eq!(server.connect().request(&request).status, 201);
}

fn verb(server: &Server, words: &[&str]) -> String {
    output_of(command(&[]).args(words).args(["--at", &server.url()]))
}

fn metric(server: &Server, name: &str) -> u64 {
    let page = String::from_utf8(server.connect().request(&Request::get("/metrics")).body).unwrap();
    let value = page.lines().find_map(|line| line.strip_prefix(&format!("onebox_sql_{name} ")));
    value.expect(name).parse().unwrap()
}

fn await_running(nodes: &[&Server], queries: u64) {
    let running = || nodes.iter().map(|node| metric(node, "queries_running")).sum::<u64>();
    await_condition(&format!("{queries} queries run"), || running() == queries);
}

/// The query runs until the connection is dropped.
fn start_endless(server: &Server) -> TcpStream {
    let body = json!({ "query": ENDLESS, "timeout": "5m" }).to_string();
    let head = format!("POST {PATH} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json");
    let mut connection = TcpStream::connect(server.address()).unwrap();
    write!(connection, "{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len()).unwrap();
    connection
}

#[test]
fn the_verb_prints_tables_json_and_csv_and_has_a_prompt() {
    let (_turn, folder) = (turn(), TestFolder::new("sql-verb"));
    let server = Server::start(&folder.join("data"), &[]);
    add(&server, "default", &["=1+1", "a,\"b\"\nc", " @x"]);
    let query = "select id, sku, nullif(-id / 2.0, -1) as id from products";
    let formats = [&[][..], &["--json"], &["--csv"], &["--csv", "--separator", ";"]];
    let printed = formats.map(|flags| verb(&server, &[&["sql", query], flags].concat()));
    expect![[r#"
        id  sku         id
        --  --------  ----
         1  =1+1      -0.5
         2  a,"b"\nc  NULL
         3   @x       -1.5
        (3 rows)
        [
          {"id": 1, "sku": "=1+1", "id:2": "-0.5"},
          {"id": 2, "sku": "a,\"b\"\nc", "id:2": null},
          {"id": 3, "sku": " @x", "id:2": "-1.5"}
        ]
        "id","sku","id"
        1,"'=1+1",-0.5
        2,"a,""b""
        c",
        3,"' @x",-1.5
        "id";"sku";"id"
        1;"'=1+1";-0,5
        2;"a,""b""
        c";
        3;"' @x";-1,5"#]]
    .assert_eq(&printed.join("\n"));
    assert!(verb(&server, &["sql", "select char(27)"]).contains("\\u001b"));
    assert!(verb(&server, &["sql", "--csv", "select 'ü'"]).starts_with('\u{feff}'));
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/people/sql_prompt.py");
    let url = server.url();
    output_of(Command::new("python3").args([script, INVENTORY, &url, ENDLESS]));
}

#[test]
fn queries_end_at_their_limits_and_with_their_connections() {
    let (_turn, folder) = (turn(), TestFolder::new("sql-limits"));
    let server = Server::start(&folder.join("data"), &[]);
    let connections = [start_endless(&server), start_endless(&server)];
    await_running(&[&server], 2);
    add(&server, "default", &["a", "b"]);
    check_error(&server, "default", json!({ "query": "select 1" }), "already runs 2");
    drop(connections);
    await_running(&[&server], 0);
    assert_eq!(metric(&server, "queries_total{outcome=\"cancelled\"}"), 2);
    for (body, expected) in [
        (json!({ "query": ENDLESS, "timeout": "50ms" }), "did not end within 50ms"),
        (json!({ "query": "select 1", "timeout": "1h" }), "up to 300s"),
        (json!({ "query": "select 1", "tenant": "acme" }), "Onebox-Tenant"),
    ] {
        check_error(&server, "default", body, expected);
    }
    await_running(&[&server], 0);
    let first =
        post(&server, "default", json!({ "query": "select sku from products", "limit": "1" }));
    assert_eq!((&first["rows"], &first["hasMore"]), (&json!([["a"]]), &json!(true)));
    let _connection = start_endless(&server);
    await_running(&[&server], 1);
    server.stop();
}

#[test]
fn each_node_has_current_rows_and_all_events_of_a_moved_tenant() {
    let _turn = turn();
    let mut cluster = three_partitioned_nodes("sql-cluster", "2");
    let gateway = start_gateway(cluster.server(0), &[]).until_ready();
    let nodes = [cluster.server(0), cluster.server(1), cluster.server(2), &gateway];
    create_tenant(&gateway, "acme");
    let counts = "select count(*), (select count(*) from events) from products";
    for round in 1..=12 {
        if round == 7 {
            verb(&gateway, &["tenant", "move", "acme", "--to-partition", "1"]);
        }
        add(&gateway, "default", &[&format!("other{round}")]);
        add(&gateway, "acme", &[&format!("a{round}"), &format!("b{round}")]);
        assert_eq!(rows(nodes[round % 4], "acme", counts), json!([[2 * round, 2 * round]]));
    }
    for (first, last) in [(0, 99), (2, 2), (4, 9), (12, 13), (15, 22), (24, 30), (25, 30)] {
        let query = format!(
            "select sequence from events where sequence between {first} and {last} order by 1"
        );
        let expected = (first.max(1)..=last.min(24)).map(|it| json!([it]));
        assert_eq!(rows(nodes[1], "acme", &query), Value::from_iter(expected.clone()));
        assert_eq!(rows(nodes[2], "acme", &(query + " desc")), Value::from_iter(expected.rev()));
    }
    let join =
        "select type, method from events join products on id = data ->> 'product' where sku = 'a3'";
    assert_eq!(rows(&gateway, "acme", join), json!([["inventory.v1.ProductAdded", "AddProducts"]]));
    check_error(&gateway, "nobody", json!({ "query": counts }), "nobody");

    let connection = start_endless(&gateway);
    await_running(&nodes[..3], 1);
    drop(connection);
    await_running(&nodes[..3], 0);

    cluster.take(0).kill();
    cluster.take(1).kill();
    check_error(cluster.server(2), "acme", json!({ "query": counts }), "may lack recent writes");
    let stale = post(cluster.server(2), "acme", json!({ "query": counts, "stale": "true" }));
    assert_eq!(stale["rows"], json!([[24, 24]]), "{stale}");
}

#[test]
fn a_query_sees_one_moment_of_an_encrypted_tenant_until_its_erasure() {
    let (_turn, site) = (turn(), Site::new("sql-erasure"));
    let server = site.serve("a", "--data node");
    create_tenant(&server, "acme");
    add(&server, "acme", &["private-sku"]);
    assert_eq!(
        rows(&server, "acme", "select data ->> 'sku' from events"),
        json!([["private-sku"]])
    );
    // Both counts depend on i, so SQLite repeats them while the writes continue.
    let query = "with recursive n(i) as (select 1 union all select i + 1 from n where i < 50) \
                 select (select count(*) from products where id > -i) from n union \
                 select (select count(*) from events where sequence > -i) from n";
    std::thread::scope(|scope| {
        let counts = scope.spawn(|| rows(&server, "acme", query));
        for number in (0..).take_while(|_| !counts.is_finished()) {
            add(&server, "acme", &[&format!("{number}")]);
        }
        let counts = counts.join().unwrap();
        assert_eq!(counts.as_array().map(Vec::len), Some(1), "{counts}");
    });
    assert!(text(&rows(&server, "acme", "select \"private-sku\"")).contains("no such column"));
    site.run("a", "tenant erase acme --yes --at node").unwrap();
    for stale in ["false", "true"] {
        check_error(
            &server,
            "acme",
            json!({ "query": "select * from products", "stale": stale }),
            "erased",
        );
    }
    assert!(!server.log().contains("private-sku"));
}

#[test]
#[ignore = "needs Chromium; run tests/all"]
fn the_console_runs_and_cancels_queries_in_chromium() {
    let mut script = programs::in_chromium("people/sql_console.mjs");
    let (_turn, folder) = (turn(), TestFolder::new("sql-console"));
    let server = Server::start(&folder.join("data"), &[]);
    add(&server, "default", &["GPU", "<img src=x>"]);
    output_of(script.args([&server.url(), ENDLESS]));
}
