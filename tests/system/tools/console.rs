//! The console in Chromium, and its admin API. `CONSOLE_SCREENSHOTS=FOLDER` saves each page.

use serde_json::{Value, json};
use test_harness::{Server, TestFolder, await_condition};

use crate::api::headers::add_product_and_location;
use crate::setup::client::{Request, text};
use crate::setup::cluster::three_nodes;
use crate::setup::programs;
use crate::setup::server::{INVENTORY, InventoryServer};
use crate::turn;

fn get(path: &str) -> Request {
    Request::get(format!("/onebox/v1/admin/{path}"))
}

fn post(name: &str, body: Value) -> Request {
    Request::post(format!("/onebox/v1/admin/{name}"), &body)
}

fn items(list: &Value) -> &[Value] {
    list.as_array().expect("it is a list")
}

/// Waits for a problem. Returns the words of its command between the program and `--at`.
pub(crate) fn await_problem(server: &Server, kind: &str) -> String {
    let mut found = None;
    await_condition(kind, || {
        let cluster = server.connect().succeed(&get("cluster"));
        found = items(&cluster["problems"]).iter().find(|problem| problem["kind"] == kind).cloned();
        found.is_some()
    });
    let problem = found.expect("the condition holds");
    let words = text(&problem["command"]).split(' ').skip(1).take_while(|word| *word != "--at");
    Vec::from_iter(words).join(" ")
}

/// Waits until a gauge of the first partition has a value.
pub(crate) fn await_gauge(server: &Server, name: &str, value: u64) {
    let line = format!("\nonebox_{name}{{partition=\"0\"}} {value}\n");
    await_condition(&line, || {
        String::from_utf8_lossy(&server.connect().request(&Request::get("/metrics")).body)
            .contains(&line)
    });
}

#[test]
#[ignore = "needs Chromium; run tests/all"]
fn all_pages_work_in_chromium_and_a_killed_leader_loses_nothing() {
    let mut script = programs::in_chromium("tools/console.mjs");
    let _turn = turn();
    let output = script.arg(INVENTORY).output().expect("node can be started");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn rows_have_pages_a_search_and_a_history() {
    let folder = TestFolder::new("console-rows");
    let server = Server::start(&folder.join("data"), &[]);
    let mut client = server.connect();
    let (product, location) = add_product_and_location(&mut client, "first");
    let skus: Vec<String> = (0..60).map(|number| format!("GPU-{number}")).collect();
    client.succeed(&Request::post("/v1/products", &json!({ "skus": skus })));
    let first = client.succeed(&get("rows?table=products"));
    let rest = client.succeed(&get(&format!("rows?table=products&from={}", text(&first["next"]))));
    assert_eq!([&first, &rest].map(|page| items(&page["rows"]).len()), [50, 11]);
    for (search, count) in [("gpu-5", 11), ("sku%3DGPU-5", 1), ("gpu+first", 0)] {
        let found = client.succeed(&get(&format!("rows?table=products&search={search}")));
        assert_eq!(items(&found["rows"]).len(), count, "{search}");
    }

    let stock = json!({ "product": product, "change": 5 });
    let stock = Request::post(format!("/v1/locations/{location}/stock"), &stock);
    client.succeed(&stock);
    client.succeed(&post("recording", json!({})));
    client.succeed(&stock);
    let last = client.request(&stock);
    let row = client.succeed(&get("rows?table=balances&search=onHand%3D15"))["rows"][0].take();
    let history = get(&format!("changes?table=balances&key={}", text(&row["key"])));
    await_condition("both are recorded", || {
        items(&client.succeed(&history)["requests"]).len() == 2
    });
    let requests = client.succeed(&history)["requests"].take();
    let on_hand =
        |at: usize| ["before", "after"].map(|it| text(&requests[at]["rows"][0][it]["onHand"]));
    assert_eq!([on_hand(1), on_hand(0)], [["5", "10"], ["10", "15"]]);
    let id = last.header("onebox-request-id").expect("each response has an id");
    assert!(id.starts_with(&format!("{}-", text(&requests[0]["request"]))), "{id}: {requests}");

    client.request(&Request::post("/onebox/v1/tenants", &json!({ "name": "acme" })));
    for (path, list) in [("changes", "requests"), ("rows?table=products", "rows")] {
        assert_eq!(client.succeed(&get(path).with("Onebox-Tenant", "acme"))[list], json!([]));
    }
    server.stop();
}

#[test]
fn forged_commands_and_faults_are_rejected() {
    let folder = TestFolder::new("console-forged");
    let server = Server::start(&folder.join("data"), &[]);
    let send = |request: &Request| server.connect().request(request);
    // A page of another origin can send these requests.
    let bare = |body: &str| Request {
        headers: Vec::new(),
        ..Request::post_text("/onebox/v1/admin/recording", body)
    };
    assert_eq!(send(&bare("")).status, 400);
    assert_eq!(send(&bare("{}")).status, 415);
    assert_eq!(send(&bare("{}").with("Content-Type", "text/plain")).status, 415);
    assert_eq!(send(&get("recording")).status, 404);
    let fault = post("faults", json!({ "fault": "fullDisk", "seconds": "1" }));
    assert_eq!(send(&fault).code(), "FAILED_PRECONDITION");
    assert_eq!(send(&Request::get("/console/chaos.js")).status, 404);
    let page = send(&Request::get("/console"));
    assert!(
        page.header("content-security-policy").is_some_and(|it| it.contains("script-src 'self';"))
    );
    server.stop();
}

#[test]
fn a_slow_and_a_full_disk_are_named() {
    for (fault, kind) in [("slowDisk", "diskSlow"), ("fullDisk", "diskFull")] {
        let folder = TestFolder::new("console-disk");
        let server = Server::start(&folder.join("data"), &[("ONEBOX_CHAOS", "true")]);
        let mut client = server.connect();
        client.succeed(&post("faults", json!({ "fault": fault, "seconds": "600" })));
        for sku in ["a", "b", "c"] {
            client.request(&Request::post("/v1/products", &json!({ "skus": [sku] })));
        }
        await_problem(&server, kind);
        server.kill();
    }
}

#[test]
fn only_one_of_three_nodes_can_be_drained() {
    let _turn = turn();
    let mut cluster = three_nodes("console-drain");
    let mut client = cluster.server(0).connect();
    let drain = |node| post("cluster", json!({ "action": "drain", "node": cluster.name(node) }));
    let (first, second) = (drain(1), drain(2));
    await_condition("a node is drained", || client.request(&first).status == 200);
    assert_eq!(cluster.take(1).exit().0, Some(0));
    await_problem(cluster.server(0), "nodeDown");
    await_condition("the second drain is refused", || {
        let reply = client.request(&second);
        assert_ne!(reply.status, 200);
        reply.to_string().contains("would not be a majority")
    });
    cluster.take(2).kill();
    await_problem(cluster.server(0), "quorumLost");
}
