//! Tests the HTTP headers on the real binary: idempotency keys, tenants, positions, deadlines and
//! request ids. Also tests the health routes.

use std::thread;
use std::time::Duration;

use serde_json::{Value, json};
use test_harness::{Server, TestFolder, await_condition};

use crate::api::invalid_requests::refused;
use crate::setup::client::{Connection, Reply, Request, number, text};
use crate::setup::server::InventoryServer;

#[test]
fn headers_have_their_documented_effects() {
    let folder = TestFolder::new("requests");
    let server = Server::start(&folder.join("data"), &[]);
    let mut connection = server.connect();
    health(&mut connection);
    every_response_has_the_standard_headers(&mut connection);
    keys(&mut connection);
    tenants(&mut connection);
    positions(&mut connection);
    request_ids(&mut connection);
    guessed_request_ids(&mut connection);
    let written = connection.request(&products(&["before the restart"]));
    server.stop();
    let server = Server::start(&folder.join("data"), &[]);
    let outcome = server.connect().succeed(&outcome_of(request_id(&written)));
    assert_eq!(outcome["response"], written.json(), "the id is valid after a restart");
    server.stop();
}

fn products(skus: &[&str]) -> Request {
    Request::post("/v1/products", &json!({ "skus": skus }))
}

fn stock_at_root() -> Request {
    Request::get("/v1/locations/0/stock")
}

fn health(connection: &mut Connection) {
    assert_eq!(connection.succeed(&Request::get("/health/live")), json!({"live": true}));
    // The log line appears slightly before the health route returns 200.
    await_condition("the server is ready", || {
        connection.request(&Request::get("/health/ready")).status == 200
    });
    assert_eq!(
        connection.succeed(&Request::get("/health/ready")),
        json!({"ready": true, "reason": "ready"})
    );
    let index = connection.succeed(&Request::get("/"));
    assert_eq!(index["service"], "inventory.v1.Inventory");
    assert_eq!(index["methods"].as_array().map(Vec::len), Some(21));
}

fn every_response_has_the_standard_headers(connection: &mut Connection) {
    let asks = [
        products(&["stamp"]),
        products(&["stamp"]),
        stock_at_root(),
        Request::get("/nowhere"),
        Request::get("/health/live"),
    ];
    for request in asks {
        let reply = connection.request(&request);
        assert!(reply.header("onebox-request-id").is_some_and(|id| !id.is_empty()), "{reply}");
        assert!(
            reply.header("onebox-position").is_some_and(|position| !position.is_empty()),
            "{reply}"
        );
        let media =
            if reply.status < 300 { "application/json" } else { "application/problem+json" };
        assert_eq!(reply.header("content-type"), Some(media), "{reply}");
    }
}

fn keys(connection: &mut Connection) {
    let first = connection.request(&products(&["keyed"]).keyed("order 7"));
    assert!(first.status == 200 && !first.repeated(), "{first}");
    // Requests that differ only in white space and field order are equal.
    let spaced = Request::post_text("/v1/products", "{ \"skus\" :\n[\"keyed\"] }");
    for request in [products(&["keyed"]).keyed("order 7"), spaced.keyed("order 7")] {
        let again = connection.request(&request);
        assert!(again.repeated() && again.body == first.body, "{again}");
    }
    refused(connection, &products(&["other"]).keyed("order 7"), 409, json!({"code": "ABORTED"}));
    let other_method = Request::post("/v1/locations", &json!({"locations": [{"name": "keyed"}]}));
    refused(connection, &other_method.keyed("order 7"), 409, json!({"code": "ABORTED"}));

    // Refusals are stored, too. Otherwise a late attempt with the same key could still succeed.
    let later = json!({"code": "later", "lines": [{"sku": "later", "quantity": "1"}]});
    let reserve = |key: &str| Request::post("/v1/reservations", &later).keyed(key);
    refused(connection, &reserve("order 8"), 404, json!({"code": "NOT_FOUND"}));
    let (product, location) = add_product_and_location(connection, "later");
    put(connection, location, product, 1);
    refused(connection, &reserve("order 8"), 404, json!({"code": "NOT_FOUND"}));
    let reply = connection.request(&reserve("order 9"));
    assert!(reply.status == 200 && !reply.repeated(), "{reply}");

    for key in ["", "x".repeat(129).as_str(), "caf\u{e9}", "tab\there"] {
        refused(
            connection,
            &products(&["bad key"]).keyed(key),
            400,
            json!({"code": "INVALID_ARGUMENT"}),
        );
    }
    let longest = "~".repeat(128);
    assert_eq!(connection.request(&products(&["longest key"]).keyed(longest)).status, 200);
    refused(
        connection,
        &products(&["two keys"]).keyed("a").keyed("b"),
        400,
        json!({"code": "INVALID_ARGUMENT"}),
    );
}

fn tenants(connection: &mut Connection) {
    let create = |name: Value| Request::post("/onebox/v1/tenants", &json!({ "name": name }));
    for name in ["north", "south"] {
        let reply = connection.request(&create(json!(name)));
        assert!(reply.status == 201 && reply.json() == json!({ "name": name }), "{reply}");
    }
    refused(connection, &create(json!("north")), 409, json!({"code": "ALREADY_EXISTS"}));
    refused(connection, &create(json!("default")), 409, json!({"code": "ALREADY_EXISTS"}));
    for name in
        [json!("North"), json!(""), json!("n".repeat(65)), json!("a b"), json!(7), Value::Null]
    {
        refused(
            connection,
            &create(name),
            400,
            json!({"code": "INVALID_ARGUMENT", "field": "name"}),
        );
    }

    // Each tenant has its own skus, ids, keys and stock.
    let (north, south) = (
        |request: Request| request.with("Onebox-Tenant", "north"),
        |request: Request| request.with("Onebox-Tenant", "south"),
    );
    let added = connection.succeed(&north(products(&["shared"]).keyed("same key")));
    assert_eq!(added, json!({"products": ["1"]}));
    let reply = connection.request(&south(products(&["shared"]).keyed("same key")));
    assert!(reply.json() == json!({"products": ["1"]}) && !reply.repeated(), "{reply}");
    refused(connection, &north(products(&["shared"])), 409, json!({"code": "ALREADY_EXISTS"}));
    let shelf = Request::post("/v1/locations", &json!({"locations": [{"name": "shelf"}]}));
    assert_eq!(connection.succeed(&north(shelf.clone()))["locations"][0]["id"], "2");
    let stock = Request::post("/v1/locations/2/stock", &json!({"product": "1", "change": "5"}));
    assert_eq!(connection.succeed(&north(stock.clone())), json!({"onHand": "5"}));
    assert_eq!(
        connection.succeed(&north(stock_at_root()))["items"].as_array().map(Vec::len),
        Some(1)
    );
    assert_eq!(connection.succeed(&south(stock_at_root())), json!({"items": []}));
    refused(connection, &south(stock), 404, json!({"code": "NOT_FOUND"}));

    for request in [stock_at_root(), products(&["nobody"])] {
        refused(
            connection,
            &request.clone().with("Onebox-Tenant", "west"),
            404,
            json!({"code": "NOT_FOUND"}),
        );
        for name in ["North", "", "n/s", "n".repeat(65).as_str()] {
            refused(
                connection,
                &request.clone().with("Onebox-Tenant", name),
                400,
                json!({"code": "INVALID_ARGUMENT"}),
            );
        }
    }
}

fn positions(connection: &mut Connection) {
    let (product, location) = add_product_and_location(connection, "positions");
    let read = |location: i64, token: &str| {
        Request::get(format!("/v1/locations/{location}/stock")).with("Onebox-At-Least", token)
    };
    for on_hand in 1..=20 {
        let written = put(connection, location, product, 1);
        let token =
            written.header("onebox-position").expect("every response has a position").to_owned();
        let seen = connection.request(&read(location, &token));
        assert_eq!(
            number(&seen.json()["items"][0]["onHand"]),
            on_hand,
            "a read at position {token} returned {seen}"
        );
    }
    let now = connection
        .request(&stock_at_root())
        .header("onebox-position")
        .expect("every response has a position")
        .to_owned();
    let (rest, index) = now.rsplit_once('-').expect("a position ends with a hexadecimal log index");
    let index =
        u64::from_str_radix(index, 16).expect("a position ends with a hexadecimal log index");
    let future = format!("{rest}-{:x}", index + 1_000_000);
    refused(
        connection,
        &read(0, &future).with("Onebox-Timeout", "200ms"),
        504,
        json!({"code": "DEADLINE_EXCEEDED"}),
    );
    for token in ["", "7", "not a token", "0000-0-1", &format!("{now}0z"), &"f".repeat(200)] {
        refused(connection, &read(0, token), 400, json!({"code": "INVALID_ARGUMENT"}));
    }
    refused(
        connection,
        &products(&["at least"]).with("Onebox-At-Least", now),
        400,
        json!({"code": "INVALID_ARGUMENT"}),
    );
    for timeout in ["0ms", "5", "61s", "-1s", "1h", ""] {
        refused(
            connection,
            &stock_at_root().with("Onebox-Timeout", timeout),
            400,
            json!({"code": "INVALID_ARGUMENT"}),
        );
    }
}

pub(crate) fn request_id(reply: &Reply) -> &str {
    reply.header("onebox-request-id").expect("every response has a request id")
}

/// Returns a query for the outcome of a request.
pub(crate) fn outcome_of(request_id: &str) -> Request {
    Request::get(format!("/onebox/v1/requests/{request_id}"))
}

fn request_ids(connection: &mut Connection) {
    let written = connection.request(&products(&["asked about"]));
    let id = request_id(&written);
    let outcome = connection.succeed(&outcome_of(id));
    assert_eq!(
        outcome,
        json!({"requestId": id, "outcome": "TOOK_EFFECT", "method": "AddProducts", "response": written.json()})
    );
    let read = connection.request(&stock_at_root());
    let id = request_id(&read);
    assert_eq!(
        connection.succeed(&outcome_of(id)),
        json!({"requestId": id, "outcome": "NO_EFFECT"})
    );
    refused(connection, &outcome_of("nonsense"), 404, json!({"code": "NOT_FOUND"}));
    refused(connection, &outcome_of(&"1".repeat(200)), 400, json!({"code": "INVALID_ARGUMENT"}));
}

/// A guessed id must neither return the response of another tenant nor withdraw a request. Example
/// of the latter:
///
/// 1. A stranger queries the next sequence number of a session, with a deadline that has passed.
/// 2. The leader withdraws this request, so that the outcome "no effect" is final.
/// 3. The next request of any client gets this sequence number, and fails.
fn guessed_request_ids(connection: &mut Connection) {
    let written = connection.request(&products(&["private"]).with("Onebox-Timeout", "200ms"));
    let id = request_id(&written);
    let of_other_tenant = outcome_of(id).with("Onebox-Tenant", "north");
    refused(connection, &of_other_tenant, 404, json!({"code": "NOT_FOUND"}));
    // The deadline in the id passes.
    thread::sleep(Duration::from_millis(200));
    let parts: Vec<&str> = id.split('-').collect();
    let [partition, session, sequence, deadline, mac] = parts[..] else { panic!("{id}") };
    let next = u64::from_str_radix(sequence, 16).expect("the sequence number is hexadecimal") + 1;
    let guess = outcome_of(&format!("{partition}-{session}-{next:x}-{deadline}-{mac}"));
    refused(connection, &guess, 404, json!({"code": "NOT_FOUND"}));
    connection.succeed(&products(&["after the guess"]));
}

/// Creates a product and a location with this name, and returns their ids.
pub(crate) fn add_product_and_location(connection: &mut Connection, name: &str) -> (i64, i64) {
    let added = connection.succeed(&products(&[name]));
    let product = number(&added["products"][0]);
    let added = connection
        .succeed(&Request::post("/v1/locations", &json!({"locations": [{ "name": name }]})));
    assert_eq!(text(&added["locations"][0]["name"]), name);
    (product, number(&added["locations"][0]["id"]))
}

/// Changes the stock of a product.
pub(crate) fn put(connection: &mut Connection, location: i64, product: i64, change: i64) -> Reply {
    let body = json!({"product": product.to_string(), "change": change.to_string()});
    let reply =
        connection.request(&Request::post(format!("/v1/locations/{location}/stock"), &body));
    assert_eq!(reply.status, 200, "{reply}");
    reply
}
