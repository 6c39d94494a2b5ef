//! The work of the commands that operators run: on a cluster, an archive or a data directory.

pub mod archive;
pub mod backup;
pub mod cluster_format;
pub mod erasure;
pub mod migration;
pub(crate) mod new_data;
pub(crate) mod offline;
pub mod persons;
pub mod request_log;
pub(crate) mod site;
pub mod staging;
