//! Outside calls to a provider on this machine, which keeps a record of all attempts.

mod at_most_once;
mod credentials;
mod responses;
mod restores;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{fs, thread};

use onebox_harness::output;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use serde_json::{Value, json};
use test_harness::{Cluster, Server, TestFolder, await_condition};
use tokio_rustls::rustls::pki_types::PrivateKeyDer;
use tokio_rustls::rustls::{ServerConfig, ServerConnection, StreamOwned};

use crate::setup::client::{Request, number, text};
use crate::setup::server::example;
use crate::tools::console::{await_gauge, await_problem};
use crate::turn;

const TOKEN: &str = "sk_mock_0123456789";

#[derive(Clone)]
struct Attempt {
    line: String,
    headers: BTreeMap<String, String>,
    body: String,
    at: Instant,
}

/// The card of a request selects the provider's behavior.
#[derive(Default)]
struct Provider {
    attempts: Mutex<Vec<Attempt>>,
    /// Until then, the card `hangs` gets no response, and the card `fails` the status 503.
    is_repaired: AtomicBool,
    prepared: Mutex<Vec<Prepared>>,
}

/// The response to the next attempt that has `part` in its path or its body.
struct Prepared {
    part: String,
    head: &'static str,
    body: Vec<u8>,
}

impl Provider {
    fn serve(&self, stream: impl Read + Write) -> Option<()> {
        let mut reader = BufReader::new(stream);
        loop {
            let mut lines = (&mut reader).lines().map_while(Result::ok);
            let line = lines.next()?;
            let pair = |it: String| it.split_once(": ").map(|(a, b)| (a.to_owned(), b.to_owned()));
            let (headers, mut body) = (BTreeMap::from_iter(lines.map_while(pair)), String::new());
            let length = headers.get("content-length").map_or(Some(0), |it| it.parse().ok())?;
            (&mut reader).take(length).read_to_string(&mut body).ok()?;
            let attempt = Attempt { line, headers, body, at: Instant::now() };
            let prepared = self.take_prepared(&attempt);
            let usual = self.respond(attempt).map(|(head, body)| (head, body.into_bytes()));
            if let Some((head, body)) = prepared.map(|it| (it.head, it.body)).or(usual) {
                let head = format!("HTTP/1.1 {head}\r\ncontent-length: {}\r\n\r\n", body.len());
                reader.get_mut().write_all(&[head.into_bytes(), body].concat()).ok()?;
            }
        }
    }

    fn prepare(&self, part: &str, head: &'static str, body: impl Into<Vec<u8>>) {
        self.prepared.lock().unwrap().push(Prepared { part: part.into(), head, body: body.into() });
    }

    fn take_prepared(&self, Attempt { line, body, .. }: &Attempt) -> Option<Prepared> {
        let mut all = self.prepared.lock().unwrap();
        let position =
            all.iter().position(|it| line.contains(&it.part) || body.contains(&it.part))?;
        Some(all.remove(position))
    }

    fn respond(&self, attempt: Attempt) -> Option<(&'static str, String)> {
        let is_repaired = self.is_repaired.load(Ordering::SeqCst);
        let in_form = attempt.body.split('&').find_map(|pair| pair.strip_prefix("card="));
        let card = in_form.or(attempt.line.split('/').nth(3)).unwrap_or_default().to_owned();
        let success =
            json!({ "id": attempt.headers.get("idempotency-key"), "isValid": true, "new": [null] });
        let is_deletion = attempt.line.starts_with("DELETE");
        let earlier = self.attempts(&card).len();
        let key = attempt.headers.get("idempotency-key");
        let has_other_body =
            |it: &Attempt| it.headers.get("idempotency-key") == key && it.body != attempt.body;
        let is_conflict = key.is_some() && self.attempts.lock().unwrap().iter().any(has_other_body);
        self.attempts.lock().unwrap().push(attempt);
        Some(match (&card[..], earlier) {
            _ if is_conflict => ("422", "another body under this key".into()),
            ("hangs", _) if !is_repaired => return None,
            ("fails", _) if !is_repaired => ("503", "down".into()),
            ("declined", _) => ("402", format!("no funds for {TOKEN}")),
            ("busy", 0) => ("429\r\nretry-after: 1", String::new()),
            ("moved", 0) => ("307\r\nlocation: /elsewhere", String::new()),
            ("lost", 0) => ("500", String::new()),
            ("lost", _) => ("404", String::new()),
            ("garbled", _) => ("200", "<html>".into()),
            ("huge", _) => ("200", " ".repeat(2 << 20) + "{}"),
            ("held", _) => ("200", r#"[{"id": 7, "notes": [{"a": [17, null]}, {}]}]"#.into()),
            ("unused", _) => ("200", "null".into()),
            ("odd", _) => ("200", r#"[{"id": true}]"#.into()),
            _ if is_deletion => ("202", String::new()),
            _ => ("200", success.to_string()),
        })
    }

    /// Returns the attempts that have this text in their path or their body.
    fn attempts(&self, part: &str) -> Vec<Attempt> {
        let all = self.attempts.lock().unwrap();
        all.iter().filter(|it| it.body.contains(part) || it.line.contains(part)).cloned().collect()
    }

    fn keys(&self, part: &str) -> BTreeSet<String> {
        self.attempts(part).iter().map(|it| it.headers["idempotency-key"].clone()).collect()
    }
}

/// A provider, and a folder for nodes that call it.
pub(crate) struct Site {
    provider: Arc<Provider>,
    pub(crate) endpoints: String,
    folder: TestFolder,
}

impl Site {
    /// Returns the number of different calls that have this text.
    pub(crate) fn calls(&self, part: &str) -> usize {
        self.provider.keys(part).len()
    }

    pub(crate) fn new(name: &str) -> Site {
        Site::with_tls(name, None)
    }

    fn with_tls(name: &str, tls: Option<Arc<ServerConfig>>) -> Site {
        let scheme = if tls.is_some() { "https" } else { "http" };
        let (listener, provider) =
            (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::<Provider>::default());
        let endpoints = format!("provider={scheme}://{}/", listener.local_addr().unwrap());
        let site =
            Site { provider: Arc::clone(&provider), endpoints, folder: TestFolder::new(name) };
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let provider = Arc::clone(&provider);
                let session = tls.clone().map(|tls| ServerConnection::new(tls).unwrap());
                thread::spawn(move || match session {
                    Some(session) => provider.serve(StreamOwned::new(session, stream)),
                    None => provider.serve(stream),
                });
            }
        });
        site
    }

    fn command(&self, settings: &[(&str, &str)]) -> Command {
        let token = format!("provider={TOKEN}");
        let own = [("ONEBOX_ENDPOINTS", &self.endpoints[..]), ("ONEBOX_ENDPOINT_TOKENS", &token)];
        let mut command = example("payments", &[&own[..], settings].concat());
        command.current_dir(self.folder.join(""));
        command
    }

    #[track_caller]
    fn run(&self, line: &str) -> String {
        output(self.command(&[]).args(line.split(' '))).unwrap()
    }

    fn start(&self, data: &str, settings: &[(&str, &str)]) -> Server {
        Server::serve(self.command(settings), data).until_ready()
    }
}

fn payment(card: &str) -> Request {
    Request::post("/v1/payments", &json!({ "amount": 500, "card": card }))
}

/// Returns the query of the new payment.
fn pay(server: &Server, card: &str) -> Request {
    Request::get(format!(
        "/v1/payments/{}",
        number(&server.connect().succeed(&payment(card))["payment"])
    ))
}

fn notification(phones: &[&str]) -> Request {
    Request::post("/v1/notifications", &json!({ "phones": phones }))
}

/// Returns the query of the new run.
fn notify(server: &Server, request: &Request) -> Request {
    Request::get(format!("/v1/notifications/{}", number(&server.connect().succeed(request)["run"])))
}

fn await_results(server: &Server, query: &Request) -> Value {
    await_done(server, query)["response"]["results"].take()
}

fn await_done(server: &Server, query: &Request) -> Value {
    let mut found = Value::Null;
    await_condition("the call has a result", || {
        found = server.connect().call(query).unwrap_or_default();
        found["done"] == true
    });
    found
}

#[test]
fn each_answer_of_the_provider_has_its_result_and_a_failing_call_delays_no_other() {
    let (_turn, site) = (turn(), Site::new("calls-answers"));
    let server = site.start("data", &[("ONEBOX_ENDPOINT_TIMEOUTS", "provider=2s")]);
    let waiting = ["fails", "hangs"].map(|card| pay(&server, card));
    let cards = ["visa", "declined", "busy", "moved", "lost", "garbled", "huge"];
    let results = cards.map(|card| pay(&server, card)).map(|query| await_done(&server, &query));
    let refusals = results.each_ref().map(|result| text(&result["refusal"]));
    assert_eq!(refusals, ["", "http.402", "", "", "UNKNOWN", "UNKNOWN", "UNKNOWN"]);
    assert_eq!(results[1]["reason"], "no funds for [token]");
    let Attempt { line, headers, body, .. } = site.provider.attempts("visa").remove(0);
    assert_eq!([line, body], ["POST /v1/charges HTTP/1.1", "amount=500&card=visa&reference=3"]);
    assert_eq!(headers["authorization"], format!("Bearer {TOKEN}"));
    assert_eq!(results[0]["charge"], headers["idempotency-key"]);
    let busy = site.provider.attempts("busy");
    assert!(busy[1].at - busy[0].at > Duration::from_millis(900), "Retry-After delays the call");
    assert!(site.provider.attempts("elsewhere").is_empty());

    await_gauge(&server, "outside_calls_unknown", 3);
    await_gauge(&server, "outside_calls_waiting", 2);
    let listed = site.run(&format!("{} --at data", await_problem(&server, "outsideCallStuck")));
    assert!(listed.contains("status 503 down"), "{listed}");
    site.run(&format!("tenant quota default --messages 2 --at {}", server.address()));
    assert_eq!(server.connect().request(&payment("visa")).code(), "RESOURCE_EXHAUSTED");
    site.provider.is_repaired.store(true, Ordering::SeqCst);
    assert_eq!(waiting.map(|query| await_done(&server, &query)["refusal"].take()), ["", ""]);
    assert_eq!(site.provider.keys("").len(), 9);
    let events = server.connect().succeed(&Request::get("/onebox/v1/events")).to_string();
    assert!(events.contains("no funds") && !(events + &server.log()).contains(TOKEN));
}

#[test]
fn a_workflow_sends_json_and_ends_with_the_deadline_of_its_call() {
    let (_turn, site) = (turn(), Site::new("calls-workflow"));
    let headers = "provider=Api-Key: {token},provider=Request-Id: {key}";
    let server = site.start("data", &[("ONEBOX_ENDPOINT_HEADERS", headers)]);
    let check = |card: &str| Request::post("/v1/card-checks", &json!({ "card": card }));
    let runs =
        ["a/b?c", "hangs"].map(|card| number(&server.connect().succeed(&check(card))["run"]));
    let [valid, late] =
        runs.map(|run| await_done(&server, &Request::get(format!("/v1/card-checks/{run}"))));
    assert_eq!(valid["response"], json!({ "isValid": true }));
    assert_eq!(late["refusal"], "DEADLINE_EXCEEDED");
    let Attempt { headers, body, .. } = site.provider.attempts("/cards/a%2Fb%3Fc/checks").remove(0);
    assert_eq!([&body, &headers["api-key"]], [r#"{"testAmount":1}"#, TOKEN]);
    assert_eq!((headers["request-id"].len(), headers.get("authorization")), (36, None));
    assert_eq!(server.connect().request(&check("..")).code(), "INVALID_ARGUMENT");
}

#[test]
fn a_workflow_gets_an_array_and_deletes_its_items() {
    let site = Site::new("calls-lists");
    fs::write(site.folder.join("token"), format!("\u{feff}{TOKEN}\r\n")).unwrap();
    let agent = ("ONEBOX_ENDPOINT_HEADERS", "provider=User-Agent: shop");
    let server = site.start("data", &[agent, ("ONEBOX_ENDPOINT_TOKENS", "provider=file:token")]);
    let [held, unused, odd, lost] = ["held", "unused", "odd", "lost"].map(|card| {
        let release = Request::post("/v1/releases", &json!({ "card": card }));
        let run = number(&server.connect().succeed(&release)["run"]);
        await_done(&server, &Request::get(format!("/v1/releases/{run}")))
    });
    let holds = json!([{ "id": "7", "notes": [{ "a": [17, null] }, {}] }]);
    assert_eq!(held["response"]["holds"], holds, "{held}");
    assert_eq!(unused["response"]["holds"], json!([]), "{unused}");
    assert!(text(&odd["reason"]).contains("in the field holds[0].id"), "{odd}");
    assert_eq!([&odd["refusal"], &lost["refusal"]], ["UNKNOWN", "http.404"]);
    for line in ["GET /v1/cards/held/holds?status=open ", "DELETE /v1/holds/7 "] {
        let Attempt { headers, body, .. } = site.provider.attempts(line).remove(0);
        assert_eq!((&body[..], headers.get("content-type")), ("", None));
        assert_eq!([&headers["user-agent"], &headers["accept-encoding"]], ["shop", "identity"]);
        assert_eq!(headers["authorization"], format!("Bearer {TOKEN}"));
    }
}

/// Returns the certificate of a new authority, and a server that it has certified for `host`.
fn certified(host: &str) -> (String, Arc<ServerConfig>) {
    let [authority_key, key] = [(); 2].map(|()| KeyPair::generate().unwrap());
    let mut authority = CertificateParams::default();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    authority.distinguished_name.push(DnType::CommonName, format!("authority of {host}"));
    let pem = authority.self_signed(&authority_key).unwrap().pem();
    let subject = CertificateParams::new([host.to_owned()]).unwrap();
    let signed = subject.signed_by(&key, &Issuer::new(authority, authority_key)).unwrap();
    let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
    let provider = onebox_node::outgoing_http::tls_builder().crypto_provider().clone();
    let server =
        ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let server = server.unwrap().with_no_client_auth();
    (pem, Arc::new(server.with_single_cert(vec![signed.der().clone()], key).unwrap()))
}

#[test]
fn a_call_over_https_reaches_only_a_provider_with_a_valid_certificate() {
    let [(ours, valid), (theirs, misnamed)] = ["127.0.0.1", "other.test"].map(certified);
    for (name, tls, trusted, error) in [
        ("calls-tls", &valid, &ours, None),
        ("calls-tls-issuer", &valid, &theirs, Some("UnknownIssuer; add its authority")),
        ("calls-tls-name", &misnamed, &theirs, Some("not valid for name")),
    ] {
        let site = Site::with_tls(name, Some(Arc::clone(tls)));
        fs::write(site.folder.join("trusted.pem"), trusted).unwrap();
        let server = site.start("data", &[("SSL_CERT_FILE", "trusted.pem")]);
        let query = pay(&server, "visa");
        if let Some(error) = error {
            await_condition(error, || site.run("outside-calls --at data").contains(error));
        } else {
            assert_eq!(await_done(&server, &query)["refusal"], "");
        }
        assert_eq!(site.provider.attempts("").is_empty(), error.is_some());
    }
}

#[test]
fn the_next_leader_repeats_the_keys_and_each_call_has_one_reply() {
    let (_turn, site) = (turn(), Site::new("calls-failover"));
    let [leader, others @ ..] = Cluster::new(&site.folder, site.command(&[])).start().take_all();
    let queries = Vec::from_iter((0..40).map(|_| pay(&leader, "hangs")));
    let sent_once = notify(&leader, &notification(&["hangs"]));
    await_condition("all calls are in progress at once", || site.provider.keys("").len() == 41);
    leader.kill();
    site.provider.is_repaired.store(true, Ordering::SeqCst);
    let charge = |query: &Request| text(&await_done(&others[0], query)["charge"]).to_owned();
    assert_eq!(BTreeSet::from_iter(queries.iter().map(charge)), site.provider.keys("charges"));
    assert_eq!(await_results(&others[0], &sent_once), json!(["UNKNOWN"]));
    assert_eq!(site.provider.attempts("texts").len(), 1);
    // Its reply comes after all earlier ones.
    await_done(&others[0], &pay(&others[0], "visa"));
    let replies = others[0].connect().succeed(&Request::get("/v1/counters/payments"));
    assert_eq!(number(&replies["value"]), 41);
}

#[test]
fn a_call_keeps_its_key_in_a_move_and_a_restore_and_ends_with_an_erasure() {
    let (_turn, site) = (turn(), Site::new("calls-copies"));
    let partitions = [("ONEBOX_PARTITIONS", "2")];
    let server = site.start("old", &partitions);
    for tenant in ["acme", "gone"] {
        server.connect().succeed(&Request::post("/onebox/v1/tenants", &json!({ "name": tenant })));
        server.connect().succeed(&payment("hangs").with("Onebox-Tenant", tenant));
    }
    let attempts = || site.provider.attempts("hangs").len();
    await_condition("both calls are in progress", || attempts() >= 2);
    site.run("tenant erase gone --at old --yes --rows-only");
    site.run(&format!("tenant move acme --to-partition 0 --at {}", server.address()));
    await_condition("the destination repeats the call", || attempts() >= 3);
    site.run("backup --to copy --at old");
    server.kill();
    site.provider.is_repaired.store(true, Ordering::SeqCst);
    site.run("restore --from copy --data new");
    let (before, server) = (attempts(), site.start("new", &partitions));
    let listed: Value = site.run("outside-calls --tenant acme --json --at new").parse().unwrap();
    assert_eq!(attempts(), before, "a restored cluster is paused");
    site.run("resume --at new");
    let paid = await_done(&server, &Request::get("/v1/payments/1").with("Onebox-Tenant", "acme"));
    assert_eq!(paid["charge"], listed["calls"][0]["key"]);
    assert_eq!((attempts(), site.provider.keys("").len()), (before + 1, 2));
}

#[test]
fn calls_and_runs_that_are_under_way_outlive_their_original_events() {
    let site = Site::new("calls-compaction");
    let archive = site.folder.url("archive");
    let settings = [("ONEBOX_ARCHIVE", &archive[..])];
    let run = |line: &str| output(site.command(&settings).args(line.split(' '))).unwrap();
    let server = site.start("old", &settings);
    server.connect().succeed(&Request::post("/v1/payouts", &json!({ "account": "a" })));
    let waiting = pay(&server, "fails");
    await_done(&server, &pay(&server, "declined"));
    await_condition("the call was repeated", || site.provider.attempts("fails").len() > 1);
    run(&format!("backup --to {archive} --at old"));
    server.stop();
    assert!(run("replay").contains("differences: 0; logged requests: 4;"));
    assert!(run("archive verify").contains("is correct"));
    run("archive compact");
    run("archive drop-originals --yes");
    run(&format!("restore --from {archive} --data new"));
    site.provider.is_repaired.store(true, Ordering::SeqCst);
    let server = site.start("new", &[]);
    site.run("resume --at new");
    let charge = text(&await_done(&server, &waiting)["charge"]).to_owned();
    assert_eq!(site.provider.keys("fails"), BTreeSet::from([charge]));
    assert_eq!(site.provider.attempts("declined").len(), 1);
    server.connect().succeed(&Request::post("/v1/payouts/1:approve", &json!({})));
    assert_eq!(await_done(&server, &Request::get("/v1/payouts/1"))["response"]["value"], "1");
}

#[test]
fn an_invalid_setting_stops_the_start_without_showing_a_secret() {
    let site = Site::new("calls-settings");
    let password = site.endpoints.replace("//", &format!("//me:{TOKEN}@"));
    for setting in [
        ("ONEBOX_ENDPOINTS", &password[..]),
        ("ONEBOX_ENDPOINTS", "provider=http://127.0.0.1:80800"),
        ("ONEBOX_ENDPOINT_TOKENS", TOKEN),
        ("ONEBOX_ENDPOINT_TOKENS", "provider='quoted'"),
        ("ONEBOX_ENDPOINT_TOKENS", "provider=file:missing"),
        ("ONEBOX_ENDPOINT_HEADERS", "provider=no colon"),
        ("ONEBOX_ENDPOINT_TIMEOUTS", "provider=30"),
        ("ONEBOX_ENDPOINT_OAUTH", "provider=url: /token"),
        ("ONEBOX_ENDPOINT_OAUTH", "provider=colour: red"),
        ("ONEBOX_ENDPOINT_CONCURRENCY", "provider=0"),
    ] {
        let mut serve = site.command(&[setting]);
        serve.args(["serve", "--listen", "127.0.0.1:0"]);
        let (_, log) = Server::run(serve).exit();
        let name = setting.0.trim_start_matches("ONEBOX_").to_lowercase();
        assert!(
            log.contains(&format!("setting {name} is invalid")) && !log.contains(TOKEN),
            "{log}"
        );
    }
}

#[test]
fn a_syntax_error_in_the_settings_does_not_show_a_secret() {
    let site = Site::new("calls-syntax");
    fs::write(site.folder.join("node.toml"), format!("endpoint_tokens = [\n{TOKEN}]")).unwrap();
    let mut serve = site.command(&[("ONEBOX_SETTINGS", "node.toml")]);
    serve.args(["serve", "--listen", "127.0.0.1:0"]);
    let (_, log) = Server::run(serve).exit();
    assert!(log.contains("line 2, column 1") && !log.contains(TOKEN), "{log}");
}
