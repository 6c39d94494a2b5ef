//! Streams of calls, in gRPC and in newline-delimited JSON. See docs/build/streams.md.
//!
//! The calls that have arrived travel to the node as one batch. A task per batch encodes the
//! answers, so a client that does not read never occupies the node's [`Window`].
//!
//! Invariants: responses have the order of the requests. A stream never has reads and writes in
//! flight together. A stream sends the responses to all started calls before it ends.

mod batch;
mod input;
mod wire;

use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use http::header::{CONTENT_TYPE, EXPECT, HeaderMap, HeaderValue};
use http::request::Parts;
use http::{Method, Response, Version};
use onebox_service::Code;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use self::batch::{Batch, Kind};
use self::input::Input;
use crate::bounds::delivery::ResponseGuard;
use crate::bounds::limiter::{Limiter, Permit};
use crate::bounds::limits::{
    STREAM_BATCHES_MAX, STREAM_PAUSE, STREAM_STOP_CHECK_INTERVAL, STREAM_UNSENT_BYTES_MAX,
    WINDOW_SLOTS_MAX,
};
use crate::bounds::window::{self, Window};
use crate::erased;
use crate::protocols::streams::Messages;
use crate::request::body::RequestBody;
use crate::request::problem::Problem;
use crate::request::targets::CALLS_PATH;
use crate::state::gateway::{Gateway, Protocol};

const GRPC_PATH: &str = "/onebox.v1.Calls/Stream";
const NDJSON: &str = "application/x-ndjson";

/// The future responses of a batch, and its slots in the window of its stream.
type Started = (JoinHandle<Bytes>, OwnedSemaphorePermit);

/// Returns true if the request opens a stream of calls.
pub(crate) fn is_requested(parts: &Parts, protocol: Protocol) -> bool {
    let is_ndjson = |value: &HeaderValue| {
        let media_type = value.to_str().ok().and_then(|value| value.split(';').next());
        media_type.is_some_and(|media_type| media_type.trim().eq_ignore_ascii_case(NDJSON))
    };
    match protocol {
        Protocol::Grpc => parts.uri.path() == GRPC_PATH,
        Protocol::Json => {
            parts.uri.path() == CALLS_PATH
                && parts.method == Method::POST
                && parts.headers.get(CONTENT_TYPE).is_some_and(is_ndjson)
        }
    }
}

/// Returns the error for a request to [`CALLS_PATH`] that does not open a stream.
pub(crate) fn wrong_media_type() -> Box<Problem> {
    Problem::unsupported_media_type(format!("send one call per line, with content-type {NDJSON}"))
}

/// Opens a stream. `head` counts the head of the request as in flight.
///
/// # Errors
/// The headers are invalid, the node stops, or there are too many streams.
pub(crate) async fn open(
    gateway: &Arc<Gateway>,
    parts: &Parts,
    body: Body,
    protocol: Protocol,
    head: Permit,
) -> Result<Response<Body>, Box<Problem>> {
    let mut input = Input::new(gateway, RequestBody::new(parts, body), protocol);
    if gateway.parse_headers(&parts.headers)?.key.is_some() {
        return Err(Problem::invalid("header Idempotency-Key: send a key with each call instead"));
    }
    check_running(gateway)?;
    let (messages, mut response) = Messages::open(gateway, parts)?;
    let media_type = match protocol {
        Protocol::Grpc => "application/grpc",
        Protocol::Json => NDJSON,
    };
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
    if parts.version < Version::HTTP_2 {
        // nginx stops sending a body as soon as the response begins.
        input.fill_if_short().await?;
    }
    if parts.headers.contains_key(EXPECT) {
        // The first read sends `100 Continue`, which must precede the response.
        input.fill().await?;
    }
    let stream = CallStream {
        gateway: Arc::clone(gateway),
        headers: parts.headers.clone(),
        protocol,
        input,
        slots: Arc::new(Semaphore::new(WINDOW_SLOTS_MAX as usize)),
        unsent_bytes: Limiter::new(STREAM_UNSENT_BYTES_MAX),
        _head: head,
    };
    erased::spawn(stream.run(messages));
    Ok(response)
}

struct CallStream {
    gateway: Arc<Gateway>,
    headers: HeaderMap,
    protocol: Protocol,
    input: Input,
    /// Limits the calls whose responses are not sent yet.
    slots: Arc<Semaphore>,
    unsent_bytes: Arc<Limiter>,
    _head: Permit,
}

impl CallStream {
    async fn run(mut self, mut messages: Messages) {
        let gateway = Arc::clone(&self.gateway);
        let (sender, batches) = mpsc::channel(STREAM_BATCHES_MAX);
        let start = async {
            let ended = tokio::select! {
                ended = self.start_batches(&sender) => ended,
                stopped = wait_for_stop(&gateway) => stopped,
            };
            drop(sender);
            Ok(ended)
        };
        let Ok((ended, ())) = tokio::try_join!(start, send_responses(batches, &mut messages))
        else {
            return;
        };
        match (self.protocol, ended) {
            (Protocol::Grpc, Ok(())) => messages.complete_grpc().await,
            (Protocol::Grpc, Err(problem)) => messages.end_grpc(&problem).await,
            (Protocol::Json, Ok(())) => {}
            (Protocol::Json, Err(problem)) => {
                messages.send_shared(wire::end_line(&gateway, &problem).into()).await;
            }
        }
    }

    /// Starts calls until the request body ends. Cancelling the future loses no started batch.
    async fn start_batches(&mut self, started: &mpsc::Sender<Started>) -> Result<(), Box<Problem>> {
        let mut last = Kind::Writes;
        while self.input.fill().await? {
            let Ok(place) = started.reserve().await else { break };
            while self.unsent_bytes.is_exhausted() || self.gateway.response_bytes.pauses_streams() {
                sleep(STREAM_PAUSE).await;
            }
            let batch = Batch::take(&self.gateway, &self.headers, &mut self.input, self.protocol)?;
            if let Some(kind) = batch.kind()
                && !std::mem::replace(&mut last, kind).overlaps_with(kind)
            {
                // All slots are free when all earlier calls have completed.
                drop(window::acquire(&self.slots, WINDOW_SLOTS_MAX).await);
            }
            let own_slots = window::acquire(&self.slots, batch.slots()).await;
            let window = self.window_of(&batch);
            let shared_slots = window.acquire(batch.slots()).await;
            check_running(&self.gateway)?;
            place.send((self.start(batch, window, shared_slots), own_slots));
            // Messages between nodes use the same threads, and must not wait for many batches.
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    fn window_of(&self, batch: &Batch) -> Arc<Window> {
        match batch.kind() {
            // A slow `prepare` must not shrink the window of other tenants.
            Some(Kind::Reads | Kind::Prepared) => Arc::clone(&self.gateway.read_window),
            Some(Kind::Writes | Kind::Imports) | None => {
                self.gateway.streamed_writes.window_of(batch.partition(&self.gateway))
            }
        }
    }

    fn start(
        &self,
        mut batch: Batch,
        window: Arc<Window>,
        slots: OwnedSemaphorePermit,
    ) -> JoinHandle<Bytes> {
        let (gateway, protocol) = (Arc::clone(&self.gateway), self.protocol);

        let mut unsent = self.unsent_bytes.empty_permit();
        let started = Instant::now();
        let answers = batch.start(&gateway);
        erased::spawn(async move {
            let answers = answers.await;
            let took = started.elapsed();
            for (method, slots) in batch.slots_of_writes() {
                gateway.streamed_writes.observe(*method, *slots, took, &window);
            }
            let responses = batch.encode(&gateway, answers, protocol);
            unsent.grow_past_limit(responses.len());
            let bytes_permit = gateway.empty_response_permit();
            let guard = ResponseGuard { _call: Some(unsent), bytes_permit, unsent: None };
            let responses = guard.attach_to(responses);
            gateway.metrics.count_request(CALLS_PATH, "OK", took);
            window.release(slots, took);
            responses
        })
    }
}

/// Sends the responses of each batch. Fails if the client has disconnected or the runtime ends.
async fn send_responses(
    mut batches: mpsc::Receiver<Started>,
    messages: &mut Messages,
) -> Result<(), ()> {
    while let Some((responses, _slots)) = batches.recv().await {
        let responses = responses.await.map_err(drop)?;
        if !responses.is_empty() && !messages.send_shared(responses).await {
            return Err(());
        }
    }
    Ok(())
}

async fn wait_for_stop(gateway: &Gateway) -> Result<(), Box<Problem>> {
    loop {
        sleep(STREAM_STOP_CHECK_INTERVAL).await;
        check_running(gateway)?;
    }
}

fn check_running(gateway: &Gateway) -> Result<(), Box<Problem>> {
    if gateway.backend.accepts_streams() {
        return Ok(());
    }
    let message = "this node starts or stops; the calls without a response had no effect; send \
         them to another node";
    Err(Problem::new(Code::Unavailable, message))
}
