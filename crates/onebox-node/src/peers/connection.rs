//! The connections that this node opens to others, and reopens when they end.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use http::uri::PathAndQuery;
use onebox_replica::PeerMessage;
use onebox_replica::peer::PeerBody;
use onebox_service::Schema;
use prost::Message;
use tokio::sync::{Notify, mpsc};
use tokio::time::Instant;
use tonic::codegen::tokio_stream::Stream;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status, Streaming};
use tonic_prost::ProstCodec;

use super::observers::observer_id;
use super::tls::{HostProof, Security};
use super::wire::{Batch, Body, Hello, Packet, PeerRequest, PeerResponse, ReplicaMessage};
use super::{
    BATCH_BYTES_MAX, CONNECT_BACKOFF, CONNECT_TIMEOUT, Outbox, PING_INTERVAL, Peers,
    RECEIVED_BYTES_MAX, check, lock,
};
use crate::admin_socket;
use crate::identity::entropy;
use crate::settings::Settings;

/// The path of the protocol's only method.
pub(crate) const EXCHANGE: &str = "/onebox.peer.v1.Peers/Exchange";
/// The times after which an observer repeats a request: at first, and at most. The node may have
/// dropped the request, or may be writing a new checkpoint first.
const REQUEST_RETRY: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(2));
/// The time without a response after which an observer gives up.
const OBSERVER_TIMEOUT: Duration = Duration::from_secs(60);

/// The packets of an outbox, as batches.
#[derive(Debug)]
pub(super) struct Batches {
    packets: mpsc::Receiver<Packet>,
    bytes: Arc<AtomicUsize>,
    has_lost_response: Arc<AtomicBool>,
}

impl Batches {
    pub(super) fn new(
        packets: mpsc::Receiver<Packet>,
        bytes: Arc<AtomicUsize>,
        has_lost_response: Arc<AtomicBool>,
    ) -> Batches {
        Batches { packets, bytes, has_lost_response }
    }
}

impl Stream for Batches {
    type Item = Batch;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Batch>> {
        if self.has_lost_response.load(Ordering::Relaxed) {
            return Poll::Ready(None);
        }
        let mut batch = Batch::default();
        let mut bytes = 0;
        while bytes < BATCH_BYTES_MAX {
            match self.packets.poll_recv(context) {
                Poll::Ready(Some(packet)) => {
                    bytes += packet.encoded_len();
                    batch.packets.push(packet);
                }
                Poll::Ready(None) if batch.packets.is_empty() => return Poll::Ready(None),
                Poll::Pending if batch.packets.is_empty() => return Poll::Pending,
                Poll::Ready(None) | Poll::Pending => break,
            }
        }
        self.bytes.fetch_sub(bytes, Ordering::Relaxed);
        Poll::Ready(Some(batch))
    }
}

/// Keeps a connection to a node until the node is removed from the registry.
pub(super) async fn keep_connected(peers: Arc<Peers>, node: u64, reachable: Arc<Notify>) {
    let mut backoff = CONNECT_BACKOFF.0;
    let mut last_error = String::new();
    while let Some(address) = peers.address(node) {
        match exchange(&peers, node, &address, &reachable).await {
            Ok(()) => {
                backoff = CONNECT_BACKOFF.0;
                last_error.clear();
            }
            // The same error is not logged again.
            Err(error) if error != last_error => {
                let node = format!("{node:x}");
                tracing::warn!(node, address, error, "cannot connect to a node; retrying");
                last_error = error;
            }
            Err(_) => {}
        }
        let is_reachable = back_off(jittered(backoff), &reachable).await;
        backoff =
            if is_reachable { CONNECT_BACKOFF.0 } else { (2 * backoff).min(CONNECT_BACKOFF.1) };
    }
}

/// Waits for the backoff, or until the node has connected to this one. Returns true if the node has
/// connected.
pub(super) async fn back_off(backoff: Duration, reachable: &Notify) -> bool {
    tokio::time::timeout(backoff, reachable.notified()).await.is_ok()
}

/// Returns a random duration between half the backoff and all of it, so that two nodes do not
/// always try to reconnect at the same time.
fn jittered(backoff: Duration) -> Duration {
    let random = std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), ()) % 1024;
    backoff / 2 + backoff / 2 * u32::try_from(random).expect("it is below 1024") / 1024
}

/// Connects to a node and handles its packets until the connection ends.
///
/// # Errors
/// The connection or the handshake failed.
async fn exchange(
    peers: &Arc<Peers>,
    node: u64,
    address: &str,
    reachable: &Notify,
) -> Result<(), String> {
    let (outbox, batches) = Outbox::new();
    send_first(&outbox, Body::Hello(peers.hello()))?;
    let mut received = connect(&peers.security, address, batches, reachable).await?;
    let (hello, rest) = receive_hello(&mut received).await?;
    check(&peers.local, &hello)?;
    let proof = peers.security.proof_of_server(address);
    if hello.node != node {
        lock(&peers.registry).authenticate(&hello, &proof)?;
        peers.replace_node(node, hello.node, address);
        return Err(format!("node {:x} runs at this address now", hello.node));
    }
    tracing::info!(node = format!("{node:x}"), address, "connected to a node");
    peers.merge_addresses(&hello, &proof);
    lock(&peers.outboxes).insert(node, outbox);
    let _connected = Connected { peers, node };
    rest.into_iter().for_each(|packet| handle(peers, node, &proof, packet));
    loop {
        match received.message().await {
            Ok(Some(batch)) => {
                batch.packets.into_iter().for_each(|packet| handle(peers, node, &proof, packet))
            }
            Ok(None) => break,
            Err(status) => {
                tracing::debug!(%status, "the connection to a node failed");
                break;
            }
        }
    }
    tracing::warn!(node = format!("{node:x}"), address, "disconnected from a node; reconnecting");
    Ok(())
}

fn send_first(outbox: &Outbox, body: Body) -> Result<(), String> {
    let sent = outbox.send(Packet::of(body));
    sent.map_err(|_| "the message is larger than an outbox".to_owned())
}

/// An established connection. When this value is dropped, the requests without a response fail.
struct Connected<'a> {
    peers: &'a Peers,
    node: u64,
}

impl Drop for Connected<'_> {
    fn drop(&mut self) {
        lock(&self.peers.outboxes).remove(&self.node);
        self.peers.handler.handle_disconnect(self.node);
    }
}

fn handle(peers: &Arc<Peers>, node: u64, proof: &HostProof, packet: Packet) {
    match packet.body {
        Some(Body::Response(response)) => peers.handler.handle_response(node, response),
        Some(Body::Hello(hello)) => peers.merge_addresses(&hello, proof),
        // Nodes send these only over connections that they opened. An unknown body comes from a
        // newer build.
        Some(Body::Replica(_) | Body::Request(_)) | None => {}
    }
}

/// Connects to an address. If the node connects to this one in the meantime, starts a new attempt,
/// because the current attempt may hang.
async fn connect(
    security: &Security,
    address: &str,
    batches: Batches,
    reachable: &Notify,
) -> Result<Streaming<Batch>, String> {
    // The admin socket of a node on this machine needs no TLS.
    let is_local = address.starts_with(admin_socket::SCHEME);
    let uri =
        if is_local { address.to_owned() } else { format!("{}://{address}", security.scheme()) };
    let endpoint = Endpoint::from_shared(uri)
        .map_err(|_| format!("{address:?} is not a host and a port, like 10.0.0.7:7400"))?
        .connect_timeout(CONNECT_TIMEOUT)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_INTERVAL)
        .keep_alive_while_idle(true)
        .initial_stream_window_size(8 << 20)
        .initial_connection_window_size(16 << 20);
    let endpoint = match security.client().filter(|_| !is_local) {
        Some(tls) => endpoint
            .tls_config(tls)
            .map_err(|error| format!("invalid files in peer_tls: {}", with_sources(&error)))?,
        None => endpoint,
    };
    let channel: Channel = loop {
        tokio::select! {
            connected = endpoint.connect() => {
                break connected.map_err(|error| with_tls_hint(security, with_sources(&error)))?;
            }
            () = reachable.notified() => {}
        }
    };
    let mut grpc = tonic::client::Grpc::new(channel).max_decoding_message_size(RECEIVED_BYTES_MAX);
    grpc.ready().await.map_err(|error| with_tls_hint(security, with_sources(&error)))?;
    let codec: ProstCodec<Batch, Batch> = ProstCodec::default();
    let started = grpc.streaming(Request::new(batches), PathAndQuery::from_static(EXCHANGE), codec);
    match tokio::time::timeout(CONNECT_TIMEOUT, started).await {
        Ok(Ok(response)) => Ok(response.into_inner()),
        Ok(Err(status))
            if matches!(status.code(), Code::FailedPrecondition | Code::PermissionDenied) =>
        {
            Err(status.message().to_owned())
        }
        Ok(Err(status)) if status.code() == Code::Unimplemented => Err(format!(
            "{address} does not accept connections of nodes; use the peer_listen address of a node"
        )),
        Ok(Err(status)) => Err(with_tls_hint(security, status.message().to_owned())),
        Err(_) => Err("no response to the handshake".to_owned()),
    }
}

/// Adds the likely cause to an error that a different TLS configuration can produce.
fn with_tls_hint(security: &Security, error: String) -> String {
    if error.contains("refused") {
        return error;
    }
    match security {
        Security::ClearText => {
            format!("{error}; this node does not use TLS, and the other may require it (peer_tls)")
        }
        Security::Mutual { .. } => format!(
            "{error}; this node uses TLS, and the other may not, or its certificate may be signed \
             by another authority or be for another host"
        ),
    }
}

/// Receives the first packet, which must be a hello, and the packets after it.
async fn receive_hello(received: &mut Streaming<Batch>) -> Result<(Hello, Vec<Packet>), String> {
    let first = tokio::time::timeout(CONNECT_TIMEOUT, received.message())
        .await
        .map_err(|_| "no response to the handshake".to_owned())?;
    let batch = first
        .map_err(|status: Status| status.message().to_owned())?
        .ok_or("the connection was closed during the handshake")?;
    let mut packets = batch.packets.into_iter();
    match packets.next().and_then(|packet| packet.body) {
        Some(Body::Hello(hello)) => Ok((hello, packets.collect())),
        Some(_) | None => Err("the first packet is not a hello".to_owned()),
    }
}

/// Formats an error with its sources.
fn with_sources(error: &dyn std::error::Error) -> String {
    let mut message = error.to_string();
    let mut source = error.source();
    while let Some(error) = source {
        let more = error.to_string();
        if !message.contains(&more) {
            message = format!("{message}: {more}");
        }
        source = error.source();
    }
    message
}

/// Performs a handshake with the node at an address. Returns the node's hello.
///
/// # Errors
/// The connection or the handshake failed.
pub(crate) async fn fetch_hello(
    security: &Security,
    address: &str,
    hello: Hello,
) -> Result<Hello, String> {
    let (outbox, batches) = Outbox::new();
    send_first(&outbox, Body::Hello(hello))?;
    let mut received = connect(security, address, batches, &Notify::new()).await?;
    Ok(receive_hello(&mut received).await?.0)
}

/// The response to an admin request, and the hello of the node that sent it.
#[derive(Debug)]
pub(crate) struct AdminResponse {
    pub(crate) hello: Hello,
    pub(crate) response: PeerResponse,
}

/// Sends one request to the node at an address, as an admin client.
///
/// # Errors
/// The connection failed, or it ended without a response.
pub(crate) async fn send_admin_request(
    security: &Security,
    address: &str,
    hello: Hello,
    request: PeerRequest,
) -> Result<AdminResponse, String> {
    let (outbox, batches) = Outbox::new();
    send_first(&outbox, Body::Hello(hello))?;
    send_first(&outbox, Body::Request(request))?;
    let mut received = connect(security, address, batches, &Notify::new()).await?;
    let (hello, mut packets) = receive_hello(&mut received).await?;
    loop {
        for packet in packets {
            if let Some(Body::Response(response)) = packet.body {
                return Ok(AdminResponse { hello, response });
            }
        }
        let batch = received.message().await.map_err(|status| status.message().to_owned())?;
        packets = batch.ok_or("the connection was closed without a response")?.packets;
    }
}

/// The connection of an observer to a node: see `observers`.
pub(crate) struct ObserverConnection {
    id: u64,
    node: u64,
    outbox: Outbox,
    received: Streaming<Batch>,
    packets: std::vec::IntoIter<Packet>,
}

impl ObserverConnection {
    /// Connects to the node at an address.
    ///
    /// # Errors
    /// The connection or the handshake failed.
    pub(crate) async fn open(
        schema: &Schema,
        settings: &Settings,
        address: &str,
    ) -> Result<ObserverConnection, String> {
        let security = &Security::read(&settings.peer_tls)?;
        let id = observer_id(u64::from_le_bytes(entropy()?));
        let (outbox, batches) = Outbox::new();
        send_first(&outbox, Body::Hello(Hello::without_cluster(schema.service)))?;
        let mut received = connect(security, address, batches, &Notify::new()).await?;
        let (hello, packets) = receive_hello(&mut received).await?;
        let packets = packets.into_iter();
        Ok(ObserverConnection { id, node: hello.node, outbox, received, packets })
    }

    /// Sends a request to a replica of the node until `take` accepts a response.
    ///
    /// # Errors
    /// The connection has ended, `take` failed, or the replica does not respond.
    pub(crate) async fn request<T>(
        &mut self,
        partition: u32,
        request: PeerBody,
        mut take: impl FnMut(PeerBody) -> Result<Option<T>, String>,
    ) -> Result<T, String> {
        let (mut retry, end) = (REQUEST_RETRY.0, Instant::now() + OBSERVER_TIMEOUT);
        while Instant::now() < end {
            self.send(partition, request.clone())?;
            let until = Instant::now() + retry;
            retry = (2 * retry).min(REQUEST_RETRY.1);
            while let Ok(message) = tokio::time::timeout_at(until, self.receive()).await {
                let taken = message?.body.map_or(Ok(None), &mut take)?;
                if let Some(taken) = taken {
                    return Ok(taken);
                }
            }
        }
        Err(format!(
            "partition {partition}: the node sent no data for {} s; check its status and its log, or \
             use another node",
            OBSERVER_TIMEOUT.as_secs()
        ))
    }

    /// Sends a message to a replica of the node.
    fn send(&self, partition: u32, body: PeerBody) -> Result<(), String> {
        let (from, to) = (self.id, self.node);
        let message = PeerMessage { from, to, body: Some(body), ..PeerMessage::default() };
        let message = ReplicaMessage { partition, message: Some(message) };
        let sent = self.outbox.send(Packet::of(Body::Replica(message)));
        sent.map_err(|_| "the connection to the node has ended".to_owned())
    }

    /// Receives the next message of a replica.
    async fn receive(&mut self) -> Result<PeerMessage, String> {
        loop {
            for packet in self.packets.by_ref() {
                if let Some(Body::Replica(ReplicaMessage { message: Some(message), .. })) =
                    packet.body
                {
                    return Ok(message);
                }
            }
            let batch = self.received.message().await;
            let batch = batch.map_err(|status| status.message().to_owned())?;
            self.packets = batch.ok_or("the connection to the node has ended")?.packets.into_iter();
        }
    }
}
