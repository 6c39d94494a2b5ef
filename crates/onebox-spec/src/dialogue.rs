//! Translates recorded events into those that a spec states. Journals, wakes and the keys of calls
//! are details of onebox, so a spec has [`SpecStep`]s in their place.

use onebox_service::dialogue::{SpecStep, StepKind};
use onebox_service::journal::{Run, RunState, WorkflowAdvanced, WorkflowExpired};
use onebox_service::message::MessageSent;
use onebox_service::outside_call::EndpointCalled;
use onebox_service::spec::Then;
use onebox_service::timer::{AnyRequest, TimerCancelled, TimerFired, TimerSet};
use onebox_service::workflow::Wake;
use onebox_service::{EncodedEvent, Event, Time};

/// Translates the events of a result.
pub(crate) fn stated(result: Then) -> Then {
    let Then::Returns { response, events } = result else { return result };
    Then::Returns { response, events: events.into_iter().filter_map(translate).collect() }
}

/// Returns the events and steps of a result.
pub(crate) fn events(result: &Then) -> &[EncodedEvent] {
    match result {
        Then::Returns { events, .. } => events,
        Then::Refused(_) => &[],
    }
}

/// Returns the inputs of a dialogue, with their positions among its events.
pub(crate) fn inputs(result: &Then) -> impl Iterator<Item = (usize, SpecStep)> {
    let steps = events(result).iter().map(|it| SpecStep::of(it).filter(SpecStep::is_input));
    steps.enumerate().filter_map(|(position, step)| Some((position, step?)))
}

/// Returns true if two events are equal, apart from the reason of a step.
pub(crate) fn is_same(left: &EncodedEvent, right: &EncodedEvent) -> bool {
    let step = |event| SpecStep::of(event).map(|it| SpecStep { reason: String::new(), ..it });
    left == right || step(left).is_some_and(|left| Some(left) == step(right))
}

/// Returns true if an event lets a run continue at once, for example after a signal.
pub(crate) fn wakes_at(event: &EncodedEvent, now: Time) -> bool {
    decode(event).is_some_and(|TimerSet { at, request, .. }| {
        request.is_some_and(|it| is_wake(&it)) && at.and_then(|at| at.to_log_time()) <= Some(now)
    })
}

/// Decodes an event if it has the type `E`.
pub(crate) fn decode<E: Event>(event: &EncodedEvent) -> Option<E> {
    (event.event == E::ID).then(|| E::decode(&event.bytes[..]).ok())?
}

pub(crate) fn is_wake(request: &AnyRequest) -> bool {
    Wake::of(&request.value).is_some()
}

fn translate(event: EncodedEvent) -> Option<EncodedEvent> {
    if let Some(EndpointCalled { request, .. }) = decode(&event) {
        return Some(SpecStep::new(StepKind::Call, request).into());
    }
    if let Some(MessageSent { to, request, reply: Some(reply), .. }) = decode(&event)
        && is_wake(&reply.request)
    {
        return Some(
            SpecStep { party: to.tenant, ..SpecStep::new(StepKind::Call, request) }.into(),
        );
    }
    if let Some(WorkflowAdvanced { run, .. }) = decode(&event) {
        return end_of(run).map(Into::into);
    }
    let timer = decode::<TimerSet>(&event).and_then(|it| it.request);
    let timer = timer.or_else(|| decode::<TimerCancelled>(&event)?.request);
    let is_hidden = timer.is_some_and(|it| is_wake(&it))
        || [TimerFired::ID, WorkflowExpired::ID].contains(&event.event);
    (!is_hidden).then_some(event)
}

fn end_of(run: Run) -> Option<SpecStep> {
    let step = |kind| SpecStep::new(kind, AnyRequest::new(&run.workflow, Vec::new()));
    match run.state() {
        RunState::Running | RunState::Compensating => None,
        RunState::Parked => Some(SpecStep { reason: run.problem, ..step(StepKind::Parking) }),
        RunState::Completed => Some(SpecStep { data: run.response, ..step(StepKind::Completion) }),
        RunState::Failed => {
            Some(SpecStep { refusal: run.refusal, reason: run.reason, ..step(StepKind::Failure) })
        }
    }
}
