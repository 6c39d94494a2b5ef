//! The requests in a cluster with the setting `replicas`. FORMAT.md has the same definitions. The
//! response to each is a `Done`.

use onebox_replica::capabilities::events::RangeQuery;
use onebox_replica::capabilities::moves::Residence;
use onebox_replica::peer::EntriesRequest;

/// A read of a partition that the sender does not hold. Admin clients send some of them, too.
#[derive(Clone, PartialEq, prost::Message)]
pub struct HolderRequest {
    #[prost(oneof = "HolderRead", tags = "1, 2, 3, 4, 5")]
    pub(crate) read: Option<HolderRead>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(crate) enum HolderRead {
    /// The name of a tenant. The response is its id, as a `u64`.
    #[prost(string, tag = "1")]
    Tenant(String),
    /// The id of a tenant. The response is a [`NamedResidence`].
    #[prost(uint64, tag = "2")]
    Residence(u64),
    /// The response is an `EntriesChunk`.
    #[prost(message, tag = "3")]
    Entries(EntriesRequest),
    /// The response has the same messages with clear personal values.
    #[prost(message, tag = "4")]
    Open(StoredMessages),
    /// The response is a `NextRange`.
    #[prost(message, tag = "5")]
    NextRange(RangeQuery),
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct StoredMessages {
    #[prost(string, tag = "1")]
    pub(crate) tenant: String,
    #[prost(message, repeated, tag = "2")]
    pub(crate) messages: Vec<StoredMessage>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct StoredMessage {
    /// The id of an event. `None` for a request, a response or the data of a journal.
    #[prost(uint32, optional, tag = "1")]
    pub(crate) event: Option<u32>,
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) data: Vec<u8>,
    /// The full name of a message that is no event, if it is known.
    #[prost(string, tag = "3")]
    pub(crate) name: String,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct NamedResidence {
    #[prost(string, tag = "1")]
    pub(crate) name: String,
    #[prost(message, required, tag = "2")]
    pub(crate) residence: Residence,
}

/// Tells a node whether it gives its replicas away.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct SetLeaving {
    #[prost(uint64, tag = "1")]
    pub(crate) node: u64,
    #[prost(bool, tag = "2")]
    pub(crate) is_leaving: bool,
}
