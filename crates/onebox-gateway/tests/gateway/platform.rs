//! The platform routes.

use expect_test::expect;
use onebox_gateway::RequestOutcome;
use onebox_service::{Code, MethodId, Refusal};

use crate::client::gateway;
use crate::fake::{error, success};

#[tokio::test]
async fn the_index_lists_methods_and_routes() {
    gateway()
        .await
        .check(
            "GET /",
            expect![[r#"
                200 OK
                content-type: application/json
                onebox-position: p-now
                onebox-request-id: local-1

                {
                  "service": "shop.v1.Shop",
                  "methods": [
                    {
                      "name": "PutItem",
                      "readOnly": false,
                      "routes": [
                        "POST /v1/shelves/{shelf}:put"
                      ],
                      "grpc": "/shop.v1.Shop/PutItem"
                    },
                    {
                      "name": "GetShelf",
                      "readOnly": true,
                      "routes": [
                        "GET /v1/shelves/{shelf}"
                      ],
                      "grpc": "/shop.v1.Shop/GetShelf"
                    }
                  ],
                  "platform": [
                    "GET /",
                    "GET /health/live",
                    "GET /health/ready",
                    "GET /onebox/v1/traces",
                    "POST /onebox/v1/tenants",
                    "GET /onebox/v1/usage",
                    "POST /onebox/v1/quotas",
                    "GET /onebox/v1/requests/{id}",
                    "GET /onebox/v1/events",
                    "GET /onebox/v1/watches",
                    "POST /onebox/v1/calls",
                    "GET /onebox/v1/subscriptions",
                    "PUT /onebox/v1/subscriptions/{name}",
                    "GET /onebox/v1/subscriptions/{name}",
                    "PATCH /onebox/v1/subscriptions/{name}",
                    "DELETE /onebox/v1/subscriptions/{name}",
                    "POST /onebox/v1/subscriptions/{name}:pause",
                    "POST /onebox/v1/subscriptions/{name}:resume",
                    "POST /onebox/v1/subscriptions/{name}:seek",
                    "POST /onebox/v1/subscriptions/{name}:resend",
                    "POST /onebox/v1/subscriptions/{name}:pull",
                    "POST /onebox/v1/subscriptions/{name}:ack",
                    "POST /onebox/v1/messages:receive",
                    "POST /onebox/v1/events:read",
                    "GET /onebox/v1/messages",
                    "POST /onebox/v1/outboxes/{name}:skip",
                    "POST /onebox/v1/outboxes/{name}:reset",
                    "POST /onebox/v1/outboxes/{name}:return",
                    "POST /onebox/v1/outside-calls/{name}:decide",
                    "POST /onebox/v1/outboxes/{name}:retry",
                    "POST /onebox/v1/sources/{name}:retry",
                    "POST /onebox/v1/sources/{name}:seek",
                    "GET /onebox/v1/consumers",
                    "PUT /onebox/v1/consumers/{name}",
                    "GET /onebox/v1/consumers/{name}",
                    "DELETE /onebox/v1/consumers/{name}",
                    "POST /onebox/v1/consumers/{name}:pause",
                    "POST /onebox/v1/consumers/{name}:resume",
                    "POST /onebox/v1/consumers/{name}:seek",
                    "POST /onebox/v1/consumers/{name}:reset",
                    "POST /onebox/v1/consumers/{name}:retry",
                    "POST /onebox/v1/consumers/{name}:discard",
                    "GET /onebox/v1/admin/{name}",
                    "POST /onebox/v1/admin/{name}",
                    "GET /about"
                  ],
                  "grpc": [
                    "grpc.health.v1.Health",
                    "grpc.reflection.v1.ServerReflection",
                    "grpc.reflection.v1alpha.ServerReflection",
                    "onebox.v1.Events"
                  ]
                }

            "#]],
        )
        .await;
}

#[tokio::test]
async fn health_routes_return_the_health_of_the_node() {
    let gateway = gateway().await;
    gateway
        .check(
            "GET /health/live",
            expect![[r#"
        200 OK
        content-type: application/json
        onebox-position: p-now
        onebox-request-id: local-1

        {"live":true}
    "#]],
        )
        .await;
    gateway
        .check(
            "GET /health/ready?probe=1",
            expect![[r#"
        200 OK
        content-type: application/json
        onebox-position: p-now
        onebox-request-id: local-2

        {"ready":true,"reason":"serving"}
    "#]],
        )
        .await;
    gateway.node.set_health(false, "recovering: replayed 12 of \"80\" entries");
    gateway
        .check(
            "GET /health/ready",
            expect![[r#"
        503 Service Unavailable
        content-type: application/json
        onebox-position: p-now
        onebox-request-id: local-3

        {"ready":false,"reason":"recovering: replayed 12 of \"80\" entries"}
    "#]],
        )
        .await;
    assert!(gateway.request("GET /health/live").await.starts_with("200"));
}

#[tokio::test]
async fn a_tenant_can_be_created_once() {
    let gateway = gateway().await;
    gateway.node.enqueue_answer(success(""));
    gateway
        .check(
            "POST /onebox/v1/tenants\ncontent-type: application/json\n\n{\"name\": \"acme\"}",
            expect![[r#"
        201 Created
        content-type: application/json
        onebox-position: p-7
        onebox-request-id: r-1

        {"name":"acme"}
    "#]],
        )
        .await;
    gateway.node.enqueue_answer(success(""));
    gateway
        .check(
            "POST /onebox/v1/tenants\n\n{\"name\": \"acme-in-3\", \"partition\": 3}",
            expect![[r#"
        201 Created
        content-type: application/json
        onebox-position: p-7
        onebox-request-id: r-1

        {"name":"acme-in-3"}
    "#]],
        )
        .await;
    gateway.node.enqueue_answer(error(Code::AlreadyExists, "tenant acme exists"));
    gateway
        .check(
            "POST /onebox/v1/tenants\n\n{\"name\": \"acme\"}",
            expect![[r#"
        409 Conflict
        content-type: application/problem+json
        onebox-position: p-7
        onebox-request-id: r-1

        {"status":409,"title":"Conflict","detail":"tenant acme exists","code":"ALREADY_EXISTS"}
    "#]],
        )
        .await;
}

#[tokio::test]
async fn an_invalid_tenant_is_rejected_with_a_reason() {
    let gateway = gateway().await;
    gateway.check("POST /onebox/v1/tenants\n\n{\"name\": \"A b\"}", expect![[r#"
        400 Bad Request
        content-type: application/problem+json
        onebox-position: p-now
        onebox-request-id: local-1

        {"status":400,"title":"Bad Request","detail":"field name: a tenant name must have 1 to 64 characters of a-z, 0-9, - and _","code":"INVALID_ARGUMENT","field":"name"}
    "#]]).await;
    gateway.check("POST /onebox/v1/tenants\n\n{\"nmae\": \"acme\"}", expect![[r#"
        400 Bad Request
        content-type: application/problem+json
        onebox-position: p-now
        onebox-request-id: local-2

        {"status":400,"title":"Bad Request","detail":"line 1, column 7: field nmae: unknown field `nmae`, expected `name` or `partition`","code":"INVALID_ARGUMENT","field":"nmae","line":1,"column":7}
    "#]]).await;
    gateway.check("POST /onebox/v1/tenants\n\n{\"name\": \"acme\", \"partition\": -1}", expect![[r#"
        400 Bad Request
        content-type: application/problem+json
        onebox-position: p-now
        onebox-request-id: local-3

        {"status":400,"title":"Bad Request","detail":"line 1, column 32: field partition: invalid value: integer `-1`, expected u32","code":"INVALID_ARGUMENT","field":"partition","line":1,"column":32}
    "#]]).await;
    gateway
        .check(
            "POST /onebox/v1/tenants\n\n{\"name\": 5}",
            expect![[r#"
                400 Bad Request
                content-type: application/problem+json
                onebox-position: p-now
                onebox-request-id: local-4

                {"status":400,"title":"Bad Request","detail":"line 1, column 10: field name: invalid type: integer `5`, expected a string","code":"INVALID_ARGUMENT","field":"name","line":1,"column":10}
            "#]],
        )
        .await;
    gateway.check("POST /onebox/v1/tenants\n\n{", expect![[r#"
        400 Bad Request
        content-type: application/problem+json
        onebox-position: p-now
        onebox-request-id: local-5

        {"status":400,"title":"Bad Request","detail":"line 1, column 1: EOF while parsing an object","code":"INVALID_ARGUMENT","line":1,"column":1}
    "#]]).await;
    gateway
        .check(
            "POST /onebox/v1/tenants",
            expect![[r#"
                400 Bad Request
                content-type: application/problem+json
                onebox-position: p-now
                onebox-request-id: local-6

                {"status":400,"title":"Bad Request","detail":"line 1, column 2: missing field `name`","code":"INVALID_ARGUMENT","line":1,"column":2}
            "#]],
        )
        .await;
    gateway
        .check(
            "POST /onebox/v1/tenants?name=acme",
            expect![[r#"
                400 Bad Request
                content-type: application/problem+json
                onebox-position: p-now
                onebox-request-id: local-7

                {"status":400,"title":"Bad Request","detail":"query parameter name: /onebox/v1/tenants has no query parameters","code":"INVALID_ARGUMENT"}
            "#]],
        )
        .await;
}

#[tokio::test]
async fn the_outcome_of_a_request_can_be_read() {
    let gateway = gateway().await;
    let response = br#"{"item":"9"}"#.to_vec();
    gateway
        .node
        .set_outcome(Ok(RequestOutcome::TookEffect { method: Some(MethodId(0)), response }));
    gateway
        .check(
            "GET /onebox/v1/requests/r-1",
            expect![[r#"
        200 OK
        content-type: application/json
        onebox-position: p-now
        onebox-request-id: local-1

        {"requestId":"r-1","outcome":"TOOK_EFFECT","method":"PutItem","response":{"item":"9"}}
    "#]],
        )
        .await;
    for outcome in [RequestOutcome::NoEffect, RequestOutcome::Pending, RequestOutcome::Forgotten] {
        let word = format!("{outcome:?}").to_lowercase();
        gateway.node.set_outcome(Ok(outcome));
        let response =
            gateway.request("GET /onebox/v1/requests/r-1").await.to_lowercase().replace('_', "");
        assert!(response.contains(&word), "{response}");
    }
    gateway.node.set_outcome(Err(Refusal::platform(Code::NotFound, "acme has no request acme-1")));
    gateway
        .check(
            "GET /onebox/v1/requests/acme-1\nonebox-tenant: acme",
            expect![[r#"
        404 Not Found
        content-type: application/problem+json
        onebox-position: p-now
        onebox-request-id: local-5

        {"status":404,"title":"Not Found","detail":"acme has no request acme-1","code":"NOT_FOUND"}
    "#]],
        )
        .await;
}

#[tokio::test]
async fn a_request_that_the_gateway_rejected_had_no_effect() {
    let gateway = gateway().await;
    let refused = gateway.request("POST /v1/shelves/5:put\n\n{").await;
    assert!(refused.contains("onebox-request-id: local-1\n"), "{refused}");
    gateway
        .check(
            "GET /onebox/v1/requests/local-1",
            expect![[r#"
        200 OK
        content-type: application/json
        onebox-position: p-now
        onebox-request-id: local-2

        {"requestId":"local-1","outcome":"NO_EFFECT"}
    "#]],
        )
        .await;
}
