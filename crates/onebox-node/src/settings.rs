//! The settings of a node. Their sources, in order of increasing priority: defaults, a TOML file,
//! `ONEBOX_*` environment variables, flags.
//!
//! To add a setting, add its field to [`Settings`]. The field's name gives the name in the file and
//! the variable, and its doc comment is the text of `--help`.

#![allow(missing_docs, reason = "some items are public only for onebox-tools")]

pub(crate) mod addresses;
mod checks;
pub(crate) mod kafka;
mod memory;
pub(crate) mod peer_tls;
mod replicas;
pub(crate) mod sources;
mod spellings;
pub mod staging;

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;

use onebox_gateway::{GatewaySettings, declare_settings};
use onebox_replica::{AckPolicy, Durability, Limits};
use serde::{Deserialize, Serialize};

use crate::exit::StartError;
use crate::outgoing_http::ProxyUse;
use crate::settings::kafka::KafkaSettings;
use crate::settings::peer_tls::PeerTls;

/// The format of the node's log messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// Text on a terminal, JSON otherwise.
    Auto,
    /// Text.
    Text,
    /// One JSON object per line.
    Json,
}

/// When the leader responds to a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum AckPolicySetting {
    /// A majority of the voters has synced the write.
    Committed,
    /// A majority of the voters has also applied the write, with the same result.
    Applied,
    /// A majority of the voters has also run the feature, with the same events and response.
    Executed,
}

impl TryFrom<AckPolicySetting> for AckPolicy {
    type Error = String;

    fn try_from(setting: AckPolicySetting) -> Result<AckPolicy, String> {
        Ok(match setting {
            AckPolicySetting::Committed => AckPolicy::Committed,
            AckPolicySetting::Applied => AckPolicy::Applied,
            AckPolicySetting::Executed => {
                AckPolicy::Executed { build: crate::machine::build_id::build_id()? }
            }
        })
    }
}

/// When a node acknowledges a log entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DurabilitySetting {
    /// The node has synced the entry.
    Disk,
    /// The node has the entry in memory.
    Memory,
}

impl From<DurabilitySetting> for Durability {
    fn from(setting: DurabilitySetting) -> Durability {
        match setting {
            DurabilitySetting::Disk => Durability::Disk,
            DurabilitySetting::Memory => Durability::Memory,
        }
    }
}

/// The largest number of partitions. On every node, each partition has at least five threads and
/// its own log.
pub const PARTITIONS_MAX: u32 = onebox_replica::capabilities::growth::PARTITIONS_MAX;

declare_settings! {
    /// The settings of a node. [`SETTINGS`] lists them for operators.
    pub struct Settings {
        /// directory for the log, the checkpoint and the history
        data: PathBuf = PathBuf::from("./data"),
        /// address for HTTP and gRPC clients
        listen: SocketAddr = SocketAddr::from(([127, 0, 0, 1], 8080)),
        /// address for the other nodes of a cluster, like 10.0.0.7:7400; empty for a single node
        peer_listen: String = String::new(),
        /// address that other nodes use to reach this one, if it differs from peer_listen; with
        /// TLS, the certificate must name its host
        peer_address: String = String::new(),
        /// name of the machine, rack or room; at most one node with the same host becomes a voter
        host: String = String::new(),
        /// name of the availability zone; with replicas, each partition spreads over the zones
        zone: String = String::new(),
        /// the zone whose nodes lead, unless they are slow or down; the same on all nodes
        leader_zone: String = String::new(),
        /// number of nodes that hold each partition, equal on all nodes; 0 for every node
        replicas: usize = 0,
        /// partitions with another number of replicas, like 2=5,7=5; equal on all nodes
        partition_replicas: String = String::new(),
        /// with replicas: seconds without a response after which other nodes get a node's replicas
        node_lost_after_seconds: u64 = 600,
        /// with replicas: milliseconds before each move of a replica that only improves the balance
        rebalance_interval_ms: u64 = 1_000,
        /// with replicas: bytes per second at which a node receives a new replica; at least 4 MiB
        rebalance_bytes_per_second: u64 = 64 << 20,
        /// whether this node becomes a voter after it has joined a cluster
        vote: bool = true,
        /// whether administrators can inject faults, as in `demo`; never in production
        chaos: bool = false,
        /// number of partitions of a new cluster, each with its own log, writer and leader; it
        /// does not count those of `cluster add-partitions`; 0 for one partition
        partitions: u32 = 0,
        /// peer addresses of all nodes, separated by commas, with or without that of this node; a
        /// new node joins their cluster
        peers: String = String::new(),
        /// allow connections between nodes without TLS; anyone on the network can read and forge
        /// them
        peer_clear_text: bool = false,
        /// milliseconds between two heartbeats; a new leader is elected 5 to 10 heartbeats after
        /// the old one fails
        heartbeat_ms: u64 = 50,
        /// when to respond to a write: committed (a majority of the voters has synced it), applied
        /// (a majority has also computed the same state) or executed (a majority has also run the
        /// feature with the same result)
        ack_policy: AckPolicySetting = AckPolicySetting::Committed,
        /// when this node acknowledges a write: disk (after the sync) or memory (before the sync,
        /// with four or more voters; writes can be lost if a majority fails at the same time)
        durability: DurabilitySetting = DurabilitySetting::Disk,
        /// format of the node's log messages: text, json, or auto (text on a terminal)
        log_format: LogFormat = LogFormat::Auto,
        /// error, warn, info or debug; also per module: info,onebox_gateway=debug
        log_level: String = "info".to_owned(),
        /// threads that serve the network; 0 for half the processors
        network_threads: usize = 0,
        /// threads that execute read-only requests
        query_threads: usize = 2,
        /// threads that prepare requests, for example by hashing passwords
        prepare_threads: usize = 2,
        /// for development: runs functions in an interpreter, and logs each row that they touch
        interpret_functions: bool = false,
        /// for development: adds this to the clock of a node without peers; log time never returns
        clock_ahead_seconds: u64 = 0,
        /// size of a log segment
        segment_bytes: u64 = 64 << 20,
        /// caches for rows, blocks and indexes; the default grows with cache_percent, and shrinks
        /// in a container below 1 GiB
        cache_bytes: usize = 256 << 20,
        /// share of the machine's or container's memory to which an unset cache_bytes grows
        cache_percent: u8 = 12,
        /// bytes of changed rows that start a flush to the checkpoint; shrinks like cache_bytes
        flush_bytes: usize = 64 << 20,
        /// bytes of changed rows at which writes wait for a flush; shrinks like cache_bytes
        dirty_bytes_max: usize = Limits::default().dirty_bytes_max,
        /// bytes of log after the checkpoint that start a flush; limits the duration of a restart
        log_replay_bytes_max: u64 = Limits::default().log_replay_bytes_max,
        /// free bytes of the disk below which writes are refused
        disk_free_min: u64 = Limits::default().disk_free_min,
        /// directory of the keyring, outside of data; empty for that of `keyring setup`, or none
        keyring: String = String::new(),
        /// file that `cluster init` copies into an empty directory keyring; other nodes fetch theirs
        keyring_first: String = String::new(),
        /// source of the keyring's master key: file:PATH, env:VARIABLE or command:COMMAND
        master_key: String = String::new(),
        /// for tests: lets a service store personal values without a keyring
        without_keyring: bool = false,
        /// object store for the log and for checkpoints: s3://BUCKET/PREFIX, gs://, az:// or
        /// file:///PATH; the same on all nodes; empty to keep all events on the nodes
        archive: String = String::new(),
        /// milliseconds between two uploads; the loss of all nodes loses the writes since the last
        /// one
        archive_interval_ms: u64 = 10_000,
        /// bytes of log between two archived checkpoints, unless the last checkpoint is larger
        archive_checkpoint_bytes: u64 = 1 << 30,
        /// reads and refusals to archive for `replay`, per upload, method and result; 0 for none
        archive_samples: u32 = 2,
        /// bytes of archived entries that stay on the disk, for each partition
        history_bytes: u64 = 1 << 30,
        /// number of requests that wait for execution
        queue_requests_max: usize = Limits::default().queue_requests_max,
        /// bytes of the requests that wait for execution
        queue_bytes_max: usize = Limits::default().queue_bytes_max,
        /// number of tenants in one partition
        tenants_max: u64 = Limits::default().tenants_max,
        /// number of stored idempotency keys per tenant
        idempotency_keys_max: u64 = Limits::default().idempotency_keys_max,
        /// seconds for which an idempotency key and its response are stored
        idempotency_retention_seconds: u64 = Limits::default().idempotency_retention / 1_000_000,
        /// days by which the clock may be ahead of the last write when a node starts; otherwise the
        /// service keeps the time of the last write, because a wrong clock could not be corrected
        /// later
        clock_leap_days_max: u64 = Limits::default().clock_leap_max / DAY_MICROS,
        /// services that this one follows or sends messages to, like ledger=https://10.0.0.7:8080,
        /// separated by commas; repeat a name for each of its nodes
        services: String = String::new(),
        /// API keys for these services, like ledger=KEY, separated by commas
        service_tokens: String = String::new(),
        /// base URLs of outside calls, like bank=https://api.bank.example, separated by commas
        endpoints: String = String::new(),
        /// secrets for these endpoints, like bank=KEY; sent as bearer tokens by default
        endpoint_tokens: String = String::new(),
        /// further headers, like bank=Api-Version: 2; {token} inserts the token, and {key} the
        /// idempotency key
        endpoint_headers: String = String::new(),
        /// OAuth client credentials, like bank=url: /oauth/token,bank=client_id: ID; the token of
        /// the endpoint is then the client's secret
        endpoint_oauth: String = String::new(),
        /// time limits of one attempt, like bank=5s; 30s for other endpoints
        endpoint_timeouts: String = String::new(),
        /// attempts in progress on this node, like bank=20; 300 for other endpoints
        endpoint_concurrency: String = String::new(),
        /// when https requests use HTTPS_PROXY: always, never, or fallback (after a direct
        /// connection has failed)
        use_proxy: ProxyUse = ProxyUse::Fallback,
        /// milliseconds within which a webhook must respond
        webhook_timeout_ms: u64 = 15_000,
        /// fire no timers and deliver nothing from the start until `resume`
        start_paused: bool = false,
        /// losses that the start of a Rust build accepts, like timers:Bill, separated by commas
        accept_loss: String = String::new(),
        /// milliseconds from which the trace of a successful request is kept
        trace_slow_ms: u64 = 50,
        /// OTLP/HTTP collector for traces, like http://127.0.0.1:4318
        otlp_endpoint: String = String::new(),
        /// headers for the collector, like x-api-key=KEY, separated by commas
        otlp_headers: String = String::new(),
    }
    tables {
        /// TLS between nodes.
        peer_tls: PeerTls,
        /// The port for clients.
        gateway: GatewaySettings,
        /// The connections to Kafka.
        kafka: KafkaSettings,
    }
}

/// The microseconds of a day.
const DAY_MICROS: u64 = 24 * 3_600_000_000;

/// The description of one setting.
#[derive(Debug, Clone, Copy)]
pub struct SettingDoc {
    /// The name in the settings file, with a prefix like `gateway.` for settings in a table.
    pub name: &'static str,
    /// The meaning of the setting.
    pub about: &'static str,
}

impl SettingDoc {
    /// Returns the default value as the settings file would contain it.
    pub fn default_value(&self) -> String {
        let defaults = toml::Table::try_from(Settings::default())
            .expect("the default settings should be valid TOML");
        let value = match self.name.split_once('.') {
            None => defaults.get(self.name),
            Some((group, field)) => defaults.get(group).and_then(|group| group.get(field)),
        };
        value.map_or_else(String::new, |value| {
            value.as_str().map_or_else(|| value.to_string(), str::to_owned)
        })
    }
}

/// All settings, in the order of `--help`.
pub const SETTINGS: &[SettingDoc] = &{
    let mut all = [SettingDoc { name: "", about: "" }; Settings::COUNT];
    let tables = Settings::TABLES;
    let (mut table, mut field, mut position) = (0, 0, 0);
    while position < all.len() {
        let (name, about) = tables[table][field];
        all[position] = SettingDoc { name, about };
        (position, field) = (position + 1, field + 1);
        if field == tables[table].len() {
            (table, field) = (table + 1, 0);
        }
    }
    all
};

/// An invalid setting.
#[derive(Debug, PartialEq, Eq)]
pub struct SettingsError(pub String);

impl fmt::Display for SettingsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for SettingsError {}

impl From<SettingsError> for StartError {
    fn from(error: SettingsError) -> StartError {
        StartError::Other(error.0)
    }
}

impl Settings {
    /// Returns the addresses in `peers`.
    pub fn peers(&self) -> impl Iterator<Item = &str> {
        onebox_input::list(&self.peers)
    }

    /// Returns the address for other nodes, or `None` for a node without a cluster.
    ///
    /// # Errors
    /// `peer_listen` is not an address.
    pub fn peer_listen_address(&self) -> Result<Option<SocketAddr>, SettingsError> {
        if self.peer_listen.is_empty() {
            return Ok(None);
        }
        let parsed = self.peer_listen.parse().map(Some);
        parsed.map_err(|_| {
            SettingsError(format!(
                "peer_listen {:?} is not an address like 10.0.0.7:7400",
                self.peer_listen
            ))
        })
    }

    /// Returns the limits of the replicas.
    pub fn limits(&self) -> Limits {
        Limits {
            dirty_bytes_max: self.dirty_bytes_max,
            log_replay_bytes_max: self.log_replay_bytes_max,
            disk_free_min: self.disk_free_min,
            queue_requests_max: self.queue_requests_max,
            queue_bytes_max: self.queue_bytes_max,
            tenants_max: self.tenants_max,
            idempotency_keys_max: self.idempotency_keys_max,
            idempotency_retention: self.idempotency_retention_seconds.saturating_mul(1_000_000),
            clock_leap_max: self.clock_leap_days_max.saturating_mul(DAY_MICROS),
            body_bytes_max: self.gateway.body_bytes_max,
            requires_keyring: self.requires_keyring(),
            prefers_to_lead: !self.zone.is_empty() && self.zone == self.leader_zone,
            ..Limits::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(variables: &[(&str, &str)], expected: Result<(), &str>) {
        let variables =
            variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        let read = Settings::from_sources(None, variables).and_then(|settings| settings.check());
        match (read, expected) {
            (Ok(()), Ok(())) => {}
            (Err(error), Err(words)) => assert!(error.0.contains(words), "{error}"),
            (read, expected) => panic!("{read:?} instead of {expected:?}"),
        }
    }

    #[test]
    fn every_setting_has_a_description() {
        let table = toml::Table::try_from(Settings::default()).unwrap();
        let mut names: Vec<String> = Vec::new();
        for (name, value) in &table {
            match value {
                toml::Value::Table(group) => {
                    names.extend(group.keys().map(|field| format!("{name}.{field}")))
                }
                _ => names.push(name.clone()),
            }
        }
        let mut described: Vec<&str> = SETTINGS.iter().map(|setting| setting.name).collect();
        names.sort();
        described.sort_unstable();
        assert_eq!(names, described);
    }

    #[test]
    fn the_lines_of_a_doc_comment_form_the_description() {
        let setting = SETTINGS.iter().find(|it| it.name == "peer_tls.names").unwrap();
        let expected = "hosts whose certificates may connect to this node, separated by commas; \
                        empty for the hosts in peers and the hosts of the known nodes";
        assert_eq!(setting.about, expected);
    }

    #[test]
    fn invalid_variables_are_named() {
        check(
            &[
                ("ONEBOX_LISTEN", "127.0.0.1:9"),
                ("ONEBOX_GATEWAY_CONNECTIONS_MAX", "7"),
                ("PATH", "/bin"),
            ],
            Ok(()),
        );
        check(&[("ONEBOX_LISTEN", "everywhere")], Err("ONEBOX_LISTEN: "));
        check(
            &[("ONEBOX_DATA", "here"), ("ONEBOX_ACK_POLICY", "exec")],
            Err("ONEBOX_ACK_POLICY: unknown variant"),
        );
        check(&[("ONEBOX_COLOUR", "red")], Err("ONEBOX_COLOUR is not a setting"));
        check(&[("ONEBOX_SEGMENT_BYTES", "100")], Err("segment_bytes is 100"));
        check(
            &[("ONEBOX_GATEWAY_BODY_BYTES_MAX", "33554432")],
            Err("gateway.body_bytes_max (33554432)"),
        );
        check(&[("ONEBOX_DISK_FREE_MIN", "1")], Err("disk_free_min (1)"));
        check(&[("ONEBOX_FLUSH_BYTES", "999999999")], Err("flush_bytes (999999999)"));
        check(&[("ONEBOX_HEARTBEAT_MS", "4")], Err("heartbeat_ms is 4"));
        check(&[("ONEBOX_PARTITIONS", "65")], Err("partitions is 65"));
    }

    #[test]
    fn clear_text_between_machines_must_be_allowed() {
        check(
            &[
                ("ONEBOX_PEER_LISTEN", "127.0.0.1:7400"),
                ("ONEBOX_PEERS", "127.0.0.1:7400, db-2:7400"),
            ],
            Ok(()),
        );
        check(&[("ONEBOX_PEER_LISTEN", "10.0.0.7:7400")], Err("would use clear text"));
        check(
            &[("ONEBOX_PEER_LISTEN", "10.0.0.7:7400"), ("ONEBOX_PEER_CLEAR_TEXT", "true")],
            Ok(()),
        );
        check(
            &[("ONEBOX_PEER_LISTEN", "0.0.0.0:7400"), ("ONEBOX_PEER_CLEAR_TEXT", "true")],
            Err("set peer_address"),
        );
        check(
            &[("ONEBOX_PEER_LISTEN", "somewhere")],
            Err("peer_listen \"somewhere\" is not an address"),
        );
        check(
            &[("ONEBOX_PEER_LISTEN", "127.0.0.1:1"), ("ONEBOX_PEER_ADDRESS", "db 1:7400")],
            Err("peer_address is \"db 1:7400\""),
        );
        check(
            &[("ONEBOX_PEER_LISTEN", "127.0.0.1:1"), ("ONEBOX_PEERS", "db-1:7400,db-2")],
            Err("peers is \"db-2\""),
        );
        check(&[("ONEBOX_PEERS", "10.0.0.7:7400")], Err("require peer_listen"));
        check(
            &[("ONEBOX_PEER_LISTEN", "127.0.0.1:1"), ("ONEBOX_PEER_TLS_KEY", "key.pem")],
            Err("all three files"),
        );
    }
}
