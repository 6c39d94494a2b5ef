//! Finds out which port of a node an address is. Both ports accept HTTP/2, and mark their responses.

use std::future::poll_fn;
use std::time::Duration;

use http::{Request, Response};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Service;

use super::connection::dial_once;
use super::tls::Security;

/// The header with the URL for clients, a space, and the name of the process.
const CLIENTS: &str = "onebox-clients";
const PROBE_TIME_MAX: Duration = Duration::from_secs(2);

pub(crate) enum Port {
    ForClients,
    /// The peer port or the admin socket.
    ForNodes {
        client_url: String,
        process: String,
    },
}

/// The response of the peer port to a request that is no exchange of packets.
pub(super) fn respond(client_url: Option<&str>) -> Response<Body> {
    let mut response =
        Status::unimplemented("this port accepts only the method Exchange").into_http();
    let value = client_url.map(|url| format!("{url} {}", onebox_gateway::process_name()));
    if let Some(Ok(value)) = value.map(TryInto::try_into) {
        response.headers_mut().insert(CLIENTS, value);
    }
    response
}

/// Returns `None` for a proxy, a stopped node, and the peer port of a release up to format 4.
pub(crate) async fn probe(security: &Security, address: &str) -> Option<Port> {
    let response = tokio::time::timeout(PROBE_TIME_MAX, async {
        let mut channel = dial_once(security, address).await.ok()?;
        poll_fn(|context| channel.poll_ready(context)).await.ok()?;
        channel.call(Request::get("/health/live").body(Body::empty()).ok()?).await.ok()
    });
    let headers = response.await.ok()??.into_parts().0.headers;
    if headers.contains_key("onebox-request-id") {
        return Some(Port::ForClients);
    }
    let (url, process) = headers.get(CLIENTS)?.to_str().ok()?.split_once(' ')?;
    Some(Port::ForNodes { client_url: url.into(), process: process.into() })
}
