//! Webhook receivers and object stores as their specifications allow them to behave.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::{Arc, Mutex, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use http::{HeaderMap, HeaderName};
use onebox_harness::WAIT_MAX;
use serde_json::json;
use standardwebhooks::Webhook;
use test_harness::{Server, TestFolder, await_condition};

use super::{assert_contains, run};
use crate::capabilities::subscriptions::subscription;
use crate::setup::client::Request;
use crate::setup::server::InventoryServer;

struct Received {
    /// The method and the target.
    line: String,
    headers: HeaderMap,
    body: Vec<u8>,
    at: Instant,
}

/// Starts an HTTP server. `respond` returns the response after `HTTP/1.1 `. Returns the URL and the
/// requests.
fn listen(
    respond: impl Fn(&Received) -> Vec<u8> + Send + Sync + 'static,
) -> (String, mpsc::Receiver<Received>) {
    let (listener, respond) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::new(respond));
    let (url, (sender, requests)) =
        (format!("http://{}", listener.local_addr().unwrap()), mpsc::channel());
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let (mut stream, respond, sender) =
                (BufReader::new(stream), respond.clone(), sender.clone());
            let mut serve = move || {
                let mut lines = (&mut stream).lines().map_while(Result::ok);
                let (line, mut headers) = (lines.next()?, HeaderMap::new());
                for header in lines.take_while(|line| !line.is_empty()) {
                    let (name, value) = header.split_once(": ")?;
                    headers.insert(name.parse::<HeaderName>().ok()?, value.parse().ok()?);
                }
                let length =
                    headers.get("content-length").and_then(|it| it.to_str().ok()?.parse().ok());
                let mut body = vec![0; length.unwrap_or(0)];
                stream.read_exact(&mut body).ok()?;
                let received = Received { line, headers, body, at: Instant::now() };
                stream
                    .get_mut()
                    .write_all(&[b"HTTP/1.1 ", &respond(&received)[..]].concat())
                    .ok()?;
                sender.send(received).ok()
            };
            thread::spawn(move || while serve().is_some() {});
        }
    });
    (url, requests)
}

fn response(head: &str, body: &[u8]) -> Vec<u8> {
    [format!("{head}\r\ncontent-length: {}\r\n\r\n", body.len()).as_bytes(), body].concat()
}

fn add_event(server: &Server, sku: &str) {
    server.connect().succeed(&Request::post("/v1/products", &json!({ "skus": [sku] })));
}

fn secret_in(output: &str) -> Webhook {
    Webhook::new(output.split_once("secret: ").expect(output).1.trim()).unwrap()
}

#[test]
fn retry_after_and_gone_are_obeyed_and_a_webhook_moves_in_place() {
    let folder = TestFolder::new("world-receivers");
    // A delivery that waited for a body would outlast the test.
    let server = Server::start(&folder.join("data"), &[("ONEBOX_WEBHOOK_TIMEOUT_MS", "1h")]);
    let (url, requests) = listen(|request| match request.line.split(' ').nth(1) {
        Some("/busy") => response("429 X\r\nretry-after: 2", b""),
        Some("/broken") => response("500 X\r\nretry-after: 2", b""),
        Some("/gone") => response("410 X", b""),
        _ => b"103 Early Hints\r\n\r\nHTTP/1.1 200 OK\r\n\r\nthis body never ends".to_vec(),
    });
    let next = |path: &str| loop {
        let request = requests.recv_timeout(WAIT_MAX).unwrap();
        if request.line.contains(path) {
            return request;
        }
    };
    let old = secret_in(&subscription(&server, &format!("create hook --url {url}/busy")));
    ["A", "B", "C"].iter().for_each(|sku| add_event(&server, sku));
    let (first, second) = (next("/busy"), next("/busy"));
    assert!(second.at - first.at >= Duration::from_millis(1_900));
    subscription(&server, &format!("update hook --url {url}/broken"));
    let rejected = next("/broken");
    assert!(next("/broken").at - rejected.at >= Duration::from_millis(1_900));

    subscription(&server, &format!("update hook --url {url}/gone --pause-if-gone"));
    await_condition("the webhook is paused", || subscription(&server, "list").contains("paused"));
    assert_contains(subscription(&server, "list"), "410");

    let new =
        secret_in(&subscription(&server, &format!("update hook --url {url}/new --new-secret")));
    subscription(&server, "resume hook");
    let [moved, _, _] = [(); 3].map(|()| next("/new"));
    assert_eq!(moved.headers["webhook-id"], first.headers["webhook-id"]);
    assert!([&old, &new].iter().all(|key| key.verify(&moved.body, &moved.headers).is_ok()));

    let update = format!("update hook --url {url}/last --new-secret --overlap 0");
    let last = secret_in(&subscription(&server, &update));
    add_event(&server, "D");
    let Received { body, headers, .. } = next("/last");
    assert_eq!(
        [old, new, last].map(|key| key.verify(&body, &headers).is_ok()),
        [false, false, true]
    );
}

/// Archives to a store that sorts no listing, and requires or rejects checksums.
fn archive_and_verify(requires_checksums: bool) {
    let objects = Mutex::new(BTreeMap::<String, Vec<u8>>::new());
    let (endpoint, _requests) = listen(move |Received { line, headers, body, .. }| {
        let mut words = line.split(' ');
        let (method, target) = (words.next().unwrap(), words.next().unwrap().replace("%2F", "/"));
        let (mut objects, name) = (objects.lock().unwrap(), target.trim_start_matches("/tests/"));
        let found = "200 OK\r\netag: \"1\"\r\nlast-modified: Thu, 01 Jan 2026 00:00:00 GMT";
        match (method, objects.get(name)) {
            ("PUT", _) if headers.contains_key("x-amz-checksum-sha256") != requires_checksums => {
                response("400 X", b"the header x-amz-checksum-sha256 is missing or unsupported")
            }
            ("PUT", Some(_)) => response("412 X", b""),
            ("PUT", None) => {
                objects.insert(name.to_owned(), body.clone());
                response(found, b"")
            }
            ("GET", _) if let Some((_, rest)) = target.split_once("prefix=") => {
                let prefix = rest.split('&').next().unwrap();
                let entry = |name| {
                    format!(
                        "<Contents><Key>{name}</Key><Size>1</Size>\
                         <LastModified>2026-01-01T00:00:00Z</LastModified></Contents>"
                    )
                };
                let entries = String::from_iter(
                    objects.keys().rev().filter(|it| it.starts_with(prefix)).map(entry),
                );
                response(
                    found,
                    format!("<ListBucketResult>{entries}</ListBucketResult>").as_bytes(),
                )
            }
            ("GET", Some(object)) => response(found, object),
            ("HEAD", Some(_)) => response(found, b""),
            _ => response("404 X", b""),
        }
    });
    let settings = [
        ("AWS_ENDPOINT", &endpoint[..]),
        ("AWS_ALLOW_HTTP", "true"),
        ("AWS_ACCESS_KEY_ID", "tests"),
        ("AWS_SECRET_ACCESS_KEY", "tests"),
    ];
    let folder = TestFolder::new(&format!("world-s3-{requires_checksums}"));
    let [data, restored] = ["data", "restored"].map(|it| folder.join(it).display().to_string());
    let server = Server::start(data.as_ref(), &[]);
    for sku in ["A", "B", "C"] {
        add_event(&server, sku);
        run(&settings, &["backup", "--to", "s3://tests/prefix", "--at", &data]).unwrap();
    }
    run(&settings, &["restore", "--from", "s3://tests/prefix", "--data", &restored]).unwrap();
    let again = Request::post("/v1/products", &json!({ "skus": ["C"] }));
    assert_contains(
        Server::start(restored.as_ref(), &[]).connect().request(&again),
        "ALREADY_EXISTS",
    );
}

#[test]
fn a_store_may_require_checksums_and_list_in_any_order() {
    archive_and_verify(true);
}

#[test]
fn a_store_may_reject_checksums() {
    archive_and_verify(false);
}
