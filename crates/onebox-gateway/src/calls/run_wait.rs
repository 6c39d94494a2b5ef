//! Delays the response of a workflow until its run has ended (`Prefer: wait`, RFC 7240).
//!
//! A node with a replica notices the end, and the wait then reads the run once. Otherwise the wait
//! reads it repeatedly, like a live query. Both share the limits of live queries.
//!
//! Invariant: a wait never turns a response into an error, because the run has started. Only an
//! ended run replaces the response. That state is final, so a stale read suffices.

use std::time::Duration;

use http::HeaderMap;
use onebox_service::{ANONYMOUS, Caller, MethodId};
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use tokio::time::{Instant, sleep, timeout_at};

use crate::backend::{Answer, Call, Consistency};
use crate::bounds::limiter::Permit;
use crate::request::headers::{RequestHeaders, has_timeout};
use crate::state::gateway::Gateway;
use crate::state::logins::confirm_login;

/// The pause between two reads is a quarter of the wait so far, within these bounds.
const READ_PAUSE: (Duration, Duration) = (Duration::from_millis(2), Duration::from_millis(500));
/// The time limit of a read, and of a wait for an event.
const STEP_TIME_MAX: Duration = Duration::from_secs(1);

/// The wish of a caller to wait for a run.
pub(crate) struct RunWait {
    /// The method with the option `get_run`.
    query: MethodId,
    tenant: String,
    caller: Caller,
    /// The method and the headers of the request, whose token can end during the wait.
    request: (MethodId, HeaderMap),
    until: Instant,
}

/// The fields of a workflow's response that a wait needs.
#[derive(Deserialize)]
struct Progress {
    #[serde(deserialize_with = "digits")]
    run: String,
    done: bool,
}

/// Reads an id, which is a number in a service with the option `json_numbers`.
fn digits<'de, D: Deserializer<'de>>(json: D) -> Result<String, D::Error> {
    Ok(match Value::deserialize(json)? {
        Value::String(digits) => digits,
        number => number.to_string(),
    })
}

impl RunWait {
    /// Returns the wait that a request prefers, if its method supports one.
    pub(crate) fn of(
        gateway: &Gateway,
        method: MethodId,
        (headers, parsed): (&HeaderMap, &RequestHeaders),
        started: Instant,
    ) -> Option<RunWait> {
        let query = gateway.service.query_of_runs(method)?;
        let max = match has_timeout(headers) {
            // The response must arrive before the client gives up.
            true => parsed.timeout * 9 / 10,
            false => gateway.settings.timeout_max(),
        };
        let until = started + preferred_wait(headers)?.min(max);
        Some(RunWait {
            query,
            tenant: parsed.tenant.clone(),
            caller: parsed.caller.clone(),
            request: (method, headers.clone()),
            until,
        })
    }

    /// Replaces the answer if the run ends in time. The request counts as a stream from now on, so
    /// that waiting callers cannot block calls.
    pub(crate) async fn finish(self, gateway: &Gateway, answer: &mut Answer, permit: &mut Permit) {
        let Some(Progress { run, done: false }) = self.progress(gateway, answer) else { return };
        let Some(stream) = gateway.streams.try_acquire(1) else { return };
        *permit = stream;
        if let Ok(Some(ended)) = timeout_at(self.until, self.await_end(gateway, &run)).await
            && gateway.parse_call_headers(&self.request.1, self.request.0).is_ok()
            && confirm_login(gateway, &self.tenant, self.query, &self.caller).await.is_ok()
        {
            (answer.outcome, answer.position) = (ended.outcome, ended.position);
        }
    }

    /// Returns `None` if the node stops.
    async fn await_end(&self, gateway: &Gateway, run: &str) -> Option<Answer> {
        let call = Call {
            method: self.query,
            tenant: self.tenant.clone(),
            key: None,
            // The first response proves that the caller may see this run, even without a name.
            caller: ANONYMOUS.clone(),
            consistency: Consistency::Rerun,
            deadline: STEP_TIME_MAX,
            body: gateway.service.request_from_json(self.query, b"{}", &[("run", run)]).ok()?,
            trace: None,
        };
        gateway.backend.run_end(self.tenant.clone(), run.parse().ok()?).await;
        let began = Instant::now();
        while gateway.backend.accepts_streams() {
            let slots = gateway.live_queries.slots_of(&self.tenant);
            let running = slots.acquire().await;
            let answer = gateway.backend.call(call.clone()).await;
            drop(running);
            if self.progress(gateway, &answer).is_some_and(|progress| progress.done) {
                return Some(answer);
            }
            sleep((began.elapsed() / 4).clamp(READ_PAUSE.0, READ_PAUSE.1)).await;
            gateway.backend.changed(self.tenant.clone(), answer.position, STEP_TIME_MAX).await?;
        }
        None
    }

    fn progress(&self, gateway: &Gateway, answer: &Answer) -> Option<Progress> {
        let json = gateway.service.response_to_json(self.query, answer.outcome.as_ref().ok()?);
        serde_json::from_slice(&json.ok()?).ok()
    }
}

/// Returns the first preference `wait`. RFC 7240 forbids an error for an unusable preference.
fn preferred_wait(headers: &HeaderMap) -> Option<Duration> {
    let lines = headers.get_all("prefer").iter().filter_map(|line| line.to_str().ok());
    let mut preferences = lines.flat_map(|line| line.split(',')).map(|preference| {
        let preference = preference.split(';').next().unwrap_or_default();
        preference.split_once('=').unwrap_or((preference, ""))
    });
    let wait = preferences.find(|(name, _)| name.trim().eq_ignore_ascii_case("wait"));
    let digits = wait?.1.trim().trim_matches('"');
    let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    is_number.then(|| digits.parse().map_or(Duration::MAX, Duration::from_secs))
}

#[cfg(test)]
mod tests {
    use super::Progress;

    #[test]
    fn the_id_of_a_run_is_a_text_or_a_number() {
        for json in [r#"{"run": "7", "done": false}"#, r#"{"run": 7, "done": false}"#] {
            assert_eq!(serde_json::from_str::<Progress>(json).unwrap().run, "7");
        }
    }
}
