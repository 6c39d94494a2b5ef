//! `GET /onebox/v1/events`: the committed events of a tenant, as pages or as a stream.
//!
//! Events are CloudEvents 1.0.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use http::header::{CONTENT_TYPE, HeaderValue};
use http::request::Parts;
use http::{Response, StatusCode};
use onebox_service::Code;
use onebox_service::delivery::{EventsPage, ReadEvents};
use prost::Message;
use tokio::time::Instant;

use crate::backend::EventsQuery;
use crate::bounds::limiter::Permit;
use crate::bounds::limits::{
    EVENTS_DEFAULT, EVENTS_MAX, EVENTS_PAGE_BYTES, EVENTS_STREAM_BYTES, EVENTS_WAIT_SECONDS_MAX,
    QUERY_PARAMETERS_MAX, REQUEST_ID_CHARS_MAX,
};
use crate::erased;
use crate::platform_routes::tenant_request::check_position_length;
use crate::protocols::grpc;
use crate::protocols::json::{RoutedRequest, parse_query};
use crate::protocols::streams::{KEEP_ALIVE, Messages};
use crate::request::body::RequestBody;
use crate::request::headers::{RequestHeaders, shown};
use crate::request::permissions::check_role;
use crate::request::problem::Problem;
use crate::request::targets::EVENTS_PATH;
use crate::state::gateway::{Content, Gateway, Protocol, Reply, time_until};

pub(crate) const GRPC_PATH: &str = "/onebox.v1.Events/Stream";
/// The encoded `FileDescriptorSet` of the gRPC services for events and for calls.
pub(crate) const DESCRIPTORS: &[u8] =
    include_bytes!(concat!(env!("OUT_DIR"), "/events.descriptors"));
/// The pause of a stream at the end of the log, for each open stream. All streams together thus
/// send at most 10,000 messages per second, which leaves the network threads time for requests.
const STREAM_INTERVAL: Duration = Duration::from_micros(100);
/// The role that may read events. They contain the data of all methods.
pub(crate) const ROLE: &str = "events";
/// The longest time for which a stream waits for an event, before it checks whether its token or a
/// message is due.
const WAIT: Duration = Duration::from_secs(1);

/// Handles a request for one page of events.
pub(crate) async fn page(
    gateway: &Gateway,
    request: RoutedRequest<'_>,
) -> Result<Reply, Box<Problem>> {
    let (headers, mut query) = parse(gateway, request.parts)?;
    let permit = gateway.acquire_call()?;
    // The wait extends the deadline.
    let remaining = time_until(request.started + headers.timeout + query.wait)?;
    query.bytes = EVENTS_PAGE_BYTES;
    let page = tokio::time::timeout(remaining, read(gateway, &headers.tenant, query)).await;
    let page =
        page.map_err(|_| Problem::new(Code::DeadlineExceeded, "no response before the deadline"))??;
    // The token may have ended during the wait.
    authorize(gateway, request.parts)?;
    let next = serde_json::Value::from(&page.next[..]);
    let mut fields = format!("\"next\":{next},\"isAtEnd\":{}", page.is_at_end);
    if !page.deleted_until.is_empty() {
        let position = serde_json::Value::from(&page.deleted_until[..]);
        fields += &format!(",\"deletedUntil\":{position}");
    }
    let bytes = page_json(&page, &fields);
    let content = Content { status: StatusCode::OK, bytes };
    let template = request.route.template;
    Ok(gateway.local_reply(template, Ok(content)).with_call_permit(permit, true))
}

/// Handles a request for a stream of events. `head` counts the head of the request as in flight.
///
/// # Errors
/// The request is invalid, or there are too many streams.
pub(crate) async fn stream(
    gateway: &Arc<Gateway>,
    parts: &Parts,
    head: Permit,
) -> Result<Response<Body>, Box<Problem>> {
    let (_, mut query) = parse(gateway, parts)?;
    if let Some(id) = parts.headers.get("last-event-id") {
        let id = id.to_str().map_err(|_| Problem::invalid("header Last-Event-ID is not ASCII"))?;
        query.after = Some(id.to_owned());
    }
    (query.limit, query.bytes) = (EVENTS_MAX, EVENTS_STREAM_BYTES);
    start_stream(gateway, parts, query, Protocol::Json, head).await
}

/// Handles a call of `onebox.v1.Events/Stream`, like [`stream`].
pub(crate) async fn grpc_stream(
    gateway: &Arc<Gateway>,
    parts: &Parts,
    body: Body,
    head: Permit,
) -> Result<Response<Body>, Box<Problem>> {
    let mut body = RequestBody::new(parts, body);
    let deadline = Instant::now() + authorize(gateway, parts)?.timeout;
    let (body, _bytes_permit) = grpc::read_message(gateway, &mut body, deadline).await?;
    let read = ReadEvents::decode(body);
    let read = read.map_err(|error| Problem::invalid(error.to_string()))?;
    let query = query_of(gateway, read, EVENTS_STREAM_BYTES)?;
    let mut response = start_stream(gateway, parts, query, Protocol::Grpc, head).await?;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    Ok(response)
}

async fn start_stream(
    gateway: &Arc<Gateway>,
    parts: &Parts,
    query: EventsQuery,
    protocol: Protocol,
    head: Permit,
) -> Result<Response<Body>, Box<Problem>> {
    let (mut messages, response) = Messages::open(gateway, parts)?;
    let tenant = authorize(gateway, parts)?.tenant;
    // An invalid request thus gets a normal response with an error.
    let first =
        read(gateway, &tenant, EventsQuery { wait: Duration::ZERO, ..query.clone() }).await?;
    let (gateway, parts) = (Arc::clone(gateway), parts.clone());
    erased::spawn(async move {
        let _head = head;
        let Err(problem) =
            run_stream(&gateway, &parts, &tenant, query, first, protocol, &mut messages).await;
        if let Protocol::Grpc = protocol {
            messages.end_grpc(&problem).await;
        }
    });
    Ok(response)
}

/// Sends events until the client disconnects, its token expires, or the node stops. The client then
/// continues at any node, after the last id that it received.
async fn run_stream(
    gateway: &Gateway,
    parts: &Parts,
    tenant: &str,
    query: EventsQuery,
    mut page: EventsPage,
    protocol: Protocol,
    messages: &mut Messages,
) -> Result<Infallible, Box<Problem>> {
    let (mut checked_at, mut is_due) = (Instant::now(), true);
    loop {
        if is_due || !page.events.is_empty() {
            authorize(gateway, parts)?;
            let bytes = match protocol {
                Protocol::Json => text_of(&page),
                Protocol::Grpc => grpc::frame(&page.encode_to_vec()).expect("pages are small"),
            };
            if !messages.send(bytes).await {
                return Err(Problem::overloaded("response bytes"));
            }
        }
        if page.is_at_end {
            // With many streams, each one collects events for a while and sends them together.
            tokio::time::sleep(STREAM_INTERVAL * gateway.streams.in_use_by_all() as u32).await;
        }
        is_due = checked_at.elapsed() >= KEEP_ALIVE;
        if is_due {
            checked_at = Instant::now();
        }
        let query = EventsQuery { after: Some(page.next), wait: WAIT, ..query.clone() };
        page = read(gateway, tenant, query).await?;
    }
}

/// Returns a JSON object with the events of a page, and with these further fields.
pub(crate) fn page_json(page: &EventsPage, fields: &str) -> Vec<u8> {
    let events: Vec<&[u8]> = page.events.iter().map(|event| &event.json[..]).collect();
    [b"{\"events\":[", &events.join(&b',')[..], b"],", fields.as_bytes(), b"}"].concat()
}

/// Formats the events. The last id is that of the position, even if no event has it, so that the
/// client does not search the same part of the log again.
fn text_of(page: &EventsPage) -> Vec<u8> {
    let events = page.events.iter();
    let events =
        events.flat_map(|event| [b"id: ", &event.id[..], b"\ndata: ", &event.json, b"\n\n"]);
    events.chain([b"id: ", page.next.as_bytes(), b"\n\n"]).collect::<Vec<&[u8]>>().concat()
}

/// Returns a page that a client may receive in any encoding.
pub(crate) async fn read(
    gateway: &Gateway,
    tenant: &str,
    query: EventsQuery,
) -> Result<EventsPage, Box<Problem>> {
    let mut page = read_with_tokens(gateway, tenant, query).await?;
    page.events.iter_mut().for_each(|event| event.sealed = None);
    Ok(page)
}

/// Like [`read`], and keeps the stored form of personal values, from which their order follows.
pub(crate) async fn read_with_tokens(
    gateway: &Gateway,
    tenant: &str,
    query: EventsQuery,
) -> Result<EventsPage, Box<Problem>> {
    let page = gateway.backend.events(tenant.to_owned(), query).await;
    page.map_err(|refusal| Problem::from_refusal(refusal, None))
}

fn authorize(gateway: &Gateway, parts: &Parts) -> Result<RequestHeaders, Box<Problem>> {
    let headers = gateway.parse_headers(&parts.headers)?;
    headers.reject_consistency(EVENTS_PATH)?;
    check_role(&headers.caller, ROLE, EVENTS_PATH)?;
    Ok(headers)
}

/// Checks a request in protobuf. `bytes` is the size at which a page ends.
pub(crate) fn query_of(
    gateway: &Gateway,
    mut read: ReadEvents,
    bytes: usize,
) -> Result<EventsQuery, Box<Problem>> {
    check_position_length(&read.after)?;
    read.types = full_names(gateway, &read.types)?;
    read.wait_ms = read.wait_ms.min(1_000 * EVENTS_WAIT_SECONDS_MAX as u32);
    if !(1..EVENTS_MAX as u32).contains(&read.limit) {
        read.limit = EVENTS_MAX as u32;
    }
    Ok(EventsQuery::of(read, bytes))
}

/// Returns the full names of event types.
pub(crate) fn full_names(gateway: &Gateway, names: &[String]) -> Result<Vec<String>, Box<Problem>> {
    if names.len() > QUERY_PARAMETERS_MAX {
        return Err(Problem::invalid(format!("use at most {QUERY_PARAMETERS_MAX} event types")));
    }
    names.iter().map(|name| full_name(gateway, name).map_err(Problem::invalid)).collect()
}

fn parse(gateway: &Gateway, parts: &Parts) -> Result<(RequestHeaders, EventsQuery), Box<Problem>> {
    let headers = authorize(gateway, parts)?;
    let mut query = EventsQuery {
        after: None,
        types: Vec::new(),
        limit: EVENTS_DEFAULT,
        bytes: EVENTS_PAGE_BYTES,
        wait: Duration::ZERO,
    };
    for (name, value) in parse_query(parts.uri.query().unwrap_or_default())? {
        let number = |max: usize| {
            let number = value.parse().ok().filter(|number| (1..=max).contains(number));
            number.ok_or_else(|| {
                Problem::invalid(format!("query parameter {name}: use a number from 1 to {max}"))
            })
        };
        match &*name {
            "after" if value.len() <= REQUEST_ID_CHARS_MAX => {
                query.after = Some(value.into_owned())
            }
            "type" => {
                query.types.push(full_name(gateway, &value).map_err(|problem| {
                    Problem::invalid(format!("query parameter type: {problem}"))
                })?)
            }
            "limit" => query.limit = number(EVENTS_MAX)?,
            "wait" => {
                query.wait = Duration::from_secs(number(EVENTS_WAIT_SECONDS_MAX as usize)? as u64)
            }
            _ => {
                return Err(Problem::invalid(format!(
                    "query parameter {name}: {EVENTS_PATH} has the parameters after, type, limit and wait"
                )));
            }
        }
    }
    Ok((headers, query))
}

/// Returns the full name of an event type. The package of the schema can be omitted.
fn full_name(gateway: &Gateway, name: &str) -> Result<String, String> {
    let package = gateway.schema().service.rsplit_once('.').map_or("", |(package, _)| package);
    let short = name.strip_prefix(package).and_then(|name| name.strip_prefix('.')).unwrap_or(name);
    if gateway.schema().events.iter().any(|event| event.name == short) {
        return Ok(format!("{package}.{short}"));
    }
    if name.starts_with("onebox.") {
        return Ok(shown(name).to_owned());
    }
    let names: Vec<&str> = gateway.schema().events.iter().map(|event| event.name).collect();
    Err(format!("there is no event {:?}; the events are {}", shown(name), names.join(", ")))
}
