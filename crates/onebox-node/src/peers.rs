//! The other nodes of a cluster: their addresses, and a connection to each of them.
//!
//! Each node connects to every other node. Its requests and replica messages use the connection
//! that it opened, and the responses return on the same connection. When a connection ends, its
//! requests without a response have failed. Sending never blocks: if an outbox is full, the message
//! is dropped, and the consensus or the client repeats it.

#![allow(missing_docs, reason = "some items are public only for onebox-tools")]

pub(crate) mod admin_socket;
mod connection;
pub(crate) mod gateway_wire;
mod incoming;
pub mod legacy;
pub mod network_threads;
pub(crate) mod observers;
mod outdated;
pub(crate) mod placement_wire;
pub(crate) mod probe;
mod rediscovery;
mod registry;
mod relay;
pub(crate) mod round_trips;
mod server;
pub(crate) mod survey;
pub(crate) mod tls;
pub mod wire;

use std::collections::hash_map::Entry;
use std::collections::{HashMap, HashSet};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use onebox_gateway::erased;
use onebox_replica::succession::Testimony;
use onebox_service::attempt::Reply;
use onebox_service::{Format, Time};
use onebox_store::LogIndex;
use prost::Message;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{Notify, mpsc};

pub(crate) use self::connection::{
    AdminResponse, ClientStream, RequestError, fetch_hello, send_admin_request,
};
use self::observers::Observers;
use self::outdated::OutdatedClients;
pub(crate) use self::outdated::{check_node_build, release_of};
pub(crate) use self::rediscovery::search_moved_nodes;
pub use self::registry::PeerRegistry;
use self::relay::RelayChannels;
pub(crate) use self::server::{Acceptor, Sender, serve, serve_admin_socket};
use self::tls::{HostProof, Security};
use self::wire::{
    Body, Hello, KnownNode, NodeAddress, OutdatedClient, Packet, PeerRequest, PeerResponse,
    ReplicaMessage,
};
use crate::directory::cluster_key::ClusterKey;
use crate::machine::mutex::lock;

/// The newest protocol version that this build supports.
pub(crate) const PROTOCOL: u32 = 1;
/// The oldest protocol version that this build supports.
pub(crate) const PROTOCOL_MIN: u32 = 1;
/// The identity of every gateway node. No data node has this identity.
pub(crate) const GATEWAY_NODE: u64 = 0;
/// Packets in an outbox: twice the calls that a node can have in flight.
const OUTBOX_PACKETS_MAX: usize = 65_536;
/// Bytes in an outbox.
const OUTBOX_BYTES_MAX: usize = 64 << 20;
/// A batch accepts no further packet once it has this many bytes.
const BATCH_BYTES_MAX: usize = 1 << 20;
/// The largest batch that this node accepts, in bytes. A single packet can be as large as an entry
/// or a snapshot chunk.
const RECEIVED_BYTES_MAX: usize = 256 << 20;
/// Timeout for connecting, and for the handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_micros(onebox_replica::limits::DIAL_TIMEOUT);
/// The interval between two HTTP/2 pings, and the timeout of each. They release dead sockets, also
/// those without a dialer: of the accepting side, of admin clients, and of dropped connections.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(2);

/// Handles messages from peers.
pub(crate) trait PeerHandler: Send + Sync + 'static {
    /// A replica message for a local replica.
    fn handle_replica_message(&self, message: ReplicaMessage);
    /// A request. Its response must be sent through `responder`.
    fn handle_request(&self, responder: Responder, request: PeerRequest);
    /// The response of a node to a request of this node.
    fn handle_response(&self, node: u64, response: PeerResponse);
    /// The connection to a node has ended. Requests without a response will not get one.
    fn handle_disconnect(&self, node: u64);
    /// Returns the newest format that a partition has activated.
    fn format(&self) -> Format;
    /// Returns the facts that a starting process checks.
    fn testimony(&self) -> Testimony;
}

/// Why a packet was not sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SendError {
    /// There is no connection to the node.
    NotConnected,
    /// The outbox is full.
    Full,
}

/// The description of this node in a handshake.
#[derive(Debug, Clone)]
pub(crate) struct Identity {
    pub(crate) service: &'static str,
    pub(crate) cluster: String,
    pub(crate) node: u64,
    pub(crate) partitions: u32,
}

/// The connections to the other nodes. See the module's documentation.
pub(crate) struct Peers {
    local: Identity,
    key: ClusterKey,
    security: Security,
    registry: Mutex<PeerRegistry>,
    /// The outboxes of the nodes with a connection.
    outboxes: Mutex<HashMap<u64, Outbox>>,
    pub(crate) round_trips: round_trips::RoundTrips,
    observers: Observers,
    outdated: OutdatedClients,
    relay_channels: RelayChannels,
    pub(crate) client_url: std::sync::OnceLock<String>,
    /// An injected fault: the node to which nothing is sent.
    cut: Mutex<Option<u64>>,
    /// The nodes with a connecting task, and a signal that the node has connected to this one.
    connecting: Mutex<HashMap<u64, Arc<Notify>>>,
    /// The reason of the last rejected handshake. The same reason is not logged again.
    last_rejection: Mutex<String>,
    handler: Arc<dyn PeerHandler>,
    runtime: tokio::runtime::Handle,
}

impl Peers {
    /// Connects to all nodes of the registry, and keeps connecting until the runtime ends.
    pub(crate) fn start(
        local: Identity,
        key: ClusterKey,
        security: Security,
        registry: PeerRegistry,
        handler: Arc<dyn PeerHandler>,
        runtime: tokio::runtime::Handle,
    ) -> Arc<Peers> {
        let peers = Arc::new(Peers {
            local,
            key,
            security,
            registry: Mutex::new(registry),
            outboxes: Mutex::default(),
            cut: Mutex::default(),
            round_trips: Default::default(),
            observers: Observers::default(),
            outdated: OutdatedClients::default(),
            relay_channels: RelayChannels::default(),
            client_url: Default::default(),
            connecting: Mutex::default(),
            last_rejection: Mutex::default(),
            handler,
            runtime,
        });
        peers.connect_all();
        peers
    }

    /// The name of the cluster.
    pub(crate) fn cluster(&self) -> &str {
        &self.local.cluster
    }

    pub(crate) fn local_node(&self) -> u64 {
        self.local.node
    }

    /// Treats a node as disconnected. `None` ends this injected fault.
    pub(crate) fn cut_link(&self, node: Option<u64>) {
        *lock(&self.cut) = node;
    }

    /// Adds a packet to the outbox of a node.
    pub(crate) fn send(&self, to: u64, packet: Packet) -> Result<(), SendError> {
        if observers::is_observer(to) {
            return self.observers.send(to, packet);
        }
        match lock(&self.outboxes).get(&to).filter(|_| *lock(&self.cut) != Some(to)) {
            Some(outbox) => outbox.send(packet),
            None => Err(SendError::NotConnected),
        }
    }

    /// Lists all nodes of the registry, including this one.
    pub(crate) fn known(&self) -> Vec<KnownNode> {
        let mut connected: HashSet<u64> = lock(&self.outboxes).keys().copied().collect();
        connected.retain(|node| *lock(&self.cut) != Some(*node));
        let is_connected = |node: u64| node == self.local.node || connected.contains(&node);
        lock(&self.registry)
            .all()
            .map(|(node, address)| KnownNode {
                node,
                address: address.to_owned(),
                is_connected: is_connected(node),
            })
            .collect()
    }

    /// Lists the connected gateway nodes and observers that run an older build.
    pub(crate) fn outdated_clients(&self) -> Vec<OutdatedClient> {
        self.outdated.list()
    }

    pub(crate) fn is_connected(&self, node: u64) -> bool {
        lock(&self.outboxes).contains_key(&node)
    }

    /// Returns the connected node that follows `node` in a cycle, or `node` if there is none.
    pub(crate) fn next_connected(&self, node: u64) -> u64 {
        let connected = self.known().into_iter().filter(|peer| peer.is_connected);
        connected.map(|peer| peer.node).min_by_key(|next| (*next <= node, *next)).unwrap_or(node)
    }

    /// Returns the content of the registry.
    pub(crate) fn node_addresses(&self) -> Vec<NodeAddress> {
        lock(&self.registry).addresses()
    }

    /// Replaces the registry of a gateway node.
    pub(crate) fn set_addresses(self: &Arc<Peers>, known: &[NodeAddress]) {
        *lock(&self.registry) = PeerRegistry::in_memory(known);
        self.connect_all();
    }

    /// Returns a voter on the same host as `node`, and the host.
    pub(crate) fn voter_on_same_host(&self, node: u64, voters: &[u64]) -> Option<(u64, String)> {
        lock(&self.registry)
            .find_on_same_host(node, voters)
            .map(|(other, host)| (other, host.to_owned()))
    }

    /// Removes a node that is no longer a member.
    pub(crate) fn remove(&self, node: u64) {
        lock(&self.registry).remove(node);
    }

    /// Connects to a removed node again, because it is a member or still uses its connection.
    pub(crate) fn restore(self: &Arc<Peers>, node: u64) {
        let has_changed = lock(&self.registry).restore(node);
        if has_changed {
            self.connect_all();
        }
    }

    /// The first packet of each connection.
    fn hello(&self) -> Hello {
        let known = lock(&self.registry).addresses();
        let Identity { service, cluster, node, partitions } = &self.local;
        let (cluster, node, partitions) = (cluster.clone(), *node, *partitions);
        Hello { cluster, node, known, partitions, ..Hello::without_cluster(service) }
    }

    /// The reply to a node without a cluster, or to an admin client. A joining node stores the key.
    fn hello_with_key(&self) -> Hello {
        let testimony = Some(Box::new(self.handler.testimony()));
        Hello { cluster_key: self.key.to_bytes(), testimony, ..self.hello() }
    }

    /// Logs a rejected handshake.
    fn log_rejection(&self, why: &str) {
        let mut last = lock(&self.last_rejection);
        if *last != why {
            tracing::warn!(why, "rejected a peer connection");
            why.clone_into(&mut last);
        }
    }

    /// Merges the addresses that a peer knows into the registry.
    pub(crate) fn merge_addresses(self: &Arc<Peers>, hello: &Hello, proof: &HostProof) {
        let mut registry = lock(&self.registry);
        let hello = registry.without_unproven(hello, proof);
        let has_changed = registry.merge(self.local.node, &hello);
        drop(registry);
        if has_changed {
            self.connect_all();
            self.broadcast_hello();
        }
    }

    /// Sends the changed registry to all connected nodes. Others get it when they connect.
    fn broadcast_hello(&self) {
        let nodes: Vec<u64> = lock(&self.outboxes).keys().copied().collect();
        for node in nodes {
            let _ = self.send(node, Packet::of(Body::Hello(self.hello())));
        }
    }

    /// Replaces a node in the registry: at the address of `previous`, this node has found `node`.
    fn replace_node(self: &Arc<Peers>, previous: u64, node: u64, address: &str) {
        lock(&self.registry).replace(previous, node, address);
        self.connect_all();
        self.broadcast_hello();
    }

    fn connect_all(self: &Arc<Peers>) {
        let mut connecting = lock(&self.connecting);
        let nodes: Vec<u64> = lock(&self.registry).all().map(|(node, _)| node).collect();
        for node in nodes {
            if node != self.local.node
                && let Entry::Vacant(vacant) = connecting.entry(node)
            {
                let reachable = Arc::clone(vacant.insert(Arc::default()));
                self.runtime.spawn(erased::task(connection::keep_connected(
                    Arc::clone(self),
                    node,
                    reachable,
                )));
            }
        }
    }

    /// Reports to the dialer of a node that the node has connected to this one.
    fn node_is_reachable(&self, node: u64) {
        if let Some(reachable) = lock(&self.connecting).get(&node) {
            reachable.notify_one();
        }
    }

    /// Returns the address of a node. `None` ends the node's connecting task.
    fn address(&self, node: u64) -> Option<String> {
        // Holding both locks ensures that a node which is added again gets a new connecting task.
        let mut connecting = lock(&self.connecting);
        let address = lock(&self.registry).address(node).map(str::to_owned);
        if address.is_none() {
            connecting.remove(&node);
        }
        address
    }
}

/// The packets that wait for a connection, bounded in number and bytes.
#[derive(Debug, Clone)]
pub(crate) struct Outbox {
    packets: mpsc::Sender<Packet>,
    bytes: Arc<AtomicUsize>,
    /// The connection must end without the waiting packets: a response did not fit into the outbox,
    /// or the dialer has given up.
    must_close: Arc<AtomicBool>,
}

impl Outbox {
    /// Creates an outbox and the stream of its batches.
    fn new() -> (Outbox, connection::Batches) {
        let (packets, receiver) = mpsc::channel(OUTBOX_PACKETS_MAX);
        let bytes = Arc::new(AtomicUsize::new(0));
        let must_close = Arc::new(AtomicBool::new(false));
        let batches =
            connection::Batches::new(receiver, Arc::clone(&bytes), Arc::clone(&must_close));
        (Outbox { packets, bytes, must_close }, batches)
    }

    /// Returns true if the connection has ended.
    fn is_closed(&self) -> bool {
        self.packets.is_closed()
    }

    /// Ends the connection without the waiting packets.
    fn close(&self) {
        self.must_close.store(true, Ordering::Relaxed);
        // The packet wakes the stream, and is not sent.
        let _ = self.send(Packet::of(Body::Pong(())));
    }

    fn send(&self, packet: Packet) -> Result<(), SendError> {
        let length = packet.encoded_len();
        if self.bytes.fetch_add(length, Ordering::Relaxed) > OUTBOX_BYTES_MAX {
            self.bytes.fetch_sub(length, Ordering::Relaxed);
            return Err(SendError::Full);
        }
        self.packets.try_send(packet).map_err(|error| {
            self.bytes.fetch_sub(length, Ordering::Relaxed);
            match error {
                TrySendError::Full(_) => SendError::Full,
                TrySendError::Closed(_) => SendError::NotConnected,
            }
        })
    }
}

/// Sends the response to one request.
#[derive(Debug, Clone)]
pub(crate) struct Responder {
    outbox: Outbox,
    pub(crate) number: u64,
    /// The requester understands [`wire::ReplyMessage::Running`] before the response.
    pub(crate) accepts_reports: bool,
}

impl Responder {
    pub(crate) fn new(outbox: &Outbox, number: u64) -> Responder {
        Responder { outbox: outbox.clone(), number, accepts_reports: false }
    }

    /// Returns true if the connection has ended.
    pub(crate) fn is_closed(&self) -> bool {
        self.outbox.is_closed()
    }

    /// Returns true for the same number on the same connection.
    pub(crate) fn equals(&self, other: &Responder) -> bool {
        self.number == other.number && self.outbox.packets.same_channel(&other.outbox.packets)
    }

    /// Returns true if a quarter of the outbox is in use.
    pub(crate) fn is_congested(&self) -> bool {
        self.outbox.bytes.load(Ordering::Relaxed) > OUTBOX_BYTES_MAX / 4
    }

    /// Sends a reply that reflects no position of the log.
    pub(crate) fn reply(&self, reply: Reply) {
        self.respond(PeerResponse::reply(self.number, reply, LogIndex(0), Time(0)));
    }

    /// Sends the response. Ends the connection if the outbox is full, so that the requester knows
    /// that no response will arrive.
    pub(crate) fn respond(&self, response: PeerResponse) {
        if self.outbox.send(Packet::of(Body::Response(response))) == Err(SendError::Full) {
            self.outbox.must_close.store(true, Ordering::Relaxed);
        }
    }
}

/// Checks that a peer belongs to the same cluster and service.
///
/// # Errors
/// A description of the difference. Both nodes log it.
pub(crate) fn check(local: &Identity, hello: &Hello) -> Result<(), String> {
    let peer = if hello.node == 0 {
        "the connecting process".to_owned()
    } else {
        format!("node {:x}", hello.node)
    };
    let here = format!("node {:x}", local.node);
    if hello.protocol < PROTOCOL_MIN {
        return Err(format!(
            "{peer} uses protocol version {}, but {here} supports only {PROTOCOL_MIN} and newer",
            hello.protocol
        ));
    }
    if hello.service != local.service {
        return Err(format!(
            "{peer} runs the service {}, but {here} runs {}",
            hello.service, local.service
        ));
    }
    if hello.cluster != local.cluster {
        return Err(format!(
            "{peer} belongs to cluster {}, but {here} belongs to cluster {}",
            hello.cluster, local.cluster
        ));
    }
    if hello.partitions.max(1) != local.partitions {
        return Err(format!(
            "the cluster of {peer} has {} partitions, but that of {here} has {}",
            hello.partitions.max(1),
            local.partitions
        ));
    }
    Ok(())
}

/// Opens the peer registry of a data directory, with this node's own address and host.
///
/// # Errors
/// The file cannot be read.
pub(crate) fn open_registry(
    data: &Path,
    node: u64,
    address: &str,
    host: &str,
) -> Result<PeerRegistry, String> {
    PeerRegistry::open(&data.join(registry::FILE), node, address, host)
}

#[cfg(test)]
mod tests {
    use super::*;

    struct IgnoreMessages;

    impl PeerHandler for IgnoreMessages {
        fn handle_replica_message(&self, _: ReplicaMessage) {}
        fn handle_request(&self, _: Responder, _: PeerRequest) {}
        fn handle_response(&self, _: u64, _: PeerResponse) {}
        fn handle_disconnect(&self, _: u64) {}
        fn format(&self) -> Format {
            Format::NEWEST
        }
        fn testimony(&self) -> Testimony {
            Testimony::default()
        }
    }

    #[test]
    fn an_incoming_connection_signals_the_dialer_of_the_outgoing_one() {
        let runtime = || {
            tokio::runtime::Builder::new_current_thread()
                .enable_time()
                .build()
                .expect("a runtime should start")
        };
        // The connecting task never runs on its runtime. The test checks its signal instead.
        let (runtime, idle_runtime) = (runtime(), runtime());
        let folder = std::env::temp_dir().join(format!("onebox-peers-{}", std::process::id()));
        std::fs::create_dir_all(&folder).expect("the folder should be created");
        let mut registry =
            open_registry(&folder, 1, "127.0.0.1:1", "").expect("the registry should open");
        registry.replace(2, 2, "127.0.0.1:2");
        let key = ClusterKey::from_bytes(&[1; 32]).expect("a key has 32 bytes");
        let local = Identity { service: "test", cluster: "c".to_owned(), node: 1, partitions: 1 };
        let peers = Peers::start(
            local,
            key,
            Security::ClearText,
            registry,
            Arc::new(IgnoreMessages),
            idle_runtime.handle().clone(),
        );
        std::fs::remove_dir_all(&folder).expect("the folder should be removed");
        let reachable = Arc::clone(&lock(&peers.connecting)[&2]);
        let waits = || {
            runtime.block_on(async {
                tokio::time::timeout(Duration::ZERO, reachable.notified()).await.is_err()
            })
        };
        peers.node_is_reachable(3);
        assert!(waits(), "node 3 connected, not node 2");
        peers.node_is_reachable(2);
        assert!(!waits(), "node 2 connected");
    }
}
