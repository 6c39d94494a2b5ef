//! The routes below `/onebox/v1/admin/`: checks the caller, and passes the parameters to the node.
//!
//! A command needs a JSON body, which a page of another origin cannot send without a permission.

use std::time::Duration;

use http::{HeaderMap, Method, StatusCode};
use onebox_admin::{Declaration, TextFields};
use onebox_service::function::registry::BUNDLE_BYTES_MAX;

use crate::backend::admin_request::AdminRequest;
use crate::protocols::json::{self, RoutedRequest, parse_json};
use crate::request::permissions::{IMPORT_ROLE, check_admin, check_import};
use crate::request::problem::Problem;
use crate::request::targets::ADMIN_PATH;
use crate::state::gateway::{Content, Gateway, Reply};

/// The body with a bundle in Base64.
const PUSH_BYTES_MAX: usize = BUNDLE_BYTES_MAX / 2 * 3;
/// The upload of that body, at about 1 Mbit/s.
const PUSH_TIME_MAX: Duration = Duration::from_secs(120);

pub(crate) async fn handle(
    gateway: &Gateway,
    mut request: RoutedRequest<'_>,
) -> Result<Reply, Box<Problem>> {
    let name = request.route.variables.pop().unwrap_or_default().1.into_owned();
    let is_command = request.parts.method == Method::POST;
    let access = gateway.authenticate(&request.parts.headers)?;
    match Declaration::find(is_command, &name, &TextFields::new()).map(|it| it.role) {
        Some(IMPORT_ROLE) => check_import(&access.caller)?,
        Some(_) | None => check_admin(&access)?,
    }
    let headers = match check_admin(&access) {
        Ok(()) => gateway.parse_headers_with(&request.parts.headers, access)?.0,
        Err(_) => gateway.parse_headers(&request.parts.headers)?,
    };
    headers.reject_consistency(ADMIN_PATH)?;
    let parameters = if is_command {
        json::reject_query(&request)?;
        let (mut bytes_max, mut time) = (gateway.settings.body_bytes_max, headers.timeout);
        if name == "versions" {
            (bytes_max, time) = (bytes_max.max(PUSH_BYTES_MAX), time.max(PUSH_TIME_MAX));
        }
        let deadline = request.started + time;
        let (body, _bytes_permit) =
            json::read_json_up_to(gateway, &mut request, deadline, bytes_max).await?;
        parse_json(&body).map_err(Problem::bad_request)?
    } else {
        let query = json::parse_query(request.parts.uri.query().unwrap_or_default())?;
        query.into_iter().map(|(name, value)| (name.into(), value.into())).collect()
    };
    if let Some(operation) = Declaration::find(is_command, &name, &parameters) {
        check_input(operation, &request.parts.headers, &parameters)?;
    }
    let (caller, tenant) = (headers.caller.name, headers.tenant);
    let permit = gateway.acquire_call()?;
    let request =
        AdminRequest { name, is_command, is_forwarded: false, caller, tenant, parameters };
    let response = gateway.backend.admin(request);
    let bytes = response.await.map_err(|refusal| Problem::from_refusal(refusal, None))?;
    let reply = gateway.local_reply(ADMIN_PATH, Ok(Content { status: StatusCode::OK, bytes }));
    Ok(reply.with_call_permit(permit, !is_command))
}

/// Refuses a request with a header or a field that its operation would ignore.
pub(super) fn check_input(
    operation: &Declaration,
    headers: &HeaderMap,
    fields: &TextFields,
) -> Result<(), Box<Problem>> {
    let tenant = headers.get("onebox-tenant").and_then(|value| value.to_str().ok());
    let key = headers.get("idempotency-key").and_then(|value| value.to_str().ok());
    operation.check_input(tenant, key, fields).map_err(|it| Problem::invalid(it.to_string()))
}
