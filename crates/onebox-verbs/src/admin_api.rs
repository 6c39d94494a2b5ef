//! Sends the request of a subcommand to a JSON route of the platform.

use bytes::Bytes;
use onebox_admin::{Declaration, Operation};
use onebox_api::http_client::{HttpClient, HttpError, HttpRequest, HttpResponse, percent_encoded};
use onebox_node::erased;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use super::context::Context;
use super::process::runtime;
use super::target::TenantTarget;

pub(super) const IGNORED_TENANT: &str = "--tenant does not restrict this command; remove it";

/// A blocking client of the HTTP API, for one tenant and one token.
pub(super) struct AdminApi {
    runtime: Runtime,
    client: HttpClient,
    tenant: Option<String>,
    token: Option<String>,
}

impl AdminApi {
    pub(super) fn new(context: &Context<'_>, target: &TenantTarget) -> Result<AdminApi, String> {
        let api = AdminApi::with_client(
            target.node.client(context)?,
            target.node.token(context.settings()?)?,
        )?;
        Ok(AdminApi { tenant: target.tenant.clone(), ..api })
    }

    pub(super) fn with_client(
        client: HttpClient,
        token: Option<String>,
    ) -> Result<AdminApi, String> {
        Ok(AdminApi { runtime: runtime()?, client, tenant: None, token })
    }

    pub(super) fn for_tenant(self, tenant: &str) -> AdminApi {
        AdminApi { tenant: Some(tenant.to_owned()), ..self }
    }

    /// Lets each request wait a few seconds for the end of its run.
    pub(super) fn awaiting_runs(mut self) -> AdminApi {
        self.client.awaits_runs = true;
        self
    }

    pub(super) fn call<O: Operation>(
        &self,
        operation: O,
        request: &O::Request,
    ) -> Result<O::Response, String> {
        self.call_for("", operation, request)
    }

    /// Like [`Self::call`], with the details of a failure.
    pub(super) fn try_call<O: Operation>(
        &self,
        _: O,
        request: &O::Request,
    ) -> Result<O::Response, HttpError> {
        let response = self.send(O::DECLARATION, "", &json!(request))?;
        decode(&response.body).map_err(|message| HttpError {
            message,
            is_stored_refusal: false,
            status: None,
        })
    }

    /// Like [`Self::call`], for a route with the variable `name`.
    pub(super) fn call_for<O: Operation>(
        &self,
        name: &str,
        _: O,
        request: &O::Request,
    ) -> Result<O::Response, String> {
        decode(&self.send(O::DECLARATION, name, &json!(request))?.body)
    }

    /// Sends an operation, unless it would ignore `--tenant`.
    fn send(
        &self,
        operation: &Declaration,
        name: &str,
        fields: &Value,
    ) -> Result<HttpResponse, HttpError> {
        if let Some(tenant) = &self.tenant
            && !operation.is_restricted_to(tenant, &onebox_admin::to_text(fields))
        {
            let message = IGNORED_TENANT.to_owned();
            return Err(HttpError { message, is_stored_refusal: false, status: None });
        }
        self.try_exchange(encode(operation, name, fields), None)
    }

    /// Sends a request with an idempotency key or without one, and returns the body of its
    /// response.
    pub(super) fn exchange(
        &self,
        request: HttpRequest,
        key: Option<&str>,
    ) -> Result<Bytes, String> {
        Ok(self.try_exchange(request, key)?.body)
    }

    /// Like [`Self::exchange`], with the details of the response.
    pub(super) fn try_exchange(
        &self,
        request: HttpRequest,
        key: Option<&str>,
    ) -> Result<HttpResponse, HttpError> {
        let request =
            HttpRequest { tenant: self.tenant.clone(), token: self.token.clone(), ..request };
        erased::block_on(&self.runtime, self.client.try_send(&request, key, &mut 0))
    }
}

pub(super) fn encode(operation: &Declaration, name: &str, fields: &Value) -> HttpRequest {
    let mut request = HttpRequest::get(operation.path.replace("{name}", &percent_encoded(name)));
    request.method = operation.verb.parse().expect("a route begins with an HTTP method");
    let texts = onebox_admin::to_text(fields);
    if operation.is_command() {
        let body = if operation.admin_name().is_some() { &json!(texts) } else { fields };
        request.body = body.to_string().into();
    } else if !texts.is_empty() {
        let pairs = texts.iter().map(|(name, text)| format!("{name}={}", percent_encoded(text)));
        request.path += &format!("?{}", Vec::from_iter(pairs).join("&"));
    }
    request
}

pub(super) fn decode<T: DeserializeOwned>(response: &[u8]) -> Result<T, String> {
    serde_json::from_slice(response)
        .map_err(|error| format!("the response of the node is invalid: {error}"))
}

pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
