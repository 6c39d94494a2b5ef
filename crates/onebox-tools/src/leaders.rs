//! The connections of a second site, a mirror or a migration to the leaders of a cluster.
//!
//! Only a leader of the followed timeline counts, because other nodes may lag without noticing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use onebox_admin::{FencePartition, PartitionFence};
use onebox_copies::second_site::Primary;
use onebox_gateway::erased;
use onebox_node::Settings;
use onebox_node::access::client_ids::timeline_of;
use onebox_node::admin::client::AdminClient;
use onebox_node::admin::leader_search::{Leader, find_leader};
use onebox_node::admin::observer::ObserverConnection;
use onebox_node::admin::{Address, ClusterStatus};
use onebox_node::directory::identity;
use onebox_node::peers::network_threads::network_runtime;
use onebox_node::peers::wire::{ReplyMessage, RequestBody};
use onebox_replica::peer::{PeerBody, SnapshotChunk, SnapshotRequest};
use onebox_replica::{PeerId, TimelineId};
use onebox_service::Schema;
use onebox_store::LogIndex;
use onebox_store::log::LogEntry;
use tokio::runtime::Runtime;

/// The time limit of one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// An address is skipped for this multiple of the time that a failed connection attempt took.
/// Timeouts then leave time to read the archive.
const SKIP_FACTOR: u32 = 10;
/// The length of a pause between two attempts of a promotion.
const PAUSE_HEARTBEATS: u64 = 5;

pub(crate) struct Leaders {
    configured: Vec<Address>,
    /// The addresses that the last leader has reported.
    discovered: Vec<Address>,
    /// The address of the last known leader of each partition.
    leaders: BTreeMap<u32, Address>,
    connections: Connections,
    runtime: Runtime,
}

/// The connections to the nodes of one timeline.
struct Connections {
    schema: &'static Schema,
    /// The name of this process in the reports of the primary site, such as `mirror`.
    purpose: &'static str,
    settings: Arc<Settings>,
    timeline: TimelineId,
    /// The connection to each address, or its error and the time of the next attempt.
    known: BTreeMap<Address, Result<ObserverConnection, (String, Instant)>>,
}

impl Leaders {
    pub(crate) fn new(
        schema: &'static Schema,
        purpose: &'static str,
        settings: &Settings,
        timeline: TimelineId,
        configured: Vec<Address>,
    ) -> Result<Leaders, String> {
        let settings = Arc::new(Settings { network_threads: 1, ..settings.clone() });
        let runtime = network_runtime(&settings)?;
        let (discovered, leaders, known) = Default::default();
        let connections = Connections { schema, purpose, settings, timeline, known };
        Ok(Leaders { configured, discovered, leaders, connections, runtime })
    }

    /// Returns the address of a partition's leader, and its last committed entry.
    pub(crate) fn find(&mut self, partition: u32) -> Result<(Address, LogIndex), String> {
        let mut candidates = [&self.discovered[..], &self.configured[..]].concat();
        candidates.extend(self.leaders.remove(&partition));
        if candidates.is_empty() {
            return Err("--primary is not set".to_owned());
        }
        let search = find_leader(candidates, async |at| {
            self.connections.status(at, partition).await.map_err(|error| format!("{at}: {error}"))
        });
        let Leader { address, status } =
            erased::block_on(&self.runtime, search).map_err(|it| it.reasons)?;
        self.leaders.insert(partition, address.clone());
        self.discovered = status.known.iter().map(|known| address.of_member(known)).collect();
        Ok((address, LogIndex(status.committed)))
    }

    /// Returns the requested chunk of the leader's snapshot, or the first chunk of another one.
    pub(crate) fn snapshot_chunk(
        &mut self,
        partition: u32,
        request: SnapshotRequest,
    ) -> Result<SnapshotChunk, String> {
        let address = self.leaders.get(&partition).ok_or("the leader is unknown")?.clone();
        let body = PeerBody::SnapshotRequest(request.clone());
        let take = |body| {
            let PeerBody::SnapshotChunk(chunk) = body else { return Ok(None) };
            let is_same = chunk.snapshot_index == request.snapshot_index;
            let after_key = if is_same { &request.after_key[..] } else { &[] };
            Ok((chunk.after_key == after_key).then_some(chunk))
        };
        self.request(&address, async |leader| leader.request(partition, body, take).await)
    }

    /// Sends an admin request to the last known leader.
    pub(crate) fn ask(
        &mut self,
        partition: u32,
        body: RequestBody,
    ) -> Result<ReplyMessage, String> {
        let known = self.leaders.get(&partition).cloned();
        let address = known.map_or_else(|| self.find(partition).map(|found| found.0), Ok)?;
        let response =
            self.request(&address, async |leader| leader.admin_request(partition, body).await)?;
        response.reply.ok_or_else(|| format!("{address} runs an older build"))
    }

    fn request<T>(
        &mut self,
        address: &Address,
        send: impl AsyncFnOnce(&mut ObserverConnection) -> Result<T, String>,
    ) -> Result<T, String> {
        erased::block_on(&self.runtime, self.connections.request(address, send))
    }
}

impl Connections {
    async fn status(&mut self, address: &Address, partition: u32) -> Result<ClusterStatus, String> {
        let (schema, settings) = (self.schema, Arc::clone(&self.settings));
        let client = AdminClient { settings: &settings, schema, partition };
        let status =
            self.request(address, async |it| Ok(it.status(client, address).await?)).await?;
        // The status may be older than the last response, unlike the published entry.
        Ok(ClusterStatus { committed: status.committed.max(status.published), ..status })
    }

    /// Sends a request. A failure closes the connection.
    async fn request<T>(
        &mut self,
        address: &Address,
        send: impl AsyncFnOnce(&mut ObserverConnection) -> Result<T, String>,
    ) -> Result<T, String> {
        let started = Instant::now();
        let known = self.known.remove(address);
        let known = known.filter(|known| !matches!(known, Err((_, retry)) if *retry <= started));
        let skip = |error| (error, started + SKIP_FACTOR * started.elapsed());
        let known = match known {
            Some(known) => known,
            None => self.connect(address).await.map_err(skip),
        };
        let connection = self.known.entry(address.clone()).or_insert(known);
        let connection = connection.as_mut().map_err(|(error, _)| error.clone())?;
        let result = within_timeout(send(connection)).await;
        result.inspect_err(|_| drop(self.known.remove(address)))
    }

    async fn connect(&self, address: &Address) -> Result<ObserverConnection, String> {
        let open = ObserverConnection::open(self.schema, &self.settings, address, self.purpose);
        let connection = within_timeout(open).await?;
        let timeline = identity::parse_cluster_name(&connection.cluster).map(timeline_of);
        if timeline != Some(self.timeline) {
            return Err(format!("the node does not belong to timeline {}", self.timeline));
        }
        Ok(connection)
    }
}

async fn within_timeout<T>(request: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    let result = tokio::time::timeout(REQUEST_TIMEOUT, request).await;
    result.unwrap_or_else(|_| Err("no response before the timeout".to_owned()))
}

impl Primary for Leaders {
    fn committed(&mut self, partition: u32) -> Result<LogIndex, String> {
        Ok(self.find(partition)?.1)
    }

    fn entries(&mut self, partition: u32, from: LogIndex) -> Result<Vec<LogEntry>, String> {
        let address = self.leaders.get(&partition).ok_or("the leader is unknown")?.clone();
        self.request(&address, async |connection| {
            let entries = connection.entries(partition, from.0, u64::MAX).await?.entries;
            let entries: Result<_, _> = entries.into_iter().map(LogEntry::try_from).collect();
            entries.map_err(|fault| fault.to_string())
        })
    }

    fn pause(&mut self) {
        if !self.configured.is_empty() {
            std::thread::sleep(Duration::from_millis(
                PAUSE_HEARTBEATS * self.connections.settings.heartbeat_ms,
            ));
        }
    }

    fn fence(&mut self, partition: u32, site: PeerId) -> Result<(), String> {
        let (address, _) = self.find(partition)?;
        let Connections { schema, ref settings, timeline, .. } = self.connections;
        let (timeline, site) = (timeline.to_string(), format!("{:x}", site.0));
        let fence = PartitionFence { node: String::new(), partition, timeline, site };
        let client = AdminClient { settings, schema, partition };
        erased::block_on(&self.runtime, client.ask(&address, FencePartition, &fence))?;
        Ok(())
    }
}
