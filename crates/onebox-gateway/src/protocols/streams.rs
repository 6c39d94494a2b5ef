//! Responses that do not end: server-sent events and gRPC streams.
//!
//! A client gets the next message only after it has read the previous one, so a slow client does not
//! occupy memory.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use http::header::{self, HeaderValue};
use http::request::Parts;
use http::{HeaderMap, Method, Response};
use http_body_util::BodyExt;
use http_body_util::channel::{Channel, Sender};
use tokio::sync::oneshot;

use crate::bounds::connections::{ConnectionPermit, Watching};
use crate::bounds::delivery::{ResponseGuard, UnsentResponses};
use crate::bounds::limiter::Permit;
use crate::request::problem::Problem;
use crate::state::gateway::Gateway;

/// The interval at which a stream checks its token again, and sends a message if it is idle.
pub(crate) const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// Returns true if the client requests a stream.
pub(crate) fn is_requested(parts: &Parts) -> bool {
    parts.method == Method::GET && is_accepted(&parts.headers)
}

/// Returns true if the client accepts server-sent events.
pub(crate) fn is_accepted(headers: &HeaderMap) -> bool {
    let accepts = |value: &HeaderValue| {
        value.to_str().is_ok_and(|accept| accept.contains("text/event-stream"))
    };
    headers.get(header::ACCEPT).is_some_and(accepts)
}

/// The sending side of a stream.
pub(crate) struct Messages {
    gateway: Arc<Gateway>,
    sender: Sender<Bytes, Infallible>,
    unsent: Option<Arc<UnsentResponses>>,
    /// Completes when the client has disconnected.
    closed: oneshot::Receiver<Infallible>,
    _permit: Permit,
    _watching: Option<Watching>,
}

impl Messages {
    /// Opens a stream. Returns the response with it.
    ///
    /// # Errors
    /// There are too many streams.
    pub(crate) fn open(
        gateway: &Arc<Gateway>,
        parts: &Parts,
    ) -> Result<(Messages, Response<Body>), Box<Problem>> {
        // A stream keeps its head, and must leave room for the heads of calls.
        if gateway.head_bytes.is_nearly_full() {
            return Err(Problem::overloaded("headers of streams"));
        }
        let permit =
            gateway.streams.try_acquire(1).ok_or_else(|| Problem::overloaded("streams"))?;
        let connection = parts.extensions.get::<Arc<ConnectionPermit>>();
        let watching = connection
            .map(|it| it.watch().ok_or_else(|| Problem::overloaded("connections with streams")))
            .transpose()?;
        let (sender, body) = Channel::<Bytes, Infallible>::new(1);
        let (alive, closed) = oneshot::channel();
        // The body is dropped when the client disconnects.
        let body = body.map_frame(move |frame| {
            let _ = &alive;
            frame
        });
        let mut response = Response::new(Body::new(body));
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("text/event-stream"));
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
        // nginx would hold back the messages until its buffer is full.
        headers.insert("x-accel-buffering", HeaderValue::from_static("no"));
        gateway.set_standard_headers(headers);
        let unsent = parts.extensions.get().cloned();
        let gateway = Arc::clone(gateway);
        Ok((
            Messages { gateway, sender, unsent, closed, _permit: permit, _watching: watching },
            response,
        ))
    }

    /// Sends text, which contains whole messages. Returns false if the stream must end: the client
    /// has disconnected, or too many response bytes are in flight.
    pub(crate) async fn send(&mut self, text: Vec<u8>) -> bool {
        let mut bytes_permit = self.gateway.empty_response_permit();
        if !bytes_permit.try_grow(text.len()) {
            return false;
        }
        let guard = ResponseGuard { _call: None, bytes_permit, unsent: self.unsent.clone() };
        self.sender.send_data(guard.attach_to(text)).await.is_ok()
    }

    /// Sends text whose bytes are already counted as in flight. Returns false if the client has
    /// disconnected.
    pub(crate) async fn send_shared(&mut self, text: Bytes) -> bool {
        let bytes_permit = self.gateway.empty_response_permit();
        let guard = ResponseGuard { _call: None, bytes_permit, unsent: self.unsent.clone() };
        self.sender.send_data(guard.attach_to_shared(text)).await.is_ok()
    }

    /// Ends a gRPC stream with an error.
    pub(crate) async fn end_grpc(self, problem: &Problem) {
        let code = tonic::Code::from(problem.refusal.code as i32);
        self.send_status(tonic::Status::new(code, &problem.refusal.message)).await;
    }

    /// Ends a gRPC stream without an error.
    pub(crate) async fn complete_grpc(self) {
        self.send_status(tonic::Status::ok("")).await;
    }

    async fn send_status(mut self, status: tonic::Status) {
        let mut trailers = HeaderMap::new();
        if status.add_header(&mut trailers).is_ok() {
            // The client may have disconnected.
            let _ = self.sender.send_trailers(trailers).await;
        }
    }

    /// Waits until the client has disconnected.
    pub(crate) async fn closed(&mut self) {
        let _ = (&mut self.closed).await;
    }
}
