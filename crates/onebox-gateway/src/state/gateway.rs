//! The state that all requests share, and the operations on it that handlers have in common: parses
//! headers, counts calls as in flight, calls the node, and builds replies.
//!
//! Invariant: requests and bytes in flight are bounded, and a response counts until the client has
//! received it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use http::header::{AUTHORIZATION, HeaderMap, HeaderName, HeaderValue};
use http::{StatusCode, Uri};
use onebox_service::login::retry;
use onebox_service::pushed::published_schema;
use onebox_service::{Caller, Code, MethodId, Reason, Schema, Service};
use tokio::time::Instant;

use crate::backend::spec_runner::SpecRunner;
use crate::backend::{Access, Answer, Backend, Call, CallerKind, Consistency};
use crate::bounds::client_address::ClientAddress;
use crate::bounds::delivery::{ResponseGuard, UnsentResponses};
use crate::bounds::guesses::Guesses;
use crate::bounds::limiter::{Limiter, Permit};
use crate::bounds::limits::{
    FIELD_OVERHEAD_BYTES, GatewaySettings, HEADS_IN_FLIGHT_BYTES_MAX, LONG_REQUEST_BYTES,
    RETRY_AFTER, SPECS_RUNNING_MAX, STREAMS_MIN, STREAMS_PER_CONNECTION,
};
use crate::bounds::origins::LOCAL;
use crate::bounds::public_rate::PublicRate;
use crate::bounds::streamed_writes::StreamedWrites;
use crate::bounds::window::Window;
use crate::request::conventions::Conventions;
use crate::request::headers::{self, RequestHeaders, header_value};
use crate::request::permissions::ADMIN_ROLE;
use crate::request::problem::Problem;
use crate::request::routes::Routes;
use crate::request::{caller_names, cookie, local, longest_text};
use crate::state::admission::{CallQueues, Place};
use crate::state::index::index;
use crate::state::live_queries::LiveQueries;
use crate::state::logins::{Issued, LoginCall};
use crate::state::metrics::Metrics;
use crate::state::retries;
use crate::state::webhook_senders::WebhookSenders;

/// The prefix of the ids that the gateway assigns to requests that do not reach the node.
pub(crate) const LOCAL_ID_PREFIX: &str = "local-";

/// The shared state of all requests. `Shares` creates copies with other limiters.
#[derive(Clone)]
pub(crate) struct Gateway {
    pub(crate) backend: Arc<dyn Backend>,
    pub(crate) service: Arc<dyn Service>,
    pub(crate) streamed_writes: Arc<StreamedWrites>,
    /// The window of streamed reads. A client can make a read wait, so tenants do not share it.
    pub(crate) read_window: Arc<Window>,
    pub(crate) settings: Arc<GatewaySettings>,
    pub(crate) routes: Arc<Routes>,
    pub(crate) conventions: Arc<Conventions>,
    /// The address of the client, if this copy belongs to a stranger or may receive a password.
    pub(crate) client: Option<ClientAddress>,
    pub(crate) guesses: Arc<Guesses>,
    /// Runs the specs that clients send. `None` if the node does not accept specs.
    pub(crate) specs: Option<Arc<dyn SpecRunner>>,
    pub(crate) specs_running: Arc<Limiter>,
    /// The body of `GET /`.
    pub(crate) index: Arc<[u8]>,
    pub(crate) request_bytes: Arc<Limiter>,
    pub(crate) head_bytes: Arc<Limiter>,
    pub(crate) response_bytes: Arc<Limiter>,
    pub(crate) calls: Arc<Limiter>,
    pub(crate) call_queues: Arc<CallQueues>,
    /// The streams of events and of live queries.
    pub(crate) streams: Arc<Limiter>,
    pub(crate) live_queries: Arc<LiveQueries>,
    pub(crate) public_rate: Arc<PublicRate>,
    pub(crate) webhook_senders: Arc<WebhookSenders>,
    pub(crate) local_ids: Arc<AtomicU64>,
    pub(crate) metrics: Metrics,
}

/// A response, independent of the protocol.
pub(crate) struct Reply {
    /// The name of the method, or the template of the route, for the log.
    pub(crate) operation: &'static str,
    pub(crate) request_id: String,
    pub(crate) position: String,
    pub(crate) repeated: bool,
    pub(crate) outcome: Result<Content, Box<Problem>>,
    /// The media type of a success over HTTP, or empty for that of the route.
    pub(crate) media_type: &'static str,
    /// Further headers of an HTTP response.
    pub(crate) headers: Vec<(HeaderName, HeaderValue)>,
    /// Counts the call as in flight. `None` if there was no call.
    pub(crate) call_permit: Option<Permit>,
    /// True if the gateway may replace the reply by an overload error when too many response bytes
    /// are in flight. False for the reply to a write, because the write took effect.
    pub(crate) replaceable: bool,
}

impl Reply {
    /// Keeps the call in flight until the client has received the reply.
    pub(crate) fn with_call_permit(self, permit: Permit, read_only: bool) -> Reply {
        Reply { call_permit: Some(permit), replaceable: read_only, ..self }
    }
}

/// The body of a successful response: JSON, or a protobuf message for gRPC.
pub(crate) struct Content {
    pub(crate) status: StatusCode,
    pub(crate) bytes: Vec<u8>,
}

#[derive(Clone, Copy)]
pub(crate) enum Protocol {
    Grpc,
    Json,
}

impl Gateway {
    pub(crate) fn new(
        backend: Arc<dyn Backend>,
        settings: Arc<GatewaySettings>,
        metrics: Metrics,
    ) -> Gateway {
        let service = backend.service().clone();
        let schema = service.schema();
        let specs = backend.specs();
        Gateway {
            routes: Routes::new(schema, specs.is_some()).into(),
            conventions: Conventions::new(schema).into(),
            client: None,
            guesses: Arc::default(),
            index: index(published_schema(&*service), specs.is_some(), &backend.pages()).into(),
            specs,
            specs_running: Limiter::new(SPECS_RUNNING_MAX),
            request_bytes: Limiter::new(settings.bodies_in_flight_bytes_max),
            head_bytes: Limiter::new(HEADS_IN_FLIGHT_BYTES_MAX),
            response_bytes: Limiter::new(settings.responses_in_flight_bytes_max),
            calls: Limiter::new(settings.calls_in_flight_max),
            call_queues: Arc::default(),
            streams: Limiter::new(
                STREAMS_MIN.max(settings.connections().saturating_mul(STREAMS_PER_CONNECTION)),
            ),
            live_queries: Arc::default(),
            public_rate: Arc::default(),
            webhook_senders: WebhookSenders::valid(&settings, &*service).into(),
            local_ids: AtomicU64::new(1).into(),
            backend,
            service,
            streamed_writes: Arc::default(),
            read_window: Arc::default(),
            settings,
            metrics,
        }
    }

    /// Returns a gateway with the current routes of a pushed service, and with the same limiters.
    pub(crate) fn with_current_routes(&self) -> Gateway {
        let Gateway { routes, conventions, index, webhook_senders, .. } =
            Gateway::new(Arc::clone(&self.backend), self.settings.clone(), self.metrics.clone());
        Gateway { routes, conventions, index, webhook_senders, ..self.clone() }
    }

    /// A push can add methods while a request or a stream is open.
    pub(crate) fn schema(&self) -> &'static Schema {
        self.service.schema()
    }

    /// Checks the origin of a request, and counts its head as in flight.
    pub(crate) fn admit(&self, uri: &Uri, headers: &HeaderMap) -> Result<Permit, Box<Problem>> {
        if self.settings.cors_origins == LOCAL && self.settings.is_open() {
            local::check(uri, headers)?;
        }
        if uri.path().starts_with("/health/") {
            // Load balancers must be able to ask also when too many requests are in flight.
            return Ok(self.head_bytes.empty_permit());
        }
        let fields = headers.iter().map(|(name, value)| name.as_str().len() + value.len());
        // A parsed parameter occupies memory like a header.
        let parsed = |query: &str| query.len() + query.matches('&').count() * FIELD_OVERHEAD_BYTES;
        let target = uri.path().len() + uri.query().map_or(0, parsed);
        let bytes = fields.sum::<usize>() + target + (headers.len() + 4) * FIELD_OVERHEAD_BYTES;
        self.head_bytes.try_acquire(bytes).ok_or_else(|| Problem::overloaded("request headers"))
    }

    /// Parses the headers of a request, and determines its caller and its tenant.
    pub(crate) fn parse_headers(
        &self,
        headers: &HeaderMap,
    ) -> Result<RequestHeaders, Box<Problem>> {
        self.parse_headers_and_tenants(headers).map(|(parsed, _)| parsed)
    }

    /// Returns true if a call lacks the token that this node requires, and its method is public.
    fn is_public_call(&self, headers: &HeaderMap, method: MethodId) -> bool {
        self.schema().info(method).is_public
            && !headers.contains_key(AUTHORIZATION)
            && self.authenticate(headers).is_err()
    }

    /// Like [`parse_headers`](Self::parse_headers), for a method, which may be public.
    pub(crate) fn parse_call_headers(
        &self,
        headers: &HeaderMap,
        method: MethodId,
    ) -> Result<RequestHeaders, Box<Problem>> {
        if !self.is_public_call(headers, method) {
            return self.parse_headers(headers);
        }
        let parsed = RequestHeaders::parse(headers, &self.settings)?;
        let key = parsed.key.as_deref().map(retry::key_of_stranger);
        Ok(RequestHeaders { caller: Caller::default(), key, ..parsed })
    }

    /// Parses the headers of a new call, and counts a call without a token towards its rate. `access`
    /// is what the token of these headers has just allowed, if that is known.
    pub(crate) fn admit_call(
        &self,
        (headers, access): (&HeaderMap, Option<&Access>),
        method: MethodId,
    ) -> Result<RequestHeaders, Box<Problem>> {
        if let Some(access) = access {
            return Ok(self.parse_headers_of(headers, access.clone())?.0);
        }
        let parsed = self.parse_call_headers(headers, method)?;
        let rate = self.settings.public_requests_per_second;
        if !self.is_public_call(headers, method)
            || self.public_rate.admits((method, &parsed.tenant), self.client, rate, Instant::now())
        {
            return Ok(parsed);
        }
        let message = format!(
            "calls of {} without a token exceed gateway.public_requests_per_second; this attempt had \
             no effect; retry later, or send a token",
            self.schema().info(method).name
        );
        let refusal = Reason::RateExceeded.refusal(message);
        Err(Problem::from_refusal(refusal, Some(RETRY_AFTER)))
    }

    /// Like [`parse_headers`](Self::parse_headers). Also returns [`Access::tenants`].
    pub(crate) fn parse_headers_and_tenants(
        &self,
        headers: &HeaderMap,
    ) -> Result<(RequestHeaders, Vec<String>), Box<Problem>> {
        self.parse_headers_of(headers, self.authenticate(headers)?)
    }

    /// Like [`parse_headers_and_tenants`](Self::parse_headers_and_tenants), for a checked token.
    pub(crate) fn parse_headers_of(
        &self,
        headers: &HeaderMap,
        access: Access,
    ) -> Result<(RequestHeaders, Vec<String>), Box<Problem>> {
        if matches!(access.kind, CallerKind::ApiKey | CallerKind::Login)
            && self.backend.is_cut_off()
        {
            let message = "this node has no leader, and cannot confirm that the token is still valid; \
                           the request had no effect; send it to another node";
            return Err(Problem::new(Code::Unavailable, message));
        }
        self.parse_headers_with(headers, access)
    }

    /// Like [`parse_headers_and_tenants`](Self::parse_headers_and_tenants), also on a node that is cut
    /// off. An administrator needs such a node to mend its cluster.
    pub(crate) fn parse_headers_with(
        &self,
        headers: &HeaderMap,
        Access { kind, caller, tenants }: Access,
    ) -> Result<(RequestHeaders, Vec<String>), Box<Problem>> {
        let mut parsed = RequestHeaders::parse(headers, &self.settings)?;
        if kind == CallerKind::Login && !cookie::is_used(headers) {
            parsed.login_token = self.token_of(headers).map(str::to_owned);
        }
        (parsed.caller, parsed.kind) = (caller, kind);
        match &tenants[..] {
            [] => {}
            [only] if !headers::names_tenant(headers) => parsed.tenant.clone_from(only),
            allowed if allowed.contains(&parsed.tenant) => {}
            _ => return Err(forbidden_tenant(&parsed.tenant)),
        }
        Ok((parsed, tenants))
    }

    /// Determines the caller of a request.
    pub(crate) fn authenticate(&self, headers: &HeaderMap) -> Result<Access, Box<Problem>> {
        let token = self.token_of(headers);
        let access = self.backend.authenticate(token).map_err(|refusal| {
            // The scheme itself may be a misplaced secret.
            if refusal.code != Code::Unauthenticated || !token.is_some_and(|it| it.contains(' ')) {
                return Problem::from_refusal(refusal, None);
            }
            let message = format!(
                "header Authorization: its scheme is unknown, or its token has a space; send `{} TOKEN`",
                self.scheme()
            );
            Problem::new(Code::Unauthenticated, message)
        })?;
        if self.conventions.has_logins {
            caller_names::check(&access, &self.settings)?;
        }
        Ok(access)
    }

    pub(crate) fn token_of<'h>(&self, headers: &'h HeaderMap) -> Option<&'h str> {
        headers::bearer_token(headers, self.scheme())
    }

    /// Returns the scheme that the clients of this service use.
    pub(crate) fn scheme(&self) -> &str {
        Some(&self.conventions.dialect.scheme[..]).filter(|it| !it.is_empty()).unwrap_or("Bearer")
    }

    /// Returns a reply to a request that did not reach the node.
    pub(crate) fn local_reply(
        &self,
        operation: &'static str,
        outcome: Result<Content, Box<Problem>>,
    ) -> Reply {
        Reply {
            operation,
            request_id: self.next_local_id(),
            position: self.backend.position(),
            repeated: false,
            outcome,
            media_type: "",
            headers: Vec::new(),
            call_permit: None,
            replaceable: false,
        }
    }

    /// Returns a reply with the node's answer. `render` converts the response to the protocol of
    /// the client.
    pub(crate) fn node_reply(
        &self,
        operation: &'static str,
        answer: Answer,
        render: impl FnOnce(Vec<u8>) -> Result<Content, Box<Problem>>,
    ) -> Reply {
        let outcome = match answer.outcome {
            Ok(response) => render(response),
            Err(refusal) => Err(Problem::from_refusal(refusal, answer.retry_after)),
        };
        let Answer { request_id, position, repeated, .. } = answer;
        Reply {
            operation,
            request_id,
            position,
            repeated,
            outcome,
            media_type: "",
            headers: Vec::new(),
            call_permit: None,
            replaceable: false,
        }
    }

    /// Counts a call as in flight, or rejects the call as overload. Handlers call this method after
    /// they have read the whole request, so that a few slow clients cannot block all others. Other
    /// limits bound the requests that are still being read.
    pub(crate) fn acquire_call(&self) -> Result<Permit, Box<Problem>> {
        if self.response_bytes.is_exhausted() {
            return Err(Problem::overloaded("response bytes"));
        }
        self.calls.try_acquire(1).ok_or_else(|| Problem::overloaded("requests"))
    }

    /// Returns a permit for response bytes, which counts none yet.
    pub(crate) fn empty_response_permit(&self) -> Permit {
        self.response_bytes.empty_permit()
    }

    /// Counts the bytes of a reply as in flight. If too many bytes are in flight, replaces a
    /// `replaceable` reply by an overload error.
    pub(crate) fn guard_response(
        &self,
        reply: &mut Reply,
        unsent: Option<Arc<UnsentResponses>>,
    ) -> ResponseGuard {
        let length = reply.outcome.as_ref().map_or(0, |content| content.bytes.len());
        let mut bytes = self.response_bytes.empty_permit();
        if !bytes.try_grow(length) {
            if reply.replaceable {
                reply.outcome = Err(Problem::overloaded("response bytes"));
            } else {
                bytes.grow_past_limit(length);
            }
        }
        ResponseGuard { _call: reply.call_permit.take(), bytes_permit: bytes, unsent }
    }

    /// Checks that a caller may call a method. No role replaces the signature of a webhook.
    pub(crate) fn authorize(
        &self,
        method: MethodId,
        headers: &RequestHeaders,
    ) -> Result<(), Box<Problem>> {
        let (info, caller) = (self.schema().info(method), &headers.caller);
        if self.service.webhook(method).is_some() {
            let message = format!("{} is a webhook; post a signed request to its route", info.name);
            return Err(Problem::new(Code::PermissionDenied, message));
        }
        // The settings can be newer than the code, and differ between nodes.
        if headers.kind == CallerKind::Jwt && info.lacks_decision() && !caller.has_role(ADMIN_ROLE)
        {
            let message = format!(
                "{} accepts no JWT, because its schema does not state who may call it; add the option \
                 `allow` or `public: false` (see docs/build/callers.md)",
                info.name
            );
            return Err(Problem::new(Code::PermissionDenied, message));
        }
        info.check_caller(caller).map_err(|refusal| Problem::from_refusal(refusal, None))
    }

    /// Waits until a call with these headers may begin. See [`Place::wait`].
    pub(crate) async fn wait_for_place(
        &self,
        method: MethodId,
        headers: &RequestHeaders,
        deadline: Instant,
    ) -> Result<Place<'_>, Box<Problem>> {
        let consistency =
            headers.consistency.as_ref().map_or(&Consistency::Linearizable, |it| &it.0);
        Place::wait(self, method, &headers.tenant, consistency, deadline).await
    }

    /// Passes a call to the node.
    pub(crate) async fn call(
        &self,
        place: Place<'_>,
        method: MethodId,
        headers: RequestHeaders,
        deadline: Instant,
        body: Vec<u8>,
    ) -> Result<Answer, Box<Problem>> {
        Ok(self.call_for_login(place, method, headers, deadline, body).await?.0)
    }

    /// Like [`call`](Self::call). Also returns the token, if the call has begun a login.
    pub(crate) async fn call_for_login(
        &self,
        place: Place<'_>,
        method: MethodId,
        headers: RequestHeaders,
        deadline: Instant,
        body: Vec<u8>,
    ) -> Result<(Answer, Option<Issued>), Box<Problem>> {
        self.authorize(method, &headers)?;
        let deadline = time_until(deadline)?;
        // Repeating a read is harmless, so the node need not store its idempotency key.
        let key = headers.key.filter(|_| !self.schema().info(method).read_only);
        let consistency =
            headers.consistency.map_or(Consistency::Linearizable, |(consistency, _)| consistency);
        let RequestHeaders { tenant, caller, kind, trace, login_token, .. } = headers;
        let long_request = (body.len() >= LONG_REQUEST_BYTES).then(|| body.clone());
        let mut call = Call { method, tenant, key, caller, consistency, deadline, body, trace };
        retries::describe(self, &mut call, kind);
        let login = LoginCall::begin(self, &mut call, (kind.is_person(), login_token))?;
        let mut answer = place.call(call).await;
        if let (Err(refusal), Some(request)) = (&mut answer.outcome, long_request) {
            longest_text::add_field(refusal, self.schema(), method, &request);
        }
        let issued = login.and_then(|login| login.finish(&mut answer.outcome));
        Ok((answer, issued))
    }

    /// Adds the standard headers to a response of the gRPC health or reflection service.
    pub(crate) fn set_standard_headers(&self, headers: &mut HeaderMap) {
        set_standard_headers(headers, self.next_local_id(), self.backend.position());
    }

    pub(crate) fn next_local_id(&self) -> String {
        format!("{LOCAL_ID_PREFIX}{}", self.local_ids.fetch_add(1, Ordering::Relaxed))
    }
}

/// Returns the error for a tenant that the token does not name.
pub(crate) fn forbidden_tenant(tenant: &str) -> Box<Problem> {
    let message = format!("the token is not valid for the tenant {tenant:?}");
    Problem::new(Code::PermissionDenied, message)
}

/// Returns the time until the deadline, or an error if it has passed.
pub(crate) fn time_until(deadline: Instant) -> Result<Duration, Box<Problem>> {
    let remaining = deadline.saturating_duration_since(Instant::now());
    if remaining.is_zero() {
        return Err(Problem::new(
            Code::DeadlineExceeded,
            "the deadline passed before the request was executed; the request had no effect",
        ));
    }
    Ok(remaining)
}

/// Sets the two headers that every response carries.
pub(crate) fn set_standard_headers(headers: &mut HeaderMap, request_id: String, position: String) {
    for (name, text) in [(&headers::REQUEST_ID, request_id), (&headers::POSITION, position)] {
        let mut value = header_value(text);
        // These values hardly ever repeat. HTTP/2 keeps sensitive values out of its compression
        // table, where they would evict the headers that do repeat.
        value.set_sensitive(true);
        headers.insert(name.clone(), value);
    }
}
