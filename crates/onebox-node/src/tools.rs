//! The work of the commands that operators run: on a cluster, an archive or a data directory.

pub(crate) mod added_partitions;
pub mod archive;
pub mod backup;
pub mod cluster_format;
pub(crate) mod consistent_cut;
pub mod erasure;
pub mod migration;
pub(crate) mod offline;
pub(crate) mod offline_replica;
pub mod request_log;
