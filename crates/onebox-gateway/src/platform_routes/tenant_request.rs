//! The common steps of the routes of subscriptions and messages: checks the caller, reads the body,
//! and sends commands to the leader of the tenant.

use bytes::Bytes;
use http::{StatusCode, header};
use onebox_admin::{Declaration, TextFields, to_text};
use onebox_service::delivery::{DeliveryCommand, DeliveryResponse};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::bounds::limiter::Permit;
use crate::bounds::limits::REQUEST_ID_CHARS_MAX;
use crate::platform_routes::admin::check_input;
use crate::protocols::json::{self, RoutedRequest, parse_json};
use crate::request::body::BodyLimits;
use crate::request::headers::{PROTOBUF, RequestHeaders};
use crate::request::permissions::{check_admin, check_role};
use crate::request::problem::Problem;
use crate::state::gateway::{Content, Gateway, Reply};

/// The callers that may use a route.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Permission {
    /// Administrators of all tenants.
    Admin,
    /// Callers of the tenant with this role.
    Role(&'static str),
    /// Callers of the tenant. The role depends on the body.
    Tenant,
}

impl Permission {
    fn of(operation: &Declaration) -> Permission {
        if operation.role.is_empty() { Permission::Admin } else { Permission::Role(operation.role) }
    }
}

/// A request whose caller is checked and whose body is read.
pub(crate) struct TenantRequest<'r> {
    pub(crate) gateway: &'r Gateway,
    pub(crate) headers: RequestHeaders,
    /// The tenants of the token. Empty for all.
    pub(crate) tenants: Vec<String>,
    /// The variable of the path, or empty.
    pub(crate) name: String,
    template: &'static str,
    body: Bytes,
    _bytes_permit: Permit,
    call_permit: Permit,
}

impl<'r> TenantRequest<'r> {
    /// Reads the request of a declared operation.
    pub(crate) async fn of_operation(
        gateway: &'r Gateway,
        request: RoutedRequest<'_>,
        operation: &Declaration,
    ) -> Result<TenantRequest<'r>, Box<Problem>> {
        let parts = request.parts;
        let request = TenantRequest::read(gateway, request, Permission::of(operation)).await?;
        // The handler of an operation with fields parses the body, and refuses unknown ones.
        let fields = match operation.request.fields {
            [] => to_text(&request.json::<Value>()?),
            [..] => TextFields::new(),
        };
        check_input(operation, &parts.headers, &fields)?;
        Ok(request)
    }

    pub(crate) async fn read(
        gateway: &'r Gateway,
        mut request: RoutedRequest<'_>,
        permission: Permission,
    ) -> Result<TenantRequest<'r>, Box<Problem>> {
        let (template, sent) = (request.route.template, &request.parts.headers);
        let (headers, access) = (gateway.parse_headers(sent)?, gateway.authenticate(sent)?);
        match permission {
            Permission::Admin => check_admin(&access)?,
            Permission::Role(role) => check_role(&access.caller, role, template)?,
            Permission::Tenant => {}
        }
        headers.reject_consistency(template)?;
        json::reject_query(&request)?;
        let deadline = request.started + headers.timeout;
        let (body, _bytes_permit) = match sent.get(header::CONTENT_TYPE) {
            Some(media_type) if media_type == PROTOBUF => {
                let bytes_max = gateway.settings.body_bytes_max;
                let limits = BodyLimits { bytes_max, in_flight: &gateway.request_bytes, deadline };
                request.body.read(&limits).await?
            }
            Some(_) | None => json::read_json(gateway, &mut request, deadline).await?,
        };
        Ok(TenantRequest {
            gateway,
            headers,
            tenants: access.tenants,
            name: request.route.variables.pop().unwrap_or_default().1.into_owned(),
            template,
            body,
            _bytes_permit,
            call_permit: gateway.acquire_call()?,
        })
    }

    pub(crate) fn json<T: DeserializeOwned>(&self) -> Result<T, Box<Problem>> {
        parse_json(json::or_empty_object(&self.body)).map_err(Problem::bad_request)
    }

    pub(crate) fn protobuf<T: prost::Message + Default>(&self) -> Result<T, Box<Problem>> {
        T::decode(&self.body[..]).map_err(|error| Problem::invalid(error.to_string()))
    }

    pub(crate) async fn execute(
        &self,
        command: DeliveryCommand,
    ) -> Result<DeliveryResponse, Box<Problem>> {
        let RequestHeaders { tenant, timeout, .. } = &self.headers;
        let response = self.gateway.backend.deliver(tenant.clone(), command, *timeout).await;
        response.map_err(|refusal| Problem::from_refusal(refusal, None))
    }

    /// See [`Backend::find_position`](crate::Backend::find_position).
    pub(crate) async fn find_position(&self, start: String) -> Result<String, Box<Problem>> {
        check_position_length(&start)?;
        let RequestHeaders { tenant, timeout, .. } = &self.headers;
        let position = self.gateway.backend.find_position(tenant.clone(), start, *timeout).await;
        position.map_err(|refusal| Problem::from_refusal(refusal, None))
    }

    pub(crate) fn reply_json(self, response: &impl Serialize) -> Reply {
        self.reply(json!(response).to_string())
    }

    pub(crate) fn reply(self, body: impl Into<Vec<u8>>) -> Reply {
        let content = Content { status: StatusCode::OK, bytes: body.into() };
        let reply = self.gateway.local_reply(self.template, Ok(content));
        reply.with_call_permit(self.call_permit, false)
    }
}

pub(crate) fn check_position_length(position: &str) -> Result<(), Box<Problem>> {
    if position.len() <= REQUEST_ID_CHARS_MAX {
        return Ok(());
    }
    Err(Problem::invalid(format!("a position has at most {REQUEST_ID_CHARS_MAX} characters")))
}
