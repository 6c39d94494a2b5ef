//! Reads the records of a topic from the offsets that a consumer has stored.
//!
//! The reader joins no consumer group, and commits no offsets. It keeps its records until a fetch
//! begins after them, because the leader may execute only a part of a batch.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use onebox_replica::capabilities::deliveries::dispatcher::{Fetch, OtherPartitions};
use onebox_service::delivery::BATCH_BYTES;
use onebox_service::kafka::{FetchedRecord, FetchedRecords, TOPIC_PARTITIONS_MAX};
use prost::Message;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::RDKafkaErrorCode;
use rdkafka::{ClientConfig, Offset, TopicPartitionList};

use super::connection::{BROKER_TIMEOUT, Reports, count_partitions};
use super::records::Decoder;
use crate::machine::mutex::lock;

/// The time for which a fetch waits for new records.
const WAIT: Duration = Duration::from_millis(500);
/// The time between two checks for new partitions. A check also notices that the brokers are down.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct Reader {
    client: BaseConsumer<Reports>,
    /// The last fetch.
    fetch: Fetch,
    /// All records between the offsets of `fetch` and `next`.
    records: Vec<FetchedRecord>,
    /// The offsets at which the client continues.
    next: BTreeMap<u32, u64>,
    checked_at: Option<Instant>,
}

impl Reader {
    pub(super) fn open(mut config: ClientConfig, fetch: &Fetch) -> Result<Reader, String> {
        config
            // librdkafka needs the name of a group even for assigned partitions.
            .set("group.id", "onebox")
            .set("enable.auto.commit", "false")
            .set("auto.offset.reset", "error")
            .set("isolation.level", "read_committed")
            .set("check.crcs", "true")
            .set("queued.max.messages.kbytes", "4096")
            .set("fetch.queue.backoff.ms", "10")
            .set("fetch.wait.max.ms", "100")
            .set("statistics.interval.ms", "1000");
        let client: BaseConsumer<Reports> =
            config.create_with_context(Reports::default()).map_err(|it| it.to_string())?;
        let mut assignment = TopicPartitionList::new();
        for (partition, offset) in &fetch.offsets {
            let (partition, offset) =
                (partition.cast_signed(), Offset::Offset(offset.cast_signed()));
            assignment
                .add_partition_offset(&fetch.topic, partition, offset)
                .map_err(|it| it.to_string())?;
        }
        client.assign(&assignment).map_err(|it| it.to_string())?;
        let next = fetch.offsets.clone();
        Ok(Reader { client, fetch: fetch.clone(), records: Vec::new(), next, checked_at: None })
    }

    /// Returns true if a fetch begins within the kept records, or directly after them.
    pub(super) fn can_serve(&self, fetch: &Fetch) -> bool {
        let Fetch { topic, methods, offsets, .. } = &self.fetch;
        (topic, methods) == (&fetch.topic, &fetch.methods)
            && offsets.keys().eq(fetch.offsets.keys())
            && fetch.offsets.iter().all(|(it, from)| (offsets[it]..=self.next[it]).contains(from))
    }

    /// After an error, drop the reader.
    pub(super) fn read(
        &mut self,
        fetch: &Fetch,
        decoder: &Decoder<'_>,
    ) -> Result<FetchedRecords, String> {
        self.fetch.clone_from(fetch);
        self.records.retain(|it| it.id.offset >= fetch.offsets[&it.id.partition]);
        let offsets = self.new_partitions().map_err(|error| self.explain(error))?;
        if !offsets.is_empty() {
            return Ok(FetchedRecords { offsets, ..FetchedRecords::default() });
        }
        self.fill(decoder)?;
        let mut offsets = self.passed_markers();
        offsets.retain(|partition, _| self.records.iter().all(|it| it.id.partition != *partition));
        self.next.extend(&offsets);
        let ends = lock(&self.client.context().ends);
        let unread = self.next.iter().filter_map(|(it, next)| ends.get(it)?.checked_sub(*next));
        let lag = unread.sum::<u64>() + self.records.len() as u64;
        let records = self.records.iter().take(fetch.limit).cloned().collect();
        Ok(FetchedRecords { records, offsets, lag, ..FetchedRecords::default() })
    }

    /// Returns the first offsets of the partitions that the consumer lacks, if a check is due.
    fn new_partitions(&mut self) -> Result<BTreeMap<u32, u64>, String> {
        let mut offsets = BTreeMap::new();
        if self.fetch.other_partitions == OtherPartitions::Ignore
            || self.checked_at.is_some_and(|at| at.elapsed() < CHECK_INTERVAL)
        {
            return Ok(offsets);
        }
        let count = count_partitions(self.client.client(), &self.fetch.topic)?;
        if count as usize > TOPIC_PARTITIONS_MAX {
            return Err(format!("it has {count} partitions; the limit is {TOPIC_PARTITIONS_MAX}"));
        }
        for partition in (0..count).filter(|it| !self.next.contains_key(it)) {
            let (first, end) = self.bounds(partition)?;
            let skips = self.fetch.other_partitions == OtherPartitions::End;
            offsets.insert(partition, if skips { end } else { first });
        }
        self.checked_at = offsets.is_empty().then(Instant::now);
        Ok(offsets)
    }

    /// Returns the offset of the oldest record, and the offset after the newest one.
    fn bounds(&self, partition: u32) -> Result<(u64, u64), String> {
        let bounds = self.client.fetch_watermarks(
            &self.fetch.topic,
            partition.cast_signed(),
            BROKER_TIMEOUT,
        );
        let (first, end) = bounds.map_err(|error| format!("partition {partition}: {error}"))?;
        let bounds = u64::try_from(first).ok().zip(u64::try_from(end).ok());
        bounds.ok_or_else(|| format!("partition {partition} has no offsets yet"))
    }

    /// Adds records until the batch is full, or until the client has no more.
    fn fill(&mut self, decoder: &Decoder<'_>) -> Result<(), String> {
        let is_retry = self.fetch.other_partitions == OtherPartitions::Ignore;
        let until = Instant::now() + if is_retry { BROKER_TIMEOUT } else { WAIT };
        let mut bytes: usize = self.records.iter().map(Message::encoded_len).sum();
        while self.records.len() < self.fetch.limit && bytes < BATCH_BYTES {
            let left = until.saturating_duration_since(Instant::now());
            let wait = if self.records.is_empty() { left } else { Duration::ZERO };
            match self.client.poll(wait) {
                None => break,
                Some(Ok(message)) => {
                    let record = decoder.decode(&message);
                    bytes += record.encoded_len();
                    self.next.insert(record.id.partition, record.id.offset + 1);
                    self.records.push(record);
                }
                Some(Err(error)) => match error.rdkafka_error_code() {
                    // The client connects again, and needs no group.
                    Some(
                        RDKafkaErrorCode::BrokerTransportFailure
                        | RDKafkaErrorCode::AllBrokersDown
                        | RDKafkaErrorCode::Resolve
                        | RDKafkaErrorCode::GroupAuthorizationFailed,
                    ) => {}
                    Some(RDKafkaErrorCode::AutoOffsetReset) => return Err(self.missing_offset()),
                    _ => return Err(self.explain(error.to_string())),
                },
            }
        }
        Ok(())
    }

    /// Returns the offsets that the client has moved past the markers of transactions. If they were
    /// not stored, the expiry of a marker would look like the loss of a record.
    fn passed_markers(&self) -> BTreeMap<u32, u64> {
        let positions = self.client.position().unwrap_or_default();
        let passed = positions.elements().into_iter().filter_map(|it| {
            let partition = it.partition().cast_unsigned();
            let offset = u64::try_from(it.offset().to_raw()?).ok()?;
            (offset > *self.fetch.offsets.get(&partition)?).then_some((partition, offset))
        });
        passed.collect()
    }

    fn missing_offset(&self) -> String {
        let missing =
            self.next.iter().find_map(|(partition, next)| match self.bounds(*partition) {
                Ok((first, end)) if (first..=end).contains(next) => None,
                Ok((first, end)) => Some(format!(
                    "partition {partition} lacks offset {next}; `consumer seek` can continue at an \
                 offset from {first} to {end}"
                )),
                Err(error) => Some(error),
            });
        missing.unwrap_or_else(|| self.explain("the broker has rejected an offset".to_owned()))
    }

    fn explain(&self, error: String) -> String {
        // The reports of failed connections wait in the client's queue.
        let until = Instant::now() + WAIT;
        while Instant::now() < until && matches!(self.client.poll(WAIT / 50), Some(Err(_))) {}
        self.client.context().explain(error)
    }
}
