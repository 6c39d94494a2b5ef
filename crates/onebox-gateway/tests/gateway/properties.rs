//! Properties of routes, queries and headers: valid values reach the node unchanged, and changed
//! ones receive a response that is no server error.

use proptest::prelude::*;
use proptest::sample::select;
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use crate::client::gateway;
use crate::property_checks::{changed_text, changes, check};

const PATHS: [&str; 3] =
    ["/v1/shelves/a%2Fb?item=x+y%2B&count=3", "/v1/shelves/5:put", "/v1/shelves/%C3%A9"];
const HEADERS: [(&str, &str); 9] = [
    ("authorization", "Bearer admin@default"),
    ("content-type", "application/json; charset=UTF-8"),
    ("grpc-timeout", "20000m"),
    ("idempotency-key", "key 1"),
    ("onebox-at-least", "p-3"),
    ("onebox-read", "at-least p-3"),
    ("onebox-tenant", "acme"),
    ("onebox-timeout", "20s"),
    ("traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"),
];

fn percent_encoded(text: &str) -> String {
    text.bytes().map(|byte| format!("%{byte:02X}")).collect()
}

#[test]
fn variables_and_headers_reach_the_node_unchanged() {
    let runtime = Runtime::new().expect("threads can be started");
    let gateway = runtime.block_on(gateway());
    let inputs = (".{1,12}", ".{0,12}", "[a-z][a-z0-9]{0,20}", "[!-~]([ -~]{0,40}[!-~])?");
    check(256, inputs, |(shelf, item, tenant, key)| {
        let (in_path, in_query) = (percent_encoded(&shelf), percent_encoded(&item));
        let (expected, body) = (json!({ "shelf": shelf, "item": item }), json!({ "item": item }));
        for (request, key) in [
            (format!("GET /v1/shelves/{in_path}?item={in_query}\nonebox-tenant: {tenant}"), None),
            (
                format!(
                    "POST /v1/shelves/{in_path}:put\nonebox-tenant: {tenant}\n\
                     idempotency-key: {key}\n\n{body}"
                ),
                Some(&key),
            ),
        ] {
            let response = runtime.block_on(gateway.request(&request));
            assert!(response.starts_with("200 "), "{request}\n{response}");
            let call = gateway.node.calls().pop().expect("the call has reached the node");
            let body: Value = serde_json::from_slice(&call.body).expect("the fake keeps JSON");
            assert_eq!((&body, &call.tenant, call.key.as_ref()), (&expected, &tenant, key));
        }
    });
}

#[test]
fn a_changed_path_or_header_is_no_server_error() {
    let runtime = Runtime::new().expect("threads can be started");
    let gateway = runtime.block_on(gateway());
    let inputs = (select(&PATHS[..]), select(&HEADERS[..]), any::<bool>(), changes());
    check(2_048, inputs, |(path, (name, value), is_in_path, changes)| {
        // The characters that end a path or a header would test only the HTTP library.
        let change = |text| changed_text(text, &changes).replace(char::is_control, "");
        let (verb, body) = if path.ends_with(":put") { ("POST", "\n\n{}") } else { ("GET", "") };
        let request = match is_in_path {
            true => format!("{verb} /{}{body}", change(&path[1..]).replace(' ', "+")),
            false => format!("{verb} {path}\n{name}: {}{body}", change(value)),
        };
        let response = runtime.block_on(gateway.request(&request));
        // A changed timeout can be too short for any answer.
        let is_late = name.ends_with("timeout") && response.starts_with("504 ");
        assert!(response.starts_with(['2', '4']) || is_late, "{request}\n{response}");
    });
}
