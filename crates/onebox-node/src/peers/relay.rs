//! Passes one packet of an admin client to a node of this cluster, and returns the reply.
//!
//! Invariants: the receiver treats the packet as that of an admin client, never as that of a node.
//! The packet goes only to a node that is in the peer registry and has named this cluster in its
//! hello. The reply never contains the secret key of the cluster.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use onebox_service::{Code, Refusal};
use tokio::time::{Instant, timeout, timeout_at};
use tonic::codegen::tokio_stream::StreamExt;
use tonic::transport::Channel;

use super::connection::{Batches, ClientStream, dial_once};
use super::observers::{self, REQUEST_RETRY_MS};
use super::server::{self, Acceptor, Sender};
use super::tls::HostProof;
use super::wire::{Body, Hello, Packet, PeerRequest};
use super::{AdminResponse, Outbox, Peers};
use crate::admin::OperationError::{self, Refused, Unavailable, Unconfirmed};
use crate::machine::mutex::lock;

/// The wait for the response to a request. The admin client waits for 10 s.
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(8);
/// The wait for a chunk. The observer then repeats its request.
const CHUNK_TIME_MAX: Duration = Duration::from_secs(5);

/// The transports of relayed packets, by address. Each packet has its own stream, but a backup
/// must not need a TLS handshake for each chunk.
#[derive(Default)]
pub(super) struct RelayChannels(Mutex<HashMap<String, Channel>>);

/// The stream to the receiver of a packet.
enum Link {
    Local { peers: Arc<Peers>, sender: Sender, outbox: Outbox, batches: Batches },
    Remote(Box<ClientStream>),
}

impl Peers {
    /// Sends a hello and a packet to `node`, which may be this node. Returns its hello and its
    /// reply. The reply is `None` without a packet, and if an observer's chunk is not ready in
    /// time.
    ///
    /// # Errors
    /// An admin client must not send the packet, or the node is unknown or does not respond.
    pub(crate) async fn relay(
        self: &Arc<Peers>,
        node: u64,
        hello: Hello,
        packet: Option<Packet>,
    ) -> Result<(Hello, Option<Packet>), OperationError> {
        if packet.as_ref().is_some_and(|packet| !may_relay(packet)) {
            let message = "this node relays only the requests of admin clients and observers";
            return Err(Refused(Refusal::platform(Code::PermissionDenied, message)));
        }
        let hello = of_admin_client(hello);
        let (hello, mut link) = if node == self.local.node {
            self.link_to_self(&hello).map_err(OperationError::rejected)?
        } else {
            let address = lock(&self.registry).address(node).map(str::to_owned);
            let address = address.ok_or_else(|| {
                let message = format!("this cluster has no node {node:x}; see `cluster status`");
                OperationError::rejected(message)
            })?;
            self.link_to(node, &address, hello).await.map_err(Unavailable)?
        };
        let reply = match packet {
            None => None,
            Some(packet @ Packet { body: Some(Body::Request(_)) }) => {
                Some(link.request(packet).await.map_err(Unconfirmed)?)
            }
            Some(packet) => link.observe(&packet).await.map_err(Unavailable)?,
        };
        Ok((Hello { cluster_key: Vec::new(), ..hello }, reply))
    }

    /// Like [`Self::relay`], for a request.
    pub(crate) async fn relay_request(
        self: &Arc<Peers>,
        node: u64,
        hello: Hello,
        request: PeerRequest,
    ) -> Result<AdminResponse, OperationError> {
        AdminResponse::of(self.relay(node, hello, Some(Packet::of(Body::Request(request)))).await?)
    }

    fn link_to_self(self: &Arc<Peers>, hello: &Hello) -> Result<(Hello, Link), String> {
        let admitted = server::admit(self.clone(), hello, HostProof::NotRequired, None);
        let (hello, sender) = admitted.map_err(|status| status.message().to_owned())?;
        let (outbox, batches) = Outbox::new();
        Ok((hello, Link::Local { peers: Arc::clone(self), sender, outbox, batches }))
    }

    async fn link_to(
        &self,
        node: u64,
        address: &str,
        hello: Hello,
    ) -> Result<(Hello, Link), String> {
        let cached = lock(&self.relay_channels.0).get(address).cloned();
        let channel = match cached {
            Some(channel) => channel,
            None => self.add_relay_channel(address).await?,
        };
        let opened = ClientStream::open(&self.security, address, channel, hello).await;
        let (hello, stream) =
            opened.inspect_err(|_| drop(lock(&self.relay_channels.0).remove(address)))?;
        if hello.node != node || hello.cluster != self.local.cluster {
            return Err(format!("another node runs at {address} now"));
        }
        Ok((hello, Link::Remote(Box::new(stream))))
    }

    /// Connects to an address, and drops the transports to nodes that have left the registry.
    async fn add_relay_channel(&self, address: &str) -> Result<Channel, String> {
        let channel = dial_once(&self.security, address).await?;
        let known = self.addresses();
        let mut channels = lock(&self.relay_channels.0);
        channels.retain(|address, _| known.contains(address));
        channels.insert(address.to_owned(), channel.clone());
        Ok(channel)
    }
}

/// Returns true for the packets that a node accepts from an admin client, and answers.
fn may_relay(packet: &Packet) -> bool {
    match &packet.body {
        Some(Body::Request(request)) => server::is_admin_request(request),
        Some(Body::Replica(message)) => observers::may_send(message),
        Some(Body::Hello(_) | Body::Response(_) | Body::Ping(()) | Body::Pong(())) | None => false,
    }
}

/// Keeps the build of a client, and drops each claim to be a node.
fn of_admin_client(hello: Hello) -> Hello {
    let Hello { protocol, service, format_max, release, observer, .. } = hello;
    Hello { protocol, service, format_max, release, observer, ..Hello::default() }
}

impl AdminResponse {
    /// Converts the hello and the reply after a relayed request.
    pub(crate) fn of(exchanged: (Hello, Option<Packet>)) -> Result<AdminResponse, OperationError> {
        match exchanged {
            (hello, Some(Packet { body: Some(Body::Response(response)) })) => {
                Ok(AdminResponse { hello, response })
            }
            (_, Some(_) | None) => Err(Unconfirmed("the node sent no response".to_owned())),
        }
    }
}

impl Link {
    /// Sends a request once, because a command may take effect.
    async fn request(&mut self, request: Packet) -> Result<Packet, String> {
        self.send(request)?;
        let response = timeout(RESPONSE_TIME_MAX, self.receive()).await;
        response.map_err(|_| format!("no response after {} s", RESPONSE_TIME_MAX.as_secs()))?
    }

    /// Repeats the request of an observer until the replica sends a chunk.
    async fn observe(&mut self, request: &Packet) -> Result<Option<Packet>, String> {
        let end = Instant::now() + CHUNK_TIME_MAX;
        let mut failures = 0;
        while Instant::now() < end {
            let retry = Duration::from_millis(REQUEST_RETRY_MS.delay(failures));
            self.send(request.clone())?;
            if let Ok(chunk) = timeout_at(end.min(Instant::now() + retry), self.receive()).await {
                return chunk.map(Some);
            }
            failures += 1;
        }
        Ok(None)
    }

    fn send(&self, packet: Packet) -> Result<(), String> {
        match self {
            Link::Local { peers, sender, outbox, .. } => {
                let checked = peers.check_format(sender, Some(&packet));
                checked.map_err(|status| status.message().to_owned())?;
                Arc::clone(peers).handle(sender, outbox, packet);
                Ok(())
            }
            Link::Remote(stream) => stream.send(packet),
        }
    }

    /// Returns the first reply. A node sends nothing else to an admin client after its hello.
    async fn receive(&mut self) -> Result<Packet, String> {
        match self {
            Link::Local { batches, .. } => {
                let first = batches.next().await.and_then(|batch| batch.packets.into_iter().next());
                first.ok_or_else(|| "the reply is too large".to_owned())
            }
            Link::Remote(stream) => stream.next_packet().await,
        }
    }
}

#[cfg(test)]
mod tests {
    use onebox_replica::PeerMessage;
    use onebox_replica::peer::{EntriesRequest, PeerBody, SnapshotRequest};

    use super::*;
    use crate::peers::gateway_wire::AdminOperation;
    use crate::peers::wire::{NodeAddress, ReplicaMessage, RequestBody};

    fn request(body: RequestBody) -> Packet {
        Packet::of(Body::Request(PeerRequest { number: 1, partition: 0, body: Some(body) }))
    }

    fn message(from: u64, body: PeerBody) -> Packet {
        let message = Some(PeerMessage { from, body: Some(body), ..PeerMessage::default() });
        Packet::of(Body::Replica(ReplicaMessage { partition: 0, message }))
    }

    #[test]
    fn only_the_packets_of_admin_clients_are_relayed() {
        let observer = observers::observer_id(7);
        let entries = || PeerBody::EntriesRequest(EntriesRequest { from: 1, last: 1 });
        assert!(may_relay(&request(RequestBody::Status(()))));
        assert!(may_relay(&message(observer, entries())));
        let diverged = SnapshotRequest { diverged_at: 1, ..SnapshotRequest::default() };
        for packet in [
            message(7, entries()),
            message(observer, PeerBody::Raft(Default::default())),
            message(observer, PeerBody::SnapshotRequest(diverged)),
            request(RequestBody::Attempt(Default::default())),
            request(RequestBody::Read(Default::default())),
            request(RequestBody::LeaderStatus(Default::default())),
            request(RequestBody::AdminOperation(AdminOperation::default())),
            Packet::of(Body::Hello(Hello::default())),
            Packet::default(),
        ] {
            assert!(!may_relay(&packet), "{packet:?}");
        }
    }

    #[test]
    fn a_client_cannot_claim_to_be_a_node() {
        let client = Hello::without_cluster("test");
        let (cluster, known) = ("c".to_owned(), vec![NodeAddress::default()]);
        assert_eq!(of_admin_client(Hello { cluster, node: 7, known, ..client.clone() }), client);
    }
}
