//! Forwards a SQL query from a gateway node. The data node cannot see the caller's connection, so
//! the gateway node names the query, and cancels it by that name when the caller disconnects.

use std::sync::Arc;

use onebox_gateway::AdminRequest;
use onebox_service::Outcome;

use super::options::Options;
use crate::admin_api::limits::FORWARD_TIME_MAX;
use crate::admin_api::relay::Relay;

pub(in crate::admin_api) async fn forward(
    relay: &Arc<Relay>,
    mut request: AdminRequest,
) -> Outcome<Vec<u8>> {
    let Options { timeout, mut run, .. } = Options::parse(&request)?;
    if run.is_empty() {
        run = format!("{:x}", fastrand::u64(..));
        request.parameters.insert("run".to_owned(), run.clone());
    }
    let cancel =
        AdminRequest { parameters: [("cancel".to_owned(), run)].into(), ..request.clone() };
    let mut unfinished = BroadcastOnDrop { relay, request: Some(cancel) };
    let result = relay.forward_within(request, timeout + FORWARD_TIME_MAX).await;
    unfinished.request.take();
    result
}

struct BroadcastOnDrop<'b> {
    relay: &'b Arc<Relay>,
    request: Option<AdminRequest>,
}

impl Drop for BroadcastOnDrop<'_> {
    fn drop(&mut self) {
        if let Some(request) = &self.request {
            self.relay.broadcast(request);
        }
    }
}
