//! Takes a request to its handler. The `router` passes it to `shares`, which selects the limits of
//! its sender. `request_steps` then admits the request, and `json_request` or `grpc_request`
//! selects the handler.

pub(crate) mod cors;
pub(crate) mod grpc_request;
pub(crate) mod http_router;
pub(crate) mod json_request;
mod pushed_routes;
pub(crate) mod request_steps;
pub(crate) mod router;
pub(crate) mod shares;
