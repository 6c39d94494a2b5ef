//! The interface between the gateway and the node: calls in, answers out.
//!
//! This file has the trait [`Backend`], which the node implements. Its folder has the types of the
//! operations besides calls: admin requests, pages, specs and traces.

pub(crate) mod admin_request;
pub(crate) mod page;
pub(crate) mod spec_runner;
pub(crate) mod trace_context;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use onebox_service::attempt::WatchId;
use onebox_service::delivery::{DeliveryCommand, DeliveryResponse, EventsPage, ReadEvents};
use onebox_service::usage::{Quota, QuotaChange, UsageReport};
use onebox_service::{ANONYMOUS, Caller, Code, MethodId, Refusal, Service, Signer};
use prometheus_client::registry::Registry;

use crate::backend::admin_request::AdminRequest;
use crate::backend::page::Page;
use crate::backend::spec_runner::SpecRunner;
use crate::backend::trace_context::{Rejection, TraceContext};

/// A boxed future that the node returns.
pub type Pending<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// The operations of the node that the gateway calls.
pub trait Backend: Send + Sync + 'static {
    /// The service that this node runs.
    fn service(&self) -> &Arc<dyn Service>;

    /// Executes a call. The answer arrives by the call's deadline at the latest. If there is no
    /// result by then, the code of the answer is `DEADLINE_EXCEEDED` or `UNKNOWN`. Dropping the
    /// future does not cancel the call.
    fn call(&self, call: Call) -> Pending<Answer>;

    /// Returns the partition in whose queues a call waits for its admission. Returns `None` for a read
    /// that waits for a position, because its caller could otherwise keep a place for long.
    fn partition_for(&self, _tenant: &str, consistency: &Consistency) -> Option<u32> {
        (!matches!(consistency, Consistency::AtLeast(_))).then_some(0)
    }

    /// Returns the time that the links and the disks need for a call to the leader of a partition.
    fn distance(&self, _partition: u32) -> Duration {
        Duration::ZERO
    }

    /// Counts a call that the gateway has refused, because its partition is overloaded.
    fn count_shed(&self, _partition: u32) {}

    /// Starts writes of a stream, in order, before it returns. All calls have the same caller and
    /// deadline. The answers have the order of the calls.
    fn write_batch(&self, calls: Vec<Call>) -> Pending<Vec<BatchAnswer>> {
        call_each(self, calls)
    }

    /// Returns the body of `GET /onebox/v1/traces`, without successful calls below this duration.
    /// Returns `None` if the node keeps no traces.
    fn traces(&self, _slow: Duration) -> Option<Vec<u8>> {
        None
    }

    /// Keeps the trace of a call that the gateway has rejected.
    fn trace_rejection(&self, _rejection: Rejection<'_>) {}

    /// Returns false if streams of calls must end, for example because the node stops.
    fn accepts_streams(&self) -> bool {
        self.health().ready
    }

    /// Creates a tenant in the given partition. By default, a hash of the name selects the
    /// partition. For an existing tenant, the code of the answer is `ALREADY_EXISTS`. The gateway
    /// has checked the name with [`check_tenant_name`](crate::check_tenant_name).
    fn create_tenant(
        &self,
        caller: Caller,
        name: String,
        partition: Option<u32>,
        deadline: Duration,
    ) -> Pending<Answer>;

    /// Returns the usage of the tenants whose names follow `after`, or else of the busiest tenants.
    fn usage(
        &self,
        _after: Option<String>,
        _deadline: Duration,
    ) -> Pending<Result<UsageReport, Refusal>> {
        not_ready(self.health())
    }

    /// Changes the quota of a tenant, or the default in all partitions. Returns the quota in effect.
    fn change_quota(
        &self,
        _change: QuotaChange,
        _deadline: Duration,
    ) -> Pending<Result<Quota, Refusal>> {
        not_ready(self.health())
    }

    /// Returns the outcome of an earlier request of the caller. `request_id` is text from a client:
    /// usually the [`Answer::request_id`] of that request. For any other text, and for the id of
    /// another caller's request, the node refuses with `NOT_FOUND`. The gateway itself handles ids
    /// with the prefix `local-`.
    fn outcome(
        &self,
        tenant: String,
        caller: Caller,
        request_id: String,
        deadline: Duration,
    ) -> Pending<Result<RequestOutcome, Refusal>>;

    /// Returns the next committed events of a tenant, from this node.
    fn events(&self, tenant: String, query: EventsQuery) -> Pending<Result<EventsPage, Refusal>>;

    /// Sends a command about subscriptions or messages to the leader of a tenant.
    fn deliver(
        &self,
        _tenant: String,
        _command: DeliveryCommand,
        _deadline: Duration,
    ) -> Pending<Result<DeliveryResponse, Refusal>> {
        not_ready(self.health())
    }

    /// Checks that the node has a transport for the URL of a subscription.
    ///
    /// # Errors
    /// Describes the valid URLs.
    fn check_receiver(&self, _url: &str) -> Result<(), String> {
        Ok(())
    }

    /// Downloads the certificate of a sender of webhooks. The gateway has checked the URL against
    /// its settings, and limits the time.
    fn fetch_certificate(&self, _url: String) -> Pending<Result<bytes::Bytes, String>> {
        Box::pin(std::future::ready(Err("this node accepts no writes now".to_owned())))
    }

    /// Executes a request of the admin API, and returns JSON.
    fn admin(&self, _request: AdminRequest) -> Pending<Result<Vec<u8>, Refusal>> {
        not_ready(self.health())
    }

    /// Returns the position among the events of a tenant that a client means: `now`, `beginning`, a
    /// time, or the id of an event.
    fn find_position(
        &self,
        _tenant: String,
        _start: String,
        _deadline: Duration,
    ) -> Pending<Result<String, Refusal>> {
        not_ready(self.health())
    }

    /// Waits until a tenant has an event after this position token, but not longer than `wait`.
    /// Returns whether the result of a query can be another one than at the position: there is a
    /// later entry, and with it another time. Returns `None` if the node stops.
    fn changed(&self, tenant: String, position: String, wait: Duration) -> Pending<Option<bool>>;

    /// Like [`changed`](Self::changed), for the rows and the time that one query has read. The query
    /// has run with [`Consistency::Rerun`], and returned this position.
    fn query_changed(
        &self,
        tenant: String,
        position: String,
        _query: WatchId,
        wait: Duration,
    ) -> Pending<Option<bool>> {
        self.changed(tenant, position, wait.min(Duration::from_secs(1)))
    }

    /// Returns true if the state at one position token is known to be older than that at another.
    fn is_before(&self, _position: &str, _other: &str) -> bool {
        false
    }

    /// Waits for the end of a workflow's run. May complete earlier, for example without a replica.
    fn run_end(&self, _tenant: String, _run: u64) -> Pending<()> {
        Box::pin(async {})
    }

    /// Returns whether this node is ready. The gateway calls this method for every health probe, so
    /// it must be cheap.
    fn health(&self) -> Health;

    /// Returns the runner of specs that clients send, or `None` if the node does not accept specs.
    fn specs(&self) -> Option<Arc<dyn SpecRunner>> {
        None
    }

    /// Returns the pages that the node serves besides the routes of the service.
    fn pages(&self) -> Vec<Page> {
        Vec::new()
    }

    /// Returns who sends a request, and for which tenants. `token` is from the header
    /// `Authorization`. The gateway calls this method for every request, so it must be cheap.
    ///
    /// # Errors
    /// The refusal for a missing or an invalid token.
    fn authenticate(&self, _token: Option<&str>) -> Result<Access, Refusal> {
        Ok(Access::of_operator())
    }

    /// Returns true if the node has reached no leader for [`CREDENTIAL_TRUST_TIME`], and may
    /// therefore have missed the revocation of a key or the end of a login.
    ///
    /// [`CREDENTIAL_TRUST_TIME`]: crate::CREDENTIAL_TRUST_TIME
    fn is_cut_off(&self) -> bool {
        false
    }

    /// Returns the signer of the tokens of logins, or `None` if this node issues none.
    fn login_signer(&self) -> Option<Signer> {
        None
    }

    /// Adds the metrics of the node to those of the gateway.
    fn register_metrics(&self, _registry: &mut Registry) {}

    /// Returns a position token for the committed state of this node. The gateway adds the token to
    /// responses that come from the gateway itself. With several partitions, the token is valid for
    /// all of them.
    fn position(&self) -> String;

    /// Returns the position token of the partition that issued this request id.
    fn position_of(&self, request_id: &str) -> String;
}

/// What a token allows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Access {
    /// The kind of the token.
    pub kind: CallerKind,
    /// The caller.
    pub caller: Caller,
    /// The tenants that the caller may choose. Empty for all.
    pub tenants: Vec<String>,
}

impl Access {
    /// Returns the access of a caller without a name, who may do everything.
    pub fn of_operator() -> Access {
        Access { kind: CallerKind::Unnamed, caller: ANONYMOUS.clone(), tenants: Vec::new() }
    }
}

/// The way in which a caller has proven its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CallerKind {
    /// A stranger, a local verb, or the caller of a node that requires no token.
    Unnamed,
    /// Another system.
    ApiKey,
    /// A person whom the service has logged in.
    Login,
    /// A person or a system of an identity provider.
    Jwt,
}

impl CallerKind {
    /// Returns true for a caller with its own idempotency keys.
    pub(crate) fn is_person(self) -> bool {
        matches!(self, CallerKind::Login | CallerKind::Jwt)
    }
}

/// A validated request for a method of the service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Call {
    /// The method.
    pub method: MethodId,
    /// The name of the tenant. The gateway has checked the syntax of the name. The tenant may not
    /// exist.
    pub tenant: String,
    /// The idempotency key, if the client sent one.
    pub key: Option<String>,
    /// The sender.
    pub caller: Caller,
    /// The consistency of a read.
    pub consistency: Consistency,
    /// The time until the deadline.
    pub deadline: Duration,
    /// The request in canonical protobuf encoding.
    pub body: Vec<u8>,
    /// The trace of the client.
    pub trace: Option<TraceContext>,
}

/// The state that a read must see.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Consistency {
    /// All requests that were acknowledged before the read started.
    #[default]
    Linearizable,
    /// A state that has reached this position token, on any node.
    AtLeast(String),
    /// Any committed state.
    Stale,
    /// Like `Stale`, for a further run of a live query. The tenant's rate quota does not apply.
    Rerun,
}

/// The answer to a call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer {
    /// The header `Onebox-Request-Id`: identifies the request in [`Backend::outcome`]. Visible
    /// ASCII, without the prefix `local-`.
    pub request_id: String,
    /// The header `Onebox-Position`: the position token of the state that the response reflects.
    /// Visible ASCII.
    pub position: String,
    /// The encoded response, or the refusal.
    pub outcome: Result<Vec<u8>, Refusal>,
    /// True if this is the stored response to an earlier request with the same idempotency key.
    pub repeated: bool,
    /// The header `Retry-After`. `None` unless the node is overloaded or unavailable.
    pub retry_after: Option<Duration>,
}

/// The answer to a call of a stream. The fields are those of [`Answer`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BatchAnswer {
    /// Empty unless [`needs_request_id`](Self::needs_request_id), because an id costs a MAC.
    pub request_id: String,
    /// The position token, which the answers from one log entry share.
    pub position: Arc<str>,
    /// The encoded response, or the refusal.
    pub outcome: Result<Vec<u8>, Refusal>,
    /// True if this is the stored response to an earlier request with the same idempotency key.
    pub repeated: bool,
}

impl BatchAnswer {
    /// Returns true if the call failed, but may have taken effect.
    pub fn needs_request_id(outcome: &Result<Vec<u8>, Refusal>) -> bool {
        let codes = [Code::Unknown, Code::DeadlineExceeded, Code::DataLoss];
        outcome.as_ref().is_err_and(|refusal| codes.contains(&refusal.code))
    }
}

/// Starts each call by itself. Returns the answers in the order of the calls.
pub(crate) fn call_each(
    backend: &(impl Backend + ?Sized),
    calls: Vec<Call>,
) -> Pending<Vec<BatchAnswer>> {
    let pending: Vec<_> = calls.into_iter().map(|call| backend.call(call)).collect();
    Box::pin(async move {
        let mut answers = Vec::with_capacity(pending.len());
        for answer in pending {
            let Answer { mut request_id, position, outcome, repeated, .. } = answer.await;
            if !BatchAnswer::needs_request_id(&outcome) {
                request_id.clear();
            }
            answers.push(BatchAnswer { request_id, position: position.into(), outcome, repeated });
        }
        answers
    })
}

/// The outcome of a request: the request status, as the gateway returns it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RequestOutcome {
    /// The request took effect.
    TookEffect {
        /// The method. `None` for requests of the platform, such as creating a tenant.
        method: Option<MethodId>,
        /// The encoded response.
        response: Vec<u8>,
    },
    /// The request has not taken effect, and can no longer do so.
    NoEffect,
    /// The request may still take effect.
    Pending,
    /// The outcome is no longer stored: the client received the response, or the session expired.
    Forgotten,
}

/// The events to return.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EventsQuery {
    /// The id after which the events begin, from a client. `None` for the first event, and `now`
    /// for new events.
    pub after: Option<String>,
    /// The full names of the events. Empty for all.
    pub types: Vec<String>,
    /// The maximum number of events.
    pub limit: usize,
    /// The size at which the page ends, in bytes. The last event may exceed it.
    pub bytes: usize,
    /// The time to wait if there is no event yet.
    pub wait: Duration,
}

impl EventsQuery {
    /// Converts a valid request with full names. `bytes` is the size at which the page ends.
    #[must_use]
    pub fn of(
        ReadEvents { after, types, limit, wait_ms }: ReadEvents,
        bytes: usize,
    ) -> EventsQuery {
        let after = Some(after).filter(|after| !after.is_empty());
        let wait = Duration::from_millis(wait_ms.into());
        EventsQuery { after, types, limit: limit as usize, bytes, wait }
    }
}

fn not_ready<T: Send + 'static>(health: Health) -> Pending<Result<T, Refusal>> {
    Box::pin(std::future::ready(Err(Refusal::platform(Code::Unavailable, health.reason))))
}

/// The readiness of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Health {
    /// True if the node accepts requests.
    pub ready: bool,
    /// The reason, for operators. Example: `applying the log: 12000 of 80000 entries`.
    pub reason: String,
}
