//! Deletes the rows of a tenant that was erased or has moved away.
//!
//! ```text
//! begin ──► the leader logs ranges of rows to delete ──► finish ──► after an erasure: destroy the key
//! ```
//!
//! Invariant: no request, timer or delivery of the tenant runs after [`begin`]. Its id is never used
//! again. After a move, the retained responses stay until they expire, because retries need them.

use std::ops::ControlFlow;

use onebox_service::delivery::Subscription;
use onebox_service::delivery_rows::{ACTIVE, DeliveryRow};
use onebox_service::kafka::Consumer;
use onebox_service::keyspace::{self, end_of_prefix};
use onebox_service::message::Outbox;
use onebox_service::mutant::mutant;
use onebox_service::outside_call::CallQueue;
use onebox_service::row_treatment::{Move, TenantErasure};
use onebox_service::{Fault, Keyspace, KeyspaceMut, TenantId, row_numbers, timer};

use crate::log::rows::{self, SessionRow, TenantRow};

const PLATFORM: TenantId = TenantId::PLATFORM;

/// The reason for a removal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    Moved = 0,
    Erased = 1,
}

/// A step of a removal. The keys are content of the tenant.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct RemovedRange {
    #[prost(bytes = "vec", tag = "1")]
    first: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) end: Vec<u8>,
}

/// Begins to remove a tenant that has moved away. Does nothing if the removal has begun.
pub(crate) fn begin(space: &mut dyn KeyspaceMut, tenant: TenantId) -> Result<(), Fault> {
    if is_removed(space, tenant)? { Ok(()) } else { begin_for(space, tenant, Reason::Moved) }
}

pub(crate) fn begin_for(
    space: &mut dyn KeyspaceMut,
    tenant: TenantId,
    reason: Reason,
) -> Result<(), Fault> {
    rows::put(space, PLATFORM, row_numbers::REMOVED, &tenant.0, &[])?;
    rows::put(space, PLATFORM, row_numbers::REMOVING, &tenant.0, &[reason as u8])
}

/// Returns true if the removal of a tenant has begun.
///
/// # Errors
/// The fault of reading a row.
pub fn is_removed(space: &dyn Keyspace, tenant: TenantId) -> Result<bool, Fault> {
    Ok(space.get(&rows::key(PLATFORM, row_numbers::REMOVED, &tenant.0))?.is_some())
}

/// Returns the first tenant whose removal is incomplete.
pub(crate) fn next_tenant(space: &dyn Keyspace) -> Result<Option<TenantId>, Fault> {
    let (head, mut first) = (rows::key(PLATFORM, row_numbers::REMOVING, &()), None);
    space.scan(&head, &end_of_prefix(head.clone()), &mut |key, _| {
        first = Some(TenantId(rows::unpack(&key[head.len()..])));
        ControlFlow::Break(())
    })?;
    Ok(first)
}

pub fn reason(space: &dyn Keyspace, tenant: TenantId) -> Result<Reason, Fault> {
    let row = space.get(&rows::key(PLATFORM, row_numbers::REMOVING, &tenant.0))?;
    Ok(if row.as_deref() == Some(&[Reason::Erased as u8]) { Reason::Erased } else { Reason::Moved })
}

/// Returns the next range from a key on, or `None` if no rows are left there. The range ends after a
/// number of rows or bytes.
pub(crate) fn next_range(
    space: &dyn Keyspace,
    tenant: TenantId,
    from: &[u8],
    (rows_max, bytes_max): (u32, u32),
) -> Result<Option<RemovedRange>, Fault> {
    let reason = reason(space, tenant)?;
    let deleted = row_numbers::with_treatment(|it| {
        it.tenant_erasure == TenantErasure::Deleted
            && (reason == Reason::Erased || it.on_move != Move::Expires)
    });
    let first_index = deleted.min().expect("a removal deletes some kinds of rows");
    let first = rows::key(tenant, first_index, &()).max(from.to_vec());
    let (mut end, mut rows, mut bytes) = (Vec::new(), 0, 0);
    space.scan(&first, &rows::key(TenantId(tenant.0 + 1), 0, &()), &mut |key, value| {
        (end, rows, bytes) = ([key, &[0]].concat(), rows + 1, bytes + value.len());
        let is_full = rows >= rows_max || bytes >= bytes_max as usize;
        if is_full { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    Ok((rows > 0).then_some(RemovedRange { first, end }))
}

/// Deletes the rows in a range, and the due times of the timers among them.
pub(crate) fn delete_range(space: &mut dyn KeyspaceMut, range: &RemovedRange) -> Result<(), Fault> {
    let mut keys = Vec::new();
    space.scan(&range.first, &range.end, &mut |key, value| {
        keys.push(key.to_vec());
        keys.extend(timer::due_key_of_row(key, value));
        ControlFlow::Continue(())
    })?;
    keys.iter().try_for_each(|key| space.delete(key))
}

/// Deletes the last rows of a tenant, and the rows of the platform that refer to them. Returns the
/// reason of the removal.
pub(crate) fn finish(space: &mut dyn KeyspaceMut, tenant: TenantId) -> Result<Reason, Fault> {
    let (reason, id) = (reason(space, tenant)?, tenant.0);
    if let Some(row) = space.get(&rows::key(tenant, row_numbers::TENANT_ROW, &()))? {
        let expiry = TenantRow::decode(&row).next_key_expiry;
        rows::delete(space, PLATFORM, row_numbers::NEXT_KEY_EXPIRY, &(expiry.0, id))?;
    }
    row_numbers::with_treatment(|it| it.tenant_erasure == TenantErasure::DeletedLast)
        .try_for_each(|index| rows::delete(space, tenant, index, &()))?;
    for kind in [Outbox::INDEX, Subscription::INDEX, Consumer::INDEX, CallQueue::INDEX] {
        delete_matching(space, rows::key(PLATFORM, ACTIVE, &(kind, id)), |_| true)?;
    }
    rows::delete(space, PLATFORM, row_numbers::REMOVING, &id)?;
    if reason == Reason::Erased {
        remove_from_sessions(space, tenant)?;
        rows::put(space, PLATFORM, row_numbers::ERASED, &id, &[])?;
    }
    Ok(reason)
}

/// Deletes the due times and the expiry time of a tenant whose own rows are unreadable.
pub(crate) fn delete_schedule(space: &mut dyn KeyspaceMut, tenant: TenantId) -> Result<(), Fault> {
    delete_matching(space, rows::key(PLATFORM, row_numbers::NEXT_KEY_EXPIRY, &()), |fields| {
        rows::unpack::<(u64, u64)>(fields).1 == tenant.0
    })?;
    delete_matching(space, rows::key(PLATFORM, timer::DUE, &()), |fields| {
        rows::unpack::<(u64, u64, Vec<u8>)>(fields).1 == tenant.0
    })
}

/// Makes the rows of all sessions independent of the responses of a tenant.
fn remove_from_sessions(space: &mut dyn KeyspaceMut, tenant: TenantId) -> Result<(), Fault> {
    if mutant("sessions refer to an erased tenant") {
        return Ok(());
    }
    delete_matching(space, rows::key(PLATFORM, row_numbers::OTHER_RESPONSES, &()), |fields| {
        rows::unpack::<(u64, u64, u64)>(fields).2 == tenant.0
    })?;
    for (id, value) in rows::all::<u64>(space, row_numbers::SESSION)? {
        let row = SessionRow { responses_from: 0, ..SessionRow::decode(&value) };
        rows::put(space, PLATFORM, row_numbers::SESSION, &id, &row.encode())?;
    }
    Ok(())
}

/// Deletes the rows with a prefix whose remaining fields match.
fn delete_matching(
    space: &mut dyn KeyspaceMut,
    prefix: Vec<u8>,
    is_match: impl Fn(&[u8]) -> bool,
) -> Result<(), Fault> {
    let mut keys = Vec::new();
    space.scan(&prefix, &keyspace::end_of_prefix(prefix.clone()), &mut |key, _| {
        keys.extend(is_match(&key[prefix.len()..]).then(|| key.to_vec()));
        ControlFlow::Continue(())
    })?;
    keys.iter().try_for_each(|key| space.delete(key))
}
