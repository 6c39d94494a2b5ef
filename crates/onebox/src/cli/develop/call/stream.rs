//! `call --stream`: sends the requests on standard input in batches, and prints each response.

use std::io::{BufRead, BufReader};
use std::process::ExitCode;
use std::time::SystemTime;

use serde_json::value::RawValue;

use crate::api::http_client::{HttpRequest, STREAM_PATH};
use crate::cli::terminal::print;

/// The maximum number of calls in one HTTP request.
const BATCH_CALLS_MAX: usize = 4_096;
/// The size at which an HTTP request takes no further call.
const BATCH_BYTES: usize = 512 * 1024;

/// Runs the command. `send` returns the body of the response, and may repeat the request, because
/// each call has an idempotency key.
pub(crate) fn run(
    mut send: impl FnMut(HttpRequest) -> Result<bytes::Bytes, String>,
) -> Result<ExitCode, String> {
    let mut input = BufReader::with_capacity(BATCH_BYTES, std::io::stdin());
    let started = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos();
    let key_prefix = format!("{started:x}-{:x}", std::process::id());
    let (mut body, mut calls, mut exit) = (String::new(), 0, ExitCode::SUCCESS);
    for number in 1_u64.. {
        let mut line = String::new();
        let read = input.read_line(&mut line).map_err(|error| error.to_string());
        let call = read.and_then(|_| call_of(line.trim(), &format!("{key_prefix}-{number}")));
        if let Ok(Some(call)) = &call {
            body.push_str(call);
            calls += 1;
        }
        let is_full = calls == BATCH_CALLS_MAX || body.len() >= BATCH_BYTES;
        if calls > 0 && (is_full || call.is_err() || !input.buffer().contains(&b'\n')) {
            let (method, body) = (http::Method::POST, std::mem::take(&mut body).into());
            let responses =
                send(HttpRequest { method, body, ..HttpRequest::get(STREAM_PATH.into()) })?;
            if !print_responses(&String::from_utf8_lossy(&responses))? {
                exit = ExitCode::FAILURE;
            }
            calls = 0;
        }
        call.map_err(|error| format!("cannot read line {number} of standard input: {error}"))?;
        if line.is_empty() {
            break;
        }
    }
    Ok(exit)
}

/// Converts `METHOD JSON` to a line of the stream. Returns `None` for empty lines and comments.
fn call_of(line: &str, key: &str) -> Result<Option<String>, String> {
    if line.is_empty() || line.starts_with('#') {
        return Ok(None);
    }
    let (method, json) = line.split_once(char::is_whitespace).unwrap_or((line, "{}"));
    let request: &RawValue = serde_json::from_str(json).map_err(|error| error.to_string())?;
    let method = serde_json::Value::from(method);
    Ok(Some(format!(
        "{{\"method\":{method},\"request\":{request},\"idempotencyKey\":\"{key}\"}}\n"
    )))
}

/// Returns true if all calls succeeded.
fn print_responses(text: &str) -> Result<bool, String> {
    print(text)?;
    if text.lines().next_back().is_some_and(|line| line.starts_with("{\"end\"")) {
        return Err("the node ended the stream; the last line of the output has the reason".into());
    }
    Ok(text.lines().all(|line| line.starts_with("{\"response\"")))
}
