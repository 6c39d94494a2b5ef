//! The commands that deliver messages and events, and that manage subscriptions.
//!
//! Gateways and dispatchers send a [`DeliveryCommand`] to the leader of a tenant, like a request of
//! a client. `onebox_replica::capabilities::deliveries` executes it. A *position* is the id after
//! which the next event comes. An empty position comes before the first event.

pub mod delivery_rows;
pub mod kafka;
pub mod message;
pub mod ordering;
pub mod outside_call;

use prost::bytes::Bytes;
use prost::{Message, Oneof};

use crate::delivery::kafka::{Consumer, ConsumerCommand, ParkedRecord, Partitioning};
use crate::delivery::message::{Outbox, Receipt};
use crate::delivery::ordering::{
    OpenValue, OrderingField, Parallel, PullValues, PulledValues, ValueProgress,
};
use crate::delivery::outside_call::{CallDecision, CallResults};
use crate::timer::AnyRequest;
use crate::{Address, Cause, Timestamp};

/// Bytes of an encoded command.
pub const COMMAND_BYTES_MAX: usize = 2 * 1024 * 1024;
/// Messages or events in one command.
pub const BATCH_MAX: usize = 256;
/// The size at which a batch of messages, events or receipts ends. Its last item may exceed it.
pub const BATCH_BYTES: usize = 128 * 1024;
const MINUTE: u64 = 60_000_000;
/// The number of other events that a reader may have to search again after a failover.
const PASSED_EVENTS_MAX: u64 = 10_000;

/// Returns true if a reader should store a position that no event of its own has moved. It stored
/// the last one `micros` ago, and has [passed](EventsPage::passed) so many events since.
///
/// Each store is a new entry, which moves the position again. Only other events make it urgent.
#[must_use]
pub fn is_idle_store_due(micros: u64, passed: u64) -> bool {
    match passed {
        0 => micros >= 24 * 60 * MINUTE,
        1..PASSED_EVENTS_MAX => micros >= 60 * MINUTE,
        PASSED_EVENTS_MAX.. => micros >= MINUTE,
    }
}

/// A command for one tenant.
#[derive(Clone, PartialEq, Message)]
pub struct DeliveryCommand {
    /// The name of the subscription, the outbox or the followed service.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The operation. `None` if a newer build sent an unknown one.
    #[prost(oneof = "Operation", tags = "2, 3, 4, 5, 6, 7, 10, 11")]
    pub operation: Option<Operation>,
}

/// The operation of a [`DeliveryCommand`].
#[derive(Clone, PartialEq, Oneof)]
pub enum Operation {
    /// Returns all subscriptions, outboxes and followed services.
    #[prost(message, tag = "2")]
    List(()),
    /// Reads or changes a subscription.
    #[prost(message, tag = "3")]
    Subscription(SubscriptionCommand),
    /// Changes an outbox or the position in a followed service.
    #[prost(message, tag = "4")]
    Progress(ProgressCommand),
    /// Executes messages of another tenant or service.
    #[prost(message, tag = "5")]
    Receive(MessageBatch),
    /// Executes events of a followed service.
    #[prost(message, tag = "6")]
    Follow(FollowedEvents),
    /// Stores the results of calls to the endpoint with this name.
    #[prost(message, tag = "7")]
    CallResults(CallResults),
    /// Reads or changes a Kafka consumer.
    #[prost(message, tag = "10")]
    Consumer(ConsumerCommand),
    /// Continues or ends parked calls to the endpoint with this name.
    #[prost(message, tag = "11")]
    DecideCalls(CallDecision),
}

impl DeliveryCommand {
    /// Creates a command.
    #[must_use]
    pub fn new(name: &str, operation: Operation) -> DeliveryCommand {
        DeliveryCommand { name: name.to_owned(), operation: Some(operation) }
    }

    /// Creates a command for a subscription.
    #[must_use]
    pub fn subscription(name: &str, action: SubscriptionAction) -> DeliveryCommand {
        let action = Some(action);
        DeliveryCommand::new(name, Operation::Subscription(SubscriptionCommand { action }))
    }

    /// Creates a command for an outbox or a followed service.
    #[must_use]
    pub fn progress(name: &str, action: ProgressAction) -> DeliveryCommand {
        DeliveryCommand::new(name, Operation::Progress(ProgressCommand { action: Some(action) }))
    }
}

/// The response to a [`DeliveryCommand`]: the rows that the command read or changed.
#[derive(Clone, PartialEq, Message)]
pub struct DeliveryResponse {
    /// The results of the first messages of a batch. The sender repeats the other messages.
    #[prost(message, repeated, tag = "1")]
    pub receipts: Vec<Receipt>,
    /// Subscriptions.
    #[prost(message, repeated, tag = "2")]
    pub subscriptions: Vec<Subscription>,
    /// Parked events.
    #[prost(message, repeated, tag = "3")]
    pub parked: Vec<ParkedEvent>,
    /// Outboxes.
    #[prost(message, repeated, tag = "4")]
    pub outboxes: Vec<Outbox>,
    /// Followed services.
    #[prost(message, repeated, tag = "5")]
    pub sources: Vec<Source>,
    /// Values of a parallel subscription: all for a new lease, the failing ones for `Get`.
    #[prost(message, repeated, tag = "6")]
    pub open_values: Vec<OpenValue>,
    /// The result of [`SubscriptionAction::Pull`].
    #[prost(message, optional, tag = "7")]
    pub pulled: Option<PulledValues>,
    /// Kafka consumers.
    #[prost(message, repeated, tag = "12")]
    pub consumers: Vec<Consumer>,
    /// The parked records of a consumer.
    #[prost(message, repeated, tag = "13")]
    pub parked_records: Vec<ParkedRecord>,
    /// The numbers of the outside calls that the sender of the command may send once.
    #[prost(uint64, repeated, tag = "20")]
    pub claimed_calls: Vec<u64>,
    /// The numbers of the calls that a [`CallDecision`] has concerned.
    #[prost(uint64, repeated, tag = "21")]
    pub decided_calls: Vec<u64>,
    /// The full name of the response of the last such call.
    #[prost(string, tag = "22")]
    pub returns: String,
}

// ---- events ----

/// A request for committed events: `onebox.v1.ReadEventsRequest`.
#[derive(Clone, PartialEq, Message)]
pub struct ReadEvents {
    /// The position, or `now`.
    #[prost(string, tag = "1")]
    pub after: String,
    /// The names of the events. Empty for all.
    #[prost(string, repeated, tag = "2")]
    pub types: Vec<String>,
    /// The largest number of events in a page. 0 for the default.
    #[prost(uint32, tag = "3")]
    pub limit: u32,
    /// The time to wait if there is no event yet.
    #[prost(uint32, tag = "4")]
    pub wait_ms: u32,
}

/// Consecutive events of a tenant: `onebox.v1.EventsPage`.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct EventsPage {
    /// The events.
    #[prost(message, repeated, tag = "1")]
    pub events: Vec<CommittedEvent>,
    /// The position for the next request: the id of the last event, or a later one.
    #[prost(string, tag = "2")]
    pub next: String,
    /// True if there were no further events.
    #[prost(bool, tag = "3")]
    pub is_at_end: bool,
    /// The number of events of other tenants and types that the search has passed. The nodes of
    /// format 3 do not count them.
    #[prost(uint64, optional, tag = "4")]
    pub passed: Option<u64>,
    /// The position after the deleted entries, if a read from the beginning has skipped some that
    /// may have had events of the tenant. Otherwise empty.
    #[prost(string, tag = "5")]
    pub deleted_until: String,
}

impl EventsPage {
    /// Returns the number of passed events, or a large one if the source does not count them.
    #[must_use]
    pub fn passed_or_many(&self) -> u64 {
        self.passed.unwrap_or(PASSED_EVENTS_MAX)
    }
}

/// An event as subscribers receive it: `onebox.v1.Event`. The fields are shared bytes, so that a
/// copy for another subscriber allocates nothing.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct CommittedEvent {
    /// The id. Visible ASCII.
    #[prost(bytes = "bytes", tag = "1")]
    pub id: Bytes,
    /// The number of the event among all events of its tenant.
    #[prost(uint64, tag = "2")]
    pub sequence: u64,
    /// The full name of the event.
    #[prost(bytes = "bytes", tag = "3")]
    pub name: Bytes,
    /// The encoded event.
    #[prost(bytes = "bytes", tag = "4")]
    pub data: Bytes,
    /// The event as a CloudEvent in JSON, on one line.
    #[prost(bytes = "bytes", tag = "5")]
    pub json: Bytes,
    /// Present if the event has personal values. It never leaves the cluster.
    #[prost(message, optional, boxed, tag = "6")]
    pub sealed: Option<Box<SealedEvent>>,
    /// The log time, which unlike the id survives a restore. Only followers receive it.
    #[prost(uint64, tag = "7")]
    pub time: u64,
}

/// An event with personal values, as the log has it.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct SealedEvent {
    /// The id of its type.
    #[prost(uint32, tag = "1")]
    pub id: u32,
    /// The encoded event with its tokens.
    #[prost(bytes = "bytes", tag = "2")]
    pub data: Bytes,
    /// The persons whose values the opened event shows.
    #[prost(string, repeated, tag = "3")]
    pub persons: Vec<String>,
}

impl CommittedEvent {
    /// Removes the JSON, which a follower does not need, and keeps the time in it.
    pub fn reduce_for_follower(&mut self) {
        let json = std::mem::take(&mut self.json);
        let time = || {
            let (_, rest) = str::from_utf8(&json).ok()?.split_once(r#","time":""#)?;
            rest.split_once('"')?.0.parse::<Timestamp>().ok()?.to_log_time()
        };
        self.time = time().map_or(self.time, |time| time.0);
    }

    /// Returns the position after this event.
    #[must_use]
    pub fn position(&self) -> String {
        String::from_utf8_lossy(&self.id).into_owned()
    }
}

// ---- subscriptions ----

/// The row of a named subscription.
#[derive(Clone, PartialEq, Message)]
pub struct Subscription {
    /// The name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The full names of the events. Empty for all.
    #[prost(string, repeated, tag = "2")]
    pub types: Vec<String>,
    /// The URL of the webhook, or `kafka:` and a topic. Empty if workers pull the events.
    #[prost(string, tag = "3")]
    pub url: String,
    /// The key that signs the requests of the webhook.
    #[prost(string, tag = "4")]
    pub secret: String,
    /// The number of rejections after which an event is parked. 0 for never.
    #[prost(uint32, tag = "5")]
    pub park_after: u32,
    /// All events up to this position are acknowledged or parked.
    #[prost(string, tag = "6")]
    pub position: String,
    /// The epoch of the lease. Each new lease and each command of an operator raises it.
    #[prost(uint64, tag = "7")]
    pub epoch: u64,
    /// The log time before which no other worker gets the lease.
    #[prost(uint64, tag = "8")]
    pub leased_until: u64,
    /// No events are delivered.
    #[prost(bool, tag = "9")]
    pub is_paused: bool,
    /// How often the receiver has rejected the next event.
    #[prost(uint32, tag = "10")]
    pub rejections: u32,
    /// The reason why the last delivery failed. Empty if it succeeded.
    #[prost(string, tag = "11")]
    pub error: String,
    /// The number of parked events.
    #[prost(uint32, tag = "12")]
    pub parked: u32,
    /// The sequence from which on parked events are sent again. 0 if none are.
    #[prost(uint64, tag = "13")]
    pub resend_from: u64,
    /// The position after the events that a worker has pulled in this epoch.
    #[prost(string, tag = "14")]
    pub pulled: String,
    /// The seconds for which the receiver must have rejected an event before it is parked. Needs
    /// format 4, like all later fields.
    #[prost(uint32, tag = "15")]
    pub park_after_seconds: u32,
    /// The status 410 pauses the subscription.
    #[prost(bool, tag = "16")]
    pub pauses_if_gone: bool,
    /// The key that signs besides `secret`, while the receiver changes to that one.
    #[prost(string, tag = "17")]
    pub old_secret: String,
    /// The log time until which `old_secret` signs.
    #[prost(uint64, tag = "18")]
    pub old_secret_until: u64,
    /// The field for each of whose values the events keep their order.
    #[prost(message, optional, tag = "19")]
    pub order_by: Option<OrderingField>,
    /// Present if the webhook or the workers receive different values at the same time.
    #[prost(message, optional, tag = "20")]
    pub parallel: Option<Parallel>,
    /// With a topic: the epoch of the creation or the last seek, which begin a new series.
    #[prost(uint64, tag = "25")]
    pub series: u64,
    /// With a topic: the partitions of the series.
    #[prost(message, optional, tag = "26")]
    pub partitioning: Option<Partitioning>,
    /// With a topic: the id of the next event, if it is too large.
    #[prost(string, tag = "27")]
    pub oversized_event: String,
}

/// A change of a webhook. Absent fields keep their values.
#[derive(Clone, PartialEq, Message)]
pub struct WebhookUpdate {
    /// See [`Subscription::url`].
    #[prost(string, optional, tag = "1")]
    pub url: Option<String>,
    /// See [`Subscription::secret`].
    #[prost(string, optional, tag = "2")]
    pub secret: Option<String>,
    /// The seconds for which the replaced secret still signs.
    #[prost(uint32, tag = "3")]
    pub overlap_seconds: u32,
    /// See [`Subscription::park_after`].
    #[prost(uint32, optional, tag = "4")]
    pub park_after: Option<u32>,
    /// See [`Subscription::park_after_seconds`].
    #[prost(uint32, optional, tag = "5")]
    pub park_after_seconds: Option<u32>,
    /// See [`Subscription::pauses_if_gone`].
    #[prost(bool, optional, tag = "6")]
    pub pauses_if_gone: Option<bool>,
    /// See [`Parallel::requests_max`].
    #[prost(uint32, optional, tag = "7")]
    pub requests_max: Option<u32>,
}

/// The row of an event that the receiver of a webhook has rejected too often.
#[derive(Clone, PartialEq, Message)]
pub struct ParkedEvent {
    /// The number of the event among all events of its tenant.
    #[prost(uint64, tag = "1")]
    pub sequence: u64,
    /// The id of the event.
    #[prost(string, tag = "2")]
    pub id: String,
    /// A position after which this event is the next one of the subscription.
    #[prost(string, tag = "3")]
    pub after: String,
    /// The last rejection.
    #[prost(string, tag = "4")]
    pub error: String,
    /// The number of the reason for `error`, or 0.
    #[prost(uint32, tag = "5")]
    pub reason_number: u32,
}

/// The encoding of a [`SubscriptionAction`].
#[derive(Clone, PartialEq, Message)]
pub struct SubscriptionCommand {
    /// The action.
    #[prost(oneof = "SubscriptionAction", tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11")]
    pub action: Option<SubscriptionAction>,
}

/// An action on a subscription. Each returns the subscription.
#[derive(Clone, PartialEq, Oneof)]
pub enum SubscriptionAction {
    /// Also returns the parked events.
    #[prost(message, tag = "1")]
    Get(()),
    /// Creates the subscription, unless it exists with the same types and destination.
    #[prost(message, tag = "2")]
    Create(Subscription),
    /// Deletes the subscription and its parked events.
    #[prost(message, tag = "3")]
    Delete(()),
    /// Pauses or resumes.
    #[prost(bool, tag = "4")]
    SetPaused(bool),
    /// Sets the position.
    #[prost(string, tag = "5")]
    Seek(String),
    /// Sends each parked event again.
    #[prost(message, tag = "6")]
    Resend(()),
    /// Takes the lease.
    #[prost(message, tag = "7")]
    Acquire(Acquire),
    /// Stores the progress of a webhook.
    #[prost(message, tag = "8")]
    Advance(Advance),
    /// Acknowledges the events that a worker has pulled in this epoch, and ends its lease.
    #[prost(uint64, tag = "9")]
    Acknowledge(u64),
    /// Changes a webhook, and keeps its position.
    #[prost(message, tag = "10")]
    Update(WebhookUpdate),
    /// Leases values of a parallel subscription to a worker. `Acknowledge` takes the pull's id.
    #[prost(message, tag = "11")]
    Pull(PullValues),
}

/// A request for the lease of a subscription. It fails if the subscription has changed since the
/// sender read it.
#[derive(Clone, PartialEq, Message)]
pub struct Acquire {
    /// The epoch that the sender has read.
    #[prost(uint64, tag = "1")]
    pub epoch: u64,
    /// The position that the sender has read.
    #[prost(string, tag = "2")]
    pub position: String,
    /// The time for which no other worker gets the lease.
    #[prost(uint64, tag = "3")]
    pub micros: u64,
    /// See [`Subscription::pulled`].
    #[prost(string, tag = "4")]
    pub pulled: String,
}

/// The progress of the node that holds the lease of a webhook.
#[derive(Clone, PartialEq, Message)]
pub struct Advance {
    /// The epoch of the lease.
    #[prost(uint64, tag = "1")]
    pub epoch: u64,
    /// The new position.
    #[prost(string, tag = "2")]
    pub position: String,
    /// See [`Subscription::rejections`].
    #[prost(uint32, tag = "3")]
    pub rejections: u32,
    /// See [`Subscription::error`].
    #[prost(string, tag = "4")]
    pub error: String,
    /// An event to park.
    #[prost(message, optional, tag = "5")]
    pub park: Option<ParkedEvent>,
    /// The sequence of a parked event that was sent again, or 0.
    #[prost(uint64, tag = "6")]
    pub resent: u64,
    /// Pauses the subscription, because its receiver is gone.
    #[prost(bool, tag = "7")]
    pub pauses: bool,
    /// The progress of a parallel webhook. It determines the position.
    #[prost(message, optional, tag = "8")]
    pub progress: Option<ValueProgress>,
    /// The number of partitions of the topic, if it has changed.
    #[prost(uint32, optional, tag = "9")]
    pub topic_partitions: Option<u32>,
    /// See [`Subscription::oversized_event`].
    #[prost(string, tag = "10")]
    pub oversized_event: String,
}

// ---- messages and followed services ----

/// Consecutive messages of an outbox, from its oldest one on.
#[derive(Clone, PartialEq, Message)]
pub struct MessageBatch {
    /// The sender.
    #[prost(message, required, tag = "1")]
    pub from: Address,
    /// The committed row of the outbox. The first message has the number `delivered + 1`.
    #[prost(message, required, tag = "2")]
    pub outbox: Outbox,
    /// The messages.
    #[prost(message, repeated, tag = "3")]
    pub messages: Vec<BatchedMessage>,
}

/// A message in a [`MessageBatch`].
#[derive(Clone, PartialEq, Message)]
pub struct BatchedMessage {
    /// The request.
    #[prost(message, required, tag = "1")]
    pub request: AnyRequest,
    /// The receipt must contain the response.
    #[prost(bool, tag = "2")]
    pub has_reply: bool,
    /// The log time at which the message was sent.
    #[prost(uint64, tag = "3")]
    pub sent_at: u64,
    /// Absent before format 7.
    #[prost(message, optional, tag = "4")]
    pub cause: Option<Cause>,
}

/// The row that a destination keeps for each outbox of a sender.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Inbox {
    /// See [`Outbox::epoch`].
    #[prost(uint64, tag = "1")]
    pub epoch: u64,
    /// The number of the last executed message.
    #[prost(uint64, tag = "2")]
    pub executed: u64,
    /// The receipts up to this number are deleted, because the sender has stored them.
    #[prost(uint64, tag = "3")]
    pub delivered: u64,
}

/// The row of a followed service.
#[derive(Clone, PartialEq, Message)]
pub struct Source {
    /// The short name of the service.
    #[prost(string, tag = "1")]
    pub service: String,
    /// All events up to this position are executed.
    #[prost(string, tag = "2")]
    pub position: String,
    /// The reason why the last attempt to read or execute events failed. Empty if it succeeded.
    #[prost(string, tag = "3")]
    pub error: String,
    /// The number of the reason for `error`, or 0.
    #[prost(uint32, tag = "4")]
    pub reason_number: u32,
}

/// The next events of a followed service.
#[derive(Clone, PartialEq, Message)]
pub struct FollowedEvents {
    /// The position before the events. The command fails unless it is the stored one.
    #[prost(string, tag = "1")]
    pub after: String,
    /// The events, without their JSON.
    #[prost(message, required, tag = "2")]
    pub page: EventsPage,
    /// See [`Source::error`].
    #[prost(string, tag = "3")]
    pub error: String,
    /// See [`Source::reason_number`].
    #[prost(uint32, tag = "4")]
    pub reason_number: u32,
}

/// The encoding of a [`ProgressAction`].
#[derive(Clone, PartialEq, Message)]
pub struct ProgressCommand {
    /// The action.
    #[prost(oneof = "ProgressAction", tags = "1, 2, 3, 4, 5, 6, 7")]
    pub action: Option<ProgressAction>,
}

/// An action on an outbox or on the position in a followed service.
#[derive(Clone, PartialEq, Oneof)]
pub enum ProgressAction {
    /// Removes delivered messages from the outbox, and sends their replies.
    #[prost(message, tag = "1")]
    Delivered(Delivered),
    /// Makes the destination refuse the waiting messages up to this number.
    #[prost(uint64, tag = "2")]
    Skip(u64),
    /// Begins a new epoch of the outbox, after the sender or the destination was restored.
    #[prost(message, tag = "3")]
    Reset(()),
    /// Sets the position in a followed service.
    #[prost(string, tag = "4")]
    SeekSource(String),
    /// Refuses the waiting messages up to this number, without their destination.
    #[prost(uint64, tag = "5")]
    Return(u64),
    /// Continues a parked outbox.
    #[prost(message, tag = "6")]
    Retry(()),
    /// Continues a parked follower.
    #[prost(message, tag = "7")]
    RetrySource(()),
}

/// The result of an attempt to deliver a [`MessageBatch`].
#[derive(Clone, PartialEq, Message)]
pub struct Delivered {
    /// The row of the outbox in the batch, with the error of this attempt.
    #[prost(message, required, tag = "1")]
    pub outbox: Outbox,
    /// The receipts of the destination.
    #[prost(message, repeated, tag = "2")]
    pub receipts: Vec<Receipt>,
}
