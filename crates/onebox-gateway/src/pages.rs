//! Pages that a node serves besides the routes of the service, and the permission for web pages of
//! other origins to call the service (CORS).

use std::fmt;
use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::body::Body;
use axum::routing::get;
use bytes::Bytes;
use http::header::{self, HeaderName, HeaderValue};
use http::{Method, Response};
use tower_http::cors::{AllowHeaders, AllowOrigin, CorsLayer};

use crate::headers::{POSITION, REPEATED, REQUEST_ID};
use crate::local::is_local_origin;

/// The time for which a browser remembers the permission.
const PERMISSION_AGE: std::time::Duration = std::time::Duration::from_secs(3600);
/// The setting `cors_origins` that allows no other origin.
const NONE: &str = "none";
/// The setting `cors_origins` that only allows pages and requests of this machine.
pub(crate) const LOCAL: &str = "local";

/// The `Content-Security-Policy` of the console: only its own scripts run, no string becomes markup,
/// and no other page can embed it. Connections also go to the identity provider and, in the demo, to
/// the nodes.
pub const CONSOLE_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
    img-src data:; connect-src 'self' https: http://127.0.0.1:* http://localhost:*; \
    base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'; trusted-types 'none'";

/// A page that a node serves with GET.
#[derive(Clone)]
pub struct Page {
    /// The path, for example `/docs`. The schema cannot use it.
    pub path: &'static str,
    /// The header `Content-Type`.
    pub media_type: &'static str,
    /// Returns the page. The gateway calls it at the first request, and keeps the result.
    pub content: Arc<dyn Fn() -> Vec<u8> + Send + Sync>,
}

impl fmt::Debug for Page {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Page").field("path", &self.path).finish_non_exhaustive()
    }
}

pub(crate) fn mount(router: Router, pages: Vec<Page>) -> Router {
    pages.into_iter().fold(router, |router, Page { path, media_type, content }| {
        let kept: Arc<OnceLock<Bytes>> = Arc::default();
        let respond = move || {
            let bytes = kept.get_or_init(|| content().into()).clone();
            async move {
                let mut response = Response::new(Body::from(bytes));
                let headers = response.headers_mut();
                headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(media_type));
                if path == "/console" {
                    let policy = HeaderValue::from_static(CONSOLE_POLICY);
                    headers.insert(header::CONTENT_SECURITY_POLICY, policy);
                }
                response
            }
        };
        router.route(path, get(respond))
    })
}

/// Allows web pages of the origins to call the service. `origins` is `*`, `none`, `local`, or a
/// list like `https://shop.example, https://admin.example`.
pub(crate) fn allow_origins(router: Router, origins: &str) -> Router {
    let allowed = match origins {
        "" | NONE => return router,
        "*" => AllowOrigin::any(),
        LOCAL => AllowOrigin::predicate(|origin, _| is_local_origin(origin)),
        list => AllowOrigin::list(parse_origins(list).into_iter().flatten()),
    };
    let cors = CorsLayer::new()
        .allow_origin(allowed)
        .allow_methods([Method::GET, Method::POST, Method::PUT, Method::PATCH, Method::DELETE])
        .allow_headers(AllowHeaders::mirror_request())
        .expose_headers::<[HeaderName; 5]>([
            REQUEST_ID.clone(),
            POSITION.clone(),
            REPEATED.clone(),
            header::RETRY_AFTER,
            crate::traces::TRACERESPONSE.clone(),
        ])
        .max_age(PERMISSION_AGE);
    router.layer(cors)
}

/// Checks the setting `cors_origins`.
///
/// # Errors
/// A sentence with the invalid origin.
pub(crate) fn check_origins(origins: &str) -> Result<(), String> {
    if matches!(origins, "" | "*" | NONE | LOCAL) {
        return Ok(());
    }
    parse_origins(origins).into_iter().try_for_each(|origin| origin.map(drop))
}

fn parse_origins(origins: &str) -> Vec<Result<HeaderValue, String>> {
    let parse = |origin: &str| {
        let host = origin.strip_prefix("https://").or_else(|| origin.strip_prefix("http://"));
        host.filter(|host| !host.is_empty() && !host.contains(['/', '*']))
            .and_then(|_| HeaderValue::from_str(origin).ok())
            .ok_or_else(|| {
                format!(
                    "cors_origins contains {origin:?}, which is not an origin like \
                     https://shop.example; use * for all origins, local or none"
                )
            })
    };
    origins.split(',').map(|origin| parse(origin.trim())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origins_are_checked() {
        for valid in [
            "",
            "*",
            "none",
            "local",
            "https://a.example",
            "http://localhost:5173, https://b.example",
        ] {
            assert_eq!(check_origins(valid), Ok(()), "{valid}");
        }
        for invalid in ["a.example", "https://a.example/path", "https://*.example", "https://a, "] {
            assert!(check_origins(invalid).is_err(), "{invalid}");
        }
    }
}
