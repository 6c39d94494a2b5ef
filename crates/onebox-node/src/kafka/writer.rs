//! Writes events to a topic, as CloudEvents in the structured mode.
//!
//! Invariant: no record reaches a partition after an earlier one of that partition has failed.

use std::time::{Duration, Instant};

use onebox_replica::capabilities::deliveries::dispatcher::Produce;
use rdkafka::ClientConfig;
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};

use super::connection::{Reports, count_partitions};
use super::records::{CONTENT_TYPE, SERIES, STRUCTURED_JSON};
use crate::machine::mutex::lock;

/// The time within which the brokers must acknowledge a batch.
const WRITE_TIMEOUT: Duration = Duration::from_secs(15);
/// The pause between two polls for reports. A poll with a timeout would spin, and not end early.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

pub(super) struct Writer(BaseProducer<Reports>);

impl Writer {
    pub(super) fn open(mut config: ClientConfig, topic: &str) -> Result<Writer, String> {
        config
            .set("enable.idempotence", "true")
            .set("enable.gapless.guarantee", "true")
            // That guarantee does not cover a record that times out on its own.
            .set("message.timeout.ms", "0")
            // A broker can accept the second request of a new producer without the first.
            .set("max.in.flight", "1")
            // The Java client selects the same partition for a key.
            .set("partitioner", "murmur2")
            .set("compression.type", "lz4")
            // The limit of the topic decides.
            .set("message.max.bytes", "100000000")
            // That limit applies to a whole request, which the client never splits.
            .set("batch.size", "131072")
            .set("linger.ms", "1");
        let writer =
            Writer(config.create_with_context(Reports::default()).map_err(|it| it.to_string())?);
        count_partitions(writer.0.client(), topic).map_err(|error| writer.explain(error))?;
        Ok(writer)
    }

    /// Returns after all in-sync replicas have all records. After an error, drop the writer.
    pub(super) fn write(&self, Produce { topic, series, records }: &Produce) -> Result<(), String> {
        for (key, event) in records {
            let headers = OwnedHeaders::new()
                .insert(Header { key: CONTENT_TYPE, value: Some(STRUCTURED_JSON) })
                .insert(Header { key: SERIES, value: Some(series) });
            let record = BaseRecord::to(topic).key(key).payload(&event.json[..]).headers(headers);
            self.0.send(record).map_err(|(error, _)| self.explain(error.to_string()))?;
        }
        let (started, mut written) = (Instant::now(), 0);
        while written < records.len() {
            if started.elapsed() > WRITE_TIMEOUT {
                return Err(self.explain("the brokers have not acknowledged it".to_owned()));
            }
            self.0.poll(Duration::ZERO);
            let results = std::mem::take(&mut *lock(&self.0.context().deliveries));
            if results.is_empty() {
                std::thread::sleep(POLL_INTERVAL);
            }
            for result in results {
                result.map_err(|error| self.explain(error.to_string()))?;
                written += 1;
            }
        }
        Ok(())
    }

    fn explain(&self, error: String) -> String {
        self.0.poll(20 * POLL_INTERVAL);
        self.0.context().explain(error)
    }
}
