//! Builds the router of a gateway.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::body::Body;
use axum::middleware::{Next, from_fn};
use axum::routing::any_service;
use http::{Method, Request};
use tower::service_fn;

use crate::backend::Backend;
use crate::backend::page::Page;
use crate::bounds::limits::GatewaySettings;
use crate::dispatch::cors::{Shortcut, allow_origins};
use crate::dispatch::http_router::HttpRouter;
use crate::dispatch::pushed_routes;
use crate::dispatch::shares::Shares;
use crate::platform_routes::{health_and_reflection, metrics_page, pages};
use crate::state::gateway::Gateway;
use crate::state::metrics::Metrics;

/// Returns a router for the service's routes and gRPC methods, health, reflection, the platform
/// routes and the pages of the backend.
///
/// # Panics
/// If `settings` do not pass [`GatewaySettings::check`], or if the schema has malformed or
/// conflicting routes. The build of a service rejects them.
pub fn router(
    backend: Arc<dyn Backend>,
    settings: GatewaySettings,
    metrics: &Metrics,
) -> HttpRouter {
    settings.check().expect("the caller has checked the settings");
    let gateway = Gateway::new(backend, settings.into(), metrics.clone());
    match gateway.service.pushed() {
        Some(_) => pushed_routes::follow(gateway, with_routes),
        None => with_routes(gateway, Vec::new()),
    }
}

/// Most requests skip the layers of axum, which would only pass them on.
fn with_routes(gateway: Gateway, files: Vec<Page>) -> HttpRouter {
    let gateway = Arc::new(gateway);
    let pages = [gateway.backend.pages(), files].concat();
    let paths = pages.iter().map(|it| it.path).chain(pages::redirected(&pages));
    let mounted = BTreeSet::from_iter(paths.chain([metrics_page::PATH]));
    let shares = Arc::new(Shares::new(Arc::clone(&gateway)));
    let layers = with_layers(&gateway, pages, Arc::clone(&shares));
    let cors = Shortcut::new(&gateway.settings.cors_origins);
    HttpRouter::new(move |request| {
        let path = request.uri().path();
        let is_mounted =
            path.starts_with(health_and_reflection::PATH_PREFIX) || mounted.contains(path);
        // For HEAD, axum removes the body, which the HTTP/2 server would send.
        if is_mounted || request.method() == Method::HEAD || !cors.covers(&request) {
            return layers.respond(request);
        }
        let shares = Arc::clone(&shares);
        Box::pin(async move {
            let mut response = shares.handle(request).await;
            cors.finish(response.headers_mut());
            Ok(response)
        })
    })
}

/// [`with_routes`] must know each path that this function mounts.
fn with_layers(gateway: &Arc<Gateway>, pages: Vec<Page>, shares: Arc<Shares>) -> HttpRouter {
    let router = health_and_reflection::mount(axum::Router::new(), gateway);
    let router = pages::mount(router, pages);
    let router = metrics_page::mount(router, gateway, &gateway.metrics);
    let guard = Arc::clone(&shares);
    let router = router.layer(from_fn(move |request: Request<Body>, next: Next| {
        let guard = Arc::clone(&guard);
        async move { guard.pass_on(request, next).await }
    }));
    // A handler of axum would copy the large future several times.
    let router = router.fallback_service(any_service(service_fn(move |request: Request<Body>| {
        let shares = shares.clone();
        Box::pin(async move { Ok(shares.handle(request).await) })
    })));
    let fields = gateway.conventions.response_headers();
    HttpRouter::of_axum(allow_origins(router, &gateway.settings.cors_origins, fields))
}
