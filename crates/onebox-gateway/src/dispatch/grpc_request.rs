//! Selects the handler of a unary gRPC request by its path.

use axum::body::Body;
use http::request::Parts;
use onebox_service::{Code, MethodId};
use tokio::time::Instant;

use crate::calls::grpc_call;
use crate::platform_routes::specs;
use crate::request::body::RequestBody;
use crate::request::problem::Problem;
use crate::state::gateway::{Gateway, Reply};

pub(crate) async fn handle(
    gateway: &Gateway,
    parts: &Parts,
    body: Body,
    started: Instant,
) -> Reply {
    if let Some((operation, method)) = specs::grpc_method(gateway, parts.uri.path()) {
        let body = RequestBody::new(parts, body);
        let result =
            specs::handle_grpc(gateway, &parts.headers, body, (operation, method), started).await;
        return result.unwrap_or_else(|problem| gateway.local_reply(operation, Err(problem)));
    }
    let Some(method) = method_of(gateway, parts.uri.path()) else {
        let message = format!(
            "this method does not exist; the node serves {}; gRPC reflection lists its methods",
            gateway.schema().service
        );
        let problem = Problem::new(Code::Unimplemented, message);
        return gateway.local_reply("unmatched", Err(problem));
    };
    let body = RequestBody::new(parts, body);
    let result = grpc_call::call(gateway, parts, body, method, started).await;
    result.unwrap_or_else(|problem| {
        gateway.local_reply(gateway.schema().info(method).name, Err(problem))
    })
}

pub(super) fn method_of(gateway: &Gateway, path: &str) -> Option<MethodId> {
    let (service, method) = path.strip_prefix('/')?.split_once('/')?;
    if service != gateway.schema().service {
        return None;
    }
    gateway.schema().method(method)
}
