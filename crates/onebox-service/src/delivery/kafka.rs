//! The rows and commands of Kafka consumers, and the topics of subscriptions.
//!
//! A *consumer* executes the records of a topic as requests of one tenant. In this module, a
//! partition is one of a topic. Nothing here depends on a Kafka library, so that a node without the
//! cargo feature `kafka` reads and replicates the same rows.

use std::collections::BTreeMap;

use prost::{Message, Oneof};

use crate::Address;
use crate::delivery::delivery_rows::DeliveryRow;
use crate::delivery::{DeliveryCommand, Operation, Subscription};
use crate::storage::row_numbers;
use crate::timer::AnyRequest;

/// Kafka consumers of one tenant.
pub const CONSUMERS_MAX: usize = 100;
/// Types for which one consumer names a method.
pub const CONSUMER_TYPES_MAX: usize = 100;
/// Partitions of a consumed topic.
pub const TOPIC_PARTITIONS_MAX: usize = 1_024;
/// Bytes of a consumed record. A larger one is parked.
pub const KAFKA_RECORD_BYTES_MAX: usize = 512 * 1024;
/// Parked records of one consumer. The next unreadable record blocks the consumer.
pub const PARKED_RECORDS_MAX: usize = 1_000;
/// Series of onebox events that one consumer has met, counted in each partition of its topic.
pub const CONSUMER_SERIES_MAX: usize = 10_000;
/// The beginning of [`Subscription::url`] if the rest is a topic.
pub const TOPIC_SCHEME: &str = "kafka:";
/// The key in [`Consumer::methods`] for the records that have no other key.
pub const ANY_TYPE: &str = "*";

impl Subscription {
    /// Returns the topic, if the subscription writes to Kafka.
    #[must_use]
    pub fn topic(&self) -> Option<&str> {
        self.url.strip_prefix(TOPIC_SCHEME)
    }
}

/// The numbers of partitions over which a subscription spreads its keys. An event keeps its number
/// after the topic has grown, because a consumer recognizes a repeat only within a partition.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Partitioning {
    /// The number for the events after `changed_after`, or 0 before the first batch.
    #[prost(uint32, tag = "1")]
    pub partitions: u32,
    /// The number for all other events.
    #[prost(uint32, tag = "2")]
    pub earlier_partitions: u32,
    /// The sequence of the tenant's last event at the time of the change.
    #[prost(uint64, tag = "3")]
    pub changed_after: u64,
}

impl Partitioning {
    /// Returns the partitioning for a topic that now has so many partitions.
    #[must_use]
    pub fn changed(self, partitions: u32, last_event: u64) -> Partitioning {
        let has_grown = (1..partitions).contains(&self.partitions);
        let earlier_partitions = if has_grown { self.partitions } else { partitions };
        Partitioning { partitions, earlier_partitions, changed_after: last_event }
    }
}

/// The row of a consumer.
#[derive(Clone, PartialEq, Message)]
pub struct Consumer {
    /// The name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The topic.
    #[prost(string, tag = "2")]
    pub topic: String,
    /// The name of the method for each type of CloudEvents, or for [`ANY_TYPE`].
    #[prost(btree_map = "string, string", tag = "3")]
    pub methods: BTreeMap<String, String>,
    /// The first offsets are the ends of the partitions, and not their beginnings.
    #[prost(bool, tag = "4")]
    pub starts_at_end: bool,
    /// The next offset of each partition. Empty until a broker has responded.
    #[prost(btree_map = "uint32, uint64", tag = "5")]
    pub offsets: BTreeMap<u32, u64>,
    /// Each change of this row raises the epoch.
    #[prost(uint64, tag = "6")]
    pub epoch: u64,
    /// No records are executed.
    #[prost(bool, tag = "7")]
    pub is_paused: bool,
    /// The reason why the last attempt failed. Empty if it succeeded.
    #[prost(string, tag = "8")]
    pub error: String,
    /// The estimated number of records after the offsets.
    #[prost(uint64, tag = "9")]
    pub lag: u64,
    /// The number of rows of the type [`ParkedRecord`].
    #[prost(uint32, tag = "10")]
    pub parked: u32,
    /// The number of rows of the type [`SeriesMark`].
    #[prost(uint32, tag = "11")]
    pub marks: u32,
    /// The parked record that is read again next, before any new record.
    #[prost(message, optional, tag = "12")]
    pub retrying: Option<RecordId>,
    /// The number of records that a method has executed.
    #[prost(uint64, tag = "13")]
    pub executed: u64,
    /// The number of records that were dropped, because they repeated an event.
    #[prost(uint64, tag = "14")]
    pub repeated: u64,
    /// The number of records whose type has no method.
    #[prost(uint64, tag = "15")]
    pub ignored: u64,
    /// The number of the reason for `error`, or 0.
    #[prost(uint32, tag = "16")]
    pub reason_number: u32,
    /// The anchor of each partition.
    #[prost(btree_map = "uint32, message", tag = "17")]
    pub anchors: BTreeMap<u32, Anchor>,
    /// The partitions that cannot continue at their offsets.
    #[prost(btree_map = "uint32, message", tag = "18")]
    pub lost_offsets: BTreeMap<u32, LostOffset>,
}

impl Consumer {
    /// Returns the sender of the requests. Its role is `service:kafka`.
    #[must_use]
    pub fn sender(&self) -> Address {
        Address::new("kafka", &self.topic)
    }
}

/// Describes the records before the offset of a partition. Kafka reuses offsets after a truncation,
/// and in a new topic of the same name, so an offset alone does not identify a place.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Anchor {
    /// The first offset that the anchor describes.
    #[prost(uint64, tag = "1")]
    pub from: u64,
    /// The last record, if there is any.
    #[prost(message, optional, tag = "2")]
    pub last: Option<Fingerprint>,
    /// The latest timestamp of all these records.
    #[prost(uint64, tag = "3")]
    pub time_ms_max: u64,
}

impl Anchor {
    /// Adds the next record of the partition.
    pub fn pass(&mut self, record: Fingerprint) {
        self.last = Some(record);
        self.time_ms_max = self.time_ms_max.max(record.time_ms);
    }
}

/// Distinguishes a record from another one at the same offset.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Fingerprint {
    /// The offset.
    #[prost(uint64, tag = "1")]
    pub offset: u64,
    /// The timestamp, or 0.
    #[prost(uint64, tag = "2")]
    pub time_ms: u64,
    /// See [`Fingerprint::hash`].
    #[prost(fixed32, tag = "3")]
    pub key_hash: u32,
}

impl Fingerprint {
    /// Hashes the key, and the length of the value. A hash of the value would let a reader of the
    /// log test guesses of secret fields.
    #[must_use]
    pub fn hash(key: &[u8], value_bytes: usize) -> u32 {
        xxhash_rust::xxh3::xxh3_64_with_seed(key, value_bytes as u64) as u32
    }
}

/// An offset that no longer follows the records that its consumer has passed.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct LostOffset {
    /// The offset after a reset. `None` if the topic no longer has the partition.
    #[prost(uint64, optional, tag = "1")]
    pub reset_to: Option<u64>,
}

/// The place of a record in its topic.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct RecordId {
    /// The partition.
    #[prost(uint32, tag = "1")]
    pub partition: u32,
    /// The offset.
    #[prost(uint64, tag = "2")]
    pub offset: u64,
}

/// The row of a record that could not be read. Its content stays in the topic, because it can have
/// secret fields.
#[derive(Clone, PartialEq, Message)]
pub struct ParkedRecord {
    /// The record.
    #[prost(message, required, tag = "1")]
    pub id: RecordId,
    /// The reason.
    #[prost(string, tag = "2")]
    pub error: String,
}

/// The place of a onebox event in its *series*: the events that one subscription writes between two
/// seeks. As a row, it is the last event of the series that a consumer has met in a partition.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct SeriesMark {
    /// A hash of the name of the series.
    #[prost(fixed64, tag = "1")]
    pub series: u64,
    /// The number of the event among all events of its tenant.
    #[prost(uint64, tag = "2")]
    pub sequence: u64,
    /// The timeline of the node that wrote the record.
    #[prost(uint32, tag = "3")]
    pub timeline: u32,
    /// The log time of the event.
    #[prost(uint64, tag = "4")]
    pub time: u64,
}

impl SeriesMark {
    /// Returns [`SeriesMark::series`] for a name.
    #[must_use]
    pub fn hash(name: &[u8]) -> u64 {
        xxhash_rust::xxh3::xxh3_64(name)
    }
}

impl DeliveryRow for Consumer {
    const INDEX: u32 = row_numbers::CONSUMER;
}

impl DeliveryRow for ParkedRecord {
    const INDEX: u32 = row_numbers::PARKED_RECORD;
}

impl DeliveryRow for SeriesMark {
    const INDEX: u32 = row_numbers::SERIES_MARK;
}

/// The encoding of a [`ConsumerAction`].
#[derive(Clone, PartialEq, Message)]
pub struct ConsumerCommand {
    /// The action.
    #[prost(oneof = "ConsumerAction", tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10")]
    pub action: Option<ConsumerAction>,
}

/// An action on a consumer. Each returns the consumer.
#[derive(Clone, PartialEq, Oneof)]
pub enum ConsumerAction {
    /// Returns all consumers.
    #[prost(message, tag = "1")]
    List(()),
    /// Also returns the parked records.
    #[prost(message, tag = "2")]
    Get(()),
    /// Creates the consumer, or replaces its methods.
    #[prost(message, tag = "3")]
    Create(Consumer),
    /// Deletes the consumer with all its rows.
    #[prost(message, tag = "4")]
    Delete(()),
    /// Pauses or resumes.
    #[prost(bool, tag = "5")]
    SetPaused(bool),
    /// Makes this record the next one of its partition.
    #[prost(message, tag = "6")]
    Seek(RecordId),
    /// Reads each parked record again.
    #[prost(message, tag = "7")]
    Retry(()),
    /// Gives up the parked records.
    #[prost(message, tag = "8")]
    Discard(()),
    /// Executes the first records, and stores the offsets after them.
    #[prost(message, tag = "9")]
    Consume(FetchedRecords),
    /// Replaces the lost offsets.
    #[prost(message, tag = "10")]
    Reset(()),
}

impl ConsumerAction {
    /// Returns the command for the consumer with this name.
    #[must_use]
    pub fn command(self, name: &str) -> DeliveryCommand {
        DeliveryCommand::new(name, Operation::Consumer(ConsumerCommand { action: Some(self) }))
    }
}

/// The result of an attempt to fetch records.
#[derive(Clone, PartialEq, Message)]
pub struct FetchedRecords {
    /// The epoch of the row that the fetch began with. With another one, the command has no effect.
    #[prost(uint64, tag = "1")]
    pub epoch: u64,
    /// The next records, in order for each partition.
    #[prost(message, repeated, tag = "2")]
    pub records: Vec<FetchedRecord>,
    /// Offsets that change without a record: those of new partitions, and those after the markers
    /// of transactions.
    #[prost(btree_map = "uint32, uint64", tag = "3")]
    pub offsets: BTreeMap<u32, u64>,
    /// See [`Consumer::lag`]. Includes `records`.
    #[prost(uint64, tag = "4")]
    pub lag: u64,
    /// See [`Consumer::error`].
    #[prost(string, tag = "5")]
    pub error: String,
    /// See [`Consumer::reason_number`].
    #[prost(uint32, tag = "6")]
    pub reason_number: u32,
    /// The anchors of partitions that have none yet.
    #[prost(btree_map = "uint32, message", tag = "7")]
    pub anchors: BTreeMap<u32, Anchor>,
    /// See [`Consumer::lost_offsets`].
    #[prost(btree_map = "uint32, message", tag = "8")]
    pub lost_offsets: BTreeMap<u32, LostOffset>,
}

/// A record of a topic.
#[derive(Clone, PartialEq, Message)]
pub struct FetchedRecord {
    /// Its place.
    #[prost(message, required, tag = "1")]
    pub id: RecordId,
    /// Present if a subscription of onebox has written the record.
    #[prost(message, optional, tag = "2")]
    pub mark: Option<SeriesMark>,
    /// `None` if the type of the record has no method.
    #[prost(oneof = "RecordContent", tags = "3, 4")]
    pub content: Option<RecordContent>,
    /// The record's part in the anchor of its partition.
    #[prost(message, required, tag = "5")]
    pub fingerprint: Fingerprint,
}

/// The meaning of a record for its consumer.
#[derive(Clone, PartialEq, Oneof)]
pub enum RecordContent {
    /// The request to execute.
    #[prost(message, tag = "3")]
    Request(AnyRequest),
    /// The reason why the record is no request.
    #[prost(string, tag = "4")]
    Unreadable(String),
}
