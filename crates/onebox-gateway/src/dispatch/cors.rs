//! Permits web pages of other origins to call the service (CORS).

use axum::Router;
use axum::body::Body;
use http::header::{self, HeaderMap, HeaderName, HeaderValue};
use http::{Method, Request};
use tower_http::cors::{AllowHeaders, AllowOrigin, CorsLayer};

use crate::bounds::origins::{LOCAL, NONE, parse_origins};
use crate::request::local::is_local_origin;

/// The time for which a browser remembers the permission.
const PERMISSION_AGE: std::time::Duration = std::time::Duration::from_secs(3600);

/// The headers of a response that a web page may read.
const EXPOSED: &str = "onebox-request-id,onebox-position,onebox-repeated,retry-after,traceresponse";

/// The headers of a request on which the permission depends.
const VARY: &str = "origin, access-control-request-method, access-control-request-headers";

/// Allows web pages of the origins to call the service. `origins` is `*`, `none`, `local`, or a
/// list like `https://shop.example, https://admin.example`. `fields` are the headers that carry fields
/// of responses.
pub(crate) fn allow_origins(
    router: Router,
    origins: &str,
    fields: impl Iterator<Item = HeaderName>,
) -> Router {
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
        .expose_headers(Vec::from_iter(
            EXPOSED.split(',').map(HeaderName::from_static).chain(fields),
        ))
        .vary(Vec::from_iter(VARY.split(", ").map(HeaderName::from_static)))
        .max_age(PERMISSION_AGE);
    router.layer(cors)
}

/// Replaces the layer of [`allow_origins`] for the requests that need no permission.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shortcut {
    Always,
    WithoutOrigin,
    /// With `*`, each response has the permission, because a proxy may remove the origin.
    Never,
}

impl Shortcut {
    pub(crate) fn new(origins: &str) -> Shortcut {
        match origins {
            "" | NONE => Shortcut::Always,
            "*" => Shortcut::Never,
            _ => Shortcut::WithoutOrigin,
        }
    }

    pub(crate) fn covers(self, request: &Request<Body>) -> bool {
        match self {
            Shortcut::Always => true,
            Shortcut::WithoutOrigin => {
                request.method() != Method::OPTIONS
                    && !request.headers().contains_key(header::ORIGIN)
            }
            Shortcut::Never => false,
        }
    }

    /// Adds the headers that the layer gives to each response.
    pub(crate) fn finish(self, response: &mut HeaderMap) {
        if self == Shortcut::WithoutOrigin {
            response.append(header::VARY, const { HeaderValue::from_static(VARY) });
            let exposed = const { HeaderValue::from_static(EXPOSED) };
            response.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, exposed);
        }
    }
}
