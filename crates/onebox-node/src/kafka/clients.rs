//! Keeps the clients of librdkafka between actions, and closes those that are no longer used.
//!
//! Invariant: one action at a time uses a client, and a client that has failed is closed.

use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use onebox_replica::capabilities::deliveries::dispatcher::{Failure, Fetch, Produce};
use onebox_replica::capabilities::deliveries::topic_reader::TopicReader;
use onebox_service::Service;
use onebox_service::kafka::FetchedRecords;
use prost_reflect::DescriptorPool;
use rdkafka::ClientConfig;

use super::acknowledged::Acknowledged;
use super::reader::Reader;
use super::records::Decoder;
use super::writer::Writer;
use super::{Brokers, connection};
use crate::machine::mutex::lock;
use crate::machine::per_schema::PerSchema;
use crate::settings::kafka::KafkaSettings;

/// Kafka consumers, and also producers, that a node keeps connected between two batches.
const IDLE_KAFKA_CLIENTS_MAX: usize = 128;
/// The time after which an unused client is closed, for example on a former leader.
const IDLE_TIME: Duration = Duration::from_secs(60);

pub(super) struct Clients {
    settings: KafkaSettings,
    config: ClientConfig,
    descriptors: PerSchema<DescriptorPool>,
    /// By topic.
    writers: Idle<Writer>,
    acknowledged: Acknowledged,
    /// By consumer and topic.
    readers: Idle<Reader>,
}

impl Clients {
    pub(super) fn start(settings: &KafkaSettings) -> Result<Arc<Clients>, String> {
        let clients = Arc::new(Clients {
            settings: settings.clone(),
            config: connection::config(settings)?,
            descriptors: PerSchema::default(),
            writers: Idle(Mutex::default()),
            acknowledged: Acknowledged::default(),
            readers: Idle(Mutex::default()),
        });
        let weak = Arc::downgrade(&clients);
        let close_unused = move || {
            while let Some(clients) = weak.upgrade() {
                clients.writers.close_unused();
                clients.readers.close_unused();
                drop(clients);
                thread::sleep(IDLE_TIME / 4);
            }
        };
        let spawned = thread::Builder::new().name("kafka".to_owned()).spawn(close_unused);
        spawned.map(|_| clients).map_err(|error| format!("cannot start a thread: {error}"))
    }
}

impl Brokers for Clients {
    fn produce(&self, batch: &Produce) -> Result<(), Failure> {
        let Produce { topic, series, records, .. } = batch;
        let failed = |failure: Failure| {
            let first = records.first().map(|(_, event)| event.position()).unwrap_or_default();
            let error = format!("cannot write the event {first} to {topic}: {}", failure.error);
            Failure { error, ..failure }
        };
        let mut writer = match self.writers.take(topic) {
            Some(writer) => writer,
            None => {
                Writer::open(&self.config, topic, &self.settings.compression).map_err(failed)?
            }
        };
        let partitions = writer.count_partitions(batch).map_err(failed)?;
        let counts = batch.partition_counts(partitions);
        if let Ok(counts) = &counts {
            let mut offsets = self.acknowledged.get(series);
            let written = writer.write(batch, counts).map_err(failed)?;
            if let Some(partition) = offsets.advance(&written, partitions) {
                tracing::warn!(
                    %topic,
                    partition,
                    %series,
                    "the topic has lost acknowledged events, because it was truncated or created \
                     again; if its readers lack them, write them again with `subscription seek`"
                );
            }
            self.acknowledged.put(series, offsets);
        }
        self.writers.put(topic, writer);
        counts.map(drop)
    }

    fn fetch(&self, service: &dyn Service, fetch: &Fetch) -> Result<FetchedRecords, String> {
        let topic = &fetch.row.topic;
        let failed = |failure: Failure| format!("cannot read {topic}: {}", failure.error);
        let descriptors = &self.descriptors.get(service.schema(), |schema| {
            DescriptorPool::decode(schema.descriptors).unwrap_or_default()
        });
        let decoder = Decoder::new(service, descriptors, &fetch.row.methods)?;
        let key = format!("{}/{topic}", fetch.consumer);
        let mut reader = match self.readers.take(&key) {
            Some(reader) => reader,
            None => {
                let state =
                    TopicReader::new(self.settings.open_transaction_ms_max.saturating_mul(1_000));
                Reader::open(self.config.clone(), topic, state).map_err(failed)?
            }
        };
        let fetched = reader.read(fetch, &decoder).map_err(failed)?;
        self.readers.put(&key, reader);
        Ok(fetched)
    }
}

/// Clients with their keys and the times of their last use. Closing a client blocks, so it happens
/// outside of the lock.
struct Idle<C>(Mutex<Vec<(String, Instant, C)>>);

impl<C> Idle<C> {
    fn take(&self, key: &str) -> Option<C> {
        let mut all = lock(&self.0);
        let position = all.iter().rposition(|(other, ..)| other == key)?;
        Some(all.remove(position).2)
    }

    fn put(&self, key: &str, client: C) {
        let mut all = lock(&self.0);
        if all.len() < IDLE_KAFKA_CLIENTS_MAX {
            all.push((key.to_owned(), Instant::now(), client));
        }
    }

    fn close_unused(&self) {
        let unused = Vec::from_iter(lock(&self.0).extract_if(.., |it| it.1.elapsed() > IDLE_TIME));
        drop(unused);
    }
}
