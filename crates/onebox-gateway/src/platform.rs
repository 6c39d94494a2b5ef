//! The HTTP routes of the platform: the index, health, tenants, and the outcome of a request.

use http::StatusCode;
use onebox_service::identifiers::check_tenant_name;
use onebox_service::{BadRequest, Code, Schema};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::backend::{Access, Health, RequestOutcome};
use crate::gateway::{Content, Gateway, LOCAL_ID_PREFIX, Reply, time_until};
use crate::json::{self, RoutedRequest};
use crate::limits::REQUEST_ID_CHARS_MAX;
use crate::pages::Page;
use crate::problem::{Problem, json_string};
use crate::routes::{self, verb_name};
use crate::specs;

/// The role that may create tenants and read metrics.
const ADMIN_ROLE: &str = "admin";

/// The response to `GET /health/live`: the process is running.
pub(crate) fn live() -> Content {
    Content { status: StatusCode::OK, bytes: b"{\"live\":true}".to_vec() }
}

/// The response to `GET /health/ready`: whether the node accepts requests, and the reason.
pub(crate) fn ready(health: &Health) -> Content {
    let status = if health.ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    let mut bytes = format!("{{\"ready\":{},\"reason\":", health.ready).into_bytes();
    bytes.extend_from_slice(&json_string(&health.reason));
    bytes.push(b'}');
    Content { status, bytes }
}

/// The body of `GET /`: all routes and gRPC services.
pub(crate) fn index(schema: &Schema, specs: bool, pages: &[Page]) -> Vec<u8> {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Index {
        service: &'static str,
        methods: Vec<Method>,
        platform: Vec<String>,
        grpc: Vec<&'static str>,
    }
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Method {
        name: &'static str,
        read_only: bool,
        routes: Vec<String>,
        grpc: String,
    }
    let methods = schema.methods.iter().map(|method| Method {
        name: method.name,
        read_only: method.read_only,
        routes: method
            .routes
            .iter()
            .map(|route| format!("{} {}", verb_name(route.verb), route.path))
            .collect(),
        grpc: format!("/{}/{}", schema.service, method.name),
    });
    let index = Index {
        service: schema.service,
        methods: methods.collect(),
        platform: routes::platform(specs)
            .map(|(verb, path, _)| format!("{} {path}", verb_name(verb)))
            .chain(pages.iter().map(|page| format!("GET {}", page.path)))
            .collect(),
        grpc: [
            "grpc.health.v1.Health",
            "grpc.reflection.v1.ServerReflection",
            "grpc.reflection.v1alpha.ServerReflection",
            "onebox.v1.Events",
        ]
        .into_iter()
        .chain(specs.then_some(specs::SERVICE))
        .collect(),
    };
    let mut bytes = serde_json::to_vec_pretty(&index).expect("strings convert to JSON");
    bytes.push(b'\n');
    bytes
}

/// Handles `POST /onebox/v1/tenants`. It ignores the idempotency key: a retry returns
/// ALREADY_EXISTS.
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
    let permit = gateway.acquire_call()?;
    let timeout = time_until(deadline)?;
    let answer =
        gateway.backend.create_tenant(headers.caller, name.clone(), partition, timeout).await;
    let reply = gateway.node_reply(template, answer, |_| {
        let mut bytes = b"{\"name\":".to_vec();
        bytes.extend_from_slice(&json_string(&name));
        bytes.push(b'}');
        Ok(Content { status: StatusCode::CREATED, bytes })
    });
    Ok(reply.with_call_permit(permit, false))
}

/// Checks that a caller may use the routes for administrators. The token of a tenant does not
/// suffice, whatever its roles.
pub(crate) fn check_admin(access: &Access) -> Result<(), Box<Problem>> {
    if access.caller.has_role(ADMIN_ROLE) && access.tenants.is_empty() {
        return Ok(());
    }
    let message = format!("this route requires the role {ADMIN_ROLE}, and a token for all tenants");
    Err(Problem::new(Code::PermissionDenied, message))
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
        bytes.extend_from_slice(&json_string(gateway.schema.info(*method).name));
        bytes.extend_from_slice(b",\"response\":");
        bytes.extend_from_slice(&json::response_json(gateway, *method, response)?.bytes);
    }
    bytes.push(b'}');
    Ok(Content { status: StatusCode::OK, bytes })
}

/// The body of `POST /onebox/v1/tenants`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewTenant {
    name: String,
    /// The number of the partition, from 0. By default, a hash of the name selects the partition.
    partition: Option<u32>,
}

/// Parses the body of a platform route.
pub(crate) fn parse_json<T: DeserializeOwned>(body: &[u8]) -> Result<T, BadRequest> {
    let mut json = serde_json::Deserializer::from_slice(body);
    let parsed = serde_path_to_error::deserialize(&mut json).map_err(|error| {
        let field = if error.inner().is_data() { error.path().to_string() } else { String::new() };
        json_error(error.inner(), field.trim_matches('.').to_owned())
    })?;
    json.end().map_err(|error| json_error(&error, String::new()))?;
    Ok(parsed)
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

fn json_error(error: &serde_json::Error, field: String) -> BadRequest {
    let (line, column) = (error.line(), error.column());
    let text = error.to_string();
    let problem = text.strip_suffix(&format!(" at line {line} column {column}")).unwrap_or(&text);
    BadRequest { problem: problem.to_owned(), field, at: Some((line.max(1), column.max(1))) }
}
