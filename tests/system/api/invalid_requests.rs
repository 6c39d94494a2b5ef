//! Invalid input returns an error that describes the problem, changes nothing, and never stops the
//! server.

use std::io::{Read, Write};
use std::net::TcpStream;

use serde_json::{Value, json};
use test_harness::{Server, TestFolder};

use crate::setup::client::{Connection, Request};
use crate::setup::server::InventoryServer;

/// Sends a request that must fail with this status. The JSON of the error must have at least these
/// members.
pub(crate) fn refused(
    connection: &mut Connection,
    request: &Request,
    status: u16,
    members: Value,
) -> Value {
    let reply = connection.request(request);
    assert_eq!(reply.status, status, "{request:?}\n{reply}");
    assert_eq!(reply.header("content-type"), Some("application/problem+json"), "{reply}");
    let problem = reply.json();
    assert_eq!(problem["status"], json!(status), "{reply}");
    for member in ["title", "detail", "code"] {
        assert!(
            problem[member].as_str().is_some_and(|text| !text.is_empty()),
            "no {member}: {reply}"
        );
    }
    for (name, value) in members.as_object().expect("the expected members are a JSON object") {
        assert_eq!(&problem[name], value, "{name} of the answer to {request:?}\n{reply}");
    }
    problem
}

#[test]
fn invalid_requests_are_described_and_change_nothing() {
    let folder = TestFolder::new("mistakes");
    let server = Server::start(&folder.join("data"), &[]);
    let mut connection = server.connect();
    json_mistakes(&mut connection);
    url_mistakes(&mut connection);
    protocol_mistakes(&mut connection);
    refusals(&mut connection);
    let after = connection.request(&Request::get("/v1/locations/0"));
    assert_eq!(after.json(), json!({"locations": []}), "{after}");
    not_http(&server);
    // The first id is still unused, so no event was recorded.
    assert_eq!(
        connection.succeed(&Request::post("/v1/products", &json!({"skus": ["first"]}))),
        json!({"products": ["1"]})
    );
    server.stop();
}

fn json_mistakes(connection: &mut Connection) {
    let mut bad = |path: &str, body: &str, members: Value| {
        let mut members = members;
        members["code"] = json!("INVALID_ARGUMENT");
        refused(connection, &Request::post_text(path, body), 400, members);
    };
    bad("/v1/products", "{\"skus\":[\"a\"]", json!({"line": 1, "column": 13}));
    bad("/v1/products", "{\n \"skus\": [\"a\",,\"b\"]}", json!({"line": 2, "column": 15}));
    bad("/v1/products", "{\"skus\":[\"a\"]} more", json!({"line": 1, "column": 16}));
    bad("/v1/products", "not json", json!({"line": 1}));
    bad("/v1/products", "[]", json!({"line": 1}));
    bad("/v1/products", "{\"skuz\":[\"a\"]}", json!({"line": 1, "field": "skuz"}));
    bad("/v1/products", "{\"skus\":[\"a\", 5]}", json!({"line": 1, "field": "skus[1]"}));
    bad("/v1/products", "{\"skus\":\"a\"}", json!({"line": 1, "field": "skus"}));
    bad(
        "/v1/locations",
        "{\"locations\":[{\"name\":\"a\",\"children\":[{\"nam\":\"b\"}]}]}",
        json!({"line": 1, "field": "locations[0].children[0].nam"}),
    );
    bad("/v1/locations", "{\"parent\":-1}", json!({"line": 1, "field": "parent"}));
    bad(
        "/v1/locations",
        "{\"parent\":\"18446744073709551616\"}",
        json!({"line": 1, "field": "parent"}),
    );
    bad(
        "/v1/locations/1/stock",
        "{\"product\":1,\"change\":1.5}",
        json!({"line": 1, "field": "change"}),
    );
    let deep = format!("{}{}", "[".repeat(100_000), "]".repeat(100_000));
    bad("/v1/products", &deep, json!({"line": 1}));
    bad("/v1/products", "{\"skus\":[\"a\"],\"skus\":[\"b\"]}", json!({"line": 1, "column": 20}));
    bad("/v1/products", "{\"skus\":[\"\\ud800\"]}", json!({"line": 1}));
}

fn url_mistakes(connection: &mut Connection) {
    let invalid = json!({"code": "INVALID_ARGUMENT"});
    refused(
        connection,
        &Request::get("/v1/locations/abc/stock"),
        400,
        json!({"field": "location"}),
    );
    refused(connection, &Request::get("/v1/locations/-1"), 400, json!({"field": "location"}));
    refused(
        connection,
        &Request::get("/v1/locations/18446744073709551616"),
        400,
        json!({"field": "location"}),
    );
    refused(connection, &Request::get("/v1/locations/%zz"), 400, invalid.clone());
    refused(
        connection,
        &Request::get("/v1/locations/0?colour=red"),
        400,
        json!({"field": "colour"}),
    );
    refused(connection, &Request::get("/v1/locations/0?location=1"), 400, invalid.clone());
    let contradiction = Request::post(
        "/v1/locations/1/stock",
        &json!({"location": "2", "product": "1", "change": "1"}),
    );
    refused(connection, &contradiction, 400, json!({"field": "location"}));
    refused(connection, &Request::get("/v1/product"), 404, json!({"code": "NOT_FOUND"}));
    refused(
        connection,
        &Request::post("/v1/reservations/1:destroy", &json!({})),
        404,
        json!({"code": "NOT_FOUND"}),
    );
    let mut request = Request::get("/v1/reservations");
    for method in ["GET", "PUT", "DELETE", "PATCH"] {
        request.method = method;
        let reply = connection.request(&request);
        assert_eq!((reply.status, reply.header("allow")), (405, Some("POST")), "{reply}");
    }
    let mut body_on_get = Request::post("/v1/locations/0", &json!({"location": "0"}));
    body_on_get.method = "GET";
    refused(connection, &body_on_get, 400, invalid);
}

fn protocol_mistakes(connection: &mut Connection) {
    let mut wrong_media = Request::post("/v1/products", &json!({"skus": ["a"]}));
    for media in ["text/plain", "application/xml", "application/json; charset=latin1"] {
        wrong_media.headers = vec![("Content-Type", media.to_owned())];
        refused(connection, &wrong_media, 415, json!({"code": "INVALID_ARGUMENT"}));
    }
    // A body that exceeds the limit by one byte, and one that exceeds it by far, are both rejected
    // with a response.
    for length in [1024 * 1024 + 1, 8 * 1024 * 1024] {
        refused(
            connection,
            &Request::post_text("/v1/products", vec![b' '; length]),
            413,
            json!({"code": "RESOURCE_EXHAUSTED"}),
        );
    }
    let mut largest = b"{\"skus\":[]}".to_vec();
    largest.resize(1024 * 1024, b' ');
    refused(
        connection,
        &Request::post_text("/v1/products", largest),
        400,
        json!({"code": "INVALID_ARGUMENT"}),
    );
}

fn refusals(connection: &mut Connection) {
    let mut no = |request: Request, status: u16, code: &str, kind: &str| {
        let problem = refused(connection, &request, status, json!({ "code": code }));
        assert_eq!(problem["refusal"]["type"], json!(format!("inventory.v1.{kind}")), "{problem}");
    };
    let reserve = |code: &str, sku: &str, quantity: &str| {
        Request::post(
            "/v1/reservations",
            &json!({"code": code, "lines": [{"sku": sku, "quantity": quantity}]}),
        )
    };
    no(Request::get("/v1/locations/7/stock"), 404, "NOT_FOUND", "UnknownLocation");
    no(reserve("r", "none", "0"), 400, "INVALID_ARGUMENT", "QuantityBelowOne");
    no(reserve("r", "none", "1"), 404, "NOT_FOUND", "UnknownSku");
    no(
        Request::post("/v1/locations/0/stock", &json!({"product": "1", "change": "1"})),
        400,
        "INVALID_ARGUMENT",
        "RootHoldsNoStock",
    );
    no(
        Request::post("/v1/reservations/5:cancel", &json!({})),
        404,
        "NOT_FOUND",
        "UnknownReservation",
    );
    no(
        Request::post("/v1/locations/0:move", &json!({"newParent": "0"})),
        400,
        "FAILED_PRECONDITION",
        "RootCannotMove",
    );
    no(
        Request::post("/v1/products", &json!({"skus": ["a", "b", "a"]})),
        409,
        "ALREADY_EXISTS",
        "SkuRepeated",
    );
}

/// Bytes that are not HTTP result in status 400 or a closed connection. The server continues.
fn not_http(server: &Server) {
    let nonsense: [&[u8]; 4] = [
        b"\x00\x01\x02\x03\r\n\r\n",
        b"GET\r\n\r\n",
        b"POST /v1/products HTTP/1.1\r\nContent-Length: -5\r\n\r\n",
        &[b'A'; 100_000],
    ];
    for bytes in nonsense {
        let mut stream =
            TcpStream::connect(server.address()).expect("the server accepts connections");
        // The server may close the connection before it has received everything.
        let _ = stream.write_all(bytes).and_then(|()| stream.shutdown(std::net::Shutdown::Write));
        let mut answer = Vec::new();
        let _ = stream.read_to_end(&mut answer);
        assert!(
            answer.is_empty() || answer.starts_with(b"HTTP/1.1 4"),
            "{:?}",
            String::from_utf8_lossy(&answer)
        );
    }
    assert_eq!(server.connect().request(&Request::get("/health/live")).status, 200);
}
