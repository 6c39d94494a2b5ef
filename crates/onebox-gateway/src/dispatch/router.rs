//! Builds the router of a gateway.

use std::sync::Arc;

use axum::body::Body;
use axum::middleware::{Next, from_fn};
use axum::routing::any_service;
use http::Request;
use tower::service_fn;

use crate::backend::Backend;
use crate::backend::page::Page;
use crate::bounds::limits::GatewaySettings;
use crate::dispatch::cors::allow_origins;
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
) -> axum::Router {
    settings.check().expect("the caller has checked the settings");
    let gateway = Gateway::new(backend, settings, metrics.clone());
    match gateway.service.pushed() {
        Some(_) => pushed_routes::follow(gateway, with_routes),
        None => with_routes(gateway, Vec::new()),
    }
}

fn with_routes(gateway: Gateway, files: Vec<Page>) -> axum::Router {
    let gateway = Arc::new(gateway);
    let router = health_and_reflection::mount(axum::Router::new(), &gateway);
    let router = pages::mount(router, [gateway.backend.pages(), files].concat());
    let router = metrics_page::mount(router, &gateway, &gateway.metrics);
    let shares = Arc::new(Shares::new(Arc::clone(&gateway)));
    let guard = Arc::clone(&shares);
    let router = router.layer(from_fn(move |request: Request<Body>, next: Next| {
        let guard = Arc::clone(&guard);
        async move { guard.pass_on(request, next).await }
    }));
    let origins = gateway.settings.cors_origins.clone();
    // A handler would copy the large future several times.
    let router = router.fallback_service(any_service(service_fn(move |request: Request<Body>| {
        let shares = shares.clone();
        Box::pin(async move { Ok(shares.handle(request).await) })
    })));
    // Without a state, axum builds the layers of a handler again for each request.
    allow_origins(router, &origins).with_state(())
}
