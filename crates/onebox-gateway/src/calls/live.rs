//! Live queries: a stream with the response to a read-only request, and each new response. One
//! stream can carry several of them, because a browser opens few connections to a node.
//!
//! This file has the stream, `watch` has one client's part in a query, and `runs` runs a query for
//! all of its clients.

mod runs;
mod watch;

use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use http::header::AUTHORIZATION;
use http::request::Parts;
use http::{HeaderMap, Method, Response};
use onebox_service::{Code, MethodId};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use self::watch::Watch;
use crate::bounds::limiter::Permit;
use crate::bounds::limits::QUERY_PARAMETERS_MAX;
use crate::erased;
use crate::protocols::json::parse_query;
use crate::protocols::streams::{KEEP_ALIVE, Messages};
use crate::request::headers::shown;
use crate::request::problem::Problem;
use crate::request::routes::RouteMatch;
use crate::request::targets::Target;
use crate::state::gateway::Gateway;
use crate::state::live_queries::Message;

/// A message for the client, with the number of its watch in a stream of several. `None` ends the
/// stream.
type Update = (Option<usize>, Option<Message>);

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
    let mut watch =
        Watch::new(gateway, &parts.headers, route, parts.uri.query().unwrap_or_default(), method)?;
    let (mut messages, response) = Messages::open(gateway, parts)?;
    messages.send_shared(watch.begin().await?.text).await;
    let (updates, received) = mpsc::channel(1);
    let path = parts.uri.path_and_query().map(ToString::to_string).unwrap_or_default();
    erased::spawn(forward((watch, path), None, updates));
    let stream = Stream {
        gateway: Arc::clone(gateway),
        headers: parts.headers.clone(),
        methods: vec![method],
        is_of_several: false,
        _permits: vec![head],
    };
    erased::spawn(stream.run(messages, received));
    Ok(response)
}

/// Like [`stream`], for all parameters `path`. The refusal of one watch does not end the others.
pub(crate) fn stream_of_several(
    gateway: &Arc<Gateway>,
    parts: &Parts,
    head: Permit,
) -> Result<Response<Body>, Box<Problem>> {
    // Without a token, only the watches of public methods open.
    if parts.headers.contains_key(AUTHORIZATION)
        || !gateway.schema().methods.iter().any(|it| it.is_public)
    {
        gateway.parse_headers(&parts.headers)?;
    }
    let paths = parse_query(parts.uri.query().unwrap_or_default())?;
    if paths.is_empty() || paths.iter().any(|(name, _)| name != "path") {
        return Err(usage());
    }
    let further = gateway
        .streams
        .try_acquire(paths.len() - 1)
        .ok_or_else(|| Problem::overloaded("streams"))?;
    let (messages, response) = Messages::open(gateway, parts)?;
    let (updates, received) = mpsc::channel(1);
    let mut methods = Vec::new();
    for (number, (_, path)) in paths.iter().enumerate() {
        match watch_of(gateway, &parts.headers, path) {
            Ok(watch) => {
                methods.push(watch.method());
                erased::spawn(forward((watch, path.to_string()), Some(number), updates.clone()));
            }
            Err(problem) => {
                let refused = Message::of_problem(gateway, "refused", &problem);
                let updates = updates.clone();
                erased::spawn(async move { _ = updates.send((Some(number), Some(refused))).await });
            }
        }
    }
    methods.sort_unstable_by_key(|method| method.0);
    methods.dedup();
    let stream = Stream {
        gateway: Arc::clone(gateway),
        headers: parts.headers.clone(),
        methods,
        is_of_several: true,
        _permits: vec![head, further],
    };
    erased::spawn(stream.run(messages, received));
    Ok(response)
}

/// Returns the error for a request that opens no stream of several watches.
pub(crate) fn usage() -> Box<Problem> {
    Problem::invalid(format!(
        "send 1 to {QUERY_PARAMETERS_MAX} query parameters `path`, each with the encoded path of a \
         query, and the header Accept: text/event-stream"
    ))
}

fn watch_of(
    gateway: &Arc<Gateway>,
    headers: &HeaderMap,
    path: &str,
) -> Result<Watch, Box<Problem>> {
    let (path, query) = path.split_once('?').unwrap_or((path, ""));
    match gateway.routes.find(&Method::GET, path) {
        Ok(route @ RouteMatch { target: Target::Method { id, has_body: false }, .. })
            if gateway.schema().info(id).read_only =>
        {
            Watch::new(gateway, headers, &route, query, id)
        }
        Ok(_) | Err(_) => Err(Problem::invalid(format!(
            "{:?} is not the path of a query; GET / lists all routes",
            shown(path)
        ))),
    }
}

/// Passes the messages of a watch to its stream. A slow client misses results, but not the last one.
/// The stream ends if a push gives the path another request, so that the client connects again.
async fn forward(
    (mut watch, path): (Watch, String),
    number: Option<usize>,
    updates: mpsc::Sender<Update>,
) {
    let mut outdated = Box::pin(watch.outdated(path));
    loop {
        let message = tokio::select! {
            () = updates.closed() => return,
            () = &mut outdated => Ok(None),
            message = watch.next() => message,
        };
        let is_last = !matches!(message, Ok(Some(_)));
        let event = if number.is_some() { "refused" } else { "problem" };
        let message =
            message.unwrap_or_else(|it| Some(Message::of_problem(watch.gateway(), event, &it)));
        if updates.send((number, message)).await.is_err() || is_last {
            return;
        }
    }
}

struct Stream {
    gateway: Arc<Gateway>,
    headers: HeaderMap,
    methods: Vec<MethodId>,
    is_of_several: bool,
    _permits: Vec<Permit>,
}

impl Stream {
    async fn run(self, mut messages: Messages, mut updates: mpsc::Receiver<Update>) {
        let mut check_at = Instant::now() + KEEP_ALIVE;
        let mut is_open = true;
        while is_open {
            let update = tokio::select! {
                () = messages.closed() => return,
                update = timeout_at(check_at, updates.recv()) => update,
            };
            is_open = match update {
                _ if let Err(problem) = self.check_caller() => {
                    // Otherwise the client connects again: with a new token, or for its other watches.
                    if problem.refusal.code == Code::PermissionDenied && !self.is_of_several {
                        let message = Message::of_problem(&self.gateway, "problem", &problem);
                        messages.send_shared(message.text).await;
                    }
                    false
                }
                Ok(Some((Some(number), Some(message)))) => {
                    messages.send_shared(format!("id: {number}\n").into()).await
                        && messages.send_shared(message.text).await
                }
                Ok(Some((None, Some(message)))) => messages.send_shared(message.text).await,
                Ok(Some((_, None)) | None) => false,
                Err(_) => messages.send_shared(Bytes::from_static(b":\n\n")).await,
            };
            if Instant::now() >= check_at {
                check_at = Instant::now() + KEEP_ALIVE;
                // A node without a leader has old data. The client connects to another one.
                is_open &= self.gateway.backend.health().ready;
            }
        }
    }

    /// Checks the token again. A watch itself checks that its login has not ended.
    fn check_caller(&self) -> Result<(), Box<Problem>> {
        self.methods.iter().try_for_each(|method| {
            let headers = self.gateway.parse_call_headers(&self.headers, *method)?;
            self.gateway.authorize(*method, &headers)
        })
    }
}
