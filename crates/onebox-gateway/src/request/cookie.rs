//! The cookie with the token of a login.
//!
//! Invariant: a request from a page of another origin neither uses nor sets the cookie. `SameSite`
//! alone would trust other hosts of the same site, and each link.

use http::header::{self, HeaderMap, HeaderValue};
use http::request::Parts;

use super::headers::COOKIE_SCHEME;
use super::local::{is_local_host, is_local_origin};

/// Returns the value for `Authorization` that the cookie of a request stands for.
pub(crate) fn authorization(name: &str, parts: &Parts) -> Option<HeaderValue> {
    let lists = parts.headers.get_all(header::COOKIE).iter().map(HeaderValue::as_bytes);
    let mut tokens = lists
        .flat_map(|list| list.split(|byte| *byte == b';'))
        .filter_map(|pair| pair.trim_ascii().strip_prefix(name.as_bytes())?.strip_prefix(b"="));
    // Another host of the site can add a second cookie with the same name.
    let token = tokens.next().filter(|_| tokens.next().is_none() && is_same_origin(parts))?;
    let mut value =
        HeaderValue::from_bytes(&[COOKIE_SCHEME.as_bytes(), b" ", token].concat()).ok()?;
    value.set_sensitive(true);
    Some(value)
}

/// Returns true if the token of a request is from its cookie.
pub(crate) fn is_used(headers: &HeaderMap) -> bool {
    headers
        .get(header::AUTHORIZATION)
        .is_some_and(|it| it.as_bytes().starts_with(COOKIE_SCHEME.as_bytes()))
}

/// Returns the value of `Set-Cookie`.
pub(crate) fn set(name: &str, (token, seconds): (&str, u64), parts: &Parts) -> Option<HeaderValue> {
    // Safari keeps no secure cookie of `http://localhost`. A proxy can name the node as the host, but
    // leaves the origin of the page.
    let is_local_page =
        |origin: &HeaderValue| origin.as_bytes().starts_with(b"http://") && is_local_origin(origin);
    let is_local = host(parts).is_some_and(is_local_host)
        && parts.headers.get(header::ORIGIN).is_none_or(is_local_page)
        && !parts.headers.contains_key("x-forwarded-proto");
    let secure = if is_local && !name.starts_with("__") { "" } else { "; Secure" };
    let text =
        format!("{name}={token}; Path=/; Max-Age={seconds}; HttpOnly; SameSite=Strict{secure}");
    let mut value = HeaderValue::try_from(text).ok().filter(|_| is_same_origin(parts))?;
    value.set_sensitive(true);
    Some(value)
}

/// A browser states the relation of the page to the request, or at least its origin. Other clients
/// have no page.
fn is_same_origin(parts: &Parts) -> bool {
    if let Some(site) = parts.headers.get("sec-fetch-site") {
        return site == "same-origin" || site == "none";
    }
    parts.headers.get(header::ORIGIN).is_none_or(|origin| {
        let origin = origin.to_str().ok().and_then(|it| it.split_once("://"));
        origin.zip(host(parts)).is_some_and(|((_, origin), host)| origin.eq_ignore_ascii_case(host))
    })
}

fn host(parts: &Parts) -> Option<&str> {
    let header = || parts.headers.get(header::HOST)?.to_str().ok();
    parts.uri.authority().map(|authority| authority.as_str()).or_else(header)
}
