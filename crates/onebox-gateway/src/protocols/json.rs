//! The HTTP/JSON protocol: reads the query and the body of a request, and writes a response.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use http::header::{self, HeaderValue};
use http::request::Parts;
use http::{HeaderMap, Method, Response, StatusCode};
use onebox_service::{BadRequest, Code, MethodId};
use percent_encoding::percent_decode_str;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use tokio::time::Instant;

use crate::bounds::delivery::ResponseGuard;
use crate::bounds::limiter::Permit;
use crate::bounds::limits::QUERY_PARAMETERS_MAX;
use crate::request::body::{BodyLimits, RequestBody};
use crate::request::caching;
use crate::request::dialect;
use crate::request::headers::{self, PROTOBUF, header_value};
use crate::request::problem::Problem;
use crate::request::routes::RouteMatch;
use crate::request::targets::{READ_EVENTS_PATH, RECEIVE_PATH};
use crate::state::gateway::{Content, Gateway, Reply, set_standard_headers};

/// A request with its route.
pub(crate) struct RoutedRequest<'r> {
    pub(crate) parts: &'r Parts,
    pub(crate) route: RouteMatch<'r>,
    pub(crate) body: RequestBody,
    pub(crate) started: Instant,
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
            let name = gateway.schema().info(method).name;
            Err(Problem::new(
                Code::Internal,
                format!("cannot convert the response of {name} to JSON: {error}"),
            ))
        }
    }
}

/// Reads a JSON body, which may be empty.
pub(crate) fn read_json(
    gateway: &Gateway,
    request: &mut RoutedRequest<'_>,
    deadline: Instant,
) -> impl Future<Output = Result<(Bytes, Permit), Box<Problem>>> {
    read_json_up_to(gateway, request, deadline, gateway.settings.body_bytes_max)
}

/// Like [`read_json`], with another limit.
pub(crate) async fn read_json_up_to(
    gateway: &Gateway,
    request: &mut RoutedRequest<'_>,
    deadline: Instant,
    bytes_max: usize,
) -> Result<(Bytes, Permit), Box<Problem>> {
    check_media_type(&request.parts.headers)?;
    let limits = BodyLimits { bytes_max, in_flight: &gateway.request_bytes, deadline };
    let (body, permit) = request.body.read(&limits).await?;
    // Browsers send bodies without a media type to other origins without asking for permission.
    if !body.is_empty() && !request.parts.headers.contains_key(header::CONTENT_TYPE) {
        let message = "the request has a body but no content-type; send application/json";
        return Err(Problem::unsupported_media_type(message.to_owned()));
    }
    Ok((body.slice_ref(without_mark(&body)?), permit))
}

/// Removes the byte order mark that some editors and libraries write (RFC 8259, section 8.1).
pub(crate) fn without_mark(json: &[u8]) -> Result<&[u8], Box<Problem>> {
    if onebox_input::text::is_utf16(json) {
        return Err(Problem::invalid("the JSON is in UTF-16; send it in UTF-8"));
    }
    Ok(onebox_input::text::without_mark(json))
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

fn check_media_type(headers: &HeaderMap) -> Result<(), Box<Problem>> {
    let Some(value) = headers.get(header::CONTENT_TYPE) else { return Ok(()) };
    if value == "application/json" {
        return Ok(());
    }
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

pub(crate) type Parameters<'q> = Vec<(Cow<'q, str>, Cow<'q, str>)>;

/// Parses the query string of a platform route.
pub(crate) fn parse_query(query: &str) -> Result<Parameters<'_>, Box<Problem>> {
    let parameters = parse_fields(query)?;
    if parameters.len() > QUERY_PARAMETERS_MAX {
        return Err(Problem::invalid(format!(
            "the query string has more than {QUERY_PARAMETERS_MAX} parameters"
        )));
    }
    Ok(parameters)
}

/// Parses `name=value` pairs as HTML forms write them, where `+` is a space. Only the size of a
/// request's head limits their number.
pub(crate) fn parse_fields(query: &str) -> Result<Parameters<'_>, Box<Problem>> {
    if query.is_empty() {
        return Ok(Vec::new());
    }
    // `form_urlencoded` replaces invalid UTF-8 instead of rejecting it.
    if percent_decode_str(query).decode_utf8().is_err() {
        return Err(Problem::invalid("the query string is not UTF-8 after percent-decoding"));
    }
    Ok(form_urlencoded::parse(query.as_bytes()).collect())
}

/// Parses the body of a platform route. As in a service's request, `null` is an absent field.
pub(crate) fn parse_json<T: DeserializeOwned>(body: &[u8]) -> Result<T, BadRequest> {
    parse_strictly(body).or_else(|error| {
        let is_null = error.problem.starts_with("invalid type: null");
        is_null.then(|| parse_without_nulls(body)).flatten().ok_or(error)
    })
}

fn parse_without_nulls<T: DeserializeOwned>(body: &[u8]) -> Option<T> {
    let mut fields: BTreeMap<String, Option<&RawValue>> = serde_json::from_slice(body).ok()?;
    fields.retain(|_, value| value.is_some());
    serde_json::from_slice(&serde_json::to_vec(&fields).ok()?).ok()
}

fn parse_strictly<T: DeserializeOwned>(body: &[u8]) -> Result<T, BadRequest> {
    let mut json = serde_json::Deserializer::from_slice(body);
    let parsed = serde_path_to_error::deserialize(&mut json).map_err(|error| {
        let field = if error.inner().is_data() { error.path().to_string() } else { String::new() };
        json_error(error.inner(), field.trim_matches('.').to_owned())
    })?;
    json.end().map_err(|error| json_error(&error, String::new()))?;
    Ok(parsed)
}

fn json_error(error: &serde_json::Error, field: String) -> BadRequest {
    let (line, column) = (error.line(), error.column());
    let text = error.to_string();
    let problem = text.strip_suffix(&format!(" at line {line} column {column}")).unwrap_or(&text);
    BadRequest { problem: problem.to_owned(), field, at: Some((line.max(1), column.max(1))) }
}

/// Converts a reply to an HTTP response. Without `request`, it has no dialect.
pub(crate) fn response(
    gateway: &Gateway,
    reply: Reply,
    guard: ResponseGuard,
    request: Option<&Parts>,
) -> Response<Body> {
    let head = request.is_some_and(|it| it.method == Method::HEAD);
    let (status, media_type, bytes, problem) = match reply.outcome {
        Ok(content) if [RECEIVE_PATH, READ_EVENTS_PATH].contains(&reply.operation) => {
            (content.status, PROTOBUF, content.bytes, None)
        }
        Ok(content) if !reply.media_type.is_empty() => {
            (content.status, reply.media_type, content.bytes, None)
        }
        Ok(content) if content.status == StatusCode::NO_CONTENT => {
            (content.status, "", Vec::new(), None)
        }
        Ok(content) => (content.status, "application/json", content.bytes, None),
        Err(mut problem) => {
            let dialect =
                request.is_some_and(dialect::applies).then_some(&gateway.conventions.dialect);
            let (media_type, json) =
                match dialect.and_then(|it| problem.adapt(it, &reply.request_id)) {
                    Some(own) => ("application/json", own),
                    None => (
                        "application/problem+json",
                        problem.to_json(&*gateway.service, &reply.request_id),
                    ),
                };
            (problem.status, media_type, json, Some(problem))
        }
    };
    let length = bytes.len();
    let mut response =
        Response::new(if head { Body::empty() } else { Body::from(guard.attach_to(bytes)) });
    *response.status_mut() = status;
    let headers = response.headers_mut();
    if !media_type.is_empty() {
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(media_type));
    }
    reply.headers.into_iter().for_each(|(name, value)| _ = headers.append(name, value));
    request.inspect(|request| caching::limit(&gateway.conventions, request, headers));
    set_standard_headers(headers, reply.request_id, reply.position);
    if head && status != StatusCode::NO_CONTENT {
        headers.insert(header::CONTENT_LENGTH, HeaderValue::from(length));
    }
    if reply.repeated {
        headers.insert(headers::REPEATED.clone(), HeaderValue::from_static("true"));
    }
    if status == StatusCode::UNAUTHORIZED {
        headers.insert(header::WWW_AUTHENTICATE, header_value(gateway.scheme().to_owned()));
    }
    if let Some(delay) = problem.as_ref().and_then(|problem| problem.retry_after) {
        headers.insert(header::RETRY_AFTER, HeaderValue::from(round_up_to_seconds(delay)));
    }
    if let Some(allow) = problem.and_then(|problem| problem.allow) {
        headers.insert(header::ALLOW, header_value(allow));
    }
    response
}

fn round_up_to_seconds(delay: Duration) -> u64 {
    (delay.as_secs() + u64::from(delay.subsec_nanos() > 0)).max(1)
}
