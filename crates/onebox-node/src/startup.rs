//! Starts and stops a node with data, and creates or joins its cluster.

pub(crate) mod awaiting_cluster;
pub mod cluster;
mod endpoint;
mod evidence;
mod local_replicas;
pub(crate) mod node;
pub mod opening;
mod partition_tasks;
mod shutdown;
mod stored_timers;
