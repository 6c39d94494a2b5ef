//! Compares the responses of this build with those that the release gave for the same fixture.
//!
//! A response may have further fields. A list must have the same elements.

use serde_json::Value;

use crate::http::Client;
use crate::machine::{Machine, eventually};

/// The fields that change without a request. Each start extends the log, which moves `next` and the
/// positions in `sources`. A delivery has an `error` while the other service is starting.
const CHANGING: [&str; 3] = ["next", "sources", "error"];
/// The only method in SQL that has pages. Its tokens of the release stay valid.
const SQL_LIST: &str = "/v1/tags/";
/// The base64 of one padded block and its tag.
const ENCRYPTED_TOKEN_CHARS_MIN: usize = 64;

/// The relation between the node that responds now and the one that wrote the fixture.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    /// The node has the same data directory.
    Same,
    /// The node has a new timeline, and a new key for signatures.
    Restored,
    /// The node has no leader, so it serves only stale reads of its rows.
    Alone,
}

/// Repeats the requests in `answers.jsonl`. The log time of a single node must not have advanced.
pub(crate) fn compare_answers(machine: &Machine, client: &Client, origin: Origin) {
    compare_answers_below("/", machine, client, origin);
}

/// Like [`compare_answers`], for the paths with a prefix.
pub(crate) fn compare_answers_below(
    prefix: &str,
    machine: &Machine,
    client: &Client,
    origin: Origin,
) {
    // The log time of a cluster leaps to the present, where the idempotency keys have expired.
    let has_leapt = machine.path("node-0").exists() && origin != Origin::Alone;
    for line in machine.read("answers.jsonl").lines() {
        let recorded: Value = serde_json::from_str(line).expect("each line is JSON");
        let [host, tenant, method, path, body, key] =
            ["host", "tenant", "method", "path", "body", "key"]
                .map(|name| recorded[name].as_str().expect("the field is text"));
        let mut client = client.of(tenant).with("Host", host);
        // A node compiles no module before it has found a leader.
        let is_query = method == "GET" && path.starts_with("/v1/") && !path.ends_with("/fee");
        let counts_keys = !recorded["response"]["tenants"][0]["keys"].is_null();
        match origin {
            _ if has_leapt && (counts_keys || !key.is_empty()) => continue,
            _ if !path.starts_with(prefix) => continue,
            Origin::Restored if path == "/v1/members" => continue,
            Origin::Alone if is_query => client = client.with("Onebox-Read", "stale"),
            Origin::Alone => continue,
            Origin::Same | Origin::Restored => {}
        }
        if !key.is_empty() {
            client = client.with("Idempotency-Key", key);
        }
        let request = format!("{method} {}", with_current_token(&client, path));
        let response = eventually(|| match client.send(&request, body)? {
            response if response.status == 503 => Err(format!("{request}: {}", response.body)),
            response => Ok(response),
        });
        let context = format!("{request} of the tenant {tenant} differs from the release");
        assert_eq!(recorded["status"], response.status, "{context}: {}", response.body);
        if let Err(difference) = compare(&recorded["response"], &response.json(), origin) {
            panic!("{context} at {difference}");
        }
        let is_repeated = response.header("onebox-repeated").is_some();
        assert!(key.is_empty() || response.status != 200 || is_repeated, "{context}: it ran again");
    }
}

/// Returns the path of a read. With format 7, a query refuses the clear page token of a release, and
/// the token of the same first page replaces it. The fixtures of payments have pages of two rows.
fn with_current_token(client: &Client, path: &str) -> String {
    let parts = path.split_once("pageToken=").filter(|_| !path.starts_with(SQL_LIST));
    let Some((list, recorded)) = parts else { return path.to_owned() };
    let size = if list.contains("pageSize=") { "" } else { "pageSize=2" };
    let first = eventually(|| client.try_get(&format!("{list}{size}")));
    let token = first["nextPageToken"].as_str().expect("the list has a second page");
    if token != recorded {
        assert!(token.len() >= ENCRYPTED_TOKEN_CHARS_MIN, "{path}: the clear token is now {token}");
        assert_eq!(eventually(|| client.send(&format!("GET {path}"), "")).status, 400, "{path}");
    }
    format!("{list}pageToken={token}")
}

/// Repeats the commands in `outputs.jsonl`, which print JSON.
pub(crate) fn compare_outputs(machine: &Machine, client: &Client) {
    for line in machine.read("outputs.jsonl").lines() {
        let recorded: Value = serde_json::from_str(line).expect("each line is JSON");
        let line = recorded["line"].as_str().expect("the command is text");
        // The plan of a cluster is incomplete until each node has responded to the leader.
        eventually(|| {
            let output = machine.try_run(&format!("{line} --at http://{}", client.address))?;
            let values = serde_json::Deserializer::from_str(&output).into_iter::<Value>();
            let found = values.map(|value| value.expect("the output is JSON")).collect();
            compare(&recorded["output"], &found, Origin::Same)
                .map_err(|at| format!("`{line}` differs from the release at {at}"))
        });
    }
}

/// Compares the output of `log --json` with the files `log-PARTITION.jsonl`, which it may continue.
pub(crate) fn compare_logs(machine: &Machine, at: &str) {
    let name = |partition| format!("log-{partition}.jsonl");
    for partition in (0..).take_while(|partition| machine.path(&name(*partition)).exists()) {
        let parse = |text: String| -> Vec<Value> {
            text.lines().map(|line| serde_json::from_str(line).expect("a line is JSON")).collect()
        };
        let recorded = parse(machine.read(&name(partition)));
        let mut found =
            parse(machine.run(&format!("log --json --partition {partition} --at {at}")));
        found.truncate(recorded.len());
        if let Err(difference) = compare(&recorded.into(), &found.into(), Origin::Same) {
            panic!("the log of partition {partition} differs from the release at {difference}");
        }
    }
}

/// Checks that a text has the same digests, in the same order, as a file of the fixture.
#[track_caller]
pub(crate) fn compare_digests(machine: &Machine, file: &str, text: &str) {
    let digests = |text: &str| -> Vec<String> {
        let lines = text.lines().filter(|line| line.contains("digest ") || line.ends_with("all"));
        let last = |line: &str| line.split(' ').rfind(|word| is_digest(word)).map(str::to_owned);
        let mut digests: Vec<String> = lines.filter_map(last).collect();
        // The nodes of a cluster have the same digest.
        digests.dedup();
        digests
    };
    let recorded = digests(&machine.read(file));
    assert!(!recorded.is_empty(), "{file} has no digest");
    assert_eq!(digests(text), recorded, "the digests differ from {file} of the release:\n{text}");
}

fn is_digest(word: &str) -> bool {
    word.len() == 16 && word.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Returns the path and the values of the first difference.
pub(crate) fn compare(recorded: &Value, found: &Value, origin: Origin) -> Result<(), String> {
    let below = |step: &dyn ToString, recorded, found| {
        compare(recorded, found, origin).map_err(|rest| format!("/{}{rest}", step.to_string()))
    };
    match (recorded, found) {
        (Value::Object(fields), Value::Object(_)) => {
            let mut compared = fields.iter().filter(|(name, _)| !CHANGING.contains(&&name[..]));
            let is_encrypted = |name: &str, value: &Value| {
                let length = found[name].as_str().map_or(0, str::len);
                name == "nextPageToken" && value != "" && length >= ENCRYPTED_TOKEN_CHARS_MIN
            };
            compared.try_for_each(|(name, value)| match is_encrypted(name, value) {
                true => Ok(()),
                false => below(name, value, &found[name]),
            })
        }
        (Value::Array(old), Value::Array(new)) if old.len() == new.len() => {
            (0..old.len()).try_for_each(|at| below(&at, &old[at], &new[at]))
        }
        (Value::Number(old), Value::Number(new)) if old.as_f64() == new.as_f64() => Ok(()),
        (Value::String(old), Value::String(new))
            if origin == Origin::Restored && without_timeline(old) == without_timeline(new) =>
        {
            Ok(())
        }
        // The export of a person hides the hash.
        (Value::String(old), _) if old.starts_with("$argon2") && found == "(password hash)" => {
            Ok(())
        }
        _ if recorded == found => Ok(()),
        _ => Err(format!(": it was {recorded}, and is {found}")),
    }
}

/// Removes the timeline from the id of an event, and keeps any other text.
fn without_timeline(text: &str) -> &str {
    match text.split_once('-') {
        Some((timeline, rest)) if timeline.len() == 8 && rest.split('-').count() == 4 => rest,
        Some(_) | None => text,
    }
}
