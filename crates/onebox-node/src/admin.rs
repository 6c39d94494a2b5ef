//! The admin client: queries the status of a cluster and sends admin commands, through any node.

mod api_keys;
pub(crate) mod client;
mod commands;
mod creation;
pub(crate) mod leaders;
mod status;
mod timers;

use std::path::Path;

pub use onebox_replica::capabilities::api_keys::ApiKey;
pub use onebox_replica::capabilities::timers::{TimerAction, TimerCommand, TimerList};

pub use self::api_keys::{NewApiKey, api_keys, create_api_key, revoke_api_key};
pub use self::commands::{Command, SameHost, command};
pub use self::creation::{NewCluster, create_cluster};
pub use self::status::{ClusterStatus, KnownNode, status, statuses};
pub use self::timers::command_timers;
use crate::peers::admin_socket;

/// Returns the address of a node that a user named: the node's peer address, or its data directory
/// on this machine.
///
/// # Errors
/// There is no such directory, and an address would have a port.
pub fn address(at: &str) -> Result<String, String> {
    let path = Path::new(at);
    if path.is_dir() {
        Ok(admin_socket::address(path))
    } else if at.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok()) {
        Ok(at.to_owned())
    } else {
        Err(format!(
            "there is no directory {at}; name the data directory of a node on this machine, or the \
             peer address of a node, like 10.0.0.1:7400, with --at"
        ))
    }
}
