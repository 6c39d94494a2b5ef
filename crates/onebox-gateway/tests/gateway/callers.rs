//! Callers share a live query that ignores them, and callers without a token have their own keys.

use onebox_gateway::GatewaySettings;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use crate::client::{Gateway, gateway, gateway_with, gateway_with_node};
use crate::fake::{Node, success};

async fn watch(gateway: &Gateway, token: &str) -> BufReader<TcpStream> {
    let mut stream = TcpStream::connect(gateway.address).await.expect("the gateway listens");
    let request = format!(
        "GET /v1/shelves/5 HTTP/1.1\r\nhost: localhost\r\naccept: text/event-stream\r\n\
         authorization: Bearer {token}\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).await.expect("the gateway reads");
    BufReader::new(stream)
}

async fn next_response(stream: &mut BufReader<TcpStream>) -> String {
    let mut lines = stream.lines();
    loop {
        let line = lines.next_line().await.ok().flatten().expect("the stream is open");
        if let Some(response) = line.strip_prefix("data: ") {
            return response.to_owned();
        }
    }
}

#[tokio::test]
async fn a_live_query_that_ignores_its_caller_runs_once_for_all_users() {
    let gateway = gateway().await;
    let mut streams = [watch(&gateway, "clerk@acme").await, watch(&gateway, "auditor@acme").await];
    for stream in &mut streams {
        assert_eq!(next_response(stream).await, "{}");
    }
    // Each user's first response is an ordinary call. The third call is the shared run.
    for _ in 0..3 {
        gateway.node.next_call().await;
    }
    let shared_runs = || gateway.node.calls().iter().filter(|it| it.caller.is_withheld()).count();
    assert_eq!(shared_runs(), 1);
    gateway.node.enqueue_answer(success(r#"{"count":1}"#));
    for stream in &mut streams {
        assert_eq!(next_response(stream).await, r#"{"count":1}"#);
    }
    assert_eq!((shared_runs(), gateway.node.calls().len()), (2, 4));
}

#[tokio::test]
async fn the_key_of_a_public_write_is_never_that_of_a_user() {
    const USER: &str = "\nauthorization: Bearer clerk@default";
    let gateway = gateway_with_node(Node::with_public_methods(), GatewaySettings::default()).await;
    let put = |key: &str, user| format!("POST /v1/shelves/5:put\nidempotency-key: {key}{user}");
    for user in ["", "", USER] {
        let response = gateway.request(&put("k", user)).await;
        assert!(response.starts_with("200"), "{response}");
    }
    let [public, retry, of_user] = &gateway.node.calls()[..] else { panic!("not three calls") };
    assert!(!public.caller.has_role("clerk"));
    assert_eq!(public.key, retry.key);
    assert_ne!(public.key, of_user.key);

    // A user cannot spell the stored key, in a header or in a stream of calls.
    let stored = public.key.as_deref().expect("the call has a key");
    let response = gateway.request(&put(stored, USER)).await;
    assert!(response.starts_with("400"), "{response}");
    let line =
        |key| serde_json::json!({ "method": "PutItem", "idempotencyKey": key, "request": {} });
    let head = "POST /onebox/v1/calls\ncontent-type: application/x-ndjson\nconnection: close";
    for key in [stored, "other"] {
        let mut connection = gateway.connect().await;
        connection.send(&format!("{head}{USER}\n\n{}\n", line(key))).await;
        connection.read_to_end(&mut Vec::new()).await;
    }
    let keys = Vec::from_iter(gateway.node.calls().into_iter().skip(3).filter_map(|it| it.key));
    assert_eq!(keys, ["other"]);
}

#[tokio::test]
async fn watchers_leave_the_last_connections_to_calls() {
    let gateway =
        gateway_with(GatewaySettings { connections_max: 8, ..GatewaySettings::default() }).await;
    let mut streams = Vec::new();
    for status in [200, 200, 200, 200, 200, 200, 429] {
        let (mut stream, mut line) = (watch(&gateway, "clerk@acme").await, String::new());
        stream.read_line(&mut line).await.expect("the gateway responds");
        assert!(line.starts_with(&format!("HTTP/1.1 {status}")), "{line}");
        streams.push(stream);
    }
    assert!(gateway.request("GET /v1/shelves/5").await.starts_with("200"));
}
