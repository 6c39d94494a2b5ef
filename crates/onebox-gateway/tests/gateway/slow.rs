//! Slow clients: they occupy limited memory for a limited time, and do not block other clients.

use std::time::Duration;

use bytes::Bytes;
use expect_test::expect;
use h2::RecvStream;
use http::Request;
use onebox_gateway::GatewaySettings;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;

use crate::client::{Gateway, gateway_with};
use crate::fake::success;

/// The length of [`long_response`].
const LONG_BYTES: usize = 80;
/// The maximum time to wait for an expected event. The test fails afterwards.
const TIMEOUT: Duration = Duration::from_secs(60);

fn long_response() -> String {
    let response = format!("{{\"item\":\"{}\"}}", "x".repeat(LONG_BYTES - 11));
    assert_eq!(response.len(), LONG_BYTES);
    response
}

/// A response of which the client has received one byte.
struct PartialResponse {
    body: RecvStream,
    connection: JoinHandle<()>,
}

/// Sends a request over HTTP/2 with a window of one byte, and receives that byte. The HTTP/2
/// connection then buffers the rest of the response, and the gateway has dropped the body.
async fn receive_one_byte(
    gateway: &Gateway,
    request: Request<()>,
    body: &'static [u8],
) -> PartialResponse {
    gateway.node.enqueue_answer(success(&long_response()));
    let stream = TcpStream::connect(gateway.address).await.expect("the gateway listens");
    let (send, connection) = h2::client::Builder::new()
        .initial_window_size(1)
        .handshake::<_, Bytes>(stream)
        .await
        .expect("the HTTP/2 handshake succeeds");
    let connection = tokio::spawn(async move {
        let _ = connection.await;
    });
    let mut send = send.ready().await.expect("the connection is open");
    let (response, mut sent) =
        send.send_request(request, body.is_empty()).expect("the gateway accepts the stream");
    if !body.is_empty() {
        sent.send_data(Bytes::from_static(body), true).expect("the gateway accepts the body");
    }
    let mut body = response.await.expect("the gateway responds").into_body();
    assert_eq!(body.data().await.expect("the body arrives").expect("the body arrives").len(), 1);
    PartialResponse { body, connection }
}

impl PartialResponse {
    async fn receive_rest(mut self) {
        self.body.flow_control().release_capacity(1).expect("one byte was received");
        while let Some(chunk) = self.body.data().await {
            let length = chunk.expect("the body arrives").len();
            self.body.flow_control().release_capacity(length).expect("the capacity was used");
        }
    }
}

fn get_shelf() -> Request<()> {
    Request::get("http://test/v1/shelves/5").body(()).expect("the request is valid")
}

fn get_shelf_by_grpc() -> Request<()> {
    let request = Request::post("http://test/shop.v1.Shop/GetShelf")
        .header("content-type", "application/grpc");
    request.header("te", "trailers").body(()).expect("the request is valid")
}

/// Repeats a request until its status is 200. Ignores closed connections.
async fn wait_until_accepted(gateway: &Gateway) {
    let requests = async {
        loop {
            let mut stream =
                TcpStream::connect(gateway.address).await.expect("the gateway listens");
            let mut response = Vec::new();
            let _ = stream
                .write_all(b"GET /v1/shelves/5 HTTP/1.1\r\nhost: test\r\nconnection: close\r\n\r\n")
                .await;
            let _ = stream.read_to_end(&mut response).await;
            if response.starts_with(b"HTTP/1.1 200") {
                return;
            }
        }
    };
    tokio::time::timeout(TIMEOUT, requests).await.expect("the gateway accepts requests again");
}

async fn response_bytes_are_limited_until_received(request: Request<()>, body: &'static [u8]) {
    let gateway = gateway_with(GatewaySettings {
        responses_in_flight_bytes_max: LONG_BYTES,
        ..GatewaySettings::default()
    })
    .await;
    let partial = receive_one_byte(&gateway, request, body).await;
    gateway.check("GET /v1/shelves/5", expect![[r#"
        429 Too Many Requests
        content-type: application/problem+json
        onebox-position: p-now
        onebox-request-id: local-1
        retry-after: 1

        {"status":429,"title":"Too Many Requests","detail":"the node is overloaded: too many response bytes in flight; this attempt had no effect; retry later","code":"RESOURCE_EXHAUSTED","reason":"OVERLOADED"}
    "#]]).await;
    assert!(
        gateway.request("POST /v1/shelves/5:put").await.starts_with("429"),
        "the gateway must reject a write before it takes effect, or not at all"
    );
    assert_eq!(gateway.node.calls().len(), 1, "rejected calls must not reach the node");
    assert!(gateway.request("GET /").await.starts_with("429"));
    assert!(
        gateway.request("GET /health/live").await.starts_with("200"),
        "health checks must succeed under load"
    );
    partial.receive_rest().await;
    wait_until_accepted(&gateway).await;
}

#[tokio::test]
async fn response_bytes_are_limited_until_received_over_http() {
    response_bytes_are_limited_until_received(get_shelf(), b"").await;
}

#[tokio::test]
async fn response_bytes_are_limited_until_received_over_grpc() {
    response_bytes_are_limited_until_received(get_shelf_by_grpc(), b"\0\0\0\0\x02{}").await;
}

#[tokio::test]
async fn response_bytes_are_limited_until_received_over_http1() {
    // More than the socket buffers of the operating system hold.
    let large = format!("{{\"item\":\"{}\"}}", "x".repeat(32 << 20));
    let gateway = gateway_with(GatewaySettings {
        responses_in_flight_bytes_max: large.len(),
        ..GatewaySettings::default()
    })
    .await;
    gateway.node.enqueue_answer(success(&large));
    let mut slow = TcpStream::connect(gateway.address).await.expect("the gateway listens");
    slow.write_all(b"GET /v1/shelves/5 HTTP/1.1\r\nhost: test\r\nconnection: close\r\n\r\n")
        .await
        .expect("the gateway reads");
    slow.read_u8().await.expect("the response starts");
    assert!(
        gateway.request("GET /v1/shelves/5").await.contains("too many response bytes in flight")
    );
    slow.read_to_end(&mut Vec::new()).await.expect("the response ends");
    wait_until_accepted(&gateway).await;
}

#[tokio::test]
async fn a_write_that_took_effect_returns_its_response_above_the_limit() {
    let gateway = gateway_with(GatewaySettings {
        responses_in_flight_bytes_max: LONG_BYTES + 20,
        ..GatewaySettings::default()
    })
    .await;
    let _unread = receive_one_byte(&gateway, get_shelf(), b"").await;
    gateway.node.enqueue_answer(success(&long_response()));
    let response = gateway.request("POST /v1/shelves/5:put").await;
    assert!(response.starts_with("200") && response.contains(&long_response()), "{response}");
    gateway.node.enqueue_answer(success(&long_response()));
    let response = gateway.request("GET /v1/shelves/5").await;
    assert!(
        response.starts_with("429")
            && response.contains("retry-after: 1")
            && response.contains("RESOURCE_EXHAUSTED"),
        "{response}"
    );
}

#[tokio::test]
async fn a_call_is_in_flight_until_its_response_is_received() {
    for (request, body) in [(get_shelf(), &b""[..]), (get_shelf_by_grpc(), b"\0\0\0\0\x02{}")] {
        let gateway =
            gateway_with(GatewaySettings { calls_in_flight_max: 1, ..GatewaySettings::default() })
                .await;
        let partial = receive_one_byte(&gateway, request, body).await;
        assert!(gateway.request("GET /v1/shelves/5").await.contains("too many requests in flight"));
        partial.receive_rest().await;
        wait_until_accepted(&gateway).await;
    }
}

#[tokio::test]
async fn a_connection_is_closed_if_the_client_stops_reading() {
    let settings = GatewaySettings {
        responses_in_flight_bytes_max: LONG_BYTES,
        connection_idle_ms_max: 1_000,
        ..GatewaySettings::default()
    };
    let gateway = gateway_with(settings).await;
    let partial = receive_one_byte(&gateway, get_shelf(), b"").await;
    tokio::time::timeout(TIMEOUT, partial.connection)
        .await
        .expect("the gateway closes the connection")
        .expect("the client does not panic");
    wait_until_accepted(&gateway).await;
}

#[tokio::test]
async fn a_connection_without_a_request_is_closed() {
    for first in [&b""[..], b"P", b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r"] {
        let gateway = gateway_with(GatewaySettings {
            connection_idle_ms_max: 50,
            ..GatewaySettings::default()
        })
        .await;
        let mut silent = gateway.connect().await;
        silent.send_raw(first).await;
        let closed = tokio::time::timeout(TIMEOUT, silent.is_closed()).await;
        assert_eq!(closed, Ok(true), "after {:?}", String::from_utf8_lossy(first));
    }
}

#[tokio::test]
async fn a_request_line_can_arrive_in_pieces() {
    let gateway = gateway_with(GatewaySettings::default()).await;
    let mut pieces = gateway.connect().await;
    for piece in ["P", "O", "ST /v1/shelves/5:put HT", "TP/1.1\r\nhost: test\r\n\r\n"] {
        pieces.send_raw(piece.as_bytes()).await;
        tokio::task::yield_now().await;
    }
    assert!(pieces.response().await.starts_with("200"));
}

#[tokio::test]
async fn requests_with_late_bodies_do_not_count_as_calls() {
    let gateway =
        gateway_with(GatewaySettings { calls_in_flight_max: 1, ..GatewaySettings::default() })
            .await;
    let mut slow = Vec::new();
    for path in ["/v1/shelves/5:put", "/onebox/v1/tenants"] {
        let mut client = gateway.connect().await;
        client
            .send_raw(format!("POST {path} HTTP/1.1\r\nhost: test\r\ncontent-type: application/json\r\nexpect: 100-continue\r\ncontent-length: 15\r\n\r\n").as_bytes())
            .await;
        // The gateway sends status 100 when it starts to read the body.
        assert!(client.response().await.starts_with("100"));
        slow.push(client);
    }
    let client = gateway.grpc().await;
    let _open_request = client.start_request(get_shelf_by_grpc()).await;
    // The gateway accepts the requests of one connection in order, so it has begun the open request.
    let response = client.call("/shop.v1.Shop/GetShelf", &[], b"{}").await.to_string();
    assert!(response.contains("grpc-status: 0"), "{response}");
    assert!(gateway.request("GET /v1/shelves/5").await.starts_with("200"));
    slow[0].send_raw(b"{\"item\": \"box\"}").await;
    assert!(slow[0].response().await.starts_with("200"));
}
