//! Tokens: the roles of methods, and the share of the limits that one client can occupy.

use bytes::Bytes;
use h2::RecvStream;
use h2::client::{ResponseFuture, SendRequest};
use http::request::Builder;
use http::{Request, Response};
use onebox_gateway::GatewaySettings;
use tokio::net::TcpStream;

use crate::client::{Gateway, gateway, gateway_with};
use crate::fake::success;

const GET: &str = "GET /v1/shelves/5";
const PUT: &str = "POST /v1/shelves/5:put";
const LIVE: &str = "GET /v1/shelves/5\naccept: text/event-stream";

async fn status(gateway: &Gateway, request: &str, token: &str) -> u16 {
    let response = gateway.request(&format!("{request}\nauthorization: Bearer {token}")).await;
    response[..3].parse().expect("a response begins with its status")
}

/// An HTTP/2 client that receives the heads of responses, but never their bodies.
struct Attacker {
    send: SendRequest<Bytes>,
    unread: Vec<Response<RecvStream>>,
}

impl Attacker {
    async fn connect(gateway: &Gateway) -> Attacker {
        let stream = TcpStream::connect(gateway.address).await.expect("the gateway listens");
        stream.set_nodelay(true).expect("the socket is open");
        let handshake = h2::client::Builder::new().initial_window_size(0).handshake(stream).await;
        let (send, connection) = handshake.expect("the handshake succeeds");
        tokio::spawn(connection);
        Attacker { send, unread: Vec::new() }
    }

    async fn start(&self, request: Builder, body: &'static [u8], ends: bool) -> ResponseFuture {
        let mut send = self.send.clone().ready().await.expect("the connection is open");
        let request = request.body(()).expect("the request is valid");
        let sent = send.send_request(request, ends && body.is_empty());
        let (response, mut stream) = sent.expect("the gateway accepts the stream");
        if !body.is_empty() {
            stream.send_data(body.into(), ends).expect("the stream is open");
        }
        response
    }

    async fn status(&mut self, request: Builder, body: &'static [u8]) -> u16 {
        let response = self.start(request, body, true).await.await.expect("the gateway responds");
        let status = response.status().as_u16();
        self.unread.push(response);
        status
    }
}

fn get_shelf(token: &str) -> Builder {
    Request::get("http://test/v1/shelves/5").header("authorization", format!("Bearer {token}"))
}

fn watch_health() -> Builder {
    Request::post("http://test/grpc.health.v1.Health/Watch")
        .header("content-type", "application/grpc")
}

async fn gateway_with_many_streams() -> Gateway {
    gateway_with(GatewaySettings { streams_per_connection_max: 10_000, ..Default::default() }).await
}

#[tokio::test]
async fn a_method_requires_one_of_its_roles() {
    let gateway = gateway().await;
    let grpc = gateway.grpc().await;
    for (role, http, code) in [("admin", 403, 7), ("clerk", 200, 0)] {
        assert_eq!(gateway.node.describe_calls(), "", "denied requests do not reach the node");
        for request in [LIVE, GET, PUT] {
            assert_eq!(status(&gateway, request, &format!("{role}@acme")).await, http, "{request}");
        }
        for path in ["/shop.v1.Shop/GetShelf", "/shop.v1.Shop/PutItem"] {
            let token = format!("Bearer {role}@acme");
            let response = grpc.call(path, &[("authorization", &token)], b"{}").await.to_string();
            assert!(response.contains(&format!("grpc-status: {code}\n")), "{path}: {response}");
        }
    }
}

#[tokio::test]
async fn a_tenant_occupies_at_most_half_of_the_calls() {
    let settings = GatewaySettings { calls_in_flight_max: 2, ..GatewaySettings::default() };
    let gateway = gateway_with(settings).await;
    let mut attacker = Attacker::connect(&gateway).await;
    for (token, expected) in
        [("clerk@a", 200), ("auditor@a", 429), ("clerk@b", 200), ("clerk@c", 429)]
    {
        assert_eq!(attacker.status(get_shelf(token), b"").await, expected, "{token}");
    }
}

#[tokio::test]
async fn a_tenant_occupies_at_most_half_of_the_streams() {
    let gateway = gateway_with_many_streams().await;
    let mut attacker = Attacker::connect(&gateway).await;
    for _ in 0..5_000 {
        let live = get_shelf("clerk@evil").header("accept", "text/event-stream");
        assert_eq!(attacker.status(live, b"").await, 200);
    }
    assert_eq!(status(&gateway, LIVE, "clerk@evil").await, 429);
    assert_eq!(status(&gateway, LIVE, "clerk@acme").await, 200);
}

#[tokio::test]
async fn a_tenant_occupies_at_most_half_of_the_request_bytes() {
    let (body_bytes_max, bodies_in_flight_bytes_max) = (8, 16);
    let settings =
        GatewaySettings { body_bytes_max, bodies_in_flight_bytes_max, ..Default::default() };
    let gateway = gateway_with(settings).await;
    let put = |tenant| format!("{PUT}\nauthorization: Bearer clerk@{tenant}\n\n{{      }}");
    gateway.node.hold_calls();
    let mut first = gateway.connect().await;
    first.send(&put("evil")).await;
    gateway.node.next_call().await;
    let second = put("evil");
    tokio::select! {
        response = gateway.request(&second) => assert!(response.contains("request bytes")),
        () = gateway.node.next_call() => panic!("the tenant exceeds its share"),
    }
}

#[tokio::test]
async fn unread_responses_do_not_block_other_tenants() {
    for token in ["invalid", "nobody@evil", "clerk@evil"] {
        let settings = GatewaySettings { responses_in_flight_bytes_max: 100, ..Default::default() };
        let gateway = gateway_with(settings).await;
        let mut attacker = Attacker::connect(&gateway).await;
        for _ in 0..60 {
            attacker.status(get_shelf(token), b"").await;
        }
        assert_eq!(status(&gateway, GET, "clerk@acme").await, 200, "{token}");
    }
}

#[tokio::test]
async fn the_first_response_of_a_live_query_counts_as_in_flight() {
    let settings = GatewaySettings { responses_in_flight_bytes_max: 100, ..Default::default() };
    let gateway = gateway_with(settings).await;
    gateway.node.enqueue_answer(success(&format!("{:?}", "x".repeat(100))));
    assert_eq!(status(&gateway, LIVE, "clerk@acme").await, 429);
}

#[tokio::test]
async fn public_streams_are_limited_and_block_neither_tenants_nor_probes() {
    let gateway = gateway_with_many_streams().await;
    let mut attacker = Attacker::connect(&gateway).await;
    for _ in 0..1_024 {
        assert_eq!(attacker.status(watch_health(), &[0; 5]).await, 200);
    }
    assert_eq!(attacker.status(watch_health(), &[0; 5]).await, 429);
    assert_eq!(status(&gateway, GET, "clerk@acme").await, 200);
    for request in ["GET /health/ready", "GET /metrics"] {
        assert!(gateway.request(request).await.starts_with("200"), "{request}");
    }
}

#[tokio::test]
async fn the_heads_of_public_requests_have_a_separate_limit() {
    let gateway = gateway().await;
    let attacker = Attacker::connect(&gateway).await;
    let mut unfinished = Vec::new();
    for _ in 0..300 {
        // HPACK sends this value only once. Longer ones take so long that the first requests expire.
        let request = watch_health().header("padding", "x".repeat(3_000));
        let request = (0..180).fold(request, |request, _| request.header("p", ""));
        unfinished.push(attacker.start(request, b"", false).await);
    }
    let last = unfinished.pop().expect("there are requests").await;
    assert_eq!(last.expect("the gateway responds").status(), 429);
    let request = format!("{GET}\npadding: {}", "x".repeat(20_000));
    assert_eq!(status(&gateway, &request, "clerk@acme").await, 200);
}

#[tokio::test]
async fn an_error_does_not_repeat_a_long_request() {
    let response = gateway().await.request(&format!("{} /", "A".repeat(20_000))).await;
    assert!(response.starts_with("405") && response.len() < 2_500, "{}", response.len());
}

#[tokio::test]
async fn an_idle_connection_is_closed_although_the_client_ignores_the_shutdown() {
    let settings = GatewaySettings { connection_idle_ms_max: 100, ..GatewaySettings::default() };
    let gateway = gateway_with(settings).await;
    let mut connection = gateway.connect().await;
    // The preface, and an empty SETTINGS frame.
    connection.send_raw(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0").await;
    let closed = async { while !connection.is_closed().await {} };
    // The missing replies to pings would close the connection after 40 seconds.
    let closed = tokio::time::timeout(std::time::Duration::from_secs(30), closed).await;
    closed.expect("the gateway closes the connection");
}
