//! Messages that wait for another service, for a missing tenant, or for the end of a pause.

use std::path::Path;

use serde_json::json;
use test_harness::{Server, TestFolder, await_condition, transcript};

use crate::cluster::shop;
use crate::copies::backup::{run, shown};
use crate::setup::client::{Request, number};
use crate::setup::server::{InventoryServer, command, example};
use crate::tools::console::{await_gauge, await_problem};
use crate::turn;

/// Runs a command that uses the HTTP API of a server. Returns its output.
#[track_caller]
pub(crate) fn operate(server: &Server, words: &str) -> String {
    let line = format!("{words} --at {}", server.address());
    run(&Vec::from_iter(line.split(' '))).unwrap_or_else(|error| panic!("{line}: {error}"))
}

/// Starts one service of the shop.
fn start(service: &str, folder: &Path, settings: &[(&str, &str)]) -> Server {
    let mut serve = example("shop", settings);
    serve.args([service, "serve", "--listen", "127.0.0.1:0", "--data"]).arg(folder);
    Server::run(serve).until_ready()
}

#[test]
fn messages_wait_until_the_other_service_accepts_them() {
    let _turn = turn();
    let folder = TestFolder::new("messages");
    let data = folder.join("inventory");
    let inventory = Server::start(&data, &[("ONEBOX_GATEWAY_AUTHENTICATION", "required")]);
    let mut create = command(&[]);
    create
        .args("keys create orders --role service:orders --role events --at".split(' '))
        .arg(&data);
    let key = create.output().expect("the command can be started").stdout;
    let key = String::from_utf8_lossy(&key).trim().to_owned();
    let post = |path: &str, body| {
        let request = Request::post(path, &body).with("Authorization", format!("Bearer {key}"));
        await_condition(path, || inventory.connect().request(&request).status == 200);
    };
    post("/v1/locations", json!({ "locations": [{ "name": "Hall" }] }));
    post("/v1/products", json!({ "skus": ["GPU"] }));
    post("/v1/locations/1/stock", json!({ "product": 2, "change": 5 }));

    // The first node of the inventory is down.
    let urls = format!("inventory=http://127.0.0.1:1,inventory=http://{}", inventory.address());
    let start_orders = |tokens: &str| {
        let settings = [("ONEBOX_SERVICES", &urls[..]), ("ONEBOX_SERVICE_TOKENS", tokens)];
        let mut serve = example("shop", &settings);
        serve
            .args(["orders", "serve", "--listen", "127.0.0.1:0", "--data"])
            .arg(folder.join("shop"));
        Server::run_until_it_listens(serve)
    };
    let await_output = |orders: &Server, words: &[&str], expected: &str| {
        await_condition(expected, || {
            let mut run = command(&[]);
            run.arg("messages").args(words).args(["--at", &orders.address().to_string()]);
            transcript(&mut run).1.contains(expected)
        });
    };
    let orders = start_orders("");
    for quantity in [1, 2] {
        let purchase = json!({
            "customer": "ann", "amount": 1, "sku": "GPU", "quantity": quantity,
            "area": "Berlin", "slot": "2030-01-01T08:00:00Z",
        });
        orders.connect().succeed(&Request::post("/v1/orders", &json!({ "purchase": purchase })));
    }
    await_output(&orders, &[], "to inventory: 0 delivered, 2 waiting\n    error: UNAUTHENTICATED");
    await_output(&orders, &["reset", "inventory"], "cannot reset");
    await_output(&orders, &["skip", "inventory", "1"], "2 waiting");
    orders.kill();

    let orders = start_orders(&format!("inventory={key}"));
    await_output(&orders, &[], "to orders: 2 delivered, 0 waiting");
    let picks = json!([{ "product": 2, "location": 1, "quantity": 2 }]);
    post("/v1/reservations/3:fulfill", json!({ "picks": picks }));
    // Without a ledger the order is not confirmed, so the service refuses the followed event.
    let refusals = Request::get("/onebox/v1/events?type=onebox.DeliveryRefused");
    await_condition("the event arrives", || {
        orders.connect().succeed(&refusals)["events"][0]["data"]["refusal"]
            == "orders.v1.NotConfirmed"
    });
    orders.stop();
    inventory.stop();
}

#[test]
fn money_for_missing_tenants_counts_towards_a_quota_and_is_returned() {
    let (_turn, folder) = (turn(), TestFolder::new("messages-missing"));
    let ledger = start("ledger", &folder.join("data"), &[("ONEBOX_START_PAUSED", "true")]);
    let mut client = ledger.connect();
    let account = json!({ "id": "user", "currency": "EUR", "mayBeNegative": true });
    client.succeed(&Request::post("/v1/accounts", &json!({ "accounts": [account] })));
    assert!(operate(&ledger, "tenant quota default --messages 3").contains("messages: 3\n"));
    let mut send = |id: &str, to: &str| {
        let body = json!({ "id": id, "from": "user", "tenant": to, "to": "user", "amount": 1 });
        client.request(&Request::post("/v1/transfers:send", &body)).code()
    };
    let codes = [("1", "typo"), ("2", "typo"), ("3", "other"), ("4", "other")];
    assert_eq!(codes.map(|(id, to)| send(id, to)), ["", "", "", "RESOURCE_EXHAUSTED"]);
    await_gauge(&ledger, "messages_waiting", 3);
    await_gauge(&ledger, "paused", 1);
    assert!(!operate(&ledger, "messages").contains("error"), "no delivery has begun");

    let mut resume = example("shop", &[]);
    resume.args(["ledger", "resume", "--at", &shown(&folder.join("data/ledger"))]);
    assert!(resume.output().is_ok_and(|output| output.status.success()));
    await_gauge(&ledger, "outboxes_stuck", 2);
    let returned = operate(&ledger, "messages return ledger/typo 1");
    assert!(returned.starts_with("to ledger/typo: 1 delivered, 1 waiting"), "{returned}");
    let command = await_problem(&ledger, "outboxStuck");
    assert_eq!(command, "messages return --missing --tenant default");
    let returned = operate(&ledger, &command);
    assert!(returned.ends_with("returned messages: 2\n"), "{returned}");
    await_gauge(&ledger, "messages_waiting", 0);
    assert_eq!(operate(&ledger, "messages"), "to ledger: 3 delivered, 0 waiting\n");
    let balances = Request::post("/v1/balances", &json!({ "accounts": ["user"] }));
    assert_eq!(number(&ledger.connect().succeed(&balances)["balances"][0]["balance"]), 0);
    assert_eq!(send("4", "other"), "");
}

#[test]
fn an_order_is_rejected_if_its_messages_to_absent_services_are_returned() {
    let (_turn, folder) = (turn(), TestFolder::new("messages-absent"));
    let orders = start("orders", &folder.join("data"), &[]);
    let order = orders.connect().succeed(&shop::place_order());
    await_gauge(&orders, "outboxes_stuck", 3);
    await_gauge(&orders, "followers_stuck", 1);
    assert_eq!(await_problem(&orders, "followerStuck"), "messages --tenant default");
    for service in ["inventory", "capacity", "ledger"] {
        let returned = operate(&orders, &format!("messages return {service} 1"));
        assert_eq!(returned, format!("to {service}: 1 delivered, 0 waiting\n"));
    }
    await_gauge(&orders, "messages_waiting", 0);
    let order = Request::get(format!("/v1/orders/{}", number(&order["order"])));
    let order = orders.connect().succeed(&order)["order"].take();
    assert_eq!((&order["state"], &order["refusal"]), (&json!("STATE_REJECTED"), &json!("ABORTED")));
}
