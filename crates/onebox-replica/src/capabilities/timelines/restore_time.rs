//! Stores the log times of the last restore, recovery or promotion, and of the last pause.

use onebox_service::restore_time::{Interruption, of, read};
use onebox_service::row_numbers::{ID_COUNTER, INTERRUPTION, RESTORED_AT};
use onebox_service::{Fault, Format, KeyspaceMut, TenantId, Time, format};
use prost::Message;

use crate::log::rows;

/// The beginning of 2020 in microseconds.
const ID_EPOCH: u64 = 1_577_836_800_000_000;

/// Stores the time for all tenants of the partition, and skips the ids of the lost entries.
///
/// Nothing shows how many ids are lost, but a tenant creates less than one in a microsecond. The
/// next id is therefore the number of microseconds since [`ID_EPOCH`]. It also exceeds the ids of an
/// earlier restore of the same backup, and stays below 2^53 for centuries.
pub(crate) fn record(
    state: &mut dyn KeyspaceMut,
    last_entry: Time,
    now: Time,
) -> Result<(), Fault> {
    if format::active(state)? < Format::V5 {
        return Ok(());
    }
    let earlier = read(state, TenantId::PLATFORM)?;
    update(state, |it| {
        // The restore of a copy that has never resumed lacks the losses of both restores.
        if earlier.is_none_or(|at| it.resumed_at >= at.0) {
            it.lost_from = last_entry.min(now).0;
        }
        it.last_lost_id = it.last_lost_id.max(now.0.saturating_sub(ID_EPOCH));
        it.paused_at = now.0;
    })?;
    write(state, TenantId::PLATFORM, now)
}

/// Changes the row of the last interruption, which release 0.4.0 does not write.
pub(super) fn update(
    space: &mut dyn KeyspaceMut,
    change: impl FnOnce(&mut Interruption),
) -> Result<(), Fault> {
    if format::active(space)? < Format::V7 {
        return Ok(());
    }
    let mut row = Interruption::read(space)?;
    change(&mut row);
    rows::put(space, TenantId::PLATFORM, INTERRUPTION, &(), &row.encode_to_vec())
}

/// Copies the time and the last lost id to a tenant before its move, because the destination may
/// have neither.
pub(crate) fn attach(space: &mut dyn KeyspaceMut, tenant: TenantId) -> Result<(), Fault> {
    let Some(time) = of(space, tenant)? else { return Ok(()) };
    if crate::is_removed(space, tenant)? {
        return Ok(());
    }
    let lost = Interruption::read(space)?.last_lost_id;
    let counter = space.get(&rows::key(tenant, ID_COUNTER, &()))?;
    if lost > 0 && counter.is_none_or(|it| it[..] < lost.to_be_bytes()[..]) {
        rows::put(space, tenant, ID_COUNTER, &(), &lost.to_be_bytes())?;
    }
    write(space, tenant, time)
}

/// Follows a reset of log time, after which new work would otherwise count as old.
pub(super) fn reset(space: &mut dyn KeyspaceMut, tenant: TenantId, now: Time) -> Result<(), Fault> {
    if tenant == TenantId::PLATFORM {
        update(space, |it| {
            for time in [&mut it.lost_from, &mut it.paused_at, &mut it.resumed_at] {
                *time = now.0.min(*time);
            }
        })?;
    }
    if read(space, tenant)? > Some(now) { write(space, tenant, now) } else { Ok(()) }
}

fn write(space: &mut dyn KeyspaceMut, tenant: TenantId, time: Time) -> Result<(), Fault> {
    rows::put(space, tenant, RESTORED_AT, &(), &time.0.to_be_bytes())
}
