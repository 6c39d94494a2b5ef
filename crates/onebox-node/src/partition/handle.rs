//! A handle to one partition: sends requests to its leader and returns the responses.
//!
//! The gateway, the turn scheduler, the readers and the peer connections share the handle. If this
//! node leads, a request goes directly into the inbox of the local scheduler. Otherwise it goes
//! over a peer connection. The state machine of `onebox-client` selects the node and decides about
//! retries.
//!
//! The response to a write has four types on its way: the replica returns a [`Reply`], the client a
//! [`CallResult`](onebox_client::CallResult), this handle a [`Completed`], and the gateway receives
//! an [`Answer`](onebox_gateway::Answer).
//!
//! Locks: a thread may hold `requests` while it adds an input to the scheduler's inbox, but must
//! release it before it runs a turn, because the turn returns replies through this handle.

mod api_keys;
mod batches;
mod calls;
mod client_effects;
mod commands;
mod distance;
mod leader_status;
mod outage;
mod peer_requests;
mod person_keys;
pub(crate) mod published;
pub(crate) mod remote;
mod remote_watch;
mod replies;
mod requests;
mod slow_reads;
mod slow_requests;
mod status;
mod timings;

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use onebox_client::{NetworkClient, Now};
use onebox_gateway::{Health, latency_histogram};
use onebox_replica::capabilities::api_keys::ApiKey;
use onebox_replica::capabilities::erasure::spare_keyring::KeyringSummary;
use onebox_replica::capabilities::growth::Growth;
use onebox_replica::peer::PeerBody;
use onebox_replica::{
    Consistency, EndedTimelines, Input, Membership, PeerId, PeerMessage, Status, Token,
};
use onebox_service::attempt::{Reply, RequestId};
use onebox_service::{Code, Fault, MethodId, Reason, Refusal, Schema, Service, Time};
use onebox_store::LogIndex;
use onebox_store::state::View;
use prometheus_client::metrics::histogram::Histogram;
use tokio::sync::watch;

use self::batches::Batches;
use self::requests::Requests;
use crate::access::client_ids::ClientIds;
use crate::directory::keyring::Keyring;
use crate::directory::partition_count::PartitionCount;
use crate::machine::clocks::Clocks;
use crate::machine::mutex::lock;
use crate::partition::bell::Bell;
use crate::partition::disk_faults::DiskFaults;
use crate::partition::event_feed::EventFeed;
use crate::partition::keyring_defect::KeyringDefect;
use crate::partition::open_queries::OpenQueries;
use crate::partition::recent_load::RecentLoad;
use crate::partition::recent_syncs::RecentSyncs;
use crate::partition::run_ends::RunEnds;
use crate::partition::running_fill::RunningFill;
use crate::partition::turn_scheduler::{InputRejected, TurnScheduler};
use crate::partition::watched_queries::WatchedQueries;
use crate::peers::Peers;
use crate::peers::wire::{Body, Packet, ReplicaMessage};
use crate::telemetry::traces::Tracer;
use crate::telemetry::traces::phases::{Measurements, Timing};

/// The prefix of the request ids of reads, and of requests that were refused before they were sent.
/// None of these requests took effect.
pub const READ_ID_PREFIX: &str = "read-";

/// A read-only request.
#[derive(Debug, Clone)]
pub(crate) struct ReadRequest {
    pub(crate) tenant: String,
    pub(crate) method: MethodId,
    pub(crate) caller: onebox_service::Caller,
    pub(crate) body: Arc<[u8]>,
    pub(crate) consistency: Consistency,
    /// The uptime at which the read times out, in microseconds.
    pub(crate) deadline: u64,
}

/// The state of a partition as the local replica reported it last.
#[derive(Debug, Clone)]
pub(crate) struct PartitionStatus {
    pub(crate) replica: Status,
    pub(crate) members: Membership,
    /// On a leader, the voters that are slow or outside of the preferred zone.
    pub(crate) unwanted_leaders: Vec<PeerId>,
    /// The low half of the state digest.
    pub(crate) digest: u64,
    /// Whether timers are paused, as after a restore.
    pub(crate) is_paused: bool,
    /// Whether the setting `start_paused` still pauses this replica.
    pub(crate) has_started_paused: bool,
    pub(crate) is_fenced: bool,
    pub(crate) is_copy: bool,
    /// Whether the rows state that the timeline has an archive.
    pub(crate) records_archive: bool,
    /// The last spare copy of the keyring, in the first partition.
    pub(crate) spare_keyring: Option<KeyringSummary>,
    pub(crate) keyring_defect: Option<KeyringDefect>,
    pub(crate) fill: Option<RunningFill>,
    /// The timelines that the current one continues.
    pub(crate) ended_timelines: EndedTimelines,
    /// The API keys, in the first partition.
    pub(crate) api_keys: Arc<[ApiKey]>,
    /// Grows with each change of the API keys.
    pub(crate) api_keys_version: u64,
}

impl PartitionStatus {
    /// The leader, its term, and whether the local replica is the leader.
    fn leadership(&self) -> Option<(u64, u64, bool)> {
        let Status { leader, term, is_leader, .. } = &self.replica;
        leader.map(|leader| (leader.0, term.0, *is_leader))
    }
}

/// A handle to one partition. See the module's documentation.
pub(crate) struct PartitionHandle {
    service: Arc<dyn Service>,
    local_node: u64,
    /// The number of this partition, from 0.
    pub(crate) partition: u32,
    /// The number of partitions with which the cluster was created.
    pub(crate) homes: u32,
    partitions: AtomicU32,
    /// The added partitions, as far as this node has learned of them. Only the first handle has any.
    pub(crate) growth: watch::Sender<Growth>,
    /// The partitions below this number were open already when this node learned of them.
    pub(crate) established: AtomicU32,
    /// True from the addition of the partition until it is first ready on this node.
    pub(crate) is_starting: AtomicBool,
    scheduler: Arc<TurnScheduler>,
    peers: OnceLock<Arc<Peers>>,
    clocks: Clocks,
    pub(crate) client_ids: ClientIds,
    /// The log index of the state that readers see.
    published: AtomicU64,
    /// The state that readers see. `None` while no replica runs.
    view: Mutex<Option<View>>,
    /// True once a replica has stopped. Caches may then have data that the state has erased.
    has_withdrawn_view: AtomicBool,
    /// Log time minus uptime, as of the scheduler's last turn.
    log_time_offset: AtomicU64,
    is_stopping: AtomicBool,
    stop_requests: tokio::sync::Notify,
    status: Mutex<Option<PartitionStatus>>,
    remote: Mutex<leader_status::RemoteStatus>,
    /// 0 for none. See [`outage`] for this field and the next one.
    reachable_leader: AtomicU64,
    has_facts: AtomicBool,
    /// The last uptime at which the node has reached a leader.
    leader_reached_at: AtomicU64,
    /// In microseconds. See [`distance`].
    distance: AtomicU64,
    /// The last status of the leader lacks the layout of this build.
    has_other_build: AtomicBool,
    /// Set on a node with the setting `replicas`. See [`remote`] for this field and the next three.
    placed_keyring: OnceLock<Keyring>,
    /// The setting `archive` of a data node.
    pub(crate) archive_url: OnceLock<String>,
    is_remote: AtomicBool,
    is_vacant: AtomicBool,
    /// The highest log index in the responses of other nodes.
    remote_published: AtomicU64,
    /// The uptime until which a vacant partition expects a change.
    alert_until: AtomicU64,
    /// Wakes the dispatcher after a new state.
    pub(crate) dispatcher_bell: Bell,
    health: Mutex<Health>,
    /// The uptime at which the scheduler last updated status and health.
    updated_at: AtomicU64,
    requests: Mutex<Requests>,
    /// Replies of the local replica that wait for a network thread: at most one per sent message.
    replies: Mutex<Vec<(Token, Reply, LogIndex)>>,
    has_replies: tokio::sync::Notify,
    has_requests: tokio::sync::Notify,
    pub(crate) events: EventFeed,
    pub(crate) run_ends: RunEnds,
    pub(crate) watched: WatchedQueries,
    pub(crate) queries: OpenQueries,
    /// The result of the last census.
    pub(crate) stuck: Mutex<onebox_replica::capabilities::census::Findings>,
    pub(crate) recent_load: Mutex<RecentLoad>,
    pub(crate) recent_syncs: Arc<RecentSyncs>,
    pub(crate) disk_faults: Arc<DiskFaults>,
    /// How often the leader has changed.
    leader_changes: AtomicU64,
    /// The time that the log thread needs for a frame, in seconds.
    pub(crate) sync_duration: Histogram,
    pub(crate) measurements: Arc<Measurements>,
    tracer: OnceLock<Arc<Tracer>>,
}

/// The response to a call or a read. The waiting task converts it to an [`Answer`], so that no lock
/// is held while the request id and the position are formatted.
#[derive(Debug)]
pub(crate) struct Completed {
    /// `None` for reads and for calls that were never sent. Their request id is formed from
    /// `number`.
    pub(crate) id: Option<RequestId>,
    number: u64,
    /// The log index of the state that the response reflects.
    pub(crate) at: LogIndex,
    pub(crate) outcome: Result<Vec<u8>, Refusal>,
    repeated: bool,
    retry_after: Option<Duration>,
    pub(crate) timing: Option<Timing>,
}

impl PartitionHandle {
    /// Creates the handle of a partition.
    pub(crate) fn new(
        service: Arc<dyn Service>,
        local_node: PeerId,
        (partition, count): (u32, PartitionCount),
        scheduler: Arc<TurnScheduler>,
        clocks: Clocks,
        client_ids: ClientIds,
    ) -> Arc<PartitionHandle> {
        let requests = Requests {
            client: NetworkClient::new(vec![local_node.0]),
            last_number: u64::from(partition),
            calls: HashMap::default(),
            batches: Batches::default(),
            reads: HashMap::default(),
            sent: HashMap::default(),
            clocks,
            is_resting: false,
        };
        let health = Health { ready: false, reason: "starting".to_owned() };
        Arc::new(PartitionHandle {
            service,
            local_node: local_node.0,
            partition,
            homes: count.homes,
            partitions: AtomicU32::new(count.all),
            growth: watch::Sender::default(),
            established: AtomicU32::new(0),
            is_starting: AtomicBool::new(false),
            scheduler,
            peers: OnceLock::new(),
            clocks,
            client_ids,
            published: AtomicU64::new(0),
            view: Mutex::new(None),
            has_withdrawn_view: AtomicBool::new(false),
            log_time_offset: AtomicU64::new(0),
            is_stopping: AtomicBool::new(false),
            stop_requests: tokio::sync::Notify::new(),
            status: Mutex::new(None),
            remote: Mutex::default(),
            reachable_leader: AtomicU64::new(0),
            has_facts: AtomicBool::new(false),
            leader_reached_at: AtomicU64::new(0),
            distance: AtomicU64::new(0),
            has_other_build: AtomicBool::new(false),
            archive_url: OnceLock::new(),
            placed_keyring: OnceLock::new(),
            is_remote: AtomicBool::new(false),
            is_vacant: AtomicBool::new(false),
            remote_published: AtomicU64::new(0),
            alert_until: AtomicU64::new(0),
            dispatcher_bell: Bell::default(),
            health: Mutex::new(health),
            updated_at: AtomicU64::new(0),
            requests: Mutex::new(requests),
            replies: Mutex::default(),
            has_replies: tokio::sync::Notify::new(),
            has_requests: tokio::sync::Notify::new(),
            events: EventFeed::default(),
            run_ends: RunEnds::default(),
            watched: WatchedQueries::default(),
            queries: OpenQueries::default(),
            stuck: Mutex::default(),
            recent_load: Mutex::default(),
            recent_syncs: Arc::default(),
            disk_faults: Arc::default(),
            leader_changes: AtomicU64::new(0),
            sync_duration: latency_histogram(),
            measurements: Arc::default(),
            tracer: OnceLock::new(),
        })
    }

    /// Returns the number of all partitions.
    pub(crate) fn partitions(&self) -> u32 {
        self.partitions.load(Ordering::Acquire)
    }

    pub(crate) fn set_partitions(&self, count: u32) {
        self.partitions.store(count, Ordering::Release);
    }

    /// Records a committed row of the first partition, unless a later one is known.
    pub(crate) fn learn_growth(&self, row: Growth) {
        self.growth.send_if_modified(|known| {
            let is_later = (row.partitions(), row.open) > (known.partitions(), known.open);
            if row.partitions() > known.partitions() {
                self.established.store(row.open, Ordering::Release);
            }
            is_later.then(|| *known = row).is_some()
        });
    }

    /// Connects the handle with the other nodes of the cluster.
    pub(crate) fn set_peers(&self, peers: Arc<Peers>) {
        assert!(self.peers.set(peers).is_ok(), "peers are set once");
    }

    /// Returns true if the peer registry has an address for a node.
    pub(crate) fn knows_address_of(&self, node: u64) -> bool {
        self.peers.get().is_some_and(|peers| peers.known().iter().any(|peer| peer.node == node))
    }

    pub(crate) fn service(&self) -> &Arc<dyn Service> {
        &self.service
    }

    fn schema(&self) -> &'static Schema {
        self.service.schema()
    }

    /// Sends a message of the local replica to a peer. The message may be lost, because Raft sends
    /// it again.
    pub(crate) fn send_peer_message(&self, message: Box<PeerMessage>) {
        let Some(message) = self.events.receive(message) else { return };
        let Some(peers) = self.peers.get() else { return };
        let to = message.to;
        let message = ReplicaMessage { partition: self.partition, message: Some(*message) };
        let _ = peers.send(to, Packet::of(Body::Replica(message)));
    }

    /// Passes a message to the local replica, which replies to the sender `from`.
    ///
    /// # Errors
    /// The replica has stopped.
    pub(crate) fn ask_replica(&self, from: u64, body: PeerBody) -> Result<(), InputRejected> {
        let message =
            PeerMessage { from, to: self.local_node, body: Some(body), ..PeerMessage::default() };
        self.scheduler.submit_internal(Input::Peer(Box::new(message)))
    }

    /// Stops the replica, because another thread could not read a row.
    pub(crate) fn report_fault(&self, fault: Fault) {
        // The call fails if the replica has stopped already.
        let _ = self.scheduler.submit_internal(Input::StorageFailed(fault));
    }

    /// Records the estimated log time at an uptime.
    pub(crate) fn set_log_time_estimate(&self, log: Time, uptime: u64) {
        self.log_time_offset.store(log.0.saturating_sub(uptime), Ordering::Release);
    }

    /// Returns the estimated log time.
    pub(crate) fn log_time_estimate(&self) -> Time {
        self.now().log
    }

    /// The time of the last applied entry. Peers rely on it, so it must not depend on a clock.
    fn last_entry_time(&self) -> Time {
        lock(&self.status).as_ref().map_or(Time(0), |status| status.replica.time)
    }

    /// Microseconds since the process started.
    pub(crate) fn uptime(&self) -> u64 {
        self.clocks.uptime()
    }

    /// The time for the client. Call it while `requests` is locked, so that the client's time never
    /// goes back.
    fn now(&self) -> Now {
        let uptime = self.uptime();
        let log = uptime.saturating_add(self.log_time_offset.load(Ordering::Acquire));
        Now { uptime, log: Time(log) }
    }
}

/// Converts an unsuccessful reply to a refusal.
///
/// # Panics
/// If the reply is a success, or one that only an attempt can receive.
pub(crate) fn refusal_of(reply: Reply) -> Refusal {
    match reply {
        Reply::Refused(refusal) | Reply::RefusedEarlier(refusal) => refusal,
        Reply::Overloaded => {
            Reason::Overloaded.refusal("too many requests are waiting; retry later")
        }
        Reply::NotLeader(_) => {
            Refusal::platform(Code::Unavailable, "the leader of the partition changed; retry later")
        }
        Reply::Retry(why) => Refusal::platform(Code::Unavailable, why),
        Reply::Unknown(why) => Refusal::platform(Code::Unknown, why),
        Reply::Done { .. }
        | Reply::NoChange(_)
        | Reply::Opened(_)
        | Reply::Withdrawn
        | Reply::SessionGone => {
            panic!("{reply:?} is not a failure")
        }
    }
}
