//! Hashes of the rows that a request wrote. Replicas compare them, and FORMAT.md defines them.
//!
//! The hashes are in the clear part of the log. They are keyed per tenant, so that nobody can test
//! guesses about a tenant's rows without its key.

use std::fmt;
use std::ops::Range;

use onebox_service::keyspace::{self, EachRow};
use onebox_service::{Bytes, Fault, Keyspace, KeyspaceMut, PersonKeys, TenantId};
use onebox_store::state::State;
use xxhash_rust::xxh3::xxh3_128;

/// The key of a tenant's row hashes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct HashKey([u8; HashKey::BYTES]);

impl HashKey {
    pub(crate) const BYTES: usize = 32;

    /// Derives a key from a secret random number. The same tenant gets the same key.
    pub(crate) fn derive(secret: u64, tenant: TenantId) -> HashKey {
        HashKey(onebox_service::untyped::derive_hash_key(secret, tenant))
    }

    pub fn decode(bytes: &[u8]) -> Result<HashKey, String> {
        let length = bytes.len();
        let bytes = bytes
            .try_into()
            .map_err(|_| format!("a hash key has {length} bytes instead of {}", HashKey::BYTES))?;
        Ok(HashKey(bytes))
    }

    pub(crate) fn as_bytes(&self) -> &[u8; HashKey::BYTES] {
        &self.0
    }
}

impl fmt::Debug for HashKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("HashKey(..)")
    }
}

/// Returns the hash of some writes of one tenant, or 0 if there are none. `key` is `None` for the
/// platform. `write_hashes` are the hashes of [`State::write_hashes`].
pub(crate) fn rows_hash(key: Option<&HashKey>, write_hashes: &[u8]) -> u128 {
    if write_hashes.is_empty() {
        return 0;
    }
    let hash = xxh3_128(write_hashes);
    let Some(key) = key else { return hash };
    let keyed = blake3::keyed_hash(key.as_bytes(), &hash.to_le_bytes());
    let (first, _) = keyed.as_bytes().split_first_chunk().expect("the hash has 32 bytes");
    u128::from_le_bytes(*first)
}

/// Returns the hash of several groups of writes, or 0 if there are none.
pub(crate) fn groups_hash(hashes: &[u128]) -> u128 {
    if hashes.is_empty() {
        return 0;
    }
    let bytes: Vec<u8> = hashes.iter().flat_map(|hash| hash.to_le_bytes()).collect();
    xxh3_128(&bytes)
}

/// A state that notes to which tenants the written rows belong. Consecutive writes with the same
/// tenant form a group.
pub(crate) struct GroupedWrites<'s> {
    state: &'s mut State,
    /// The tenant of each group, and its range of bytes in [`State::write_hashes`].
    groups: Vec<(TenantId, Range<usize>)>,
}

impl GroupedWrites<'_> {
    /// `hashed` is the number of bytes in [`State::write_hashes`] that are in no group.
    pub(crate) fn new(state: &mut State, hashed: usize) -> GroupedWrites<'_> {
        let end = state.write_hashes().len();
        // Only specs write rows outside of records, to set the id counter.
        let first = (end > hashed).then_some((TenantId::PLATFORM, hashed..end));
        GroupedWrites { state, groups: first.into_iter().collect() }
    }

    pub(crate) fn into_groups(self) -> Vec<(TenantId, Range<usize>)> {
        self.groups
    }

    /// Adds the writes since `from` to the group of their tenant.
    fn add(&mut self, key: &[u8], from: usize) {
        let to = self.state.write_hashes().len();
        let tenant = keyspace::tenant_of(key).expect("keys begin with a tenant");
        match self.groups.last_mut() {
            Some((last, range)) if *last == tenant => range.end = to,
            // The deletion of a missing row is no write.
            Some(_) | None if from == to => {}
            Some(_) | None => self.groups.push((tenant, from..to)),
        }
    }
}

impl Keyspace for GroupedWrites<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        self.state.get(key)
    }

    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        self.state.scan(from, to, each)
    }

    fn scan_backward(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) -> Result<(), Fault> {
        self.state.scan_backward(from, to, each)
    }

    fn person_keys(&self) -> Option<&PersonKeys> {
        self.state.person_keys()
    }
}

impl KeyspaceMut for GroupedWrites<'_> {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        let from = self.state.write_hashes().len();
        self.state.put(key, value)?;
        self.add(key, from);
        Ok(())
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Fault> {
        let from = self.state.write_hashes().len();
        self.state.delete(key)?;
        self.add(key, from);
        Ok(())
    }
}
