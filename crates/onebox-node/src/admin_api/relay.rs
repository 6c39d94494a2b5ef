//! The operations that reach other nodes, so that the command line needs only one URL. Those
//! that need no state of a node run here, and others are forwarded whole. Data nodes and gateway nodes both use this module.
//!
//! Invariant: no state lasts longer than a request, so a load balancer may send each request to
//! another node.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use onebox_admin::{
    Declaration, Operation, QuerySql, RelayPacket, RelayedPacket, RelayedReply, RunsOn,
};
use onebox_gateway::{AdminRequest, erased};
use onebox_replica::capabilities::migrations::Verb;
use onebox_replica::capabilities::timers::TimerAction;
use onebox_replica::peer::PeerBody;
use onebox_service::attempt::Reply;
use onebox_service::{Code, Outcome, Reason, Refusal, Schema};
use prost::Message;
use serde_json::json;
use tokio::sync::Semaphore;

use super::leader_commands::LeaderCommands;
use super::limits::{FORWARD_TIME_MAX, RELAYED_PACKETS_MAX};
use super::{declaration_of, fields_of, invalid};
use crate::admin::operations::Route;
use crate::admin::{Address, OperationError};
use crate::partitions::Partitions;
use crate::peers::gateway_wire::AdminOperation;
use crate::peers::wire::{Body, Hello, Packet, RequestBody};
use crate::peers::{GATEWAY_NODE, Peers};
use crate::settings::Settings;

pub(crate) struct Relay {
    partitions: Arc<Partitions>,
    peers: Arc<Peers>,
    packets: Semaphore,
    commands: LeaderCommands,
    /// The node ignores tokens, so it cannot tell an administrator from any other caller.
    ignores_tokens: bool,
}

impl Relay {
    pub(crate) fn new(
        partitions: &Arc<Partitions>,
        peers: &Arc<Peers>,
        settings: &Settings,
    ) -> Arc<Relay> {
        let (partitions, peers) = (Arc::clone(partitions), Arc::clone(peers));
        let ignores_tokens = settings.gateway.authentication == "none";
        Arc::new(Relay {
            partitions,
            peers,
            packets: Semaphore::new(RELAYED_PACKETS_MAX),
            commands: LeaderCommands::new(settings),
            ignores_tokens,
        })
    }

    /// The admin API of a gateway node.
    pub(crate) async fn handle(self: Arc<Self>, request: AdminRequest) -> Outcome<Vec<u8>> {
        let operation = declaration_of(&request)?;
        if operation.runs_on == RunsOn::ThisNode && operation.name != RelayPacket::NAME {
            let message = "this operation concerns the node that receives it; use the address of a \
                           data node";
            return Err(Refusal::platform(Code::NotFound, message));
        }
        self.require_tokens()?;
        // The callers of a tenant get no threads here.
        if operation.role.is_empty()
            && let Some(response) = self.execute(operation, &request).await?
        {
            return Ok(response);
        }
        self.pass_on(operation, request).await
    }

    /// Executes an operation, unless it needs the state of a data node.
    pub(super) async fn execute(
        &self,
        operation: &Declaration,
        request: &AdminRequest,
    ) -> Outcome<Option<Vec<u8>>> {
        let response = if operation.name == RelayPacket::NAME {
            json!(self.relay(request).await?)
        } else if operation.runs_on == RunsOn::NamedReplica {
            self.on_replica(operation.name, request).await?
        } else if let Some(route) = Route::find(operation.name) {
            let cluster = (self.schema(), Address::linked(&self.peers, self.default_node()));
            self.commands.execute((operation, route), cluster, request.clone()).await?
        } else {
            return Ok(None);
        };
        Ok(Some(response.to_string().into_bytes()))
    }

    pub(super) fn schema(&self) -> &'static Schema {
        onebox_service::pushed::published_schema(&**self.partitions.service())
    }

    /// Executes an operation on other nodes.
    pub(super) async fn pass_on(
        self: &Arc<Self>,
        operation: &Declaration,
        request: AdminRequest,
    ) -> Outcome<Vec<u8>> {
        if operation.runs_on == RunsOn::AllPartitions {
            self.broadcast(&request);
            Ok(b"{}".to_vec())
        } else if operation.name == QuerySql::NAME {
            super::sql::forwarding::forward(self, request).await
        } else {
            self.forward(request).await
        }
    }

    /// Executes the operation `relay`, which FORMAT.md specifies.
    async fn relay(&self, request: &AdminRequest) -> Outcome<RelayedReply> {
        self.require_tokens()?;
        let node = self.receiver(request)?;
        let RelayedPacket { hello, packet, .. } = fields_of(RelayPacket, request)?;
        let hello = decode(&hello, "hello")?.ok_or_else(|| invalid("field hello is missing"))?;
        let sent = self.send(request, node, hello, decode(&packet, "packet")?).await;
        // This route has no code for a lost response.
        let (hello, reply) = sent.map_err(|error| error.of_read().into_refusal())?;
        let reply = reply.map(|it| it.encode_to_vec()).unwrap_or_default();
        Ok(RelayedReply {
            hello: STANDARD.encode(hello.encode_to_vec()),
            packet: STANDARD.encode(reply),
        })
    }

    /// Sends a packet to a node as an admin client. Returns its hello and its reply.
    pub(super) async fn send(
        &self,
        request: &AdminRequest,
        node: u64,
        hello: Hello,
        packet: Option<Packet>,
    ) -> Result<(Hello, Option<Packet>), OperationError> {
        let _permit = self.packets.try_acquire().map_err(|_| {
            let message = format!("this node relays {RELAYED_PACKETS_MAX} packets; retry later");
            OperationError::Refused(Reason::Overloaded.refusal(message))
        })?;
        if let Some(command) = packet.as_ref().and_then(describe) {
            let (caller, node) = (&request.caller, format!("{node:x}"));
            tracing::info!(caller, node, command, "relaying an admin command");
        }
        self.peers
            .relay(node, hello, packet)
            .await
            .map_err(|it| it.at(&Address::linked(&self.peers, node)))
    }

    pub(super) fn receiver(&self, request: &AdminRequest) -> Outcome<u64> {
        Ok(named_node(request)?.unwrap_or_else(|| self.default_node()))
    }

    pub(super) fn require_tokens(&self) -> Outcome<()> {
        if self.ignores_tokens {
            let message = "this command needs the token of an administrator, and the node ignores \
                           tokens (gateway.authentication = \"none\"); use --at with a peer \
                           address or the data directory";
            return Err(Refusal::platform(Code::PermissionDenied, message));
        }
        Ok(())
    }

    /// Executes an operation on the node that it names, or else on any data node that is ready.
    pub(super) async fn forward(&self, request: AdminRequest) -> Outcome<Vec<u8>> {
        self.forward_within(request, FORWARD_TIME_MAX).await
    }

    /// Sends an operation to every data node, and ignores the responses.
    pub(super) fn broadcast(self: &Arc<Self>, request: &AdminRequest) {
        for peer in self.peers.known() {
            let (relay, mut request) = (Arc::clone(self), request.clone());
            request.parameters.insert("node".to_owned(), format!("{:x}", peer.node));
            erased::spawn(async move { relay.forward(request).await });
        }
    }

    /// Like [`Self::forward`], with another time limit.
    pub(super) async fn forward_within(
        &self,
        request: AdminRequest,
        time_max: Duration,
    ) -> Outcome<Vec<u8>> {
        let nodes = match named_node(&request)? {
            Some(node) => vec![node],
            None => self.peers.known().into_iter().map(|peer| peer.node).collect(),
        };
        let AdminRequest { name, is_command, caller, tenant, parameters, .. } = request;
        let operation = AdminOperation { name, is_command, caller, tenant, parameters };
        for node in nodes {
            let body = RequestBody::AdminOperation(operation.clone());
            let reply = self.partitions.first().request(node, body);
            match tokio::time::timeout(time_max, reply).await {
                Ok(Reply::Done { response, .. }) => return Ok(response),
                Ok(Reply::Refused(refusal)) => return Err(refusal),
                // The node has not begun the operation.
                Ok(Reply::Retry(_)) => {}
                Ok(_) | Err(_) => {
                    let message = format!("node {node:x} did not respond; retry");
                    let code = if is_command { Code::Unknown } else { Code::Unavailable };
                    return Err(Refusal::platform(code, message));
                }
            }
        }
        let message = "no data node accepts the operation: they are unreachable, not ready, or run \
                       an older build; see `cluster status`";
        Err(Refusal::platform(Code::Unavailable, message))
    }

    /// Returns the receiver of a packet that names none: this node, or a node with data.
    fn default_node(&self) -> u64 {
        if self.peers.local_node() != GATEWAY_NODE {
            return self.peers.local_node();
        }
        let leader = self.partitions.first().target();
        let is_connected = self.peers.known().iter().any(|it| it.node == leader && it.is_connected);
        if is_connected { leader } else { self.peers.next_connected(leader) }
    }
}

/// Returns the node in the parameter `node`, if there is one.
pub(super) fn named_node(request: &AdminRequest) -> Outcome<Option<u64>> {
    let parse = |text| {
        // Node ids have 63 bits. The remaining bit marks an observer.
        let node = i64::from_str_radix(text, 16).ok().filter(|node| *node > 0);
        node.map(i64::unsigned_abs).ok_or_else(|| invalid("field node: use the id of a node"))
    };
    Some(request.get("node")).filter(|text| !text.is_empty()).map(parse).transpose()
}

/// Decodes the message in a field. An empty field has none.
fn decode<M: Message + Default>(text: &str, field: &str) -> Outcome<Option<M>> {
    let decode = |text| {
        let message = STANDARD.decode(text).ok().and_then(|bytes| M::decode(&bytes[..]).ok());
        message.ok_or_else(|| invalid(format!("field {field}: use an encoded message in base64")))
    };
    Some(text).filter(|text| !text.is_empty()).map(decode).transpose()
}

/// Describes a packet for the log, if it changes the cluster or begins a copy of its data. The
/// description contains no data of tenants.
fn describe(packet: &Packet) -> Option<String> {
    match packet.body.as_ref()? {
        Body::Request(request) => match request.body.as_ref()? {
            RequestBody::AdminCommand(it) => Some(format!("{:?} {:x}", it.kind(), it.node)),
            RequestBody::SetLeaving(it) => Some(format!("{it:x?}")),
            RequestBody::Keyring(()) => Some("copy the keyring".to_owned()),
            RequestBody::Command(it) => Some(format!("command {}", it.number)),
            RequestBody::SetApiKey(key) => Some(format!("set the API key {:?}", key.id)),
            RequestBody::Timers(it) if it.action() != TimerAction::List => {
                Some(format!("{:?} a timer of {:?}", it.action(), it.tenant))
            }
            RequestBody::Erasure(it) if it.begins => Some(format!("erase {:?}", it.tenant)),
            RequestBody::Migrate(it) if !matches!(it.verb(), Verb::List | Verb::Replay) => {
                Some(format!("{:?} a migration", it.verb()))
            }
            _ => None,
        },
        Body::Replica(message) => match message.message.as_ref()?.body.as_ref()? {
            PeerBody::EntriesRequest(it) => Some(format!(
                "copy the log of partition {} from entry {}",
                message.partition, it.from
            )),
            PeerBody::SnapshotRequest(it) if it.after_key.is_empty() => {
                Some(format!("copy the rows of partition {}", message.partition))
            }
            _ => None,
        },
        Body::Hello(_) | Body::Response(_) | Body::Ping(()) | Body::Pong(()) => None,
    }
}
