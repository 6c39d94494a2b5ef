//! The basic routes of the platform: health, the creation of tenants, and the outcome of a request.

use http::StatusCode;
use onebox_admin::{CreateTenant, NewTenant, Operation, TenantName, TextFields};
use onebox_service::BadRequest;
use onebox_service::identifiers::check_tenant_name;

use crate::backend::trace_context::span_id;
use crate::backend::{Health, RequestOutcome};
use crate::bounds::limits::REQUEST_ID_CHARS_MAX;
use crate::platform_routes::admin::check_input;
use crate::protocols::json::{self, RoutedRequest, parse_json};
use crate::request::permissions::check_admin;
use crate::request::problem::{Problem, json_string};
use crate::state::gateway::{Content, Gateway, LOCAL_ID_PREFIX, Reply, time_until};
use crate::state::logins::check_login;

/// The response to `GET /health/live`: the process is running.
pub(crate) fn live(query: Option<&str>) -> Content {
    let body = match query {
        Some("process") => format!("{{\"live\":true,\"process\":\"{}\"}}", process_name()),
        Some(_) | None => "{\"live\":true}".to_owned(),
    };
    Content { status: StatusCode::OK, bytes: body.into() }
}

/// Returns the random name of this process, which `GET /health/live?process` shows.
#[must_use]
pub fn process_name() -> String {
    format!("{:x}", span_id(""))
}

/// The response to `GET /health/ready`: whether the node accepts requests, and the reason.
pub(crate) fn ready(health: &Health) -> Content {
    let status = if health.ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    let mut bytes = format!("{{\"ready\":{},\"reason\":", health.ready).into_bytes();
    bytes.extend_from_slice(&json_string(&health.reason));
    bytes.push(b'}');
    Content { status, bytes }
}

/// Handles `POST /onebox/v1/tenants`. A retry returns ALREADY_EXISTS.
pub(crate) async fn create_tenant(
    gateway: &Gateway,
    mut request: RoutedRequest<'_>,
) -> Result<Reply, Box<Problem>> {
    let template = request.route.template;
    let headers = gateway.parse_headers(&request.parts.headers)?;
    check_admin(&gateway.authenticate(&request.parts.headers)?)?;
    headers.reject_consistency(template)?;
    json::reject_query(&request)?;
    let deadline = request.started + headers.timeout;
    let (body, _bytes_permit) = json::read_json(gateway, &mut request, deadline).await?;
    let NewTenant { name, partition } =
        parse_new_tenant(json::or_empty_object(&body)).map_err(Problem::bad_request)?;
    drop(body);
    let fields = TextFields::from_iter([("name".to_owned(), name.clone())]);
    check_input(CreateTenant::DECLARATION, &request.parts.headers, &fields)?;
    let permit = gateway.acquire_call()?;
    let timeout = time_until(deadline)?;
    let answer =
        gateway.backend.create_tenant(headers.caller, name.clone(), partition, timeout).await;
    let reply = gateway.node_reply(template, answer, |_| {
        let bytes = serde_json::json!(TenantName { name }).to_string().into_bytes();
        Ok(Content { status: StatusCode::CREATED, bytes })
    });
    Ok(reply.with_call_permit(permit, false))
}

/// Handles `GET /onebox/v1/requests/{id}`.
pub(crate) async fn request_outcome(
    gateway: &Gateway,
    request: RoutedRequest<'_>,
) -> Result<Reply, Box<Problem>> {
    let template = request.route.template;
    let headers = gateway.parse_headers(&request.parts.headers)?;
    headers.reject_consistency(template)?;
    json::reject_query(&request)?;
    let id = request.route.variables.first().map_or("", |(_, value)| value.as_ref());
    if id.len() > REQUEST_ID_CHARS_MAX {
        return Err(Problem::invalid(format!(
            "path variable id: a request id has at most {REQUEST_ID_CHARS_MAX} characters"
        )));
    }
    let permit = gateway.acquire_call()?;
    check_login(gateway, &headers).await?;
    let outcome = if id.starts_with(LOCAL_ID_PREFIX) {
        RequestOutcome::NoEffect
    } else {
        let timeout = time_until(request.started + headers.timeout)?;
        let outcome =
            gateway.backend.outcome(headers.tenant, headers.caller, id.to_owned(), timeout).await;
        outcome.map_err(|refusal| Problem::from_refusal(refusal, None))?
    };
    let content = outcome_json(gateway, id, &outcome)?;
    let position = gateway.backend.position_of(id);
    let reply = Reply { position, ..gateway.local_reply(template, Ok(content)) };
    Ok(reply.with_call_permit(permit, true))
}

fn outcome_json(
    gateway: &Gateway,
    id: &str,
    outcome: &RequestOutcome,
) -> Result<Content, Box<Problem>> {
    let name = match outcome {
        RequestOutcome::TookEffect { .. } => "TOOK_EFFECT",
        RequestOutcome::NoEffect => "NO_EFFECT",
        RequestOutcome::Pending => "PENDING",
        RequestOutcome::Forgotten => "FORGOTTEN",
    };
    let mut bytes = b"{\"requestId\":".to_vec();
    bytes.extend_from_slice(&json_string(id));
    bytes.extend_from_slice(format!(",\"outcome\":\"{name}\"").as_bytes());
    if let RequestOutcome::TookEffect { method: Some(method), response } = outcome {
        bytes.extend_from_slice(b",\"method\":");
        bytes.extend_from_slice(&json_string(gateway.schema().info(*method).name));
        bytes.extend_from_slice(b",\"response\":");
        bytes.extend_from_slice(&json::response_json(gateway, *method, response)?.bytes);
    }
    bytes.push(b'}');
    Ok(Content { status: StatusCode::OK, bytes })
}

fn parse_new_tenant(body: &[u8]) -> Result<NewTenant, BadRequest> {
    let tenant: NewTenant = parse_json(body)?;
    check_tenant_name(&tenant.name).map_err(|problem| BadRequest {
        problem,
        field: "name".to_owned(),
        at: None,
    })?;
    Ok(tenant)
}
