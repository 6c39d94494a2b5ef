//! Outside calls: HTTP requests that a feature sends to another company's API.
//!
//! [`Tx::call_endpoint`] records the event [`EndpointCalled`]. Its `apply` adds the call to the
//! queue of its endpoint. The event has the path, the body and the idempotency key, so all attempts
//! are equal, also those of another leader or another build.

use std::panic::resume_unwind;

use prost::Message;

use crate::delivery::delivery_rows::{self, DeliveryRow};
use crate::delivery::message::{MessageSent, Receipt, ReplyTemplate};
use crate::storage::row_numbers;
use crate::timer::AnyRequest;
use crate::values::failure::{Abort, or_abort};
use crate::{
    Apply, Cause, Code, Fault, KeyspaceMut, Outcome, Payload, Read, Refusal, ReplyRequest, Rows,
    Sealed, TenantId, Time, Tx,
};

/// Bytes of an outside call: its request as protobuf and as text, and its reply request.
pub const OUTSIDE_CALL_BYTES_MAX: usize = 256 * 1024;
/// Calls of one tenant that wait for one endpoint.
pub const WAITING_OUTSIDE_CALLS_MAX: u64 = 10_000_000;

/// Seconds for which a provider remembers an idempotency key, unless the schema declares them.
pub const KEY_SECONDS_DEFAULT: u32 = 24 * 3_600;

/// A message with the option `(onebox.call)`. Generated code implements this trait.
pub trait EndpointRequest: Message + Default {
    /// The full name of the request.
    const FULL_NAME: &'static str;
    /// The name of the endpoint in the settings.
    const ENDPOINT: &'static str;
    /// The response.
    type Response: Message + Default + 'static;

    /// Converts the request to HTTP.
    ///
    /// # Errors
    /// A path or a body cannot have the value of a field.
    #[doc(hidden)]
    fn http_call(&self) -> Result<HttpCall, String>;
}

/// An HTTP request without the parts that come from the settings, and the rules for its response.
#[derive(Clone, PartialEq, Message)]
pub struct HttpCall {
    /// For example `POST`.
    #[prost(string, tag = "1")]
    pub verb: String,
    /// The path after the base URL, with the query.
    #[prost(string, tag = "2")]
    pub path: String,
    /// Empty without a body.
    #[prost(string, tag = "3")]
    pub content_type: String,
    /// JSON or a form.
    #[prost(string, tag = "4")]
    pub body: String,
    /// The full name of the response.
    #[prost(string, tag = "5")]
    pub returns: String,
    /// The statuses which prove that no attempt has had an effect.
    #[prost(uint32, repeated, tag = "6")]
    pub refusals: Vec<u32>,
    /// The time for all attempts.
    #[prost(uint32, tag = "7")]
    pub deadline_seconds: u32,
    /// The full name of the message for errors, or empty.
    #[prost(string, tag = "8")]
    pub error: String,
    /// Lines like `Name: value`.
    #[prost(string, repeated, tag = "9")]
    pub headers: Vec<String>,
    /// The header in which the provider states whether to retry, or empty.
    #[prost(string, tag = "10")]
    pub retry_header: String,
    /// Conditions like `errors.code=BUSY` for a body that reports an attempt as not executed.
    #[prost(string, repeated, tag = "11")]
    pub retry_if: Vec<String>,
    /// No attempt follows one that may have taken effect.
    #[prost(bool, tag = "12")]
    pub at_most_once: bool,
    /// The time for which the provider remembers a key. 0 for [`KEY_SECONDS_DEFAULT`].
    #[prost(uint32, tag = "13")]
    pub key_seconds: u32,
    /// A failed run must undo the call. Only its journal stores this.
    #[prost(bool, tag = "14")]
    pub needs_undo: bool,
}

/// The event that makes an outside call. With [`Sealed`], it is the row of the call, which never
/// changes.
#[derive(Clone, PartialEq, Message)]
pub struct EndpointCalled<P: Payload = Vec<u8>> {
    /// The name of the endpoint.
    #[prost(string, tag = "1")]
    pub endpoint: String,
    /// The request, for specs, the simulator and readers of events.
    #[prost(message, required, tag = "2")]
    pub request: AnyRequest<P>,
    /// The request that receives the result.
    #[prost(message, required, tag = "3")]
    pub reply: ReplyTemplate<P>,
    /// The request as the endpoint receives it.
    #[prost(message, required, tag = "4")]
    pub http: HttpCall,
    /// The idempotency key.
    #[prost(string, tag = "5")]
    pub key: String,
    /// The log time of the event, plus [`HttpCall::deadline_seconds`]. Only the row has it.
    #[prost(uint64, tag = "6")]
    pub deadline: u64,
    /// The source of the key. Absent before format 7, whose keys are random.
    #[prost(message, optional, tag = "7")]
    pub cause: Option<Cause>,
}

/// The row that counts the calls of a tenant to an endpoint.
#[derive(Clone, PartialEq, Message)]
pub struct CallQueue {
    /// The name of the endpoint.
    #[prost(string, tag = "1")]
    pub endpoint: String,
    /// The number of the last call.
    #[prost(uint64, tag = "2")]
    pub last: u64,
    /// The calls without a result.
    #[prost(uint64, tag = "3")]
    pub waiting: u64,
    /// The calls that have ended with an unknown outcome.
    #[prost(uint64, tag = "4")]
    pub unknown: u64,
}

/// The row that schedules the next attempt of a call. Each waiting call has one.
#[derive(Clone, PartialEq, Message)]
pub struct DueCall {
    /// The name of the endpoint.
    #[prost(string, tag = "1")]
    pub endpoint: String,
    /// The number of the call.
    #[prost(uint64, tag = "2")]
    pub number: u64,
    /// The log time of the attempt. Never before `stored_at`.
    #[prost(uint64, tag = "3")]
    pub due: u64,
    /// The failed attempts that a leader has stored. A former leader may have made more.
    #[prost(uint32, tag = "4")]
    pub failures: u32,
    /// The reason of the last failure.
    #[prost(string, tag = "5")]
    pub error: String,
    /// The log time of the entry that wrote this row.
    #[prost(uint64, tag = "6")]
    pub stored_at: u64,
    /// A dispatcher has received the only permission for this attempt.
    #[prost(bool, tag = "7")]
    pub is_claimed: bool,
    /// The log time from which no attempt begins. 0 until a failure is stored.
    #[prost(uint64, tag = "8")]
    pub deadline: u64,
    /// An operator has allowed further attempts of a parked call.
    #[prost(bool, tag = "9")]
    pub is_released: bool,
}

/// The command that stores the results of attempts.
#[derive(Clone, PartialEq, Message)]
pub struct CallResults {
    /// The results, in any order.
    #[prost(message, repeated, tag = "1")]
    pub results: Vec<CallResult>,
}

/// The result of one attempt.
#[derive(Clone, PartialEq, Message)]
pub struct CallResult {
    /// The number of the call.
    #[prost(uint64, tag = "1")]
    pub number: u64,
    /// The [`DueCall::due`] of the attempt.
    #[prost(uint64, tag = "2")]
    pub due: u64,
    /// The idempotency key of the call.
    #[prost(string, tag = "3")]
    pub key: String,
    /// The result of the call. `None` if the call needs another attempt.
    #[prost(message, optional, tag = "4")]
    pub receipt: Option<Receipt>,
    /// The reason for another attempt.
    #[prost(string, tag = "5")]
    pub error: String,
    /// Microseconds until that attempt.
    #[prost(uint64, tag = "6")]
    pub delay: u64,
    /// The attempt has not begun. The dispatcher requests the only permission for it.
    #[prost(bool, tag = "7")]
    pub is_claim: bool,
    /// See [`DueCall::deadline`].
    #[prost(uint64, tag = "8")]
    pub deadline: u64,
    /// The call waits for an operator, for the reason in `error`.
    #[prost(bool, tag = "9")]
    pub parks: bool,
}

/// The command of an operator about parked calls.
#[derive(Clone, PartialEq, Message)]
pub struct CallDecision {
    /// The number of the call. 0 selects the first calls.
    #[prost(uint64, tag = "1")]
    pub number: u64,
    /// A [`CallAction`].
    #[prost(enumeration = "CallAction", tag = "2")]
    pub action: i32,
    /// The encoded response for [`CallAction::Complete`].
    #[prost(bytes = "vec", tag = "3")]
    pub response: Vec<u8>,
    /// The provider's status for [`CallAction::Refuse`], or 0.
    #[prost(uint32, tag = "4")]
    pub status: u32,
}

/// The action of a [`CallDecision`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum CallAction {
    /// Changes nothing.
    Inspect = 0,
    /// Sends the call again. Only an uncertain key is replaced.
    Retry = 1,
    /// Ends the call with a response.
    Complete = 2,
    /// Ends the call with a status, or else with ABORTED, because it has had no effect.
    Refuse = 3,
    /// Ends the call with UNKNOWN.
    GiveUp = 4,
}

impl DeliveryRow for CallQueue {
    const INDEX: u32 = row_numbers::CALL_QUEUE;
}

impl DeliveryRow for EndpointCalled<Sealed> {
    const INDEX: u32 = row_numbers::OUTSIDE_CALL;
}

impl DeliveryRow for DueCall {
    const INDEX: u32 = row_numbers::DUE_CALL;
}

/// Returns the name of the refusal for a status in [`HttpCall::refusals`].
#[must_use]
pub fn refusal_of_status(status: u16) -> String {
    format!("http.{status}")
}

/// Returns true for the refusals with which an erasure ends a call.
pub(crate) fn may_be_withdrawn(refusal: &str) -> bool {
    [Code::FailedPrecondition, Code::Unknown].iter().any(|code| code.name() == refusal)
}

impl DueCall {
    /// The time of a call that waits for an operator.
    pub const PARKED: u64 = u64::MAX;

    /// Returns true if the call waits for an operator.
    #[must_use]
    pub fn is_parked(&self) -> bool {
        self.due == DueCall::PARKED
    }

    /// Returns the fields of the row's key.
    #[must_use]
    pub fn key(&self) -> (&str, u64, u64) {
        (&self.endpoint, self.due, self.number)
    }
}

impl EndpointCalled {
    /// Creates the event, without its key.
    ///
    /// # Errors
    /// A path or a body cannot have the value of a field.
    pub fn new<R: EndpointRequest>(request: &R, reply: ReplyTemplate) -> Outcome<EndpointCalled> {
        let any = AnyRequest::new(R::FULL_NAME, request.encode_to_vec());
        EndpointCalled::encoded(R::ENDPOINT, any, request.http_call(), reply)
    }

    /// Like [`EndpointCalled::new`], for a request without a Rust type.
    #[doc(hidden)]
    pub fn encoded(
        endpoint: &str,
        request: AnyRequest,
        http: Result<HttpCall, String>,
        reply: ReplyTemplate,
    ) -> Outcome<EndpointCalled> {
        let call =
            EndpointCalled { endpoint: endpoint.to_owned(), request, reply, ..Default::default() };
        let http = http.map_err(|it| cannot_call(&call, Code::InvalidArgument, &it))?;
        Ok(EndpointCalled { http, ..call })
    }

    /// Returns the message with the result, from `service` to itself.
    #[must_use]
    pub fn into_reply(self, service: &str, receipt: &Receipt) -> MessageSent {
        let message = MessageSent { reply: Some(self.reply), ..MessageSent::default() };
        message.into_reply(service, receipt).expect("the message has a reply")
    }
}

impl<P: Payload> EndpointCalled<P> {
    /// Returns the earliest time at which any cluster can have made this call. A random key has the
    /// time of its request, or of the start of its run.
    #[must_use]
    pub fn due(&self) -> Option<Time> {
        if let Some(cause) = self.cause {
            return Some(Time(cause.due));
        }
        let digits = |from: usize, to| u64::from_str_radix(self.key.get(from..to)?, 16).ok();
        Some(Time(((digits(0, 8)? << 16) | digits(9, 13)?) * 1_000 + digits(15, 18)?))
    }

    /// Converts the request and the reply.
    #[must_use]
    pub fn map<Q: Payload>(self, convert: impl Fn(P) -> Q) -> EndpointCalled<Q> {
        let EndpointCalled { endpoint, request, reply, http, key, deadline, cause } = self;
        let (request, reply) = (request.map(&convert), reply.map(convert));
        EndpointCalled { endpoint, request, reply, http, key, deadline, cause }
    }
}

impl EndpointCalled<Sealed> {
    fn enqueue(self, space: &mut dyn KeyspaceMut, tenant: TenantId, now: u64) -> Result<(), Fault> {
        let endpoint = self.endpoint.clone();
        let old = CallQueue::get(space, tenant, &endpoint)?.unwrap_or_default();
        let (number, waiting) = (old.last + 1, old.waiting + 1);
        let queue = CallQueue { endpoint: endpoint.clone(), last: number, waiting, ..old };
        queue.put(space, tenant, &endpoint)?;
        // Each call repeats this write, because the dispatcher finds new calls by it.
        delivery_rows::activate::<CallQueue>(space, tenant, &endpoint)?;
        let deadline = now.saturating_add(u64::from(self.http.deadline_seconds) * 1_000_000);
        EndpointCalled { deadline, ..self }.put(space, tenant, &(&endpoint, number))?;
        let due = DueCall { endpoint, number, due: now, stored_at: now, ..DueCall::default() };
        due.put(space, tenant, &due.key())
    }
}

impl Apply for EndpointCalled {
    fn apply(self, rows: &mut Rows<'_>) {
        let (tenant, now) = (rows.tenant(), rows.now());
        rows.write_directly(4, |space| self.map(Sealed::from_stored).enqueue(space, tenant, now.0));
    }
}

impl Tx<'_> {
    /// Calls an outside endpoint after this request is committed. The endpoint can receive the call
    /// several times, always with the same idempotency key. Afterwards this tenant executes `reply`
    /// exactly once, with the result in the field `response` or `refusal`.
    ///
    /// After the refusals `DEADLINE_EXCEEDED` and `UNKNOWN`, the call may have taken effect.
    pub fn call_endpoint<R: EndpointRequest, Q: ReplyRequest<Received = R::Response>>(
        &mut self,
        request: &R,
        reply: &Q,
    ) {
        let key = CallKey::next(self, R::FULL_NAME);
        let reply = ReplyTemplate::new(AnyRequest::of(reply), Q::FIELDS);
        let call = typed_call(self, request, reply);
        record_call(self, call, key);
    }
}

/// Returns the request from which a call is built: with the values of its handles. The call of an
/// erased person then ends without an attempt, and no empty value in its path refuses the feature.
pub(crate) fn prepared_request(tx: &Tx<'_>, name: &str, request: Vec<u8>) -> Vec<u8> {
    let prepared = tx.with_sealer(|sealer, space| {
        let clear = sealer.open_handles(space, name, &request)?;
        Ok(sealer.prepare_call(space, name, &clear)?)
    });
    prepared.unwrap_or(request)
}

/// Creates the event of a call from its prepared request.
pub(crate) fn typed_call<R: EndpointRequest>(
    tx: &Tx<'_>,
    request: &R,
    reply: ReplyTemplate,
) -> Outcome<EndpointCalled> {
    if tx.access().personal.is_none() {
        return EndpointCalled::new(request, reply);
    }
    let clear = prepared_request(tx, R::FULL_NAME, request.encode_to_vec());
    EndpointCalled::new(&R::decode(&clear[..]).expect("a value has the type of its field"), reply)
}

/// The source of the idempotency key of a call.
#[doc(hidden)]
#[derive(Clone, Copy)]
pub struct CallKey {
    pub(crate) cause: Option<Cause>,
    /// Replaces [`Cause::due`] with `at_most_once`, for which a signal may be a repetition, too.
    pub(crate) due_without_signals: u64,
    /// The time and the number that form the key without a cause.
    pub(crate) random: (Time, u64),
}

impl CallKey {
    /// Returns the key for the next call of a feature.
    pub(crate) fn next(tx: &mut Tx<'_>, name: &str) -> CallKey {
        let cause = tx.next_cause("call", name);
        let due_without_signals = cause.map_or(0, |it| it.due);
        CallKey { cause, due_without_signals, random: (tx.now(), tx.random()) }
    }
}

/// The facts about an outside call that the end of its run needs.
#[doc(hidden)]
#[derive(Default)]
pub struct CallEffect {
    /// Empty unless the call can change something at an endpoint.
    pub(crate) endpoint: String,
    pub(crate) needs_undo: bool,
}

impl CallEffect {
    pub(crate) fn of(EndpointCalled { endpoint, http, .. }: &EndpointCalled) -> CallEffect {
        let endpoint = if http.verb == "GET" { String::new() } else { endpoint.clone() };
        CallEffect { endpoint, needs_undo: http.needs_undo }
    }
}

/// Records a call, or ends the request with a refusal.
pub(crate) fn record_call(
    tx: &mut Tx<'_>,
    call: Outcome<EndpointCalled>,
    CallKey { mut cause, due_without_signals, random: (time, random) }: CallKey,
) -> CallEffect {
    let call = checked_call(tx, call);
    let mut call = call.unwrap_or_else(|refusal| resume_unwind(Box::new(Abort::Refused(refusal))));
    let effect = CallEffect::of(&call);
    call.http.needs_undo = false;
    match &mut cause {
        Some(cause) if call.http.at_most_once => cause.due = due_without_signals,
        Some(_) => {}
        // Release 0.4.0 would drop the field from the row.
        None => call.http.key_seconds = 0,
    }
    let key = cause.map_or_else(|| uuid(time, random), Cause::idempotency_key);
    tx.record(EndpointCalled { key, cause, ..call });
    effect
}

fn checked_call(tx: &Tx<'_>, call: Outcome<EndpointCalled>) -> Outcome<EndpointCalled> {
    let call = call?;
    let queue = or_abort(CallQueue::get(tx.keyspace(), tx.tenant(), &call.endpoint));
    let reason = match (call.encoded_len(), queue.map_or(0, |queue| queue.waiting)) {
        (bytes, _) if bytes > OUTSIDE_CALL_BYTES_MAX => {
            format!("it has {bytes} bytes, and the limit is {OUTSIDE_CALL_BYTES_MAX}")
        }
        (_, waiting @ WAITING_OUTSIDE_CALLS_MAX..) => {
            format!("{waiting} calls wait already; see the command `outside-calls`")
        }
        _ => return Ok(call),
    };
    Err(cannot_call(&call, Code::ResourceExhausted, &reason))
}

fn cannot_call(call: &EndpointCalled, code: Code, reason: &str) -> Refusal {
    Refusal::platform(
        code,
        format!("cannot send {} to {}: {reason}", call.request.name(), call.endpoint),
    )
}

/// Returns a UUID of version 7 (RFC 9562). The seed of a request has only 64 bits, so the time
/// separates the keys, too.
fn uuid(Time(micros): Time, random: u64) -> String {
    let (millis, rest) = (micros / 1_000, micros % 1_000);
    let (high, low) = ((millis >> 16) as u32, millis as u16);
    let (variant, last) = (0x8000 | (random >> 50), random & 0xffff_ffff_ffff);
    format!("{high:08x}-{low:04x}-7{rest:03x}-{variant:04x}-{last:012x}")
}
