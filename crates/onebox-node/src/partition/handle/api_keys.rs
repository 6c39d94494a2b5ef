//! The API keys of the first partition, from the local replica or from the leader.
//!
//! A replica that is removed or far behind misses revocations, and its node still forwards requests.

use std::sync::Arc;
use std::time::Duration;

use onebox_replica::capabilities::api_keys::ApiKey;

use super::PartitionHandle;
use crate::machine::beat;
use crate::machine::mutex::lock;
use crate::peers::Peers;
use crate::peers::gateway_wire::LeaderStatusRequest;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl PartitionHandle {
    /// Returns the API keys, unless a peer is known to have newer ones.
    pub(crate) fn api_keys(&self) -> Option<Arc<[ApiKey]>> {
        let (version, keys) = self.newest_api_keys();
        (version >= lock(&self.remote).api_keys_version_min).then_some(keys)
    }

    /// Returns the newest keys that this node has, and their version.
    pub(crate) fn newest_api_keys(&self) -> (u64, Arc<[ApiKey]>) {
        let (status, remote) = (lock(&self.status), lock(&self.remote));
        match status.as_ref().filter(|it| it.api_keys_version >= remote.api_keys_version) {
            Some(status) => (status.api_keys_version, Arc::clone(&status.api_keys)),
            None => (remote.api_keys_version, Arc::clone(&remote.api_keys)),
        }
    }

    /// Accepts no API key until the node has this version.
    pub(crate) fn expect_api_keys(&self, version: u64) {
        lock(&self.remote).api_keys_version_min = version;
    }

    /// Fetches the keys from the leader whenever the local replica does not follow it closely.
    pub(crate) async fn watch_api_keys(self: Arc<Self>, peers: Arc<Peers>) {
        let mut node = self.local_node;
        loop {
            beat::wait(POLL_INTERVAL).await;
            if self.is_remote() || self.is_ready_voter() {
                continue;
            }
            let api_keys_version = self.newest_api_keys().0;
            let request = LeaderStatusRequest {
                api_keys_version,
                open_partitions: u32::MAX,
                ..LeaderStatusRequest::default()
            };
            match self.request_leader_status(node, request).await {
                Ok(status) if status.api_keys_version > api_keys_version => {
                    lock(&self.remote).update_api_keys(status.api_keys_version, status.api_keys);
                }
                Ok(_) => {}
                Err(leader) => {
                    let named = leader.filter(|it| *it != node && peers.is_connected(*it));
                    node = named.unwrap_or_else(|| peers.next_connected(node));
                }
            }
        }
    }
}
