//! Starts and stops a node with data, and creates or joins its cluster.

pub(crate) mod awaiting_cluster;
pub(crate) mod bundle_check;
pub mod cluster;
mod endpoint;
mod evidence;
mod keyring_fetch;
mod local_replicas;
pub(crate) mod node;
pub mod opening;
mod partition_tasks;
pub(crate) mod resources;
mod shutdown;
mod stored_timers;
