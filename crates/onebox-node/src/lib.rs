//! Runs a node: threads, files, sockets, clocks and settings around the pure crates.
//!
//! Each partition has a turn scheduler, which runs its replica, a thread that writes the log,
//! threads for background jobs, and readers. This crate makes no decisions about requests: it
//! passes inputs to the replica and performs the effects in the order of [`onebox_replica::turn`].
//!
//! Reading order: `node` (start and stop), `opening` (the data directory), `partition` (threads and
//! effects), `turn_scheduler` (turns of the replica), `handle` (requests and responses), `backend`
//! (the gateway's access to the partitions), `partitions` (tenants and leaders), `peers`
//! (connections to other nodes), `awaiting_cluster` and `cluster` (creating and joining a cluster),
//! `admin` (the admin client), `gateway_node` (a node without data), `settings`.

mod access;
mod admin_api;
mod directory;
pub mod legacy;
mod machine;
pub mod outgoing_http;
mod partition;
mod peers;
mod roles;
mod routing;
mod settings;
mod startup;
mod tasks;
mod telemetry;
mod tools;

pub use onebox_gateway::{
    CONSOLE_POLICY, Page, SharedPort, SpecEncoding, SpecMethod, SpecRunner, refusal_to_json,
};

pub use admin_api::{Formats, MessageFormat};
pub use directory::folder;
pub use directory::keyring::Keyring;
pub use onebox_store::state::View;
pub use partition::event_feed::EventFormat;
pub use peers::tls::PeerTls;
pub use roles::gateway_node::serve_gateway;
pub use roles::{mirror, second_site};
pub use routing::clients::serve_shared_port;
pub use settings::{LogFormat, SETTINGS, SettingDoc, Settings, SettingsError};
pub use startup::node::{Exit, StartError, serve};
pub use tools::offline::{read_all_offline, read_offline};
pub use tools::{admin, archive, backup, cluster_format, erasure, migration, request_log};
