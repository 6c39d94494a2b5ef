//! Keeps caches from giving the response of one caller or tenant to another.
//!
//! Invariant: no shared cache may store the response to a request with a token, whatever header
//! fields the service has set.

use http::header::{AUTHORIZATION, CACHE_CONTROL, EXPIRES, LAST_MODIFIED, VARY};
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue};

use super::conventions::Conventions;
use super::cookie;

/// The directives that address shared caches.
const SHARING_DIRECTIVES: [&str; 4] = ["private", "proxy-revalidate", "public", "s-maxage"];
/// The endings of the headers that a CDN or nginx prefers to `Cache-Control`.
const SHARING_HEADERS: [&str; 4] =
    ["-cache-control", "edge-control", "surrogate-control", "x-accel-expires"];

/// Adds `Vary` and `Cache-Control` to a response.
pub(crate) fn limit(conventions: &Conventions, request: &Parts, response: &mut HeaderMap) {
    let has_token = request.headers.contains_key(AUTHORIZATION);
    let is_sharing =
        |name: &&HeaderName| SHARING_HEADERS.iter().any(|it| name.as_str().ends_with(it));
    while has_token && let Some(name) = response.keys().find(is_sharing).cloned() {
        response.remove(name);
    }
    let own = response.get(CACHE_CONTROL).and_then(|it| it.to_str().ok());
    let has_lifetime = own.is_some() || response.contains_key(EXPIRES);
    // Caches store the response to a write only if a header permits it.
    if !request.method.is_safe() && !has_lifetime {
        return;
    }
    if has_token {
        let own = own.filter(|_| !cookie::is_used(&request.headers));
        let private = own.and_then(|it| private(it).try_into().ok());
        response.insert(CACHE_CONTROL, private.unwrap_or(HeaderValue::from_static("no-store")));
    } else if !has_lifetime && response.contains_key(LAST_MODIFIED) {
        // A cache would guess a lifetime from that time (RFC 9111, 4.2.2).
        response.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    }
    conventions.vary.iter().for_each(|vary| _ = response.append(VARY, vary.clone()));
}

/// Returns the directives of a service for the cache of one browser.
fn private(directives: &str) -> String {
    let kept = directives.split(',').map(str::trim).filter(|directive| {
        let name = directive.split('=').next().unwrap_or_default();
        !SHARING_DIRECTIVES.iter().any(|it| name.eq_ignore_ascii_case(it))
    });
    let kept = Vec::from_iter(kept);
    if kept == ["no-store"] { kept.concat() } else { [&["private"], &kept[..]].concat().join(", ") }
}
