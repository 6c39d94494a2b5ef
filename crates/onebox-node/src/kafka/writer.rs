//! Writes events to a topic, as CloudEvents in the structured mode.
//!
//! Invariant: no record reaches a partition after an earlier one of that partition has failed.

use std::time::{Duration, Instant};

use murmur2::{KAFKA_SEED, murmur2};
use onebox_replica::capabilities::deliveries::dispatcher::{Failure, FailureKind, Produce};
use onebox_service::delivery::BATCH_BYTES;
use rdkafka::ClientConfig;
use rdkafka::admin::{AdminClient, AdminOptions, ResourceSpecifier};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use tokio::runtime::Handle;

use super::acknowledged::WrittenRecord;
use super::connection::{BROKER_TIMEOUT, Reports, count_partitions, failure};
use super::records::{CONTENT_TYPE, SERIES, STRUCTURED_JSON};
use crate::machine::mutex::lock;

/// The time within which the brokers must acknowledge a batch.
const WRITE_TIMEOUT: Duration = Duration::from_secs(15);
/// The pause between two polls for reports. A poll with a timeout would spin, and not end early.
const POLL_INTERVAL: Duration = Duration::from_millis(1);
/// The time after which a batch counts the partitions again.
const COUNT_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Writer {
    client: BaseProducer<Reports>,
    partitions: u32,
    counted_at: Instant,
}

impl Writer {
    pub(super) fn open(
        shared: &ClientConfig,
        topic: &str,
        compression: &str,
    ) -> Result<Writer, Failure> {
        let mut config = shared.clone();
        config
            .set("enable.idempotence", "true")
            .set("enable.gapless.guarantee", "true")
            // That guarantee does not cover a record that times out on its own.
            .set("message.timeout.ms", "0")
            // A broker can accept the second request of a new producer without the first.
            .set("max.in.flight", "1")
            .set("compression.type", compression.to_lowercase())
            // The limit of the topic decides.
            .set("message.max.bytes", "100000000")
            // That limit applies to a whole request, which the client never splits.
            .set("batch.size", "131072")
            .set("linger.ms", "1");
        let client = config.create_with_context(Reports::default()).map_err(failure)?;
        let mut writer = Writer { client, partitions: 0, counted_at: Instant::now() };
        writer.count_again(topic)?;
        let config = shared.clone();
        let topic = topic.to_owned();
        // No batch waits for the warning.
        Handle::current().spawn_blocking(move || warn_if_compacted(&config, &topic));
        Ok(writer)
    }

    /// Returns the number of partitions. A number that would change the subscription is up to date.
    pub(super) fn count_partitions(&mut self, batch: &Produce) -> Result<u32, Failure> {
        if self.counted_at.elapsed() > COUNT_INTERVAL
            || batch.partition_counts(self.partitions).is_err()
        {
            self.count_again(&batch.topic)?;
        }
        Ok(self.partitions)
    }

    fn count_again(&mut self, topic: &str) -> Result<(), Failure> {
        self.partitions =
            count_partitions(self.client.client(), topic).map_err(|error| self.explain(error))?;
        self.counted_at = Instant::now();
        Ok(())
    }

    /// Returns after all in-sync replicas have all records. After an error, drop the writer.
    pub(super) fn write(
        &self,
        batch: &Produce,
        partition_counts: &[u32],
    ) -> Result<Vec<WrittenRecord>, Failure> {
        let Produce { topic, series, records, .. } = batch;
        for ((key, event), count) in records.iter().zip(partition_counts) {
            // The Java client selects the same partition for a key.
            let partition = (murmur2(key.as_bytes(), KAFKA_SEED) & 0x7fff_ffff) % count;
            let headers = OwnedHeaders::new()
                .insert(Header { key: CONTENT_TYPE, value: Some(STRUCTURED_JSON) })
                .insert(Header { key: SERIES, value: Some(series) });
            let record = BaseRecord::to(topic).key(key).payload(&event.json[..]).headers(headers);
            self.client
                .send(record.partition(partition.cast_signed()))
                .map_err(|(error, _)| self.explain_write(batch, &error))?;
        }
        let started = Instant::now();
        let mut written = Vec::new();
        while written.len() < records.len() {
            if started.elapsed() > WRITE_TIMEOUT {
                return Err(self.explain("the brokers have not acknowledged it".to_owned()));
            }
            self.client.poll(Duration::ZERO);
            let results = std::mem::take(&mut *lock(&self.client.context().deliveries));
            if results.is_empty() {
                std::thread::sleep(POLL_INTERVAL);
            }
            for result in results {
                written.push(result.map_err(|error| self.explain_write(batch, &error))?);
            }
        }
        Ok(written)
    }

    fn explain_write(&self, batch: &Produce, error: &KafkaError) -> Failure {
        let is_too_large = matches!(
            error.rdkafka_error_code(),
            Some(RDKafkaErrorCode::MessageSizeTooLarge | RDKafkaErrorCode::MessageBatchTooLarge)
        );
        match &batch.records[..] {
            _ if !is_too_large => self.explain(error.to_string()),
            [(_, event)] => {
                let bytes = event.json.len();
                let error = format!("it has {bytes} bytes; raise max.message.bytes of the topic");
                Failure::new(FailureKind::Rejected, error)
            }
            _ => failure(format!(
                "its batch is too large; raise max.message.bytes of the topic to {}",
                2 * BATCH_BYTES
            )),
        }
    }

    fn explain(&self, error: String) -> Failure {
        self.client.poll(20 * POLL_INTERVAL);
        failure(self.client.context().explain(error))
    }
}

fn warn_if_compacted(config: &ClientConfig, topic: &str) {
    if is_compacted(config, topic) == Some(true) {
        tracing::warn!(
            topic,
            "the topic is compacted, so its readers can miss all but the last event of each \
             key; set cleanup.policy=delete if they need all events"
        );
    }
}

/// Returns `None` if the broker does not reveal the settings of the topic.
fn is_compacted(config: &ClientConfig, topic: &str) -> Option<bool> {
    let admin: AdminClient<Reports> = config.create_with_context(Reports::default()).ok()?;
    let options = AdminOptions::new().request_timeout(Some(BROKER_TIMEOUT));
    let topics = [ResourceSpecifier::Topic(topic)];
    let described = Handle::current().block_on(admin.describe_configs(&topics, &options));
    let settings = described.ok()?.pop()?.ok()?;
    Some(settings.get("cleanup.policy")?.value.as_ref()?.contains("compact"))
}
