//! The admin client: queries the status of a cluster and sends admin commands, through any node.
//!
//! An [`Address`] selects the transport: the protocol between nodes, or the admin API at a URL,
//! which relays the same packets. The code above `client` and `observer` does not depend on it.

mod address;
mod api_keys;
pub(crate) mod client;
mod commands;
mod creation;
mod growth;
mod journals;
pub(crate) mod leader_search;
pub(crate) mod leaders;
pub(crate) mod observer;
mod placement;
mod relay_client;
mod status;
mod tenant_commands;

pub use onebox_replica::capabilities::api_keys::ApiKey;
pub use onebox_replica::capabilities::timers::{TimerAction, TimerCommand, TimerList};
pub use onebox_replica::{PartitionCommand, capabilities, verdict};

pub use self::address::{Address, UrlAccess};
pub use self::api_keys::{NewApiKey, api_keys, create_api_key, revoke_api_key};
pub use self::commands::{Command, SameHost, command};
pub use self::creation::{NewCluster, create_cluster};
pub use self::growth::add_partitions;
pub use self::journals::unfinished_runs;
pub use self::placement::{plan, remove_placed};
pub use self::status::{
    ClusterStatus, KnownNode, health_json, informed_statuses, status, statuses,
};
pub use self::tenant_commands::command_tenant;
pub use crate::peers::placement_wire::{Plan, PlannedMove, PlannedNode};
