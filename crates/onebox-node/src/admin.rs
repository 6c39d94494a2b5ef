//! The admin client: queries the status of a cluster and sends admin commands, through any node.
//!
//! An [`Address`] selects the transport: the protocol between nodes, or the operations of the admin
//! API at a URL. Only `relay` passes packets through a URL.

#![allow(missing_docs, reason = "some items are public only for onebox-tools")]

mod address;
pub mod client;
mod commands;
mod creation;
mod error;
pub mod format;
mod growth;
mod journals;
pub mod leader_search;
pub(crate) mod node_operations;
pub mod observer;
pub(crate) mod operations;
mod own_links;
pub mod personal_values;
mod placement;
mod ports;
mod relay;
mod removal;
mod replica_status;
pub mod status;
mod tenant_commands;
pub mod text_values;
mod url_client;

pub use onebox_replica::capabilities::timers::{TimerAction, TimerCommand, TimerList};
pub use onebox_replica::{PartitionCommand, capabilities, verdict};

pub use self::address::{Address, UrlAccess};
pub(crate) use self::commands::{Command, SameHost};
pub use self::creation::{NewCluster, create_cluster};
pub use self::error::OperationError;
pub use self::journals::unfinished_runs;
pub use self::operations::{Execute, Operator};
pub use self::ports::client_address;
pub use self::removal::RemovalStep;
pub use self::status::{ClusterStatus, health_of};
pub use crate::peers::wire::KnownNode;
