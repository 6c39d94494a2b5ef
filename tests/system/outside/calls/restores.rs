//! A card is charged once, although a restore has lost the charge, or its key has expired.

use std::sync::atomic::Ordering;

use serde_json::{Value, json};
use test_harness::{Server, await_condition};

use super::{Site, pay, payment};
use crate::setup::client::{Request, number, text};
use crate::tools::console::await_problem;
use crate::turn;

impl Site {
    fn run_at(&self, server: &Server, line: &str) -> String {
        self.run(&format!("{line} --at {}", server.url()))
    }

    /// Restores the backup, and starts its node so many hours from now.
    fn restore(&self, data: &str, hours: u32) -> Server {
        self.run(&format!("restore --from backup --data {data}"));
        self.start(data, &[("ONEBOX_CLOCK_AHEAD_SECONDS", &(hours * 3_600).to_string())])
    }

    pub(super) fn await_parked(&self, server: &Server) -> Value {
        let first = || {
            let list: Value = self.run_at(server, "outside-calls --json").parse().unwrap();
            list["calls"][0].clone()
        };
        await_condition("a call is parked", || first()["isParked"] == true);
        first()
    }
}

fn await_end(server: &Server, query: &Request) -> Value {
    await_condition("the payment has ended", || server.connect().succeed(query)["done"] == true);
    server.connect().succeed(query)
}

#[test]
fn a_retry_after_a_restore_has_the_lost_key_and_a_new_id_parks_it() {
    let _turn = turn();
    let site = Site::new("lost-charge");
    let server = site.start("data", &[]);
    await_end(&server, &pay(&server, "first"));
    site.run("backup --to backup --at data");
    let request = payment("visa").with("Idempotency-Key", "pay-1");
    let lost = number(&server.connect().succeed(&request)["payment"]);
    await_end(&server, &Request::get(format!("/v1/payments/{lost}")));
    server.kill();

    let server = site.restore("restored", 1);
    site.run_at(&server, "resume");
    let id = number(&server.connect().succeed(&request)["payment"]);
    assert!(id > lost && id < 1 << 53, "{id}");
    let parked = site.await_parked(&server);
    assert_eq!(Vec::from_iter(site.provider.keys("card=visa")), [text(&parked["key"])]);
    assert!(text(&parked["content"]).contains(&format!("reference={id}")), "{parked}");
    await_problem(&server, "outsideCallParked");

    let query = Request::get(format!("/v1/payments/{id}"));
    assert_eq!(server.connect().succeed(&query)["done"], false);
    let complete = |json: &str| {
        let body = json!({ "action": "complete", "number": parked["number"], "response": json });
        server
            .connect()
            .send(&Request::post("/onebox/v1/outside-calls/provider:decide", &body))
            .unwrap()
            .status
    };
    assert_eq!(
        [r#"{"other":1}"#, r#"{"id":"ch_1"}"#, r#"{"id":"ch_2"}"#].map(complete),
        [400, 200, 404]
    );
    assert_eq!(await_end(&server, &query)["charge"], "ch_1");

    // Another key is another payment.
    server.connect().succeed(&payment("visa").with("Idempotency-Key", "pay-2"));
    await_condition("the second payment has its key", || site.calls("card=visa") == 2);
}

#[test]
fn a_waiting_call_is_asked_again_until_the_provider_may_have_forgotten_its_key() {
    let _turn = turn();
    let site = Site::new("lost-result");
    let server = site.start("data", &[]);
    let query = pay(&server, "fails");
    await_condition("an attempt has failed", || site.provider.attempts("fails").len() > 1);
    site.run("backup --to backup --at data");
    server.kill();
    site.provider.is_repaired.store(true, Ordering::SeqCst);

    let soon = site.restore("soon", 1);
    let listed = site.run_at(&soon, "resume");
    assert!(listed.contains("1 outside calls") && !listed.contains("person"), "{listed}");
    assert_eq!(await_end(&soon, &query)["refusal"], "");
    soon.stop();

    let late = site.restore("late", 25);
    let attempts = site.provider.attempts("fails").len();
    assert!(site.run_at(&late, "resume --dry-run").contains("needs a person: 1 calls to provider"));
    site.run_at(&late, "resume");
    site.await_parked(&late);
    assert_eq!(site.provider.attempts("fails").len(), attempts);
    site.run_at(&late, "outside-calls retry provider --all");
    assert_eq!(await_end(&late, &query)["refusal"], "");
    assert_eq!(site.calls("fails"), 1);
    late.stop();

    let declined = site.restore("declined", 25);
    site.run_at(&declined, "resume");
    site.await_parked(&declined);
    site.run_at(&declined, "outside-calls refuse provider 1 --status 402");
    assert_eq!(await_end(&declined, &query)["refusal"], "http.402");
}

#[test]
fn a_deadline_begins_after_a_pause() {
    let _turn = turn();
    let site = Site::new("long-pause");
    let server = site.start("data", &[]);
    site.run_at(&server, "pause");
    let query = pay(&server, "visa");
    server.stop();
    let server = site.start("data", &[("ONEBOX_CLOCK_AHEAD_SECONDS", "200000")]);
    site.run_at(&server, "resume");
    assert_eq!(await_end(&server, &query)["refusal"], "");
}

#[test]
fn an_expired_key_is_refused_or_returns_its_run() {
    let _turn = turn();
    let site = Site::new("expired-key");
    let server = site.start("data", &[]);
    let book = |reference: &str| {
        let body = json!({ "reference": reference, "patience": "900000s" });
        Request::post("/v1/bookings", &body).with("Idempotency-Key", "book")
    };
    let pay = payment("visa").with("Idempotency-Key", "pay");
    server.connect().succeed(&pay);
    let run = server.connect().succeed(&book("seat"))["run"].take();
    await_condition("all calls have ended", || {
        site.run_at(&server, "outside-calls --json").parse::<Value>().unwrap()["calls"] == json!([])
    });
    server.stop();

    let server = site.start("data", &[("ONEBOX_CLOCK_AHEAD_SECONDS", "90000")]);
    assert_eq!(
        [pay, book("other")].map(|it| server.connect().send(&it).unwrap().status),
        [409, 409]
    );
    assert_eq!(server.connect().succeed(&book("seat"))["run"], run);
    assert_eq!([site.calls("visa"), site.calls("seat")], [1, 1]);
}

#[test]
fn a_row_is_a_new_payment_after_its_import_is_forgotten() {
    let _turn = turn();
    let site = Site::new("forgotten-import");
    let server = site.start("data", &[]);
    std::fs::write(site.folder.join("cards.csv"), "amount,card\n5,visa\n").unwrap();
    for payments in [1, 2] {
        site.run_at(&server, "import Pay cards.csv");
        await_condition("the card is charged", || site.calls("card=visa") == payments);
        site.run_at(&server, "imports forget cards.csv");
    }
}
