//! Limits: the gateway rejects requests above a limit, and accepts them again afterwards.

use std::time::Duration;

use expect_test::expect;
use onebox_client::admission::limits::WINDOW_FIRST;
use onebox_gateway::GatewaySettings;

use crate::client::{Gateway, gateway_with};

#[tokio::test]
async fn calls_in_flight_are_limited() {
    let gateway =
        gateway_with(GatewaySettings { calls_in_flight_max: 1, ..GatewaySettings::default() })
            .await;
    gateway.node.hold_calls();
    let mut first = gateway.connect().await;
    first.send("POST /v1/shelves/5:put").await;
    gateway.node.next_call().await;
    gateway.check("GET /v1/shelves/5", expect![[r#"
        429 Too Many Requests
        content-type: application/problem+json
        onebox-position: p-now
        onebox-request-id: local-1
        retry-after: 1

        {"status":429,"title":"Too Many Requests","detail":"the node is overloaded: too many requests in flight; this attempt had no effect; retry later","code":"RESOURCE_EXHAUSTED","reason":"OVERLOADED"}
    "#]]).await;
    assert!(
        gateway.request("GET /health/ready").await.starts_with("200"),
        "health checks must succeed under load"
    );
    gateway.node.release_call();
    assert!(first.response().await.starts_with("200"));
    gateway.node.release_call();
    assert!(gateway.request("GET /v1/shelves/5").await.starts_with("200"));
}

#[tokio::test]
async fn request_bytes_in_flight_are_limited() {
    let settings = GatewaySettings {
        body_bytes_max: 40,
        bodies_in_flight_bytes_max: 40,
        ..GatewaySettings::default()
    };
    let gateway = gateway_with(settings).await;
    gateway.node.hold_calls();
    let request = "POST /v1/shelves/5:put\n\n{\"item\": \"a little of this\"}";
    let mut first = gateway.connect().await;
    first.send(request).await;
    gateway.node.next_call().await;
    gateway.check(request, expect![[r#"
        429 Too Many Requests
        content-type: application/problem+json
        onebox-position: p-now
        onebox-request-id: local-1
        retry-after: 1

        {"status":429,"title":"Too Many Requests","detail":"the node is overloaded: too many request bytes in flight; this attempt had no effect; retry later","code":"RESOURCE_EXHAUSTED","reason":"OVERLOADED"}
    "#]]).await;
    gateway.node.release_call();
    assert!(first.response().await.starts_with("200"));
    gateway.node.release_call();
    assert!(gateway.request(request).await.starts_with("200"));
}

#[tokio::test]
async fn connections_are_limited() {
    let gateway =
        gateway_with(GatewaySettings { connections_max: 1, ..GatewaySettings::default() }).await;
    let mut first = gateway.connect().await;
    first.send("GET /health/live").await;
    first.response().await;
    let mut second = gateway.connect().await;
    expect![[r#"
        503 Service Unavailable
        connection: close
        retry-after: 1


    "#]]
    .assert_eq(&second.response().await);
    assert!(second.is_closed().await);
    first.send("GET /health/live").await;
    assert!(first.response().await.starts_with("200"));
}

#[tokio::test]
async fn one_address_cannot_take_all_connections() {
    let settings = GatewaySettings { connections_per_address_max: 2, ..GatewaySettings::default() };
    let gateway = gateway_with(settings).await;
    let (first, mut second) = (gateway.connect().await, gateway.connect().await);
    let mut third = gateway.connect().await;
    assert!(third.response().await.starts_with("503"));
    second.send("GET /health/live").await;
    assert!(second.response().await.starts_with("200"));
    drop(first);
    await_response(&gateway, "GET /health/live").await;
}

/// Repeats a request until the gateway has noticed that a connection was closed.
async fn await_response(gateway: &Gateway, request: &str) {
    for _ in 0..500 {
        let mut connection = gateway.connect().await;
        connection.send(request).await;
        if connection.response().await.starts_with("200") {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("no connection was accepted");
}

#[test]
fn contradictory_settings_are_rejected() {
    let default = GatewaySettings::default();
    assert_eq!(default.check(), Ok(()));
    let check = |settings: GatewaySettings, expected: expect_test::Expect| {
        expected.assert_eq(&settings.check().expect_err("the settings are invalid"))
    };
    check(
        GatewaySettings { calls_in_flight_max: 0, ..default.clone() },
        expect!["calls_in_flight_max is 0; it must be at least 1"],
    );
    check(
        GatewaySettings { responses_in_flight_bytes_max: 0, ..default.clone() },
        expect!["responses_in_flight_bytes_max is 0; it must be at least 1"],
    );
    check(
        GatewaySettings { bodies_in_flight_bytes_max: 1000, ..default.clone() },
        expect![
            "bodies_in_flight_bytes_max is 1000; it must be at least body_bytes_max, which is 1048576"
        ],
    );
    check(
        GatewaySettings { request_timeout_max_ms: 9_999, ..default.clone() },
        expect![
            "request_timeout_max_ms is 9999; it must be at least request_timeout_default_ms, which is 10000"
        ],
    );
    check(
        GatewaySettings { body_bytes_max: 1 << 33, bodies_in_flight_bytes_max: 1 << 34, ..default },
        expect![
            "body_bytes_max is 8589934592; it must be at most 4294967295, the limit of gRPC messages"
        ],
    );
}

#[test]
fn settings_are_parsed_from_toml() {
    let read: GatewaySettings =
        toml::from_str("calls_in_flight_max = 5").expect("the settings are valid");
    assert_eq!(read, GatewaySettings { calls_in_flight_max: 5, ..GatewaySettings::default() });
    assert!(
        toml::from_str::<GatewaySettings>("calls_in_fligth_max = 5").is_err(),
        "a misspelled setting must be rejected"
    );
}

#[tokio::test]
async fn a_call_keeps_its_place_after_its_caller_has_left() {
    let gateway = gateway_with(GatewaySettings::default()).await;
    gateway.node.hold_calls();
    for _ in 0..WINDOW_FIRST {
        let mut leaving = gateway.connect().await;
        leaving.send("POST /v1/shelves/5:put").await;
        gateway.node.next_call().await;
    }
    let waiting = gateway.request("POST /v1/shelves/5:put\nonebox-timeout: 500ms");
    tokio::select! {
        response = waiting => assert!(response.starts_with("429"), "{response}"),
        () = gateway.node.next_call() => panic!("the call has begun"),
    }
    (0..=WINDOW_FIRST).for_each(|_| gateway.node.release_call());
    assert!(gateway.request("POST /v1/shelves/5:put").await.starts_with("200"));
}
