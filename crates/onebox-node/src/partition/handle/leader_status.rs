//! The status that a leader sends to nodes without a replica of its partition.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use onebox_gateway::Health;
use onebox_replica::capabilities::api_keys::ApiKey;
use onebox_replica::{EndedTimeline, EndedTimelines, Input, TimelineId};
use onebox_service::attempt::Reply;
use onebox_service::migration::layout;
use onebox_service::{Code, Outcome, Refusal, Time};
use onebox_store::LogIndex;
use prost::Message;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::PartitionHandle;
use super::remote::Overview;
use super::requests::ReplyTo;
use crate::machine::mutex::lock;
use crate::peers::gateway_wire::{LeaderStatus, LeaderStatusRequest, done};
use crate::peers::wire::RequestBody;

/// The time after which the next node gets the request for a status.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// The last status of a leader.
#[derive(Default)]
pub(super) struct RemoteStatus {
    term: u64,
    /// Only a data node has it.
    pub(super) overview: Overview,
    pub(super) api_keys_version: u64,
    /// The version that a peer had at the start of this node.
    pub(super) api_keys_version_min: u64,
    pub(super) api_keys: Arc<[ApiKey]>,
    pub(super) ended_timelines: EndedTimelines,
}

impl RemoteStatus {
    pub(super) fn update_api_keys(&mut self, version: u64, keys: Vec<ApiKey>) {
        if version > self.api_keys_version {
            (self.api_keys_version, self.api_keys) = (version, keys.into());
        }
    }
}

impl PartitionHandle {
    /// Returns the reply of a data node.
    pub(super) fn leader_status(&self, request: LeaderStatusRequest) -> Reply {
        if request.accepts_any_node {
            return self.last_known_facts(request);
        }
        if let Some(other) = request.layout.filter(|it| Some(*it) != layout::id_of(&*self.service))
        {
            // If the inbox is full, the next request takes its place.
            let _ = self.submit(Input::GatewayLayout(other));
        }
        let (Some(status), Some(peers)) = (self.status(), self.peers.get()) else {
            return Reply::NotLeader(self.overview().leader);
        };
        if !status.replica.is_leader || !self.health().ready {
            return Reply::NotLeader(status.replica.leader.map(|leader| leader.0));
        }
        let Some(Ok(layouts)) = self.published_view().map(|it| layout::served(&*self.service, &it))
        else {
            return Reply::NotLeader(None);
        };
        let has_newer_keys = status.api_keys_version > request.api_keys_version;
        let ended = status.ended_timelines.iter().map(|ended| (ended.id.0, ended.last.0));
        let (keyring, destroyed) = self.destroyed_keys();
        let has_other_keys =
            request.destroyed_keys_hash.is_some_and(|it| it != hash_of(&destroyed));
        let is_for_gateway = request.destroyed_keys_hash.is_none();
        let growth = self.growth.borrow().clone();
        done(LeaderStatus {
            layouts,
            commit_micros: status.replica.commit_micros,
            growth: Some(growth).filter(|it| it.partitions() > request.open_partitions),
            members: status.members.encode(),
            applied: status.replica.applied.0,
            format: status.replica.format.to_field(),
            is_paused: status.is_paused,
            keyring,
            obsolete_keys: status.replica.obsolete_keys,
            destroyed_keys: if has_other_keys { destroyed } else { Vec::new() },
            term: status.replica.term.0,
            log_time: self.now().log.0,
            nodes: if is_for_gateway { peers.node_addresses() } else { Vec::new() },
            ended_timelines: ended.collect(),
            api_keys_version: status.api_keys_version,
            api_keys: if has_newer_keys { status.api_keys.to_vec() } else { Vec::new() },
        })
    }

    /// Stores the status of a leader, and routes requests to that leader.
    pub(crate) fn follow_leader(&self, leader: u64, status: LeaderStatus) {
        self.set_log_time_estimate(Time(status.log_time), self.uptime());
        self.set_remote_nodes(leader);
        self.set_distance(leader, status.commit_micros);
        let served = if status.layouts.is_empty() { &[0] } else { &status.layouts[..] };
        self.set_other_build(
            layout::id_of(&*self.service).is_some_and(|own| !served.contains(&own)),
        );
        let mut remote = lock(&self.remote);
        remote.update_api_keys(status.api_keys_version, status.api_keys);
        let ended = |(id, last)| EndedTimeline { id: TimelineId(id), last: LogIndex(last) };
        remote.ended_timelines = status.ended_timelines.into_iter().map(ended).collect();
        let previous_term = std::mem::replace(&mut remote.term, status.term);
        drop(remote);
        self.has_facts.store(true, Ordering::Release);
        self.set_reachable_leader(Some(leader));
        if previous_term != status.term {
            self.retry_at_leader(leader);
        }
    }

    pub(crate) fn set_other_build(&self, has_other_build: bool) {
        self.has_other_build.store(has_other_build, Ordering::Release);
    }

    /// Refuses a call unless the leader checks the messages of this build. It could lose the fields of
    /// another one, or send values that this one would cut.
    pub(crate) fn check_build(&self) -> Outcome<()> {
        if !self.has_other_build.load(Ordering::Acquire) {
            return Ok(());
        }
        let message = match lock(&self.remote).term {
            0 => "this node has not reached a leader yet; retry, or use another node",
            _ => {
                "the tables of the cluster do not fit the build of this node; restart it with the running \
                 build, or run `migrate prepare` with this one"
            }
        };
        Err(Refusal::platform(Code::Unavailable, message))
    }

    /// Lets the client select among all known nodes. `first` gets the stale reads.
    pub(crate) fn set_remote_nodes(&self, first: u64) {
        let known = self.peers.get().map_or_else(Vec::new, |peers| peers.known());
        let others = known.into_iter().map(|peer| peer.node).filter(|node| *node != first);
        lock(&self.requests).client.set_nodes(std::iter::once(first).chain(others).collect());
    }

    /// Returns the status of a leader. The error contains the leader that another node has named.
    pub(crate) async fn fetch_leader_status(&self, node: u64) -> Result<LeaderStatus, Option<u64>> {
        let api_keys_version = lock(&self.remote).api_keys_version;
        let destroyed_keys_hash = self.is_placed().then(|| hash_of(&self.destroyed_keys().1));
        let open_partitions = self.growth.borrow().open;
        let request = LeaderStatusRequest {
            api_keys_version,
            destroyed_keys_hash,
            open_partitions,
            accepts_any_node: false,
            layout: layout::id_of(&*self.service).filter(|_| self.is_on_gateway_node()),
        };
        let mut status = self.request_leader_status(node, request).await?;
        self.learn_growth(status.growth.take().unwrap_or_default());
        Ok(status)
    }

    pub(super) async fn request_leader_status(
        &self,
        node: u64,
        request: LeaderStatusRequest,
    ) -> Result<LeaderStatus, Option<u64>> {
        match timeout(STATUS_TIMEOUT, self.request(node, RequestBody::LeaderStatus(request))).await
        {
            Ok(Reply::Done { response, .. }) => {
                LeaderStatus::decode(&response[..]).map_err(|_| None)
            }
            Ok(Reply::NotLeader(leader)) => Err(leader),
            Ok(_) | Err(_) => Err(None),
        }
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

    /// Sets the health of the partition, unless the node is stopping.
    pub(crate) fn set_health(&self, health: Health) {
        self.updated_at.store(self.uptime(), Ordering::Release);
        let mut current = lock(&self.health);
        if !self.is_stopping() {
            self.is_starting.fetch_and(!health.ready, Ordering::AcqRel);
            self.has_facts.fetch_or(health.ready, Ordering::AcqRel);
            *current = health;
        }
    }
}

fn hash_of(ids: &[u64]) -> u64 {
    let hash = blake3::hash(&Vec::from_iter(ids.iter().flat_map(|id| id.to_le_bytes())));
    u64::from_le_bytes(*hash.as_bytes().first_chunk().expect("a hash has 32 bytes"))
}
