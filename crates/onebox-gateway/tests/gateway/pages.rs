//! The pages of the backend, and requests of web pages from other origins.

use onebox_gateway::GatewaySettings;

use crate::client::{gateway, gateway_with};

#[tokio::test]
async fn pages_of_the_backend_are_served() {
    let gateway = gateway().await;
    let response = gateway.request("GET /about").await;
    assert!(response.starts_with("200 OK\n"), "{response}");
    assert!(response.contains("content-type: text/plain"), "{response}");
    assert!(response.contains("a page"), "{response}");
    let index = gateway.request("GET /").await;
    assert!(index.contains("\"GET /about\""), "{index}");
}

#[tokio::test]
async fn only_allowed_origins_may_call_the_service() {
    let preflight = |origin: &str| {
        format!(
            "OPTIONS /v1/shelves/a:put\norigin: {origin}\naccess-control-request-method: POST\n\
             access-control-request-headers: idempotency-key"
        )
    };
    let with_origins = |origins: &str| {
        let settings =
            GatewaySettings { cors_origins: origins.to_owned(), ..GatewaySettings::default() };
        gateway_with(settings)
    };
    let some = with_origins("https://shop.example, https://admin.example").await;
    let allowed = some.request(&preflight("https://admin.example")).await;
    assert!(allowed.contains("access-control-allow-origin: https://admin.example"), "{allowed}");
    assert!(allowed.contains("access-control-allow-headers: idempotency-key"), "{allowed}");
    let other = some.request(&preflight("https://other.example")).await;
    assert!(!other.contains("access-control-allow-origin"), "{other}");

    let all = with_origins("*").await;
    let response = all.request("GET /v1/shelves/a\norigin: https://other.example").await;
    assert!(response.contains("access-control-allow-origin: *"), "{response}");
    assert!(response.contains("access-control-expose-headers: onebox-request-id"), "{response}");

    let none = gateway().await;
    let response = none.request("GET /v1/shelves/a\norigin: https://other.example").await;
    assert!(!response.contains("access-control"), "{response}");
}

#[tokio::test]
async fn a_call_without_an_origin_has_the_headers_of_one_from_a_foreign_origin() {
    for (origins, count) in [("none", 0), ("https://shop.example", 2), ("*", 3)] {
        let settings =
            GatewaySettings { cors_origins: origins.to_owned(), ..GatewaySettings::default() };
        let gateway = gateway_with(settings).await;
        let cors_headers = async |request| {
            let response = gateway.request(request).await;
            let is_cors = |line: &&str| line.starts_with("vary") || line.starts_with("access-");
            Vec::from_iter(response.lines().filter(is_cors).map(str::to_owned))
        };
        let plain = cors_headers("GET /v1/shelves/a").await;
        assert_eq!(plain, cors_headers("GET /v1/shelves/a\norigin: https://other.example").await);
        assert_eq!(plain.len(), count, "{plain:?}");
    }
}

#[tokio::test]
async fn a_node_on_loopback_serves_only_its_own_machine() {
    let settings = GatewaySettings {
        cors_origins: "local".to_owned(),
        authentication: "local".to_owned(),
        ..GatewaySettings::default()
    };
    let gateway = gateway_with(settings).await;
    let own = gateway.request("GET /v1/shelves/a\norigin: http://localhost:5173").await;
    assert!(own.starts_with("200 OK\n"), "{own}");
    assert!(own.contains("access-control-allow-origin: http://localhost:5173"), "{own}");
    let page = gateway.request("GET /v1/shelves/a\norigin: https://evil.example").await;
    assert!(page.starts_with("403 Forbidden\n"), "{page}");
    assert!(page.contains("gateway.cors_origins and gateway.authentication"), "{page}");
}

#[tokio::test]
async fn metrics_count_requests_by_method_and_code() {
    let gateway = gateway().await;
    gateway.request("GET /v1/shelves/a").await;
    gateway.request("GET /v1/shelves/a").await;
    gateway.request("GET /v1/nowhere").await;
    let metrics = gateway.request("GET /metrics").await;
    assert!(metrics.contains("content-type: application/openmetrics-text"), "{metrics}");
    for line in [
        "onebox_request_duration_seconds_count{method=\"GetShelf\",code=\"OK\"} 2",
        "onebox_connections_refused_total 0",
        "# EOF",
    ] {
        assert!(metrics.contains(line), "{line} is missing in {metrics}");
    }
}
