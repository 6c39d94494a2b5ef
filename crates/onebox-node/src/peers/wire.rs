//! The messages between nodes. FORMAT.md of this crate contains the same definitions as a protobuf
//! schema.
//!
//! Methods and refusals are identified by their names, because two builds may number them
//! differently.

use onebox_replica::capabilities::EncodedCommand;
use onebox_replica::capabilities::api_keys::ApiKey;
use onebox_replica::capabilities::erasure::ErasureCommand;
use onebox_replica::capabilities::migrations::MigrationCommand;
use onebox_replica::capabilities::moves::MoveCommand;
use onebox_replica::capabilities::timers::TimerCommand;
use onebox_replica::peer::MissingEntries;
use onebox_replica::refusal_message::RefusalMessage;
use onebox_replica::succession::Testimony;
use onebox_replica::{PeerMessage, SlowRequest};
use onebox_service::attempt::{
    Attempt, Command, Reply, RequestId, RequestStatus, Sequence, SessionId,
};
use onebox_service::format::RELEASE;
use onebox_service::function::registry::FunctionCommand;
use onebox_service::usage::{QuotaChange, UsageQuery};
use onebox_service::{Caller, Code, Format, MethodId, Schema, Service, Time};
use onebox_store::LogIndex;

use crate::peers::gateway_wire::{AdminOperation, EventRequest, LeaderStatusRequest};
use crate::peers::legacy::AdminCommand;
use crate::peers::placement_wire::{HolderRequest, SetLeaving};
use crate::telemetry::traces::phases::Phases;

/// Packets in order.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Batch {
    #[prost(message, repeated, tag = "1")]
    pub(crate) packets: Vec<Packet>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Packet {
    #[prost(oneof = "Body", tags = "1, 2, 3, 4, 5, 6")]
    pub(crate) body: Option<Body>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
#[expect(clippy::large_enum_variant, reason = "a box would cost an allocation for each request")]
pub(crate) enum Body {
    /// The first packet in each direction. Sent again when the addresses have changed.
    #[prost(message, tag = "1")]
    Hello(Hello),
    /// A message to the replica of the same partition.
    #[prost(message, tag = "2")]
    Replica(ReplicaMessage),
    #[prost(message, tag = "3")]
    Request(PeerRequest),
    /// The response to the request with the same number.
    #[prost(message, tag = "4")]
    Response(PeerResponse),
    /// Tests the connection. The receiver replies with a pong.
    #[prost(message, tag = "5")]
    Ping(()),
    #[prost(message, tag = "6")]
    Pong(()),
}

/// The handshake: the identity of the sender, and the addresses that it knows.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Hello {
    /// The newest protocol version that the sender supports.
    #[prost(uint32, tag = "1")]
    pub(crate) protocol: u32,
    /// The full name of the service.
    #[prost(string, tag = "2")]
    pub(crate) service: String,
    /// The name of the cluster. Empty for admin clients and for a node without a cluster.
    #[prost(string, tag = "3")]
    pub cluster: String,
    /// The identity of the sender. 0 for admin clients, for gateway nodes, and for a node that
    /// looks for a cluster.
    #[prost(uint64, tag = "4")]
    pub node: u64,
    /// All nodes in the sender's registry, including the sender.
    #[prost(message, repeated, tag = "5")]
    pub(crate) known: Vec<NodeAddress>,
    /// The number of partitions of the cluster. 0 if `cluster` is empty.
    #[prost(uint32, tag = "6")]
    pub(crate) partitions: u32,
    /// The sender belongs to no cluster and is creating one.
    #[prost(bool, tag = "7")]
    pub(crate) is_creating: bool,
    /// The secret key of the cluster, in the reply to a hello without a cluster. Otherwise empty.
    #[prost(bytes = "vec", tag = "8")]
    pub(crate) cluster_key: Vec<u8>,
    /// The newest format of the sender's build, see [`Format::to_field`].
    #[prost(uint32, tag = "9")]
    pub(crate) format_max: u32,
    /// The version of onebox in the sender's build. Empty in a build of format 3.
    #[prost(string, tag = "10")]
    pub(crate) release: String,
    /// The purpose of an observer, like `mirror`. Otherwise empty.
    #[prost(string, tag = "11")]
    pub(crate) observer: String,
    /// Only in the reply to a hello without a cluster.
    #[prost(message, optional, boxed, tag = "12")]
    pub(crate) testimony: Option<Box<Testimony>>,
    /// The sender belongs to no cluster, and has the data of a single node.
    #[prost(bool, tag = "13")]
    pub(crate) has_data: bool,
}

/// The address of a node.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct NodeAddress {
    #[prost(uint64, tag = "1")]
    pub(crate) node: u64,
    /// Host and port.
    #[prost(string, tag = "2")]
    pub(crate) address: String,
    /// The time since which the address is valid, by the clock of the node itself: microseconds
    /// since 1970. The latest address is correct.
    #[prost(fixed64, tag = "3")]
    pub(crate) since: u64,
    /// The failure domain of the node: a machine, a rack or a room. Empty if it is not set.
    #[prost(string, tag = "4")]
    pub(crate) host: String,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct ReplicaMessage {
    #[prost(uint32, tag = "1")]
    pub(crate) partition: u32,
    #[prost(message, optional, tag = "2")]
    pub(crate) message: Option<PeerMessage>,
}

/// A request. One response with the same number follows, unless the connection ends.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct PeerRequest {
    #[prost(uint64, tag = "1")]
    pub(crate) number: u64,
    #[prost(uint32, tag = "2")]
    pub(crate) partition: u32,
    #[prost(
        oneof = "RequestBody",
        tags = "3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 20, 21, 24, 25, 26, 27, 28, 29, 30, 31, 32, 33"
    )]
    pub(crate) body: Option<RequestBody>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub enum RequestBody {
    #[prost(message, tag = "3")]
    Attempt(AttemptMessage),
    #[prost(message, tag = "4")]
    Read(ReadMessage),
    /// Queries the status of a request.
    #[prost(message, tag = "5")]
    RequestStatus(RequestIdMessage),
    #[prost(message, tag = "6")]
    AdminCommand(AdminCommand),
    /// Queries the status of the partition on the receiving node.
    #[prost(message, tag = "7")]
    Status(()),
    /// Queries the condition of the receiving node, for the admin API.
    #[prost(message, tag = "20")]
    Report(()),
    /// Creates a cluster. Only a node without a cluster accepts this.
    #[prost(message, tag = "8")]
    CreateCluster(CreateClusterMessage),
    /// Reports a request that runs too long on the sender.
    #[prost(message, tag = "9")]
    SlowRequest(SlowRequest),
    /// Creates or removes an API key. Goes to the leader of the first partition.
    #[prost(message, tag = "10")]
    SetApiKey(ApiKey),
    /// Queries the API keys.
    #[prost(message, tag = "11")]
    ApiKeys(()),
    /// Lists, retries or cancels timers. Goes to the leader.
    #[prost(message, tag = "12")]
    Timers(TimerCommand),
    #[prost(message, tag = "24")]
    Move(Box<MoveCommand>),
    #[prost(message, tag = "13")]
    LeaderStatus(LeaderStatusRequest),
    #[prost(message, tag = "14")]
    Events(EventRequest),
    #[prost(message, tag = "27")]
    AdminOperation(AdminOperation),
    #[prost(message, tag = "15")]
    Usage(UsageQuery),
    #[prost(message, tag = "16")]
    ChangeQuota(QuotaChange),
    #[prost(message, tag = "21")]
    Erasure(ErasureCommand),
    #[prost(message, tag = "25")]
    Migrate(MigrationCommand),
    #[prost(message, tag = "26")]
    Function(Box<FunctionCommand>),
    /// Any command without a form of its own in this list.
    #[prost(message, tag = "28")]
    Command(EncodedCommand),
    #[prost(message, tag = "29")]
    Holder(HolderRequest),
    /// Queries the plan of the placement. Goes to the leader of the first partition.
    #[prost(message, tag = "30")]
    Plan(()),
    #[prost(message, tag = "31")]
    SetLeaving(SetLeaving),
    /// Reads the encrypted file of the keyring.
    #[prost(message, tag = "32")]
    Keyring(()),
    /// Ends the read with the same number. Contains the token of its [`ReplyMessage::Running`].
    #[prost(uint64, tag = "33")]
    EndRead(u64),
}

#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct CreateClusterMessage {
    /// The number of partitions. 0 selects the setting of the node.
    #[prost(uint32, tag = "1")]
    pub(crate) partitions: u32,
    /// Creates the cluster although a peer is unreachable.
    #[prost(bool, tag = "2")]
    pub(crate) force: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct RequestIdMessage {
    /// The tenant of the request, in a query of its status.
    #[prost(string, tag = "4")]
    pub(crate) tenant: String,
    #[prost(uint64, tag = "1")]
    pub(crate) session: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) sequence: u64,
    #[prost(fixed64, tag = "3")]
    pub(crate) not_after: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct AttemptMessage {
    #[prost(message, optional, tag = "1")]
    pub(crate) id: Option<RequestIdMessage>,
    #[prost(uint64, tag = "2")]
    pub(crate) acknowledged_below: u64,
    #[prost(oneof = "CommandMessage", tags = "3, 4, 5, 6, 7, 8, 9")]
    pub(crate) command: Option<CommandMessage>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(crate) enum CommandMessage {
    #[prost(message, tag = "3")]
    Call(CallMessage),
    /// The name of the tenant.
    #[prost(string, tag = "4")]
    CreateTenant(String),
    #[prost(message, tag = "5")]
    OpenSession(()),
    #[prost(message, tag = "6")]
    TouchSession(()),
    #[prost(message, tag = "7")]
    Withdraw(()),
    #[prost(message, tag = "8")]
    PlaceTenant(PlacementMessage),
    #[prost(message, tag = "9")]
    Delivery(DeliveryMessage),
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct DeliveryMessage {
    #[prost(string, tag = "1")]
    pub(crate) tenant: String,
    /// An encoded `DeliveryCommand`.
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) body: Vec<u8>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct PlacementMessage {
    /// The name of the tenant.
    #[prost(string, tag = "1")]
    pub(crate) name: String,
    #[prost(uint32, tag = "2")]
    pub(crate) partition: u32,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct CallMessage {
    #[prost(string, tag = "1")]
    pub(crate) tenant: String,
    /// The name of the method.
    #[prost(string, tag = "2")]
    pub(crate) method: String,
    #[prost(bytes = "vec", tag = "3")]
    pub(crate) body: Vec<u8>,
    #[prost(string, optional, tag = "4")]
    pub(crate) key: Option<String>,
    /// The name and the roles of the caller.
    #[prost(string, tag = "5")]
    pub(crate) caller: String,
    #[prost(string, repeated, tag = "6")]
    pub(crate) roles: Vec<String>,
    #[prost(bool, tag = "7")]
    pub(crate) has_all_roles: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct ReadMessage {
    #[prost(string, tag = "1")]
    pub(crate) tenant: String,
    /// The name of the method.
    #[prost(string, tag = "2")]
    pub(crate) method: String,
    #[prost(bytes = "vec", tag = "3")]
    pub(crate) body: Vec<u8>,
    /// The log index that the state must have reached.
    #[prost(uint64, tag = "4")]
    pub(crate) at_least: u64,
    /// Microseconds until the deadline.
    #[prost(uint64, tag = "5")]
    pub(crate) timeout: u64,
    /// Any replica may answer once its state has reached `at_least`. Otherwise only the leader may
    /// answer, after it has confirmed its leadership.
    #[prost(bool, tag = "6")]
    pub(crate) any_replica: bool,
    /// A further run of a live query, to which no rate quota applies.
    #[prost(bool, tag = "7")]
    pub(crate) rerun: bool,
    /// Absent in a build of format 3.
    #[prost(message, optional, tag = "8")]
    pub(crate) caller: Option<CallerMessage>,
    /// The sender understands [`ReplyMessage::Running`].
    #[prost(bool, tag = "9")]
    pub(crate) accepts_reports: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct CallerMessage {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, repeated, tag = "2")]
    roles: Vec<String>,
    #[prost(bool, tag = "3")]
    has_all_roles: bool,
}

impl From<Caller> for CallerMessage {
    fn from(Caller { name, roles, has_all_roles }: Caller) -> CallerMessage {
        CallerMessage { name, roles, has_all_roles }
    }
}

impl From<CallerMessage> for Caller {
    fn from(CallerMessage { name, roles, has_all_roles }: CallerMessage) -> Caller {
        Caller { name, roles, has_all_roles }
    }
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct PeerResponse {
    /// The number of the request.
    #[prost(uint64, tag = "1")]
    pub(crate) number: u64,
    /// The log index of the state that the response reflects. 0 if it does not depend on the state.
    #[prost(uint64, tag = "2")]
    pub at: u64,
    /// The log time of the node that sent the response.
    #[prost(fixed64, tag = "3")]
    pub(crate) time: u64,
    #[prost(oneof = "ReplyMessage", tags = "4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16")]
    pub reply: Option<ReplyMessage>,
    #[prost(message, optional, tag = "20")]
    pub(crate) phases: Option<Phases>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub enum ReplyMessage {
    #[prost(message, tag = "4")]
    Done(DoneMessage),
    /// The session.
    #[prost(uint64, tag = "5")]
    Opened(u64),
    #[prost(message, tag = "6")]
    Refused(RefusalMessage),
    #[prost(message, tag = "7")]
    Overloaded(()),
    /// The reason.
    #[prost(string, tag = "8")]
    Retry(String),
    /// The leader, or 0 if it is unknown.
    #[prost(uint64, tag = "9")]
    NotLeader(u64),
    #[prost(message, tag = "10")]
    Withdrawn(()),
    /// The reason.
    #[prost(string, tag = "11")]
    Unknown(String),
    #[prost(message, tag = "12")]
    SessionGone(()),
    #[prost(message, tag = "13")]
    RequestStatus(RequestStatusMessage),
    #[prost(message, tag = "14")]
    Status(Box<StatusMessage>),
    #[prost(message, tag = "15")]
    ApiKeys(ApiKeysMessage),
    /// The node still works on a read, under this token. A further response follows.
    #[prost(uint64, tag = "16")]
    Running(u64),
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct ApiKeysMessage {
    #[prost(message, repeated, tag = "1")]
    pub(crate) keys: Vec<ApiKey>,
}

/// The status of a partition, as one node reports it.
#[derive(Clone, PartialEq, prost::Message)]
pub struct StatusMessage {
    /// The leader, or 0 if it is unknown.
    #[prost(uint64, tag = "1")]
    pub(crate) leader: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) term: u64,
    /// The index of the last applied entry.
    #[prost(uint64, tag = "3")]
    pub(crate) applied: u64,
    /// The index of the last entry that is known to be committed.
    #[prost(uint64, tag = "4")]
    pub(crate) committed: u64,
    /// The index of the last entry in the log.
    #[prost(uint64, tag = "5")]
    pub(crate) last: u64,
    #[prost(uint64, repeated, tag = "6")]
    pub(crate) voters: Vec<u64>,
    #[prost(uint64, repeated, tag = "7")]
    pub(crate) learners: Vec<u64>,
    /// A membership change is in progress.
    #[prost(bool, tag = "8")]
    pub(crate) is_changing: bool,
    /// All nodes in the node's peer registry.
    #[prost(message, repeated, tag = "9")]
    pub(crate) known: Vec<KnownNode>,
    /// The reason why the node is ready or not.
    #[prost(string, tag = "10")]
    pub(crate) health: String,
    /// The low half of the state digest.
    #[prost(fixed64, tag = "11")]
    pub(crate) digest: u64,
    /// The number of partitions.
    #[prost(uint32, tag = "12")]
    pub(crate) partitions: u32,
    /// The first entry from which on the node has all events.
    #[prost(uint64, tag = "13")]
    pub(crate) events_from: u64,
    /// The number of older entries that the node lacks and fetches.
    #[prost(uint64, tag = "14")]
    pub(crate) events_missing: u64,
    /// Outgoing work is paused.
    #[prost(bool, tag = "15")]
    pub(crate) is_paused: bool,
    /// The term of the last entry in the log.
    #[prost(uint64, tag = "16")]
    pub(crate) last_term: u64,
    /// The node cannot vote yet after an unclean stop.
    #[prost(bool, tag = "17")]
    pub(crate) is_rejoining: bool,
    /// The last entry that is known to be archived, if the node has an archive.
    #[prost(uint64, optional, tag = "18")]
    pub(crate) archived: Option<u64>,
    /// Failed attempts to use the archive since the last success.
    #[prost(uint32, tag = "19")]
    pub(crate) archive_failures: u32,
    /// Grows when a tenant arrives or departs. The command `backup` of e124071 reads it.
    #[prost(uint64, tag = "20")]
    pub(crate) residences_version: u64,
    /// The active format, see [`Format::to_field`].
    #[prost(uint32, tag = "21")]
    pub(crate) format: u32,
    /// The connected gateway nodes and observers whose builds are older than that of the node.
    #[prost(message, repeated, tag = "22")]
    pub(crate) outdated: Vec<OutdatedClient>,
    /// The node has the setting `replicas`.
    #[prost(bool, tag = "23")]
    pub(crate) is_placed: bool,
    /// No replica of this node serves the partition. The members are those of the leader.
    #[prost(bool, tag = "24")]
    pub(crate) is_remote: bool,
    /// The number of voters by the setting `replicas`, or 0.
    #[prost(uint32, tag = "25")]
    pub(crate) voters_promised: u32,
    #[prost(bool, tag = "26")]
    pub(crate) has_damaged_entries: bool,
    /// The node leads, and its uploads do not keep up.
    #[prost(bool, tag = "27")]
    pub(crate) is_archive_behind: bool,
    /// The archive is known to restore all writes up to this time, or 0.
    #[prost(fixed64, tag = "28")]
    pub(crate) restorable_until: u64,
    #[prost(bool, optional, tag = "29")]
    pub(crate) is_ready: Option<bool>,
    #[prost(bool, optional, tag = "30")]
    pub(crate) is_fenced: Option<bool>,
    /// The active schema marks a field as personal.
    #[prost(bool, tag = "31")]
    pub(crate) has_personal_fields: bool,
    /// The cluster is a copy until `resume`.
    #[prost(bool, tag = "32")]
    pub(crate) is_copy: bool,
    /// The rows state that the timeline has an archive.
    #[prost(bool, tag = "33")]
    pub(crate) records_archive: bool,
    /// The entry before the oldest one on the disk, with its log hash.
    #[prost(message, optional, boxed, tag = "34")]
    pub(crate) before_local: Option<Box<MissingEntries>>,
    /// A certificate in `peer_tls` has expired.
    #[prost(bool, tag = "35")]
    pub(crate) has_expired_certificate: bool,
    /// The timeline that has replaced the original of this copy.
    #[prost(fixed32, optional, tag = "36")]
    pub(crate) rival: Option<u32>,
    /// The setting `archive`.
    #[prost(string, tag = "37")]
    pub(crate) archive_url: String,
    /// The node has an archive, and has not tried to read it yet.
    #[prost(bool, tag = "38")]
    pub(crate) is_archive_unread: bool,
    /// The node leads, and refuses writes for lack of disk space.
    #[prost(bool, tag = "39")]
    pub(crate) refuses_writes: bool,
}

/// A gateway node or an observer with an older build.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct OutdatedClient {
    /// Its purpose, its address and its release, in words.
    #[prost(string, tag = "1")]
    pub(crate) description: String,
    #[prost(uint32, tag = "2")]
    pub(crate) format_max: u32,
}

/// A node in the peer registry of another node.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct KnownNode {
    /// The identity of the node.
    #[prost(uint64, tag = "1")]
    pub node: u64,
    /// Host and port.
    #[prost(string, tag = "2")]
    pub address: String,
    /// Whether there is a connection to the node.
    #[prost(bool, tag = "3")]
    pub is_connected: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct DoneMessage {
    #[prost(bytes = "vec", tag = "1")]
    pub response: Vec<u8>,
    #[prost(bool, tag = "2")]
    pub(crate) repeated: bool,
    /// True for `Reply::NoChange`.
    #[prost(bool, tag = "3")]
    pub(crate) no_change: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct RequestStatusMessage {
    #[prost(enumeration = "RequestStatusKind", tag = "1")]
    pub(crate) kind: i32,
    /// The name of the method, if the request took effect.
    #[prost(string, tag = "2")]
    pub(crate) method: String,
    #[prost(bytes = "vec", tag = "3")]
    pub(crate) response: Vec<u8>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub(crate) enum RequestStatusKind {
    Unspecified = 0,
    TookEffect = 1,
    NoEffect = 2,
    Pending = 3,
    Forgotten = 4,
}

impl Hello {
    /// The hello of an admin client, or of a node that looks for a cluster.
    pub(crate) fn without_cluster(service: &str) -> Hello {
        Hello {
            protocol: super::PROTOCOL,
            service: service.to_owned(),
            format_max: Format::NEWEST.to_field(),
            release: RELEASE.to_owned(),
            ..Hello::default()
        }
    }
}

impl Packet {
    pub(crate) fn of(body: Body) -> Packet {
        Packet { body: Some(body) }
    }
}

impl RequestIdMessage {
    pub(crate) fn of(id: RequestId) -> RequestIdMessage {
        RequestIdMessage {
            session: id.session.0,
            sequence: id.sequence.0,
            not_after: id.not_after.0,
            tenant: String::new(),
        }
    }

    pub(crate) fn id(&self) -> RequestId {
        RequestId {
            session: SessionId(self.session),
            sequence: Sequence(self.sequence),
            not_after: Time(self.not_after),
        }
    }
}

/// Release 0.4.0 appends this to the method of a row of an import.
const OF_IMPORT: &str = " (an import needs format 4)";

impl AttemptMessage {
    pub(crate) fn of(attempt: Attempt, schema: &Schema) -> AttemptMessage {
        let command = match attempt.command {
            Command::Call { tenant, method, body, key, caller } => {
                let Caller { name: caller, roles, has_all_roles } = caller;
                let method = schema.info(method).name.to_owned();
                let body = body.to_vec();
                let call = CallMessage { tenant, method, body, key, caller, roles, has_all_roles };
                CommandMessage::Call(call)
            }
            Command::CreateTenant { name } => CommandMessage::CreateTenant(name),
            Command::PlaceTenant { name, partition } => {
                CommandMessage::PlaceTenant(PlacementMessage { name, partition })
            }
            Command::Delivery { tenant, body } => {
                CommandMessage::Delivery(DeliveryMessage { tenant, body })
            }
            Command::OpenSession => CommandMessage::OpenSession(()),
            Command::TouchSession => CommandMessage::TouchSession(()),
            Command::Withdraw => CommandMessage::Withdraw(()),
        };
        let acknowledged_below = attempt.acknowledged_below.0;
        AttemptMessage {
            id: Some(RequestIdMessage::of(attempt.id)),
            acknowledged_below,
            command: Some(command),
        }
    }

    /// Decodes the attempt. Returns the reply if this build does not support it.
    pub(crate) fn attempt(self, service: &dyn Service) -> Result<Attempt, Reply> {
        let (Some(id), Some(command)) = (self.id, self.command) else { return Err(unsupported()) };
        let command = match command {
            CommandMessage::Call(call) => {
                let CallMessage { tenant, method, body, key, caller, roles, has_all_roles } = call;
                let method = method.strip_suffix(OF_IMPORT).unwrap_or(&method);
                let method = find_method(service, method)?;
                let caller = Caller { name: caller, roles, has_all_roles };
                Command::Call { tenant, method, body: body.into(), key, caller }
            }
            CommandMessage::CreateTenant(name) => Command::CreateTenant { name },
            CommandMessage::PlaceTenant(PlacementMessage { name, partition }) => {
                Command::PlaceTenant { name, partition }
            }
            CommandMessage::Delivery(DeliveryMessage { tenant, body }) => {
                Command::Delivery { tenant, body }
            }
            CommandMessage::OpenSession(()) => Command::OpenSession,
            CommandMessage::TouchSession(()) => Command::TouchSession,
            CommandMessage::Withdraw(()) => Command::Withdraw,
        };
        Ok(Attempt { id: id.id(), acknowledged_below: Sequence(self.acknowledged_below), command })
    }
}

/// The reply to a request that this build does not support.
pub(crate) fn unsupported() -> Reply {
    Reply::Retry("the leader runs an older build, which does not support the request")
}

/// Returns the id of a forwarded method, or the reply if this node does not have it.
pub(crate) fn find_method(service: &dyn Service, name: &str) -> Result<MethodId, Reply> {
    service.schema().method(name).ok_or_else(|| match service.pushed() {
        Some(_) => Reply::Retry("the node has not loaded the pushed version yet"),
        None => Reply::refused(
            Code::Unimplemented,
            format!("the leader runs a build without the method {name}"),
        ),
    })
}

impl PeerResponse {
    pub(crate) fn reply(number: u64, reply: Reply, at: LogIndex, time: Time) -> PeerResponse {
        let reply = match reply {
            Reply::Done { response, repeated } => {
                ReplyMessage::Done(DoneMessage { response, repeated, no_change: false })
            }
            Reply::NoChange(response) => {
                ReplyMessage::Done(DoneMessage { response, repeated: false, no_change: true })
            }
            Reply::Opened(session) => ReplyMessage::Opened(session.0),
            Reply::Refused(refusal) => ReplyMessage::Refused(refusal.into()),
            Reply::RefusedEarlier(refusal) => {
                ReplyMessage::Refused(RefusalMessage { repeated: true, ..refusal.into() })
            }
            Reply::Overloaded => ReplyMessage::Overloaded(()),
            Reply::Retry(why) => ReplyMessage::Retry(why.to_owned()),
            Reply::NotLeader(leader) => ReplyMessage::NotLeader(leader.unwrap_or(0)),
            Reply::Withdrawn => ReplyMessage::Withdrawn(()),
            Reply::Unknown(why) => ReplyMessage::Unknown(why),
            Reply::SessionGone => ReplyMessage::SessionGone(()),
        };
        PeerResponse { number, at: at.0, time: time.0, reply: Some(reply), phases: None }
    }

    pub(crate) fn request_status(
        number: u64,
        request_status: RequestStatus,
        at: LogIndex,
        time: Time,
    ) -> PeerResponse {
        let (kind, method, response) = match request_status {
            RequestStatus::TookEffect { method, response } => {
                (RequestStatusKind::TookEffect, method, response)
            }
            RequestStatus::NoEffect => (RequestStatusKind::NoEffect, String::new(), Vec::new()),
            RequestStatus::Pending => (RequestStatusKind::Pending, String::new(), Vec::new()),
            RequestStatus::Forgotten => (RequestStatusKind::Forgotten, String::new(), Vec::new()),
        };
        let request_status = RequestStatusMessage { kind: kind as i32, method, response };
        PeerResponse {
            number,
            at: at.0,
            time: time.0,
            phases: None,
            reply: Some(ReplyMessage::RequestStatus(request_status)),
        }
    }
}

impl ReplyMessage {
    /// Decodes the reply, or the request status as `Err`.
    pub(crate) fn decode(self, schema: &Schema) -> Result<Reply, RequestStatus> {
        Ok(match self {
            ReplyMessage::Done(DoneMessage { response, no_change: true, .. }) => {
                Reply::NoChange(response)
            }
            ReplyMessage::Done(DoneMessage { response, repeated, .. }) => {
                Reply::Done { response, repeated }
            }
            ReplyMessage::Opened(session) => Reply::Opened(SessionId(session)),
            ReplyMessage::Refused(refusal) if refusal.repeated => {
                Reply::RefusedEarlier(refusal.refusal(schema))
            }
            ReplyMessage::Refused(refusal) => Reply::Refused(refusal.refusal(schema)),
            ReplyMessage::Overloaded(()) => Reply::Overloaded,
            ReplyMessage::Retry(_) => Reply::Retry("the leader could not accept the request"),
            ReplyMessage::NotLeader(leader) => Reply::NotLeader((leader != 0).then_some(leader)),
            ReplyMessage::Withdrawn(()) => Reply::Withdrawn,
            ReplyMessage::Unknown(why) => Reply::Unknown(why),
            ReplyMessage::SessionGone(()) => Reply::SessionGone,
            // Their receivers handle these before they decode a reply.
            ReplyMessage::Status(_) | ReplyMessage::ApiKeys(_) | ReplyMessage::Running(_) => {
                Reply::Retry("the leader sent an unexpected status")
            }
            ReplyMessage::RequestStatus(RequestStatusMessage { kind, method, response }) => {
                return Err(match RequestStatusKind::try_from(kind) {
                    Ok(RequestStatusKind::TookEffect) => {
                        RequestStatus::TookEffect { method, response }
                    }
                    Ok(RequestStatusKind::NoEffect) => RequestStatus::NoEffect,
                    Ok(RequestStatusKind::Forgotten) => RequestStatus::Forgotten,
                    // An unknown status comes from a newer build. The client queries again.
                    Ok(RequestStatusKind::Pending | RequestStatusKind::Unspecified) | Err(_) => {
                        RequestStatus::Pending
                    }
                });
            }
        })
    }
}
