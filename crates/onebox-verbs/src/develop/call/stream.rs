//! `call --stream`: sends the requests on standard input in batches, and prints each response.
//!
//! Invariant: the idempotency key of a call consists of the key of the stream and the number of its
//! line. After any interruption, the same input with the same key therefore continues exactly.
//! With `--name`, the content of a line and its occurrence take the place of the key.

use std::io::{BufRead, BufReader};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::SystemTime;

use onebox_api::http_client::{HttpRequest, STREAM_PATH};
use onebox_input::text::TextReader;
use onebox_node::erased;
use onebox_service::Service;
use onebox_spreadsheets::Identities;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tokio::sync::oneshot;

use super::{
    INTERRUPTED, PERSONAL_WARNING, SECRETS_WARNING, find_method, has_personal_fields, split_line,
};
use crate::develop::row_calls::ImportName;
use crate::process::logging::print_error;
use crate::process::{runtime, signals};
use crate::terminal::print;

/// The maximum number of calls in one HTTP request.
const BATCH_CALLS_MAX: usize = 4_096;
/// The size at which an HTTP request takes no further call.
const BATCH_BYTES: usize = 512 * 1024;

/// Turns lines into rows of an import.
pub(super) struct Import {
    name: ImportName,
    service: Arc<dyn Service>,
    identities: Identities,
    has_warned: bool,
    has_personal_rows: bool,
}

impl Import {
    pub(super) fn new(name: ImportName, service: Arc<dyn Service>) -> Import {
        Import {
            name,
            service,
            identities: Identities::default(),
            has_warned: false,
            has_personal_rows: false,
        }
    }

    fn call(&mut self, method: &str, json: &str) -> Result<String, String> {
        let id = find_method(self.service.schema(), method)?;
        let request = self.service.request_from_json(id, json.as_bytes(), &[]);
        let request = request.map_err(|bad| bad.to_string().replace("line 1, column", "column"))?;
        let content = self.service.redact_request(id, &request);
        if *content != *request && !std::mem::replace(&mut self.has_warned, true) {
            print_error(&format!("note: lines marked as repeated are skipped; {SECRETS_WARNING}"));
        }
        if !self.has_personal_rows && has_personal_fields(&*self.service, id) {
            self.has_personal_rows = true;
            print_error(PERSONAL_WARNING);
        }
        let row = self.identities.of_content(method, &content)?;
        Ok(self.name.call((method, json), &row, ""))
    }
}

/// The state that the sender shares with the thread that waits for Ctrl-C.
struct Progress {
    /// Locked while a batch is in flight: the last line whose response is printed, or the failure
    /// of a batch.
    last_line: Mutex<Result<u64, String>>,
    /// No further batch may begin.
    is_interrupted: AtomicBool,
}

/// Runs the command. `send` returns the body of the response, and may repeat the request, because
/// each call has an idempotency key.
pub(super) fn run(
    key: Option<&str>,
    import: Option<Import>,
    send: impl FnMut(HttpRequest) -> Result<bytes::Bytes, String> + Send + 'static,
) -> Result<ExitCode, String> {
    let started = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos();
    let option = import.as_ref().map(|_| "--name").or(key.map(|_| "--key"));
    let key = key.map_or_else(|| format!("{started:x}-{:x}", std::process::id()), str::to_owned);
    let progress =
        Arc::new(Progress { last_line: Mutex::new(Ok(0)), is_interrupted: false.into() });
    let (sender, ended) = oneshot::channel();
    let sending = async {
        // Nothing can interrupt a thread that waits for standard input.
        let progress = Arc::clone(&progress);
        std::thread::spawn(move || drop(sender.send(send_lines(&key, import, &progress, send))));
        ended.await.unwrap_or_else(|_| Err("the sending thread has failed".to_owned()))
    };
    let ended = erased::block_on(&runtime()?, async {
        tokio::select! {
            biased;
            () = signals::stop_signal() => None,
            ended = sending => Some(ended),
        }
    });
    ended.unwrap_or_else(|| {
        progress.is_interrupted.store(true, Ordering::SeqCst);
        let last = progress.last_line.lock().unwrap_or_else(PoisonError::into_inner).clone()?;
        // With the same key, the rest of the input would have the keys of its first lines.
        let advice = match option {
            Some(option) => format!("send the whole input again with the same {option}"),
            None => format!("send the rest: `tail -n +{}`", last + 1),
        };
        print_error(&format!("interrupted after line {last}; no later line was sent; {advice}"));
        Ok(ExitCode::from(INTERRUPTED))
    })
}

fn send_lines(
    key: &str,
    mut import: Option<Import>,
    progress: &Progress,
    mut send: impl FnMut(HttpRequest) -> Result<bytes::Bytes, String>,
) -> Result<ExitCode, String> {
    let mut input = TextReader::new(BufReader::with_capacity(BATCH_BYTES, std::io::stdin()));
    let (mut body, mut calls, mut exit) = (String::new(), 0, ExitCode::SUCCESS);
    let option = if import.is_some() { "the same --name".into() } else { format!("--key {key}") };
    for number in 1_u64.. {
        let mut line = String::new();
        let read = input.read_line(&mut line).map_err(|error| error.to_string());
        let call = read.and_then(|_| call_of(&line, &format!("{key}-{number}"), import.as_mut()));
        if let Ok(Some(call)) = &call {
            body.push_str(call);
            calls += 1;
        }
        let is_full = calls == BATCH_CALLS_MAX || body.len() >= BATCH_BYTES;
        if calls > 0 && (is_full || call.is_err() || !input.buffer().contains(&b'\n')) {
            let mut last_line = progress.last_line.lock().unwrap_or_else(PoisonError::into_inner);
            if progress.is_interrupted.load(Ordering::SeqCst) {
                break;
            }
            let (method, body) = (http::Method::POST, std::mem::take(&mut body).into());
            let request = HttpRequest { method, body, ..HttpRequest::get(STREAM_PATH.into()) };
            let printed =
                send(request).and_then(|it| print_responses(&String::from_utf8_lossy(&it)));
            let advice = |error| format!("{error}; to continue, send the same input with {option}");
            let printed = printed.map_err(advice);
            *last_line = printed.clone().map(|_| number - u64::from(call.is_err()));
            if !printed? {
                exit = ExitCode::FAILURE;
            }
            calls = 0;
        }
        call.map_err(|error| {
            format!(
                "cannot read line {number} of standard input: {error}; all earlier lines are sent"
            )
        })?;
        if line.is_empty() {
            break;
        }
    }
    Ok(exit)
}

/// Converts `METHOD JSON` to a line of the stream. Returns `None` for empty lines and comments.
fn call_of(text: &str, key: &str, import: Option<&mut Import>) -> Result<Option<String>, String> {
    if !text.ends_with('\n') && text.trim().contains('\r') {
        return Err("its lines end with CR; convert the input, or use --file".to_owned());
    }
    let Some((method, json)) = split_line(text) else {
        return Ok(None);
    };
    let request: &RawValue = serde_json::from_str(json)
        .map_err(|error| error.to_string().replace("line 1 column", "column"))?;
    if let Some(import) = import {
        return import.call(method, request.get()).map(Some);
    }
    let (method, key) = (Value::from(method), json!(key));
    Ok(Some(format!("{{\"method\":{method},\"request\":{request},\"idempotencyKey\":{key}}}\n")))
}

/// Returns true if all calls succeeded.
fn print_responses(text: &str) -> Result<bool, String> {
    print(text)?;
    if text.lines().next_back().is_some_and(|line| line.starts_with("{\"end\"")) {
        return Err("the node ended the stream; the last line of the output has the reason".into());
    }
    Ok(text.lines().all(|line| line.starts_with("{\"response\"")))
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_mark_of_a_joined_file_is_no_part_of_a_call() {
        let [plain, marked] =
            ["Add {}\n", "\u{feff}Add {}\n"].map(|it| super::call_of(it, "k", None));
        assert_eq!(marked, plain);
    }

    #[test]
    fn a_comment_hides_no_lines_that_end_with_cr() {
        assert!(
            super::call_of("# import\rAdd {}\r", "k", None).unwrap_err().contains("end with CR")
        );
    }
}
