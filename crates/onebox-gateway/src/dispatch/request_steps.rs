//! The steps of every request, in either protocol: admits the request, runs its handler, counts and
//! logs the reply, and writes the response.
//!
//! Invariants: every response carries a request id and a position. Logs never contain bodies or
//! idempotency keys.

use std::sync::Arc;

use axum::body::Body;
use axum::middleware::Next;
use http::header::{self, HeaderValue};
use http::request::Parts;
use http::{Method, Request, Response, StatusCode, Version};
use onebox_service::{Code, MethodId};
use tokio::time::Instant;

use crate::backend::trace_context::TRACERESPONSE;
use crate::bounds::limits::OPEN_REQUEST_TIME_MAX;
use crate::calls::{call_stream, live};
use crate::dispatch::{grpc_request, json_request};
use crate::platform_routes::events;
use crate::protocols::{grpc, json, streams};
use crate::request::problem::Problem;
use crate::request::routes::RouteMatch;
use crate::request::targets::{CALLS_PATH, Target};
use crate::state::call_traces;
use crate::state::gateway::{Gateway, Protocol, Reply};

pub(crate) async fn handle(gateway: &Arc<Gateway>, request: Request<Body>) -> Response<Body> {
    let started = Instant::now();
    let (parts, body) = request.into_parts();
    let protocol = protocol_of(&parts);
    let mut reply = match (gateway.admit(&parts.uri, &parts.headers), protocol) {
        (Err(problem), _) => gateway.local_reply("(rejected)", Err(problem)),
        (Ok(head), _) if call_stream::is_requested(&parts, protocol) => {
            match Box::pin(call_stream::open(gateway, &parts, body, protocol, head)).await {
                Ok(response) => return response,
                Err(problem) => gateway.local_reply(CALLS_PATH, Err(problem)),
            }
        }
        (Ok(head), Protocol::Grpc) if parts.uri.path() == events::GRPC_PATH => {
            match Box::pin(events::grpc_stream(gateway, &parts, body, head)).await {
                Ok(response) => {
                    gateway.metrics.count_request(events::GRPC_PATH, "OK", started.elapsed());
                    return response;
                }
                Err(problem) => gateway.local_reply(events::GRPC_PATH, Err(problem)),
            }
        }
        (Ok(_head), Protocol::Grpc) => {
            Box::pin(grpc_request::handle(gateway, &parts, body, started)).await
        }
        (Ok(head), Protocol::Json) if let Some((route, query)) = stream_route(gateway, &parts) => {
            let operation =
                query.map_or(route.template, |method| gateway.schema().info(method).name);
            let stream = match query {
                Some(method) => Box::pin(live::stream(gateway, &parts, &route, method, head)).await,
                None if route.target == Target::Watches => {
                    live::stream_of_several(gateway, &parts, head)
                }
                None => Box::pin(events::stream(gateway, &parts, head)).await,
            };
            match stream {
                Ok(response) => {
                    gateway.metrics.count_request(operation, "OK", started.elapsed());
                    return response;
                }
                Err(problem) => gateway.local_reply(operation, Err(problem)),
            }
        }
        (Ok(_head), Protocol::Json) => json_request::handle(gateway, &parts, body, started).await,
    };
    let guard = gateway.guard_response(&mut reply, parts.extensions.get().cloned());
    let code = reply.outcome.as_ref().map_or_else(|problem| problem.refusal.code.name(), |_| "OK");
    let took = started.elapsed();
    gateway.metrics.count_request(reply.operation, code, took);
    log(&reply, protocol, started);
    let trace = call_traces::finish(gateway, &parts.headers, &reply, took);
    let mut response = match protocol {
        Protocol::Grpc => grpc::response(reply, guard),
        Protocol::Json => json::response(gateway, reply, guard, Some(&parts)),
    };
    // The idle connection of a refused watcher would still take one of the last places.
    if response.status() == StatusCode::TOO_MANY_REQUESTS
        && parts.version < Version::HTTP_2
        && streams::is_requested(&parts)
    {
        response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
    if let Some(trace) = trace {
        response.headers_mut().insert(TRACERESPONSE.clone(), trace);
    }
    response
}

/// Returns the route of a request for a stream, if the route supports streams, and the method of a
/// live query.
fn stream_route<'p>(
    gateway: &Gateway,
    parts: &'p Parts,
) -> Option<(RouteMatch<'p>, Option<MethodId>)> {
    if !streams::is_requested(parts) {
        return None;
    }
    let route = gateway.routes.find(&parts.method, parts.uri.path()).ok()?;
    match route.target {
        Target::Events | Target::Watches => Some((route, None)),
        Target::Method { id, has_body } => {
            (!has_body && gateway.schema().info(id).read_only).then_some((route, Some(id)))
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
        | Target::Receive
        | Target::ReadEvents
        | Target::Consumer(_)
        | Target::Admin
        | Target::Spec(_) => None,
    }
}

/// Passes a request on to a route that does not call the node.
pub(crate) async fn pass_on(
    gateway: &Gateway,
    request: Request<Body>,
    next: Next,
) -> Response<Body> {
    let problem = match gateway.admit(request.uri(), request.headers()) {
        Ok(_head) => {
            let response = tokio::time::timeout(OPEN_REQUEST_TIME_MAX, next.run(request));
            match response.await {
                Ok(response) => return response,
                Err(_) => Problem::new(Code::DeadlineExceeded, "the request is incomplete"),
            }
        }
        Err(problem) => problem,
    };
    let mut reply = gateway.local_reply("(rejected)", Err(problem));
    let guard = gateway.guard_response(&mut reply, None);
    json::response(gateway, reply, guard, None)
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
