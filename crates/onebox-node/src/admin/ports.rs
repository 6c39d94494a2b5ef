//! Leads from any address of a node to the port that a verb needs.
//!
//! Invariant: a verb never reaches another process than the one that its user has named. The URL
//! that a node reports can belong to another node on this side of a container or a forwarded port.

use std::time::Duration;

use http_body_util::{BodyExt, Limited};
use serde_json::Value;

use super::address::{Address, Route, UrlAccess};
use super::client::block_on;
use crate::outgoing_http::new_client;
use crate::peers::admin_socket;
use crate::peers::probe::{Port, probe};
use crate::peers::tls::Security;
use crate::settings::Settings;

const CHECK_TIME_MAX: Duration = Duration::from_secs(10);
const CHECKED_BYTES_MAX: usize = 1_024;

impl Address {
    /// Like [`Self::parse`], and also accepts the address for clients without `http://`.
    ///
    /// # Errors
    /// The text is no address.
    pub fn resolve(at: &str, access: &UrlAccess) -> Result<Address, String> {
        let parsed = Address::parse(at, access)?;
        if parsed == Address::peer(at)
            && let Some(Port::ForClients) =
                block_on(async { Ok(probe(&Security::ClearText, at).await) })?
        {
            return Address::parse(&format!("http://{at}"), access);
        }
        Ok(parsed)
    }
}

/// Returns the URL for clients of the node with a data directory or a peer address. Returns any
/// other address unchanged.
///
/// # Errors
/// No node runs in the directory, or its URL does not lead to it from here.
pub fn client_address(at: &str, settings: &Settings) -> Result<String, String> {
    let Ok(Address(Route::Direct(address))) = Address::parse(at, &UrlAccess::default()) else {
        return Ok(at.to_owned());
    };
    let is_local = address.starts_with(admin_socket::SCHEME);
    let host = at.rsplit_once(':').filter(|_| !is_local).map_or("127.0.0.1", |(host, _)| host);
    // The port for clients needs none of these files.
    let security = Security::read(&settings.peer_tls).unwrap_or(Security::ClearText);
    block_on(async {
        match probe(&security, &address).await {
            Some(Port::ForNodes { client_url, process }) => {
                let own = format!("//{host}:");
                let url = client_url.replace("//0.0.0.0:", &own).replace("//[::]:", &own);
                match tokio::time::timeout(CHECK_TIME_MAX, process_at(&url)).await {
                    Ok(Some(found)) if found == process => Ok(url),
                    Ok(_) | Err(_) => Err(format!(
                        "the node at {at} listens for clients at {url}, which does not reach it \
                         from here, or is not in its certificate; use --at with the URL of the node"
                    )),
                }
            }
            None if is_local => Err(format!(
                "no node of this release responds in {at}; start it, or use --at with its URL"
            )),
            Some(Port::ForClients) | None => Ok(at.to_owned()),
        }
    })
}

async fn process_at(url: &str) -> Option<Value> {
    let response =
        new_client().get(format!("{url}/health/live?process").parse().ok()?).await.ok()?;
    let body = Limited::new(response.into_body(), CHECKED_BYTES_MAX).collect().await.ok()?;
    serde_json::from_slice::<Value>(&body.to_bytes()).ok()?.get("process").cloned()
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use tokio::net::TcpListener;

    use super::*;

    /// Resolves a peer address whose URL leads to the process with this name.
    fn resolve(process_at_url: &'static str) -> (String, Result<String, String>) {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let address = listener.local_addr().unwrap();
        let header = ("onebox-clients", format!("http://0.0.0.0:{} named", address.port()));
        let response = ([header], format!(r#"{{"process": "{process_at_url}"}}"#));
        runtime.spawn(axum::serve(listener, Router::new().fallback(response)).into_future());
        (format!("http://{address}"), client_address(&address.to_string(), &Settings::default()))
    }

    #[test]
    fn a_url_must_lead_to_the_named_process() {
        let (url, found) = resolve("named");
        assert_eq!(found, Ok(url));
        assert!(resolve("another").1.is_err());
    }
}
