//! The configuration that all clients of librdkafka share, and the reports that they send.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::ops::Range;
use std::sync::Mutex;
use std::time::Duration;

use onebox_replica::capabilities::deliveries::dispatcher::{Failure, FailureKind};
use rdkafka::client::Client;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, ConsumerContext};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::producer::{DeliveryResult, ProducerContext};
use rdkafka::{ClientConfig, ClientContext, Message, Offset, Statistics, TopicPartitionList};

use super::acknowledged::WrittenRecord;
use crate::machine::mutex::lock;
use crate::settings::kafka::KafkaSettings;

/// The time within which a broker must respond to a read.
pub(super) const BROKER_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the configuration, after librdkafka has accepted it and has read its files.
pub(super) fn config(settings: &KafkaSettings) -> Result<ClientConfig, String> {
    let protocol = match (settings.sasl_mechanism.is_empty(), settings.tls) {
        (true, false) => "plaintext",
        (true, true) => "ssl",
        (false, false) => "sasl_plaintext",
        (false, true) => "sasl_ssl",
    };
    // The OpenSSL in the binary does not have the path of this system's authorities.
    let of_system = std::env::var("SSL_CERT_FILE").ok().filter(|it| settings.tls && !it.is_empty());
    let authority = match &settings.tls_authority[..] {
        "" => of_system.as_deref().unwrap_or("probe"),
        file => file,
    };
    let mechanism = settings.sasl_mechanism.to_uppercase();
    let properties = [
        ("client.id", "onebox"),
        ("socket.keepalive.enable", "true"),
        ("security.protocol", protocol),
        ("ssl.ca.location", authority),
        ("ssl.certificate.location", &settings.tls_certificate),
        ("ssl.key.location", &settings.tls_key),
        ("sasl.mechanism", &mechanism),
        ("sasl.username", &settings.sasl_username),
        ("sasl.password", &settings.sasl_password),
    ];
    let mut config = ClientConfig::new();
    for (name, value) in properties.into_iter().filter(|(_, value)| !value.is_empty()) {
        config.set(name, value);
    }
    // Without brokers, this client opens no connection.
    config.create::<BaseConsumer>().map_err(|error| format!("the settings of Kafka: {error}"))?;
    config
        .set("bootstrap.servers", Vec::from_iter(onebox_input::list(&settings.brokers)).join(","));
    Ok(config)
}

/// Returns the number of partitions of a topic.
pub(super) fn count_partitions(client: &Client<Reports>, topic: &str) -> Result<u32, String> {
    find_leaders(client, topic).map(|partitions| partitions.len() as u32)
}

/// Returns the leader of each partition of a topic, or a negative number.
pub(super) fn find_leaders(
    client: &Client<Reports>,
    topic: &str,
) -> Result<BTreeMap<u32, i32>, String> {
    let metadata = client.fetch_metadata(Some(topic), BROKER_TIMEOUT);
    let metadata = metadata.map_err(|_| "no broker responds")?;
    let topic = metadata.topics().first().ok_or("the broker has not described the topic")?;
    // Earlier failures of a connection no longer explain an error.
    lock(&client.context().cause).clear();
    match topic.error() {
        Some(error) => Err(RDKafkaErrorCode::from(error).to_string()),
        None if topic.partitions().is_empty() => Err("it has no partitions yet".to_owned()),
        None => {
            let partitions = topic.partitions().iter();
            Ok(partitions.map(|it| (it.id().cast_unsigned(), it.leader())).collect())
        }
    }
}

/// Returns a failure that a later attempt may not have.
pub(super) fn failure(error: impl Display) -> Failure {
    Failure::new(FailureKind::Temporary, error.to_string())
}

/// Returns true if a consumer continues after the error: it connects again, and needs no group.
pub(super) fn is_harmless(error: &KafkaError) -> bool {
    matches!(
        error.rdkafka_error_code(),
        Some(
            RDKafkaErrorCode::BrokerTransportFailure
                | RDKafkaErrorCode::AllBrokersDown
                | RDKafkaErrorCode::Resolve
                | RDKafkaErrorCode::GroupAuthorizationFailed
        )
    )
}

/// Lists partitions, each with an offset or a timestamp.
pub(super) fn partition_list(
    topic: &str,
    values: impl IntoIterator<Item = (u32, i64)>,
) -> Result<TopicPartitionList, Failure> {
    let mut list = TopicPartitionList::new();
    for (partition, value) in values {
        list.add_partition_offset(topic, partition.cast_signed(), Offset::from_raw(value))
            .map_err(failure)?;
    }
    Ok(list)
}

/// Returns the partitions of a list that have an offset.
pub(super) fn offsets_of(list: &TopicPartitionList) -> BTreeMap<u32, u64> {
    let offsets = list.elements().into_iter().filter_map(|it| {
        Some((it.partition().cast_unsigned(), u64::try_from(it.offset().to_raw()?).ok()?))
    });
    offsets.collect()
}

/// The end of a partition, as of the last statistics.
pub(super) struct End {
    /// The offsets from the first open transaction to the high watermark.
    pub(super) unstable: Range<u64>,
    /// The offset at which a fetch has last found no more records, or 0.
    pub(super) reached: u64,
}

/// Collects the reports of one client, while that client is polled.
#[derive(Default)]
pub(super) struct Reports {
    /// The last failure of a connection. A request itself only reports a timeout.
    cause: Mutex<String>,
    /// By partition.
    pub(super) ends: Mutex<BTreeMap<u32, End>>,
    /// The results of written records.
    pub(super) deliveries: Mutex<Vec<Result<WrittenRecord, KafkaError>>>,
}

impl Reports {
    /// Returns an error with its likely cause.
    pub(super) fn explain(&self, error: impl Display) -> String {
        match lock(&self.cause).as_str() {
            "" => error.to_string(),
            cause => format!("{error}: {cause}"),
        }
    }
}

impl ClientContext for Reports {
    fn log(&self, _: RDKafkaLogLevel, facility: &str, message: &str) {
        tracing::debug!(facility, "librdkafka: {message}");
    }

    fn stats(&self, statistics: Statistics) {
        let partitions = statistics.topics.values().flat_map(|topic| topic.partitions.values());
        lock(&self.ends).extend(partitions.filter_map(|it| {
            let unstable = u64::try_from(it.ls_offset).ok()?..u64::try_from(it.hi_offset).ok()?;
            let reached = u64::try_from(it.eof_offset).unwrap_or(0);
            Some((u32::try_from(it.partition).ok()?, End { unstable, reached }))
        }));
    }

    fn error(&self, error: KafkaError, reason: &str) {
        if !matches!(
            error.rdkafka_error_code(),
            Some(RDKafkaErrorCode::AllBrokersDown | RDKafkaErrorCode::PartitionEOF)
        ) {
            // With its duration, each failure would be a new error, which costs a log entry.
            *lock(&self.cause) = reason.split(" (after ").next().unwrap_or_default().to_owned();
        }
    }
}

impl ConsumerContext for Reports {}

impl ProducerContext for Reports {
    type DeliveryOpaque = ();

    fn delivery(&self, result: &DeliveryResult<'_>, (): ()) {
        let written = result.as_ref().map(|it| WrittenRecord {
            partition: it.partition().cast_unsigned(),
            offset: it.offset(),
        });
        lock(&self.deliveries).push(written.map_err(|it| it.0.clone()));
    }
}
