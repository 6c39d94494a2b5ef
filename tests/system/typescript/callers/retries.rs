//! An idempotency key recognizes a retry, and nothing else.

use serde_json::json;

use super::Shop;
use crate::setup::client::{Request, text};
use crate::turn;

fn order(item: &str, key: &str) -> Request {
    Request::post("/orders", &json!({ "item": item })).keyed(key)
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_retry_acts_once_and_never_gets_the_response_to_another_caller() {
    let (_turn, shop) = (turn(), Shop::start("retries"));
    let [ann, bob] = ["ann", "bob"].map(|name| shop.sign_up(name));
    let [old, rotated, renamed] = ["till", "till", "till-2"].map(|name| shop.key(name));
    let traced = |trace: &str| order("tea", "4").with("X-Request-Id", trace);
    let of_account = |account: &str| order("tea", "5").with("X-Forwarded-User", account);
    let steps = [
        (&ann[..], order("tea", "1"), "1 for customer:ann"),
        (&bob, order("tea", "1"), "2 for customer:bob"),
        (&ann, order("tea", "\"1\""), "1 for customer:ann"),
        (&ann, order("milk", "1"), "ABORTED"),
        // A logout, and another stranger with the same key.
        ("", order("tea", "1"), "ABORTED"),
        ("", order("milk", "1"), "3 for "),
        // A login, and a person whose key a stranger has used for another request.
        ("", order("tea", "2"), "4 for "),
        (&ann, order("tea", "2"), "ABORTED"),
        (&bob, order("milk", "2"), "5 for customer:bob"),
        (&old, order("tea", "3"), "6 for key:till"),
        (&rotated, order("tea", "3"), "6 for key:till"),
        (&renamed, order("tea", "3"), "ABORTED"),
        (&ann, order("tea", "3"), "7 for customer:ann"),
        (&old, traced("first"), "8 for key:till"),
        (&old, traced("second"), "8 for key:till"),
        (&ann, of_account("home"), "9 for customer:ann"),
        (&ann, of_account("work"), "ABORTED"),
        ("", order("tea", "\"2\""), "4 for "),
        (&ann, order("tea", "\"2\""), "ABORTED"),
    ];
    for (step, (token, request, expected)) in steps.into_iter().enumerate() {
        let reply = shop.send(token, request);
        let found = reply.json()["text"].as_str().map_or_else(|| reply.code(), str::to_owned);
        assert_eq!(found, expected, "step {step}");
    }
    shop.run(r#"call Ban {"name":"ann"}"#);
    assert_eq!(shop.send(&ann, order("tea", "1")).status, 401);
    assert_eq!(shop.name_of(&bob), "customer:bob");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn a_guest_who_logs_in_does_not_order_again() {
    let (_turn, shop) = (turn(), Shop::start("guests"));
    let [guest, ann] = ["guest", "ann"].map(|name| shop.sign_up(name));
    let log_in = |token: &str| {
        let request = Request::post("/logins", &json!({ "name": "ann", "password": "secret" }));
        text(&shop.send(token, request).json()["token"]).to_owned()
    };
    assert_eq!(shop.send(&guest, order("tea", "1")).status, 200);
    let former_guest = log_in(&guest);
    for token in [&former_guest, &log_in(&former_guest)] {
        assert_eq!(shop.send(token, order("tea", "1")).code(), "ABORTED");
    }
    assert_eq!(shop.send(&former_guest, order("tea", "2")).json()["text"], "2 for customer:ann");
    assert_eq!(shop.send(&ann, order("tea", "1")).json()["text"], "3 for customer:ann");
}

#[test]
#[ignore = "needs esbuild and tsc; run tests/all"]
fn another_password_is_another_request() {
    let (_turn, shop) = (turn(), Shop::start("secrets"));
    let sign_up = |password: &str| {
        let body = json!({ "name": "ann", "password": password });
        shop.send("", Request::post("/users", &body).keyed("form"))
    };
    let first = sign_up("first");
    assert_eq!(sign_up("first").json(), first.json());
    assert_eq!(sign_up("second").code(), "ABORTED");
}
