//! Handles unary gRPC calls of every method in the schema, without generated code.
//!
//! The framing follows the specification of gRPC over HTTP/2: a message has a prefix of one byte
//! for compression and four bytes for its length. Compressed messages are rejected.

use std::convert::Infallible;

use axum::body::Body;
use bytes::{BufMut, Bytes};
use http::header::{self, HeaderMap, HeaderName, HeaderValue};
use http::request::Parts;
use http::{Response, StatusCode};
use http_body_util::{BodyExt, Full};
use onebox_service::{Code, MethodId};
use tokio::time::Instant;

use crate::body::{BodyLimits, RequestBody};
use crate::delivery::ResponseGuard;
use crate::gateway::{Content, Gateway, Reply, set_standard_headers};
use crate::headers;
use crate::problem::Problem;
use crate::specs::{self, SpecEncoding, SpecMethod};

/// The compression byte and the length before each message.
pub(crate) const PREFIX_BYTES: usize = 5;

pub(crate) async fn handle(
    gateway: &Gateway,
    parts: &Parts,
    body: Body,
    started: Instant,
) -> Reply {
    if let Some((operation, method)) = specs::grpc_method(gateway, parts.uri.path()) {
        let body = RequestBody::new(parts, body);
        let result = call_specs(gateway, &parts.headers, body, (operation, method), started).await;
        return result.unwrap_or_else(|problem| gateway.local_reply(operation, Err(problem)));
    }
    let Some(method) = method_of(gateway, parts.uri.path()) else {
        let message = format!(
            "this method does not exist; the node serves {}; gRPC reflection lists its methods",
            gateway.schema.service
        );
        let problem = Problem::new(Code::Unimplemented, message);
        return gateway.local_reply("unmatched", Err(problem));
    };
    let body = RequestBody::new(parts, body);
    let result = call(gateway, &parts.headers, body, method, started).await;
    result.unwrap_or_else(|problem| {
        gateway.local_reply(gateway.schema.info(method).name, Err(problem))
    })
}

/// Converts a reply to a gRPC response. An error has headers only, without a message.
pub(crate) fn response(reply: Reply, guard: ResponseGuard) -> Response<Body> {
    let problem = match reply.outcome {
        Err(problem) => problem,
        Ok(content) => match frame(&content.bytes) {
            Some(frame) => {
                return success(
                    guard.attach_to(frame),
                    reply.request_id,
                    reply.position,
                    reply.repeated,
                );
            }
            None => Problem::new(Code::Internal, "the response exceeds 4 GiB, the limit of gRPC"),
        },
    };
    let (message, details) = problem.to_grpc(&reply.request_id);
    let status = tonic::Status::with_details(
        tonic::Code::from(problem.refusal.code as i32),
        message,
        details.into(),
    );
    let mut response = status.into_http::<Body>();
    set_standard_headers(response.headers_mut(), reply.request_id, reply.position);
    response
}

async fn call(
    gateway: &Gateway,
    headers: &HeaderMap,
    mut body: RequestBody,
    method: MethodId,
    started: Instant,
) -> Result<Reply, Box<Problem>> {
    let info = gateway.schema.info(method);
    let headers = gateway.parse_headers(headers)?;
    if !info.read_only {
        headers.reject_consistency(info.name)?;
    }
    let deadline = started + headers.timeout;
    let (body, _bytes_permit) = body.read(&body_limits(gateway, deadline)).await?;
    let request = gateway
        .service
        .request_from_binary(method, message_of(&body)?)
        .map_err(Problem::bad_request)?;
    drop(body);
    let permit = gateway.acquire_call()?;
    let answer = gateway.call(method, headers, deadline, request).await?;
    Ok(gateway
        .node_reply(info.name, answer, |bytes| Ok(Content { status: StatusCode::OK, bytes }))
        .with_call_permit(permit, info.read_only))
}

async fn call_specs(
    gateway: &Gateway,
    headers: &HeaderMap,
    mut body: RequestBody,
    (operation, method): (&'static str, SpecMethod),
    started: Instant,
) -> Result<Reply, Box<Problem>> {
    let headers = gateway.parse_headers(headers)?;
    headers.reject_consistency(operation)?;
    let deadline = started + headers.timeout;
    let (body, _bytes_permit) = body.read(&body_limits(gateway, deadline)).await?;
    let request = message_of(&body)?.to_vec();
    specs::call(gateway, operation, method, SpecEncoding::Binary, request, deadline).await
}

pub(crate) fn body_limits(gateway: &Gateway, deadline: Instant) -> BodyLimits<'_> {
    BodyLimits {
        bytes_max: gateway.settings.body_bytes_max + PREFIX_BYTES,
        in_flight: &gateway.request_bytes,
        deadline,
    }
}

fn method_of(gateway: &Gateway, path: &str) -> Option<MethodId> {
    let (service, method) = path.strip_prefix('/')?.split_once('/')?;
    if service != gateway.schema.service {
        return None;
    }
    gateway.schema.method(method)
}

/// Returns the only message in the body of a unary request.
pub(crate) fn message_of(body: &[u8]) -> Result<&[u8], Box<Problem>> {
    let Some((prefix, rest)) = body.split_first_chunk::<PREFIX_BYTES>() else {
        return Err(Problem::invalid("the request body contains no gRPC message"));
    };
    let [compressed, length @ ..] = *prefix;
    if compressed != 0 {
        return Err(Problem::new(
            Code::Unimplemented,
            "compressed messages are not supported; send grpc-encoding: identity",
        ));
    }
    let length = u32::from_be_bytes(length) as usize;
    if rest.len() != length {
        let message = format!(
            "the request body must contain one gRPC message; the message prefix states {length} \
             bytes, but {} bytes follow",
            rest.len()
        );
        return Err(Problem::invalid(message));
    }
    Ok(rest)
}

/// Adds the prefix to a message. Returns `None` if its length does not fit.
pub(crate) fn frame(message: &[u8]) -> Option<Vec<u8>> {
    let length = u32::try_from(message.len()).ok()?;
    let mut frame = Vec::with_capacity(PREFIX_BYTES + message.len());
    frame.put_u8(0);
    frame.put_u32(length);
    frame.put_slice(message);
    Some(frame)
}

fn success(frame: Bytes, request_id: String, position: String, repeated: bool) -> Response<Body> {
    let mut trailers = HeaderMap::with_capacity(1);
    trailers.insert(HeaderName::from_static("grpc-status"), HeaderValue::from_static("0"));
    let body =
        Full::new(frame).with_trailers(std::future::ready(Some(Ok::<_, Infallible>(trailers))));
    let mut response = Response::new(Body::new(body));
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    set_standard_headers(headers, request_id, position);
    if repeated {
        headers.insert(headers::REPEATED.clone(), HeaderValue::from_static("true"));
    }
    response
}
