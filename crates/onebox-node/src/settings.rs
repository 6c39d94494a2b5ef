//! The settings of a node. Their sources, in order of increasing priority: defaults, a TOML file,
//! `ONEBOX_*` environment variables, flags.

pub(crate) mod addresses;
mod checks;
pub(crate) mod peer_tls;
pub(crate) mod sources;

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;

use onebox_gateway::GatewaySettings;
use onebox_replica::{AckPolicy, Durability, Limits};
use serde::{Deserialize, Serialize};

use crate::exit::StartError;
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
pub(crate) const PARTITIONS_MAX: u32 = 64;

/// The settings of a node. [`SETTINGS`] describes them for operators.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Settings {
    /// The data directory.
    pub data: PathBuf,
    /// The address for HTTP and gRPC clients.
    pub listen: SocketAddr,
    /// The address for other nodes. Empty for a node without a cluster.
    pub peer_listen: String,
    /// The address that other nodes use, if it differs from `peer_listen`.
    pub peer_address: String,
    /// The failure domain of this node: a machine, a rack or a room. May be empty.
    pub host: String,
    /// Whether this node becomes a voter. Otherwise it stays a learner.
    pub vote: bool,
    /// Whether the admin API injects faults.
    pub chaos: bool,
    /// The number of partitions of a new cluster. 0 selects the number of the existing cluster, or
    /// 1 for a new one.
    pub partitions: u32,
    /// The peer addresses of the nodes, separated by commas. A node without a cluster joins the
    /// cluster of these nodes.
    pub peers: String,
    /// Whether connections to other machines may use clear text.
    pub peer_clear_text: bool,
    /// Milliseconds between two heartbeats of the leader. A follower starts an election after 5 to
    /// 10 missed heartbeats.
    pub heartbeat_ms: u64,
    /// When this node responds to a write while it leads.
    pub ack_policy: AckPolicySetting,
    /// When this node acknowledges a log entry.
    pub durability: DurabilitySetting,
    /// The format of the node's log messages.
    pub log_format: LogFormat,
    /// The level of the node's log messages, also per module.
    pub log_level: String,
    /// Threads that serve the network. 0 selects half the number of processors.
    pub network_threads: usize,
    /// Threads that execute queries.
    pub query_threads: usize,
    /// Threads that run the step `prepare` of features.
    pub prepare_threads: usize,
    /// Runs functions in an interpreter, and logs their traces.
    pub interpret_functions: bool,
    /// Bytes of a log segment.
    pub segment_bytes: u64,
    /// Bytes of the checkpoint's page cache.
    pub cache_bytes: usize,
    /// Bytes of changed rows that start a flush.
    pub flush_bytes: usize,
    /// Bytes of changed rows at which writes wait for a flush.
    pub dirty_bytes_max: usize,
    /// Bytes of log after the checkpoint that start a flush.
    pub log_replay_bytes_max: u64,
    /// Free bytes of the disk below which writes are refused.
    pub disk_free_min: u64,
    /// The directory of the keyring. Empty for no encryption.
    pub keyring: String,
    /// The source of the keys that encrypt the keyring.
    pub master_key: String,
    /// The URL of the archive. Empty for none.
    pub archive: String,
    /// Milliseconds between two uploads to the archive.
    pub archive_interval_ms: u64,
    /// Bytes of entries between two archived checkpoints.
    pub archive_checkpoint_bytes: u64,
    /// Unlogged requests that a node archives per upload, method and kind of result.
    pub archive_samples: u32,
    /// Bytes of archived history files that a partition keeps on the disk.
    pub history_bytes: u64,
    /// Requests that wait for execution.
    pub queue_requests_max: usize,
    /// Bytes of the requests that wait for execution.
    pub queue_bytes_max: usize,
    /// Tenants of a partition.
    pub tenants_max: u64,
    /// Stored idempotency keys of one tenant.
    pub idempotency_keys_max: u64,
    /// Seconds for which an idempotency key is stored.
    pub idempotency_retention_seconds: u64,
    /// Days by which the clock may be ahead of the last write when the node starts.
    pub clock_leap_days_max: u64,
    /// The URLs of services in other processes, as `NAME=URL`, separated by commas.
    pub services: String,
    /// The tokens for these services, as `NAME=TOKEN`, separated by commas.
    pub service_tokens: String,
    /// Milliseconds within which a webhook must respond.
    pub webhook_timeout_ms: u64,
    /// The node fires no timers and delivers nothing from its start until the next `resume`.
    pub start_paused: bool,
    /// Milliseconds from which the node keeps the trace of a successful request.
    pub trace_slow_ms: u64,
    /// The base URL of an OTLP/HTTP collector. Empty for no export.
    pub otlp_endpoint: String,
    /// The headers for the collector, as `NAME=VALUE`, separated by commas.
    pub otlp_headers: String,
    /// TLS between nodes.
    pub peer_tls: PeerTls,
    /// The bounds of the gateway.
    pub gateway: GatewaySettings,
}

/// The microseconds of a day.
const DAY_MICROS: u64 = 24 * 3_600_000_000;

impl Default for Settings {
    fn default() -> Settings {
        let limits = Limits::default();
        Settings {
            data: PathBuf::from("./data"),
            listen: SocketAddr::from(([127, 0, 0, 1], 8080)),
            peer_listen: String::new(),
            peer_address: String::new(),
            host: String::new(),
            vote: true,
            chaos: false,
            partitions: 0,
            peers: String::new(),
            peer_clear_text: false,
            heartbeat_ms: 50,
            ack_policy: AckPolicySetting::Committed,
            durability: DurabilitySetting::Disk,
            log_format: LogFormat::Auto,
            log_level: "info".to_owned(),
            network_threads: 0,
            query_threads: 2,
            prepare_threads: 2,
            interpret_functions: false,
            segment_bytes: 64 << 20,
            cache_bytes: 256 << 20,
            flush_bytes: 64 << 20,
            dirty_bytes_max: limits.dirty_bytes_max,
            log_replay_bytes_max: limits.log_replay_bytes_max,
            disk_free_min: limits.disk_free_min,
            keyring: String::new(),
            master_key: String::new(),
            archive: String::new(),
            archive_interval_ms: 10_000,
            archive_checkpoint_bytes: 1 << 30,
            archive_samples: 2,
            history_bytes: 1 << 30,
            queue_requests_max: limits.queue_requests_max,
            queue_bytes_max: limits.queue_bytes_max,
            tenants_max: limits.tenants_max,
            idempotency_keys_max: limits.idempotency_keys_max,
            idempotency_retention_seconds: limits.idempotency_retention / 1_000_000,
            clock_leap_days_max: limits.clock_leap_max / DAY_MICROS,
            services: String::new(),
            service_tokens: String::new(),
            webhook_timeout_ms: 15_000,
            start_paused: false,
            trace_slow_ms: 50,
            otlp_endpoint: String::new(),
            otlp_headers: String::new(),
            peer_tls: PeerTls::default(),
            gateway: GatewaySettings::default(),
        }
    }
}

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

const fn doc(name: &'static str, about: &'static str) -> SettingDoc {
    SettingDoc { name, about }
}

/// All settings, in the order of `--help`.
pub const SETTINGS: &[SettingDoc] = &[
    doc("data", "directory for the log, the checkpoint and the history"),
    doc("listen", "address for HTTP and gRPC clients"),
    doc(
        "peer_listen",
        "address for the other nodes of a cluster, like 10.0.0.7:7400; empty for a single node",
    ),
    doc(
        "peer_address",
        "address that other nodes use to reach this one, if it differs from peer_listen; with TLS, \
         the certificate must name its host",
    ),
    doc(
        "host",
        "name of the machine, rack or room; at most one node with the same host becomes a voter",
    ),
    doc("vote", "whether this node becomes a voter after it has joined a cluster"),
    doc("chaos", "whether administrators can inject faults, as in `demo`; never in production"),
    doc(
        "partitions",
        "number of partitions of a new cluster, each with its own log, writer and leader; it cannot \
         change later; 0 for one partition",
    ),
    doc(
        "peers",
        "peer addresses of all nodes, separated by commas, with or without that of this node; a new \
         node joins their cluster",
    ),
    doc(
        "peer_clear_text",
        "allow connections between nodes without TLS; anyone on the network can read and forge them",
    ),
    doc(
        "heartbeat_ms",
        "milliseconds between two heartbeats; a new leader is elected 5 to 10 heartbeats after the \
         old one fails",
    ),
    doc(
        "ack_policy",
        "when to respond to a write: committed (a majority of the voters has synced it), applied \
         (a majority has also computed the same state) or executed (a majority has also run the \
         feature with the same result)",
    ),
    doc(
        "durability",
        "when this node acknowledges a write: disk (after the sync) or memory (before the sync, \
         with four or more voters; writes can be lost if a majority fails at the same time)",
    ),
    doc(
        "log_format",
        "format of the node's log messages: text, json, or auto (text on a terminal)",
    ),
    doc("log_level", "error, warn, info or debug; also per module: info,onebox_gateway=debug"),
    doc("network_threads", "threads that serve the network; 0 for half the processors"),
    doc("query_threads", "threads that execute read-only requests"),
    doc("prepare_threads", "threads that prepare requests, for example by hashing passwords"),
    doc(
        "interpret_functions",
        "for development: runs functions in an interpreter, and logs each row that they touch",
    ),
    doc("segment_bytes", "size of a log segment"),
    doc("cache_bytes", "cache for blocks of the checkpoint and for their indexes"),
    doc("flush_bytes", "bytes of changed rows that start a flush to the checkpoint"),
    doc("dirty_bytes_max", "bytes of changed rows at which writes wait for a flush"),
    doc(
        "log_replay_bytes_max",
        "bytes of log after the checkpoint that start a flush; limits the duration of a restart",
    ),
    doc("disk_free_min", "free bytes of the disk below which writes are refused"),
    doc("keyring", "directory of the keyring, outside of data; empty for no encryption"),
    doc(
        "master_key",
        "source of the keyring's master key: file:PATH, env:VARIABLE or command:COMMAND",
    ),
    doc(
        "archive",
        "object store for the log and for checkpoints: s3://BUCKET/PREFIX, gs://, az:// or \
         file:///PATH; the same on all nodes; empty to keep all events on the nodes",
    ),
    doc(
        "archive_interval_ms",
        "milliseconds between two uploads; the loss of all nodes loses the writes since the last one",
    ),
    doc(
        "archive_checkpoint_bytes",
        "bytes of log between two archived checkpoints, unless the last checkpoint is larger",
    ),
    doc(
        "archive_samples",
        "reads and refusals to archive for `replay`, per upload, method and result; 0 for none",
    ),
    doc("history_bytes", "bytes of archived entries that stay on the disk, for each partition"),
    doc(
        "gateway.tls_certificate",
        "PEM file with the certificate for clients, and those of its authorities; read again when it \
         changes",
    ),
    doc("gateway.tls_key", "PEM file with the private key of the certificate for clients"),
    doc(
        "gateway.clear_text",
        "true to accept requests from other machines without TLS, for example behind a proxy",
    ),
    doc(
        "gateway.authentication",
        "required or none: whether requests need an API key or a JWT; empty for none if `listen` is on \
         loopback, and otherwise required",
    ),
    doc(
        "gateway.jwt_keys",
        "file with the public keys of JWTs, as a JWK set; read again when it changes",
    ),
    doc("gateway.jwt_audience", "audience that JWTs must name; needed for JWTs"),
    doc(
        "gateway.jwt_issuer",
        "issuer that JWTs must name; without jwt_keys, the URL of an OpenID Connect provider",
    ),
    doc("gateway.oidc_client_id", "public client with which the console logs in at jwt_issuer"),
    doc("gateway.oidc_scope", "scopes that the console requests, separated by spaces"),
    doc(
        "gateway.cors_origins",
        "origins whose web pages may call the service, separated by commas; * for all, none for none; \
         local for those on this machine, which also rejects requests that name another host; empty \
         for local if `listen` is on loopback",
    ),
    doc("queue_requests_max", "number of requests that wait for execution"),
    doc("queue_bytes_max", "bytes of the requests that wait for execution"),
    doc("tenants_max", "number of tenants in one partition"),
    doc("idempotency_keys_max", "number of stored idempotency keys per tenant"),
    doc(
        "idempotency_retention_seconds",
        "seconds for which an idempotency key and its response are stored",
    ),
    doc(
        "clock_leap_days_max",
        "days by which the clock may be ahead of the last write when a node starts; otherwise the \
         service keeps the time of the last write, because a wrong clock could not be corrected later",
    ),
    doc(
        "services",
        "services that this one follows or sends messages to, like ledger=https://10.0.0.7:8080, \
         separated by commas; repeat a name for each of its nodes",
    ),
    doc("service_tokens", "API keys for these services, like ledger=KEY, separated by commas"),
    doc("webhook_timeout_ms", "milliseconds within which a webhook must respond"),
    doc("start_paused", "fire no timers and deliver nothing from the start until `resume`"),
    doc("trace_slow_ms", "milliseconds from which the trace of a successful request is kept"),
    doc("otlp_endpoint", "OTLP/HTTP collector for traces, like http://127.0.0.1:4318"),
    doc("otlp_headers", "headers for the collector, like x-api-key=KEY, separated by commas"),
    doc(
        "peer_tls.authority",
        "PEM file with the certificate of the authority that signs the certificates of all nodes",
    ),
    doc(
        "peer_tls.certificate",
        "PEM file with this node's certificate; it must name the host of its peer address",
    ),
    doc("peer_tls.key", "PEM file with the private key of this node's certificate"),
    doc(
        "peer_tls.names",
        "hosts whose certificates may connect to this node, separated by commas; empty for the \
         hosts in peers and the hosts of the known nodes",
    ),
    doc("gateway.body_bytes_max", "size of a request body"),
    doc(
        "gateway.bodies_in_flight_bytes_max",
        "total size of the request bodies that are being received or executed",
    ),
    doc(
        "gateway.responses_in_flight_bytes_max",
        "total size of the responses that clients have not received yet",
    ),
    doc("gateway.calls_in_flight_max", "number of requests in progress"),
    doc("gateway.connections_max", "number of client connections"),
    doc("gateway.connections_per_address_max", "number of connections from one address"),
    doc(
        "gateway.streams_per_connection_max",
        "number of requests in progress on one HTTP/2 connection",
    ),
    doc(
        "gateway.request_timeout_default_ms",
        "timeout in milliseconds of requests without Onebox-Timeout",
    ),
    doc("gateway.request_timeout_max_ms", "longest timeout in milliseconds that requests may set"),
    doc(
        "gateway.connection_idle_ms_max",
        "milliseconds after which an idle client connection is closed",
    ),
    doc("gateway.drain_ms_max", "milliseconds that a stopping node waits for requests in progress"),
];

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
        self.peers.split(',').map(str::trim).filter(|peer| !peer.is_empty())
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
