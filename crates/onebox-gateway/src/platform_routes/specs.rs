//! Runs specs that clients send, with the protocol `onebox.spec.v1`: two HTTP routes and two gRPC
//! methods. Only nodes started with `serve --specs` accept specs.
//!
//! Each spec runs on a separate, empty state. A spec must not access the node's data, sessions or
//! positions.

use http::StatusCode;
use http::header::HeaderMap;
use onebox_service::Code;
use tokio::time::Instant;

use crate::backend::spec_runner::{SERVICE, SpecEncoding, SpecMethod};
use crate::erased;
use crate::protocols::grpc::read_message;
use crate::protocols::json::{self, RoutedRequest};
use crate::request::body::RequestBody;
use crate::request::problem::Problem;
use crate::state::gateway::{Content, Gateway, Reply};

/// Handles `GET /onebox/v1/specs` and `POST /onebox/v1/specs:run`.
pub(crate) async fn handle_http(
    gateway: &Gateway,
    mut request: RoutedRequest<'_>,
    method: SpecMethod,
) -> Result<Reply, Box<Problem>> {
    let template = request.route.template;
    let headers = gateway.parse_headers(&request.parts.headers)?;
    headers.reject_consistency(template)?;
    json::reject_query(&request)?;
    let deadline = request.started + headers.timeout;
    let (bytes, _bytes_permit) = json::read_json(gateway, &mut request, deadline).await?;
    let body = json::or_empty_object(&bytes).to_vec();
    call(gateway, template, method, SpecEncoding::Json, body, deadline).await
}

/// Returns the method with this gRPC path and its name for the log. Returns `None` if the node does
/// not accept specs.
pub(crate) fn grpc_method(gateway: &Gateway, path: &str) -> Option<(&'static str, SpecMethod)> {
    gateway.specs.as_ref()?;
    match path.strip_prefix('/')?.strip_prefix(SERVICE)? {
        "/About" => Some(("SpecService.About", SpecMethod::About)),
        "/Run" => Some(("SpecService.Run", SpecMethod::Run)),
        _ => None,
    }
}

/// Executes a method on a blocking thread.
async fn call(
    gateway: &Gateway,
    operation: &'static str,
    method: SpecMethod,
    encoding: SpecEncoding,
    body: Vec<u8>,
    deadline: Instant,
) -> Result<Reply, Box<Problem>> {
    let specs = gateway.specs.clone().expect("nodes without specs have no routes for them");
    // Specs have their own limit, so that they cannot displace requests. A spec that runs past its
    // deadline keeps its permit until it ends.
    let permit =
        gateway.specs_running.try_acquire(1).ok_or_else(|| Problem::overloaded("specs"))?;
    let task = erased::spawn_blocking(move || (specs.call(method, encoding, &body), permit));
    let (response, permit) = match tokio::time::timeout_at(deadline, task).await {
        Ok(Ok((response, permit))) => (response.map_err(Problem::bad_request)?, permit),
        Ok(Err(_panicked)) => {
            return Err(Problem::new(
                Code::Internal,
                "the spec runner panicked, which is a bug in onebox; the log of the node has the \
                 details",
            ));
        }
        Err(_elapsed) => {
            return Err(Problem::new(
                Code::DeadlineExceeded,
                "the deadline passed before the spec ended; set a longer Onebox-Timeout",
            ));
        }
    };
    let content = Content { status: StatusCode::OK, bytes: response };
    Ok(gateway.local_reply(operation, Ok(content)).with_call_permit(permit, true))
}

/// Handles a method of the gRPC service.
pub(crate) async fn handle_grpc(
    gateway: &Gateway,
    headers: &HeaderMap,
    mut body: RequestBody,
    (operation, method): (&'static str, SpecMethod),
    started: Instant,
) -> Result<Reply, Box<Problem>> {
    let headers = gateway.parse_headers(headers)?;
    headers.reject_consistency(operation)?;
    let deadline = started + headers.timeout;
    let (body, _bytes_permit) = read_message(gateway, &mut body, deadline).await?;
    let request = body.to_vec();
    call(gateway, operation, method, SpecEncoding::Binary, request, deadline).await
}
