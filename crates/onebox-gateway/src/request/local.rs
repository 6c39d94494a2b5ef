//! Decides whether a request comes from this machine.
//!
//! A node that needs no tokens has no other protection. A web page of another origin could send requests to
//! it through the browser of a developer, and a DNS record that points to 127.0.0.1 would even let
//! the page read the responses.

use std::net::IpAddr;

use http::Uri;
use http::header::{self, HeaderMap, HeaderName, HeaderValue};
use onebox_service::Code;

use crate::request::problem::Problem;

/// Rejects a request that names another host, or that a web page of another machine sent.
pub(crate) fn check(uri: &Uri, headers: &HeaderMap) -> Result<(), Box<Problem>> {
    let text = |name| headers.get(name).map(|value: &HeaderValue| value.to_str().unwrap_or("?"));
    let host = uri.authority().map(|authority| authority.as_str()).or(text(header::HOST));
    if let Some(host) = host.filter(|host| !is_local_host(host)) {
        return Err(deny(format!("the request names the host {host}")));
    }
    let proxy = headers
        .keys()
        .map(HeaderName::as_str)
        .find(|name| matches!(*name, "forwarded" | "via") || name.starts_with("x-forwarded-"));
    if let Some(name) = proxy {
        return Err(deny(format!("the header {name} shows that a proxy forwards requests")));
    }
    match headers.get(header::ORIGIN).filter(|origin| !is_local_origin(origin)) {
        Some(origin) => Err(deny(format!("the request comes from a web page of {origin:?}"))),
        None => Ok(()),
    }
}

fn deny(what: String) -> Box<Problem> {
    let message = format!(
        "{what}, and this node only serves its own machine; behind a proxy, change \
         gateway.cors_origins and gateway.authentication"
    );
    Problem::new(Code::PermissionDenied, message)
}

/// Returns true for an origin like `http://localhost:5173`.
pub(crate) fn is_local_origin(origin: &HeaderValue) -> bool {
    let host = origin.to_str().ok().and_then(|origin| origin.split_once("://"));
    host.is_some_and(|(_, host)| is_local_host(host))
}

/// Returns true for a name or an address of this machine, with or without a port.
pub(crate) fn is_local_host(host: &str) -> bool {
    if host.starts_with("127.0.0.1:") || host.starts_with("localhost:") {
        return true;
    }
    let name = match host.strip_prefix('[') {
        Some(address) => address.split(']').next().unwrap_or_default(),
        None => host.split(':').next().unwrap_or_default(),
    };
    let name = name.to_ascii_lowercase();
    name == "localhost"
        || name.ends_with(".localhost")
        || name.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_that_a_proxy_forwards_is_not_local() {
        let uri = Uri::from_static("/v1/products");
        let mut headers = HeaderMap::new();
        headers.insert(header::HOST, HeaderValue::from_static("localhost:8080"));
        assert!(check(&uri, &headers).is_ok());
        for name in ["forwarded", "via", "x-forwarded-for"] {
            let mut forwarded = headers.clone();
            forwarded.insert(name, HeaderValue::from_static("198.51.100.7"));
            assert!(check(&uri, &forwarded).is_err(), "{name}");
        }
    }

    #[test]
    fn names_and_addresses_of_this_machine_are_local() {
        for local in
            ["localhost", "LOCALHOST:8080", "127.0.0.1:1", "127.1.2.3", "[::1]:80", "a.localhost"]
        {
            assert!(is_local_host(local), "{local}");
        }
        for other in [
            "",
            "shop.example",
            "localhost.example:80",
            "10.0.0.1",
            "[::2]:80",
            "127.0.0.1.example",
        ] {
            assert!(!is_local_host(other), "{other}");
        }
        assert!(is_local_origin(&HeaderValue::from_static("http://127.0.0.1:5173")));
        assert!(!is_local_origin(&HeaderValue::from_static("null")));
    }
}
