//! A request to the gateway's router, without a socket: URL, headers, compression, gRPC frames and
//! streams of calls.
//!
//! The input is `VERB PATH`, lines of headers, an empty line, and the body. The first byte of the
//! body selects how the rest is wrapped, because the fuzzer cannot guess a checksum.

#![no_main]

use std::io::Read;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use axum::body::Body;
use axum::http::Request;
use libfuzzer_sys::fuzz_target;
use onebox_gateway::{
    Answer, Backend, Call, EventsQuery, GatewaySettings, Health, Metrics, Pending, RequestOutcome,
};
use onebox_service::delivery::EventsPage;
use onebox_service::{Caller, Refusal, Service};
use tokio::runtime::{Builder, Runtime};

static RUNTIME: LazyLock<Runtime> =
    LazyLock::new(|| Builder::new_current_thread().enable_time().build().expect("it needs no I/O"));
static ROUTER: LazyLock<onebox_gateway::HttpRouter> = LazyLock::new(|| {
    let node = Arc::new(Node(Arc::new(onebox_fuzz::Everything)));
    onebox_gateway::router(node, GatewaySettings::default(), &Metrics::default())
});

fuzz_target!(|data: &[u8]| {
    let Some(request) = request(data) else { return };
    RUNTIME.block_on(async {
        let Ok(response) = ROUTER.respond(request).await;
        assert_ne!(response.status(), 500);
        // A stream may never end.
        let body = axum::body::to_bytes(response.into_body(), usize::MAX);
        let _ = tokio::time::timeout(Duration::from_millis(20), body).await;
    });
});

fn request(data: &[u8]) -> Option<Request<Body>> {
    let (head, body) = data.split_at(data.windows(2).position(|pair| pair == b"\n\n")?);
    let mut lines = str::from_utf8(head).ok()?.lines();
    let (verb, path) = lines.next()?.split_once(' ')?;
    let mut request = Request::builder().method(verb).uri(path);
    for (name, value) in lines.filter_map(|line| line.split_once(": ")) {
        request = request.header(name, value);
    }
    let body = match &body[2..] {
        [b'Z', rest @ ..] => gzip(rest),
        [b'F', rest @ ..] => frame(0, rest),
        [b'C', rest @ ..] => frame(1, &gzip(rest)),
        plain => plain.to_vec(),
    };
    request.body(body.into()).ok()
}

fn gzip(plain: &[u8]) -> Vec<u8> {
    let mut compressed = Vec::new();
    let mut encoder = flate2::read::GzEncoder::new(plain, flate2::Compression::fast());
    encoder.read_to_end(&mut compressed).expect("memory can be read");
    compressed
}

fn frame(flag: u8, message: &[u8]) -> Vec<u8> {
    [&[flag][..], &(message.len() as u32).to_be_bytes(), message].concat()
}

/// Refuses each call because of a long key, so that the gateway searches the request for the field.
struct Node(Arc<dyn Service>);

fn refusal() -> Refusal {
    onebox_service::Reason::KeyTooLong.refusal("a key is too long")
}

fn answer() -> Pending<Answer> {
    let (request_id, position, outcome) = ("1".to_owned(), "1".to_owned(), Err(refusal()));
    Box::pin(async { Answer { request_id, position, outcome, repeated: false, retry_after: None } })
}

impl Backend for Node {
    fn service(&self) -> &Arc<dyn Service> {
        &self.0
    }

    fn call(&self, call: Call) -> Pending<Answer> {
        let again = self.0.request_from_binary(call.method, &call.body).expect("it is a request");
        assert_eq!(again, call.body, "the encoding is canonical");
        self.0.check_times(call.method, &call.body).expect("it has a JSON form");
        answer()
    }

    fn create_tenant(&self, _: Caller, _: String, _: Option<u32>, _: Duration) -> Pending<Answer> {
        answer()
    }

    fn outcome(
        &self,
        _: String,
        _: Caller,
        _: String,
        _: Duration,
    ) -> Pending<Result<RequestOutcome, Refusal>> {
        Box::pin(async { Err(refusal()) })
    }

    fn events(&self, _: String, _: EventsQuery) -> Pending<Result<EventsPage, Refusal>> {
        Box::pin(async { Err(refusal()) })
    }

    fn changed(&self, _: String, _: String, _: Duration) -> Pending<Option<bool>> {
        Box::pin(async { None })
    }

    fn health(&self) -> Health {
        Health { ready: true, reason: String::new() }
    }

    fn position(&self) -> String {
        "1".to_owned()
    }

    fn position_of(&self, _: &str) -> String {
        self.position()
    }
}
