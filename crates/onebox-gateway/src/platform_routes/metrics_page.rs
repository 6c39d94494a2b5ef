//! The page `/metrics` in the OpenMetrics format, with the metrics of the gateway and of the node.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::routing::get;
use http::header::{self, HeaderMap, HeaderValue};
use http::{Response, StatusCode};
use prometheus_client::encoding::text;

use crate::erased;
use crate::request::permissions::check_admin;
use crate::state::gateway::Gateway;
use crate::state::metrics::Metrics;

/// The path of the page.
pub(crate) const PATH: &str = "/metrics";

const MEDIA_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Adds the page to the router. `register` adds the metrics of the node.
pub(crate) fn mount(router: Router, gateway: &Arc<Gateway>, metrics: &Metrics) -> Router {
    let mut registry = metrics.registry();
    gateway.backend.register_metrics(&mut registry);
    let registry = Arc::new(registry);
    let gateway = Arc::clone(gateway);
    let respond = move |headers: HeaderMap| {
        let registry = Arc::clone(&registry);
        let admitted = gateway.authenticate(&headers).and_then(|access| check_admin(&access));
        async move {
            if let Err(problem) = admitted {
                let mut response =
                    Response::new(Body::from(format!("{}\n", problem.refusal.message)));
                *response.status_mut() = problem.status;
                if problem.status == StatusCode::UNAUTHORIZED {
                    let scheme = HeaderValue::from_static("Bearer");
                    response.headers_mut().insert(header::WWW_AUTHENTICATE, scheme);
                }
                return response;
            }
            // The node reads file sizes.
            let encoded = erased::spawn_blocking(move || {
                let mut text = String::new();
                text::encode(&mut text, &registry).map(|()| text)
            });
            let Ok(Ok(text)) = encoded.await else {
                let mut response = Response::new(Body::from("the metrics cannot be encoded\n"));
                *response.status_mut() = StatusCode::INTERNAL_SERVER_ERROR;
                return response;
            };
            let mut response = Response::new(Body::from(text));
            let media_type = HeaderValue::from_static(MEDIA_TYPE);
            response.headers_mut().insert(header::CONTENT_TYPE, media_type);
            response
                .headers_mut()
                .insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
            response
        }
    };
    router.route(PATH, get(respond))
}
