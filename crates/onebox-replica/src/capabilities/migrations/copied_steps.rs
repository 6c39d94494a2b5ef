//! Logs the steps of a migration as their writes, so that only the leader runs a script, and needs
//! the keys of persons.
//!
//! Invariant: a step writes no more bytes than a request may. The leader shortens a larger one.

use onebox_service::migration::progress::EventPosition;
use onebox_service::migration::step::{self, Action, Quantum, Replay};
use onebox_service::{Failure, Keyspace, TenantId};

use crate::capabilities::seam::{EntryContext, PlatformRecord};
use crate::limits::{SCRIPT_STEP_BYTES_MAX, SCRIPT_STEP_ITEMS_MAX};

/// Returns true if the log has the writes of the tenants' steps, instead of the steps.
pub(super) fn are_used(entry: &EntryContext<'_>) -> bool {
    let service = &entry.writer.service;
    service.logs_rows()
        || entry.writer.state.may_be_deploying()
        || service.personal_fields().is_some()
}

/// Executes and logs a step or its beginning, and returns the number of its rows or events.
/// `positions` has the position after each replayed event, unless the events are consecutive.
pub(super) fn log(
    entry: &mut EntryContext<'_>,
    tenant: TenantId,
    action: &Action,
    positions: &[EventPosition],
) -> Result<usize, Failure> {
    let writer = &mut *entry.writer;
    let bytes_max = writer.limits.budget.bytes_max as usize;
    let mut items_max = SCRIPT_STEP_ITEMS_MAX;
    while items_max > 0 {
        let savepoint = writer.state.savepoint();
        let part = shortened(action, items_max, positions);
        let room = if items_max > 1 { bytes_max.min(SCRIPT_STEP_BYTES_MAX) } else { bytes_max };
        let executed =
            step::execute_for_copy(&*writer.service, &mut writer.state, tenant, &part, room)?;
        if let Some((items, copy)) = executed {
            writer.add_platform_record(Action::KIND, tenant, &copy.to_request())?;
            return Ok(items);
        }
        writer.state.rollback_to(savepoint);
        items_max /= 4;
    }
    Err(Failure::Bug(format!("one row or event gives more than {bytes_max} bytes of rows")))
}

fn shortened(action: &Action, items_max: usize, positions: &[EventPosition]) -> Action {
    match action {
        Action::Advance(quantum) => Action::Advance(Quantum {
            rows_max: quantum.rows_max.min(items_max as u32),
            ..*quantum
        }),
        Action::Replay(Replay { from, events, .. }) if events.len() > items_max => {
            let counted = EventPosition { last_event: from.last_event + items_max as u64, ..*from };
            let to = positions.get(items_max - 1).copied().unwrap_or(counted);
            let events = events[..items_max].to_vec();
            Action::Replay(Replay { from: *from, to, events, is_last: false })
        }
        Action::Partition(_)
        | Action::Choose(_)
        | Action::Replay(_)
        | Action::Fail(_)
        | Action::Copy(_)
        | Action::Wipe(_) => action.clone(),
    }
}
