//! Several nodes: their roles, their partitions, and the failure of one of them.

mod added_partitions;
pub(crate) mod gateway_nodes;
pub(crate) mod membership;
pub(crate) mod memory_quorum;
pub(crate) mod new_cluster;
pub(crate) mod one_url;
pub(crate) mod partitions;
mod placement;
pub(crate) mod shop;
mod sick_nodes;
