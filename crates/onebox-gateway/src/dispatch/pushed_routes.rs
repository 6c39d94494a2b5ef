//! Replaces the routes and pages of a pushed service when its node publishes another module.
//!
//! Invariant: a request that has begun keeps its router, and all routers share the node's limits.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use http::header::{CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderMap, Request};
use onebox_service::Code;
use onebox_service::pushed::Published;
use tokio::time::Instant;

use crate::backend::page::Page;
use crate::dispatch::http_router::HttpRouter;
use crate::request::problem::Problem;
use crate::state::gateway::Gateway;

/// The time after a start for which requests wait until the node has read the active module. Later
/// ones fail, because the module of the start may have other routes, fields and roles.
const FIRST_MODULE_TIME_MAX: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The beginnings of the paths that need no module.
const PROBES: [&str; 3] = ["/health/", "/grpc.health.", "/metrics"];
/// Operators need these paths to repair a cluster without a leader.
const REPAIRS: [&str; 2] = ["/onebox/v1/admin/", "/console"];

type NewRouter = fn(Gateway, Vec<Page>) -> HttpRouter;

struct Routers {
    gateway: Gateway,
    new_router: NewRouter,
    started: Instant,
    current: Mutex<Option<(Arc<Published>, HttpRouter)>>,
}

/// Returns a router that passes each request to the router of the published module.
pub(super) fn follow(gateway: Gateway, new_router: NewRouter) -> HttpRouter {
    let routers = Arc::new(Routers {
        gateway,
        new_router,
        started: Instant::now(),
        current: Mutex::default(),
    });
    let waiting = waiting_for_module(Arc::clone(&routers));
    HttpRouter::new(move |request| match routers.published().id {
        Some(_) => routers.current().respond(request),
        None => waiting.respond(request),
    })
}

fn waiting_for_module(routers: Arc<Routers>) -> HttpRouter {
    HttpRouter::of_axum(Router::new().fallback(move |request: Request<Body>| {
        let routers = Arc::clone(&routers);
        async move {
            let path = request.uri().path();
            let is_among = |paths: &[&str]| paths.iter().any(|it| path.starts_with(it));
            while routers.published().id.is_none() && !is_among(&PROBES) {
                match routers.started.elapsed() < FIRST_MODULE_TIME_MAX {
                    true => tokio::time::sleep(POLL_INTERVAL).await,
                    false if is_among(&REPAIRS) => break,
                    false => return Ok(routers.unavailable(request.headers())),
                }
            }
            routers.current().respond(request).await
        }
    }))
}

impl Routers {
    fn published(&self) -> Arc<Published> {
        self.gateway.service.pushed().expect("the service is pushed").published()
    }

    fn unavailable(&self, headers: &HeaderMap) -> Response {
        let message =
            "this node has not loaded the active version of the service; try another node";
        if headers
            .get(CONTENT_TYPE)
            .is_some_and(|it| it.as_bytes().starts_with(b"application/grpc"))
        {
            return tonic::Status::unavailable(message).into_http();
        }
        let problem = Problem::new(Code::Unavailable, message);
        let headers = [(CONTENT_TYPE, "application/problem+json"), (RETRY_AFTER, "1")];
        (problem.status, headers, problem.to_json(&*self.gateway.service, "")).into_response()
    }

    fn current(&self) -> HttpRouter {
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        let published = self.published();
        current.take_if(|(built_for, _)| !Arc::ptr_eq(built_for, &published));
        let (_, router) = current.get_or_insert_with(|| {
            let page = |(path, media_type, bytes): (_, _, Vec<u8>)| Page {
                path,
                media_type,
                content: Arc::new(move || bytes.clone()),
            };
            let files = published.files.iter().cloned().map(page).collect();
            (published, (self.new_router)(self.gateway.with_current_routes(), files))
        });
        router.clone()
    }
}
