//! The connection of an [observer](crate::peers::observers) to one node, direct or relayed.

use std::time::Duration;

use onebox_replica::PeerMessage;
use onebox_replica::peer::{EntriesChunk, EntriesRequest, PeerBody};
use onebox_service::Schema;
use tokio::time::{Instant, timeout_at};

use super::address::{Address, Route};
use super::relay_client::RelayClient;
use crate::directory::identity::entropy;
use crate::peers::ClientStream;
use crate::peers::observers::{REQUEST_RETRY_MS, observer_id};
use crate::peers::tls::Security;
use crate::peers::wire::{
    Body, Hello, Packet, PeerRequest, PeerResponse, ReplicaMessage, RequestBody,
};
use crate::settings::Settings;

/// The time without a response after which an observer gives up.
const OBSERVER_TIMEOUT: Duration = Duration::from_secs(60);

/// A connection that stays with the node that has answered its hello.
pub struct ObserverConnection {
    id: u64,
    /// The hello of the node.
    pub hello: Hello,
    transport: Transport,
}

enum Transport {
    Direct(Box<ClientStream>),
    Relayed(Box<RelayClient>),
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
        let (hello, transport) = match &address.0 {
            Route::Direct(address) => {
                let security = Security::read(&settings.peer_tls)?;
                let (hello, stream) = ClientStream::connect(&security, address, own).await?;
                (hello, Transport::Direct(Box::new(stream)))
            }
            Route::Relayed { url, access, node } => {
                let client = RelayClient::new(url, access, own);
                (client.exchange(*node, None).await?.0, Transport::Relayed(Box::new(client)))
            }
        };
        Ok(ObserverConnection { id, hello, transport })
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
        let (from, to) = (self.id, self.hello.node);
        let message = Some(PeerMessage { from, to, body: Some(request), ..PeerMessage::default() });
        let request = Packet::of(Body::Replica(ReplicaMessage { partition, message }));
        // A packet of another partition is a late response.
        let mut take = |packet: Packet| match packet.body {
            Some(Body::Replica(received)) if received.partition == partition => {
                received.message.and_then(|message| message.body).map_or(Ok(None), &mut take)
            }
            Some(_) | None => Ok(None),
        };
        let (mut failures, end) = (0, Instant::now() + OBSERVER_TIMEOUT);
        while Instant::now() < end {
            let until = Instant::now() + Duration::from_millis(REQUEST_RETRY_MS.delay(failures));
            failures += 1;
            match &mut self.transport {
                Transport::Direct(stream) => {
                    stream.send(request.clone())?;
                    while let Ok(packet) = timeout_at(until, stream.next_packet()).await {
                        if let Some(taken) = take(packet?)? {
                            return Ok(taken);
                        }
                    }
                }
                // The relay waits for the response, and repeats the request meanwhile.
                Transport::Relayed(client) => {
                    if let (_, Some(packet)) = client.exchange(Some(to), Some(&request)).await?
                        && let Some(taken) = take(packet)?
                    {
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

    /// Sends an admin request. A caller that cancels the wait must drop the connection.
    pub async fn admin_request(
        &mut self,
        partition: u32,
        body: RequestBody,
    ) -> Result<PeerResponse, String> {
        let request = PeerRequest { number: 1, partition, body: Some(body) };
        match &mut self.transport {
            Transport::Direct(stream) => {
                stream.send(Packet::of(Body::Request(request)))?;
                loop {
                    if let Some(Body::Response(response)) = stream.next_packet().await?.body {
                        return Ok(response);
                    }
                }
            }
            Transport::Relayed(client) => {
                Ok(client.request(Some(self.hello.node), request).await?.response)
            }
        }
    }
}
