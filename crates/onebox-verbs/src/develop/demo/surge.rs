//! The surge of the demo: many callers send a costly call to the leader for a few seconds.
//!
//! The call does not count as a write, so the checks do not depend on its outcomes.

use std::sync::Arc;
use std::time::Duration;

use onebox_api::http_client::{HttpClient, HttpRequest};
use tokio::sync::Notify;
use tokio::task::JoinSet;

use super::nodes::Nodes;

/// Each caller has a connection, and macOS allows a process 256 open files by default.
const CALLERS: usize = 160;
/// Equals the duration of the other faults in chaos.js.
const DURATION: Duration = Duration::from_secs(8);
/// The pause after each call. The callers ignore `Retry-After`, as impatient users do.
const PAUSE: Duration = Duration::from_millis(100);

/// Sends a surge at each notification, if the load has a request for it. Never returns.
pub(super) async fn send_on_request(
    nodes: &Arc<Nodes>,
    request: Option<HttpRequest>,
    requested: &Notify,
) {
    let Some(request) = request else { return std::future::pending().await };
    nodes.timeline().offer_surge();
    loop {
        requested.notified().await;
        // Dropping the callers and their client closes the connections.
        let client = HttpClient::new(nodes.addresses());
        let mut callers = JoinSet::new();
        for _ in 0..CALLERS {
            callers.spawn(call_leader(Arc::clone(nodes), client.clone(), request.clone()));
        }
        tokio::time::sleep(DURATION).await;
    }
}

async fn call_leader(nodes: Arc<Nodes>, client: HttpClient, request: HttpRequest) {
    loop {
        if let Some(leader) = nodes.leader(0) {
            let _ = client.beginning_at(leader).send_once(&request).await;
        }
        tokio::time::sleep(PAUSE).await;
    }
}
