//! Handles an HTTP/JSON call of a method: converts the path, query, headers and body to a call, and
//! the answer to JSON.

use bytes::Bytes;
use http::request::Parts;
use http::{HeaderName, HeaderValue, StatusCode, header};
use onebox_contract::routes::field_path;
use onebox_service::{BadRequest, MethodId};
use tokio::time::Instant;

use crate::bounds::limiter::Permit;
use crate::bounds::limits::EMPTY_OBJECT_BYTES_MAX;
use crate::calls::run_wait::RunWait;
use crate::protocols::json::{
    Parameters, RoutedRequest, or_empty_object, parse_fields, read_json, response_json,
};
use crate::request::body::BodyLimits;
use crate::request::conventions::MethodConventions;
use crate::request::cookie;
use crate::request::dialect::{self, Change};
use crate::request::problem::Problem;
use crate::request::routes::RouteMatch;
use crate::state::gateway::{Content, Gateway, Reply};
use crate::state::logins::Issued;

type Headers = Vec<(HeaderName, HeaderValue)>;

pub(crate) async fn call(
    gateway: &Gateway,
    mut request: RoutedRequest<'_>,
    method: MethodId,
    has_body: bool,
) -> Result<Reply, Box<Problem>> {
    let info = gateway.schema().info(method);
    let headers =
        gateway.admit_call((&request.parts.headers, request.parts.extensions.get()), method)?;
    if !info.read_only {
        headers.reject_consistency(info.name)?;
    }
    let (parts, dialect) = (request.parts, &gateway.conventions.dialect);
    let own = gateway.conventions.of(method).filter(|_| dialect::applies(parts));
    let lenient = own.filter(|_| dialect.ignore_unknown);
    let mut query = parse_fields(parts.uri.query().unwrap_or_default())?;
    query.retain(|(name, _)| lenient.is_none_or(|it| field_path(&it.request, name).is_some()));
    reject_misplaced_parameters(&query, &request.route, has_body)?;
    let variables = dialect::header_variables(own.map_or(&[], |it| &it.request_headers), parts)?;
    query.extend(variables.into_iter().map(|(name, text)| (name.into(), text.into())));
    let deadline = request.started + headers.timeout;
    let (mut body, bytes_permit) = if has_body {
        read_json(gateway, &mut request, deadline).await?
    } else if let Some(own) = lenient {
        let bytes_max = gateway.settings.body_bytes_max;
        let limits = BodyLimits { bytes_max, in_flight: &gateway.request_bytes, deadline };
        let (body, permit) = request.body.read(&limits).await?;
        dialect::reject_known_fields(&own.request, &body)?;
        (Bytes::new(), permit)
    } else {
        read_no_body(gateway, &mut request, deadline).await?
    };
    let place = gateway.wait_for_place(method, &headers, deadline).await?;
    if let Some(known) = lenient.and_then(|it| without_unknown(it, &request.route, &body)) {
        body = known.into();
    }
    let encoded = encode(gateway, &request.route, method, &query, &body)?;
    drop(body);
    let wait = RunWait::of(gateway, method, (&request.parts.headers, &headers), request.started);
    let mut permit = gateway.acquire_call()?;
    let (mut answer, issued) =
        gateway.call_for_login(place, method, headers, deadline, encoded).await?;
    drop(bytes_permit);
    if let Some(wait) = wait {
        Box::pin(wait.finish(gateway, &mut answer, &mut permit)).await;
    }
    let mut headers =
        Headers::from_iter(issued.and_then(|it| cookie_of(&dialect.login_cookie, &it, parts)));
    if gateway.conventions.concerns_logins(method) {
        headers.push((header::CACHE_CONTROL, HeaderValue::from_static("no-store")));
    }
    let render = |response: Vec<u8>| -> Result<Content, Box<Problem>> {
        let mut whole = response_json(gateway, method, &response)?;
        if let Some(own) = own {
            whole = adapt(own, dialect.nulls, whole, &mut headers);
        }
        Ok(match &request.route.transcoding {
            Some(transcoding) => Content { bytes: transcoding.response(whole.bytes), ..whole },
            None => whole,
        })
    };
    let reply = gateway.node_reply(info.name, answer, render);
    Ok(Reply { headers, ..reply }.with_call_permit(permit, info.read_only))
}

/// Returns `None` if the body has only known fields.
fn without_unknown(own: &MethodConventions, route: &RouteMatch<'_>, body: &[u8]) -> Option<String> {
    let body = str::from_utf8(body).ok()?;
    match route.transcoding.as_ref().and_then(|it| it.body_field()) {
        Some(field) => dialect::change_field(field, body, Change::RemoveUnknown),
        None => dialect::change_message(&own.request, body, Change::RemoveUnknown),
    }
}

/// Gives a response the status, the nulls and the headers of the dialect.
fn adapt(
    own: &MethodConventions,
    has_nulls: bool,
    response: Content,
    headers: &mut Headers,
) -> Content {
    if !has_nulls && own.response_headers.is_empty() {
        return Content { status: own.status, ..response };
    }
    let mut json = String::from_utf8(response.bytes).expect("JSON is UTF-8");
    if has_nulls {
        json = dialect::change_message(&own.response, &json, Change::AddNulls).unwrap_or(json);
    }
    headers.extend(dialect::take_headers(&own.response_headers, &mut json));
    Content { status: own.status, bytes: json.into_bytes() }
}

fn cookie_of(name: &str, issued: &Issued, parts: &Parts) -> Option<(HeaderName, HeaderValue)> {
    let now = jiff::Timestamp::now().as_second().unsigned_abs();
    let value = cookie::set(name, (&issued.token, issued.expires_at.saturating_sub(now)), parts);
    // The library of a generated client may keep cookies, while its program serves many users.
    let is_wanted = dialect::applies(parts) || parts.headers.contains_key(header::ORIGIN);
    value.filter(|_| !name.is_empty() && is_wanted).map(|value| (header::SET_COOKIE, value))
}

/// Encodes a request whose fields are all in the URL.
pub(crate) fn request_without_body(
    gateway: &Gateway,
    query: &str,
    route: &RouteMatch<'_>,
    method: MethodId,
) -> Result<Vec<u8>, Box<Problem>> {
    let query = parse_fields(query)?;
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
    let mut fields: Vec<(&str, &str)> = route
        .variables
        .iter()
        .map(|(name, value)| (*name, value.as_ref()))
        .chain(query.iter().map(|(name, value)| (name.as_ref(), value.as_ref())))
        .collect();
    if let Some(transcoding) = &route.transcoding
        && let Some(json) = transcoding.request(body, &mut fields).map_err(Problem::bad_request)?
    {
        let encoded = gateway.service.request_from_json(method, json.as_bytes(), &fields);
        // The line and the column are not those of the body.
        return encoded.map_err(|bad| Problem::bad_request(BadRequest { at: None, ..bad }));
    }
    let encoded = gateway.service.request_from_json(method, or_empty_object(body), &fields);
    encoded.map_err(Problem::bad_request)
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

/// Rejects parameters that belong in the body or are already in the path. The service rejects
/// parameters that are not fields of the request.
fn reject_misplaced_parameters(
    query: &Parameters<'_>,
    route: &RouteMatch<'_>,
    has_body: bool,
) -> Result<(), Box<Problem>> {
    let in_path = |name: &str| route.variables.iter().any(|(variable, _)| *variable == name);
    let body_field = route.transcoding.as_ref().and_then(|it| it.body_field());
    let in_body = |name: &str| {
        let first = name.split('.').next().unwrap_or_default();
        has_body && body_field.is_none_or(|it| first == it.name() || first == it.json_name())
    };
    let Some((name, _)) = query.iter().find(|(name, _)| in_body(name) || in_path(name)) else {
        return Ok(());
    };
    let problem = if has_body && body_field.is_none() {
        "this route has no query parameters; send the field in the body"
    } else if in_body(name) {
        "send this field in the body"
    } else {
        "the path already contains this field"
    };
    Err(Problem::invalid(format!("query parameter {name}: {problem}")))
}
