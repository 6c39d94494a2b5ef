//! Parses the request headers of onebox. HTTP headers and gRPC metadata have the same names.

use std::time::Duration;

use http::header::{AUTHORIZATION, HeaderMap, HeaderName, HeaderValue};
use onebox_service::Caller;
use onebox_service::identifiers::check_tenant_name;

use crate::backend::trace_context::TraceContext;
use crate::backend::{CallerKind, Consistency};
use crate::bounds::limits::{GatewaySettings, KEY_CHARS_MAX, SHOWN_BYTES_MAX, TOKEN_CHARS_MAX};
use crate::request::problem::Problem;

/// The media type of the requests and responses between services.
pub const PROTOBUF: &str = "application/protobuf";

/// The scheme under which the gateway passes on the token of a cookie.
pub(crate) const COOKIE_SCHEME: &str = "Onebox-Cookie";

/// The schemes that browsers send by themselves.
const PROXY_SCHEMES: [&str; 4] = ["basic", "digest", "negotiate", "ntlm"];

const TENANT_DEFAULT: &str = "default";

/// A request header.
struct RequestHeader {
    name: HeaderName,
    /// The name as written in error messages.
    display_name: &'static str,
}

static IDEMPOTENCY_KEY: RequestHeader = RequestHeader {
    name: HeaderName::from_static("idempotency-key"),
    display_name: "Idempotency-Key",
};
static TENANT: RequestHeader =
    RequestHeader { name: HeaderName::from_static("onebox-tenant"), display_name: "Onebox-Tenant" };
static READ: RequestHeader =
    RequestHeader { name: HeaderName::from_static("onebox-read"), display_name: "Onebox-Read" };
static AT_LEAST: RequestHeader = RequestHeader {
    name: HeaderName::from_static("onebox-at-least"),
    display_name: "Onebox-At-Least",
};
static TIMEOUT: RequestHeader = RequestHeader {
    name: HeaderName::from_static("onebox-timeout"),
    display_name: "Onebox-Timeout",
};
static GRPC_TIMEOUT: RequestHeader =
    RequestHeader { name: HeaderName::from_static("grpc-timeout"), display_name: "grpc-timeout" };

/// The id of the request, in every response.
pub(crate) static REQUEST_ID: HeaderName = HeaderName::from_static("onebox-request-id");
/// The position token, in every response.
pub(crate) static POSITION: HeaderName = HeaderName::from_static("onebox-position");
/// `true` if this is the stored response to an earlier request with the same idempotency key.
pub(crate) static REPEATED: HeaderName = HeaderName::from_static("onebox-repeated");

/// The parsed headers of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RequestHeaders {
    pub(crate) tenant: String,
    pub(crate) key: Option<String>,
    /// The consistency of a read, and the name of the header that requested it.
    pub(crate) consistency: Option<(Consistency, &'static str)>,
    pub(crate) timeout: Duration,
    /// The sender, as its token states.
    pub(crate) caller: Caller,
    pub(crate) kind: CallerKind,
    pub(crate) trace: Option<TraceContext>,
    /// The token of the caller's login, unless a cookie hides it from scripts.
    pub(crate) login_token: Option<String>,
}

impl RequestHeaders {
    /// Parses the headers of a request in either protocol.
    ///
    /// # Errors
    /// The name of the invalid header, and the values it accepts.
    pub(crate) fn parse(
        headers: &HeaderMap,
        settings: &GatewaySettings,
    ) -> Result<RequestHeaders, Box<Problem>> {
        reject_misspelled(headers)?;
        let tenant = match value_of(headers, &TENANT)? {
            None => TENANT_DEFAULT.to_owned(),
            Some(name) => {
                check_tenant_name(name).map_err(|problem| invalid(&TENANT, &problem))?;
                name.to_owned()
            }
        };
        let key = match value_of(headers, &IDEMPOTENCY_KEY)? {
            None => None,
            Some(key) if (1..=KEY_CHARS_MAX).contains(&key.len()) => Some(key.to_owned()),
            Some(key) => {
                let problem = format!(
                    "the key has {} characters; it must have 1 to {KEY_CHARS_MAX}",
                    key.len()
                );
                return Err(invalid(&IDEMPOTENCY_KEY, &problem));
            }
        };
        let consistency = match (value_of(headers, &READ)?, value_of(headers, &AT_LEAST)?) {
            (None, None) => None,
            (Some(read), None) => Some((parse_consistency(read)?, READ.display_name)),
            (None, Some(token)) => Some((parse_position(&AT_LEAST, token)?, AT_LEAST.display_name)),
            (Some(_), Some(_)) => {
                return Err(invalid(
                    &AT_LEAST,
                    "Onebox-Read is also present; send only one of them",
                ));
            }
        };
        let timeout = parse_timeout(headers, settings)?;
        let trace = TraceContext::of(headers);
        let (caller, kind) = (Caller::default(), CallerKind::Unnamed);
        Ok(RequestHeaders {
            tenant,
            key,
            consistency,
            timeout,
            caller,
            kind,
            trace,
            login_token: None,
        })
    }

    /// Rejects a consistency header on an operation that does not read the service's state.
    pub(crate) fn reject_consistency(&self, operation: &str) -> Result<(), Box<Problem>> {
        match self.consistency {
            None => Ok(()),
            Some((_, header)) => Err(Problem::invalid(format!(
                "header {header}: it applies to reads only, and {operation} is not a read; remove \
                 the header"
            ))),
        }
    }
}

/// Rejects a header that looks like one of onebox. If it were ignored, a write could reach the
/// wrong tenant. A client may return the headers of a response.
fn reject_misspelled(headers: &HeaderMap) -> Result<(), Box<Problem>> {
    let known = [&TENANT.name, &READ.name, &AT_LEAST.name, &TIMEOUT.name];
    let is_misspelled = |name: &&HeaderName| {
        let rest = name.as_str().trim_start_matches("x-").strip_prefix("onebox");
        rest.is_some_and(|rest| rest.starts_with(['-', '_']))
            && !known.contains(name)
            && ![&REQUEST_ID, &POSITION, &REPEATED].contains(name)
    };
    headers.keys().find(is_misspelled).map_or(Ok(()), |name| {
        Err(Problem::invalid(format!(
            "header {}: there is no such header; use Onebox-Tenant, Onebox-Read, Onebox-At-Least \
             or Onebox-Timeout",
            shown(name.as_str())
        )))
    })
}

fn parse_consistency(text: &str) -> Result<Consistency, Box<Problem>> {
    match (text, text.strip_prefix("at-least ")) {
        ("linearizable", _) => Ok(Consistency::Linearizable),
        ("stale", _) => Ok(Consistency::Stale),
        (_, Some(token)) => parse_position(&READ, token),
        (_, None) => Err(invalid(
            &READ,
            &format!(
                "{:?} is not one of: linearizable, stale, at-least POSITION, where POSITION is \
                 the Onebox-Position of an earlier response",
                shown(text)
            ),
        )),
    }
}

fn parse_position(header: &RequestHeader, token: &str) -> Result<Consistency, Box<Problem>> {
    if token.is_empty() || token.len() > TOKEN_CHARS_MAX {
        return Err(invalid(
            header,
            "the position is not valid; send the Onebox-Position of an earlier response",
        ));
    }
    Ok(Consistency::AtLeast(token.to_owned()))
}

/// Returns the beginning of a text of a client, for an error. A response must not be larger than
/// its request.
pub(crate) fn shown(text: &str) -> &str {
    &text[..text.floor_char_boundary(SHOWN_BYTES_MAX)]
}

/// Returns true if `Authorization` is meant for a proxy that asks browsers for a password.
pub(crate) fn is_for_proxy(headers: &HeaderMap, own_scheme: &str) -> bool {
    let value = headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok());
    value.and_then(|value| value.split_once(' ')).is_some_and(|(scheme, _)| {
        let is_scheme = |other: &str| scheme.eq_ignore_ascii_case(other);
        PROXY_SCHEMES.into_iter().any(is_scheme) && !is_scheme(own_scheme)
    })
}

/// Returns the token in the header `Authorization: Bearer TOKEN`, or after the service's own scheme.
/// With another scheme, the token is the whole value. Two such headers are invalid.
pub(crate) fn bearer_token<'h>(headers: &'h HeaderMap, own_scheme: &str) -> Option<&'h str> {
    let mut values = headers.get_all(AUTHORIZATION).iter();
    let value = values.next()?.to_str().ok().filter(|_| values.next().is_none());
    let value = value.unwrap_or("invalid");
    let (scheme, token) = value.split_once(' ').unwrap_or((value, ""));
    let is_known =
        ["bearer", own_scheme, COOKIE_SCHEME].iter().any(|it| scheme.eq_ignore_ascii_case(it));
    Some(if is_known { token.trim() } else { value })
}

/// Returns true if a request has the header `Onebox-Tenant`.
pub(crate) fn names_tenant(headers: &HeaderMap) -> bool {
    headers.keys().any(|name| *name == TENANT.name)
}

/// Converts text that the gateway or the node created to a header value.
pub(crate) fn header_value(text: String) -> HeaderValue {
    HeaderValue::from_maybe_shared(bytes::Bytes::from(text))
        .expect("request ids, positions and method names are visible ASCII")
}

/// Returns the value of a header. Rejects repeated headers and values that are not printable ASCII.
fn value_of<'h>(
    headers: &'h HeaderMap,
    header: &RequestHeader,
) -> Result<Option<&'h str>, Box<Problem>> {
    // Most of these headers are absent, and hashing a name takes longer than this search.
    if !headers.keys().any(|name| *name == header.name) {
        return Ok(None);
    }
    let mut values = headers.get_all(&header.name).iter();
    let Some(value) = values.next() else { return Ok(None) };
    if values.next().is_some() {
        return Err(invalid(header, "the request has this header more than once; send it once"));
    }
    match value.to_str() {
        Ok(text) if text.bytes().all(|byte| (0x20..0x7f).contains(&byte)) => Ok(Some(text)),
        Ok(_) | Err(_) => Err(invalid(header, "the value must be printable ASCII")),
    }
}

fn invalid(header: &RequestHeader, problem: &str) -> Box<Problem> {
    Problem::invalid(format!("header {}: {problem}", header.display_name))
}

/// Returns true if a request sets its own timeout.
pub(crate) fn has_timeout(headers: &HeaderMap) -> bool {
    headers.contains_key(&TIMEOUT.name) || headers.contains_key(&GRPC_TIMEOUT.name)
}

/// Returns the timeout of a request. `Onebox-Timeout` beyond the maximum is an error.
/// `grpc-timeout` is reduced to the maximum, because gRPC clients often send long default timeouts.
fn parse_timeout(
    headers: &HeaderMap,
    settings: &GatewaySettings,
) -> Result<Duration, Box<Problem>> {
    let max = settings.timeout_max();
    let onebox_timeout = match value_of(headers, &TIMEOUT)? {
        None => None,
        Some(text) => match onebox_input::duration(text).ok() {
            Some(timeout) if timeout.as_millis() > 0 && timeout <= max => Some(timeout),
            Some(_) | None => {
                let problem = format!(
                    "{:?} is not a duration from 1ms to {}ms, such as 500ms or 2s",
                    shown(text),
                    max.as_millis()
                );
                return Err(invalid(&TIMEOUT, &problem));
            }
        },
    };
    let grpc_timeout = match value_of(headers, &GRPC_TIMEOUT)? {
        None => None,
        Some(text) => match parse_grpc_duration(text) {
            Some(timeout) => Some(timeout.min(max)),
            None => {
                return Err(invalid(
                    &GRPC_TIMEOUT,
                    &format!(
                        "{:?} is not 1 to 8 digits and one of the units H M S m u n",
                        shown(text)
                    ),
                ));
            }
        },
    };
    let shorter = onebox_timeout.into_iter().chain(grpc_timeout).min();
    Ok(shorter.unwrap_or(settings.timeout_default()))
}

fn parse_grpc_duration(text: &str) -> Option<Duration> {
    let digits = text.get(..text.len().checked_sub(1)?)?;
    let count = parse_count(digits)?;
    match text.as_bytes()[digits.len()] {
        b'H' => Some(Duration::from_secs(count * 3600)),
        b'M' => Some(Duration::from_secs(count * 60)),
        b'S' => Some(Duration::from_secs(count)),
        b'm' => Some(Duration::from_millis(count)),
        b'u' => Some(Duration::from_micros(count)),
        b'n' => Some(Duration::from_nanos(count)),
        _ => None,
    }
}

/// Parses 1 to 8 digits, the limit of `grpc-timeout`. The multiplications above cannot overflow.
fn parse_count(digits: &str) -> Option<u64> {
    let valid = (1..=8).contains(&digits.len()) && digits.bytes().all(|byte| byte.is_ascii_digit());
    valid.then(|| digits.parse().ok())?
}
