//! Subscriptions with an ordering field: a failing value delays no other, and each value keeps its
//! order through a failover, a move and a restore.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};

use serde_json::{Value, json};
use test_harness::{Server, TestFolder, await_condition};

use crate::capabilities::subscriptions::{Receiver, subscription};
use crate::capabilities::tenants::tenant_command;
use crate::copies::backup::{run, shown};
use crate::setup::client::{Reply, Request, number, text};
use crate::setup::cluster::three_partitioned_nodes;
use crate::setup::server::InventoryServer;
use crate::tools::console::await_gauge;
use crate::turn;

const BY_PRODUCT: &str = "--tenant acme --type StockUpdated --order-by product";

fn send(server: &Server, request: Request) -> Reply {
    server.connect().request(&request.with("Onebox-Tenant", "acme").with("Onebox-Timeout", "60s"))
}

fn post(server: &Server, path: &str, body: Value) -> Value {
    let reply = send(server, Request::post(path, &body));
    assert!(reply.status < 300, "{reply}");
    reply.json()
}

/// Records the events 1 to 5: four products and a location.
fn create_tenant(server: &Server) {
    post(server, "/onebox/v1/tenants", json!({ "name": "acme", "partition": 0 }));
    post(server, "/v1/products", json!({ "skus": ["a", "b", "c", "d"] }));
    post(server, "/v1/locations", json!({ "locations": [{ "name": "shelf" }] }));
}

fn product_of(sequence: u64) -> u64 {
    1 + sequence % 4
}

fn update_stock(server: &Server, sequences: Range<u64>) {
    for product in sequences.map(product_of) {
        post(server, "/v1/locations/5/stock", json!({ "product": product, "change": 1 }));
    }
}

fn state(server: &Server) -> Value {
    send(server, Request::get("/onebox/v1/subscriptions/hook")).json()
}

/// Waits until exactly these events have arrived, and the subscription has stored its progress.
fn await_events(
    server: &Server,
    receiver: &Receiver,
    events: impl Iterator<Item = u64>,
    open: u64,
) {
    let events = BTreeSet::from_iter(events);
    await_condition("the events arrive", || BTreeSet::from_iter(receiver.accepted()) == events);
    await_condition("the progress is stored", || state(server)["open"] == open);
}

/// Returns a receiver that rejects some events until the flag is set.
fn rejecting(
    server: &Server,
    options: &str,
    rejects: fn(u64) -> bool,
) -> (Arc<Receiver>, Arc<AtomicBool>) {
    let is_repaired = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&is_repaired);
    let status = move |sequence| if rejects(sequence) && !flag.load(SeqCst) { 422 } else { 200 };
    (Receiver::subscribe(server, options, status), is_repaired)
}

fn pull(server: &Server, body: Value) -> (Vec<i64>, Value) {
    let page = post(server, "/onebox/v1/subscriptions/work:pull", body);
    let events = page["events"].as_array().expect("a pull returns a list");
    (events.iter().map(|it| number(&it["sequence"])).collect(), json!({ "ack": page["ack"] }))
}

fn acknowledge(server: &Server, ack: &Value) -> u16 {
    send(server, Request::post("/onebox/v1/subscriptions/work:ack", ack)).status
}

#[test]
fn a_failing_value_waits_alone_through_a_failover_and_a_move() {
    let _turn = turn();
    let mut cluster = three_partitioned_nodes("parallel-failover", "2");
    let server = cluster.server(0);
    create_tenant(server);
    let (receiver, is_repaired) = rejecting(server, BY_PRODUCT, |sequence| sequence == 8);
    let others = |end: u64| (6..end).filter(|sequence| product_of(*sequence) != 1);
    subscription(server, &format!("create work {BY_PRODUCT}"));
    update_stock(server, 6..30);
    let (pulled, ack) = pull(server, json!({ "limit": 2, "lease": 600, "wait": 20 }));
    assert_eq!(pulled, [6, 10]);
    await_events(server, &receiver, others(30), 1);
    await_gauge(server, "subscription_values_failing", 1);
    let failing = subscription(server, "failing hook --tenant acme");
    assert!(failing.contains("\"1\"") && failing.contains("422"), "{failing}");
    let lagging = format!("/onebox/v1/events?after={}", text(&state(server)["position"]));
    assert_eq!(send(server, Request::get(lagging)).json()["events"][0]["sequence"], "8");

    let leader = cluster.leading();
    cluster.take(leader).kill();
    let server = cluster.server((leader + 1) % 3);
    update_stock(server, 30..50);
    await_condition("the tenant arrives", || {
        tenant_command(server, "move acme --to-partition 1").contains("is in partition 1")
    });
    update_stock(server, 50..70);
    await_events(server, &receiver, others(70), 1);
    assert_eq!(pull(server, json!({ "limit": 1, "wait": 20 })).0, [7], "the lease has moved, too");
    assert_eq!(acknowledge(server, &ack), 200);

    is_repaired.store(true, SeqCst);
    subscription(server, "resume hook --tenant acme");
    await_events(server, &receiver, 6..70, 0);
    let mut seen = BTreeSet::from_iter(2..6);
    for sequence in receiver.accepted() {
        assert!(seen.contains(&(sequence - 4)), "event {sequence} is early");
        seen.insert(sequence);
    }
    assert_eq!(state(server)["error"], "");
}

#[test]
fn a_webhook_receives_as_many_requests_as_it_allows() {
    static ACTIVE: AtomicU64 = AtomicU64::new(0);
    static PEAK: AtomicU64 = AtomicU64::new(0);
    let folder = TestFolder::new("parallel-requests");
    let server = &Server::start(&folder.join("data"), &[]);
    create_tenant(server);
    update_stock(server, 6..46);
    let options = format!("{BY_PRODUCT} --parallel 3 --start beginning");
    let receiver = Receiver::subscribe(server, &options, |_| {
        PEAK.fetch_max(ACTIVE.fetch_add(1, SeqCst) + 1, SeqCst);
        await_condition("three requests are in progress", || PEAK.load(SeqCst) >= 3);
        ACTIVE.fetch_sub(1, SeqCst);
        200
    });
    await_events(server, &receiver, 6..46, 0);
    assert_eq!((PEAK.load(SeqCst), receiver.accepted().len()), (3, 40));
    let updated = subscription(server, "update hook --tenant acme --parallel 9");
    assert!(updated.contains("by product") && updated.contains("requests: 9"), "{updated}");
}

#[test]
fn events_without_the_field_share_an_order_through_a_restore_parking_and_a_seek() {
    let folder = TestFolder::new("parallel-restore");
    let [data, backup, restored] = ["data", "backup", "restored"].map(|it| shown(&folder.join(it)));
    let server = Server::start(Path::new(&data), &[]);
    create_tenant(&server);
    update_stock(&server, 6..8);
    let options = "--tenant acme --order-by location --start beginning";
    let (receiver, is_repaired) = rejecting(&server, options, |sequence| sequence == 2);
    await_events(&server, &receiver, [1, 5, 6, 7].into_iter(), 1);
    assert_eq!(state(&server)["typesWithoutField"][0], "inventory.v1.ProductAdded");
    run(&["backup", "--to", &backup, "--at", &data]).expect("the node runs");
    server.stop();
    run(&["restore", "--from", &backup, "--data", &restored]).expect("the directory is new");
    let server = &Server::start(Path::new(&restored), &[]);
    subscription(server, "update hook --tenant acme --park-after 2");
    run(&["resume", "--at", &restored]).expect("the node runs");
    await_events(server, &receiver, (1..8).filter(|sequence| *sequence != 2), 0);
    assert_eq!(state(server)["parkedEvents"][0]["sequence"], "2");

    is_repaired.store(true, SeqCst);
    subscription(server, "resend hook --tenant acme");
    await_condition("no event is parked", || state(server)["parked"] == 0);
    assert_eq!(receiver.accepted()[4..], [3, 4, 2], "no finished event is repeated");
    subscription(server, "seek hook beginning --tenant acme");
    await_condition("all events repeat", || receiver.accepted().len() == 14);
}

#[test]
fn workers_lease_different_values_and_expired_values_return_one_by_one() {
    let folder = TestFolder::new("parallel-pull");
    let server = &Server::start(&folder.join("data"), &[]);
    create_tenant(server);
    subscription(server, &format!("create work {BY_PRODUCT}"));
    update_stock(server, 6..14);
    let take = |limit: u64, lease: u64| {
        pull(server, json!({ "limit": limit, "lease": lease, "wait": 20 }))
    };
    let (first, second, expiring) = (take(1, 600), take(2, 600), take(9, 1));
    assert_eq!([&first.0[..], &second.0, &expiring.0], [&[6][..], &[7, 11], &[8, 9, 12, 13]]);
    assert_eq!([take(9, 600).0, take(9, 600).0], [[8, 12], [9, 13]]);
    assert_eq!(acknowledge(server, &expiring.1), 409);
    assert!(subscription(server, "failing work --tenant acme").contains("expired"));
    update_stock(server, 14..18);
    assert!(pull(server, json!({})).0.is_empty(), "all values are leased");
    assert_eq!(acknowledge(server, &first.1), 200);
    assert_eq!(take(9, 600).0, [10, 14]);

    subscription(server, "seek work beginning --tenant acme");
    assert_eq!(acknowledge(server, &second.1), 409);
    assert_eq!(take(3, 600).0, [6, 10, 14]);
    subscription(server, "delete work --tenant acme");
    subscription(server, &format!("create work {BY_PRODUCT} --start beginning"));
    assert_eq!(take(99, 600).0, Vec::from_iter(6..18));
}

#[test]
fn a_wrong_ordering_field_is_refused_with_advice() {
    let folder = TestFolder::new("parallel-fields");
    let server = &Server::start(&folder.join("data"), &[]);
    create_tenant(server);
    let url = format!("http://{}/", server.address());
    for (body, status, expected) in [
        (json!({ "orderBy": "cod", "types": ["Reserved"] }), 400, "one of code, reservation"),
        (json!({ "orderBy": "" }), 400, "no event of the subscription has"),
        (json!({ "orderBy": "x".repeat(201) }), 400, "at most 200 bytes"),
        (json!({ "orderBy": "items.product" }), 400, "a list or a map"),
        (json!({ "orderBy": "progress" }), 400, "it is a message"),
        (json!({ "orderBy": "progress.parent" }), 400, "progress.new_parent"),
        (json!({ "url": url, "parallel": 2 }), 400, "add orderBy"),
        (json!({ "orderBy": "code", "parallel": 2 }), 400, "add a url"),
        (json!({ "orderBy": "code", "url": url, "parallel": 0 }), 400, "from 1 to 128"),
        (json!({ "orderBy": "code", "url": url, "parallel": 129 }), 400, "from 1 to 128"),
        (json!({ "orderBy": "progress.newParent" }), 200, "typesWithoutField"),
        (json!({ "orderBy": "progress.newParent" }), 200, "typesWithoutField"),
        (json!({ "orderBy": "code" }), 409, "other settings"),
    ] {
        let create = Request::post("/onebox/v1/subscriptions/work", &body);
        let reply = send(server, Request { method: "PUT", ..create });
        assert!(reply.status == status && reply.to_string().contains(expected), "{body}: {reply}");
    }
}
