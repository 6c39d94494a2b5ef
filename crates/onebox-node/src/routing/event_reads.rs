//! Forwards the reads of events from a node without the partition: to the leader, or to another
//! node if the leader fails. A stream of a client therefore survives a failover.

use std::sync::Arc;
use std::time::Duration;

use onebox_gateway::EventsQuery;
use onebox_service::attempt::{Reply, WatchId};
use onebox_service::delivery::{EventsPage, ReadEvents};
use onebox_service::{Code, Outcome, Refusal};
use prost::Message;
use tokio::time::{Instant, sleep, timeout_at};

use crate::partitions::Partitions;
use crate::peers::Peers;
use crate::peers::gateway_wire::{EventRequest, EventRequestKind};
use crate::peers::wire::RequestBody;

/// The longest wait on a data node. A data node also waits for clients that have disconnected, so a
/// longer wait consists of several requests.
const WAIT_MAX: Duration = Duration::from_secs(5);
/// The time for all attempts of a request, in addition to its wait.
const RETRY_TIME_MAX: Duration = Duration::from_secs(10);
/// The pause before the next node gets a request.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// The methods of `Backend` that need the log.
#[derive(Clone)]
pub(crate) struct EventReads {
    partitions: Arc<Partitions>,
    peers: Arc<Peers>,
}

impl EventReads {
    pub(crate) fn new(partitions: Arc<Partitions>, peers: Arc<Peers>) -> EventReads {
        EventReads { partitions, peers }
    }

    pub(crate) async fn events(self, tenant: String, query: EventsQuery) -> Outcome<EventsPage> {
        let EventsQuery { after, types, limit, bytes, wait } = query;
        let until = Instant::now() + wait;
        let mut request = request(EventRequestKind::Page, tenant, after.unwrap_or_default());
        (request.read.types, request.read.limit) = (types, limit as u32);
        request.bytes = bytes as u64;
        loop {
            // `now` becomes a position before the wait. Otherwise a retry would skip events.
            let wait_until = if request.read.after == "now" { Instant::now() } else { until };
            let page: EventsPage = self.send(&request, wait_until).await?;
            if !page.events.is_empty() || Instant::now() >= until {
                return Ok(page);
            }
            request.read.after = page.next;
        }
    }

    pub(crate) async fn find_position(
        self,
        tenant: String,
        start: String,
        deadline: Duration,
    ) -> Outcome<String> {
        let request = request(EventRequestKind::FindPosition, tenant, start);
        let until = Instant::now() + deadline;
        timeout_at(until, self.send(&request, until)).await.unwrap_or_else(|_| Err(unreachable()))
    }

    pub(crate) async fn changed(
        self,
        tenant: String,
        position: String,
        query: Option<WatchId>,
        wait: Duration,
    ) -> Option<bool> {
        let query = query.map_or_else(Vec::new, |id| id.0.to_le_bytes().to_vec());
        let request =
            EventRequest { query, ..request(EventRequestKind::Changed, tenant, position) };
        self.send(&request, Instant::now() + wait).await.ok()
    }

    async fn send<R: Message + Default>(
        &self,
        request: &EventRequest,
        wait_until: Instant,
    ) -> Outcome<R> {
        let wait_until = wait_until.min(Instant::now() + WAIT_MAX);
        let attempts = timeout_at(wait_until + RETRY_TIME_MAX, self.try_nodes(request, wait_until));
        let response = tokio::select! {
            response = attempts => response.map_err(|_| unreachable())??,
            () = self.partitions.stopping() => return Err(crate::partition::event_feed::stopping()),
        };
        R::decode(&response[..]).map_err(|error| {
            Refusal::platform(Code::Internal, format!("invalid response of a data node: {error}"))
        })
    }

    async fn try_nodes(&self, request: &EventRequest, wait_until: Instant) -> Outcome<Vec<u8>> {
        let handle = self.partitions.of_tenant(&request.tenant);
        let handle = self.partitions.detour(&request.tenant, handle, RETRY_TIME_MAX).await;
        let mut node = if request.query.is_empty() { handle.target() } else { handle.nearest() };
        loop {
            let mut request = request.clone();
            request.needs_holder = handle.is_placed();
            let wait = wait_until.saturating_duration_since(Instant::now());
            request.read.wait_ms = wait.as_micros().div_ceil(1_000) as u32;
            match handle.request(node, RequestBody::Events(request)).await {
                Reply::Done { response, .. } => return Ok(response),
                Reply::Refused(refusal) if refusal.code != Code::Unavailable => {
                    return Err(refusal);
                }
                _ => node = self.peers.next_connected(node),
            }
            sleep(RETRY_INTERVAL).await;
        }
    }
}

fn request(kind: EventRequestKind, tenant: String, after: String) -> EventRequest {
    let read = ReadEvents { after, ..ReadEvents::default() };
    EventRequest {
        tenant,
        kind: kind as i32,
        read,
        bytes: 0,
        needs_holder: false,
        query: Vec::new(),
    }
}

fn unreachable() -> Refusal {
    Refusal::platform(Code::Unavailable, "no data node has returned the events; retry later")
}
