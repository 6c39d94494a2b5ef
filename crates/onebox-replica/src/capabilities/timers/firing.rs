//! Executes the requests of the timers that are due, on the leader.
//!
//! The leader sorts the due timers by tenant. Each tenant's timers then fire in order, in the
//! tenant's share of the queue.

use std::collections::{BTreeMap, VecDeque};

use onebox_service::attempt::{Reply, RequestId, Sequence, SessionId};
use onebox_service::execute::{self, Context, Failure, RecordedEvents};
use onebox_service::mutant::mutant;
use onebox_service::personal;
use onebox_service::pushed::with_active;
use onebox_service::timer::{self, DueTimer, Timer, TimerFailed, TimerId};
use onebox_service::workflow::Wake;
use onebox_service::{
    ANONYMOUS, Cause, Code, Event, EventId, Fault, FaultKind, MethodId, Refusal, TenantId, Time,
    Trigger,
};
use prost::Message;

use crate::capabilities::migrations::unfinished::can_run_requests;
use crate::capabilities::seam::{EntryContext, LeaderContext};
use crate::capabilities::timelines;
use crate::limits::{TIMERS_DUE_MAX, TIMERS_FOUND_PER_TURN_MAX};
use crate::log::entry::{NewRecord, RecordKind};
use crate::protocol::notice::Notice;
use crate::protocol::stop_reason::StopReason;
use crate::tenants::{directory, tenant_removal};
use crate::writer::records::platform_record;
use crate::writer::seeds::timer_seed;

/// The progress of the search for due timers. It only saves reads.
#[derive(Debug)]
pub(crate) struct TimerSearch {
    /// A timer may be due. Set at every tick, and at every turn while there are more.
    pub(crate) is_due: bool,
    /// All timers up to this one have fired, or are in `waiting`. Log time has reached it, so no new
    /// timer comes before it.
    found: DueTimer,
    /// No list is empty, and the queue of the leader has a task for each.
    waiting: BTreeMap<TenantId, VecDeque<DueTimer>>,
    waiting_count: usize,
    /// No timer is due at this time. Only valid until an entry adds timers.
    checked: Time,
    /// A timer is due in the first entry after this time, and should not wait for a tick.
    expected_after: Time,
}

impl Default for TimerSearch {
    fn default() -> TimerSearch {
        TimerSearch {
            is_due: false,
            found: DueTimer::end_of(Time(0)),
            waiting: BTreeMap::new(),
            waiting_count: 0,
            checked: Time(0),
            expected_after: Time(0),
        }
    }
}

impl TimerSearch {
    /// Records that an entry begins or is sealed. An open entry keeps its time, so its timers can be
    /// earlier than a search that has run meanwhile.
    pub(crate) fn search_again(&mut self) {
        self.checked = Time(0);
    }

    /// Records that an entry with this time has set a timer to the present.
    pub(crate) fn expect_after(&mut self, time: Time) {
        self.is_due = true;
        self.expected_after = time;
    }

    /// Searches all timers again, because some were skipped or undone.
    pub(crate) fn forget(&mut self) {
        *self = TimerSearch { is_due: self.is_due, ..TimerSearch::default() };
    }

    /// Returns true if a timer that has not fired is due at this time.
    pub(crate) fn has_due(
        &self,
        space: &dyn onebox_service::Keyspace,
        at: Time,
    ) -> Result<bool, Fault> {
        Ok(self.waiting_count > 0 || timer::first_due(space, self.found, at)?.is_some())
    }

    /// Returns true if the timer is the only waiting one of its tenant.
    fn push(&mut self, due: DueTimer) -> bool {
        let list = self.waiting.entry(due.tenant).or_default();
        list.push_back(due);
        self.waiting_count += 1;
        self.found = due;
        list.len() == 1
    }

    fn pop(&mut self, tenant: TenantId) -> Option<DueTimer> {
        let list = self.waiting.get_mut(&tenant)?;
        let due = list.pop_front()?;
        self.waiting_count -= 1;
        if list.is_empty() {
            self.waiting.remove(&tenant);
        }
        Some(due)
    }
}

/// A timer whose request was executed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FiredTimer {
    /// The tenant of the timer.
    pub tenant: TenantId,
    /// The name of the method. Empty if this build does not have it, or if the timer was skipped.
    pub method: &'static str,
    /// The reason if the request was refused or has failed.
    pub failure: Option<Refusal>,
}

/// Finds timers that are due, and queues a task for each of their tenants.
pub(crate) fn step(leader: &mut impl LeaderContext) -> Result<(), StopReason> {
    let search = &mut leader.entry().memory.timers;
    if !std::mem::take(&mut search.is_due)
        || search.waiting_count >= TIMERS_DUE_MAX
        || !can_fire(leader)?
    {
        return Ok(());
    }
    let now = leader.log_time();
    if next_due_timer(&mut leader.entry(), now)?.is_none() {
        let search = &mut leader.entry().memory.timers;
        search.is_due = now <= search.expected_after;
        return Ok(());
    }
    let EntryContext { writer, memory } = leader.begin_entry()?;
    memory.timers.is_due = writer.open.time <= memory.timers.expected_after;
    let found = timer::due_after(
        &writer.state,
        memory.timers.found,
        writer.open.time,
        TIMERS_FOUND_PER_TURN_MAX,
    )?;
    if found.len() == TIMERS_FOUND_PER_TURN_MAX {
        memory.timers.is_due = true;
        leader.request_turn();
    }
    for due in found {
        let EntryContext { writer, memory } = leader.entry();
        if memory.timers.push(due) {
            let name = directory::tenant_name(&writer.state, due.tenant)?;
            leader.queue_timer(due.tenant, &name);
        }
    }
    Ok(())
}

/// Executes the task of a tenant's timers, and queues it again if further timers wait.
pub(crate) fn fire_next(
    leader: &mut impl LeaderContext,
    tenant: TenantId,
    name: &str,
) -> Result<(), Fault> {
    if !can_fire(leader)? {
        leader.entry().memory.timers.forget();
        return Ok(());
    }
    let mut entry = leader.begin_entry()?;
    let Some(due) = entry.memory.timers.pop(tenant) else { return Ok(()) };
    entry.writer.running.name_tenant(tenant, name);
    if timer::is_still_due(&entry.writer.state, due)?
        && let FiredTimer { method, failure: Some(refusal), .. } = fire(&mut entry, due)?
    {
        leader.notify(Notice::TimerFailed { tenant, method, refusal });
    }
    if leader.entry().memory.timers.waiting.contains_key(&tenant) {
        leader.queue_timer(tenant, name);
    }
    Ok(())
}

fn can_fire(leader: &mut impl LeaderContext) -> Result<bool, Fault> {
    let is_possible = leader.accepts_writes() && !leader.is_disk_low();
    let EntryContext { writer, memory } = leader.entry();
    Ok(is_possible
        && !memory.erasures.is_state_partial()
        && memory.timelines.paused_after.is_none()
        && !timelines::is_paused(&writer.state)?
        && can_run_requests(&*writer.service, &writer.state)?)
}

/// Returns the first timer that is due at this time.
pub(crate) fn next_due_timer(
    entry: &mut EntryContext<'_>,
    at: Time,
) -> Result<Option<DueTimer>, Fault> {
    let after = entry.memory.timers.found.max(DueTimer::end_of(entry.memory.timers.checked));
    let first = timer::first_due(&entry.writer.state, after, at)?;
    if first.is_none() {
        entry.memory.timers.checked = at;
    }
    Ok(first)
}

/// Executes the request of the first timer that is due, in the open entry. Returns what it did,
/// or `None` if no timer is due at the time of the entry.
pub(crate) fn fire_timer(entry: &mut EntryContext<'_>) -> Result<Option<FiredTimer>, Fault> {
    entry.writer.assert_entry_has_begun();
    let now = entry.writer.open.time;
    let Some(due) = next_due_timer(entry, now)? else {
        entry.memory.timers.found = DueTimer::end_of(now);
        return Ok(None);
    };
    entry.memory.timers.found = due;
    fire(entry, due).map(Some)
}

fn fire(entry: &mut EntryContext<'_>, due: DueTimer) -> Result<FiredTimer, Fault> {
    let now = entry.writer.open.time;
    let DueTimer { tenant, id, .. } = due;
    if tenant_removal::is_removed(&entry.writer.state, tenant)?
        || entry.memory.moves.are_timers_paused(&entry.writer.state, tenant)?
    {
        return Ok(FiredTimer { tenant, method: "", failure: None });
    }
    let timer = timer::get(&entry.writer.state, tenant, id)?.ok_or_else(|| {
        let detail = "the row of a timer is missing";
        Fault::new(FaultKind::Corruption, "read", "checkpoint.redb", detail)
    })?;
    let savepoint = entry.writer.state.savepoint();
    let mut recorded = std::mem::take(&mut entry.writer.open.recorded);
    let held = slow_timer(entry, tenant, &timer);
    let (method, result) = match held.clone() {
        Some((method, refusal)) => (method, Err(Failure::Refused(refusal))),
        None => run_timer(entry, tenant, &timer, id, &mut recorded),
    };
    let mut inputs = Vec::new();
    let failure = match result {
        Err(Failure::Fault(fault)) => return Err(fault),
        Err(Failure::Bug(message)) => Some(Refusal::platform(Code::Internal, message)),
        Err(Failure::Refused(refusal)) => {
            Some(match recorded.sealer.take().filter(|_| held.is_none()) {
                Some(sealer) => Refusal { message: sealer.scrub(&refusal.message), ..refusal },
                None => refusal,
            })
        }
        Ok(encoded) => {
            inputs = encoded;
            None
        }
    };
    if let Some(refusal) = &failure {
        entry.writer.state.rollback_to(savepoint);
        recorded.clear();
        let failed = match held {
            Some(_) if !mutant("endless timer retried") => timer.held(now, refusal),
            Some(_) | None => timer.failed(now, refusal, !method.is_empty()),
        };
        recorded.push_encoded(TimerFailed::ID, &failed.encode_to_vec());
        apply_platform_events(entry, tenant, &recorded)?;
    }
    let record = NewRecord {
        tenant,
        method,
        request: timer.request.as_ref().map(|it| it.value.borrowed()).unwrap_or_default(),
        inputs: &inputs,
        ..platform_record(RecordKind::Timer, &entry.writer.without_session())
    };
    let added = entry.add_record(record, &recorded);
    entry.writer.open.recorded = recorded;
    added?;
    Ok(FiredTimer { tenant, method, failure })
}

/// Records an event of a timer that an operator has changed, in the open entry.
pub(crate) fn record_timer_event(
    entry: &mut EntryContext<'_>,
    tenant: TenantId,
    id: EventId,
    event: &[u8],
) -> Result<(), Fault> {
    let mut recorded = RecordedEvents::default();
    recorded.push_encoded(id, event);
    apply_platform_events(entry, tenant, &recorded)?;
    let record = platform_record(RecordKind::Timer, &entry.writer.without_session());
    entry.add_record(NewRecord { tenant, ..record }, &recorded)
}

pub(crate) fn apply_platform_events(
    entry: &mut EntryContext<'_>,
    tenant: TenantId,
    recorded: &RecordedEvents,
) -> Result<(), Fault> {
    let (events, now) = (recorded.iter(), entry.writer.open.time);
    let applied =
        execute::apply(&*entry.writer.service, events, &mut entry.writer.state, tenant, now);
    applied.map_err(|failure| match failure {
        Failure::Fault(fault) => fault,
        Failure::Bug(_) | Failure::Refused(_) => {
            panic!("the events of the platform can always be applied: {failure:?}")
        }
    })
}

/// Returns the method and the refusal of a timer whose request runs too long on some node.
fn slow_timer(
    entry: &EntryContext<'_>,
    tenant: TenantId,
    timer: &Timer,
) -> Option<(&'static str, Refusal)> {
    let (schema, request) = (entry.writer.service.schema(), timer.request.as_ref()?);
    let name = schema.methods.iter().find(|method| method.request == request.name())?.name;
    // The reports of timers have the id of their tenant instead of its name.
    let refusal = match entry.writer.slow_requests.reply_to(
        &tenant.to_string(),
        name,
        request.value.as_stored(),
    )? {
        Reply::Refused(Refusal { code, message, .. }) => {
            Refusal::platform(code, format!("{}: {message}", timer::PARKED))
        }
        _ => Refusal::platform(Code::Unavailable, "another node still runs the request"),
    };
    Some((name, refusal))
}

/// Runs the request of a timer. Returns the name of its method, and the failure or the encoded
/// inputs for a re-execution.
fn run_timer(
    entry: &mut EntryContext<'_>,
    tenant: TenantId,
    timer: &Timer,
    id: TimerId,
    recorded: &mut RecordedEvents,
) -> (&'static str, Result<Vec<u8>, Failure>) {
    let schema = entry.writer.service.schema();
    let request = timer.request.clone().unwrap_or_default();
    let found = schema.methods.iter().position(|method| method.request == request.name());
    let Some(position) = found else {
        let message = format!("this build has no method with the request {}", request.name());
        return ("", Err(Failure::Bug(message)));
    };
    let method = MethodId(position as u16);
    let name = schema.info(method).name;
    let checked = check_rules(entry, tenant, method, request.value.as_stored());
    let cause = match checked.and_then(|()| Ok(cause_of(entry, tenant, timer)?)) {
        Ok(cause) => cause,
        Err(failure) => return (name, Err(failure)),
    };
    let tenant_name = tenant.to_string();
    let seed = timer_seed(entry.writer.open.seed, id, entry.writer.open_bytes());
    let sequence = Sequence(id.0 as u64);
    let id = RequestId { session: SessionId(0), sequence, not_after: entry.writer.open.time };
    let context = Context {
        tenant,
        now: entry.writer.open.time,
        seed,
        budget: entry.writer.limits.budget,
        caller: &ANONYMOUS,
        trigger: cause.map_or(Trigger::None, Trigger::Work),
    };
    entry.writer.running.begin(&tenant_name, name, request.value.as_stored(), Some(id));
    let result = execute::fire(
        &*entry.writer.service,
        method,
        timer,
        &mut entry.writer.state,
        &context,
        recorded,
    );
    entry.writer.running.end();
    entry.writer.rows_used += recorded.rows_used();
    entry.writer.other_cost += recorded.other_cost();
    (
        name,
        result.map(|_| {
            entry.writer.reexecution.inputs((schema.name, &tenant_name), &context, recorded)
        }),
    )
}

/// A timer from before format 7 has no stored cause. A run has its own.
fn cause_of(
    entry: &EntryContext<'_>,
    tenant: TenantId,
    timer: &Timer,
) -> Result<Option<Cause>, Fault> {
    if timer.cause.is_some() || timer.request.as_ref().and_then(Wake::in_request).is_some() {
        return Ok(timer.cause_of_execution());
    }
    let service = entry.writer.service.schema().name;
    let tenant = directory::tenant_name(&entry.writer.state, tenant)?;
    let (id, planned) = (timer.id().0.to_le_bytes(), timer.planned.to_le_bytes());
    let parts = [&b"timer"[..], service.as_bytes(), tenant.as_bytes(), &id, &planned];
    Ok(Some(Cause::new(&parts, Time(timer.planned))))
}

/// A broken rule is a failure, and no refusal, so that a repeating timer skips no time.
fn check_rules(
    entry: &EntryContext<'_>,
    tenant: TenantId,
    method: MethodId,
    request: &[u8],
) -> Result<(), Failure> {
    let (state, now) = (&entry.writer.state, entry.writer.open.time);
    if Wake::of(request).is_some() {
        return Ok(());
    }
    let checked = with_active(&*entry.writer.service, state, method, |service, method| {
        personal::check_rules(service, method, (state, tenant), request, now)
    })??;
    checked.map(drop).map_err(|bad| Failure::Bug(format!("the request breaks a rule: {bad}")))
}
