//! The connections that this node opens to others, and reopens when they end. A [`Dialer`] decides
//! when to dial, ping and close.

use std::convert::Infallible;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use http::uri::PathAndQuery;
use onebox_replica::dialer::{Action, Dialer, Input};
use onebox_service::Format;
use prost::Message;
use tokio::sync::{Notify, mpsc};
use tonic::codegen::tokio_stream::Stream;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status, Streaming};
use tonic_prost::ProstCodec;

use super::outdated::{check_node_build, release_of};
use super::tls::Security;
use super::wire::{Batch, Body, Hello, Packet, PeerRequest, PeerResponse};
use super::{
    BATCH_BYTES_MAX, CONNECT_TIMEOUT, KEEPALIVE_INTERVAL, Outbox, Peers, RECEIVED_BYTES_MAX, check,
};
use crate::machine::clocks::Clocks;
use crate::machine::mutex::lock;
use crate::peers::admin_socket;

/// The path of the protocol's only method.
pub(crate) const EXCHANGE: &str = "/onebox.peer.v1.Peers/Exchange";
/// Inputs that wait for the dialer: the dial, the handshake and one pong.
const DIALER_INPUTS_MAX: usize = 3;

/// The packets of an outbox, as batches.
#[derive(Debug)]
pub(super) struct Batches {
    packets: mpsc::Receiver<Packet>,
    bytes: Arc<AtomicUsize>,
    must_close: Arc<AtomicBool>,
}

impl Batches {
    pub(super) fn new(
        packets: mpsc::Receiver<Packet>,
        bytes: Arc<AtomicUsize>,
        must_close: Arc<AtomicBool>,
    ) -> Batches {
        Batches { packets, bytes, must_close }
    }
}

impl Stream for Batches {
    type Item = Batch;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Batch>> {
        if self.must_close.load(Ordering::Relaxed) {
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
    let clocks = Clocks::start();
    let mut dialer = Dialer::dialing(clocks.uptime());
    let mut last_error = String::new();
    while let Some(address) = peers.address(node) {
        let (sender, mut inputs) = mpsc::channel(DIALER_INPUTS_MAX);
        let mut attempt = Some(Box::pin(exchange(&peers, node, &address, sender)));
        loop {
            let wait = Duration::from_micros(dialer.deadline().saturating_sub(clocks.uptime()));
            let (input, mut error) = tokio::select! {
                // A pong that has arrived precedes its timeout.
                biased;
                Some(Err(error)) = async { Some(attempt.as_mut()?.await) } => {
                    (Input::Closed, Some(error))
                }
                Some(input) = inputs.recv() => (input, None),
                () = reachable.notified() => (Input::PeerConnected, None),
                () = tokio::time::sleep(wait) => (Input::Tick, None),
            };
            let was_open = dialer.is_open();
            let action = dialer.step(clocks.uptime(), input, fastrand::u64(..));
            peers.round_trips.set(node, dialer.round_trip());
            match action {
                Some(Action::Dial) => break,
                // If the outbox is full, the ping times out.
                Some(Action::Ping) => _ = peers.send(node, Packet::of(Body::Ping(()))),
                Some(Action::Close(reason)) => error = Some(reason.to_owned()),
                None => {}
            }
            let Some(error) = error else { continue };
            attempt = None;
            let node = format!("{node:x}");
            if was_open {
                tracing::warn!(
                    node,
                    address,
                    error,
                    awaits = "peer",
                    "disconnected from a node; reconnecting"
                );
            } else if error != last_error {
                tracing::warn!(
                    node,
                    address,
                    error,
                    awaits = "peer",
                    "cannot connect to a node; retrying"
                );
            }
            last_error = error;
        }
    }
}

/// Connects to a node and handles its packets until the connection ends.
///
/// # Errors
/// The reason why the connection has failed or ended.
async fn exchange(
    peers: &Arc<Peers>,
    node: u64,
    address: &str,
    dialer: mpsc::Sender<Input>,
) -> Result<Infallible, String> {
    // Only pongs without a ping can fill the channel.
    let report = |input| _ = dialer.try_send(input);
    let channel = dial(&peers.security, address).await?;
    report(Input::Dialed);
    let (outbox, batches) = Outbox::new();
    send_first(&outbox, Body::Hello(peers.hello()))?;
    let mut received = open_stream(&peers.security, address, channel, batches).await?;
    let (hello, mut packets) = receive_hello(&mut received).await?;
    check(&peers.local, &hello)?;
    check_node_build(hello.node, &release_of(&hello), Format::from_field(hello.format_max))
        .map_err(|refusal| refusal.message)?;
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
    report(Input::Established);
    loop {
        for packet in packets {
            match packet.body {
                Some(Body::Response(response)) => peers.handler.handle_response(node, response),
                Some(Body::Hello(hello)) => peers.merge_addresses(&hello, &proof),
                Some(Body::Pong(())) => report(Input::Pong),
                // Nodes send these only over connections that they opened. An unknown body comes
                // from a newer build.
                Some(Body::Replica(_) | Body::Request(_) | Body::Ping(())) | None => {}
            }
        }
        let batch = received.message().await.map_err(|status| status.message().to_owned())?;
        packets = batch.ok_or("the node has closed the connection")?.packets;
    }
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
        if let Some(outbox) = lock(&self.peers.outboxes).remove(&self.node) {
            outbox.must_close.store(true, Ordering::Relaxed);
        }
        self.peers.handler.handle_disconnect(self.node);
    }
}

/// Like [`dial`], with a timeout.
pub(super) async fn dial_once(security: &Security, address: &str) -> Result<Channel, DialError> {
    let dialed = tokio::time::timeout(CONNECT_TIMEOUT, dial(security, address)).await;
    dialed.map_err(|_| DialError::Other("no connection before the timeout".to_owned()))?
}

/// Opens a stream on a connected transport. Returns the same as [`connect`].
async fn handshake(
    security: &Security,
    address: &str,
    channel: Channel,
    batches: Batches,
) -> Result<(Streaming<Batch>, Hello, Vec<Packet>), String> {
    let handshake = tokio::time::timeout(CONNECT_TIMEOUT, async {
        let mut received = open_stream(security, address, channel, batches).await?;
        let (hello, packets) = receive_hello(&mut received).await?;
        Ok((received, hello, packets))
    });
    handshake.await.map_err(|_| "no response to the handshake")?
}

/// The reason why the transport is not connected.
pub(super) enum DialError {
    /// Nothing listens at the address.
    Refused(String),
    Other(String),
}

impl From<DialError> for String {
    fn from((DialError::Refused(message) | DialError::Other(message)): DialError) -> String {
        message
    }
}

/// Connects the transport: TCP, TLS and HTTP/2.
async fn dial(security: &Security, address: &str) -> Result<Channel, DialError> {
    let endpoint = endpoint(security, address).map_err(DialError::Other)?;
    let connected = match address.strip_prefix(admin_socket::SCHEME) {
        Some(path) => endpoint.connect_with_connector(admin_socket::Connector(path.into())).await,
        None => endpoint.connect().await,
    };
    connected.map_err(|error| match is_refused(&error) {
        true => DialError::Refused(with_sources(&error)),
        false => DialError::Other(with_tls_hint(security, &with_sources(&error))),
    })
}

fn is_refused(error: &(dyn std::error::Error + 'static)) -> bool {
    // The admin socket of a data directory exists only after the first start of its node.
    let kind = error.downcast_ref::<io::Error>().map(io::Error::kind);
    matches!(kind, Some(io::ErrorKind::ConnectionRefused | io::ErrorKind::NotFound))
        || error.source().is_some_and(is_refused)
}

fn endpoint(security: &Security, address: &str) -> Result<Endpoint, String> {
    // The admin socket of a node on this machine needs no TLS.
    let is_local = address.starts_with(admin_socket::SCHEME);
    let uri =
        if is_local { address.to_owned() } else { format!("{}://{address}", security.scheme()) };
    let endpoint = Endpoint::from_shared(uri)
        .map_err(|_| format!("{address:?} is not a host and a port, like 10.0.0.7:7400"))?
        // Divides the time among the IP addresses of the host.
        .connect_timeout(CONNECT_TIMEOUT)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(KEEPALIVE_INTERVAL)
        .keep_alive_timeout(KEEPALIVE_INTERVAL)
        .keep_alive_while_idle(true)
        .initial_stream_window_size(8 << 20)
        .initial_connection_window_size(16 << 20);
    match security.client().filter(|_| !is_local) {
        Some(tls) => endpoint
            .tls_config(tls)
            .map_err(|error| format!("invalid files in peer_tls: {}", with_sources(&error))),
        None => Ok(endpoint),
    }
}

/// Starts to send the batches. Returns the stream of the node.
async fn open_stream(
    security: &Security,
    address: &str,
    channel: Channel,
    batches: Batches,
) -> Result<Streaming<Batch>, String> {
    let mut grpc = tonic::client::Grpc::new(channel).max_decoding_message_size(RECEIVED_BYTES_MAX);
    grpc.ready().await.map_err(|error| with_tls_hint(security, &with_sources(&error)))?;
    let codec: ProstCodec<Batch, Batch> = ProstCodec::default();
    let started = grpc.streaming(Request::new(batches), PathAndQuery::from_static(EXCHANGE), codec);
    started.await.map(tonic::Response::into_inner).map_err(|status| match status.code() {
        Code::FailedPrecondition | Code::PermissionDenied => status.message().to_owned(),
        Code::Unimplemented => format!(
            "{address} does not accept connections of nodes; use the peer_listen address of a node. \
             Commands also accept the address for clients, as a URL: http://{address}"
        ),
        _ => with_tls_hint(security, status.message()),
    })
}

/// Adds the likely cause to an error that a different TLS configuration can produce.
fn with_tls_hint(security: &Security, error: &str) -> String {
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
    let batch = received
        .message()
        .await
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
    Ok(ClientStream::connect(security, address, hello).await?.0)
}

/// The response to an admin request, and the hello of the node that sent it.
#[derive(Debug)]
pub struct AdminResponse {
    pub hello: Hello,
    pub response: PeerResponse,
}

/// The failure of an admin request.
pub(crate) enum RequestError {
    /// The node has not received the request.
    NotSent(String),
    NoResponse(String),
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
) -> Result<AdminResponse, RequestError> {
    let (outbox, batches) = Outbox::new();
    let packets = [Body::Hello(hello), Body::Request(request)];
    packets
        .into_iter()
        .try_for_each(|it| send_first(&outbox, it))
        .map_err(RequestError::NotSent)?;
    let channel = dial_once(security, address).await.map_err(|error| {
        RequestError::NotSent(match error {
            DialError::Refused(error) => {
                format!("{error}; is a node running there? `--at` selects another address")
            }
            DialError::Other(error) => error,
        })
    })?;
    let response = async {
        let (mut received, hello, mut packets) =
            handshake(security, address, channel, batches).await?;
        loop {
            for packet in packets {
                if let Some(Body::Response(response)) = packet.body {
                    return Ok(AdminResponse { hello, response });
                }
            }
            let batch = received.message().await.map_err(|status| status.message().to_owned())?;
            packets = batch.ok_or("the connection was closed without a response")?.packets;
        }
    };
    response.await.map_err(RequestError::NoResponse)
}

/// The stream of an admin client or an observer to a node.
pub(crate) struct ClientStream {
    outbox: Outbox,
    received: Streaming<Batch>,
    packets: std::vec::IntoIter<Packet>,
}

impl ClientStream {
    /// Connects to the node at an address. Returns the node's hello, too.
    ///
    /// # Errors
    /// The connection or the handshake failed.
    pub(crate) async fn connect(
        security: &Security,
        address: &str,
        hello: Hello,
    ) -> Result<(Hello, ClientStream), String> {
        ClientStream::open(security, address, dial_once(security, address).await?, hello).await
    }

    /// Like [`Self::connect`], on a transport that other streams may share.
    pub(super) async fn open(
        security: &Security,
        address: &str,
        channel: Channel,
        hello: Hello,
    ) -> Result<(Hello, ClientStream), String> {
        let (outbox, batches) = Outbox::new();
        send_first(&outbox, Body::Hello(hello))?;
        let (received, hello, packets) = handshake(security, address, channel, batches).await?;
        Ok((hello, ClientStream { outbox, received, packets: packets.into_iter() }))
    }

    pub(crate) fn send(&self, packet: Packet) -> Result<(), String> {
        self.outbox.send(packet).map_err(|_| "the connection to the node has ended".to_owned())
    }

    pub(crate) async fn next_packet(&mut self) -> Result<Packet, String> {
        loop {
            if let Some(packet) = self.packets.next() {
                return Ok(packet);
            }
            let batch = self.received.message().await;
            let batch = batch.map_err(|status| status.message().to_owned())?;
            self.packets = batch.ok_or("the connection to the node has ended")?.packets.into_iter();
        }
    }
}
