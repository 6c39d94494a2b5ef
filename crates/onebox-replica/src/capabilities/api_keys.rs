//! API keys: tokens that onebox issues. The rows contain a hash of each token, and not the token.
//!
//! The rows belong to the platform. FORMAT.md has their layout.

use std::ops::ControlFlow;

use onebox_service::{Fault, FaultKind, Keyspace, TenantId, keyspace, row_numbers};
use prost::Message;

use super::seam::{
    AfterFault, Command, CommandError, EntryContext, LeaderContext, MessageRecord, Place, Policy,
    Response, Room, RunsOn,
};
use crate::log::entry::RecordKind;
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

impl ApiKey {
    /// No token has this hash.
    const REVOKED_HASH: [u8; 1] = [0];

    /// Returns the row that remains of a revoked key, so that no login can get its name and its rows.
    #[must_use]
    pub fn revoked(self) -> ApiKey {
        ApiKey { hash: ApiKey::REVOKED_HASH.to_vec(), roles: Vec::new(), expires_at: 1, ..self }
    }

    /// Returns true for the result of [`ApiKey::revoked`].
    #[must_use]
    pub fn is_revoked(&self) -> bool {
        self.hash == ApiKey::REVOKED_HASH
    }
}

impl Command for ApiKey {
    fn policy(&self) -> Policy {
        Policy {
            runs_on: RunsOn::Writer,
            // A fenced cluster still serves stale reads and events, so it accepts a revocation.
            is_refused_if_fenced: !self.hash.is_empty() && !self.is_revoked(),
            needs_disk_space: false,
            needs_room: Room::None,
            after_fault: AfterFault::Report,
        }
    }

    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        leader.begin_entry()?.log(TenantId::PLATFORM, &self)?;
        Ok(Response::done(&()))
    }
}

impl MessageRecord for ApiKey {
    const KIND: RecordKind = RecordKind::SetApiKey;
    const DESCRIPTION: &'static str = "an API key";

    fn apply(&self, entry: &mut EntryContext<'_>, _: Place) -> Result<(), Fault> {
        let space = &mut entry.writer.state;
        if self.hash.is_empty() {
            delete(space, TenantId::PLATFORM, row_numbers::API_KEY, &self.id)?;
        } else {
            put(space, TenantId::PLATFORM, row_numbers::API_KEY, &self.id, &self.encode_to_vec())?;
        }
        let version = (version(space)? + 1).to_be_bytes();
        put(space, TenantId::PLATFORM, row_numbers::API_KEYS_VERSION, &(), &version)
    }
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

/// Returns lines for the operator of a restore that list the valid API keys. The restore has undone
/// all later revocations. The text is empty if there are no keys.
///
/// # Errors
/// The fault of reading the rows.
pub fn describe_valid(space: &dyn Keyspace) -> Result<String, Fault> {
    let list = |names: &[String], empty: &str| match names {
        [] => empty.to_owned(),
        names => names.join(","),
    };
    let mut text = String::new();
    for ApiKey { id, name, tenants, roles, expires_at, .. } in
        read(space)?.into_iter().filter(|key| !key.is_revoked())
    {
        let tenants = list(&tenants, "all");
        let roles = list(&roles, "none");
        let expiry = if expires_at > 0 { ", unless it has expired" } else { "" };
        text += &format!("  {id} {name:?} (tenants: {tenants}; roles: {roles}){expiry}\n");
    }
    if text.is_empty() {
        return Ok(text);
    }
    Ok(format!(
        "These API keys are valid:\n{text}If you have revoked one of them since the last restored \
         write, run `keys revoke ID` again.\n"
    ))
}
