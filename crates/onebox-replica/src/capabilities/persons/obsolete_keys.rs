//! The list of the keys of erased persons, which each holder of a keyring destroys.
//!
//! The list belongs to the partition and only grows. It thus outlives the move and the erasure of a
//! tenant, and reaches a node that joins years later with an old copy of the keyring.
//!
//! An erasure does not append to the list itself. A rebuild skips the records of an erased tenant,
//! and would then compute another list. The erasure leaves an *unlisted key* instead, which the
//! leader moves to the list in a record of the platform.
//!
//! Invariant: a holder reads only committed rows, because no undo restores a key.

use std::ops::ControlFlow;

use onebox_service::person::{KeyAddress, PersonKeys, Sealing};
use onebox_service::row_numbers::{OBSOLETE_KEY, UNLISTED_KEY};
use onebox_service::{Fault, Key, Keyspace, TenantId, keyspace};
use prost::Message;

use crate::capabilities::seam::{EntryContext, LeaderContext, MessageRecord, Place};
use crate::log::entry::RecordKind;
use crate::log::rows;

const PLATFORM: TenantId = TenantId::PLATFORM;

/// The keys that one record adds to the list.
const LISTED_KEYS_MAX: usize = 256;
/// The keys that one read returns, and that one write of the keyring destroys.
const READ_KEYS_MAX: u64 = 4096;

/// A part of the list.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ObsoleteKeys {
    /// Names the keyring, unless the cluster is encrypted.
    #[prost(message, required, tag = "1")]
    sealing: Sealing,
    #[prost(fixed64, repeated, tag = "2")]
    addresses: Vec<u64>,
    /// The number of keys in the list up to the end of this part.
    #[prost(uint64, tag = "3")]
    pub end: u64,
}

/// The progress of one holder. Each start begins again, because the file may have been replaced.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// The length of the list at the last check.
    pub(crate) listed: u64,
    /// So many keys at the beginning of the list are destroyed.
    destroyed: u64,
    /// The tick from which the leader searches for unlisted keys again.
    step_at: u64,
}

/// The request of a record of the kind [`RecordKind::ListKeys`].
#[derive(Clone, PartialEq, Message)]
pub(crate) struct UnlistedKeys {
    #[prost(message, repeated, tag = "1")]
    keys: Vec<UnlistedKey>,
}

#[derive(Clone, PartialEq, Message)]
struct UnlistedKey {
    #[prost(uint64, tag = "1")]
    tenant: u64,
    #[prost(fixed64, tag = "2")]
    address: u64,
}

impl UnlistedKeys {
    /// Lists a key whose tenant is erased, so that no row can wait for the list.
    pub(super) fn without_tenant(KeyAddress(address): KeyAddress) -> UnlistedKeys {
        UnlistedKeys { keys: vec![UnlistedKey { tenant: PLATFORM.0, address }] }
    }
}

impl ObsoleteKeys {
    pub(super) fn read(committed: &dyn Keyspace, after: u64) -> Result<ObsoleteKeys, Fault> {
        let [from, to] = [1, 1 + READ_KEYS_MAX]
            .map(|offset| rows::key(PLATFORM, OBSOLETE_KEY, &after.saturating_add(offset)));
        let mut addresses = Vec::new();
        committed.scan(&from, &to, &mut |_, row| {
            addresses.push(u64::from_be_bytes(row.try_into().expect("an address has 8 bytes")));
            ControlFlow::Continue(())
        })?;
        let end = after + addresses.len() as u64;
        Ok(ObsoleteKeys { sealing: Sealing::read(committed)?, addresses, end })
    }

    /// Returns those of these keys that a keyring still has. Another keyring has none of them.
    #[must_use]
    pub fn remaining_in(&self, keys: &PersonKeys) -> Vec<KeyAddress> {
        let addresses = self.addresses.iter().copied().map(KeyAddress);
        addresses.filter(|it| self.sealing.accepts(keys) && !keys.is_destroyed(*it)).collect()
    }
}

impl Progress {
    /// Returns the keys to destroy in the next part of the list. The progress passes a part only when
    /// the keyring lacks all its keys, so a failed write is repeated.
    pub(crate) fn destroyable(
        &mut self,
        committed: &dyn Keyspace,
    ) -> Result<Vec<KeyAddress>, Fault> {
        let Some(keys) = committed.person_keys() else { return Ok(Vec::new()) };
        self.listed = length(committed)?;
        if self.is_complete() {
            return Ok(Vec::new());
        }
        let part = ObsoleteKeys::read(committed, self.destroyed)?;
        let remaining = part.remaining_in(keys);
        if remaining.is_empty() {
            self.destroyed = part.end;
        }
        Ok(remaining)
    }

    /// Returns true if the last check found all listed keys destroyed.
    pub(crate) fn is_complete(&self) -> bool {
        self.destroyed >= self.listed
    }
}

/// Moves unlisted keys to the list, once in a tick.
pub(crate) fn step(leader: &mut impl LeaderContext) -> Result<(), Fault> {
    let ticks = leader.ticks();
    let EntryContext { writer, memory } = leader.entry();
    if ticks < memory.obsolete_keys.step_at
        || writer.state.person_keys().is_none()
        || !leader.can_take_freeing_step()
    {
        return Ok(());
    }
    leader.entry().memory.obsolete_keys.step_at = ticks + 1;
    let keys = unlisted(&leader.entry().writer.state, &())?;
    if keys.is_empty() {
        return Ok(());
    }
    leader.begin_entry()?.log(PLATFORM, &UnlistedKeys { keys })
}

/// Returns true if the list still lacks a key of a tenant.
pub(crate) fn has_unlisted(space: &dyn Keyspace, tenant: TenantId) -> Result<bool, Fault> {
    Ok(space.person_keys().is_some() && !unlisted(space, &tenant.0)?.is_empty())
}

fn unlisted(space: &dyn Keyspace, prefix: &impl Key) -> Result<Vec<UnlistedKey>, Fault> {
    let head = rows::key(PLATFORM, UNLISTED_KEY, &());
    let from = rows::key(PLATFORM, UNLISTED_KEY, prefix);
    let mut keys = Vec::new();
    space.scan(&from, &keyspace::end_of_prefix(from.clone()), &mut |key, _| {
        let (tenant, address) = rows::unpack(&key[head.len()..]);
        keys.push(UnlistedKey { tenant, address });
        if keys.len() < LISTED_KEYS_MAX {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    })?;
    Ok(keys)
}

fn length(space: &dyn Keyspace) -> Result<u64, Fault> {
    Ok(rows::read_number(space, OBSOLETE_KEY, &())?.unwrap_or(0))
}

impl MessageRecord for UnlistedKeys {
    const KIND: RecordKind = RecordKind::ListKeys;
    const DESCRIPTION: &'static str = "a list of keys";

    fn apply(&self, entry: &mut EntryContext<'_>, _: Place) -> Result<(), Fault> {
        let space = &mut entry.writer.state;
        let mut length = length(space)?;
        for &UnlistedKey { tenant, address } in &self.keys {
            length += 1;
            rows::delete(space, PLATFORM, UNLISTED_KEY, &(tenant, address))?;
            rows::put(space, PLATFORM, OBSOLETE_KEY, &length, &address.to_be_bytes())?;
        }
        rows::put(space, PLATFORM, OBSOLETE_KEY, &(), &length.to_be_bytes())
    }
}
