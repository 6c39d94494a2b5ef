//! Reads the body of a request within its limits: the bytes of one body, the bytes of all bodies in
//! flight, and the deadline.
//!
//! An HTTP/1.1 client may send its whole body before it reads the response. The gateway therefore
//! discards the rest of a rejected body in the background, so that such a client sees the error and
//! not a connection reset.

use axum::body::{Body, HttpBody};
use bytes::Bytes;
use http::request::Parts;
use http::{Version, header};
use http_body_util::BodyExt;
use onebox_service::Code;
use std::sync::Arc;
use tokio::time::Instant;

use crate::bounds::limiter::{Limiter, Permit};
use crate::bounds::limits::{DISCARD_TIME_MAX, DISCARDED_BYTES_MAX};
use crate::erased;
use crate::request::compression::{self, GUNZIP_BYTES, Gunzip};
use crate::request::problem::Problem;

/// The body of a request, not yet read.
pub(crate) struct RequestBody {
    body: Body,
    content_length: Option<u64>,
    /// True if the gateway reads and discards the rest of the body when this value is dropped.
    discard_rest: bool,
    /// True while the client waits for `100 Continue`, which the first read sends.
    awaits_continue: bool,
    /// Whether the body is compressed. The first read reports an unsupported coding.
    is_gzip: Result<bool, Box<Problem>>,
    gunzip: Option<Box<Gunzip>>,
}

/// The limits for reading a body.
pub(crate) struct BodyLimits<'b> {
    pub(crate) bytes_max: usize,
    /// Limits the total bytes of all request bodies in flight.
    pub(crate) in_flight: &'b Arc<Limiter>,
    pub(crate) deadline: Instant,
}

impl RequestBody {
    pub(crate) fn new(parts: &Parts, body: Body) -> RequestBody {
        let content_length = parts
            .headers
            .get(header::CONTENT_LENGTH)
            .and_then(|value| value.to_str().ok()?.parse().ok());
        // Some clients see the error even if the rest is not discarded. HTTP/2 resets only the
        // stream, after the response. With `Expect: 100-continue`, the client has not sent the body
        // yet.
        let discard_rest = parts.version < Version::HTTP_2;
        let awaits_continue = parts.headers.contains_key(header::EXPECT);
        let is_gzip = compression::is_gzip(&parts.headers);
        RequestBody { body, content_length, discard_rest, awaits_continue, is_gzip, gunzip: None }
    }

    /// Returns the length that the header states, which is that of the compressed body.
    pub(crate) fn content_length(&self) -> Option<u64> {
        self.content_length
    }

    /// Returns the memory that reading the body takes, besides its chunks.
    pub(crate) fn overhead_bytes(&self) -> usize {
        if matches!(self.is_gzip, Ok(true)) { GUNZIP_BYTES } else { 0 }
    }

    /// Reads the whole body. The bytes of the body count as in flight until the returned permit is
    /// dropped.
    pub(crate) async fn read(
        &mut self,
        limits: &BodyLimits<'_>,
    ) -> Result<(Bytes, Permit), Box<Problem>> {
        if self.content_length.is_some_and(|length| length > limits.bytes_max as u64) {
            return Err(Problem::body_too_large(limits.bytes_max));
        }
        let mut permit = limits.in_flight.empty_permit();
        if self.overhead_bytes() > 0 && !permit.try_grow(self.overhead_bytes()) {
            return Err(Problem::overloaded("request bytes"));
        }
        // Most bodies arrive in one chunk, which needs no copy.
        let mut first = Bytes::new();
        let mut joined: Vec<u8> = Vec::new();
        while let Some(chunk) = self.next_chunk(limits.deadline).await? {
            let length = joined.len().max(first.len()) + chunk.len();
            if length > limits.bytes_max {
                return Err(Problem::body_too_large(limits.bytes_max));
            }
            if !permit.try_grow(chunk.len()) {
                return Err(Problem::overloaded("request bytes"));
            }
            if first.is_empty() {
                first = chunk;
            } else {
                if joined.is_empty() {
                    joined.extend_from_slice(&first);
                }
                joined.extend_from_slice(&chunk);
            }
        }
        Ok((if joined.is_empty() { first } else { Bytes::from(joined) }, permit))
    }

    /// Returns the next decompressed bytes. Cancelling the future loses none.
    pub(crate) async fn next_chunk(
        &mut self,
        deadline: Instant,
    ) -> Result<Option<Bytes>, Box<Problem>> {
        if self.is_gzip.is_err() {
            std::mem::replace(&mut self.is_gzip, Ok(false))?;
        }
        loop {
            if let Some(gunzip) = &mut self.gunzip
                && let Some(part) = gunzip.next_part()?
            {
                return Ok(Some(part));
            }
            match self.next_received(deadline).await? {
                Some(chunk) if matches!(self.is_gzip, Ok(true)) => {
                    self.gunzip.get_or_insert_with(Gunzip::new).input = chunk;
                }
                None if let Some(mut gunzip) = self.gunzip.take() => {
                    return gunzip.finish().map(|()| None);
                }
                plain => return Ok(plain),
            }
        }
    }

    async fn next_received(&mut self, deadline: Instant) -> Result<Option<Bytes>, Box<Problem>> {
        self.awaits_continue = false;
        loop {
            if self.body.is_end_stream() {
                return Ok(None);
            }
            match tokio::time::timeout_at(deadline, self.body.frame()).await {
                Err(_) => {
                    return Err(Problem::new(
                        Code::DeadlineExceeded,
                        "the deadline passed before the request body arrived; the request had no \
                         effect",
                    ));
                }
                Ok(None) => return Ok(None),
                Ok(Some(Err(error))) => {
                    return Err(Problem::invalid(format!("cannot read the request body: {error}")));
                }
                Ok(Some(Ok(frame))) => match frame.into_data() {
                    Ok(chunk) if chunk.is_empty() => {}
                    Ok(chunk) => return Ok(Some(chunk)),
                    Err(_trailers) => {}
                },
            }
        }
    }
}

impl Drop for RequestBody {
    fn drop(&mut self) {
        if !self.discard_rest || self.awaits_continue || self.body.is_end_stream() {
            return;
        }
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            let body = std::mem::take(&mut self.body);
            runtime.spawn(erased::task(tokio::time::timeout(DISCARD_TIME_MAX, discard(body))));
        }
    }
}

async fn discard(mut body: Body) {
    let mut bytes: u64 = 0;
    while let Some(Ok(frame)) = body.frame().await {
        bytes += frame.data_ref().map_or(0, |chunk| chunk.len() as u64);
        if bytes > DISCARDED_BYTES_MAX {
            return;
        }
    }
}
