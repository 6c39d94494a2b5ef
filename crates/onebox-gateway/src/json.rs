//! Handles HTTP/JSON requests: converts the path, query, headers and body to a call, and the answer
//! to JSON.

use std::borrow::Cow;

use axum::body::Body;
use bytes::Bytes;
use http::header;
use http::request::Parts;
use http::{HeaderMap, StatusCode};
use onebox_service::{Code, MethodId};
use percent_encoding::percent_decode_str;
use tokio::time::Instant;

use crate::body::{BodyLimits, RequestBody};
use crate::events;
use crate::gateway::{Content, Gateway, Reply};
use crate::headers::shown;
use crate::limiter::Permit;
use crate::limits::{EMPTY_OBJECT_BYTES_MAX, QUERY_PARAMETERS_MAX};
use crate::platform;
use crate::problem::Problem;
use crate::routes::{RouteError, RouteMatch, Target};
use crate::{call_stream, messages, specs, subscriptions, traces};

/// A request with its route.
pub(crate) struct RoutedRequest<'r> {
    pub(crate) parts: &'r Parts,
    pub(crate) route: RouteMatch<'r>,
    pub(crate) body: RequestBody,
    pub(crate) started: Instant,
}

pub(crate) async fn handle(
    gateway: &Gateway,
    parts: &Parts,
    body: Body,
    started: Instant,
) -> Reply {
    let body = RequestBody::new(parts, body);
    let route = match gateway.routes.find(&parts.method, parts.uri.path()) {
        Ok(route) => route,
        Err(error) => {
            return gateway.local_reply("unmatched", Err(route_problem(gateway, parts, error)));
        }
    };
    let (target, template) = (route.target, route.template);
    let request = RoutedRequest { parts, route, body, started };
    let result = match target {
        Target::Method { id, has_body } => call(gateway, request, id, has_body).await,
        Target::Index => {
            let index = Content { status: StatusCode::OK, bytes: gateway.index.to_vec() };
            Ok(Reply { replaceable: true, ..gateway.local_reply(template, Ok(index)) })
        }
        Target::Live => Ok(gateway.local_reply(template, Ok(platform::live()))),
        Target::Traces => traces::list(gateway, &request),
        Target::Ready => {
            Ok(gateway.local_reply(template, Ok(platform::ready(&gateway.backend.health()))))
        }
        Target::CreateTenant => platform::create_tenant(gateway, request).await,
        Target::Usage => Box::pin(crate::usage::report(gateway, request)).await,
        Target::ChangeQuota => Box::pin(crate::usage::change_quota(gateway, request)).await,
        Target::RequestOutcome => platform::request_outcome(gateway, request).await,
        Target::Events => events::page(gateway, request).await,
        Target::Calls => {
            gateway.parse_headers(&parts.headers).and(Err(call_stream::wrong_media_type()))
        }
        // These futures are large. Without a box, every request would move their bytes.
        Target::Subscription(route) => {
            Box::pin(subscriptions::handle(gateway, request, route)).await
        }
        Target::Message(route) => Box::pin(messages::handle(gateway, request, route)).await,
        Target::Admin => Box::pin(crate::admin::handle(gateway, request)).await,
        Target::Spec(method) => specs::handle_http(gateway, request, method).await,
    };
    let operation = match target {
        Target::Method { id, .. } => gateway.schema.info(id).name,
        Target::Index
        | Target::Live
        | Target::Traces
        | Target::Ready
        | Target::CreateTenant
        | Target::Usage
        | Target::ChangeQuota
        | Target::RequestOutcome
        | Target::Events
        | Target::Calls
        | Target::Subscription(_)
        | Target::Message(_)
        | Target::Admin
        | Target::Spec(_) => template,
    };
    result.unwrap_or_else(|problem| gateway.local_reply(operation, Err(problem)))
}

async fn call(
    gateway: &Gateway,
    mut request: RoutedRequest<'_>,
    method: MethodId,
    has_body: bool,
) -> Result<Reply, Box<Problem>> {
    let info = gateway.schema.info(method);
    let headers = gateway.parse_headers(&request.parts.headers)?;
    if !info.read_only {
        headers.reject_consistency(info.name)?;
    }
    let query = parse_query(request.parts.uri.query().unwrap_or_default())?;
    reject_misplaced_parameters(&query, &request.route, has_body)?;
    let deadline = request.started + headers.timeout;
    let (body, _bytes_permit) = if has_body {
        read_json(gateway, &mut request, deadline).await?
    } else {
        read_no_body(gateway, &mut request, deadline).await?
    };
    let encoded = encode(gateway, &request.route, method, &query, &body)?;
    drop(body);
    let permit = gateway.acquire_call()?;
    let answer = gateway.call(method, headers, deadline, encoded).await?;
    Ok(gateway
        .node_reply(info.name, answer, |response| response_json(gateway, method, &response))
        .with_call_permit(permit, info.read_only))
}

/// Encodes a request whose fields are all in the URL.
pub(crate) fn request_without_body(
    gateway: &Gateway,
    parts: &Parts,
    route: &RouteMatch<'_>,
    method: MethodId,
) -> Result<Vec<u8>, Box<Problem>> {
    let query = parse_query(parts.uri.query().unwrap_or_default())?;
    reject_misplaced_parameters(&query, route, false)?;
    encode(gateway, route, method, &query, b"")
}

fn encode(
    gateway: &Gateway,
    route: &RouteMatch<'_>,
    method: MethodId,
    query: &Parameters<'_>,
    body: &[u8],
) -> Result<Vec<u8>, Box<Problem>> {
    let fields: Vec<(&str, &str)> = route
        .variables
        .iter()
        .map(|(name, value)| (*name, value.as_ref()))
        .chain(query.iter().map(|(name, value)| (name.as_ref(), value.as_ref())))
        .collect();
    let encoded = gateway.service.request_from_json(method, or_empty_object(body), &fields);
    encoded.map_err(Problem::bad_request)
}

/// Converts an encoded response of a method to JSON.
pub(crate) fn response_json(
    gateway: &Gateway,
    method: MethodId,
    response: &[u8],
) -> Result<Content, Box<Problem>> {
    match gateway.service.response_to_json(method, response) {
        Ok(bytes) => Ok(Content { status: StatusCode::OK, bytes }),
        Err(error) => {
            let name = gateway.schema.info(method).name;
            Err(Problem::new(
                Code::Internal,
                format!("cannot convert the response of {name} to JSON: {error}"),
            ))
        }
    }
}

/// Reads a JSON body, which may be empty.
pub(crate) async fn read_json(
    gateway: &Gateway,
    request: &mut RoutedRequest<'_>,
    deadline: Instant,
) -> Result<(Bytes, Permit), Box<Problem>> {
    check_media_type(&request.parts.headers)?;
    let bytes_max = gateway.settings.body_bytes_max;
    let limits = BodyLimits { bytes_max, in_flight: &gateway.request_bytes, deadline };
    let (body, permit) = request.body.read(&limits).await?;
    // Browsers send bodies without a media type to other origins without asking for permission.
    if !body.is_empty() && !request.parts.headers.contains_key(header::CONTENT_TYPE) {
        let message = "the request has a body but no content-type; send application/json";
        return Err(Problem::unsupported_media_type(message.to_owned()));
    }
    Ok((body, permit))
}

/// An empty body means a request without fields, so that `curl -X POST` works.
pub(crate) fn or_empty_object(body: &[u8]) -> &[u8] {
    if body.is_empty() { b"{}" } else { body }
}

/// Rejects query parameters on a route that has none.
pub(crate) fn reject_query(request: &RoutedRequest<'_>) -> Result<(), Box<Problem>> {
    let query = parse_query(request.parts.uri.query().unwrap_or_default())?;
    match query.first() {
        None => Ok(()),
        Some((name, _)) => Err(Problem::invalid(format!(
            "query parameter {name}: {} has no query parameters",
            request.route.template
        ))),
    }
}

async fn read_no_body(
    gateway: &Gateway,
    request: &mut RoutedRequest<'_>,
    deadline: Instant,
) -> Result<(Bytes, Permit), Box<Problem>> {
    // Many clients send an empty object with each POST.
    let limits = BodyLimits {
        bytes_max: EMPTY_OBJECT_BYTES_MAX,
        in_flight: &gateway.request_bytes,
        deadline,
    };
    let refuse = || {
        let message = format!(
            "{} {} has no request body; its fields belong into the URL",
            request.parts.method, request.route.template
        );
        Problem::invalid(message)
    };
    match request.body.read(&limits).await {
        Ok((body, permit)) if [&b""[..], b"{}"].contains(&body.trim_ascii()) => {
            Ok((Bytes::new(), permit))
        }
        Ok(_) => Err(refuse()),
        Err(problem) if problem.status == StatusCode::PAYLOAD_TOO_LARGE => Err(refuse()),
        Err(problem) => Err(problem),
    }
}

fn route_problem(gateway: &Gateway, parts: &Parts, error: RouteError) -> Box<Problem> {
    let path = parts.uri.path();
    match error {
        RouteError::InvalidUtf8 { variable } => Problem::invalid(format!(
            "path variable {variable}: the value is not UTF-8 after percent-decoding"
        )),
        RouteError::MethodNotAllowed { allow } => Problem::method_not_allowed(
            format!("{} does not support {}; use {allow}", shown(path), parts.method),
            allow,
        ),
        RouteError::UnknownPath { closest } => {
            let is_grpc = path
                .strip_prefix('/')
                .and_then(|path| path.strip_prefix(gateway.schema.service))
                .is_some_and(|rest| rest.starts_with('/'));
            let hint = if is_grpc {
                "this is a gRPC method: use HTTP/2 and content-type application/grpc".to_owned()
            } else {
                format!("the closest route is {closest}; GET / lists all routes")
            };
            Problem::new(Code::NotFound, format!("no route matches this path; {hint}"))
        }
    }
}

fn check_media_type(headers: &HeaderMap) -> Result<(), Box<Problem>> {
    let Some(value) = headers.get(header::CONTENT_TYPE) else { return Ok(()) };
    let given = value.to_str().unwrap_or("(not ASCII)");
    let mut pieces = given.split(';').map(str::trim);
    let media_type = pieces.next().unwrap_or_default();
    let is_json = media_type.eq_ignore_ascii_case("application/json");
    let charsets = pieces
        .filter_map(|piece| piece.split_once('='))
        .filter(|(name, _)| name.trim().eq_ignore_ascii_case("charset"));
    let is_utf8 = charsets
        .map(|(_, value)| value.trim().trim_matches('"'))
        .all(|value| value.eq_ignore_ascii_case("utf-8"));
    if is_json && is_utf8 {
        return Ok(());
    }
    Err(Problem::unsupported_media_type(format!(
        "content-type {given} is not supported; send application/json in UTF-8"
    )))
}

type Parameters<'q> = Vec<(Cow<'q, str>, Cow<'q, str>)>;

/// Parses `name=value` pairs as HTML forms write them, where `+` is a space.
pub(crate) fn parse_query(query: &str) -> Result<Parameters<'_>, Box<Problem>> {
    // `form_urlencoded` replaces invalid UTF-8 instead of rejecting it.
    if percent_decode_str(query).decode_utf8().is_err() {
        return Err(Problem::invalid("the query string is not UTF-8 after percent-decoding"));
    }
    let parameters: Parameters<'_> =
        form_urlencoded::parse(query.as_bytes()).take(QUERY_PARAMETERS_MAX + 1).collect();
    if parameters.len() > QUERY_PARAMETERS_MAX {
        return Err(Problem::invalid(format!(
            "the query string has more than {QUERY_PARAMETERS_MAX} parameters"
        )));
    }
    Ok(parameters)
}

/// Rejects parameters that belong in the body or are already in the path. The service rejects
/// parameters that are not fields of the request.
fn reject_misplaced_parameters(
    query: &Parameters<'_>,
    route: &RouteMatch<'_>,
    has_body: bool,
) -> Result<(), Box<Problem>> {
    let in_path = |name: &str| route.variables.iter().any(|(variable, _)| *variable == name);
    let Some((name, _)) = query.iter().find(|(name, _)| has_body || in_path(name)) else {
        return Ok(());
    };
    let problem = if has_body {
        "this route has no query parameters; send the field in the body"
    } else {
        "the path already contains this field"
    };
    Err(Problem::invalid(format!("query parameter {name}: {problem}")))
}
