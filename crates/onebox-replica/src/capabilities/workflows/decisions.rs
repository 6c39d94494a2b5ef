//! Retries, cancels, skips and abandons runs. A decision only sets a timer, so the code of the
//! workflow runs under the watchdog, and waits during a pause.
//!
//! Invariant: a parked run has at most one waiting decision. Timers of the same time fire in any
//! order, so a second decision could hit another compensation than the operator has seen.

use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::journal::{Run, RunState};
use onebox_service::timer::{self, TimerId, TimerSet};
use onebox_service::workflow::{Wake, WakeAction};
use onebox_service::{Code, Event, Fault, Keyspace, Payload, TenantId, Time};
use prost::Message;

use super::{LISTED_RUNS_MAX, RunFilter, RunList, no_such_run};
use crate::capabilities::seam::{CommandError, EntryContext, refuse};
use crate::capabilities::timers::firing::record_timer_event;

/// The decision of an operator about one run.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Decision {
    /// The id of the run.
    #[prost(uint64, tag = "1")]
    pub run: u64,
    /// One of [`Decision::ACTIONS`].
    #[prost(enumeration = "WakeAction", tag = "2")]
    pub action: i32,
    /// The [`Run::next`] that the operator has seen. A skip needs it, because its repetition would
    /// otherwise give up a further compensation.
    #[prost(uint64, optional, tag = "3")]
    pub next: Option<u64>,
}

impl Decision {
    /// The actions of operators, with their names.
    pub const ACTIONS: [(&str, WakeAction); 4] = [
        ("retry", WakeAction::Retry),
        ("cancel", WakeAction::Cancel),
        ("skip", WakeAction::Skip),
        ("abandon", WakeAction::Abandon),
    ];

    pub(super) fn execute(
        self,
        entry: &mut EntryContext<'_>,
        tenant: TenantId,
    ) -> Result<(), CommandError> {
        let (state, action) = (&entry.writer.state, self.action());
        let run = Run::get(state, tenant, &self.run)?;
        let run = run.ok_or_else(|| CommandError::Refused(no_such_run(self.run)))?;
        let obstacle = if let Err(obstacle) = check_decision(&run, action) {
            obstacle
        } else if action == WakeAction::Skip && self.next != Some(run.next) {
            "has changed meanwhile; look at it again with `workflows show`"
        } else if has_other_decision(state, tenant, &run, action)? {
            "has an earlier decision that has not taken effect; see `timers`, or `resume` a paused \
             cluster"
        } else {
            return Ok(wake(entry, tenant, &run, action)?);
        };
        refuse(Code::FailedPrecondition, format!("run {} {obstacle}", run.id))
    }
}

/// Checks that the state of a run allows an action of an operator.
///
/// # Errors
/// The rest of a sentence that begins with the run.
pub fn check_decision(run: &Run<impl Payload>, action: WakeAction) -> Result<(), &'static str> {
    use WakeAction::{Abandon, Cancel, Check, Continue, Expire, Retry, Skip};
    let is_parked = run.state() == RunState::Parked;
    Err(match action {
        WakeAction::Result | Continue | Expire | Check => "takes no such decision",
        _ if run.has_ended() => "has ended",
        Cancel if is_parked && !run.is_parked_by_erasure() => {
            "is parked; correct the cause and retry it, or abandon it"
        }
        Cancel if !run.refusal.is_empty() => {
            "has failed already, and its compensations are running"
        }
        Retry if !is_parked => "is not parked, and continues by itself",
        Skip if !run.has_failed_compensation => "has no failed compensation to skip",
        Retry | Cancel | Skip | Abandon => return Ok(()),
    })
}

pub(super) fn retry_parked(
    entry: &mut EntryContext<'_>,
    tenant: TenantId,
    before: u64,
) -> Result<RunList, Fault> {
    let filter = RunFilter { state: Some(RunState::Parked.into()), before };
    let mut list = filter.list(&entry.writer.state, tenant, LISTED_RUNS_MAX)?;
    for run in std::mem::take(&mut list.runs) {
        // Uncertain keys need a decision about the single run.
        if !run.has_uncertain_keys
            && !has_other_decision(&entry.writer.state, tenant, &run, WakeAction::Retry)?
        {
            wake(entry, tenant, &run, WakeAction::Retry)?;
            list.runs.push(run);
        }
    }
    Ok(list)
}

fn has_other_decision(
    space: &dyn Keyspace,
    tenant: TenantId,
    run: &Run<impl Payload>,
    action: WakeAction,
) -> Result<bool, Fault> {
    for other in [WakeAction::Retry, WakeAction::Skip, WakeAction::Abandon] {
        let id = TimerId::of(&Wake::timer(run, other, Time(0)).request.unwrap_or_default());
        // A retry that the watchdog has parked must not prevent the end of the run.
        if other != action && timer::get(space, tenant, id)?.is_some_and(|it| it.due > 0) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn wake(
    entry: &mut EntryContext<'_>,
    tenant: TenantId,
    run: &Run<impl Payload>,
    action: WakeAction,
) -> Result<(), Fault> {
    let event = Wake::timer(run, action, entry.writer.open.time);
    record_timer_event(entry, tenant, TimerSet::ID, &event.encode_to_vec())
}
