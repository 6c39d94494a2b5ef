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

pub mod admin;
mod admin_api;
mod admin_socket;
pub mod archive;
mod authentication;
mod awaiting_cluster;
mod backend;
pub mod backup;
mod build_id;
mod census;
mod client_ids;
mod clients;
mod clocks;
mod cluster;
pub mod cluster_format;
mod cluster_key;
mod compiler;
mod consistent_cut;
mod data_format;
mod directory_lock;
mod dispatcher_host;
pub mod erasure;
mod event_feed;
pub mod folder;
mod gateway_node;
mod handle;
mod held_abort;
mod identity;
mod keyring;
pub mod legacy;
mod metrics;
pub mod migration;
pub mod mirror;
mod mover;
mod node;
mod offline;
mod offline_replica;
mod oidc;
mod opening;
pub mod outgoing_http;
mod partition;
mod partitions;
mod peers;
mod queries;
pub mod request_log;
mod residences;
pub mod second_site;
mod settings;
mod slow_request_file;
mod thread_times;
mod traces;
mod turn_scheduler;
mod waiting_backend;
mod watchdog;

pub use onebox_gateway::{
    CONSOLE_POLICY, Page, SharedPort, SpecEncoding, SpecMethod, SpecRunner, refusal_to_json,
};

pub use admin_api::{Formats, MessageFormat};
pub use clients::serve_shared_port;
pub use event_feed::EventFormat;
pub use gateway_node::serve_gateway;
pub use keyring::Keyring;
pub use node::{Exit, StartError, serve};
pub use offline::{read_all_offline, read_offline};
pub use onebox_store::state::View;
pub use peers::tls::PeerTls;
pub use settings::{LogFormat, SETTINGS, SettingDoc, Settings, SettingsError};
