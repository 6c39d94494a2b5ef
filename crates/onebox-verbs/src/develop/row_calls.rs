//! Sends rows of an import on a stream, until each has a final outcome.
//!
//! Invariant: each call that writes has a row of an import or an idempotency key, so it can be sent
//! any number of times.

use std::path::Path;
use std::time::{Duration, Instant};

use bytes::Bytes;
use onebox_api::http_client::{HttpRequest, OVERLOAD_BACKOFF, STREAM_PATH, with_jitter};
use onebox_service::Reason;
use onebox_service::attempt::ImportRow;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use crate::admin_api::AdminApi;

/// The time for which calls are repeated while none of them ends.
const STALL_TIME_MAX: Duration = Duration::from_secs(30);
/// The pause before calls are repeated.
const BACKOFF: Duration = Duration::from_millis(100);

/// The name of an import, as a string of JSON, and the member `epoch` if there is one.
#[derive(Clone)]
pub(super) struct ImportName(String);

/// The line of a successful call, or its failure.
pub(super) type Outcome = Result<Success, Box<Failure>>;

pub(super) struct Success(pub(super) Bytes);

#[derive(Deserialize)]
pub(super) struct Failure {
    #[serde(alias = "end")]
    error: Problem,
    /// This is the stored refusal of the call's idempotency key.
    #[serde(default)]
    pub(super) repeated: bool,
    /// Absent if the gateway has rejected the call.
    position: Option<IgnoredAny>,
}

#[derive(Deserialize)]
struct Problem {
    code: String,
    reason: Option<String>,
    detail: String,
    /// Present if the schema declares the refusal. A service can also refuse with a plain code.
    refusal: Option<IgnoredAny>,
}

/// Returns the name of a file without its folder. All pipes have the same few names, which must not
/// name an import.
pub(super) fn name_of_file(path: &Path) -> Option<String> {
    let is_pipe = ["-", "/dev/stdin", "/dev/fd", "/proc"].iter().any(|it| path.starts_with(it));
    let name = path.file_name().filter(|_| !is_pipe && path.is_file())?;
    Some(name.to_string_lossy().into_owned())
}

impl ImportName {
    pub(super) fn new(name: &str) -> Result<ImportName, String> {
        ImportRow::check_part("the name of an import (--name)", name)?;
        Ok(ImportName(Value::from(name).to_string()))
    }

    /// Lets the cluster refuse the rows as soon as the import has another epoch.
    pub(super) fn in_epoch(self, epoch: Option<u32>) -> ImportName {
        match epoch {
            Some(epoch) => ImportName(format!("{},\"epoch\":{epoch}", self.0)),
            None => self,
        }
    }

    /// Returns a line of a stream. The request and the key have their escapes already.
    pub(super) fn call(&self, (method, request): (&str, &str), row: &str, key: &str) -> String {
        let before_key = if key.is_empty() { "" } else { "\",\"idempotencyKey\":\"" };
        let call =
            ["{\"method\":\"", method, "\",\"request\":", request, ",\"importName\":", &self.0];
        let identity = [",\"row\":\"", row, before_key, key, "\"}", "\n"];
        [call, identity].as_flattened().concat()
    }
}

impl Success {
    pub(super) fn is_repeated(&self) -> bool {
        self.0.ends_with(b",\"repeated\":true}\n")
    }
}

impl Problem {
    fn reason(&self) -> Option<Reason> {
        self.reason.as_deref().and_then(Reason::from_name)
    }
}

impl Failure {
    pub(super) fn reason(&self) -> &str {
        &self.error.detail
    }

    /// Returns true if all further rows would fail in the same way.
    pub(super) fn ends_import(&self) -> bool {
        let codes = [
            "FAILED_PRECONDITION",
            "NOT_FOUND",
            "PERMISSION_DENIED",
            "UNAUTHENTICATED",
            "UNIMPLEMENTED",
        ];
        let reasons = [
            Reason::FormatInactive,
            Reason::ImportStopped,
            Reason::TenantErased,
            Reason::TenantMissing,
        ];
        self.error.reason().is_some_and(|reason| reasons.contains(&reason))
            || (self.position.is_none() && codes.iter().any(|code| self.is(code)))
    }

    /// Returns false if the failure is certainly that of the platform.
    pub(super) fn may_be_of_service(&self) -> bool {
        self.position.is_some() && self.error.reason().is_none()
    }

    pub(super) fn describe_stall(&self) -> String {
        format!("no row has ended for {} s: {}", STALL_TIME_MAX.as_secs(), self.reason())
    }

    pub(super) fn is_temporary(&self) -> bool {
        ["UNAVAILABLE", "UNKNOWN", "DEADLINE_EXCEEDED"].iter().any(|code| self.is(code))
            || self.error.reason().is_some_and(Reason::is_load)
    }

    fn is(&self, code: &str) -> bool {
        self.error.refusal.is_none() && self.error.code == code
    }
}

/// Returns the outcome of each call. A failure is temporary only if no call has ended for
/// [`STALL_TIME_MAX`].
pub(super) fn send(api: &AdminApi, calls: &[&str]) -> Result<Vec<Outcome>, String> {
    let mut outcomes = Vec::from_iter(calls.iter().map(|_| None));
    let (mut open, mut progressed_at) = (Vec::from_iter(0..calls.len()), Instant::now());
    while !open.is_empty() {
        let body = Vec::from_iter(open.iter().map(|call| calls[*call])).concat().into();
        let method = http::Method::POST;
        let request = HttpRequest { method, body, ..HttpRequest::get(STREAM_PATH.into()) };
        let mut obstacles = Vec::new();
        for (call, outcome) in open.iter().zip(parse(&api.exchange(request, None)?)?) {
            match outcome {
                // A later row may have failed only because it needs the one that is repeated.
                Err(failure) if !obstacles.is_empty() || failure.is_temporary() => {
                    obstacles.push(failure);
                }
                outcome => outcomes[*call] = Some(outcome),
            }
        }
        let sent = open.len();
        open.retain(|call| outcomes[*call].is_none());
        if open.len() < sent {
            progressed_at = Instant::now();
        } else if progressed_at.elapsed() > STALL_TIME_MAX {
            if obstacles.len() < sent {
                let stall = obstacles.first().map(|failure| failure.describe_stall());
                return Err(stall.unwrap_or_else(|| "the responses are empty".to_owned()));
            }
            open.iter().zip(obstacles).for_each(|(call, it)| outcomes[*call] = Some(Err(it)));
            break;
        }
        if !obstacles.is_empty() || open.len() == sent {
            // While rows still end, a long pause would leave a part of a rate quota unused.
            let is_shed = open.len() == sent
                && obstacles.first().is_some_and(|failure| failure.is("RESOURCE_EXHAUSTED"));
            std::thread::sleep(with_jitter(if is_shed { OVERLOAD_BACKOFF } else { BACKOFF }));
        }
    }
    Ok(outcomes.into_iter().flatten().collect())
}

/// The line `end` counts as the failure of the first call without a response.
fn parse(body: &Bytes) -> Result<Vec<Outcome>, String> {
    let invalid = || "the response is not that of a stream of calls; check --at".to_owned();
    let outcome = |line: &str| match line.starts_with("{\"response\"") {
        true => Ok(Ok(Success(body.slice_ref(line.as_bytes())))),
        false => serde_json::from_str(line).map(Err).map_err(|_| invalid()),
    };
    str::from_utf8(body).map_err(|_| invalid())?.split_inclusive('\n').map(outcome).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_platform_ends_an_import() {
        let ends = |line: Value| serde_json::from_value::<Failure>(line).unwrap().ends_import();
        for code in onebox_service::Code::ALL {
            let error = json!({"code": code.name(), "detail": "no such customer"});
            assert!(!ends(json!({"error": error, "position": "1"})), "{error}");
        }
        assert!(ends(json!({"error": {"code": "PERMISSION_DENIED", "detail": ""}})));
        let reason = Reason::ImportStopped;
        let error = json!({"code": reason.code().name(), "detail": "", "reason": reason.name()});
        assert!(ends(json!({"error": error, "position": "1"})));
    }
}
