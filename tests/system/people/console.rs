//! The operations of the admin API behind the console's charts, tables, events and requests.

use serde_json::{Value, json};
use test_harness::{Server, TestFolder, await_condition};

use crate::setup::client::{Connection, Reply, Request, text};
use crate::setup::cluster::three_nodes;
use crate::setup::server::{InventoryServer, example};
use crate::turn;

fn get(path: &str) -> Request {
    Request::get(format!("/onebox/v1/admin/{path}"))
}

fn items(list: &Value) -> &[Value] {
    list.as_array().expect("it is a list")
}

fn add_products(numbers: impl IntoIterator<Item = u32>) -> Request {
    let skus = Vec::from_iter(numbers.into_iter().map(|number| format!("P{number:03}")));
    Request::post("/v1/products", &json!({ "skus": skus }))
}

/// Returns a field of the items of all pages. `path` ends with the parameter that takes `next`.
fn read_all(client: &mut Connection, tenant: &str, path: &str, field: &str) -> Vec<String> {
    let (list, _) = path.split_once('?').expect("the path has a parameter");
    let (mut all, mut next) = (Vec::new(), json!(""));
    while let Some(position) = next.as_str() {
        let page = client.succeed(&get(&format!("{path}{position}")).with("Onebox-Tenant", tenant));
        let values = items(&page[list]).iter().map(|item| item.pointer(field).expect(field));
        all.extend(values.map(|value| text(value).to_owned()));
        assert_ne!(page["next"], next, "{path} makes no progress");
        next = page["next"].clone();
    }
    all
}

fn logged(reply: &Reply) -> Request {
    let [id, at] = ["onebox-request-id", "onebox-position"].map(|it| reply.header(it).expect(it));
    get(&format!("request?request={id}&position={at}"))
}

/// Returns the details of the newest trace.
fn traced(client: &mut Connection) -> Value {
    let traces = client.succeed(&Request::get("/onebox/v1/traces"));
    client.succeed(&get(&format!("request?trace={}", text(&traces["traces"][0]["id"]))))
}

#[test]
fn rows_have_counts_both_orders_and_lookups() {
    let folder = TestFolder::new("console-lookups");
    let server = Server::start(&folder.join("data"), &[]);
    let mut client = server.connect();
    client.succeed(&add_products((0..120).rev()));
    let rising = Vec::from_iter((0..120).map(|number| format!("P{number:03}")));
    let falling = Vec::from_iter(rising.iter().rev().cloned());
    for (query, expected) in [
        ("order=ascending", &falling[..]),
        ("order=descending", &rising),
        ("index=by_sku", &rising),
        ("index=by_sku&order=descending", &falling),
        ("index=by_sku&where.sku=P007", &rising[7..8]),
        ("index=by_sku&where.sku=P00", &[]),
        ("where.id=2&order=descending", &falling[1..2]),
        ("where.id=18446744073709551615", &[]),
    ] {
        let path = format!("rows?table=products&{query}&from=");
        assert_eq!(read_all(&mut client, "default", &path, "/row/sku"), expected, "{query}");
        let count = client.succeed(&get(&format!("count?table=products&{query}")));
        assert_eq!(
            [&count["count"], &count["next"]],
            [&json!(expected.len()), &json!(null)],
            "{query}"
        );
    }
    for (query, error) in [
        ("index=by_colour", "parameter index"),
        ("order=random", "ascending or descending"),
        ("where.id=-1", "field id: use a whole number"),
        ("where.name=a", "this key has: id"),
    ] {
        let reply = client.request(&get(&format!("rows?table=locations&{query}")));
        assert!(reply.status == 400 && reply.to_string().contains(error), "{query}: {reply}");
    }
    server.stop();
}

#[test]
fn a_large_table_is_counted_and_searched_in_steps() {
    let (_turn, folder) = (turn(), TestFolder::new("console-large"));
    let server = Server::start(&folder.join("data"), &[]);
    let mut client = server.connect();
    for first in (0..101_000).step_by(1_000) {
        client.succeed(&add_products(first..first + 1_000));
    }
    let first = client.succeed(&get("count?table=products"));
    let rest = client.succeed(&get(&format!("count?table=products&from={}", text(&first["next"]))));
    assert_eq!([&first["count"], &rest["count"]], [100_000, 1_000]);
    let path = "events?search=sku%3DP80000&before=";
    let page = client.succeed(&get(path));
    assert!(items(&page["events"]).is_empty() && page["next"].is_string(), "{page}");
    assert_eq!(read_all(&mut client, "default", path, "/sequence"), ["80001"]);
    server.stop();
}

#[test]
fn the_history_of_events_leads_back_through_moves() {
    let folder = TestFolder::new("console-history");
    let server = Server::start(&folder.join("data"), &[("ONEBOX_PARTITIONS", "2")]);
    let mut client = server.connect();
    let acme = |request: Request| request.with("Onebox-Tenant", "acme");
    client
        .request(&Request::post("/onebox/v1/tenants", &json!({ "name": "acme", "partition": 0 })));
    let empty = client.succeed(&acme(get("events")));
    assert!(items(&empty["events"]).is_empty() && empty["next"].is_null(), "{empty}");
    let oldest = client.request(&acme(add_products(0..70)));
    for (partition, numbers) in [(1, 70..100), (0, 100..130)] {
        let start =
            json!({ "tenant": "acme", "action": "start", "partition": partition.to_string() });
        let start = Request::post("/onebox/v1/admin/move", &start);
        await_condition("the move begins", || client.request(&start).status == 200);
        await_condition("the tenant has moved", || {
            let status = client.succeed(&get("move?tenant=acme"));
            status["partition"] == partition && status["movingTo"].is_null()
        });
        for number in numbers {
            client.succeed(&acme(add_products([number])));
            client.succeed(&add_products([number + 500]));
        }
    }
    await_condition("the node has seen the move", || {
        client.request(&acme(get("events"))).json()["events"][0]["sequence"] == "130"
    });
    let mut skus = |path: &str| read_all(&mut client, "acme", path, "/data/sku");
    let all = Vec::from_iter((0..130).rev().map(|number| format!("P{number:03}")));
    assert_eq!(skus("events?type=ProductAdded&before="), all);
    assert_eq!(skus(&format!("events?after={}&before=", text(&empty["newest"]))), all);
    assert_eq!(skus("events?type=StockUpdated&before="), [""; 0]);

    let newest = client.succeed(&acme(get("events")))["newest"].take();
    client.succeed(&acme(add_products([130])));
    let newer = format!("events?after={}&before=", text(&newest));
    assert_eq!(read_all(&mut client, "acme", &newer, "/data/sku"), ["P130"]);
    assert_eq!(client.request(&get(&newer)).status, 400, "the position is of another tenant");
    let call = client.succeed(&acme(logged(&oldest)));
    assert_eq!((&call["request"]["skus"][69], &call["response"]), (&json!("P069"), &oldest.json()));
    assert_eq!(client.request(&logged(&oldest)).status, 404, "the request is of another tenant");
    server.stop();
}

#[test]
fn a_call_shows_its_messages_without_secret_fields() {
    let folder = TestFolder::new("console-secrets");
    let auth = example("auth", &[("ONEBOX_TRACE_SLOW_MS", "0")]);
    let server = Server::serve(auth, folder.join("data"));
    let mut client = server.connect();
    let post = |path: &str, body: &Value| Request::post(path, body).with("Onebox-Timeout", "60s");
    let user = json!({ "name": "planted-name", "password": "planted-password" });
    client.succeed(&post("/v1/users", &user));
    let login = client.request(&post("/v1/sessions", &user));
    for call in [traced(&mut client), client.succeed(&logged(&login))] {
        assert_eq!(call["request"], json!({ "name": "planted-name", "password": "(secret)" }));
        assert_eq!(call["response"]["tokens"]["accessToken"], "(secret)", "{call}");
    }
    for (token, part) in
        [(text(&login.json()["tokens"]["accessToken"]), "response"), ("x", "error")]
    {
        let reply = client.request(&post("/v1/sessions:verify", &json!({ "accessToken": token })));
        let call = traced(&mut client);
        assert_eq!(call["request"], json!({ "accessToken": "(secret)" }));
        assert_eq!(call[part], reply.json());
    }
    let traces = client.succeed(&Request::get("/onebox/v1/traces"));
    assert!(!traces.to_string().contains("planted"), "{traces}");
    server.stop();
}

#[test]
fn the_traffic_is_the_sum_of_all_nodes() {
    let _turn = turn();
    let mut cluster = three_nodes("console-traffic");
    let mut client = cluster.server(0).connect();
    let mut refused = 0;
    for node in 0..3 {
        let invalid = Request::post_text("/v1/products", "{");
        for request in [add_products([1]), invalid] {
            let status = cluster.server(node).connect().request(&request).status;
            refused += i64::from((400..500).contains(&status));
        }
    }
    await_condition("the interval has ended", || {
        let traffic = client.succeed(&get("traffic"));
        let intervals = items(&traffic["intervals"]);
        let sum = |field: &str| intervals.iter().filter_map(|it| it[field].as_i64()).sum::<i64>();
        ["calls", "refused"].map(sum) == [6, refused]
            && intervals.iter().any(|it| it["p99Micros"].is_u64())
    });
    let name = cluster.name(2);
    cluster.take(2).kill();
    assert!(items(&client.succeed(&get("traffic"))["missingNodes"]).contains(&json!(name)));
}
