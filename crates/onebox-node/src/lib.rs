//! Runs a node: threads, files, sockets, clocks and settings around the pure crates.
//!
//! Each partition has a turn scheduler, which runs its replica, a thread that writes the log,
//! threads for background jobs, and readers. This crate makes no decisions about requests: it
//! passes inputs to the replica and performs the effects in the order of [`onebox_replica::turn`].
//!
//! The modules form layers. Each imports only from the rows above its own.
//!
//! | module | job |
//! |---|---|
//! | `machine` | clocks, processor time, the build of this process |
//! | `timer_keys` | the changes of a schema that do not fit stored timers |
//! | `exit` | how a process ends, or why it could not start |
//! | `settings` | the settings, their sources and their checks |
//! | `directory` | the data directory: its files, its lock, its identity and its keys |
//! | `archive_store` | the object stores of an archive |
//! | [`outgoing_http`] | requests to webhooks, collectors and other services |
//! | `transports` | the kinds of receivers of subscriptions |
//! | `kafka` | the producers and consumers of Kafka topics |
//! | `telemetry` | the traces of requests |
//! | `access` | the authentication of callers, and the ids that they receive |
//! | `peers` | the connections and the messages between nodes |
//! | [`admin`] | the admin client: reaches a cluster, finds its leaders, sends commands |
//! | `partition` | one partition: its threads, and the handle that sends it requests |
//! | `partitions` | all partitions of a node: where each tenant is, and the balance of leaders |
//! | `tasks` | background work: deliveries, moves, compilation |
//! | `admin_api` | the operations below `/onebox/v1/admin/` |
//! | `routing` | the gateway's backend: from a client's request to a partition |
//! | `startup` | starts and stops a node with data; creates or joins its cluster |
//! | `gateway_node` | a node without data |
//!
//! To follow a write, read `startup::node`, `routing::calls`, `partition::handle`,
//! `partition::turn_scheduler` and `partition::threads`.

pub mod access;
pub mod admin;
mod admin_api;
pub mod archive_store;
pub mod directory;
mod exit;
mod gateway_node;
mod kafka;
pub mod machine;
pub mod outgoing_http;
pub mod partition;
pub mod partitions;
pub mod peers;
mod program;
#[cfg(test)]
mod property_checks;
pub mod routing;
pub mod settings;
pub mod startup;
mod tasks;
mod telemetry;
mod timer_keys;
mod transports;

pub use admin_api::{Formats, MessageFormat};
pub use directory::folder;
pub use directory::keyring::Keyring;
pub use exit::{Exit, StartError};
pub use gateway_node::serve_gateway;
#[doc(hidden)]
pub use machine::huge_pages;
pub use machine::per_schema::PerSchema;
pub use onebox_gateway::{
    CONSOLE_POLICY, Page, SharedPort, SpecEncoding, SpecMethod, SpecRunner, WebhookDraft,
    WebhookSettings, WebhookSigner, erased, refusal_to_json, webhook_headers, webhook_needs_secret,
};
pub use onebox_store::state::View;
pub use outgoing_http::known_fields::KNOWN_FIELDS;
pub use partition::event_feed::EventFormat;
pub use routing::clients::serve_shared_port;
pub use settings::kafka::KafkaSettings;
pub use settings::peer_tls::PeerTls;
pub use settings::{LogFormat, SETTINGS, SettingDoc, Settings, SettingsError};
pub use startup::node::{Extensions, serve};
pub use startup::resources::{check_gateway, check_node};
pub use tasks::replayer::Replayer;
