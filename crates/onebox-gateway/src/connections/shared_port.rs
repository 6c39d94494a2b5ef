//! One port for several services of a process.
//!
//! A request belongs to the service whose name its host begins with, for example `ledger.localhost`
//! or `ledger.shop.example`. With another host, it belongs to the service that has its route or gRPC
//! method.

use std::fmt;
use std::sync::{Arc, Mutex, OnceLock, PoisonError, Weak};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use http::header::{self, HeaderValue};
use http::{Request, Response, StatusCode};
use onebox_service::Schema;
use serde::Serialize;

use crate::backend::{Backend, Pending};
use crate::bounds::limits::RETRY_AFTER;
use crate::dispatch::http_router::HttpRouter;
use crate::request::routes::{RouteError, Routes};
use crate::request::targets::Target;

/// The interval at which a service that stops checks for requests in flight.
const DRAIN_INTERVAL: Duration = Duration::from_millis(5);

/// The services behind a port.
pub struct SharedPort {
    services: Vec<Served>,
}

struct Served {
    schema: &'static Schema,
    routes: Routes,
    /// `None` while the service does not run.
    current: Mutex<Option<Arc<HttpRouter>>>,
    backend: OnceLock<Weak<dyn Backend>>,
}

impl fmt::Debug for SharedPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = self.services.iter().map(|service| service.schema.name);
        f.debug_list().entries(names).finish()
    }
}

impl SharedPort {
    /// Creates the port of these services. They answer once [`attach`](SharedPort::attach) was
    /// called.
    pub fn new(schemas: impl IntoIterator<Item = &'static Schema>) -> Arc<SharedPort> {
        let served = |schema| Served {
            schema,
            routes: Routes::new(schema, false),
            current: Mutex::default(),
            backend: OnceLock::new(),
        };
        Arc::new(SharedPort { services: schemas.into_iter().map(served).collect() })
    }

    /// Passes the requests to a service to `router` until `closed` completes. Returns when the
    /// requests in flight have ended.
    ///
    /// # Panics
    /// If the port does not have this service.
    pub async fn attach(&self, schema: &'static Schema, router: HttpRouter, closed: Pending<()>) {
        let served = self.services.iter().find(|served| served.schema.name == schema.name);
        let served = served.expect("the caller has passed the schema to `new`");
        let router = Arc::new(router);
        *served.lock() = Some(Arc::clone(&router));
        closed.await;
        served.lock().take_if(|current| Arc::ptr_eq(current, &router));
        // Each request in flight has a copy.
        while Arc::strong_count(&router) > 1 {
            tokio::time::sleep(DRAIN_INTERVAL).await;
        }
    }

    /// Lets the other services of this process reach a service without the network.
    pub fn set_backend(&self, backend: &Arc<dyn Backend>) {
        let name = backend.service().schema().name;
        for served in self.services.iter().filter(|served| served.schema.name == name) {
            served.backend.get_or_init(|| Arc::downgrade(backend));
        }
    }

    /// Returns the service with this name, if it runs.
    pub fn backend(&self, name: &str) -> Option<Arc<dyn Backend>> {
        self.services.iter().find(|served| served.schema.name == name)?.backend.get()?.upgrade()
    }

    /// Returns the router that selects the service of each request.
    pub fn router(self: &Arc<Self>) -> HttpRouter {
        let port = Arc::clone(self);
        HttpRouter::of_axum(Router::new().fallback(move |request: Request<Body>| {
            let port = Arc::clone(&port);
            async move { port.pass_on(request).await }
        }))
    }

    async fn pass_on(&self, request: Request<Body>) -> Response<Body> {
        match self.find(&request) {
            Ok(served) => served.answer(request).await,
            Err(_) if request.uri().path().starts_with("/health/") => {
                self.answer_health(request.uri().path_and_query().map_or("", |it| it.as_str()))
                    .await
            }
            Err(candidates) => self.list(&candidates, request.uri().path()),
        }
    }

    /// Returns the service of a request.
    ///
    /// # Errors
    /// The names of the services that have the route: none or several.
    fn find(&self, request: &Request<Body>) -> Result<&Served, Vec<&'static str>> {
        let host = request.uri().authority().map(http::uri::Authority::as_str);
        let host = host.or_else(|| request.headers().get(header::HOST)?.to_str().ok());
        let name = host.and_then(|host| host.split_once('.')).map_or("", |(name, _)| name);
        let named =
            self.services.iter().find(|served| served.schema.name.eq_ignore_ascii_case(name));
        if let Some(served) = named {
            return Ok(served);
        }
        let candidates: Vec<&Served> =
            self.services.iter().filter(|served| served.has_route(request)).collect();
        match candidates[..] {
            [served] => Ok(served),
            _ => Err(candidates.iter().map(|served| served.schema.name).collect()),
        }
    }

    /// Answers like the first service that is not healthy. Without one, answers like the last
    /// service.
    async fn answer_health(&self, path: &str) -> Response<Body> {
        let mut answer = Response::new(Body::empty());
        for served in &self.services {
            let request = Request::get(path).header(header::HOST, "localhost").body(Body::empty());
            answer = served.answer(request.expect("the path comes from a request")).await;
            if !answer.status().is_success() {
                break;
            }
        }
        answer
    }

    /// Lists the services. This is an error for any path other than `/`.
    fn list(&self, candidates: &[&str], path: &str) -> Response<Body> {
        let names: Vec<&str> = self.services.iter().map(|served| served.schema.name).collect();
        if path == "/" {
            #[derive(Serialize)]
            struct Index<'a> {
                services: &'a [&'a str],
            }
            let index = serde_json::to_vec(&Index { services: &names });
            return respond(StatusCode::OK, index.expect("names convert to JSON"));
        }
        let owners = match candidates {
            [] => "no service".to_owned(),
            several => several.join(" and "),
        };
        let detail = format!(
            "{owners} has the route {path}; begin the host with the name of a service, for example \
             http://{}.localhost",
            names[0]
        );
        let status = StatusCode::NOT_FOUND;
        respond(status, problem(status, "NOT_FOUND", &detail))
    }
}

impl Served {
    fn lock(&self) -> std::sync::MutexGuard<'_, Option<Arc<HttpRouter>>> {
        self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn has_route(&self, request: &Request<Body>) -> bool {
        let path = request.uri().path();
        let method = path.strip_prefix('/').and_then(|path| path.strip_prefix(self.schema.service));
        if method.is_some_and(|method| method.starts_with('/')) {
            return true;
        }
        match self.routes.find(request.method(), path) {
            Ok(found) => matches!(found.target, Target::Method { .. }),
            Err(RouteError::MethodNotAllowed { .. } | RouteError::InvalidUtf8 { .. }) => {
                !path.starts_with("/health/") && path != "/" && !path.starts_with("/onebox/")
            }
            Err(RouteError::UnknownPath { .. }) => false,
        }
    }

    async fn answer(&self, request: Request<Body>) -> Response<Body> {
        let current = self.lock().clone();
        match current {
            Some(router) => {
                let Ok(response) = router.respond(request).await;
                response
            }
            None => {
                let status = StatusCode::SERVICE_UNAVAILABLE;
                let detail = format!("the service {} starts or stops", self.schema.name);
                let mut response = respond(status, problem(status, "UNAVAILABLE", &detail));
                let seconds = HeaderValue::from(RETRY_AFTER.as_secs().max(1));
                response.headers_mut().insert(header::RETRY_AFTER, seconds);
                response
            }
        }
    }
}

fn problem(status: StatusCode, code: &str, detail: &str) -> Vec<u8> {
    #[derive(Serialize)]
    struct Problem<'a> {
        status: u16,
        title: &'a str,
        detail: &'a str,
        code: &'a str,
    }
    let title = status.canonical_reason().unwrap_or_default();
    serde_json::to_vec(&Problem { status: status.as_u16(), title, detail, code })
        .expect("strings and numbers convert to JSON")
}

fn respond(status: StatusCode, json: Vec<u8>) -> Response<Body> {
    let mut response = Response::new(Body::from(json));
    *response.status_mut() = status;
    let media_type =
        if status.is_success() { "application/json" } else { "application/problem+json" };
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(media_type));
    response
}
