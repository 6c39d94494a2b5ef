//! The requests that gateway nodes send. FORMAT.md has the same definitions. The response to each
//! is a `Done` with an encoded message.

use std::collections::BTreeMap;

use onebox_replica::capabilities::api_keys::ApiKey;
use onebox_replica::capabilities::growth::Growth;
use onebox_service::attempt::Reply;
use onebox_service::delivery::ReadEvents;
use prost::Message;

use crate::peers::wire::NodeAddress;

/// The response is a [`LeaderStatus`]. By default, only a leader that is ready accepts it.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct LeaderStatusRequest {
    /// The version of the sender's API keys.
    #[prost(uint64, tag = "1")]
    pub(crate) api_keys_version: u64,
    /// A hash of the keys of the partition that a data node has destroyed. `None` from a gateway node.
    #[prost(fixed64, optional, tag = "2")]
    pub(crate) destroyed_keys_hash: Option<u64>,
    /// The number of added partitions that the sender knows to be open, plus the homes; 0 for none.
    #[prost(uint32, tag = "3")]
    pub(crate) open_partitions: u32,
    /// Requests the API keys, added partitions and ended timelines that the receiver has last seen.
    #[prost(bool, tag = "4")]
    pub(crate) accepts_any_node: bool,
    /// The layout of a gateway node with a Rust build.
    #[prost(fixed64, optional, tag = "5")]
    pub(crate) layout: Option<u64>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct LeaderStatus {
    #[prost(uint64, tag = "1")]
    pub(crate) term: u64,
    /// The current log time. Deadlines then do not depend on the clock of a gateway node.
    #[prost(fixed64, tag = "2")]
    pub(crate) log_time: u64,
    /// The peer registry of the leader, for a gateway node.
    #[prost(message, repeated, tag = "3")]
    pub(crate) nodes: Vec<NodeAddress>,
    /// The last entry of each ended timeline.
    #[prost(btree_map = "uint32, uint64", tag = "4")]
    pub(crate) ended_timelines: BTreeMap<u32, u64>,
    #[prost(uint64, tag = "5")]
    pub(crate) api_keys_version: u64,
    /// Empty unless the version is newer than that in the request.
    #[prost(message, repeated, tag = "6")]
    pub(crate) api_keys: Vec<ApiKey>,
    /// The encoded members.
    #[prost(bytes = "vec", tag = "7")]
    pub(crate) members: Vec<u8>,
    /// The last entry that the leader had applied with these members.
    #[prost(uint64, tag = "8")]
    pub(crate) applied: u64,
    #[prost(uint32, tag = "9")]
    pub(crate) format: u32,
    #[prost(bool, tag = "10")]
    pub(crate) is_paused: bool,
    /// The id of the leader's keyring.
    #[prost(fixed64, tag = "11")]
    pub(crate) keyring: u64,
    /// The tenant ids whose keys are destroyed. Empty unless the request has another hash.
    #[prost(uint64, repeated, tag = "12")]
    pub(crate) destroyed_keys: Vec<u64>,
    /// The added partitions, unless the request counts all of them as open.
    #[prost(message, optional, tag = "13")]
    pub(crate) growth: Option<Growth>,
    /// The length of the list of the keys of erased persons.
    #[prost(uint64, tag = "14")]
    pub(crate) obsolete_keys: u64,
    /// The layouts of the Rust builds that may forward calls. A leader that sends none has the layout 0.
    #[prost(fixed64, repeated, tag = "15")]
    pub(crate) layouts: Vec<u64>,
    /// The time of a write at the leader without a backlog; 0 if unknown.
    #[prost(uint64, tag = "16")]
    pub(crate) commit_micros: u64,
}

/// A read of a tenant's events. Any data node accepts this request.
#[derive(Clone, PartialEq, prost::Message)]
pub struct EventRequest {
    #[prost(string, tag = "1")]
    pub(crate) tenant: String,
    #[prost(enumeration = "EventRequestKind", tag = "2")]
    pub(crate) kind: i32,
    #[prost(message, required, tag = "3")]
    pub(crate) read: ReadEvents,
    /// The size at which a page ends.
    #[prost(uint64, tag = "4")]
    pub(crate) bytes: u64,
    /// The receiver must hold the partition of the request. Otherwise data nodes could forward in circles.
    #[prost(bool, tag = "5")]
    pub(crate) needs_holder: bool,
    /// With `Changed`, the 16 bytes of a `WatchId` select `Backend::query_changed`.
    #[prost(bytes = "vec", tag = "6")]
    pub(crate) query: Vec<u8>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub(crate) enum EventRequestKind {
    Unspecified = 0,
    /// `Backend::events`. The response is an `EventsPage`.
    Page = 1,
    /// `Backend::find_position` of `read.after`. The response is a `String`.
    FindPosition = 2,
    /// `Backend::changed` since `read.after`. The response is a `bool`.
    Changed = 3,
}

/// An operation of the admin API. The response is its JSON. A data node forwards one, too, if the
/// operation names another node.
#[derive(Clone, PartialEq, prost::Message)]
pub struct AdminOperation {
    #[prost(string, tag = "1")]
    pub(crate) name: String,
    #[prost(bool, tag = "2")]
    pub(crate) is_command: bool,
    #[prost(string, tag = "3")]
    pub(crate) caller: String,
    #[prost(string, tag = "4")]
    pub(crate) tenant: String,
    #[prost(btree_map = "string, string", tag = "5")]
    pub(crate) parameters: BTreeMap<String, String>,
}

/// Returns the reply to a successful request of a gateway node.
pub(crate) fn done(response: impl Message) -> Reply {
    Reply::Done { response: response.encode_to_vec(), repeated: false }
}
