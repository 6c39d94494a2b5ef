//! Keeps caches from giving the response of one caller or tenant to another.
//!
//! Invariant: no shared cache may store the response to a request with a token, whatever header
//! fields the service has set.

use http::header::{AUTHORIZATION, CACHE_CONTROL, VARY};
use http::request::Parts;
use http::{HeaderMap, HeaderValue};

use super::conventions::Conventions;
use super::cookie;

/// The directives that address shared caches.
const SHARING_DIRECTIVES: [&str; 4] = ["private", "proxy-revalidate", "public", "s-maxage"];
/// The headers that a CDN or nginx prefers to `Cache-Control`.
const SHARING_HEADERS: [&str; 3] = ["cdn-cache-control", "surrogate-control", "x-accel-expires"];

/// Adds `Vary` and `Cache-Control` to a response.
pub(crate) fn limit(conventions: &Conventions, request: &Parts, response: &mut HeaderMap) {
    let own = response.get(CACHE_CONTROL).and_then(|it| it.to_str().ok());
    let is_cookie = cookie::is_used(&request.headers);
    // Caches store the response to a write only if a header permits it.
    let may_be_stored = request.method.is_safe() || own.is_some() || is_cookie;
    if !may_be_stored {
        return;
    }
    if request.headers.contains_key(AUTHORIZATION) {
        let private = own.filter(|_| !is_cookie).and_then(|it| private(it).try_into().ok());
        response.insert(CACHE_CONTROL, private.unwrap_or(HeaderValue::from_static("no-store")));
        SHARING_HEADERS.iter().for_each(|name| _ = response.remove(*name));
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
