//! The active version of `apply`: the version that all replicas of a partition use, even if they
//! run different builds.
//!
//! Each build supports a range of versions. A row stores the active version. A log entry changes
//! this row, so that all replicas switch to the new version at the same entry.

use crate::storage::keyspace::{self, PLATFORM_TABLE};
use crate::storage::row_numbers::ACTIVE_VERSION;
use crate::{Fault, FaultKind, Keyspace, KeyspaceMut, TenantId};

/// The active version until a version is stored, and the only version of a schema that declares
/// none.
pub const FIRST_VERSION: u32 = 1;

fn key() -> Vec<u8> {
    keyspace::key(TenantId::PLATFORM, PLATFORM_TABLE, ACTIVE_VERSION, &())
}

/// Returns the active version.
///
/// # Errors
/// Returns a fault if the row cannot be read.
pub fn active(keyspace: &dyn Keyspace) -> Result<u32, Fault> {
    let Some(value) = keyspace.get(&key())? else { return Ok(FIRST_VERSION) };
    let version = value[..].try_into().map(u32::from_be_bytes);
    version.map_err(|_| {
        Fault::new(
            FaultKind::Corruption,
            "read",
            "checkpoint.redb",
            "the active version of apply does not have 4 bytes",
        )
    })
}

/// Stores the active version.
///
/// # Errors
/// Returns a fault if the previous version cannot be read.
pub fn set_active(keyspace: &mut dyn KeyspaceMut, version: u32) -> Result<(), Fault> {
    keyspace.put(&key(), &version.to_be_bytes())
}
