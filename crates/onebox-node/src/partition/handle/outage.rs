//! Notices that a partition is down while others may serve, and fetches the facts of the first
//! partition from other nodes meanwhile.
//!
//! Invariant: a node passes on only facts that were current during the life of its process, or of
//! the process that sent them. An old disk therefore gives no other node a revoked API key.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use onebox_replica::{EndedTimeline, TimelineId};
use onebox_service::attempt::Reply;
use onebox_store::LogIndex;
use tokio::task::JoinSet;

use super::PartitionHandle;
use crate::machine::mutex::lock;
use crate::peers::gateway_wire::{LeaderStatus, LeaderStatusRequest, done};
use crate::peers::{GATEWAY_NODE, Peers};

/// The pause before each round of requests. A starting node connects to its peers in this time.
const ROUND_INTERVAL: Duration = Duration::from_secs(1);

impl PartitionHandle {
    pub(crate) fn is_on_gateway_node(&self) -> bool {
        self.local_node == GATEWAY_NODE
    }

    /// Returns true if this node reaches no leader, and other partitions may have one. Without the
    /// setting `replicas`, all partitions have the same nodes, and fail together.
    pub(crate) fn is_down(&self) -> bool {
        self.reachable_leader().is_none()
            && self.partitions() > 1
            && (self.is_placed() || self.is_on_gateway_node())
    }

    pub(crate) fn reachable_leader(&self) -> Option<u64> {
        Some(self.reachable_leader.load(Ordering::Acquire)).filter(|leader| *leader != 0)
    }

    pub(crate) fn set_reachable_leader(&self, leader: Option<u64>) {
        self.reachable_leader.store(leader.unwrap_or(0), Ordering::Release);
        if leader.is_some() {
            self.leader_reached_at.store(self.uptime(), Ordering::Release);
        }
    }

    /// Returns the time since the node has last reached a leader, or since its start.
    pub(crate) fn time_without_leader(&self) -> Duration {
        let reached_at = self.leader_reached_at.load(Ordering::Acquire);
        Duration::from_micros(self.uptime().saturating_sub(reached_at))
    }

    /// Returns true if the node has received the API keys and the added partitions since its start.
    pub(crate) fn has_facts(&self) -> bool {
        self.has_facts.load(Ordering::Acquire)
    }

    /// Returns the reply to a request with `accepts_any_node`.
    pub(super) fn last_known_facts(&self, request: LeaderStatusRequest) -> Reply {
        if !self.has_facts() || self.api_keys().is_none() {
            return Reply::NotLeader(None);
        }
        let (api_keys_version, keys) = self.newest_api_keys();
        let has_newer_keys = api_keys_version > request.api_keys_version;
        let growth = self.growth.borrow().clone();
        let ended = self.ended_timelines();
        done(LeaderStatus {
            growth: Some(growth),
            ended_timelines: ended.iter().map(|it| (it.id.0, it.last.0)).collect(),
            api_keys_version,
            api_keys: if has_newer_keys { keys.to_vec() } else { Vec::new() },
            ..LeaderStatus::default()
        })
    }

    /// Fetches the facts of all peers while this partition, the first one, is down.
    pub(crate) async fn fetch_facts_while_down(self: Arc<Self>, peers: Arc<Peers>) {
        loop {
            tokio::time::sleep(ROUND_INTERVAL).await;
            // A starting node does not know yet whether the cluster has added partitions.
            let may_be_down = !self.has_facts() && self.reachable_leader().is_none();
            if !self.is_down() && !may_be_down {
                continue;
            }
            let request = LeaderStatusRequest {
                api_keys_version: lock(&self.remote).api_keys_version,
                accepts_any_node: true,
                ..LeaderStatusRequest::default()
            };
            let mut round = JoinSet::new();
            for peer in peers.known() {
                if peer.is_connected && peer.node != self.local_node {
                    let handle = Arc::clone(&self);
                    round.spawn(
                        async move { handle.request_leader_status(peer.node, request).await },
                    );
                }
            }
            self.adopt_facts(round.join_all().await);
        }
    }

    fn adopt_facts(&self, replies: Vec<Result<LeaderStatus, Option<u64>>>) {
        let statuses = Vec::from_iter(replies.into_iter().flatten());
        for status in &statuses {
            self.learn_growth(status.growth.clone().unwrap_or_default());
        }
        let Some(newest) = statuses.into_iter().max_by_key(|it| it.api_keys_version) else {
            return;
        };
        let mut remote = lock(&self.remote);
        remote.update_api_keys(newest.api_keys_version, newest.api_keys);
        if !self.has_facts.swap(true, Ordering::AcqRel) {
            let ended = |(id, last)| EndedTimeline { id: TimelineId(id), last: LogIndex(last) };
            remote.ended_timelines = newest.ended_timelines.into_iter().map(ended).collect();
        }
    }
}
