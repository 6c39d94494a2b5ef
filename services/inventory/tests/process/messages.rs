//! The service `orders` sends messages to an inventory in another process, and follows its events.

use serde_json::json;

use crate::client::Request;
use crate::server::{Server, await_condition, command, command_of};
use crate::test_folder::TestFolder;
use crate::{shop, turn};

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
        let mut serve = command_of(&[], &shop::binary(), &settings);
        serve
            .args(["orders", "serve", "--listen", "127.0.0.1:0", "--data"])
            .arg(folder.join("shop"));
        Server::run_until_it_listens(serve)
    };
    let await_output = |orders: &Server, words: &[&str], expected: &str| {
        await_condition(expected, || {
            let mut run = command(&[]);
            run.arg("messages").args(words).args(["--at", &orders.address().to_string()]);
            let output = run.output().expect("the command can be started");
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).contains(expected)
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
