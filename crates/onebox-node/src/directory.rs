//! The data directory: its files, its lock, the identity of its node, and its keys.

#![allow(missing_docs, reason = "some items are public only for onebox-tools")]

pub mod archive_url;
pub(crate) mod budget;
pub(crate) mod cluster_key;
pub(crate) mod corrupt_checkpoint;
pub mod data_format;
pub mod directory_lock;
pub mod folder;
pub mod identity;
pub mod keyring;
pub mod newest_segment;
pub mod own_keyring;
pub mod partition_count;
mod real_file;
mod slices;
pub(crate) mod small_files;
pub(crate) mod space;
pub(crate) mod usage;
mod way_back;
