//! The events of a tenant, as pages and as a stream.

use std::time::Duration;

use expect_test::expect;
use onebox_service::delivery::{EventsPage, ReadEvents};
use prost::Message;

use crate::client::gateway;

#[tokio::test]
async fn a_page_continues_after_an_id() {
    let gateway = gateway().await;
    gateway.check("GET /onebox/v1/events?limit=2", expect![[r#"
        200 OK
        content-type: application/json
        onebox-position: p-now
        onebox-request-id: local-1

        {"events":[{"id":"e1","subject":"default","types":""},{"id":"e2","subject":"default","types":""}],"next":"e2","isAtEnd":false}
    "#]]).await;
    gateway.check("GET /onebox/v1/events?after=e3&wait=1", expect![[r#"
        200 OK
        content-type: application/json
        onebox-position: p-now
        onebox-request-id: local-2

        {"events":[{"id":"e4","subject":"default","types":""},{"id":"e5","subject":"default","types":""}],"next":"e5","isAtEnd":true}
    "#]]).await;
    gateway.check("GET /onebox/v1/events?after=x", expect![[r#"
        400 Bad Request
        content-type: application/problem+json
        onebox-position: p-now
        onebox-request-id: local-3

        {"status":400,"title":"Bad Request","detail":"not the id of an event","code":"INVALID_ARGUMENT"}
    "#]]).await;
}

#[tokio::test]
async fn invalid_parameters_are_rejected() {
    let gateway = gateway().await;
    for (query, words) in [
        ("limit=0", "query parameter limit: use a number from 1 to 1000"),
        ("limit=1001", "from 1 to 1000"),
        ("wait=61", "from 1 to 60"),
        ("type=Nothing", "there is no event"),
        ("kind=x", "has the parameters after, type, limit and wait"),
    ] {
        let response = gateway.request(&format!("GET /onebox/v1/events?{query}")).await;
        assert!(response.starts_with("400") && response.contains(words), "{query}: {response}");
    }
}

#[tokio::test]
async fn a_stream_begins_after_the_last_event_id() {
    let gateway = gateway().await;
    let mut connection = gateway.connect().await;
    let request = "GET /onebox/v1/events HTTP/1.1\r\nhost: localhost\r\n\
                   accept: text/event-stream\r\nlast-event-id: e3\r\n\r\n";
    connection.send_raw(request.as_bytes()).await;
    let mut text = Vec::new();
    let _ = tokio::time::timeout(Duration::from_secs(2), connection.read_to_end(&mut text)).await;
    let text = String::from_utf8_lossy(&text);
    assert!(text.contains("content-type: text/event-stream"), "{text}");
    assert!(text.contains("id: e4\ndata: {") && text.contains("id: e5\ndata: {"), "{text}");
    assert!(!text.contains("id: e3\n"), "{text}");
}

#[tokio::test]
async fn a_grpc_stream_returns_pages() {
    let gateway = gateway().await;
    let grpc = gateway.grpc().await;
    let request = http::Request::post("http://localhost/onebox.v1.Events/Stream");
    let request = request.header("content-type", "application/grpc").body(());
    let (response, mut body) = grpc.start_request(request.expect("the request is valid")).await;
    let read = ReadEvents { after: "e1".into(), limit: 2, ..ReadEvents::default() }.encode_to_vec();
    let frame = [&[0, 0, 0, 0, read.len() as u8], &read[..]].concat();
    body.send_data(frame.into(), true).expect("the stream is open");
    let mut pages = response.await.expect("the gateway responds").into_body();
    for next in ["e3", "e5"] {
        let frame = pages.data().await.expect("a page follows").expect("the stream is open");
        let page = EventsPage::decode(&frame[5..]).expect("the page is valid");
        assert_eq!((page.events.len(), &page.next[..]), (2, next));
    }
}
