//! Handles a unary gRPC call of any method in the schema, without generated code.

use http::StatusCode;
use http::request::Parts;
use onebox_service::MethodId;
use tokio::time::Instant;

use crate::calls::run_wait::RunWait;
use crate::protocols::grpc::read_message;
use crate::request::body::RequestBody;
use crate::request::problem::Problem;
use crate::state::gateway::{Content, Gateway, Reply};

pub(crate) async fn call(
    gateway: &Gateway,
    parts: &Parts,
    mut body: RequestBody,
    method: MethodId,
    started: Instant,
) -> Result<Reply, Box<Problem>> {
    let info = gateway.schema().info(method);
    let headers = gateway.admit_call((&parts.headers, parts.extensions.get()), method)?;
    if !info.read_only {
        headers.reject_consistency(info.name)?;
    }
    let deadline = started + headers.timeout;
    let (body, bytes_permit) = read_message(gateway, &mut body, deadline).await?;
    let place = gateway.wait_for_place(method, &headers, deadline).await?;
    let request =
        gateway.service.request_from_binary(method, &body).map_err(Problem::bad_request)?;
    drop(body);
    gateway.service.check_times(method, &request).map_err(Problem::bad_request)?;
    let wait = RunWait::of(gateway, method, (&parts.headers, &headers), started);
    let mut permit = gateway.acquire_call()?;
    let mut answer = gateway.call(place, method, headers, deadline, request).await?;
    drop(bytes_permit);
    if let Some(wait) = wait {
        Box::pin(wait.finish(gateway, &mut answer, &mut permit)).await;
    }
    Ok(gateway
        .node_reply(info.name, answer, |bytes| Ok(Content { status: StatusCode::OK, bytes }))
        .with_call_permit(permit, info.read_only))
}
