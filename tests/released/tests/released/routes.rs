//! Repeats the requests of `frozen/lists/http.jsonl`, which use each route and each header of the
//! release. A response must keep its status, its headers, and the names and types of its fields.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::http::{Client, Response};
use crate::machine::{Machine, eventually};
use crate::release::{Release, tests_since};

tests_since! { f01e182c:
    each_route_and_header_works,
}

fn each_route_and_header_works(release: Release) {
    let mut machine = Machine::without_keyring(release);
    machine.set("ONEBOX_PARTITIONS", "2");
    let node = machine.serve("serve --specs");
    check_exchanges(release, "http.jsonl", &node.client());
}

pub(crate) fn check_exchanges(release: Release, list: &str, client: &Client) {
    let mut kept = BTreeMap::new();
    for line in release.list(list) {
        let exchange: Value = serde_json::from_str(&line).expect("each line is JSON");
        // Background work of earlier requests may still be missing in a successful read.
        let checked = eventually(|| {
            let response = send(client, &exchange, &kept)?;
            match check(&exchange["response"], &response) {
                Err(problem) if response.status == 503 => Err(problem),
                Err(problem) if exchange["method"] == "GET" && response.status == 200 => {
                    Err(format!("GET {}: {problem}", exchange["path"]))
                }
                checked => Ok(checked.map(|()| response)),
            }
        });
        let response = checked.unwrap_or_else(|problem| {
            let [method, path, headers] = ["method", "path", "headers"].map(|it| &exchange[it]);
            panic!("this build breaks programs of {release}: {method} {path} {headers}: {problem}")
        });
        for (name, place) in entries(&exchange["keep"]) {
            let in_body = response.json().pointer(text(place)).map(|value| text(value).to_owned());
            let value = in_body.or_else(|| response.header(text(place)).map(str::to_owned));
            kept.insert(format!("{{{name}}}"), value.expect("the response has the kept value"));
        }
    }
}

fn entries(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().expect("the value is an object").iter()
}

fn text(value: &Value) -> &str {
    value.as_str().expect("the value is text")
}

fn send(
    client: &Client,
    exchange: &Value,
    kept: &BTreeMap<String, String>,
) -> Result<Response, String> {
    let fill = |template: &Value| {
        kept.iter().fold(text(template).to_owned(), |text, (name, value)| text.replace(name, value))
    };
    let add = |client: Client, (name, value): (&String, &Value)| client.with(name, &fill(value));
    let client = entries(&exchange["headers"]).fold(client.clone(), add);
    let line = format!("{} {}", text(&exchange["method"]), fill(&exchange["path"]));
    client.send(&line, &fill(&exchange["body"]))
}

fn check(recorded: &Value, response: &Response) -> Result<(), String> {
    let (status, found) = (&recorded["status"], response.status);
    if *status != found {
        return Err(format!("the status was {status}, and is {found}: {}", response.body));
    }
    for (name, value) in entries(&recorded["headers"]) {
        match response.header(name) {
            None => return Err(format!("the header {name} is missing")),
            Some(found) if value.is_null() || value == found => {}
            Some(found) => return Err(format!("the header {name} was {value}, and is {found}")),
        }
    }
    if let (None, Some(code)) =
        (recorded["headers"].get("grpc-status"), response.header("grpc-status"))
    {
        return Err(format!("the call fails with the gRPC status {code}"));
    }
    if let Some(reason) = recorded.get("reason").filter(|it| **it != response.json()["reason"]) {
        return Err(format!("the reason {reason} is missing in {}", response.body));
    }
    let mut found = Vec::new();
    list_fields(&response.json(), "", &mut found);
    let mut fields = recorded["fields"].as_array().into_iter().flatten();
    match fields.find(|field| !found.iter().any(|found| field == &found)) {
        Some(field) => Err(format!("the field {field} is missing in {}", response.body)),
        None => Ok(()),
    }
}

/// Lists the path and the type of each value. `*` stands for any element of a list.
fn list_fields(value: &Value, path: &str, fields: &mut Vec<String>) {
    match value {
        Value::Object(object) => {
            for (name, value) in object {
                list_fields(value, &format!("{path}/{name}"), fields);
            }
        }
        Value::Array(values) => {
            fields.push(format!("{path} list"));
            values.iter().for_each(|value| list_fields(value, &format!("{path}/*"), fields));
        }
        Value::String(_) => fields.push(format!("{path} string")),
        Value::Number(_) => fields.push(format!("{path} number")),
        Value::Bool(_) => fields.push(format!("{path} bool")),
        Value::Null => {}
    }
}
