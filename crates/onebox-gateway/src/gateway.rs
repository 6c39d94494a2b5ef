//! Handles one HTTP/JSON or gRPC request: detects the protocol, calls the node, adds the headers
//! that every response has, and logs the request.
//!
//! Invariants: every response carries a request id and a position. Requests and bytes in flight are
//! bounded, and a response counts until the client has received it. Logs never contain bodies or
//! idempotency keys.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::body::Body;
use axum::middleware::{Next, from_fn};
use http::header::{self, HeaderMap, HeaderValue};
use http::request::Parts;
use http::{Method, Request, Response, StatusCode, Uri, Version};
use onebox_service::{Code, MethodId, Schema, Service};
use tokio::time::Instant;

use crate::backend::{Access, Answer, Backend, Call, Consistency};
use crate::call_stream::{self, Window};
use crate::delivery::{ResponseGuard, UnsentResponses};
use crate::headers::{self, RequestHeaders, header_value};
use crate::limiter::{Limiter, Permit};
use crate::limits::{
    FIELD_OVERHEAD_BYTES, GatewaySettings, HEADS_IN_FLIGHT_BYTES_MAX, OPEN_REQUEST_TIME_MAX,
    SPECS_RUNNING_MAX, STREAMS_MAX,
};
use crate::live::LiveQueries;
use crate::messages::{PROTOBUF, READ_EVENTS_PATH, RECEIVE_PATH};
use crate::metrics::{self, Metrics};
use crate::problem::Problem;
use crate::routes::{RouteMatch, Routes, Target};
use crate::shares::Shares;
use crate::specs::SpecRunner;
use crate::{
    events, grpc, health_and_reflection, json, live, local, pages, platform, streams, traces,
};

/// The prefix of the ids that the gateway assigns to requests that do not reach the node.
pub(crate) const LOCAL_ID_PREFIX: &str = "local-";

/// Returns a router for the service's routes and gRPC methods, health, reflection, the platform
/// routes and the pages of the backend.
///
/// # Panics
/// If `settings` do not pass [`GatewaySettings::check`], or if the schema has malformed or
/// conflicting routes. The build of a service rejects such schemas.
pub fn router(
    backend: Arc<dyn Backend>,
    settings: GatewaySettings,
    metrics: &Metrics,
) -> axum::Router {
    settings.check().expect("the caller has checked the settings");
    let gateway = Arc::new(Gateway::new(backend, settings, metrics.clone()));
    let router = health_and_reflection::mount(axum::Router::new(), &gateway);
    let router = pages::mount(router, gateway.backend.pages());
    let router = metrics::mount(router, &gateway, metrics);
    let shares = Arc::new(Shares::new(Arc::clone(&gateway)));
    let guard = Arc::clone(&shares);
    let router = router.layer(from_fn(move |request: Request<Body>, next: Next| {
        let guard = Arc::clone(&guard);
        async move { guard.pass_on(request, next).await }
    }));
    let origins = gateway.settings.cors_origins.clone();
    let router = router.fallback(move |request: Request<Body>| {
        let shares = shares.clone();
        async move { shares.handle(request).await }
    });
    pages::allow_origins(router, &origins)
}

/// The shared state of all requests. [`Shares`] creates copies with other limiters.
#[derive(Clone)]
pub(crate) struct Gateway {
    pub(crate) backend: Arc<dyn Backend>,
    pub(crate) service: Arc<dyn Service>,
    pub(crate) schema: &'static Schema,
    pub(crate) stream_window: Arc<Window>,
    /// The window of streamed reads. A client can make a read wait, so tenants do not share it.
    pub(crate) read_window: Arc<Window>,
    pub(crate) settings: GatewaySettings,
    pub(crate) routes: Arc<Routes>,
    /// Runs the specs that clients send. `None` if the node does not accept specs.
    pub(crate) specs: Option<Arc<dyn SpecRunner>>,
    pub(crate) specs_running: Arc<Limiter>,
    /// The body of `GET /`.
    pub(crate) index: Arc<[u8]>,
    pub(crate) request_bytes: Arc<Limiter>,
    pub(crate) head_bytes: Arc<Limiter>,
    pub(crate) response_bytes: Arc<Limiter>,
    pub(crate) calls: Arc<Limiter>,
    /// The streams of events and of live queries.
    pub(crate) streams: Arc<Limiter>,
    pub(crate) live_queries: Arc<LiveQueries>,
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
    fn new(backend: Arc<dyn Backend>, settings: GatewaySettings, metrics: Metrics) -> Gateway {
        let service = backend.service().clone();
        let schema = service.schema();
        let specs = backend.specs();
        Gateway {
            routes: Routes::new(schema, specs.is_some()).into(),
            index: platform::index(schema, specs.is_some(), &backend.pages()).into(),
            specs,
            specs_running: Limiter::new(SPECS_RUNNING_MAX),
            request_bytes: Limiter::new(settings.bodies_in_flight_bytes_max),
            head_bytes: Limiter::new(HEADS_IN_FLIGHT_BYTES_MAX),
            response_bytes: Limiter::new(settings.responses_in_flight_bytes_max),
            calls: Limiter::new(settings.calls_in_flight_max),
            streams: Limiter::new(STREAMS_MAX),
            live_queries: Arc::default(),
            local_ids: AtomicU64::new(1).into(),
            backend,
            service,
            schema,
            stream_window: Arc::default(),
            read_window: Arc::default(),
            settings,
            metrics,
        }
    }

    pub(crate) async fn handle(self: &Arc<Gateway>, request: Request<Body>) -> Response<Body> {
        let started = Instant::now();
        let (parts, body) = request.into_parts();
        let protocol = protocol_of(&parts);
        let mut reply = match (self.admit(&parts.uri, &parts.headers), protocol) {
            (Err(problem), _) => self.local_reply("(rejected)", Err(problem)),
            (Ok(head), _) if call_stream::is_requested(&parts, protocol) => {
                match Box::pin(call_stream::open(self, &parts, body, protocol, head)).await {
                    Ok(response) => return response,
                    Err(problem) => self.local_reply(call_stream::PATH, Err(problem)),
                }
            }
            (Ok(head), Protocol::Grpc) if parts.uri.path() == events::GRPC_PATH => {
                match Box::pin(events::grpc_stream(self, &parts, body, head)).await {
                    Ok(response) => {
                        self.metrics.count_request(events::GRPC_PATH, "OK", started.elapsed());
                        return response;
                    }
                    Err(problem) => self.local_reply(events::GRPC_PATH, Err(problem)),
                }
            }
            (Ok(_head), Protocol::Grpc) => grpc::handle(self, &parts, body, started).await,
            (Ok(head), Protocol::Json) if let Some((route, query)) = self.stream_route(&parts) => {
                let operation =
                    query.map_or(route.template, |method| self.schema.info(method).name);
                let stream = match query {
                    Some(method) => {
                        Box::pin(live::stream(self, &parts, &route, method, head)).await
                    }
                    None => Box::pin(events::stream(self, &parts, head)).await,
                };
                match stream {
                    Ok(response) => {
                        self.metrics.count_request(operation, "OK", started.elapsed());
                        return response;
                    }
                    Err(problem) => self.local_reply(operation, Err(problem)),
                }
            }
            (Ok(_head), Protocol::Json) => json::handle(self, &parts, body, started).await,
        };
        let guard = self.guard_response(&mut reply, parts.extensions.get().cloned());
        let code =
            reply.outcome.as_ref().map_or_else(|problem| problem.refusal.code.name(), |_| "OK");
        let took = started.elapsed();
        self.metrics.count_request(reply.operation, code, took);
        log(&reply, protocol, started);
        let trace = traces::finish(self, &parts.headers, &reply, took);
        let mut response = match protocol {
            Protocol::Grpc => grpc::response(reply, guard),
            Protocol::Json => self.http_response(reply, guard, parts.method == Method::HEAD),
        };
        if let Some(trace) = trace {
            response.headers_mut().insert(traces::TRACERESPONSE.clone(), trace);
        }
        response
    }

    /// Returns the route of a request for a stream, if the route supports streams, and the method of a
    /// live query.
    fn stream_route<'p>(&self, parts: &'p Parts) -> Option<(RouteMatch<'p>, Option<MethodId>)> {
        if !streams::is_requested(parts) {
            return None;
        }
        let route = self.routes.find(&parts.method, parts.uri.path()).ok()?;
        match route.target {
            Target::Events => Some((route, None)),
            Target::Method { id, has_body } => {
                (!has_body && self.schema.info(id).read_only).then_some((route, Some(id)))
            }
            Target::Index
            | Target::Live
            | Target::Traces
            | Target::Ready
            | Target::CreateTenant
            | Target::Usage
            | Target::ChangeQuota
            | Target::RequestOutcome
            | Target::Calls
            | Target::Subscription(_)
            | Target::Message(_)
            | Target::Admin
            | Target::Spec(_) => None,
        }
    }

    /// Passes a request on to a route that does not call the node.
    pub(crate) async fn pass_on(&self, request: Request<Body>, next: Next) -> Response<Body> {
        let problem = match self.admit(request.uri(), request.headers()) {
            Ok(_head) => {
                let response = tokio::time::timeout(OPEN_REQUEST_TIME_MAX, next.run(request));
                match response.await {
                    Ok(response) => return response,
                    Err(_) => Problem::new(Code::DeadlineExceeded, "the request is incomplete"),
                }
            }
            Err(problem) => problem,
        };
        let mut reply = self.local_reply("(rejected)", Err(problem));
        let guard = self.guard_response(&mut reply, None);
        self.http_response(reply, guard, false)
    }

    /// Checks the origin of a request, and counts its head as in flight.
    fn admit(&self, uri: &Uri, headers: &HeaderMap) -> Result<Permit, Box<Problem>> {
        if self.settings.cors_origins == pages::LOCAL {
            local::check(uri, headers)?;
        }
        if uri.path().starts_with("/health/") {
            // Load balancers must be able to ask also when too many requests are in flight.
            return Ok(self.head_bytes.empty_permit());
        }
        let fields = headers.iter().map(|(name, value)| name.as_str().len() + value.len());
        let target = uri.path().len() + uri.query().map_or(0, str::len);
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

    /// Like [`parse_headers`](Self::parse_headers). Also returns [`Access::tenants`].
    pub(crate) fn parse_headers_and_tenants(
        &self,
        headers: &HeaderMap,
    ) -> Result<(RequestHeaders, Vec<String>), Box<Problem>> {
        let Access { caller, tenants } = self.authenticate(headers)?;
        let mut parsed = RequestHeaders::parse(headers, &self.settings)?;
        parsed.caller = caller;
        match &tenants[..] {
            [] => {}
            [only] if !headers.contains_key("onebox-tenant") => parsed.tenant.clone_from(only),
            allowed if allowed.contains(&parsed.tenant) => {}
            _ => return Err(forbidden_tenant(&parsed.tenant)),
        }
        Ok((parsed, tenants))
    }

    /// Determines the caller of a request.
    pub(crate) fn authenticate(&self, headers: &HeaderMap) -> Result<Access, Box<Problem>> {
        let access = self.backend.authenticate(headers::bearer_token(headers));
        access.map_err(|refusal| Problem::from_refusal(refusal, None))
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
    fn guard_response(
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

    /// Passes a call to the node.
    pub(crate) async fn call(
        &self,
        method: MethodId,
        headers: RequestHeaders,
        deadline: Instant,
        body: Vec<u8>,
    ) -> Result<Answer, Box<Problem>> {
        self.schema
            .info(method)
            .check_caller(&headers.caller)
            .map_err(|refusal| Problem::from_refusal(refusal, None))?;
        let deadline = time_until(deadline)?;
        // Repeating a read is harmless, so the node need not store its idempotency key.
        let key = headers.key.filter(|_| !self.schema.info(method).read_only);
        let consistency =
            headers.consistency.map_or(Consistency::Linearizable, |(consistency, _)| consistency);
        let RequestHeaders { tenant, caller, trace, .. } = headers;
        let call = Call { method, tenant, key, caller, consistency, deadline, body, trace };
        Ok(self.backend.call(call).await)
    }

    /// Adds the standard headers to a response of the gRPC health or reflection service.
    pub(crate) fn set_standard_headers(&self, headers: &mut HeaderMap) {
        set_standard_headers(headers, self.next_local_id(), self.backend.position());
    }

    pub(crate) fn next_local_id(&self) -> String {
        format!("{LOCAL_ID_PREFIX}{}", self.local_ids.fetch_add(1, Ordering::Relaxed))
    }

    fn http_response(&self, reply: Reply, guard: ResponseGuard, head: bool) -> Response<Body> {
        let (status, media_type, bytes, problem) = match reply.outcome {
            Ok(content) if [RECEIVE_PATH, READ_EVENTS_PATH].contains(&reply.operation) => {
                (content.status, PROTOBUF, content.bytes, None)
            }
            Ok(content) => (content.status, "application/json", content.bytes, None),
            Err(problem) => {
                let json = problem.to_json(self.service.as_ref(), &reply.request_id);
                (problem.status, "application/problem+json", json, Some(problem))
            }
        };
        let length = bytes.len();
        let mut response =
            Response::new(if head { Body::empty() } else { Body::from(guard.attach_to(bytes)) });
        *response.status_mut() = status;
        let response_status = status;
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(media_type));
        set_standard_headers(headers, reply.request_id, reply.position);
        if head {
            headers.insert(header::CONTENT_LENGTH, HeaderValue::from(length));
        }
        if reply.repeated {
            headers.insert(headers::REPEATED.clone(), HeaderValue::from_static("true"));
        }
        if response_status == StatusCode::UNAUTHORIZED {
            headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        if let Some(delay) = problem.as_ref().and_then(|problem| problem.retry_after) {
            headers.insert(header::RETRY_AFTER, HeaderValue::from(round_up_to_seconds(delay)));
        }
        if let Some(allow) = problem.and_then(|problem| problem.allow) {
            headers.insert(header::ALLOW, header_value(allow));
        }
        response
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

/// Returns `Grpc` for an HTTP/2 POST with the media type `application/grpc` or
/// `application/grpc+...`.
fn protocol_of(parts: &Parts) -> Protocol {
    if parts.version != Version::HTTP_2 || parts.method != Method::POST {
        return Protocol::Json;
    }
    let media_type =
        parts.headers.get(header::CONTENT_TYPE).map_or(&b""[..], HeaderValue::as_bytes);
    match media_type.strip_prefix(b"application/grpc") {
        Some([] | [b'+' | b';' | b' ', ..]) => Protocol::Grpc,
        Some(_) | None => Protocol::Json,
    }
}

fn round_up_to_seconds(delay: Duration) -> u64 {
    (delay.as_secs() + u64::from(delay.subsec_nanos() > 0)).max(1)
}

fn log(reply: &Reply, protocol: Protocol, started: Instant) {
    let protocol = match protocol {
        Protocol::Grpc => "grpc",
        Protocol::Json => "http",
    };
    let (status, code) = match &reply.outcome {
        Ok(content) => (content.status.as_u16(), "OK"),
        Err(problem) => (problem.status.as_u16(), problem.refusal.code.name()),
    };
    match &reply.outcome {
        // No warnings for calls of unknown methods, because anybody can cause them.
        Err(problem)
            if problem.status.is_server_error() && problem.refusal.code != Code::Unimplemented =>
        {
            // The message of a schema's refusal may quote the request. Log its type instead.
            let detail = if problem.refusal.kind.is_empty() {
                problem.refusal.message.as_str()
            } else {
                problem.refusal.kind
            };
            tracing::warn!(
                request_id = %reply.request_id,
                method = reply.operation,
                protocol,
                status,
                code,
                detail,
                "request failed"
            );
        }
        Ok(_) | Err(_) => {
            let refusal = reply.outcome.as_ref().err().map(|problem| problem.refusal.kind);
            let micros = u64::try_from(started.elapsed().as_micros()).unwrap_or(u64::MAX);
            tracing::debug!(
                request_id = %reply.request_id,
                method = reply.operation,
                protocol,
                status,
                code,
                refusal,
                micros,
                "request completed"
            );
        }
    }
}
