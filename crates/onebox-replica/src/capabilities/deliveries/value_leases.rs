//! Leases the values of a parallel subscription to workers.
//!
//! The leader does not read events. A gateway reads a page and sends its summary, and the leader
//! selects the events. Two pulls with the same page therefore get different values.
//!
//! Invariant: a value has at most one lease, which begins at its first unfinished event.

use onebox_service::delivery::Subscription;
use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::mutant::mutant;
use onebox_service::ordering::{
    Mark, OpenValue, PageSummary, PullValues, PulledValues, ValueLease,
};
use onebox_service::{Code, Fault, KeyspaceMut, Time};

use super::Scope;
use super::open_values::{OpenValues, stored_values};
use crate::capabilities::seam::{CommandError, refuse};

const EXPIRED: &str = "a lease has expired without an acknowledgement";

/// Leases events of the request's page, unless an operator has changed the subscription since the
/// read.
pub(super) fn pull(
    space: &mut dyn KeyspaceMut,
    scope: Scope<'_>,
    row: &mut Subscription,
    request: &PullValues,
) -> Result<PulledValues, CommandError> {
    let Some(parallel) = row.parallel.as_ref().filter(|_| row.url.is_empty()) else {
        return refuse(Code::Aborted, format!("the subscription {:?} has changed", scope.name));
    };
    if row.is_paused {
        return Ok(PulledValues::default());
    }
    let pull = scope.next_epoch(parallel.last_pull);
    let stored = OpenValues::of(row, stored_values(space, scope)?);
    let is_current =
        |it: &&PageSummary| request.epoch == row.epoch && it.reaches_back_to(&stored.read);
    let Some(page) = request.page.as_ref().filter(is_current) else {
        return Ok(PulledValues {
            read_after: next_page(&stored, scope.now),
            ..Default::default()
        });
    };
    let mut open = stored.clone();
    let sequences = lease_events(&mut open, page, request, pull, scope.now);
    open.close_finished();
    if open != stored {
        row.parallel.get_or_insert_default().last_pull = pull;
        store(space, scope, row, &stored, &open)?;
    }
    Ok(PulledValues { sequences, pull, read_after: next_page(&open, scope.now) })
}

/// Finishes the events of a pull. Returns false if the pull has no value left.
pub(super) fn acknowledge(
    space: &mut dyn KeyspaceMut,
    scope: Scope<'_>,
    row: &mut Subscription,
    pull: u64,
) -> Result<bool, Fault> {
    let stored = OpenValues::of(row, stored_values(space, scope)?);
    let mut open = stored.clone();
    for value in open.values.values_mut() {
        let is_own = |it: &mut ValueLease| it.pull == pull || mutant("ack ends other leases");
        if let Some(lease) = value.lease.take_if(is_own) {
            (value.finished, value.rejections, value.error) = (lease.pulled, 0, String::new());
        }
    }
    if open == stored {
        return Ok(false);
    }
    open.close_finished();
    store(space, scope, row, &stored, &open).map(|()| true)
}

/// Leases whole values, the earliest first, so that the other values remain for other workers.
fn lease_events(
    open: &mut OpenValues,
    page: &PageSummary,
    request: &PullValues,
    pull: u64,
    now: Time,
) -> Vec<u64> {
    let (admitted, mut candidates) = (open.admit(page), Vec::new());
    for value in open.values.values_mut().filter(|value| is_free(value, now)) {
        let Some(indexes) = admitted.events_after(&value.value, &value.finished) else { continue };
        page.advance(&mut value.finished, indexes.first().copied().unwrap_or(admitted.count));
        candidates.extend((!indexes.is_empty()).then_some((indexes, value)));
    }
    candidates.sort_by_key(|(indexes, _)| indexes[0]);
    // Any value of an expired pull may be the cause, so each one is repeated alone.
    match candidates.first().is_some_and(|(_, value)| value.lease.is_some()) {
        true => candidates.truncate(1),
        false => candidates.retain(|(_, value)| value.lease.is_none()),
    }
    let mut sequences = Vec::new();
    for (indexes, value) in candidates {
        let room = request.limit as usize - sequences.len();
        if room == 0 {
            break;
        }
        sequences.extend(indexes.iter().take(room).map(|it| page.events[*it].mark.sequence));
        let pulled = page.mark(indexes.get(room).copied().unwrap_or(admitted.count));
        let mut until = now.plus_micros(request.micros);
        if value.lease.is_some() {
            (value.rejections, value.error) = (value.rejections.saturating_add(1), EXPIRED.into());
            // A worker that spends each lease on this value then has time for other values, too.
            until = until.plus_micros(request.micros);
        }
        value.lease = Some(ValueLease { pull, since: now.0, until: until.0, pulled });
    }
    sequences.sort_unstable();
    sequences
}

/// A lease that begins in the future is from before a reset of log time, and has ended.
fn is_free(value: &OpenValue, now: Time) -> bool {
    value.lease.as_ref().is_none_or(|lease| !(lease.since..lease.until).contains(&now.0))
}

fn next_page(open: &OpenValues, now: Time) -> Option<Mark> {
    let free = open.values.values().filter(|value| is_free(value, now));
    let earliest = free.map(|value| &value.finished).min_by_key(|mark| mark.sequence);
    earliest.or((!open.is_full()).then_some(&open.read)).cloned()
}

fn store(
    space: &mut dyn KeyspaceMut,
    scope: Scope<'_>,
    row: &mut Subscription,
    stored: &OpenValues,
    open: &OpenValues,
) -> Result<(), Fault> {
    row.error.clear();
    open.store(space, scope, stored, row)?;
    row.put(space, scope.tenant, &scope.name)
}
