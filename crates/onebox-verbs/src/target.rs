//! The flags that name a running cluster. Every verb that addresses one flattens [`Target`].
//!
//! Each such verb accepts any address of a node, and a token. `ONEBOX_URL` is the default of `--at`.
//! Without a token, a verb uses the one in the data directory, and sends it only to that node.

use std::cell::OnceCell;
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use clap::{Arg, ArgAction};
use onebox_api::http_client::HttpClient;
use onebox_node::Settings;
use onebox_node::access::local_token;
use onebox_node::admin::{Address, Operator, UrlAccess, client_address};

use super::context::Context;
use super::unclear_command::refuse_ignored;
use super::values;

/// The peer address of the first node of `cluster local`.
pub(crate) const LOCAL_PEER: &str = "127.0.0.1:7400";
/// The time for the first connection, before a warning.
const CONNECT_TIME_MAX: Duration = Duration::from_secs(1);

/// A node of a running cluster. The flags also apply to the subcommands of a verb.
///
/// A verb adapts `--at` with `#[command(mut_arg("at", ...))]` and a function of this module.
#[derive(clap::Args)]
#[command(about = None, long_about = None)]
pub(crate) struct Target {
    /// URL, address or data directory of a node [default: ONEBOX_URL, or the setting data]
    #[arg(long, value_name = "URL|DIR|ADDR", action = ArgAction::Set, global = true)]
    pub(crate) at: Vec<String>,
    /// API key or JWT, for requests to the port for clients
    #[arg(long, env = "ONEBOX_TOKEN", hide_env_values = true, global = true)]
    pub(crate) token: Option<String>,
    /// The settings of the process, with the keyring beside the directory in `--at`.
    #[arg(skip)]
    settings: OnceCell<Box<Settings>>,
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
    at.help("URL, address or data directory of a node [default: ONEBOX_URL, or the setting listen]")
}

/// Adapts `--at` for a verb that uses the HTTP API of several nodes.
pub(crate) fn for_clients_of_several(at: Arg) -> Arg {
    at.value_name("ADDRS").value_delimiter(',').action(ArgAction::Append).help(
        "URLs, addresses or data directories, separated by commas [default: ONEBOX_URL, or the \
         setting listen]",
    )
}

/// Returns the value of `ONEBOX_URL`, if it is set.
fn default_url() -> Option<String> {
    std::env::var("ONEBOX_URL").ok().map(|url| url.trim().to_owned()).filter(|url| !url.is_empty())
}

/// Returns the headers with which the admin client reaches the service at a URL.
pub(crate) fn url_access(context: &Context<'_>, token: Option<&str>) -> Result<UrlAccess, String> {
    let service = context.position.map(|_| context.schema().name.to_owned());
    Ok(UrlAccess { token: values::token(token)?, service })
}

impl Target {
    fn new(at: String, token: Option<String>) -> Target {
        Target { at: vec![at], token, settings: OnceCell::new() }
    }

    /// Returns the token for the node of [`Self::client`].
    pub(crate) fn token(&self, settings: &Settings) -> Result<Option<String>, String> {
        Ok(values::token(self.token.as_deref())?.or_else(|| match &self.at[..] {
            [] if default_url().is_none() => {
                let token = local_token::read(&settings.data)?;
                // Another process can have the port of the setting `listen`.
                let url = client_address(&settings.data.to_string_lossy(), settings).ok()?;
                url.ends_with(&format!(":{}", settings.listen.port())).then_some(token)
            }
            [data] => local_token::read(Path::new(data.trim())),
            _ => None,
        }))
    }

    /// Returns false for the token of `ONEBOX_TOKEN`, which is meant for all commands.
    fn has_token_flag(&self) -> bool {
        self.token.is_some() && self.token != std::env::var("ONEBOX_TOKEN").ok()
    }

    /// Returns the first value of `--at`, or else `ONEBOX_URL`.
    pub(crate) fn named(&self) -> Result<Option<String>, String> {
        match (self.at.first(), default_url()) {
            (Some(at), _) => Ok(Some(at.clone())),
            (None, Some(url)) if !Address::is_url(&url) => {
                Err("ONEBOX_URL is not a URL; write it like http://127.0.0.1:8080".to_owned())
            }
            (None, url) => Ok(url),
        }
    }

    /// Returns the address for the admin client. The last default is the setting `data`.
    pub(crate) fn admin_address(&self, context: &Context<'_>) -> Result<Address, String> {
        self.admin_address_or(context, &context.settings()?.data.to_string_lossy())
    }

    /// Returns the executor of the operations that consist of commands to leaders.
    pub(crate) fn operator<'o>(
        &'o self,
        context: &'o Context<'_>,
        tenant: &'o str,
    ) -> Result<Operator<'o>, String> {
        let at = self.admin_address(context)?;
        let (schema, mut settings) = (context.schema(), context.settings()?);
        if let Some(data) = self.at.first().map(Path::new).filter(|it| it.is_dir()) {
            settings = self
                .settings
                .get_or_init(|| Box::new(settings.clone().with_keyring_beside(data, schema)));
        }
        Ok(Operator { schema, settings, at, tenant })
    }

    /// Like [`Self::admin_address`], with another last default.
    pub(crate) fn admin_address_or(
        &self,
        context: &Context<'_>,
        default: &str,
    ) -> Result<Address, String> {
        let address = self.parse(context, self.named()?.as_deref().unwrap_or(default))?;
        let is_direct = !self.at.is_empty() && !address.has_url();
        // A verb for TypeScript can need the token to fetch its service from the cluster.
        let is_ignored = is_direct && self.has_token_flag() && !context.service.logs_rows();
        let situation = "at a peer address or a data directory";
        refuse_ignored(&[("--token", is_ignored)], situation)?;
        Ok(address)
    }

    /// Parses an address for the admin client. A URL gets the token.
    pub(crate) fn parse(&self, context: &Context<'_>, at: &str) -> Result<Address, String> {
        Address::resolve(at, &url_access(context, self.token.as_deref())?)
    }

    /// Returns the addresses for clients. There is at least one.
    pub(crate) fn client_addresses(&self, settings: &Settings) -> Vec<Result<String, String>> {
        match &self.at[..] {
            [] => vec![Ok(default_url().unwrap_or_else(|| settings.listen.to_string()))],
            given => given.iter().map(|at| client_address(at.trim(), settings)).collect(),
        }
    }

    /// Returns the node of [`Self::client`] as a URL, which the admin client accepts, too.
    pub(crate) fn as_url(&self, settings: &Settings) -> Result<Target, String> {
        let at = self.client_addresses(settings).remove(0)?;
        let url =
            if at.contains("://") { at } else { format!("{}://{at}", default_scheme(settings)) };
        Ok(Target::new(url, self.token(settings)?))
    }

    /// Returns a target whose [`Self::client`] reaches the node of [`Self::admin_address`]. Their
    /// defaults differ.
    pub(crate) fn of_same_node(&self, context: &Context<'_>) -> Result<Target, String> {
        let data = context.settings()?.data.to_string_lossy().into_owned();
        Ok(Target::new(self.named()?.unwrap_or(data), self.token.clone()))
    }

    /// Returns the target of any verb, if `--at` or `ONEBOX_URL` names one.
    pub(crate) fn named_in(verb: &clap::ArgMatches) -> Option<Target> {
        if let Some((_, inner)) = verb.subcommand() {
            return Target::named_in(inner);
        }
        let text = |name| verb.try_get_one::<String>(name).ok().flatten().cloned();
        let at = text("at").or_else(default_url)?;
        Some(Target::new(at, text("token")))
    }

    /// Returns a client for the HTTP API of the node.
    pub(crate) fn client(&self, context: &Context<'_>) -> Result<HttpClient, String> {
        let settings = context.settings()?;
        let at = &self.client_addresses(settings).remove(0)?;
        let client = client_at(settings, at)?;
        // Any other host may name the service itself, and a proxy may need it.
        let host = at.split_once("://").map_or(&at[..], |(_, host)| host).trim_end_matches('/');
        let is_anonymous = host.parse::<SocketAddr>().is_ok() || host.starts_with("localhost:");
        let is_reported = self.at.first().is_some_and(|named| named.trim() != at);
        let shares_port = context.position.is_some();
        Ok(if shares_port && (is_anonymous || is_reported) {
            client.of_service(context.schema().name)
        } else {
            client
        })
    }
}

fn default_scheme(settings: &Settings) -> &'static str {
    if settings.gateway.tls_certificate.is_empty() { "http" } else { "https" }
}

/// Returns a client for the node with this address or URL.
pub(crate) fn client_at(settings: &Settings, at: &str) -> Result<HttpClient, String> {
    let at = at.trim_end_matches('/');
    let (scheme, host) = at.split_once("://").unwrap_or((default_scheme(settings), at));
    // A URL can omit the port, and have the path under which a proxy serves the node.
    let authority = host.split_once('/').map_or(host, |(authority, _)| authority);
    let name = authority.trim_matches(['[', ']']);
    let addresses = match (authority.to_socket_addrs(), scheme) {
        (Ok(addresses), "http" | "https") => Some(addresses),
        (Err(_), "http") if at.contains("://") => (name, 80).to_socket_addrs().ok(),
        (Err(_), "https") if at.contains("://") => (name, 443).to_socket_addrs().ok(),
        (Ok(_) | Err(_), _) => None,
    };
    let addresses = addresses.ok_or_else(|| {
        format!(
            "{at:?} is not a known address; set --at or ONEBOX_URL to a URL like \
             http://127.0.0.1:8080 or https://shop.example"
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
             `--at` or ONEBOX_URL selects another address"
        );
    }
}
