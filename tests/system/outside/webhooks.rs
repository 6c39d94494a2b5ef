//! Incoming webhooks of the service `payments`: signatures, duplicates, tenants and settings.

use std::process::Command;
use std::time::SystemTime;

use onebox::private::prost::Message;
use onebox_harness::WAIT_MAX;
use onebox_service::Address;
use onebox_service::delivery::{BatchedMessage, MessageBatch};
use ring::hmac;
use serde_json::{Value, json};
use test_harness::{Cluster, Server, TestFolder, await_condition, transcript};

use crate::setup::client::{Reply, Request, RetryingClient, number, text};
use crate::setup::server::example;
use crate::turn;

const DISPUTES: &str = "/webhooks/disputes";
const BANK_SECRET: &str = "whsec_dGhlIHNlY3JldCBvZiB0aGUgYmFuayEh";
const SENDERS: &str = r#"[
    { method = "ReceiveDispute", secrets = ["whsec_new", "whsec_old"] },
    { method = "payments.ReceiveDispute", secrets = "whsec_acme", tenant = "acme" },
    { method = "ReceivePayout", secrets = ["env:BANK_SECRET"], tenant_field = "data.shop" },
    { method = "ReceiveSponsorship", secrets = ["It's a Secret to Everybody"] },
]"#;

fn payments(settings: &[(&str, &str)]) -> Command {
    let own = [("ONEBOX_GATEWAY_WEBHOOKS", SENDERS), ("BANK_SECRET", BANK_SECRET)];
    example("payments", &[&own[..], settings].concat())
}

pub(super) fn start(folder: &TestFolder, settings: &[(&str, &str)]) -> Server {
    Server::serve(payments(settings), folder.join("data")).until_ready()
}

/// Runs a verb, and returns both of its outputs.
pub(super) fn verb(server: &Server, words: &[&str]) -> Result<String, String> {
    let url = server.url();
    let (code, output) = transcript(payments(&[("ONEBOX_URL", &url)]).args(words));
    if code == Some(0) { Ok(output) } else { Err(output) }
}

fn now() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs()
}

pub(super) fn notice(id: &str, kind: &str) -> Value {
    let kind = format!("charge.dispute.{kind}");
    json!({ "id": id, "type": kind, "data": { "object": { "id": "dp_1", "amount": 500 } } })
}

fn from_stripe(secret: &str, time: u64, body: &Value) -> Request {
    let body = format!("{body:#}\n");
    let signature = stripe_signature(secret, time, &body);
    Request::post_text(DISPUTES, body).with("Stripe-Signature", format!("t={time},v1={signature}"))
}

fn stripe_signature(secret: &str, time: u64, body: &str) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
    let tag = hmac::sign(&key, format!("{time}.{body}").as_bytes());
    String::from_iter(tag.as_ref().iter().map(|byte| format!("{byte:02x}")))
}

pub(super) fn signed(body: &Value) -> Request {
    from_stripe("whsec_new", now(), body)
}

/// Signs with the library of the specification's authors, after a signature of a former secret.
fn from_bank(id: &str, body: &Value) -> Request {
    let (body, time) = (body.to_string(), now());
    let signer = standardwebhooks::Webhook::new(BANK_SECRET).unwrap();
    let signature = signer.sign(id, time as i64, body.as_bytes()).unwrap();
    Request::post_text("/webhooks/payouts", body)
        .with("webhook-id", id)
        .with("webhook-timestamp", time.to_string())
        .with("webhook-signature", format!("v1,AAAA v1a,AAAA {signature}"))
}

fn to_acme(request: Request) -> Request {
    Request { path: format!("{}?tenant=acme", request.path), ..request }
}

fn send(server: &Server, request: &Request) -> Reply {
    let mut client = RetryingClient::new(&[server.address()], 0, WAIT_MAX);
    client.send(request, WAIT_MAX).reply.unwrap()
}

#[track_caller]
fn is_repeated(server: &Server, request: &Request) -> bool {
    let reply = send(server, request);
    assert_eq!(reply.status, 200, "{}", reply.json());
    reply.repeated()
}

#[track_caller]
pub(super) fn assert_rejected(server: &Server, request: &Request, status: u16, words: &str) {
    let reply = server.connect().request(request);
    assert_eq!(reply.status, status, "{}", reply.json());
    assert!(text(&reply.json()["detail"]).contains(words), "{}", reply.json());
}

fn read(server: &Server, tenant: &str, path: &str) -> Value {
    send(server, &Request::get(path).with("Onebox-Tenant", tenant)).json()
}

fn create_acme(server: &Server) {
    let tenant = json!({ "name": "acme", "partition": 0 });
    server.connect().succeed(&Request::post("/onebox/v1/tenants", &tenant));
}

#[test]
fn a_signature_replaces_the_token() {
    let folder = TestFolder::new("webhook-signatures");
    let server = start(&folder, &[("ONEBOX_GATEWAY_AUTHENTICATION", "required")]);
    let body = notice("evt_1", "created");
    let unsigned = || Request::post(DISPUTES, &body);
    for (request, words) in [
        (unsigned(), "needs the header Stripe-Signature"),
        (unsigned().with("Stripe-Signature", "v1=00"), "needs a timestamp"),
        (unsigned().with("Stripe-Signature", format!("t={},v1=", now())), "no secret"),
        (from_stripe("whsec_wrong", now(), &body), "no secret"),
        (Request { body: unsigned().body, ..signed(&body) }, "no secret"),
        (from_stripe("whsec_new", now() - 400, &body), "clock"),
        (from_stripe("whsec_new", now() + 400, &body), "clock"),
    ] {
        assert_rejected(&server, &request, 401, words);
    }
    assert!(!is_repeated(&server, &from_stripe("whsec_old", now() - 200, &body)));
    let mut rotating = signed(&body);
    rotating.headers[1].1 = rotating.headers[1].1.replace(',', ",v1=00,v0=00,");
    assert!(is_repeated(&server, &rotating));

    // GitHub publishes this signature. The node accepts it, and then rejects the body.
    let signature = "sha256=757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17";
    let hello = |body: &str| {
        let request = Request::post_text("/webhooks/sponsorships", body);
        request.with("X-GitHub-Delivery", "1").with("X-Hub-Signature-256", signature)
    };
    assert_rejected(&server, &hello("Hello, World!"), 400, "no JSON object");
    assert_rejected(&server, &hello("Hello, World?"), 401, "no secret");

    // Stripe's library for Python, version 17.2.0, has computed this signature.
    let signature = "c89214b5b5da833daed6f0b8c5bb6bd58cea9022bd80ccc78230f3942d632925";
    assert_eq!(stripe_signature("whsec_test", 1_700_000_000, r#"{"id":"evt_1"}"#), signature);
    assert!(!server.log().contains("whsec_"));
}

#[test]
fn foreign_json_takes_effect_once_and_a_refusal_is_not_remembered() {
    let folder = TestFolder::new("webhook-bodies");
    let server = start(&folder, &[]);
    let mut closed = notice("evt_2", "closed");
    closed["data"]["object"] = json!({
        "id": "dp_1", "charge": 7, "amount": null, "created": 86_400, "evidence": [{ "new": null }],
        "metadata": { "long": u64::MAX, "none": null },
    });
    assert_rejected(&server, &signed(&closed), 404, "dp_1");
    for body in [&notice("evt_1", "created"), &closed, &notice("evt_3", "of_next_year")] {
        assert!(!is_repeated(&server, &signed(body)));
    }
    closed["data"]["object"]["amount"] = json!(501);
    assert!(is_repeated(&server, &signed(&closed).keyed("other")));
    let expected = json!({
        "id": "dp_1", "charge": "7", "amount": "0", "created": "1970-01-02T00:00:00Z",
        "metadata": { "long": u64::MAX.to_string(), "none": null }, "isClosed": true, "notices": 2,
    });
    assert_eq!(read(&server, "default", "/v1/disputes/dp_1"), expected);

    closed["data"]["object"]["amount"] = json!("much");
    assert_rejected(&server, &signed(&closed), 400, "field data.object.amount");
    assert_rejected(&server, &signed(&json!({})), 400, "the field `id`");
    assert_rejected(&server, &signed(&notice(&"x".repeat(256), "created")), 400, "255 bytes");
    assert_rejected(&server, &signed(&json!("x".repeat(1 << 20))), 413, "exceeds");
    assert_rejected(&server, &Request::post(DISPUTES, &closed), 401, "Stripe-Signature");
    let metrics = String::from_utf8(send(&server, &Request::get("/metrics")).body).unwrap();
    for (outcome, count) in [("executed", 3), ("repeated", 1), ("failed", 5), ("unverified", 1)] {
        let line = format!("onebox_incoming_webhooks_total{{outcome=\"{outcome}\"}} {count}\n");
        assert!(metrics.contains(&line), "{line}{metrics}");
    }
}

#[test]
fn only_the_secret_and_the_signed_body_select_the_tenant() {
    let folder = TestFolder::new("webhook-tenants");
    let server = start(&folder, &[]);
    create_acme(&server);
    let body = notice("evt_1", "created");
    assert_rejected(&server, &to_acme(signed(&body)), 401, "no secret");
    assert_rejected(&server, &from_stripe("whsec_acme", now(), &body), 401, "no secret");
    assert!(!is_repeated(&server, &signed(&body).with("Onebox-Tenant", "acme")));
    assert_eq!(read(&server, "acme", "/v1/disputes/dp_1")["status"], 404);
    assert!(!is_repeated(&server, &to_acme(from_stripe("whsec_acme", now(), &body))));

    let payout = |shop| from_bank("evt_1", &json!({ "type": "paid", "data": { "shop": shop } }));
    assert!(!is_repeated(&server, &payout(json!("acme"))));
    assert!(is_repeated(&server, &payout(json!("acme"))));
    assert_eq!(number(&read(&server, "acme", "/v1/counters/paid")["value"]), 1);
    assert_rejected(&server, &payout(json!(null)), 400, "field data.shop");
    assert_rejected(&server, &payout(json!("nobody")), 404, "nobody");
    let mut other_id = payout(json!("acme"));
    other_id.headers[1].1 = "evt_2".to_owned();
    assert_rejected(&server, &other_id, 401, "no secret");
}

#[test]
fn a_caller_with_all_roles_cannot_call_a_webhook_on_another_route() {
    let folder = TestFolder::new("webhook-routes");
    let server = start(&folder, &[]);
    let curl = |path: &str, media_type: &str, body: &[u8]| {
        std::fs::write(folder.join("body"), body).unwrap();
        let mut curl = Command::new("curl");
        curl.args(["-si", "--noproxy", "*", "--http2-prior-knowledge", "--data-binary", "@body"]);
        curl.args(["-H", &format!("Content-Type: {media_type}")]).current_dir(folder.join(""));
        let ran = curl.arg(format!("http://{}{path}", server.address())).output().unwrap();
        String::from_utf8_lossy(&ran.stdout).replace("%20", " ")
    };
    let mut message = BatchedMessage { has_reply: true, ..BatchedMessage::default() };
    message.request.type_url = "type.googleapis.com/payments.v1.SponsorshipNotice".to_owned();
    let from = Address::new("orders", "default");
    let mut batch = MessageBatch { from, messages: vec![message], ..MessageBatch::default() };
    (batch.outbox.to, batch.outbox.sent) = (Address::new("payments", ""), 1);
    for response in [
        curl("/payments.v1.Payments/ReceiveSponsorship", "application/grpc", &[0; 5]),
        curl("/onebox/v1/calls", "application/x-ndjson", b"{\"method\":\"ReceiveSponsorship\"}\n"),
        curl("/onebox/v1/messages:receive", "application/protobuf", &batch.encode_to_vec()),
    ] {
        assert!(response.contains("is a webhook"), "{response}");
    }
    assert_eq!(read(&server, "default", "/onebox/v1/events?type=Counted")["events"], json!([]));
}

#[test]
fn the_verb_signs_in_each_scheme_and_openapi_names_the_headers() {
    let folder = TestFolder::new("webhook-verb");
    let server = start(&folder, &[]);
    let post = |words: &[&str]| verb(&server, &[&["webhook", "send"][..], words].concat());
    let body = r#"{"type": "paid", "data": {"shop": "default"}}"#;
    for method in ["ReceiveDispute", "ReceivePayout", "ReceiveSponsorship"] {
        let mut sent = post(&[method, body, "--id", "1", "--event", "paid"]);
        if method != "ReceiveSponsorship" {
            assert!(sent.unwrap_err().contains("--event has no effect"));
            sent = post(&[method, body, "--id", "1"]);
        }
        assert_eq!(sent.unwrap(), "{}\n");
        assert!(post(&[method, body, "--id", "1"]).unwrap().contains("took effect earlier"));
    }
    assert_eq!(number(&read(&server, "default", "/v1/counters/paid")["value"]), 2);
    assert!(post(&["ReceiveDispute", body, "--secret", "x"]).unwrap_err().contains("no secret"));
    assert!(post(&["Count", body]).unwrap_err().contains("use `call`"));
    assert!(verb(&server, &["call", "ReceiveDispute"]).unwrap_err().contains("`webhook send`"));

    let api = read(&server, "default", "/openapi.json");
    assert_eq!(api["paths"][DISPUTES]["post"]["parameters"][0]["name"], "Stripe-Signature");
    let request = &api["components"]["schemas"]["DisputeNotice"];
    assert!(request.is_object() && request["additionalProperties"].is_null(), "{request}");
}

#[test]
fn a_node_does_not_start_with_unsafe_settings() {
    let folder = TestFolder::new("webhook-settings");
    std::fs::write(folder.join("secret"), "hidden\r\n").unwrap();
    let file = format!("file:{}", folder.join("secret").display());
    for (method, secret, tenant, words) in [
        ("ReceiveDispute", &file[..], "acme", "the same secret"),
        ("ReceiveDispute", "other", "default", "two items"),
        ("ReceiveDispute", "", "acme", "is empty"),
        ("ReceiveDispute", "env:NOT_SET", "acme", "NOT_SET"),
        ("ReceivePayout", "hidden!", "acme", "base64"),
        ("Count", "other", "acme", "no such webhook"),
    ] {
        let senders = format!(
            "[{{ method = 'ReceiveDispute', secrets = ['hidden'] }}, \
             {{ method = '{method}', secrets = ['{secret}'], tenant = '{tenant}' }}]"
        );
        let command = payments(&[("ONEBOX_GATEWAY_WEBHOOKS", &senders)]);
        let (code, log) = Server::try_serve(command, folder.join("data")).exit();
        assert!(code != Some(0) && log.contains(words) && !log.contains("hidden"), "{log}");
    }
}

#[test]
fn an_id_outlives_idempotency_keys_a_failover_and_a_move() {
    let (_turn, folder) = (turn(), TestFolder::new("webhook-cluster"));
    let settings = [("ONEBOX_PARTITIONS", "2"), ("ONEBOX_IDEMPOTENCY_RETENTION_SECONDS", "1")];
    let [first, others @ ..] =
        Cluster::new(&folder, payments(&[])).with_settings(&settings).start().take_all();
    create_acme(&first);
    let webhook = || to_acme(from_stripe("whsec_acme", now(), &notice("evt_1", "created")));
    assert!(!is_repeated(&first, &webhook()));
    let keyed = Request::post("/v1/disputes/dp_1:annotate", &json!({})).keyed("ordinary");
    let keyed = keyed.with("Onebox-Tenant", "acme");
    assert!(!is_repeated(&first, &keyed));

    first.kill();
    await_condition("an ordinary key has expired", || send(&others[0], &keyed).status == 409);
    assert!(is_repeated(&others[0], &webhook()));
    let at = others[0].address().to_string();
    verb(&others[0], &["tenant", "move", "acme", "--to-partition", "1", "--at", &at]).unwrap();
    assert!(is_repeated(&others[1], &webhook()));
    assert_eq!(read(&others[1], "acme", "/v1/disputes/dp_1")["notices"], 1);
}

#[test]
fn an_invalid_value_fails_a_webhook_only_in_a_declared_field() {
    let folder = TestFolder::new("webhooks-oddities");
    let server = start(&folder, &[]);
    let post = |members: &str| {
        let body = notice("evt_1", "created").to_string().replace("\"amount\":500", members);
        let time = now();
        let signature = format!("t={time},v1={}", stripe_signature("whsec_new", time, &body));
        send(&server, &Request::post_text(DISPUTES, body).with("Stripe-Signature", signature))
    };
    let refused = post(r#""amount": NaN"#);
    assert!(refused.json().to_string().contains("field data.object.amount"), "{refused}");
    assert_eq!(post(r#""amount": 500, "memo": "\ud83d", "risk": NaN"#).status, 200);
}

#[test]
fn a_webhook_without_a_field_of_the_request_is_refused_with_its_names() {
    let folder = TestFolder::new("webhook-shape");
    let server = start(&folder, &[]);
    let body = notice("evt_1", "created");
    let wrapped = signed(&json!({ "id": "evt_1", "payload": body }));
    assert_rejected(&server, &wrapped, 400, r#""id", "payload", but DisputeNotice has type, data"#);
    assert!(!is_repeated(&server, &signed(&body)));
}
