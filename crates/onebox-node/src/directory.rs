//! The data directory: its files, its lock, the identity of its node, and its keys.

pub(crate) mod cluster_key;
pub(crate) mod data_format;
pub(crate) mod directory_lock;
pub mod folder;
pub(crate) mod identity;
pub(crate) mod keyring;
pub(crate) mod newest_segment;
pub(crate) mod partition_count;
mod real_file;
mod slices;
pub(crate) mod small_files;
pub(crate) mod usage;
