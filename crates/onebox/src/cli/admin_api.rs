//! Sends the request of a subcommand to a JSON route of the platform.

use clap::{Arg, ArgMatches};
use http::Method;
use onebox_node::Settings;
use serde_json::Value;

use super::develop::call::{client_of, connection_arguments};
use super::http_client::HttpRequest;

/// Returns the options for the node, the tenant and the token. They apply to subcommands, too.
pub(super) fn arguments() -> [Arg; 3] {
    connection_arguments().map(|argument| argument.global(true))
}

/// Sends a request, and returns the JSON of its response.
pub(super) fn send(
    settings: &Settings,
    arguments: &ArgMatches,
    method: Method,
    path: String,
    body: Option<Value>,
) -> Result<Value, String> {
    let given = |name: &str| arguments.get_one::<String>(name).cloned();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| format!("cannot start the async runtime: {error}"))?;
    let body = body.map(|body| body.to_string()).unwrap_or_default().into();
    let request =
        HttpRequest { method, path, body, tenant: given("tenant"), token: given("token") };
    let client = client_of(settings, arguments)?;
    let response = runtime.block_on(client.send(&request, None, &mut 0))?;
    serde_json::from_slice(&response.body)
        .map_err(|error| format!("the response of the node is not JSON: {error}"))
}

pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
