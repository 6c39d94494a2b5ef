//! The connections of a second site or a mirror to the leaders of its primary.
//!
//! Only a leader of the followed timeline counts, because other nodes may lag without noticing.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use onebox_replica::copies::second_site::Primary;
use onebox_replica::peer::{PeerBody, SnapshotChunk, SnapshotRequest};
use onebox_replica::{PeerId, TimelineId};
use onebox_service::Schema;
use onebox_store::LogIndex;
use onebox_store::log::LogEntry;
use tokio::runtime::Runtime;

use crate::Settings;
use crate::access::client_ids::timeline_of;
use crate::directory::identity;
use crate::peers::ObserverConnection;
use crate::peers::network_threads::network_runtime;
use crate::peers::wire::{AdminCommand, AdminCommandKind, ReplyMessage, RequestBody};

/// The time limit of one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// An address is skipped for this multiple of the time that a failed connection attempt took.
/// Timeouts then leave time to read the archive.
const SKIP_FACTOR: u32 = 10;
/// The length of a pause between two attempts of a promotion.
const PAUSE_HEARTBEATS: u64 = 5;

pub(crate) struct Leaders {
    schema: &'static Schema,
    /// The name of this process in the reports of the primary site, such as `mirror`.
    purpose: &'static str,
    settings: Settings,
    timeline: TimelineId,
    configured: Vec<String>,
    /// The addresses that the last leader has reported.
    discovered: Vec<String>,
    /// The address of the last known leader of each partition.
    leaders: BTreeMap<u32, String>,
    /// The connection to each address, or its error and the time of the next attempt.
    connections: BTreeMap<String, Result<ObserverConnection, (String, Instant)>>,
    runtime: Runtime,
}

impl Leaders {
    pub(crate) fn new(
        schema: &'static Schema,
        purpose: &'static str,
        settings: &Settings,
        timeline: TimelineId,
        configured: Vec<String>,
    ) -> Result<Leaders, String> {
        let settings = Settings { network_threads: 1, ..settings.clone() };
        let runtime = network_runtime(&settings)?;
        let (discovered, leaders, connections) = Default::default();
        Ok(Leaders {
            schema,
            purpose,
            settings,
            timeline,
            configured,
            discovered,
            leaders,
            connections,
            runtime,
        })
    }

    /// Returns the address of a partition's leader, and its last committed entry.
    fn find(&mut self, partition: u32) -> Result<(String, LogIndex), String> {
        let mut addresses = [&self.discovered[..], &self.configured[..]].concat();
        addresses.extend(self.leaders.remove(&partition));
        let mut errors = BTreeMap::new();
        while let Some(address) = addresses.pop() {
            if errors.contains_key(&address) {
                continue;
            }
            let status = self.request(&address, async |connection| {
                let response = connection.admin_request(partition, RequestBody::Status(())).await?;
                match response.reply {
                    Some(ReplyMessage::Status(status)) => {
                        Ok((connection.node, response.at, status))
                    }
                    other => Err(format!("the node replied {other:?}")),
                }
            });
            let error = match status {
                Ok((node, published, status)) if status.leader == node => {
                    self.leaders.insert(partition, address.clone());
                    self.discovered = status.known.into_iter().map(|known| known.address).collect();
                    // The status may be older than the last response, unlike the published entry.
                    return Ok((address, LogIndex(status.committed.max(published))));
                }
                Ok((_, _, status)) => {
                    let leader = status.known.into_iter().find(|known| known.node == status.leader);
                    addresses.extend(leader.map(|leader| leader.address));
                    "the node is not the leader".to_owned()
                }
                Err(error) => error,
            };
            errors.insert(address, error);
        }
        let errors = errors.iter().map(|(address, error)| format!("{address}: {error}"));
        let errors = errors.reduce(|all, error| format!("{all}; {error}"));
        Err(errors.unwrap_or_else(|| "--primary is not set".to_owned()))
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

    /// Sends a request. A failure closes the connection.
    fn request<T>(
        &mut self,
        address: &str,
        send: impl AsyncFnOnce(&mut ObserverConnection) -> Result<T, String>,
    ) -> Result<T, String> {
        let started = Instant::now();
        let known = self.connections.remove(address);
        let known = known.filter(|known| !matches!(known, Err((_, retry)) if *retry <= started));
        let skip = |error| (error, started + SKIP_FACTOR * started.elapsed());
        let known = known.unwrap_or_else(|| self.connect(address).map_err(skip));
        let connection = self.connections.entry(address.to_owned()).or_insert(known);
        let connection = connection.as_mut().map_err(|(error, _)| error.clone())?;
        let result = self.runtime.block_on(async {
            let result = tokio::time::timeout(REQUEST_TIMEOUT, send(connection)).await;
            result.unwrap_or_else(|_| Err("no response before the timeout".to_owned()))
        });
        result.inspect_err(|_| drop(self.connections.remove(address)))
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

    fn connect(&self, address: &str) -> Result<ObserverConnection, String> {
        let connection = self.runtime.block_on(ObserverConnection::open(
            self.schema,
            &self.settings,
            address,
            self.purpose,
        ))?;
        if identity::parse_cluster_name(&connection.cluster).map(timeline_of) != Some(self.timeline)
        {
            return Err(format!("the node does not belong to timeline {}", self.timeline));
        }
        Ok(connection)
    }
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
                PAUSE_HEARTBEATS * self.settings.heartbeat_ms,
            ));
        }
    }

    fn fence(&mut self, partition: u32, site: PeerId) -> Result<(), String> {
        let (kind, timeline) = (AdminCommandKind::Fence as i32, self.timeline.0);
        let command = AdminCommand { kind, node: site.0, timeline, ..AdminCommand::default() };
        let body = RequestBody::AdminCommand(command);
        let (address, _) = self.find(partition)?;
        match self
            .request(&address, async |leader| leader.admin_request(partition, body).await)?
            .reply
        {
            Some(ReplyMessage::Done(_)) => Ok(()),
            other => Err(format!("{address} replied {other:?}")),
        }
    }
}
