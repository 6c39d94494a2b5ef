//! The list of the HTTP routes of the platform, each with the target that handles it.

use onebox_service::{MethodId, Verb};

use crate::backend::spec_runner::SpecMethod;

pub(crate) const EVENTS_PATH: &str = "/onebox/v1/events";
pub(crate) const CALLS_PATH: &str = "/onebox/v1/calls";
pub(crate) const TRACES_PATH: &str = "/onebox/v1/traces";
pub(crate) const ADMIN_PATH: &str = "/onebox/v1/admin/{name}";

/// A route below `/onebox/v1/subscriptions`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SubscriptionRoute {
    List,
    Create,
    Update,
    Get,
    Delete,
    Pause,
    Resume,
    Seek,
    Resend,
    Pull,
    Ack,
}

/// The route that executes a `MessageBatch`, and returns a `DeliveryResponse`.
pub const RECEIVE_PATH: &str = "/onebox/v1/messages:receive";

/// The route that returns an `EventsPage` for a `ReadEvents`.
pub const READ_EVENTS_PATH: &str = "/onebox/v1/events:read";

/// A route about messages or followed services.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MessageRoute {
    Receive,
    ReadEvents,
    List,
    Skip,
    Reset,
    Return,
    Retry,
    RetrySource,
    SeekSource,
}

/// A route below `/onebox/v1/consumers`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ConsumerRoute {
    List,
    Create,
    Get,
    Delete,
    Pause,
    Resume,
    Seek,
    Retry,
    Discard,
}

/// The handler of a route.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Target {
    /// A method of the schema. The fields of the request come from the path, and from the body or,
    /// if `has_body` is false, from the query string.
    Method { id: MethodId, has_body: bool },
    /// `GET /`
    Index,
    /// `GET /health/live`
    Live,
    /// `GET /health/ready`
    Ready,
    /// `GET /onebox/v1/traces`
    Traces,
    /// `POST /onebox/v1/tenants`
    CreateTenant,
    /// `GET /onebox/v1/usage`
    Usage,
    /// `POST /onebox/v1/quotas`
    ChangeQuota,
    /// `GET /onebox/v1/requests/{id}`
    RequestOutcome,
    /// `GET /onebox/v1/events`
    Events,
    /// `GET /onebox/v1/watches`
    Watches,
    /// `POST /onebox/v1/calls`
    Calls,
    /// A route of named subscriptions.
    Subscription(SubscriptionRoute),
    /// A route of messages and followed services.
    Message(MessageRoute),
    /// A route of Kafka consumers.
    Consumer(ConsumerRoute),
    /// A route of the admin API.
    Admin,
    /// `GET /onebox/v1/specs` and `POST /onebox/v1/specs:run`
    Spec(SpecMethod),
}

/// The platform routes of every node.
const PLATFORM: [(Verb, &str, Target); 11] = [
    (Verb::Get, "/", Target::Index),
    (Verb::Get, "/health/live", Target::Live),
    (Verb::Get, "/health/ready", Target::Ready),
    (Verb::Get, TRACES_PATH, Target::Traces),
    (Verb::Post, "/onebox/v1/tenants", Target::CreateTenant),
    (Verb::Get, "/onebox/v1/usage", Target::Usage),
    (Verb::Post, "/onebox/v1/quotas", Target::ChangeQuota),
    (Verb::Get, "/onebox/v1/requests/{id}", Target::RequestOutcome),
    (Verb::Get, EVENTS_PATH, Target::Events),
    (Verb::Get, "/onebox/v1/watches", Target::Watches),
    (Verb::Post, CALLS_PATH, Target::Calls),
];

const SUBSCRIPTIONS: [(Verb, &str, SubscriptionRoute); 11] = [
    (Verb::Get, "/onebox/v1/subscriptions", SubscriptionRoute::List),
    (Verb::Put, "/onebox/v1/subscriptions/{name}", SubscriptionRoute::Create),
    (Verb::Get, "/onebox/v1/subscriptions/{name}", SubscriptionRoute::Get),
    (Verb::Patch, "/onebox/v1/subscriptions/{name}", SubscriptionRoute::Update),
    (Verb::Delete, "/onebox/v1/subscriptions/{name}", SubscriptionRoute::Delete),
    (Verb::Post, "/onebox/v1/subscriptions/{name}:pause", SubscriptionRoute::Pause),
    (Verb::Post, "/onebox/v1/subscriptions/{name}:resume", SubscriptionRoute::Resume),
    (Verb::Post, "/onebox/v1/subscriptions/{name}:seek", SubscriptionRoute::Seek),
    (Verb::Post, "/onebox/v1/subscriptions/{name}:resend", SubscriptionRoute::Resend),
    (Verb::Post, "/onebox/v1/subscriptions/{name}:pull", SubscriptionRoute::Pull),
    (Verb::Post, "/onebox/v1/subscriptions/{name}:ack", SubscriptionRoute::Ack),
];

const MESSAGES: [(Verb, &str, MessageRoute); 9] = [
    (Verb::Post, RECEIVE_PATH, MessageRoute::Receive),
    (Verb::Post, READ_EVENTS_PATH, MessageRoute::ReadEvents),
    (Verb::Get, "/onebox/v1/messages", MessageRoute::List),
    (Verb::Post, "/onebox/v1/outboxes/{name}:skip", MessageRoute::Skip),
    (Verb::Post, "/onebox/v1/outboxes/{name}:reset", MessageRoute::Reset),
    (Verb::Post, "/onebox/v1/outboxes/{name}:return", MessageRoute::Return),
    (Verb::Post, "/onebox/v1/outboxes/{name}:retry", MessageRoute::Retry),
    (Verb::Post, "/onebox/v1/sources/{name}:retry", MessageRoute::RetrySource),
    (Verb::Post, "/onebox/v1/sources/{name}:seek", MessageRoute::SeekSource),
];

const CONSUMERS: [(Verb, &str, ConsumerRoute); 9] = [
    (Verb::Get, "/onebox/v1/consumers", ConsumerRoute::List),
    (Verb::Put, "/onebox/v1/consumers/{name}", ConsumerRoute::Create),
    (Verb::Get, "/onebox/v1/consumers/{name}", ConsumerRoute::Get),
    (Verb::Delete, "/onebox/v1/consumers/{name}", ConsumerRoute::Delete),
    (Verb::Post, "/onebox/v1/consumers/{name}:pause", ConsumerRoute::Pause),
    (Verb::Post, "/onebox/v1/consumers/{name}:resume", ConsumerRoute::Resume),
    (Verb::Post, "/onebox/v1/consumers/{name}:seek", ConsumerRoute::Seek),
    (Verb::Post, "/onebox/v1/consumers/{name}:retry", ConsumerRoute::Retry),
    (Verb::Post, "/onebox/v1/consumers/{name}:discard", ConsumerRoute::Discard),
];

/// The platform routes of a node that accepts specs.
const SPECS: [(Verb, &str, Target); 2] = [
    (Verb::Get, "/onebox/v1/specs", Target::Spec(SpecMethod::About)),
    (Verb::Post, "/onebox/v1/specs:run", Target::Spec(SpecMethod::Run)),
];

/// Returns the platform routes of a node. `specs` states whether the node accepts specs.
pub(crate) fn platform_routes(specs: bool) -> impl Iterator<Item = (Verb, &'static str, Target)> {
    PLATFORM
        .into_iter()
        .chain(SUBSCRIPTIONS.map(|(verb, path, route)| (verb, path, Target::Subscription(route))))
        .chain(MESSAGES.map(|(verb, path, route)| (verb, path, Target::Message(route))))
        .chain(CONSUMERS.map(|(verb, path, route)| (verb, path, Target::Consumer(route))))
        .chain([Verb::Get, Verb::Post].map(|verb| (verb, ADMIN_PATH, Target::Admin)))
        .chain(SPECS.into_iter().filter(move |_| specs))
}
