//! The flags that name a running cluster. Every verb that addresses one flattens [`Target`].

use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;

use clap::{Arg, ArgAction};
use onebox_node::{Settings, admin};

use super::context::Context;
use super::http_client::HttpClient;

/// The time for the first connection, before a warning.
const CONNECT_TIME_MAX: Duration = Duration::from_secs(1);

/// A node of a running cluster. The flags also apply to the subcommands of a verb.
///
/// A verb adapts `--at` with `#[command(mut_arg("at", ...))]` and a function of this module.
#[derive(clap::Args)]
#[command(about = None, long_about = None)]
pub(crate) struct Target {
    /// Data directory of a node on this machine, or peer address of any node [default: the setting
    /// data]
    #[arg(long, value_name = "DIR|ADDR", action = ArgAction::Set, global = true)]
    pub(crate) at: Vec<String>,
    /// API key or JWT
    #[arg(long, env = "ONEBOX_TOKEN", hide_env_values = true, global = true)]
    pub(crate) token: Option<String>,
}

/// A tenant of a running cluster.
#[derive(clap::Args)]
#[command(about = None, long_about = None, mut_arg("at", for_clients))]
pub(crate) struct TenantTarget {
    #[command(flatten)]
    pub(crate) node: Target,
    /// The tenant
    #[arg(long, value_name = "NAME", global = true)]
    pub(crate) tenant: Option<String>,
}

/// Adapts `--at` for a verb that uses the HTTP API.
pub(crate) fn for_clients(at: Arg) -> Arg {
    at.value_name("ADDR").help("Address or URL of a node for clients [default: the setting listen]")
}

/// Adapts `--at` for a verb that uses the HTTP API of several nodes.
pub(crate) fn for_clients_of_several(at: Arg) -> Arg {
    at.value_name("ADDRS")
        .value_delimiter(',')
        .action(ArgAction::Append)
        .help("Addresses or URLs for clients, separated by commas [default: the setting listen]")
}

/// Adapts `--at` for a verb whose default is the first node of `cluster local`.
pub(crate) fn of_local_cluster(at: Arg) -> Arg {
    at.default_value("127.0.0.1:7400")
        .help("Data directory of a node on this machine, or peer address of any node")
}

impl Target {
    /// Returns the address for the functions of `onebox_node::admin`.
    pub(crate) fn admin_address(&self, settings: &Settings) -> Result<String, String> {
        admin::address(self.at.first().map_or(&settings.data.to_string_lossy(), |given| given))
    }

    /// Returns the addresses for clients. There is at least one.
    pub(crate) fn client_addresses(&self, settings: &Settings) -> Vec<String> {
        if self.at.is_empty() { vec![settings.listen.to_string()] } else { self.at.clone() }
    }

    /// Returns a client for the HTTP API of the node.
    pub(crate) fn client(&self, context: &Context<'_>) -> Result<HttpClient, String> {
        let settings = context.settings()?;
        let at = &self.client_addresses(settings)[0];
        let client = client_at(settings, at)?;
        // Any other host may name the service itself, and a proxy may need it.
        let is_anonymous = at.parse::<SocketAddr>().is_ok() || at.starts_with("localhost:");
        let shares_port = context.position.is_some();
        Ok(if shares_port && is_anonymous {
            client.of_service(context.schema().name)
        } else {
            client
        })
    }
}

/// Returns a client for the node with this address or URL.
pub(crate) fn client_at(settings: &Settings, at: &str) -> Result<HttpClient, String> {
    let default = if settings.gateway.tls_certificate.is_empty() { "http" } else { "https" };
    let at = at.trim_end_matches('/');
    let (scheme, host) = at.split_once("://").unwrap_or((default, at));
    let addresses = host.to_socket_addrs().ok().filter(|_| ["http", "https"].contains(&scheme));
    let addresses = addresses.ok_or_else(|| {
        format!(
            "--at {at:?} is not a known address like 127.0.0.1:8080 or https://shop.example:443"
        )
    })?;
    warn_if_unreachable(host, addresses);
    Ok(HttpClient::of_urls(Arc::new([format!("{scheme}://{host}")])))
}

/// Prints a warning if nothing listens on the address, because the client retries for a long time.
fn warn_if_unreachable(address: &str, resolved: impl Iterator<Item = SocketAddr>) {
    let attempts = resolved.map(|address| TcpStream::connect_timeout(&address, CONNECT_TIME_MAX));
    if let Some(Err(error)) = attempts.reduce(Result::or) {
        eprintln!(
            "cannot connect to {address}: {error}; retrying for 30 seconds. Is the service running? \
             `--at` selects another address"
        );
    }
}
