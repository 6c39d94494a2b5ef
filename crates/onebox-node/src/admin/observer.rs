//! The connection of an [observer](crate::peers::observers) to one node, direct or through a URL.

use std::time::Duration;

use onebox_admin::{CopyLog, CopyRows, LogChunkQuery, RowChunkQuery};
use onebox_replica::PeerMessage;
use onebox_replica::peer::{EntriesChunk, EntriesRequest, PeerBody};
use onebox_service::{Format, Schema};
use tokio::time::{Instant, timeout_at};

use super::client::AdminClient;
use super::relay;
use super::status::cluster_status;
use super::text_values::{base64, message};
use super::url_client::UrlClient;
use super::{Address, ClusterStatus, OperationError};
use crate::directory::identity::entropy;
use crate::peers::observers::{REQUEST_RETRY_MS, observer_id};
use crate::peers::tls::Security;
use crate::peers::wire::{
    Body, Hello, Packet, PeerRequest, PeerResponse, ReplicaMessage, RequestBody,
};
use crate::peers::{AdminResponse, ClientStream};
use crate::settings::Settings;

/// The time without a response after which an observer gives up.
const OBSERVER_TIMEOUT: Duration = Duration::from_secs(60);

/// A connection that stays with the node that has answered first.
pub struct ObserverConnection {
    id: u64,
    node: u64,
    /// The name of the node's cluster.
    pub cluster: String,
    transport: Transport,
}

enum Transport {
    /// The stream, and the hello of the node.
    Direct(Box<(ClientStream, Hello)>),
    /// The client, and the hello of this process for a node without the operations.
    Url(Box<(UrlClient, Hello)>),
}

impl ObserverConnection {
    /// Connects to the node at an address. `purpose` names this process, like `mirror`.
    ///
    /// # Errors
    /// The connection or the handshake failed.
    pub async fn open(
        schema: &Schema,
        settings: &Settings,
        address: &Address,
        purpose: &str,
    ) -> Result<ObserverConnection, String> {
        let id = observer_id(u64::from_le_bytes(entropy()?));
        let own = Hello { observer: purpose.to_owned(), ..Hello::without_cluster(schema.service) };
        let Some(mut client) = UrlClient::of(address) else {
            let security = Security::read(&settings.peer_tls)?;
            let (hello, stream) =
                ClientStream::connect(&security, &address.to_string(), own).await?;
            let (node, cluster) = (hello.node, hello.cluster.clone());
            let transport = Transport::Direct(Box::new((stream, hello)));
            return Ok(ObserverConnection { id, node, cluster, transport });
        };
        let ClusterStatus { node, cluster, .. } =
            AdminClient { settings, schema, partition: 0 }.status(address).await?;
        client.node = Some(node);
        Ok(ObserverConnection {
            id,
            node,
            cluster,
            transport: Transport::Url(Box::new((client, own))),
        })
    }

    /// Sends a request to a replica of the node until `take` accepts a response.
    ///
    /// # Errors
    /// The connection has ended, `take` failed, or the replica does not respond.
    pub async fn request<T>(
        &mut self,
        partition: u32,
        request: PeerBody,
        mut take: impl FnMut(PeerBody) -> Result<Option<T>, String>,
    ) -> Result<T, String> {
        let packet = packet_of((self.id, self.node), partition, request.clone());
        let (mut failures, end) = (0, Instant::now() + OBSERVER_TIMEOUT);
        while Instant::now() < end {
            let until = Instant::now() + Duration::from_millis(REQUEST_RETRY_MS.delay(failures));
            failures += 1;
            match &mut self.transport {
                Transport::Direct(direct) => {
                    direct.0.send(packet.clone())?;
                    while let Ok(reply) = timeout_at(until, direct.0.next_packet()).await {
                        if let Some(taken) =
                            body_of(reply?, partition).map_or(Ok(None), &mut take)?
                        {
                            return Ok(taken);
                        }
                    }
                }
                // The node at the URL waits for the response, and repeats the request meanwhile.
                Transport::Url(url) => {
                    let (client, own) = &**url;
                    let body = match copy(client, self.id, partition, &request).await? {
                        Some(body) => body,
                        None => {
                            let (_, reply) = relay::exchange(client, own, &packet).await?;
                            reply.and_then(|reply| body_of(reply, partition))
                        }
                    };
                    if let Some(taken) = body.map_or(Ok(None), &mut take)? {
                        return Ok(taken);
                    }
                }
            }
        }
        Err(format!(
            "partition {partition}: the node sent no data for {} s; check its status and its log, or \
             use another node",
            OBSERVER_TIMEOUT.as_secs()
        ))
    }

    /// Reads committed entries from `from` on, at most up to `last`.
    pub async fn entries(
        &mut self,
        partition: u32,
        from: u64,
        last: u64,
    ) -> Result<EntriesChunk, String> {
        let take = |body| match body {
            PeerBody::EntriesChunk(chunk) if chunk.from == from => Ok(Some(chunk)),
            _ => Ok(None),
        };
        self.request(partition, PeerBody::EntriesRequest(EntriesRequest { from, last }), take).await
    }

    /// Queries the status of a partition. `at` is the address of this connection.
    pub async fn status(
        &mut self,
        client: AdminClient<'_>,
        at: &Address,
    ) -> Result<ClusterStatus, OperationError> {
        let Transport::Direct(direct) = &self.transport else {
            return client.status(&at.pinned_to(self.node)).await;
        };
        let hello = direct.1.clone();
        let response = self.admin_request(client.partition, RequestBody::Status(())).await;
        let response = response.map_err(OperationError::Unavailable)?;
        cluster_status(AdminResponse { hello, response }, false).map_err(OperationError::Refused)
    }

    /// Sends an admin request. A caller that cancels the wait must drop the connection.
    pub async fn admin_request(
        &mut self,
        partition: u32,
        body: RequestBody,
    ) -> Result<PeerResponse, String> {
        let request = PeerRequest { number: 1, partition, body: Some(body) };
        match &mut self.transport {
            Transport::Direct(direct) => {
                direct.0.send(Packet::of(Body::Request(request)))?;
                loop {
                    if let Some(Body::Response(response)) = direct.0.next_packet().await?.body {
                        return Ok(response);
                    }
                }
            }
            Transport::Url(url) => Ok(relay::request(&url.0, &url.1, request).await?.response),
        }
    }
}

/// Calls the operation for a request. Returns `None` if the node lacks it, and else the chunk, if
/// that is ready.
async fn copy(
    client: &UrlClient,
    reader: u64,
    partition: u32,
    request: &PeerBody,
) -> Result<Option<Option<PeerBody>>, OperationError> {
    let (node, reader, format) = (String::new(), format!("{reader:016x}"), Format::NEWEST.0);
    let (chunk, decode): (_, fn(String) -> _) = match *request {
        PeerBody::SnapshotRequest(ref it) => {
            let (snapshot, snapshot_min) = (it.snapshot_index, it.index_min);
            let after_key = base64(&it.after_key);
            let query = RowChunkQuery {
                node,
                partition,
                reader,
                format,
                snapshot,
                snapshot_min,
                after_key,
            };
            let decode = |text: String| message("content", &text).map(PeerBody::SnapshotChunk);
            (client.call(CopyRows, "", &query).await?, decode)
        }
        PeerBody::EntriesRequest(EntriesRequest { from, last }) => {
            let query = LogChunkQuery { node, partition, reader, format, from, last };
            let decode = |text: String| message("content", &text).map(PeerBody::EntriesChunk);
            (client.call(CopyLog, "", &query).await?, decode)
        }
        _ => unreachable!("an observer only requests rows and entries"),
    };
    chunk.map(|chunk| chunk.content.map(decode).transpose()).transpose()
}

/// Returns the packet with a request of an observer to a node.
pub(crate) fn packet_of((from, to): (u64, u64), partition: u32, request: PeerBody) -> Packet {
    let message = Some(PeerMessage { from, to, body: Some(request), ..PeerMessage::default() });
    Packet::of(Body::Replica(ReplicaMessage { partition, message }))
}

/// Returns the response in a packet. A packet of another partition is a late response.
pub(crate) fn body_of(packet: Packet, partition: u32) -> Option<PeerBody> {
    match packet.body {
        Some(Body::Replica(received)) if received.partition == partition => received.message?.body,
        Some(_) | None => None,
    }
}
