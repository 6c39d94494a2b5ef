//! The names and ids of the tenants of a partition, and the refusals for names that it does not
//! serve.

use std::ops::ControlFlow;

use onebox_service::{
    Fault, Keyspace, KeyspaceMut, Reason, Refusal, TenantId, keyspace, row_numbers,
};
use prost::Message;

use super::ids::{SkippedIds, TenantIds};
use super::tenant_removal::is_removed;
use crate::log::counters::{Counter, read_counter, write_counter};
use crate::log::rows::{all, key, put, read_number, unpack};

/// Returns the id of a tenant, or `None` if this partition has no tenant of this name.
///
/// # Errors
/// The fault of reading the tenant's row.
pub fn tenant(space: &dyn Keyspace, name: &str) -> Result<Option<TenantId>, Fault> {
    if name == "default" {
        return Ok(Some(TenantId::DEFAULT));
    }
    Ok(read_number(space, row_numbers::TENANT, &name)?.map(TenantId))
}

/// Returns the id of the newest tenant.
pub(crate) fn last_tenant(space: &dyn Keyspace) -> Result<TenantId, Fault> {
    Ok(TenantId(read_counter(space, Counter::LastTenant)?).max(TenantId::DEFAULT))
}

/// Reads the ids that the partition has given to tenants.
pub(crate) fn ids(space: &dyn Keyspace) -> Result<TenantIds, Fault> {
    Ok(TenantIds { last: last_tenant(space)?, skipped: SkippedIds::read(space)? })
}

/// Returns the ids of all tenants, including those that were erased or have moved away.
///
/// # Errors
/// The fault of reading a row.
pub fn tenant_ids(space: &dyn Keyspace) -> Result<Vec<TenantId>, Fault> {
    Ok(ids(space)?.after(TenantId::PLATFORM).collect())
}

/// Returns the id for a new tenant. A restore may have erased ids after the last one.
pub(crate) fn next_tenant_id(space: &dyn Keyspace) -> Result<TenantId, Fault> {
    let TenantIds { last, skipped } = ids(space)?;
    let mut id = skipped.next(last);
    while is_removed(space, id)? {
        id = skipped.next(id);
    }
    Ok(id)
}

/// Returns true if the partition has at most `max` tenants with this new id. The ids of tenants
/// that were erased or have moved away do not count.
pub(crate) fn has_room_for(space: &dyn Keyspace, new: TenantId, max: u64) -> Result<bool, Fault> {
    // Encrypted data stores ids in 32 bits.
    if u32::try_from(new.0).is_err() {
        return Ok(false);
    }
    let skipped = SkippedIds::read(space)?;
    let mut tenants = new.0 - skipped.count();
    if tenants - retired_ids(space)? <= max {
        return Ok(true);
    }
    // No counter has the erased ids, and an id can be both retired and erased.
    let [from, to] = [0, new.0].map(|id| key(TenantId::PLATFORM, row_numbers::REMOVED, &id));
    let head = key(TenantId::PLATFORM, row_numbers::REMOVED, &());
    space.scan(&from, &to, &mut |key, _| {
        tenants -= u64::from(!skipped.contains(TenantId(unpack(&key[head.len()..]))));
        if tenants > max { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    Ok(tenants <= max)
}

/// Returns true if fewer than `max` tenants are assigned to other partitions, without erased ones.
pub(crate) fn has_room_for_placement(space: &dyn Keyspace, max: u64) -> Result<bool, Fault> {
    if read_counter(space, Counter::PlacedTenants)? < max {
        return Ok(true);
    }
    let erased = all::<String>(space, row_numbers::ERASED_NAME)?;
    let mut placed = all::<String>(space, row_numbers::PLACEMENT)?;
    placed.retain(|(name, _)| erased.binary_search_by(|(other, _)| other.cmp(name)).is_err());
    Ok((placed.len() as u64) < max)
}

/// Returns the name of a tenant that exists.
pub fn tenant_name(space: &dyn Keyspace, tenant: TenantId) -> Result<String, Fault> {
    let name = space.get(&key(TenantId::PLATFORM, row_numbers::TENANT_NAME, &tenant.0))?;
    Ok(String::from_utf8_lossy(name.as_deref().unwrap_or(b"default")).into_owned())
}

/// Returns up to `count` names of tenants that follow `after`, except `default`.
pub fn tenant_names(space: &dyn Keyspace, after: &str, count: usize) -> Result<Vec<String>, Fault> {
    let head = key(TenantId::PLATFORM, row_numbers::TENANT, &());
    let from = keyspace::end_of_prefix(key(TenantId::PLATFORM, row_numbers::TENANT, &after));
    let mut names = Vec::new();
    space.scan(&from, &keyspace::end_of_prefix(head.clone()), &mut |key, _| {
        names.push(unpack(&key[head.len()..]));
        if names.len() < count { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    Ok(names)
}

/// Returns the number of tenants that the partition serves, except `default`.
pub(crate) fn count(space: &dyn Keyspace) -> Result<u64, Fault> {
    let (head, mut count) = (key(TenantId::PLATFORM, row_numbers::TENANT, &()), 0);
    space.scan(&head, &keyspace::end_of_prefix(head.clone()), &mut |_, _| {
        count += 1;
        ControlFlow::Continue(())
    })?;
    Ok(count)
}

/// Writes the rows of a new tenant.
pub fn apply_tenant(
    space: &mut dyn KeyspaceMut,
    name: &str,
    tenant: TenantId,
) -> Result<(), Fault> {
    put(space, TenantId::PLATFORM, row_numbers::TENANT, &name, &tenant.0.to_be_bytes())?;
    put(space, TenantId::PLATFORM, row_numbers::TENANT_NAME, &tenant.0, name.as_bytes())?;
    write_counter(space, Counter::LastTenant, tenant.0)
}

/// Returns the other partition to which a tenant is assigned, if this partition assigned it.
pub(crate) fn placement(space: &dyn Keyspace, name: &str) -> Result<Option<u32>, Fault> {
    let number = read_number(space, row_numbers::PLACEMENT, &name)?;
    Ok(number.map(|number| u32::try_from(number).expect("partition numbers have 32 bits")))
}

/// Writes the rows of a tenant that is assigned to another partition.
pub fn apply_placement(
    space: &mut dyn KeyspaceMut,
    name: &str,
    partition: u32,
) -> Result<(), Fault> {
    put(
        space,
        TenantId::PLATFORM,
        row_numbers::PLACEMENT,
        &name,
        &u64::from(partition).to_be_bytes(),
    )?;
    let placed = read_counter(space, Counter::PlacedTenants)?;
    write_counter(space, Counter::PlacedTenants, placed + 1)
}

/// Returns the refusal for a tenant that is not in this partition. If the tenant is assigned to
/// another partition, the refusal names it.
///
/// # Errors
/// The fault of reading the tenant's assignment.
pub fn absent_tenant(space: &dyn Keyspace, name: &str) -> Result<Refusal, Fault> {
    if let Some(erased) = erased_refusal(space, name)? {
        return Ok(erased);
    }
    Ok(match placement(space, name)? {
        Some(partition) => Refusal::wrong_partition(name, partition),
        None => Reason::TenantMissing.refusal(format!(
            "there is no tenant {name:?}; create it with POST /onebox/v1/tenants"
        )),
    })
}

/// Returns the refusal for all requests that name an erased tenant. The name stays blocked, because
/// late requests and API keys of the erased tenant would otherwise reach a new tenant.
///
/// # Errors
/// The fault of reading a row.
pub fn erased_refusal(space: &dyn Keyspace, name: &str) -> Result<Option<Refusal>, Fault> {
    let row = space.get(&key(TenantId::PLATFORM, row_numbers::ERASED_NAME, &name))?;
    Ok(row.map(|_| Refusal::erased_tenant(name)))
}

/// Returns the number of ids that moves have left behind. They do not count as tenants.
pub(crate) fn retired_ids(space: &dyn Keyspace) -> Result<u64, Fault> {
    let row =
        space.get(&key(TenantId::PLATFORM, row_numbers::RETIRED_IDS, &()))?.unwrap_or_default();
    Ok(u64::decode(&row[..]).expect("the rows of the platform table are valid"))
}
