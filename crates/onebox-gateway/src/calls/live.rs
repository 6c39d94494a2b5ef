//! Live queries: a stream with the response to a read-only request, and each new response.
//!
//! The first response is that of an ordinary request. Then the client receives the results of a
//! query that runs again when its tenant has new events. It runs once for all clients that send the
//! same request.
//!
//! Invariant: a shared run has no caller, so its result cannot contain the rows of one. If the query
//! reads the caller, that run ends without a result, and each caller gets separate runs.

use std::hash::BuildHasher;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use http::Response;
use http::request::Parts;
use onebox_service::caller::needs_caller;
use onebox_service::{Caller, Code, MethodId, Refusal};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::backend::{Call, Consistency};
use crate::bounds::limiter::Permit;
use crate::calls::json_call::request_without_body;
use crate::erased;
use crate::protocols::json;
use crate::protocols::streams::{KEEP_ALIVE, Messages};
use crate::request::problem::Problem;
use crate::request::routes::RouteMatch;
use crate::state::gateway::Gateway;
use crate::state::live_queries::{Latest, Message, Query};

/// The shortest time between two runs of a query. If it takes long, the pause is longer.
const RUN_INTERVAL: Duration = Duration::from_millis(100);
/// The longest time for which a query waits for a change, before it looks whether it has clients.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The part of the time in which a slow query runs: one fifth.
const PAUSE_PER_RUN: u32 = 4;
/// The time limit of a run.
const RUN_TIME_MAX: Duration = Duration::from_secs(10);
/// Refusals with these codes are not results: the query soon runs again.
const TEMPORARY: [Code; 3] = [Code::Unavailable, Code::ResourceExhausted, Code::DeadlineExceeded];

/// Handles a request for a stream of responses. `head` counts the head of the request as in flight.
///
/// # Errors
/// The request is invalid, it is refused, or there are too many streams.
pub(crate) async fn stream(
    gateway: &Arc<Gateway>,
    parts: &Parts,
    route: &RouteMatch<'_>,
    method: MethodId,
    head: Permit,
) -> Result<Response<Body>, Box<Problem>> {
    let headers = gateway.admit_call(&parts.headers, method)?;
    let allowed = gateway.schema().info(method).check_caller(&headers.caller);
    allowed.map_err(|refusal| Problem::from_refusal(refusal, None))?;
    let (mut messages, response) = Messages::open(gateway, parts)?;
    let body = request_without_body(gateway, parts, route, method)?;
    let (tenant, caller) = (headers.tenant.clone(), headers.caller.clone());
    let query = Query { tenant, method, body: body.clone(), caller };
    let deadline = Instant::now() + headers.timeout;
    // The client subscribes first, so that it misses no change after the first response.
    let results = Results::of(gateway, query);
    let place = gateway.wait_for_place(method, &headers, deadline).await?;
    let answer = gateway.call(place, method, headers, deadline, body).await?;
    let first = match text_of(gateway, method, answer.outcome) {
        Ok(text) => text,
        Err(refusal) if TEMPORARY.contains(&refusal.code) => b":\n\n".to_vec(),
        Err(refusal) => return Err(Problem::from_refusal(refusal, None)),
    };
    // Each client has its own first response. The stream therefore keeps only a hash of it.
    let hash = gateway.live_queries.hasher.hash_one(&first[..]);
    if !messages.send(first).await {
        return Err(Problem::overloaded("response bytes"));
    }
    let gateway = Arc::clone(gateway);
    erased::spawn(run_stream(gateway, parts.clone(), method, hash, messages, results, head));
    Ok(response)
}

/// Sends each new result to a client. A slow client misses results, but not the last one.
async fn run_stream(
    gateway: Arc<Gateway>,
    parts: Parts,
    method: MethodId,
    first_hash: u64,
    mut messages: Messages,
    mut results: Results,
    _head: Permit,
) {
    let mut last: Option<Bytes> = None;
    let mut is_sent = true;
    let mut checked_at = Instant::now();
    while is_sent {
        let changed = tokio::select! {
            () = messages.closed() => return,
            changed = tokio::time::timeout(KEEP_ALIVE, results.changed(&gateway)) => changed,
        };
        let text = match changed {
            Ok(Ok(())) => {
                results.latest.borrow_and_update().as_ref().map(|message| message.text.clone())
            }
            // The node stops.
            Ok(Err(_)) => return,
            Err(_) => Some(Bytes::from_static(b":\n\n")),
        };
        let is_new = |text: &Bytes| match &last {
            Some(last) => text != last,
            None => gateway.live_queries.hasher.hash_one(&text[..]) != first_hash,
        };
        if let Some(text) = text.filter(|text| text.starts_with(b":") || is_new(text)) {
            is_sent = messages.send_shared(text.clone()).await;
            if !text.starts_with(b":") {
                last = Some(text);
            }
        }
        if checked_at.elapsed() >= KEEP_ALIVE {
            checked_at = Instant::now();
            let headers = gateway.parse_call_headers(&parts.headers, method);
            let info = gateway.schema().info(method);
            let is_allowed =
                headers.is_ok_and(|headers| info.check_caller(&headers.caller).is_ok());
            // A node without a leader has old data. The client connects to another one.
            is_sent &= is_allowed && gateway.backend.health().ready;
        }
    }
}

/// Formats the message with a result. Returns a refusal that is not a result.
fn text_of(
    gateway: &Gateway,
    method: MethodId,
    outcome: Result<Vec<u8>, Refusal>,
) -> Result<Vec<u8>, Refusal> {
    let json = json::response_json(gateway, method, &outcome?);
    let json = json.map_err(|problem| problem.refusal)?.bytes;
    Ok([b"data: ", &json[..], b"\n\n"].concat())
}

/// The results for one client.
struct Results {
    latest: watch::Receiver<Latest>,
    /// The query with the client's caller, while `latest` is from the shared query.
    fallback: Option<Query>,
}

impl Results {
    fn of(gateway: &Arc<Gateway>, query: Query) -> Results {
        if gateway.live_queries.is_personal(query.method) {
            return Results { latest: subscribe(gateway, query), fallback: None };
        }
        let shared = Query { caller: Caller::withheld(), ..query.clone() };
        Results { latest: subscribe(gateway, shared), fallback: Some(query) }
    }

    /// Waits for a result. Fails if the query has ended.
    async fn changed(&mut self, gateway: &Arc<Gateway>) -> Result<(), watch::error::RecvError> {
        let Err(ended) = self.latest.changed().await else { return Ok(()) };
        let own = self.fallback.take_if(|query| gateway.live_queries.is_personal(query.method));
        // The query may have a result already, if the caller has another stream.
        self.latest = subscribe(gateway, own.ok_or(ended)?);
        Ok(())
    }
}

/// Returns the results of a query, which another client may have started.
fn subscribe(gateway: &Arc<Gateway>, query: Query) -> watch::Receiver<Latest> {
    let mut queries = gateway.live_queries.lock();
    if let Some(sender) = queries.get(&query) {
        return sender.subscribe();
    }
    let (sender, receiver) = watch::channel(None);
    queries.insert(query.clone(), sender);
    let gateway = Arc::clone(gateway);
    erased::spawn(async move {
        let run = erased::spawn(run(Arc::clone(&gateway), query.clone()));
        if run.await.is_err() {
            // A panic. The clients connect again.
            gateway.live_queries.lock().remove(&query);
        }
    });
    receiver
}

/// Runs a query until it has no clients, or the node stops.
async fn run(gateway: Arc<Gateway>, query: Query) {
    // This node has published the events that cause a run, so a stale read sees them.
    let mut consistency = Consistency::Stale;
    loop {
        let running = gateway.live_queries.running.acquire().await;
        if gateway.live_queries.remove_if_unused(&query) {
            return;
        }
        let started = Instant::now();
        let call = Call {
            method: query.method,
            tenant: query.tenant.clone(),
            key: None,
            caller: query.caller.clone(),
            consistency: consistency.clone(),
            deadline: RUN_TIME_MAX,
            body: query.body.clone(),
            trace: None,
        };
        let answer = gateway.backend.call(call).await;
        drop(running);
        if query.caller.is_withheld()
            && answer.outcome.as_ref().is_err_and(|it| *it == needs_caller())
        {
            return gateway.live_queries.stop_sharing(&query);
        }
        let pause = RUN_INTERVAL.max(started.elapsed() * PAUSE_PER_RUN);
        let is_published = publish(&gateway, &query, answer.outcome);
        if is_published {
            // The first result counts towards the quota. Otherwise new streams could bypass it.
            consistency = Consistency::Rerun;
        }
        tokio::time::sleep(pause).await;
        loop {
            let (tenant, position) = (query.tenant.clone(), answer.position.clone());
            let changed = gateway.backend.changed(tenant, position, CHECK_INTERVAL).await;
            if changed.is_none() {
                gateway.live_queries.lock().remove(&query);
                return;
            }
            if gateway.live_queries.remove_if_unused(&query) {
                return;
            }
            if changed == Some(true) || !is_published {
                break;
            }
        }
    }
}

/// Passes a result to the clients if it is new. Returns false if the query must run again, because
/// there is no result, or too many response bytes are in flight.
fn publish(gateway: &Gateway, query: &Query, outcome: Result<Vec<u8>, Refusal>) -> bool {
    let text = match text_of(gateway, query.method, outcome) {
        Ok(text) => text,
        Err(refusal) if TEMPORARY.contains(&refusal.code) => return false,
        Err(refusal) => {
            let json = Problem::from_refusal(refusal, None).to_json(&*gateway.service, "");
            [b"event: problem\ndata: ", &json[..], b"\n\n"].concat()
        }
    };
    let mut permit = gateway.empty_response_permit();
    if !permit.try_grow(text.len()) {
        return false;
    }
    let message = Message { text: text.into(), _permit: Arc::new(permit) };
    let queries = gateway.live_queries.lock();
    let Some(sender) = queries.get(query) else { return true };
    sender.send_if_modified(|latest| {
        let is_new = latest.as_ref().is_none_or(|latest| latest.text != message.text);
        if is_new {
            *latest = Some(message);
        }
        is_new
    });
    true
}
