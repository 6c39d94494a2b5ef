//! The status that a leader sends to gateway nodes, whose handles have no local replica.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use onebox_gateway::Health;
use onebox_replica::capabilities::api_keys::ApiKey;
use onebox_replica::{EndedTimeline, EndedTimelines, TimelineId};
use onebox_service::Time;
use onebox_service::attempt::Reply;
use onebox_store::LogIndex;
use tokio::sync::oneshot;

use super::PartitionHandle;
use super::requests::ReplyTo;
use crate::machine::mutex::lock;
use crate::peers::gateway_wire::{LeaderStatus, LeaderStatusRequest, done};
use crate::peers::wire::RequestBody;

/// The last status of a leader. Empty on a data node.
#[derive(Default)]
pub(super) struct RemoteStatus {
    term: u64,
    api_keys_version: u64,
    pub(super) api_keys: Arc<[ApiKey]>,
    pub(super) ended_timelines: EndedTimelines,
}

impl PartitionHandle {
    /// Returns the reply of a data node.
    pub(super) fn leader_status(&self, request: LeaderStatusRequest) -> Reply {
        let (Some(status), Some(peers)) = (self.status(), self.peers.get()) else {
            return Reply::NotLeader(None);
        };
        if !status.replica.is_leader || !self.health().ready {
            return Reply::NotLeader(status.replica.leader.map(|leader| leader.0));
        }
        let has_newer_keys = status.api_keys_version > request.api_keys_version;
        let ended = status.ended_timelines.iter().map(|ended| (ended.id.0, ended.last.0));
        done(LeaderStatus {
            term: status.replica.term.0,
            log_time: self.now().log.0,
            nodes: peers.node_addresses(),
            ended_timelines: ended.collect(),
            api_keys_version: status.api_keys_version,
            api_keys: if has_newer_keys { status.api_keys.to_vec() } else { Vec::new() },
        })
    }

    /// Stores the status of a leader on a gateway node, and routes requests to that leader.
    pub(crate) fn follow_leader(&self, leader: u64, status: LeaderStatus) {
        self.set_log_time_estimate(Time(status.log_time), self.uptime());
        self.set_remote_nodes(leader);
        let mut remote = lock(&self.remote);
        if status.api_keys_version > remote.api_keys_version {
            remote.api_keys_version = status.api_keys_version;
            remote.api_keys = status.api_keys.into();
        }
        let ended = |(id, last)| EndedTimeline { id: TimelineId(id), last: LogIndex(last) };
        remote.ended_timelines = status.ended_timelines.into_iter().map(ended).collect();
        let previous_term = std::mem::replace(&mut remote.term, status.term);
        drop(remote);
        if previous_term != status.term {
            self.retry_at_leader(leader);
        }
    }

    /// Lets the client select among all known nodes. `first` gets the stale reads.
    pub(crate) fn set_remote_nodes(&self, first: u64) {
        let known = self.peers.get().map_or_else(Vec::new, |peers| peers.known());
        let others = known.into_iter().map(|peer| peer.node).filter(|node| *node != first);
        lock(&self.requests).client.set_nodes(std::iter::once(first).chain(others).collect());
    }

    pub(crate) fn remote_api_keys_version(&self) -> u64 {
        lock(&self.remote).api_keys_version
    }

    /// Returns the node that gets the next write.
    pub(crate) fn target(&self) -> u64 {
        lock(&self.requests).client.target()
    }

    /// Sends one request to another node. The end of the connection also causes a reply.
    pub(crate) async fn request(&self, to: u64, body: RequestBody) -> Reply {
        let (sender, receiver) = oneshot::channel();
        let number = lock(&self.requests).add_sent(to, ReplyTo::Task(sender));
        if let Err(reply) = self.send_request(to, number, body) {
            lock(&self.requests).remove_sent(to, number);
            return reply;
        }
        receiver.await.unwrap_or(Reply::Retry("the node sent an invalid reply"))
    }

    /// Sets the health of a gateway node, unless it is stopping.
    pub(crate) fn set_health(&self, health: Health) {
        self.updated_at.store(self.uptime(), Ordering::Release);
        let mut current = lock(&self.health);
        if !self.is_stopping() {
            *current = health;
        }
    }
}
