//! Sends the request of a subcommand to a JSON route of the platform.

use bytes::Bytes;
use http::Method;
use onebox_node::erased;
use serde_json::Value;
use tokio::runtime::Runtime;

use super::context::Context;
use super::process::runtime;
use super::target::TenantTarget;
use crate::api::http_client::{HttpClient, HttpError, HttpRequest, HttpResponse};

/// A blocking client of the HTTP API, for one tenant and one token.
pub(super) struct AdminApi {
    runtime: Runtime,
    client: HttpClient,
    tenant: Option<String>,
    token: Option<String>,
}

impl AdminApi {
    pub(super) fn new(context: &Context<'_>, target: &TenantTarget) -> Result<AdminApi, String> {
        let api = AdminApi::with_client(target.node.client(context)?, target.node.token()?)?;
        Ok(AdminApi { tenant: target.tenant.clone(), ..api })
    }

    pub(super) fn with_client(
        client: HttpClient,
        token: Option<String>,
    ) -> Result<AdminApi, String> {
        Ok(AdminApi { runtime: runtime()?, client, tenant: None, token })
    }

    /// Lets each request wait a few seconds for the end of its run.
    pub(super) fn awaiting_runs(mut self) -> AdminApi {
        self.client.awaits_runs = true;
        self
    }

    pub(super) fn get(&self, path: &str) -> Result<Value, String> {
        self.send(Method::GET, path, None)
    }

    pub(super) fn post(&self, path: &str, body: Value) -> Result<Value, String> {
        self.send(Method::POST, path, Some(body))
    }

    /// Sends a request, and returns the JSON of its response.
    pub(super) fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<Value>,
    ) -> Result<Value, String> {
        let body = body.map(|body| body.to_string()).unwrap_or_default().into();
        let request = HttpRequest { method, body, ..HttpRequest::get(path.to_owned()) };
        serde_json::from_slice(&self.exchange(request, None)?)
            .map_err(|error| format!("the response of the node is not JSON: {error}"))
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

pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
