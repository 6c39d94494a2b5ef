//! The partitions of a node: the partition of each tenant, and of each message from a peer.
//!
//! Each partition has its own log, state, leader and threads. A hash of a tenant's name selects its
//! home among the partitions with which the cluster was created. The tenant belongs to its home
//! partition, unless that partition has recorded a placement of the tenant in another partition.
//! After moves, placements form a chain that ends at the tenant.

mod added;
mod copy_throttle;
pub(crate) mod detour;
pub(crate) mod fills;
pub(crate) mod forwarded_requests;
mod leader_balance;
pub(crate) mod leader_commands;
pub(crate) mod move_commands;
pub(crate) mod node_report;
pub(crate) mod placement;
pub(crate) mod pushes;
pub mod redirects;
pub(crate) mod tenant_search;
pub(crate) mod version_check;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex, OnceLock};

use onebox_client::home_partition;
use onebox_gateway::{Health, erased};
use onebox_replica::Generation;
use onebox_replica::capabilities::erasure::spare_keyring::KeyringSummary;
use onebox_replica::request_ids::RequestOwner;
use onebox_replica::succession::Testimony;
use onebox_service::attempt::{Reply, RequestId};
use onebox_service::{Code, Format, Refusal, Service};
use onebox_store::Term;
use tokio::sync::watch;

use crate::access::client_ids::partition_of_request_id;
use crate::machine::mutex::lock;
use crate::partition::event_feed::stopping;
use crate::partition::handle::PartitionHandle;
use crate::partitions::forwarded_requests::{ForwardedRequests, NOT_READY};
use crate::partitions::node_report::Report;
use crate::partitions::placement::NodePlacement;
use crate::peers::gateway_wire::EventRequest;
use crate::peers::wire::{PeerRequest, PeerResponse, ReplicaMessage, RequestBody};
use crate::peers::{PeerHandler, Peers, Responder};
use crate::settings::PARTITIONS_MAX;
use crate::telemetry::traces::Tracer;

/// The number of placements of tenants that a node caches.
const CACHED_PLACEMENTS_MAX: usize = 100_000;
/// Microseconds for which a starting gateway node needs the leaders of all partitions to be ready.
const GATEWAY_START_TIME: u64 = 3_000_000;

/// The handles of all partitions, in order.
pub(crate) struct Partitions {
    /// Requests read this list without a lock. It only grows.
    handles: [OnceLock<Arc<PartitionHandle>>; PARTITIONS_MAX as usize],
    tenant_counts: tokio::sync::Mutex<added::TenantCounts>,
    /// The cached placements of tenants outside their home partition.
    placements: Mutex<HashMap<String, u32>>,
    searches: Arc<Mutex<detour::Searches>>,
    peers: OnceLock<Arc<Peers>>,
    /// Set on a node with the setting `replicas`.
    pub(crate) placement: OnceLock<Arc<NodePlacement>>,
    is_stopping: watch::Sender<bool>,
    pub(crate) forwarded_requests: ForwardedRequests,
    /// The state of the compilation of each stored module.
    pub(crate) module_states: Mutex<BTreeMap<String, String>>,
    /// The node has not accepted the bundle with which it has started.
    pub(crate) is_checking_bundle: std::sync::atomic::AtomicBool,
    /// The files on the volume, while it is nearly full.
    pub(crate) full_volume: Mutex<Option<crate::directory::space::Volume>>,
    pub(crate) zones: OnceLock<node_report::Zones>,
    /// Set on a data node.
    pub(crate) keyring: OnceLock<crate::Keyring>,
    /// Describes the file of that keyring.
    pub(crate) keyring_summary: Mutex<Option<KeyringSummary>>,
    /// Its only permit is taken while an action of the admin API drains or removes a member.
    pub(crate) member_removal: Arc<tokio::sync::Semaphore>,
}

impl Partitions {
    pub(crate) fn new(handles: Vec<Arc<PartitionHandle>>) -> Arc<Partitions> {
        let mut handles = handles.into_iter().map(OnceLock::from);
        Arc::new(Partitions {
            handles: std::array::from_fn(|_| handles.next().unwrap_or_default()),
            tenant_counts: Default::default(),
            placements: Mutex::default(),
            searches: Arc::default(),
            peers: OnceLock::new(),
            placement: OnceLock::new(),
            forwarded_requests: ForwardedRequests::new(),
            module_states: Mutex::default(),
            is_checking_bundle: false.into(),
            full_volume: Mutex::default(),
            zones: OnceLock::new(),
            keyring: OnceLock::new(),
            keyring_summary: Mutex::default(),
            member_removal: Arc::new(tokio::sync::Semaphore::new(1)),
            is_stopping: watch::Sender::new(false),
        })
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Arc<PartitionHandle>> {
        self.handles.iter().map_while(OnceLock::get)
    }

    pub(crate) fn count(&self) -> u32 {
        self.first().partitions()
    }

    /// The partition for requests that any partition can answer.
    pub(crate) fn first(&self) -> &Arc<PartitionHandle> {
        self.get(0).expect("a cluster has a partition")
    }

    pub(crate) fn service(&self) -> &Arc<dyn Service> {
        self.first().service()
    }

    pub(crate) fn get(&self, partition: u32) -> Option<&Arc<PartitionHandle>> {
        self.handles.get(partition as usize)?.get()
    }

    /// Returns the partition of a tenant: its cached placement, or its home partition.
    pub(crate) fn of_tenant(&self, tenant: &str) -> Arc<PartitionHandle> {
        let placement =
            if self.count() == 1 { None } else { lock(&self.placements).get(tenant).copied() };
        let placed = placement.and_then(|partition| self.get(partition));
        Arc::clone(placed.unwrap_or_else(|| self.home_of(tenant)))
    }

    /// Returns the home partition of a tenant. If the tenant was placed in another partition, the
    /// home partition stores that placement.
    pub(crate) fn home_of(&self, tenant: &str) -> &Arc<PartitionHandle> {
        self.get(home_partition(tenant, self.first().homes)).expect("each node has all homes")
    }

    /// Caches the placement of a tenant if the refusal names one. Returns that partition.
    pub(crate) fn record_tenant_placement(
        &self,
        tenant: &str,
        refusal: &Refusal,
    ) -> Option<Arc<PartitionHandle>> {
        let partition = refusal.tenant_partition()?;
        // The request returns to the home until this node has learned of an added partition.
        let Some(handle) = self.get(partition) else {
            return Some(Arc::clone(self.home_of(tenant)));
        };
        let mut placements = lock(&self.placements);
        if placements.len() >= CACHED_PLACEMENTS_MAX {
            placements.clear();
        }
        placements.insert(tenant.to_owned(), partition);
        Some(Arc::clone(handle))
    }

    /// Verifies the id of a request. Returns the partition and the request.
    pub(crate) fn of_request(
        &self,
        owner: RequestOwner<'_>,
        id: &str,
    ) -> Option<(&Arc<PartitionHandle>, RequestId)> {
        let (partition, id) = self.first().client_ids.requests().read(owner, id)?;
        Some((self.get(partition)?, id))
    }

    /// Returns the partition that a request id names. Does not verify the id.
    pub(crate) fn of_request_id(&self, id: &str) -> Option<&Arc<PartitionHandle>> {
        self.get(partition_of_request_id(id)?)
    }

    pub(crate) fn set_tracer(&self, tracer: &Arc<Tracer>) {
        self.all().for_each(|handle| handle.set_tracer(Arc::clone(tracer)));
    }

    pub(crate) fn set_peers(&self, peers: &Arc<Peers>) {
        assert!(self.peers.set(Arc::clone(peers)).is_ok(), "peers are set once");
        self.all().for_each(|handle| handle.set_peers(Arc::clone(peers)));
    }

    /// Returns "ready" if all partitions are ready, and otherwise the reason of the first partition
    /// that is not. A partition on other nodes does not count, or its failure would take all nodes
    /// out of a load balancer. The first one counts until the node has its API keys and routes.
    pub(crate) fn health(&self) -> Health {
        let first = self.first();
        let has_routes = self.service().pushed().is_none() || !lock(&self.module_states).is_empty();
        let can_route = first.has_facts() && has_routes;
        let any_ready = || self.all().find(|it| can_route && it.health().ready);
        let own = self.all().find(|it| !it.is_remote() && !it.is_starting());
        let own = own.or_else(any_ready).unwrap_or(first);
        let not_ready = self
            .all()
            .filter(|it| {
                !it.is_remote() || (it.partition == 0 && !can_route && it.overview().term == 0)
            })
            .filter(|handle| !handle.is_starting())
            .map(|handle| (handle.partition, handle.health()))
            .find(|(_, health)| !health.ready);
        match not_ready {
            None if self.count() < self.established() => {
                Health { ready: false, reason: "opening the added partitions".to_owned() }
            }
            None => own.health(),
            Some((_, health)) if self.count() == 1 => health,
            Some((partition, _))
                if first.is_on_gateway_node()
                    && first.uptime() > GATEWAY_START_TIME
                    && any_ready().is_some() =>
            {
                Health { ready: true, reason: format!("ready, but partition {partition} is down") }
            }
            Some((partition, Health { reason, ready })) => {
                Health { ready, reason: format!("partition {partition}: {reason}") }
            }
        }
    }

    /// Like [`Self::health`], for clients. Other nodes must reach this one during its check.
    pub(crate) fn health_for_clients(&self) -> Health {
        let is_checking = self.is_checking_bundle.load(std::sync::atomic::Ordering::Acquire);
        match self.health() {
            Health { ready: true, .. } if is_checking && lock(&self.module_states).is_empty() => {
                Health { ready: false, reason: "comparing its bundle with the cluster".to_owned() }
            }
            health => health,
        }
    }

    /// Returns true if the node executes forwarded requests for a partition, or for any one.
    fn serves_peers(&self, wanted: Option<&PartitionHandle>) -> bool {
        let is_ready = |handle: &PartitionHandle| handle.health().ready;
        // A replica of a partition that is down must not stop the other partitions of its node.
        self.health().ready
            || (self.all().any(|it| it.is_down())
                && self.all().all(|it| it.is_down() || it.is_starting() || is_ready(it))
                && wanted.map_or_else(|| self.all().any(|it| is_ready(it)), is_ready))
    }

    /// Fails if a tenant is erased. An erasure blocks the name in all partitions that exist at its
    /// time, so the replica of any home partition is enough.
    pub(crate) async fn check_not_erased(&self, tenant: &str) -> Result<(), Refusal> {
        let readable = Vec::from_iter(self.all().filter(|handle| handle.has_view()));
        if readable.first().ok_or_else(stopping)?.partition >= self.first().homes {
            tenant_search::find_tenant(self, tenant).await?;
        }
        readable.iter().try_for_each(|handle| handle.check_not_erased(tenant))
    }

    /// Reports the node as not ready from now on.
    pub(crate) fn set_stopping(&self, reason: &str) {
        self.all().for_each(|handle| handle.set_stopping(reason.to_owned()));
        self.is_stopping.send_replace(true);
    }

    /// Completes once the node stops.
    pub(crate) async fn stopping(&self) {
        // The sender outlives this call.
        let _ = self.is_stopping.subscribe().wait_for(|it| *it).await;
    }

    /// Returns the nodes that are members of a partition. With the setting `replicas`, a connected node
    /// without a replica belongs to the cluster, too.
    pub(crate) fn nodes(&self) -> BTreeSet<u64> {
        let members = self.all().flat_map(|handle| handle.overview().members.peers());
        let peers = self.peers.get().filter(|_| self.first().is_placed());
        let connected = peers.into_iter().flat_map(|it| it.known()).filter(|it| it.is_connected);
        members.map(|member| member.0).chain(connected.map(|peer| peer.node)).collect()
    }

    /// Returns true if a partition has a voter on another node.
    pub(crate) fn have_other_voters(&self) -> bool {
        self.all().any(|handle| handle.has_other_voters())
    }
}

impl PeerHandler for Partitions {
    fn handle_replica_message(&self, message: ReplicaMessage) {
        let Some((handle, message)) = self.get(message.partition).zip(message.message) else {
            return;
        };
        // A voter that has fallen behind catches up at full speed.
        let placement = self.placement.get().filter(|_| handle.is_remote());
        let Some((placement, bytes)) =
            placement.and_then(|it| Some((it, copy_throttle::copied_bytes(&message)?)))
        else {
            return handle.handle_replica_message(message);
        };
        if let Some(due) = placement.throttle.admit(tokio::time::Instant::now(), bytes) {
            let handle = Arc::clone(handle);
            erased::spawn(async move {
                tokio::time::sleep_until(due).await;
                handle.handle_replica_message(message);
            });
        }
    }

    fn handle_request(&self, responder: Responder, request: PeerRequest) {
        let Some(handle) = self.get(request.partition) else {
            let (wanted, last) = (request.partition, self.count() - 1);
            let message = format!("there is no partition {wanted}; the partitions are 0 to {last}");
            // This node may not have learned of an added partition yet.
            return responder.reply(match request.body {
                Some(RequestBody::Status(())) => Reply::refused(Code::NotFound, message),
                Some(_) | None => Reply::NotLeader(None),
            });
        };
        let forwarded = &self.forwarded_requests;
        match (request.body, self.peers.get(), self.placement.get()) {
            (
                Some(
                    RequestBody::Holder(_)
                    | RequestBody::Events(EventRequest { needs_holder: true, .. }),
                ),
                ..,
            ) if handle.is_remote() => responder.reply(Reply::NotLeader(handle.overview().leader)),
            // A node that is not ready may lack tenants and recent events.
            (Some(RequestBody::Holder(_) | RequestBody::Events(_)), ..)
                if !self.serves_peers(Some(handle.as_ref())) =>
            {
                responder.reply(Reply::Retry(NOT_READY))
            }
            (Some(RequestBody::AdminOperation(_)), ..) if !self.serves_peers(None) => {
                responder.reply(Reply::Retry(NOT_READY))
            }
            (Some(RequestBody::Holder(it)), ..) => {
                forwarded.read_for_peer(responder, Arc::clone(handle), it)
            }
            (Some(RequestBody::Events(it)), ..) => forwarded.read_events(responder, it),
            (Some(RequestBody::AdminOperation(it)), ..) => {
                forwarded.execute_operation(responder, it)
            }
            (Some(RequestBody::Report(())), Some(peers), _) => {
                responder.reply(Report::of(self, peers).reply())
            }
            (Some(RequestBody::Status(())), ..) => {
                handle.send_status(responder, self.voters_promised(handle.partition))
            }
            (Some(RequestBody::Keyring(())), ..) => {
                let keyring = self.keyring.get().cloned().unwrap_or_default();
                tokio::task::spawn_blocking(move || {
                    responder.reply(match keyring.file() {
                        Ok(response) => Reply::Done { response, repeated: false },
                        Err(error) => Reply::refused(Code::FailedPrecondition, error.to_string()),
                    })
                });
            }
            (Some(RequestBody::Plan(())), _, Some(placement)) => {
                responder.reply(placement.plan_reply())
            }
            (Some(RequestBody::SetLeaving(it)), _, Some(placement)) => {
                let placement = Arc::clone(placement);
                tokio::task::spawn_blocking(move || responder.reply(placement.set_leaving(it)));
            }
            (Some(RequestBody::Plan(()) | RequestBody::SetLeaving(_)), _, None) => {
                responder.reply(Reply::refused(Code::FailedPrecondition, placement::NOT_PLACED))
            }
            (body, ..) => handle.handle_request(responder, PeerRequest { body, ..request }),
        }
    }

    fn handle_response(&self, node: u64, response: PeerResponse) {
        let partition = (response.number % u64::from(PARTITIONS_MAX)) as u32;
        if let Some(handle) = self.get(partition) {
            handle.handle_response(node, response);
        }
    }

    fn handle_disconnect(&self, node: u64) {
        for handle in self.all() {
            if handle.reachable_leader() == Some(node) {
                handle.set_reachable_leader(None);
            }
            handle.handle_disconnect(node);
        }
    }

    fn testimony(&self) -> Testimony {
        let first = self.first();
        Testimony {
            timeline: first.client_ids.timeline.0,
            ended: first.ended_timelines().iter().map(|it| it.id.0).collect(),
            is_paused: first.overview().is_paused,
            committed: self.all().map(|it| it.overview().applied.0).collect(),
            api_keys_version: first.newest_api_keys().0,
            generations: self
                .all()
                .map(|it| {
                    Generation::of(
                        it.status()
                            .filter(|_| !it.is_remote())
                            .map_or(Term(it.overview().term), |own| own.replica.last_term),
                    )
                    .0
                })
                .collect(),
        }
    }

    fn format(&self) -> Format {
        self.all().map(|handle| handle.format()).max().unwrap_or_default()
    }
}
