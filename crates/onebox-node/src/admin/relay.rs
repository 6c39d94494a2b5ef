//! Sends a packet of the protocol between nodes to the operation `relay`, which FORMAT.md specifies.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use onebox_admin::{RelayPacket, RelayedPacket, RelayedReply};
use prost::Message;

use crate::admin::OperationError::{self, Unavailable, Unconfirmed};
use crate::admin::url_client::{NOT_A_NODE, UrlClient};
use crate::partitions::node_report::name;
use crate::peers::AdminResponse;
use crate::peers::wire::{Body, Hello, Packet, PeerRequest};

/// Like [`exchange`], for an admin request.
pub(super) async fn request(
    client: &UrlClient,
    hello: &Hello,
    request: PeerRequest,
) -> Result<AdminResponse, OperationError> {
    AdminResponse::of(exchange(client, hello, &Packet::of(Body::Request(request))).await?)
}

/// Sends a hello and a packet to the client's node. Returns its hello and its reply.
pub(super) async fn exchange(
    client: &UrlClient,
    hello: &Hello,
    packet: &Packet,
) -> Result<(Hello, Option<Packet>), OperationError> {
    let request = RelayedPacket {
        node: client.node.map(name).unwrap_or_default(),
        hello: STANDARD.encode(hello.encode_to_vec()),
        packet: STANDARD.encode(packet.encode_to_vec()),
    };
    // The route also reports a lost response as unavailable.
    let reply =
        client.call(RelayPacket, "", &request).await.map_err(OperationError::after_effect)?;
    let reply = reply.ok_or_else(|| Unavailable(format!("404 Not Found; {NOT_A_NODE}")))?;
    decode(&reply).ok_or_else(|| Unconfirmed(format!("the response is invalid; {NOT_A_NODE}")))
}

fn decode(RelayedReply { hello, packet }: &RelayedReply) -> Option<(Hello, Option<Packet>)> {
    let hello = Hello::decode(&STANDARD.decode(hello).ok()?[..]).ok()?;
    let packet = Packet::decode(&STANDARD.decode(packet).ok()?[..]).ok()?;
    Some((hello, Some(packet).filter(|packet| packet.body.is_some())))
}
