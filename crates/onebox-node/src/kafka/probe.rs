//! Looks up offsets and single records of a topic. It has a client of its own, because a request
//! would otherwise wait behind a fetch, and a seek would discard the records that were read ahead.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::ops::Range;
use std::time::{Duration, Instant};

use onebox_replica::capabilities::deliveries::dispatcher::Failure;
use onebox_replica::capabilities::deliveries::topic_reader::{ByPartition, FINGERPRINTS_MAX};
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::KafkaError;
use rdkafka::message::BorrowedMessage;
use rdkafka::{ClientConfig, Message};

use super::connection::{
    BROKER_TIMEOUT, Reports, failure, find_leaders, is_harmless, offsets_of, partition_list,
};

/// In a request for offsets, this timestamp selects the oldest record.
const EARLIEST: i64 = -2;
/// This timestamp selects the last stable offset.
const LATEST: i64 = -1;
/// The time for which an error waits for the next report of a connection.
const REPORT_WAIT: Duration = Duration::from_millis(10);
/// The wait for a leader that has failed before. No partition is read meanwhile.
const RETRY_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct Probe {
    client: BaseConsumer<Reports>,
    topic: String,
    /// The partitions that the last [`Probe::bounds`] has left out.
    pub(super) leaderless: Vec<u32>,
}

impl Probe {
    pub(super) fn open(mut config: ClientConfig, topic: &str) -> Result<Probe, Failure> {
        config
            .set("auto.offset.reset", "earliest")
            .set("enable.partition.eof", "true")
            .set("fetch.wait.max.ms", "1")
            // A broker returns a larger batch of records, too.
            .set("max.partition.fetch.bytes", "65536");
        let client = config.create_with_context(Reports::default()).map_err(failure)?;
        Ok(Probe { client, topic: topic.to_owned(), leaderless: Vec::new() })
    }

    pub(super) fn bounds(&mut self) -> Result<ByPartition<Range<u64>>, Failure> {
        // Reports would pile up in a client that never reads a record.
        while self.client.poll(Duration::ZERO).is_some() {}
        let leaders =
            find_leaders(self.client.client(), &self.topic).map_err(|it| self.explain(it))?;
        let (mut bounds, mut failed) = (ByPartition::new(), None);
        // Kafka can name a leader that this node does not reach, which must not stop the others.
        for leader in BTreeSet::from_iter(leaders.values().filter(|it| **it >= 0)) {
            let led = Vec::from_iter(leaders.keys().copied().filter(|it| leaders[it] == *leader));
            let has_failed = led.iter().all(|it| self.leaderless.contains(it));
            match self.bounds_of(led, if has_failed { RETRY_TIMEOUT } else { BROKER_TIMEOUT }) {
                Ok(found) => bounds.extend(found),
                Err(failure) => failed = Some(failure),
            }
        }
        self.leaderless = leaders.into_keys().filter(|it| !bounds.contains_key(it)).collect();
        failed.filter(|_| bounds.is_empty()).map_or(Ok(bounds), Err)
    }

    fn bounds_of(&self, led: Vec<u32>, wait: Duration) -> Result<ByPartition<Range<u64>>, Failure> {
        let starts = self.list_all(&led, EARLIEST, wait)?;
        let ends = self.list_all(&led, LATEST, wait)?;
        let bounds = led.into_iter().map(|it| match starts.get(&it).zip(ends.get(&it)) {
            Some((start, end)) => Ok((it, *start..*end)),
            None => Err(failure(format!("partition {it} has no offsets yet"))),
        });
        bounds.collect()
    }

    pub(super) fn first_after(
        &self,
        times_ms: &ByPartition<u64>,
    ) -> Result<ByPartition<u64>, Failure> {
        self.list_offsets(
            times_ms.iter().map(|(it, ms)| (*it, ms.cast_signed().saturating_add(1))),
            BROKER_TIMEOUT,
        )
    }

    /// Converts the first records of each range.
    pub(super) fn read<T>(
        &self,
        ranges: &ByPartition<Range<u64>>,
        convert: impl Fn(&BorrowedMessage<'_>) -> T,
    ) -> Result<ByPartition<Vec<T>>, Failure> {
        let mut found = ByPartition::from_iter(ranges.keys().map(|it| (*it, Vec::new())));
        let mut open = ranges.clone();
        open.retain(|_, range| !range.is_empty());
        if open.is_empty() {
            return Ok(found);
        }
        let starts = open.iter().map(|(partition, range)| (*partition, range.start.cast_signed()));
        self.client.incremental_assign(&partition_list(&self.topic, starts)?).map_err(failure)?;
        let mut until = Instant::now() + BROKER_TIMEOUT;
        while let Some(&awaited) = open.keys().next() {
            let left = until.checked_duration_since(Instant::now());
            let finished = match left.and_then(|left| self.client.poll(left)) {
                None => return Err(self.explain(format!("partition {awaited} does not respond"))),
                Some(Ok(message)) => {
                    let partition = message.partition().cast_unsigned();
                    let offset = message.offset().cast_unsigned();
                    if let Some(range) = open.get(&partition).filter(|it| it.contains(&offset)) {
                        let records = found.entry(partition).or_default();
                        records.push(convert(&message));
                        if offset + 1 < range.end && records.len() < FINGERPRINTS_MAX {
                            continue;
                        }
                    }
                    partition
                }
                Some(Err(KafkaError::PartitionEOF(partition))) => partition.cast_unsigned(),
                Some(Err(error)) if is_harmless(&error) => continue,
                Some(Err(error)) => return Err(self.explain(error)),
            };
            if open.remove(&finished).is_some() {
                let partition = partition_list(&self.topic, [(finished, 0)])?;
                self.client.incremental_unassign(&partition).map_err(failure)?;
                until = Instant::now() + BROKER_TIMEOUT;
            }
        }
        Ok(found)
    }

    fn list_all(
        &self,
        partitions: &[u32],
        time: i64,
        wait: Duration,
    ) -> Result<ByPartition<u64>, Failure> {
        let began = Instant::now();
        let all = self.list_offsets(partitions.iter().map(|partition| (*partition, time)), wait);
        if began.elapsed() >= wait || all.as_ref().is_ok_and(|all| all.len() == partitions.len()) {
            return all;
        }
        // The mock cluster of kcat responds correctly only for one partition at a time.
        let mut all = ByPartition::new();
        for &partition in partitions {
            all.extend(self.list_offsets(std::iter::once((partition, time)), wait)?);
        }
        Ok(all)
    }

    fn list_offsets(
        &self,
        times: impl Iterator<Item = (u32, i64)>,
        wait: Duration,
    ) -> Result<ByPartition<u64>, Failure> {
        let times = partition_list(&self.topic, times)?;
        if times.count() == 0 {
            return Ok(ByPartition::new());
        }
        let offsets = self.client.offsets_for_times(times, wait).map_err(|it| self.explain(it))?;
        for offset in offsets.elements() {
            offset
                .error()
                .map_err(|it| failure(format!("partition {}: {it}", offset.partition())))?;
        }
        Ok(offsets_of(&offsets))
    }

    fn explain(&self, error: impl Display) -> Failure {
        // The reports of failed connections wait in the client's queue.
        let until = Instant::now() + 50 * REPORT_WAIT;
        while Instant::now() < until && matches!(self.client.poll(REPORT_WAIT), Some(Err(_))) {}
        failure(self.client.context().explain(error))
    }
}
