//! Appends the inputs of a run to its journal, in the entry of the log that produces them.
//!
//! Invariant: inputs have the order of the log. A cancellation waits as a timer, because a run can
//! cancel itself in the middle of a step. Each later input therefore appends the cancellation first.

use prost::Message;

use super::wake::{Wake, WakeAction};
use crate::author::context::RecordedEvents;
use crate::delivery::delivery_rows::DeliveryRow;
use crate::timer::{self, TimerCancelled, TimerId, TimerSet};
use crate::values::failure::or_abort;
use crate::workflow::journal::{Entry, EntryKind, Room, Run, WorkflowAdvanced};
use crate::{Event, Fault, Keyspace, Read, TenantId, Time, Tx};

/// Returns the events that pass the result of a call to its run. They run no code of the service, so
/// no run can delay the result of another one.
///
/// # Errors
/// The fault of reading a row.
pub fn deliver_result(
    space: &dyn Keyspace,
    tenant: TenantId,
    now: Time,
    wake: Wake,
) -> Result<RecordedEvents, Fault> {
    let mut events = RecordedEvents::default();
    let run = Run::get(space, tenant, &wake.run)?;
    let Some(run) = run.and_then(Run::unless_ended).filter(|run| wake.step >= run.first) else {
        return Ok(events);
    };
    let mut advanced = WorkflowAdvanced::of(run);
    if let Some(taken) = append_cancellation(space, tenant, now, &mut advanced)? {
        events.push_encoded(TimerCancelled::ID, &taken.encode_to_vec());
    }
    advanced.append(now, wake.into_input(EntryKind::Result));
    let timer = Wake::timer(&advanced.run, WakeAction::Continue, now);
    events.push_encoded(TimerSet::ID, &timer.encode_to_vec());
    events.push_encoded(WorkflowAdvanced::ID, &advanced.encode_to_vec());
    Ok(events)
}

/// Adds an input to an event that the request will record.
pub(super) fn append(tx: &mut Tx<'_>, event: &mut WorkflowAdvanced, input: Entry) {
    if input.kind() != EntryKind::Cancel
        && let Some(taken) =
            or_abort(append_cancellation(tx.keyspace(), tx.tenant(), tx.now(), event))
    {
        tx.record(taken);
    }
    event.append(tx.now(), input);
}

pub(super) fn can_cancel(run: &Run) -> bool {
    run.refusal.is_empty() && !run.exceeds(Room::Compensations)
}

/// Returns true if a decision about a run waits as a timer.
pub(super) fn is_waiting(
    space: &dyn Keyspace,
    tenant: TenantId,
    run: &Run,
    action: WakeAction,
) -> Result<bool, Fault> {
    Ok(timer::get(space, tenant, TimerId::of(&Wake::request(run, action, 0)))?.is_some())
}

/// Returns the event that removes the timer of the appended cancellation.
fn append_cancellation(
    space: &dyn Keyspace,
    tenant: TenantId,
    now: Time,
    event: &mut WorkflowAdvanced,
) -> Result<Option<TimerCancelled>, Fault> {
    if !can_cancel(&event.run) || !is_waiting(space, tenant, &event.run, WakeAction::Cancel)? {
        return Ok(None);
    }
    event.append(now, Entry::new(EntryKind::Cancel, ""));
    Ok(Some(TimerCancelled { request: Some(Wake::request(&event.run, WakeAction::Cancel, 0)) }))
}
