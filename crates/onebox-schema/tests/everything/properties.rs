//! Properties of requests: each accepted body, variable and message has one canonical encoding.

use onebox::Service;
use proptest::sample::select;

use crate::property_checks::{changed, changed_text, changes, check};
use crate::{Everything, SCHEMA};

const BODIES: [(&str, &str); 3] = [
    (
        "Register",
        r#"{"shelf": "18", "type": "t", "colour": "COLOUR_RED", "raw": "AQI=",
            "parts": [{"name": "a", "count": -3, "inner": {"x": {"numbers": [1, "2"]}}}]}"#,
    ),
    (
        "Book",
        r#"{"room": "A1", "from": "2026-12-24T18:00:00.5+01:00", "length": "90.5s", "guests": 2,
            "price": 1.5e1, "names": ["a"], "named": {"n": {"id": 1}}, "colour": 1}"#,
    ),
    ("Login", r#"{"user": "ann", "password": "x", "device": {"parent": {"token": "AA=="}}}"#),
];
const VARIABLES: [(&str, &str); 6] = [
    ("colour", "COLOUR_RED"),
    ("atLeast", "18"),
    ("flag", "true"),
    ("raw", "AQI="),
    ("ratio", "1.5e1"),
    ("small", "-7"),
];

#[test]
fn an_accepted_body_or_message_is_canonical() {
    check(2_048, (select(&BODIES[..]), changes()), |((method, body), changes)| {
        let method = SCHEMA.method(method).unwrap();
        let valid = Everything.request_from_json(method, body.as_bytes(), &[]).unwrap();
        let json = Everything.request_from_json(method, &changed(body.as_bytes(), &changes), &[]);
        let binary = Everything.request_from_binary(method, &changed(&valid, &changes));
        for request in [Ok(valid), json, binary].into_iter().flatten() {
            assert_eq!(Everything.request_from_binary(method, &request).unwrap(), request);
        }
    });
}

#[test]
fn an_accepted_variable_is_canonical() {
    let find = SCHEMA.method("Find").unwrap();
    check(2_048, (select(&VARIABLES[..]), changes()), |((name, value), changes)| {
        let request = |value: &str| Everything.request_from_json(find, b"", &[(name, value)]);
        assert!(request(value).is_ok(), "{name}");
        if let Ok(request) = request(&changed_text(value, &changes)) {
            assert_eq!(Everything.request_from_binary(find, &request).unwrap(), request);
        }
    });
}
