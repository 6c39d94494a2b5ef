//! Work above the budget of a real node runs in steps, and survives a crash.

use serde_json::json;
use test_harness::{Server, TestFolder, await_condition};

use crate::setup::client::{Request, number};
use crate::setup::server::InventoryServer;

/// A move of all products down all levels writes 52,000 rows.
const PRODUCTS: u64 = 260;
const LEVELS: u64 = 200;

#[test]
fn a_move_above_the_budget_ends_after_a_crash() {
    let (_turn, folder) = (crate::turn(), TestFolder::new("steps"));
    let server = Server::start(&folder.join("data"), &[]);
    let mut connection = server.connect();
    let mut post = |path: &str, body| {
        connection.succeed(&Request::post(path, &body).with("Onebox-Timeout", "60s"))
    };
    for parent in 0..LEVELS {
        post("/v1/locations", json!({ "parent": parent, "locations": [{ "name": "Box" }] }));
    }
    post("/v1/locations", json!({ "locations": [{ "name": "Pallet" }] }));
    let pallet = format!("/v1/locations/{}", LEVELS + 1);
    let skus = Vec::from_iter((0..PRODUCTS).map(|sku| sku.to_string()));
    for product in post("/v1/products", json!({ "skus": skus }))["products"].as_array().unwrap() {
        post(&format!("{pallet}/stock"), json!({ "product": product, "change": 1 }));
    }
    post("/v1/reports", json!({ "name": "boxes", "locations": [1] }));
    let started = post(&format!("{pallet}:move"), json!({ "newParent": LEVELS }));
    assert_eq!(started, json!({ "inProgress": true }));
    server.kill();

    let server = Server::start(&folder.join("data"), &[]);
    let mut connection = server.connect();
    let mut get =
        |path: &str| connection.succeed(&Request::get(path).with("Onebox-Timeout", "60s"));
    await_condition("the move ends", || get("/v1/move")["progress"]["state"] == "MOVE_STATE_DONE");
    assert_eq!(number(&get("/v1/reports/boxes")["lines"][0]["onHand"]) as u64, PRODUCTS);
    assert_eq!(number(&get(&pallet)["locations"][0]["parent"]) as u64, LEVELS);
}

#[test]
fn a_page_token_with_any_changed_or_missing_character_is_refused() {
    let folder = TestFolder::new("damaged-tokens");
    let server = Server::start(&folder.join("data"), &[]);
    let mut connection = server.connect();
    let locations = json!({ "locations": [{ "name": "A" }, { "name": "B" }] });
    connection.succeed(&Request::post("/v1/locations", &locations));
    let page =
        |token: &str| Request::get(format!("/v1/locations/0?page_size=1&page_token={token}"));
    let first = connection.succeed(&page(""));
    let token = first["nextPageToken"].as_str().unwrap();
    assert_eq!(connection.succeed(&page(token))["locations"][0]["name"], "B");
    for (at, old) in token.char_indices() {
        for new in ["", if old == '2' { "3" } else { "2" }] {
            let damaged = [&token[..at], new, &token[at + 1..]].concat();
            assert_eq!(connection.send(&page(&damaged)).unwrap().status, 400, "{damaged}");
        }
    }
}
