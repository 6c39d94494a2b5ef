//! The work of the commands that operators run: on a cluster, an archive or a data directory.
//! A [`mirror`] and a [`second_site`] are such commands, too, which keep following a cluster.
//!
//! This crate gives files, connections and clocks to the pure programs of `onebox-copies`. It parses
//! no arguments and prints nothing, and no member of a cluster depends on it.

pub mod archive;
pub mod backup;
pub mod erasure;
mod leaders;
pub mod legacy;
pub mod migration;
pub mod mirror;
pub(crate) mod new_data;
pub(crate) mod offline;
pub mod persons;
#[cfg(test)]
mod property_checks;
pub mod request_log;
pub mod rewriting;
pub mod second_site;
pub(crate) mod site;
pub mod spare_keyring;
pub mod stored_code;

pub use offline::{check_restored, read_all_offline, read_offline};
