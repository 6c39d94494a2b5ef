//! The partitions of a node: the partition of each tenant, and the distribution of their leaders.
//!
//! Each partition has its own log, state, leader and threads. The number of partitions is fixed
//! when a cluster is created. A hash of a tenant's name selects its home partition. The tenant
//! belongs to its home partition, unless that partition has recorded a placement of the tenant in
//! another partition. After moves, placements form a chain that ends at the tenant.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use onebox_client::home_partition;
use onebox_gateway::{Answer, Health};
use onebox_replica::request_ids::RequestOwner;
use onebox_service::attempt::{Reply, RequestId};
use onebox_service::{Code, Format, Refusal, Service, Time};
use onebox_store::LogIndex;
use tokio::time::Instant;

use crate::access::client_ids::partition_of_request_id;
use crate::admin_api::report::Report;
use crate::directory::identity::write_durably;
use crate::partition::handle::{PartitionHandle, PartitionStatus};
use crate::peers::wire::{PeerRequest, PeerResponse, ReplicaMessage, RequestBody};
use crate::peers::{PeerHandler, Peers, Responder, lock};
use crate::roles::gateway_node::requests::EventRequests;
use crate::settings::Settings;

/// The largest number of partitions. On every node, each partition has at least five threads and
/// its own log.
pub(crate) const PARTITIONS_MAX: u32 = 64;
/// The number of placements of tenants that a node caches.
const CACHED_PLACEMENTS_MAX: usize = 100_000;
/// The interval between two checks of the distribution of leaders.
const BALANCE_INTERVAL: Duration = Duration::from_secs(2);
/// After a failed leadership transfer to a node, the time before the next attempt.
const TRANSFER_RETRY_INTERVAL: Duration = Duration::from_secs(60);

/// Returns the number of partitions from [`read_or_set_count`], and checks that the other settings
/// allow this number.
///
/// # Errors
/// `disk_free_min` is too small, or the number contradicts the data directory.
pub(crate) fn check_count(settings: &Settings, cluster: Option<u32>) -> Result<u32, String> {
    let Settings { data, partitions, disk_free_min, segment_bytes, .. } = settings;
    let check = |count: u32| {
        if *disk_free_min < u64::from(count) * segment_bytes {
            return Err(format!(
                "disk_free_min ({disk_free_min}) must be at least segment_bytes ({segment_bytes}) \
                 for each of the {count} partitions"
            ));
        }
        Ok(count)
    };
    // Checked before the number is stored, because it cannot change afterwards.
    check(cluster.unwrap_or(*partitions).max(1))?;
    check(read_or_set_count(data, *partitions, cluster)?)
}

/// Returns the number of partitions of a data directory. The first start stores the number. It is
/// `cluster`, the number of the cluster that this node joins, or otherwise `setting`. A `setting`
/// of 0 means that there is no setting.
///
/// # Errors
/// The file is unreadable or invalid, or it contradicts the setting or the cluster.
pub(crate) fn read_or_set_count(
    data: &Path,
    setting: u32,
    cluster: Option<u32>,
) -> Result<u32, String> {
    let path = data.join("partitions");
    let shown = path.display();
    let stored = match fs::read_to_string(&path) {
        Ok(text) => {
            let count =
                text.trim().parse().ok().filter(|count| (1..=PARTITIONS_MAX).contains(count));
            Some(count.ok_or_else(|| {
                format!(
                    "{shown} does not contain a number of partitions; restore the file, or start \
                     with an empty --data"
                )
            })?)
        }
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            return Err(format!("cannot read {shown}: {error}"));
        }
        Err(_) if folder_of(data, 0, 2).exists() => {
            return Err(format!(
                "{shown} is missing, but there are several partitions; restore the file, or start \
                 with an empty --data"
            ));
        }
        Err(_) => data.join("log").exists().then_some(1),
    };
    if let Some(cluster) = cluster
        && (cluster > PARTITIONS_MAX || stored.is_some_and(|stored| stored != cluster))
    {
        let here = stored.map_or_else(
            || format!("this build supports at most {PARTITIONS_MAX}; install a newer build"),
            |stored| format!("this node has {stored}; start with an empty --data"),
        );
        return Err(format!("the cluster has {cluster} partitions, but {here}"));
    }
    let count = stored.or(cluster).unwrap_or(setting.max(1));
    if setting != 0 && setting != count {
        return Err(format!(
            "the setting partitions is {setting}, but this cluster has {count} partitions, which \
             cannot change; remove the setting"
        ));
    }
    if stored.is_none() {
        write_durably(data, "partitions", &format!("{count}\n"))
            .map_err(|error| format!("cannot write {shown}: {error}"))?;
    }
    Ok(count)
}

/// Returns true if a partition of the data directory has a log.
pub(crate) fn any_partition_has_log(data: &Path) -> bool {
    [data.to_owned(), folder_of(data, 0, 2)].into_iter().any(|folder| {
        fs::read_dir(folder.join("log")).is_ok_and(|mut entries| entries.next().is_some())
    })
}

/// Removes the stored number of partitions if the data directory has no log. An interrupted attempt
/// to create or to join a cluster may have stored the number.
///
/// # Errors
/// The file cannot be removed.
pub(crate) fn discard_partition_count(data: &Path) -> Result<(), String> {
    if any_partition_has_log(data) {
        return Ok(());
    }
    let path = data.join("partitions");
    match fs::remove_file(&path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(format!("cannot remove {}: {error}", path.display()))
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Returns the tracing span of a partition. The span is empty if the node has only one partition.
pub(crate) fn span_of(partition: u32, partitions: u32) -> tracing::Span {
    if partitions > 1 {
        tracing::error_span!("partition", number = partition)
    } else {
        tracing::Span::none()
    }
}

/// The directory of a partition.
pub(crate) fn folder_of(data: &Path, partition: u32, partitions: u32) -> PathBuf {
    if partitions == 1 { data.to_owned() } else { data.join(format!("partition-{partition}")) }
}

/// The handles of all partitions, in order.
pub(crate) struct Partitions {
    handles: Vec<Arc<PartitionHandle>>,
    /// The cached placements of tenants outside their home partition.
    placements: Mutex<HashMap<String, u32>>,
    peers: OnceLock<Arc<Peers>>,
    pub(crate) event_requests: EventRequests,
    /// The state of the compilation of each stored module.
    pub(crate) module_states: Mutex<BTreeMap<String, String>>,
}

impl Partitions {
    pub(crate) fn new(handles: Vec<Arc<PartitionHandle>>) -> Arc<Partitions> {
        Arc::new(Partitions {
            handles,
            placements: Mutex::default(),
            peers: OnceLock::new(),
            event_requests: EventRequests::new(),
            module_states: Mutex::default(),
        })
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Arc<PartitionHandle>> {
        self.handles.iter()
    }

    /// The partition for requests that any partition can answer.
    pub(crate) fn first(&self) -> &Arc<PartitionHandle> {
        &self.handles[0]
    }

    pub(crate) fn service(&self) -> &Arc<dyn Service> {
        self.first().service()
    }

    pub(crate) fn get(&self, partition: u32) -> Option<&Arc<PartitionHandle>> {
        self.handles.get(partition as usize)
    }

    /// Returns the partition of a tenant: its cached placement, or its home partition.
    pub(crate) fn of_tenant(&self, tenant: &str) -> Arc<PartitionHandle> {
        let placement = if self.handles.len() == 1 {
            None
        } else {
            lock(&self.placements).get(tenant).copied()
        };
        let placed = placement.and_then(|partition| self.get(partition));
        Arc::clone(placed.unwrap_or_else(|| self.home_of(tenant)))
    }

    /// Returns the home partition of a tenant. If the tenant was placed in another partition, the
    /// home partition stores that placement.
    pub(crate) fn home_of(&self, tenant: &str) -> &Arc<PartitionHandle> {
        &self.handles[home_partition(tenant, self.handles.len() as u32) as usize]
    }

    /// Caches the placement of a tenant if the answer names one. Returns that partition.
    pub(crate) fn record_placement(
        &self,
        tenant: &str,
        answer: &Answer,
    ) -> Option<Arc<PartitionHandle>> {
        self.record_tenant_placement(tenant, answer.outcome.as_ref().err()?)
    }

    /// Caches the placement of a tenant if the refusal names one. Returns that partition.
    pub(crate) fn record_tenant_placement(
        &self,
        tenant: &str,
        refusal: &Refusal,
    ) -> Option<Arc<PartitionHandle>> {
        let partition = refusal.tenant_partition()?;
        let handle = self.get(partition)?;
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

    pub(crate) fn set_peers(&self, peers: &Arc<Peers>) {
        assert!(self.peers.set(Arc::clone(peers)).is_ok(), "peers are set once");
        self.all().for_each(|handle| handle.set_peers(Arc::clone(peers)));
    }

    /// Returns "ready" if all partitions are ready, and otherwise the reason of the first partition
    /// that is not.
    pub(crate) fn health(&self) -> Health {
        let not_ready = self
            .all()
            .map(|handle| (handle.partition, handle.health()))
            .find(|(_, health)| !health.ready);
        match not_ready {
            None => self.first().health(),
            Some((_, health)) if self.handles.len() == 1 => health,
            Some((partition, Health { reason, ready })) => {
                Health { ready, reason: format!("partition {partition}: {reason}") }
            }
        }
    }

    /// The partitions that fetch a snapshot.
    pub(crate) fn fetching_snapshots(&self) -> Vec<u32> {
        let is_fetching = |handle: &&Arc<PartitionHandle>| {
            handle.status().is_some_and(|status| status.replica.snapshot_progress.is_some())
        };
        self.all().filter(is_fetching).map(|handle| handle.partition).collect()
    }

    /// Reports the node as not ready from now on.
    pub(crate) fn set_stopping(&self, reason: &str) {
        self.all().for_each(|handle| handle.set_stopping(reason.to_owned()));
    }

    /// Returns true if a partition has a voter on another node.
    pub(crate) fn have_other_voters(&self) -> bool {
        self.all().any(|handle| handle.has_other_voters())
    }

    /// Transfers leadership until all nodes lead the same number of partitions, plus or minus one,
    /// and removes former members from the peer registry. Runs as long as the node.
    pub(crate) async fn balance_leaders(self: Arc<Partitions>, local_node: u64) {
        let mut members = BTreeSet::new();
        let mut failed: HashMap<u64, Instant> = HashMap::new();
        let mut last_transfer = None;
        let mut previously_led = Vec::new();
        loop {
            tokio::time::sleep(BALANCE_INTERVAL).await;
            failed.retain(|_, until| *until > Instant::now());
            self.remove_former_members(local_node, &mut members);
            let leaders: Vec<PartitionLeader> =
                self.all().filter_map(|handle| PartitionLeader::of(handle)).collect();
            let led: Vec<u32> = leaders
                .iter()
                .filter(|leader| leader.node == local_node)
                .map(|leader| leader.partition)
                .collect();
            if let Some((partition, to)) = last_transfer.take()
                && led.contains(&partition)
            {
                // Writes wait during a transfer, so a failed one is not repeated soon.
                failed.insert(to, Instant::now() + TRANSFER_RETRY_INTERVAL);
            }
            // The distribution is stable only if it has not changed since the last check.
            let is_stable = led == previously_led && leaders.len() == self.handles.len();
            previously_led = led;
            let is_ready = self.first().health().ready;
            let transfer = next_transfer(&leaders, local_node, |node| failed.contains_key(&node));
            if let Some((partition, to)) = transfer
                && is_stable
                && is_ready
                && let Some(handle) = self.get(partition)
            {
                let node = format!("{to:x}");
                tracing::info!(partition, node, "transferring leadership to balance the cluster");
                handle.transfer_leadership(to);
                last_transfer = Some((partition, to));
            }
        }
    }

    /// Removes former members from the peer registry: nodes that no partition has as a member.
    fn remove_former_members(&self, local_node: u64, members: &mut BTreeSet<u64>) {
        let statuses: Vec<PartitionStatus> =
            self.all().filter_map(|handle| handle.status()).collect();
        if statuses.len() < self.handles.len() {
            return;
        }
        let mut current: BTreeSet<u64> =
            statuses.iter().flat_map(|status| status.members.peers()).map(|peer| peer.0).collect();
        if let Some(peers) = self.peers.get() {
            // A removed node can be added again for as long as it stays connected.
            let connected = peers.known().into_iter().filter(|peer| peer.is_connected);
            current.extend(connected.map(|peer| peer.node).filter(|node| members.contains(node)));
            members
                .difference(&current)
                .filter(|node| **node != local_node)
                .for_each(|node| peers.remove(*node));
        }
        *members = current;
    }
}

/// The leader of a partition, and the nodes that could replace it.
#[derive(Debug, Clone)]
struct PartitionLeader {
    partition: u32,
    node: u64,
    voters: Vec<u64>,
}

impl PartitionLeader {
    /// Returns `None` if the leader is unknown or a membership change is in progress.
    fn of(handle: &PartitionHandle) -> Option<PartitionLeader> {
        let status = handle.status().filter(|status| !status.members.is_joint())?;
        Some(PartitionLeader {
            partition: handle.partition,
            node: status.replica.leader?.0,
            voters: status.members.voters,
        })
    }
}

/// Selects a partition whose leadership `local_node` should transfer, and the target: a node that
/// leads at least two partitions fewer than `local_node`.
fn next_transfer(
    leaders: &[PartitionLeader],
    local_node: u64,
    is_excluded: impl Fn(u64) -> bool,
) -> Option<(u32, u64)> {
    let count = |node: u64| leaders.iter().filter(|leader| leader.node == node).count();
    let local_count = count(local_node);
    leaders
        .iter()
        .filter(|leader| leader.node == local_node)
        .flat_map(|leader| leader.voters.iter().map(|voter| (leader.partition, *voter)))
        .filter(|(_, to)| *to != local_node && !is_excluded(*to) && count(*to) + 2 <= local_count)
        .min_by_key(|(partition, to)| (count(*to), *partition, *to))
}

impl PeerHandler for Partitions {
    fn handle_replica_message(&self, message: ReplicaMessage) {
        if let Some(handle) = self.get(message.partition)
            && let Some(message) = message.message
        {
            handle.handle_replica_message(message);
        }
    }

    fn handle_request(&self, responder: Responder, request: PeerRequest) {
        if let Some(RequestBody::Events(request)) = request.body {
            return self.event_requests.handle(responder, request);
        }
        if let (Some(RequestBody::Report(())), Some(peers)) = (&request.body, self.peers.get()) {
            let (number, reply) = (responder.number, Report::of(self, peers).reply());
            return responder.respond(PeerResponse::reply(number, reply, LogIndex(0), Time(0)));
        }
        match self.get(request.partition) {
            Some(handle) => handle.handle_request(responder, request),
            None => {
                let message = format!(
                    "there is no partition {}; the partitions are 0 to {}",
                    request.partition,
                    self.handles.len() - 1
                );
                let reply = Reply::refused(Code::NotFound, message);
                let number = responder.number;
                responder.respond(PeerResponse::reply(number, reply, LogIndex(0), Time(0)));
            }
        }
    }

    fn handle_response(&self, node: u64, response: PeerResponse) {
        let partition = (response.number % u64::from(PARTITIONS_MAX)) as u32;
        if let Some(handle) = self.get(partition) {
            handle.handle_response(node, response);
        }
    }

    fn handle_disconnect(&self, node: u64) {
        self.all().for_each(|handle| handle.handle_disconnect(node));
    }

    fn format(&self) -> Format {
        self.all().map(|handle| handle.format()).max().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leaders(nodes: &[u64], voters: &[u64]) -> Vec<PartitionLeader> {
        let leader = |(partition, node): (u32, &u64)| PartitionLeader {
            partition,
            node: *node,
            voters: voters.to_vec(),
        };
        (0..).zip(nodes).map(leader).collect()
    }

    #[test]
    fn transfers_end_when_the_leaders_are_balanced() {
        for partitions in 1..12 {
            let mut nodes = vec![1; partitions];
            let mut transfers = 0;
            while let Some((node, (partition, to))) = [1, 2, 3].into_iter().find_map(|node| {
                Some((node, next_transfer(&leaders(&nodes, &[1, 2, 3]), node, |_| false)?))
            }) {
                assert_eq!(nodes[partition as usize], node);
                nodes[partition as usize] = to;
                transfers += 1;
            }
            let counts =
                [1, 2, 3].map(|node| nodes.iter().filter(|leader| **leader == node).count());
            assert!(
                counts.iter().max() <= counts.iter().min().map(|least| least + 1).as_ref(),
                "{counts:?}"
            );
            assert_eq!(transfers, partitions - counts[0], "each partition moves at most once");
        }
    }

    #[test]
    fn excluded_nodes_get_no_partition_and_a_single_partition_stays() {
        let next = |nodes: &[u64], node: u64, excluded: u64| {
            next_transfer(&leaders(nodes, &[1, 2, 3]), node, |other| other == excluded)
        };
        assert_eq!(next(&[1], 1, 0), None);
        assert_eq!(next(&[1, 1, 1], 1, 2), Some((0, 3)));
        assert_eq!(next(&[1, 1, 1], 2, 0), None, "node 2 leads no partition");
    }
}
