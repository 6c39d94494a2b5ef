//! API keys: tokens that onebox issues. The rows contain a hash of each token, and not the token.
//!
//! The rows belong to the platform. FORMAT.md has their layout.

use std::ops::ControlFlow;

use onebox_service::row_numbers;
use onebox_service::{Fault, FaultKind, Keyspace, KeyspaceMut, TenantId, keyspace};
use prost::Message;

use crate::log::rows::{delete, key, put, read_number};

/// The number of API keys that a cluster can have.
pub const API_KEYS_MAX: usize = 10_000;

/// An API key. A key without a hash removes the one with its id.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ApiKey {
    /// Identifies the key. It is a part of the token.
    #[prost(string, tag = "1")]
    pub id: String,
    /// The BLAKE3 hash of the token.
    #[prost(bytes = "vec", tag = "2")]
    pub hash: Vec<u8>,
    /// The name of the caller.
    #[prost(string, tag = "3")]
    pub name: String,
    /// The tenants that the caller may choose. Empty for all.
    #[prost(string, repeated, tag = "4")]
    pub tenants: Vec<String>,
    /// The roles of the caller.
    #[prost(string, repeated, tag = "5")]
    pub roles: Vec<String>,
    /// Seconds since 1970 at which the key was created.
    #[prost(uint64, tag = "6")]
    pub created_at: u64,
    /// Seconds since 1970 from which on the key is invalid. 0 for never.
    #[prost(uint64, tag = "7")]
    pub expires_at: u64,
}

/// Writes the row of an API key, or removes it if the key has no hash.
pub(crate) fn set(space: &mut dyn KeyspaceMut, api_key: &ApiKey) -> Result<(), Fault> {
    if api_key.hash.is_empty() {
        delete(space, TenantId::PLATFORM, row_numbers::API_KEY, &api_key.id)?;
    } else {
        let row = api_key.encode_to_vec();
        put(space, TenantId::PLATFORM, row_numbers::API_KEY, &api_key.id, &row)?;
    }
    let version = (version(space)? + 1).to_be_bytes();
    put(space, TenantId::PLATFORM, row_numbers::API_KEYS_VERSION, &(), &version)
}

/// Returns a number that changes with every change of the API keys.
///
/// # Errors
/// The fault of reading the row.
pub fn version(space: &dyn Keyspace) -> Result<u64, Fault> {
    Ok(read_number(space, row_numbers::API_KEYS_VERSION, &())?.unwrap_or(0))
}

/// Returns all API keys.
///
/// # Errors
/// The fault of reading the rows.
pub fn read(space: &dyn Keyspace) -> Result<Vec<ApiKey>, Fault> {
    let prefix = key(TenantId::PLATFORM, row_numbers::API_KEY, &());
    let mut keys = Vec::new();
    space.scan(&prefix, &keyspace::end_of_prefix(prefix.clone()), &mut |_, row| {
        keys.push(ApiKey::decode(row));
        ControlFlow::Continue(())
    })?;
    let keys: Result<Vec<ApiKey>, _> = keys.into_iter().collect();
    keys.map_err(|_| {
        let detail = "the row of an API key is invalid";
        Fault::new(FaultKind::Corruption, "read", "checkpoint.redb", detail)
    })
}
