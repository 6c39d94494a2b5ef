//! The configuration that all clients of librdkafka share, and the reports that they send.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Mutex;
use std::time::Duration;

use rdkafka::client::Client;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, ConsumerContext};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::producer::{DeliveryResult, ProducerContext};
use rdkafka::{ClientConfig, ClientContext, Statistics};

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
    let authority =
        if settings.tls_authority.is_empty() { "probe" } else { &settings.tls_authority };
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
    let metadata = client.fetch_metadata(Some(topic), BROKER_TIMEOUT);
    let metadata = metadata.map_err(|_| "no broker responds")?;
    let topic = metadata.topics().first().ok_or("the broker has not described the topic")?;
    // Earlier failures of a connection no longer explain an error.
    lock(&client.context().cause).clear();
    match topic.error() {
        Some(error) => Err(RDKafkaErrorCode::from(error).to_string()),
        None => Ok(topic.partitions().len() as u32),
    }
}

/// Collects the reports of one client, while that client is polled.
#[derive(Default)]
pub(super) struct Reports {
    /// The last failure of a connection. A request itself only reports a timeout.
    cause: Mutex<String>,
    /// The offset after the last committed record of each partition.
    pub(super) ends: Mutex<BTreeMap<u32, u64>>,
    /// The results of written records.
    pub(super) deliveries: Mutex<Vec<Result<(), KafkaError>>>,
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
            u32::try_from(it.partition).ok().zip(u64::try_from(it.ls_offset).ok())
        }));
    }

    fn error(&self, error: KafkaError, reason: &str) {
        if error.rdkafka_error_code() != Some(RDKafkaErrorCode::AllBrokersDown) {
            // With its duration, each failure would be a new error, which costs a log entry.
            *lock(&self.cause) = reason.split(" (after ").next().unwrap_or_default().to_owned();
        }
    }
}

impl ConsumerContext for Reports {}

impl ProducerContext for Reports {
    type DeliveryOpaque = ();

    fn delivery(&self, result: &DeliveryResult<'_>, (): ()) {
        lock(&self.deliveries).push(result.as_ref().map(|_| ()).map_err(|it| it.0.clone()));
    }
}
