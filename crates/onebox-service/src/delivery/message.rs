//! Messages: requests that a feature sends to another tenant or another service.
//!
//! [`Tx::send`](crate::Tx::send) records the event [`MessageSent`]. Its `apply` appends the message
//! to the outbox of its destination. The messages of an outbox are numbered without gaps. The
//! destination stores the last number with the effect of the message, and so executes it once.

use std::panic::resume_unwind;

use prost::Message;
use prost::encoding::{bytes, string};

use crate::author::spec::Spec;
use crate::author::tx::Tx;
use crate::delivery::delivery_rows::{self, DeliveryRow, LastError};
use crate::timer::AnyRequest;
pub use crate::values::caller::Address;
use crate::values::failure::{Abort, or_abort};
use crate::values::identifiers::check_tenant_name;
use crate::{
    Apply, Cause, Code, Fault, Keyspace, KeyspaceMut, Outcome, Payload, Read, Reason, Refusal,
    Request, Rows, Sealed, TenantId, Time,
};

/// Bytes of a message with its reply request, and of the response in a reply.
pub const MESSAGE_BYTES_MAX: usize = 64 * 1024;
/// Messages that wait for one destination.
pub const OUTBOX_MESSAGES_MAX: u64 = 10_000_000;
/// Destinations of one tenant.
pub const OUTBOXES_MAX: usize = 10_000;

/// The reason in the reply to a message that its destination may have executed. Features
/// and workflows compare it, so it never changes.
pub const RETURNED: &str = "an operator has returned the message";

/// A request that can be a message: one that changes data and has no secret fields. Generated code
/// implements this trait for the requests of the schema and of imported schemas.
pub trait Sendable: Message + Sized {
    /// The short name of the service that executes the request, for example `inventory`.
    const SERVICE: &'static str;
    /// The full name of the request.
    const FULL_NAME: &'static str;
    /// The response of the request's method.
    type Response;
}

/// A request that receives the result of a message. Generated code implements this trait for
/// requests with a message field `response` and a string field `refusal`.
pub trait ReplyRequest: Request + Sendable {
    /// The type of the field `response`.
    type Received;
    /// The numbers of the fields `response`, `refusal` and `reason`. The last is 0 if there is no
    /// such field.
    const FIELDS: (u32, u32, u32);
}

/// The tenant that receives a message. The type of the request determines the service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum To<'t> {
    /// The tenant with the same name as the sender.
    SameTenant,
    /// The tenant with this name.
    Tenant(&'t str),
}

/// The event that sends a message. With [`Sealed`], it is the row of the message in its outbox.
#[derive(Clone, PartialEq, Message)]
pub struct MessageSent<P: Payload = Vec<u8>> {
    /// The destination.
    #[prost(message, required, tag = "1")]
    pub to: Address,
    /// The request that the destination executes.
    #[prost(message, required, tag = "2")]
    pub request: AnyRequest<P>,
    /// The request that receives the result.
    #[prost(message, optional, tag = "3")]
    pub reply: Option<ReplyTemplate<P>>,
    /// The log time of the event. Only the row has it.
    #[prost(uint64, tag = "4")]
    pub sent_at: u64,
    /// An [`Origin`]. Only the row has it.
    #[prost(enumeration = "Origin", tag = "5")]
    pub origin: i32,
    /// An operator has released the message, although an erasure has removed a value that may be a
    /// living person's. Only the row has it.
    #[prost(bool, tag = "6")]
    pub is_released: bool,
    /// Absent before format 7.
    #[prost(message, optional, tag = "7")]
    pub cause: Option<Cause>,
    /// The refusal of a message that is [set aside](Address::refused). Only the row has it.
    #[prost(string, tag = "8")]
    pub refusal: String,
    /// The followed service, if the request is a refused event of it. Only the row has it.
    #[prost(string, tag = "9")]
    pub source: String,
}

/// The kind of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum Origin {
    /// A feature or a workflow has sent the message, or the format is older than 5.
    Sent = 0,
    /// The result of another message.
    Reply = 1,
    /// The result of an outside call. These results have no order.
    CallResult = 2,
    /// The refusal of a call that an erasure has withdrawn, and that may be for a living person. It
    /// waits for an operator.
    DoubtfulResult = 3,
}

/// A [`ReplyRequest`] without the result of its message.
#[derive(Clone, PartialEq, Message)]
pub struct ReplyTemplate<P: Payload = Vec<u8>> {
    /// The request, with the fields that the sender has set.
    #[prost(message, required, tag = "1")]
    pub request: AnyRequest<P>,
    #[prost(uint32, tag = "2")]
    response_field: u32,
    #[prost(uint32, tag = "3")]
    refusal_field: u32,
    #[prost(uint32, tag = "4")]
    reason_field: u32,
}

impl<P: Payload> ReplyTemplate<P> {
    pub(crate) fn map<Q: Payload>(self, convert: impl FnOnce(P) -> Q) -> ReplyTemplate<Q> {
        let ReplyTemplate { request, response_field, refusal_field, reason_field } = self;
        ReplyTemplate { request: request.map(convert), response_field, refusal_field, reason_field }
    }
}

impl ReplyTemplate {
    /// Takes the numbers as [`ReplyRequest::FIELDS`] has them.
    #[doc(hidden)]
    pub fn new(request: AnyRequest, fields: (u32, u32, u32)) -> ReplyTemplate {
        let (response_field, refusal_field, reason_field) = fields;
        ReplyTemplate { request, response_field, refusal_field, reason_field }
    }
}

/// The event of a destination that has refused a message or a followed event.
#[derive(Clone, PartialEq, Message)]
pub struct DeliveryRefused {
    /// The sender.
    #[prost(message, required, tag = "1")]
    pub from: Address,
    /// The number of the message in its outbox, or of the event in its tenant.
    #[prost(uint64, tag = "2")]
    pub number: u64,
    /// The full name of the refusal, or the name of its code.
    #[prost(string, tag = "3")]
    pub refusal: String,
    /// The text of the refusal.
    #[prost(string, tag = "4")]
    pub reason: String,
}

/// The result of a message. The destination keeps it as a row until the sender has stored it.
#[derive(Clone, PartialEq, Message)]
pub struct Receipt {
    /// The number of the message.
    #[prost(uint64, tag = "1")]
    pub number: u64,
    /// A hash of the request and its time. It reveals a restored sender that uses a number again.
    #[prost(fixed64, tag = "2")]
    pub request_hash: u64,
    /// The encoded response, if the message has a reply request.
    #[prost(bytes = "vec", tag = "3")]
    pub response: Vec<u8>,
    /// See [`DeliveryRefused::refusal`]. Empty after a success.
    #[prost(string, tag = "4")]
    pub refusal: String,
    /// The text of the refusal.
    #[prost(string, tag = "5")]
    pub reason: String,
    /// Identifies the entry that has executed the message. 0 before format 5.
    #[prost(fixed64, tag = "6")]
    pub execution: u64,
}

impl Receipt {
    /// Creates the receipt for a response or a refusal, without the hash of the request.
    #[must_use]
    pub fn of(number: u64, outcome: Outcome<Vec<u8>>) -> Receipt {
        match outcome {
            Ok(response) => Receipt { number, response, ..Receipt::default() },
            Err(Refusal { code, kind, message, .. }) => {
                let refusal = if kind.is_empty() { code.name() } else { kind }.to_owned();
                Receipt { number, refusal, reason: message, ..Receipt::default() }
            }
        }
    }
}

/// The row of a destination. The messages with the numbers `delivered + 1..=sent` wait.
#[derive(Clone, PartialEq, Message)]
pub struct Outbox {
    /// The destination.
    #[prost(message, required, tag = "1")]
    pub to: Address,
    /// The log time of the creation or of the last reset. With a new epoch, the destination
    /// continues after the message `before_epoch`.
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
    /// The number of the last message.
    #[prost(uint64, tag = "3")]
    pub sent: u64,
    /// The number of the last message whose receipt is stored.
    #[prost(uint64, tag = "4")]
    pub delivered: u64,
    /// The reason why the last delivery failed. Empty if it succeeded.
    #[prost(string, tag = "5")]
    pub error: String,
    /// The value of `delivered` when the epoch began.
    #[prost(uint64, tag = "6")]
    pub before_epoch: u64,
    /// The destination refuses the messages up to this number, unless it has executed them.
    #[prost(uint64, tag = "7")]
    pub skipped: u64,
    /// The [`Receipt::execution`] of the message `delivered`. 0 before format 5.
    #[prost(fixed64, tag = "8")]
    pub execution: u64,
    /// The number of the reason for `error`, or 0.
    #[prost(uint32, tag = "9")]
    pub reason_number: u32,
}

impl Outbox {
    /// Returns the number of waiting messages.
    #[must_use]
    pub fn waiting(&self) -> u64 {
        self.sent - self.delivered
    }

    /// Returns true if the dispatcher has messages to deliver.
    #[must_use]
    pub fn is_active(&self) -> bool {
        self.waiting() > 0 && !self.to.is_of_refused()
    }

    /// Returns true if the destination has reported that it has no such tenant.
    #[must_use]
    pub fn lacks_tenant(&self) -> bool {
        self.reason() == Some(Reason::TenantMissing)
    }

    /// Deletes an outbox without messages.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn remove(&self, space: &mut dyn KeyspaceMut, tenant: TenantId) -> Result<(), Fault> {
        assert_eq!(self.waiting(), 0, "the outbox to {} has messages", self.to);
        let count = OutboxCount::of(space, tenant)? - 1;
        OutboxCount { count }.put(space, tenant, &0)?;
        Outbox::delete(space, tenant, &self.to.to_string())
    }
}

impl<P: Payload> MessageSent<P> {
    /// Converts the request and the reply.
    #[must_use]
    pub fn map<Q: Payload>(self, convert: impl Fn(P) -> Q) -> MessageSent<Q> {
        MessageSent {
            to: self.to,
            reply: self.reply.map(|reply| reply.map(&convert)),
            request: self.request.map(convert),
            sent_at: self.sent_at,
            origin: self.origin,
            is_released: self.is_released,
            cause: self.cause,
            refusal: self.refusal,
            source: self.source,
        }
    }
}

impl MessageSent {
    /// Creates the event of a message without a reply.
    pub fn new<R: Sendable>(to: To<'_>, request: &R) -> MessageSent {
        let tenant = match to {
            To::SameTenant => "",
            To::Tenant(name) => name,
        };
        let request = AnyRequest::new(R::FULL_NAME, request.encode_to_vec());
        MessageSent { to: Address::new(R::SERVICE, tenant), request, ..MessageSent::default() }
    }

    /// Adds the request that receives the result.
    #[must_use]
    pub fn with_reply<Q: ReplyRequest>(self, reply: &Q) -> MessageSent {
        MessageSent { reply: Some(ReplyTemplate::new(AnyRequest::of(reply), Q::FIELDS)), ..self }
    }

    /// Returns the reply to this message: a message from the service `sender` to itself.
    #[must_use]
    pub fn into_reply(self, sender: &str, receipt: &Receipt) -> Option<MessageSent> {
        let ReplyTemplate { mut request, response_field, refusal_field, reason_field } =
            self.reply?;
        // In protobuf, appending an encoded field to a message sets the field.
        if receipt.refusal.is_empty() {
            bytes::encode(response_field, &receipt.response, &mut request.value);
        } else {
            string::encode(refusal_field, &receipt.refusal, &mut request.value);
            if reason_field > 0 {
                string::encode(reason_field, &receipt.reason, &mut request.value);
            }
        }
        Some(MessageSent { to: Address::new(sender, ""), request, ..MessageSent::default() })
    }

    /// Returns the refusal if this message of the service `sender` exceeds a limit.
    fn exceeded_limit(
        &self,
        space: &dyn Keyspace,
        (sender, tenant): (&str, TenantId),
    ) -> Result<Option<Refusal>, Fault> {
        let bytes = self.encoded_len();
        // The outbox of replies does not count, because no limit can refuse a reply.
        let is_full = || {
            let count = OutboxCount::of(space, tenant)? as usize;
            Ok(count > OUTBOXES_MAX
                || (count == OUTBOXES_MAX && Outbox::get(space, tenant, &sender)?.is_none()))
        };
        let reason = match Outbox::get(space, tenant, &self.to.to_string())? {
            _ if bytes > MESSAGE_BYTES_MAX => {
                format!("it has {bytes} bytes, and the limit is {MESSAGE_BYTES_MAX}")
            }
            Some(outbox) if outbox.sent - outbox.delivered >= OUTBOX_MESSAGES_MAX => {
                format!("{OUTBOX_MESSAGES_MAX} messages wait already; see the command `messages`")
            }
            None if is_full()? => {
                format!(
                    "the tenant has the maximum of {OUTBOXES_MAX} destinations; `messages return \
                     --missing` removes those that do not exist"
                )
            }
            Some(_) | None => return Ok(None),
        };
        let reason = format!("cannot send a message to {}: {reason}", self.to);
        Ok(Some(Refusal::platform(Code::ResourceExhausted, reason)))
    }
}

impl MessageSent<Sealed> {
    /// Appends this message to the outbox of its destination.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn enqueue(
        self,
        space: &mut dyn KeyspaceMut,
        tenant: TenantId,
        now: Time,
    ) -> Result<(), Fault> {
        let to = self.to.clone();
        self.append(to, space, tenant, now).map(drop)
    }

    /// Appends this message to the outbox with an address, and returns that outbox.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn append(
        self,
        to: Address,
        space: &mut dyn KeyspaceMut,
        tenant: TenantId,
        now: Time,
    ) -> Result<Outbox, Fault> {
        let name = to.to_string();
        let mut outbox = match Outbox::get(space, tenant, &name)? {
            Some(outbox) => outbox,
            None => {
                let count = OutboxCount::of(space, tenant)? + 1;
                OutboxCount { count }.put(space, tenant, &0)?;
                Outbox { to, epoch: now.0, ..Outbox::default() }
            }
        };
        if outbox.sent == outbox.delivered && !outbox.to.is_of_refused() {
            delivery_rows::activate::<Outbox>(space, tenant, &name)?;
        }
        outbox.sent += 1;
        MessageSent { sent_at: now.0, ..self }.put(space, tenant, &(&name, outbox.sent))?;
        outbox.put(space, tenant, &name).map(|()| outbox)
    }
}

/// The row with the number of a tenant's outboxes.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct OutboxCount {
    #[prost(uint64, tag = "1")]
    count: u64,
}

impl OutboxCount {
    fn of(space: &dyn Keyspace, tenant: TenantId) -> Result<u64, Fault> {
        Ok(OutboxCount::get(space, tenant, &0)?.map_or(0, |row| row.count))
    }
}

impl Apply for MessageSent {
    fn apply(self, rows: &mut Rows<'_>) {
        let (tenant, now) = (rows.tenant(), rows.now());
        rows.write_directly(4, |space| self.map(Sealed::from_stored).enqueue(space, tenant, now));
    }
}

impl Apply for DeliveryRefused {
    fn apply(self, _: &mut Rows<'_>) {}
}

impl Tx<'_> {
    /// Sends a request to a tenant of this service or of an imported one. The destination executes
    /// it exactly once, after this request is committed, and after all earlier messages from this
    /// tenant to the same destination.
    pub fn send<R: Sendable>(&mut self, to: To<'_>, request: &R) {
        self.record_message(to, MessageSent::new(to, request));
    }

    /// Sends a request like [`send`](Tx::send). Afterwards this tenant executes `reply` exactly
    /// once, with the result in the field `response` or `refusal`.
    pub fn send_with_reply<R: Sendable, Q: ReplyRequest<Received = R::Response>>(
        &mut self,
        to: To<'_>,
        request: &R,
        reply: &Q,
    ) {
        self.record_message(to, MessageSent::new(to, request).with_reply(reply));
    }

    pub(crate) fn record_message(&mut self, to: To<'_>, message: MessageSent) {
        if let To::Tenant(name) = to
            && let Err(problem) = check_tenant_name(name)
        {
            let reason = format!("cannot send a message: {problem}");
            resume_unwind(Box::new(Abort::Refused(Refusal::platform(
                Code::InvalidArgument,
                reason,
            ))));
        }
        let sender = (self.service_name(), self.tenant());
        if let Some(refusal) = or_abort(message.exceeded_limit(self.keyspace(), sender)) {
            resume_unwind(Box::new(Abort::Refused(refusal)));
        }
        let cause = self.next_cause(&format!("to {}", message.to), message.request.name());
        self.record(MessageSent { cause, ..message });
    }
}

impl Spec {
    /// Expects that the request sends a message, after the events expected so far.
    ///
    /// # Panics
    /// Panics if the spec expects a refusal.
    #[must_use]
    pub fn sends<R: Sendable>(self, to: To<'_>, request: R) -> Spec {
        self.records([MessageSent::new(to, &request)])
    }

    /// Expects that the request sends a message with a reply, after the events expected so far.
    ///
    /// # Panics
    /// Panics if the spec expects a refusal.
    #[must_use]
    pub fn sends_with_reply<R: Sendable>(
        self,
        to: To<'_>,
        request: R,
        reply: impl ReplyRequest<Received = R::Response>,
    ) -> Spec {
        self.records([MessageSent::new(to, &request).with_reply(&reply)])
    }
}
