//! The function that a connection calls for each of its requests.

use std::convert::Infallible;
use std::fmt;
use std::sync::Arc;

use axum::body::Body;
use http::{Request, Response};
use tower::ServiceExt;

use crate::backend::Pending;

/// A response in the form that hyper takes, so that no further future has to wrap it.
pub(crate) type PendingResponse = Pending<Result<Response<Body>, Infallible>>;

/// Responds to HTTP requests. Clones share their routes and limits.
#[derive(Clone)]
pub struct HttpRouter(Arc<dyn Fn(Request<Body>) -> PendingResponse + Send + Sync>);

impl HttpRouter {
    pub(crate) fn new(
        respond: impl Fn(Request<Body>) -> PendingResponse + Send + Sync + 'static,
    ) -> HttpRouter {
        HttpRouter(Arc::new(respond))
    }

    pub(crate) fn of_axum(router: axum::Router) -> HttpRouter {
        // Without a state, axum builds its layers again for each request.
        let router: axum::Router = router.with_state(());
        HttpRouter::new(move |request| Box::pin(router.clone().oneshot(request)))
    }

    /// Returns the response to a request.
    pub fn respond(&self, request: Request<Body>) -> Pending<Result<Response<Body>, Infallible>> {
        (self.0)(request)
    }
}

impl fmt::Debug for HttpRouter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HttpRouter").finish_non_exhaustive()
    }
}
