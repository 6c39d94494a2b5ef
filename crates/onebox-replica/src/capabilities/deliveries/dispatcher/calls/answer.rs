//! Decides what the answer to one attempt proves about its whole call.
//!
//! Invariant: each attempt counts as a repetition. A former leader, or the cluster before a restore,
//! may have sent the call without a trace in the log:
//!
//! ```text
//! leader 1: POST ──► the provider charges the card; leader 1 is killed
//! leader 2: POST ──► 401 from an expired token, or 404 from a proxy
//! ```
//!
//! An error is therefore a refusal only if the schema lists its status. After a restore, a call that
//! gets no clear result is parked, because the lost cluster may have completed it.

use onebox_service::message::{MESSAGE_BYTES_MAX, Receipt};
use onebox_service::mutant::mutant;
use onebox_service::outside_call::{CallResult, DueCall, EndpointCalled, refusal_of_status};
use onebox_service::personal::{CallErased, CallValues};
use onebox_service::{Code, Sealed};

use crate::capabilities::deliveries::dispatcher::{Completion, FailureKind, retry};
use crate::capabilities::deliveries::repetition::Terms;
use crate::capabilities::deliveries::shortened;

/// Bytes of an endpoint's error that the `reason` of a reply keeps.
pub const CALL_REASON_BYTES_MAX: usize = 4 * 1024;

/// The statuses with which providers reject another body under a known key.
const KEY_CONFLICTS: [u16; 3] = [400, 409, 422];

/// The HTTP response to an attempt.
#[derive(Debug, Clone)]
pub struct Answer {
    /// The status.
    pub status: u16,
    /// The encoded response. Otherwise the text of an error, or the reason why a success is
    /// unreadable.
    pub body: Result<Vec<u8>, String>,
    /// The microseconds of `Retry-After`, or 0.
    pub retry_after: u64,
    /// The provider's own statement about another attempt.
    pub advice: Option<Advice>,
}

/// A statement in a response that overrides the usual meaning of its status.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Advice {
    /// Another attempt with the same key can succeed. This one may still take effect.
    Retry,
    /// Another attempt would get the same error.
    Stop,
    /// This attempt was not executed.
    NotExecuted,
}

/// An attempt in progress.
pub(super) struct Attempt {
    /// The result after a failure, without the error.
    result: CallResult,
    refusals: Vec<u32>,
    only_reads: bool,
    at_most_once: bool,
    may_be_lost: bool,
    /// The provider may quote them.
    pub(super) values: CallValues,
}

impl Attempt {
    pub(super) fn new(
        row: &DueCall,
        call: &EndpointCalled<Sealed>,
        terms: Terms,
        delay_max: u64,
    ) -> Attempt {
        let DueCall { number, due, failures, .. } = *row;
        let longest = retry::delay(failures, delay_max);
        // Calls that have failed together do not return together.
        let jitter = xxhash_rust::xxh3::xxh3_64_with_seed(call.key.as_bytes(), due);
        let (key, delay) = (call.key.clone(), longest - jitter % (longest / 4 + 1));
        Attempt {
            result: CallResult {
                number,
                due,
                key,
                delay,
                deadline: terms.deadline,
                ..CallResult::default()
            },
            may_be_lost: terms.may_be_lost,
            refusals: call.http.refusals.clone(),
            only_reads: call.http.verb == "GET",
            at_most_once: call.http.at_most_once,
            values: CallValues::default(),
        }
    }

    pub(super) fn complete(self, completion: Completion) -> CallResult {
        let Answer { status, body, retry_after, advice } = match completion {
            Completion::Answered(answer) => answer,
            Completion::Failed(failure) => {
                let error = self.values.scrub(&failure.error);
                return match failure.kind == FailureKind::Unsent {
                    true => self.retry(&error, failure.retry_after),
                    false => self.repeat(&error, failure.retry_after),
                };
            }
            other => unreachable!("a call has completed with {other:?}"),
        };
        let text = match body {
            Ok(response) if response.len() > MESSAGE_BYTES_MAX => {
                format!("the declared fields of the response exceed {MESSAGE_BYTES_MAX} bytes")
            }
            Ok(response) if (200..300).contains(&status) => {
                return self.end(Receipt { response, ..Receipt::default() });
            }
            body => self.values.scrub(&body.err().unwrap_or_default()),
        };
        let is_client_error = (400..500).contains(&status);
        let is_final = is_client_error && !matches!(status, 401 | 403 | 407..=409 | 425 | 429);
        let mut is_refusal =
            self.refusals.contains(&status.into()) || (is_final && self.only_reads);
        if mutant("any client error is a refusal") {
            is_refusal |= is_client_error;
        }
        let error = format!("status {status} {text}");
        let error = error.trim_end();
        match status {
            _ if advice == Some(Advice::NotExecuted) => self.retry(error, retry_after),
            // An operator can correct the credentials, whatever the provider advises.
            401 | 403 | 407 if !is_refusal => self.retry(error, retry_after),
            429 if !is_refusal && advice != Some(Advice::Stop) => self.retry(error, retry_after),
            _ if advice == Some(Advice::Retry) => self.repeat(error, retry_after),
            _ if self.may_be_lost
                && (is_refusal || is_final)
                && KEY_CONFLICTS.contains(&status) =>
            {
                self.park(&format!(
                    "the provider may have executed another body under its key, before a restore: \
                     {error}"
                ))
            }
            _ if is_refusal => self.refuse(&refusal_of_status(status), &text),
            200..300 => self.give_up(Code::Unknown, &format!("status {status}, but {text}")),
            _ if is_final => {
                let reason = format!("status {status} is not in the option `refusals`: {text}");
                self.give_up(Code::Unknown, &reason)
            }
            _ if advice == Some(Advice::Stop) => {
                self.give_up(Code::Unknown, &format!("the provider rules out a retry: {error}"))
            }
            _ => self.repeat(error, retry_after),
        }
    }

    pub(super) fn expire(self, last_error: &str) -> CallResult {
        let reason = format!("no result before its deadline; last error: {last_error}");
        self.give_up(Code::DeadlineExceeded, &reason)
    }

    /// Ends a call of an erased person. Another body must not be sent under the same key.
    pub(super) fn withdraw(self, erased: CallErased) -> CallResult {
        let reason = "a person of the request is erased";
        match erased {
            CallErased::BeforeCall => self.refuse(Code::FailedPrecondition.name(), reason),
            // No operator could learn more, because the request is gone.
            CallErased::WhileWaiting => {
                Attempt { may_be_lost: false, ..self }.give_up(Code::Unknown, reason)
            }
        }
    }

    /// Continues after an attempt that may have taken effect.
    fn repeat(self, error: &str, retry_after: u64) -> CallResult {
        if self.at_most_once {
            return self.give_up(Code::Unknown, &format!("it is sent at most once: {error}"));
        }
        self.retry(error, retry_after)
    }

    fn retry(self, error: &str, retry_after: u64) -> CallResult {
        let delay = retry::with_pause(self.result.delay, retry_after);
        CallResult { error: shortened(error), delay, ..self.result }
    }

    pub(super) fn park(self, reason: &str) -> CallResult {
        CallResult { error: shortened(reason), parks: true, ..self.result }
    }

    fn give_up(self, code: Code, reason: &str) -> CallResult {
        if self.may_be_lost {
            return self
                .park(&format!("the cluster before a restore may have completed it: {reason}"));
        }
        let reason = format!("the call {} may have taken effect: {reason}", self.result.key);
        self.refuse(code.name(), &reason)
    }

    fn refuse(self, refusal: &str, reason: &str) -> CallResult {
        let reason = reason[..reason.floor_char_boundary(CALL_REASON_BYTES_MAX)].to_owned();
        self.end(Receipt { refusal: refusal.to_owned(), reason, ..Receipt::default() })
    }

    fn end(self, receipt: Receipt) -> CallResult {
        CallResult { receipt: Some(receipt), ..self.result }
    }
}
