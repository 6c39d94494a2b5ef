//! The gRPC protocol: reads the message of a request, and writes a response.
//!
//! The framing follows the specification of gRPC over HTTP/2: a message has a prefix of one byte
//! for compression and four bytes for its length. Compressed messages are rejected.

use std::convert::Infallible;

use axum::body::Body;
use bytes::{BufMut, Bytes};
use http::Response;
use http::header::{self, HeaderMap, HeaderName, HeaderValue};
use http_body_util::{BodyExt, Full};
use onebox_service::Code;
use tokio::time::Instant;

use crate::bounds::delivery::ResponseGuard;
use crate::request::body::BodyLimits;
use crate::request::headers;
use crate::request::problem::Problem;
use crate::state::gateway::{Gateway, Reply, set_standard_headers};

/// The compression byte and the length before each message.
pub(crate) const PREFIX_BYTES: usize = 5;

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

pub(crate) fn body_limits(gateway: &Gateway, deadline: Instant) -> BodyLimits<'_> {
    BodyLimits {
        bytes_max: gateway.settings.body_bytes_max + PREFIX_BYTES,
        in_flight: &gateway.request_bytes,
        deadline,
    }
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
