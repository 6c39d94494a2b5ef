//! Reports about requests that run too long. None of these functions waits for a turn.

use std::sync::atomic::Ordering;

use onebox_gateway::Health;
use onebox_replica::SlowRequest;

use super::PartitionHandle;
use crate::machine::mutex::lock;
use crate::peers::wire::RequestBody;

impl PartitionHandle {
    /// Sends a report to all other nodes.
    pub(crate) fn report_slow_request(&self, report: &SlowRequest) {
        let known = self.peers.get().map_or_else(Vec::new, |peers| peers.known());
        for peer in known.into_iter().filter(|peer| peer.node != self.local_node) {
            let number = lock(&self.requests).next_number();
            // A node without a connection receives the next report. The response is ignored.
            let _ = self.send_request(peer.node, number, RequestBody::SlowRequest(report.clone()));
        }
    }

    /// Returns the beginning of the request id that the client receives in `Onebox-Request-Id`. The
    /// MAC is missing, because it gives access to the response.
    pub(crate) fn describe_id(&self, request: &SlowRequest) -> String {
        request.id().map_or_else(String::new, |id| format!("{:x}-{id}", self.partition))
    }

    /// Reports the node as not ready until the replica updates the health.
    pub(crate) fn set_not_ready(&self, reason: String) {
        let mut health = lock(&self.health);
        if !self.is_stopping.load(Ordering::Acquire) {
            *health = Health { ready: false, reason };
        }
    }
}
