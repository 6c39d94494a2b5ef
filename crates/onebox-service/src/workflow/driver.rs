//! Executes the function of a workflow and its compensations over all inputs of a journal.
//!
//! Invariant: the state of a run follows from its inputs alone, so each execution computes it anew.

use std::cell::RefMut;
use std::pin::{Pin, pin};
use std::task::{Context, Waker};

use super::effects::Debts;
use super::error::{FlowError, FlowResult};
use super::flow::Flow;
use super::replay::{Replay, stop};
use super::step::{Either, Received, first};
use super::wake::{Wake, WakeAction};
use super::{erased_calls, legacy, uncertain_keys};
use crate::simulation_hooks::mutant::mutant;
use crate::storage::person::comparisons::Replayed;
use crate::workflow::journal::{self, Entry, EntryKind, Run, RunState, WorkflowAdvanced};
use crate::{Duration, Read, Refusal, Time, Tx};

/// The execution of a workflow's function. Its result is encoded.
pub type Execution<'f> = Pin<Box<dyn Future<Output = FlowResult<Vec<u8>>> + 'f>>;

/// A workflow, without the types of its messages.
pub struct Definition<'d> {
    /// The full name of the request.
    pub request: &'d str,
    /// The time for which an ended run is kept.
    pub retention: Duration,
    /// Begins the function with the first entry of the journal.
    pub function: &'d dyn for<'f> Fn(&'f Flow<'_>, Entry) -> Execution<'f>,
    /// Takes the last steps of a cancelled function, before the compensations. Returns its result if
    /// the function has needed no further wait.
    pub clean_up: &'d dyn for<'f> Fn(&'f Flow<'_>) -> Execution<'f>,
}

/// Passes all inputs to the function, and records its new steps. `event` has the run and its new
/// inputs. Unwinds if the run cannot continue.
pub(super) fn advance<'t>(
    workflow: &Definition<'_>,
    tx: Tx<'t>,
    event: WorkflowAdvanced,
) -> (Tx<'t>, Run) {
    let stored_next = event.run.next - event.entries.len() as u64;
    let flow = open(tx, event);
    if let Some(number) = flow.replay.borrow().sealed.doubtful {
        erased_calls::stop_at_doubt(number);
    }
    // The end of the execution drops the sleeps for which the function still waits.
    let dropped_sleeps = {
        let future = pin!(drive(workflow, &flow));
        feed(&flow, future);
        flow.dropped_sleeps.take()
    };
    run_of(&flow).compensations = flow.compensations.registered.get();
    let (mut tx, received) = (flow.tx.into_inner(), flow.received.into_inner());
    let Replay { mut event, inputs, received: consumed, lookups, .. } = flow.replay.into_inner();
    let continuation = flow.continuation.into_inner().filter(|_| !event.run.has_ended());
    let is_unchanged = journal::find_run(&tx, event.run.id).is_none_or(|it| it.next == stored_next);
    assert!(is_unchanged, "a run cannot signal itself");
    event.run.consumed = consumed;
    let has_ended = event.run.has_ended() || continuation.is_some();
    let data = lookups.borrow().encode_new();
    if !has_ended && !data.is_empty() {
        event.append(tx.now(), Entry { data, ..Entry::new(EntryKind::Lookups, "") });
    }
    let sleeps = if has_ended { flow.sleeps.into_inner() } else { dropped_sleeps };
    for step in sleeps.into_iter().filter(|step| !received.results.contains_key(step)) {
        tx.cancel_encoded(Wake::request(&event.run, WakeAction::Result, step));
    }
    if let Some(request) = continuation {
        let cause =
            flow.causes.into_inner().of_run().or_else(|| legacy::first_cause(&tx, &mut event.run));
        event.run.cause = cause.map(|it| it.child(&[b"next run"]));
        event = continued(event.run, tx.now(), request, received.untaken.into_iter().chain(inputs));
        tx.record(Wake::timer(&event.run, WakeAction::Continue, tx.now()));
    }
    let mut run = event.run.clone();
    let response = tx.with_sealer(|it, space| {
        let output = it.fields.output_name(&run.workflow);
        Ok((it.readable(space, output, &run.response)?, it.scrub(&run.reason)))
    });
    if let Some(readable) = response {
        (run.response, run.reason) = readable;
    }
    store(workflow, &mut tx, event);
    (tx, run)
}

/// Repeats the earlier executions of a run. Unwinds if this build takes other steps.
pub(super) fn compare(workflow: &Definition<'_>, tx: Tx<'_>, run: Run) {
    let consumed = run.consumed as usize;
    let flow = open(tx, WorkflowAdvanced::of(run));
    flow.replay.borrow_mut().inputs.truncate(consumed);
    feed(&flow, pin!(drive(workflow, &flow)));
}

/// Records the event, and the expiry of a run that has ended.
pub(super) fn store(workflow: &Definition<'_>, tx: &mut Tx<'_>, event: WorkflowAdvanced) {
    if event.run.has_ended() {
        let expiry = Time(tx.now().0.saturating_add(workflow.retention.to_micros()));
        tx.record(Wake::timer(&event.run, WakeAction::Expire, expiry));
    }
    tx.record(WorkflowAdvanced { new_ids: tx.unrecorded_ids(), ..event });
}

fn open(tx: Tx<'_>, mut event: WorkflowAdvanced) -> Flow<'_> {
    let run = &mut event.run;
    let numbers = run.first..run.next - event.entries.len() as u64;
    let stored = journal::find_entries(&tx, run.id, numbers);
    (run.refusal, run.reason) = Default::default();
    unpark(run, RunState::Running);
    let replay = Replay::new(&tx, event, stored);
    Flow::new(tx, replay)
}

pub(super) fn unpark(run: &mut Run, state: RunState) {
    (run.state, run.problem, run.has_failed_compensation) = (state.into(), String::new(), false);
    run.has_uncertain_keys = false;
}

/// Polls the future once after each input.
fn feed(flow: &Flow<'_>, mut future: Pin<&mut dyn Future<Output = ()>>) {
    let context = &mut Context::from_waker(Waker::noop());
    let _replayed = Replayed::begin();
    loop {
        flow.replay.borrow().check_wait(flow.compensations.registered.get());
        let Some(input) = flow.replay.borrow_mut().next_input() else { return };
        flow.causes.borrow_mut().note_input(&input);
        uncertain_keys::check_input(flow);
        flow.effects.borrow_mut().note_input(&input);
        flow.received.borrow_mut().add(input);
        if future.as_mut().poll(context).is_ready() || continues(flow) {
            break;
        }
    }
    let replay = flow.replay.borrow();
    if replay.is_replaying() {
        replay.mismatch("ends the run");
    }
}

/// Returns true if the run continues as a new one. A waiting cancellation prevents that, because a
/// function without a wait would otherwise never receive it.
fn continues(flow: &Flow<'_>) -> bool {
    let mut continuation = flow.continuation.borrow_mut();
    continuation.take_if(|_| flow.replay.borrow().is_cancellation_waiting());
    continuation.is_some()
}

async fn drive(workflow: &Definition<'_>, flow: &Flow<'_>) {
    let function = (workflow.function)(flow, input(flow, &[EntryKind::Start]).await);
    let end = first(input(flow, &[EntryKind::Cancel]), function).await;
    let error = match end {
        Either::Left(_) => {
            fail(flow, FlowError::cancelled());
            match (workflow.clean_up)(flow).await {
                // A stored run that has not ended here is from release 0.4.0, and compensates.
                Ok(response) if !flow.replay.borrow().is_replaying() => {
                    return complete(flow, response);
                }
                // The run ends as cancelled, also after a refused step of its cleanup.
                Ok(_) | Err(_) => FlowError::cancelled(),
            }
        }
        Either::Right(Err(error)) => {
            erased_calls::check(flow, &error);
            fail(flow, error.clone());
            error
        }
        Either::Right(Ok(response)) => return complete(flow, response),
    };
    let debts = flow.effects.borrow().debts(&error, &flow.received.borrow());
    compensate(flow).await;
    settle(flow, &debts).await;
    run_of(flow).set_state(RunState::Failed);
}

fn complete(flow: &Flow<'_>, response: Vec<u8>) {
    let run = &mut *run_of(flow);
    (run.refusal, run.reason) = Default::default();
    run.response = response;
    run.set_state(RunState::Completed);
}

/// Parks a failed run whose call is still in effect, until an operator skips that call.
async fn settle(flow: &Flow<'_>, debts: &Debts) {
    loop {
        let unpaid = flow.effects.borrow().unpaid(debts, &flow.received.borrow());
        let is_waiting = |number: &u64| !flow.received.borrow().results.contains_key(number);
        if let Some(number) = unpaid.iter().copied().find(is_waiting) {
            drop(flow.step::<()>(number).await);
            continue;
        }
        let problem = flow.effects.borrow().problem(&unpaid);
        if unpaid.is_empty() || is_skipped(flow, problem).await {
            return;
        }
    }
}

/// Parks a compensating run until an operator decides. Returns false after a retry.
async fn is_skipped(flow: &Flow<'_>, problem: String) -> bool {
    run_of(flow).problem = problem;
    run_of(flow).has_failed_compensation = true;
    run_of(flow).set_state(RunState::Parked);
    let decision = input(flow, &[EntryKind::Retry, EntryKind::Skip]).await;
    unpark(&mut run_of(flow), RunState::Compensating);
    decision.kind() == EntryKind::Skip
}

fn fail(flow: &Flow<'_>, error: FlowError) {
    let run = &mut *run_of(flow);
    // Nothing of a run is stored before its first wait, so its request can still be refused.
    if let (0, 0, Some(refusal)) = (run.first, run.consumed, error.original) {
        stop(without_handles(&flow.tx.borrow(), *refusal));
    }
    (run.refusal, run.reason) = (error.refusal, error.reason);
    run.set_state(RunState::Compensating);
}

fn without_handles(tx: &Tx<'_>, mut refusal: Refusal) -> Refusal {
    tx.with_sealer(|sealer, space| {
        if sealer.handles.occur_in(&refusal.detail)
            || sealer.handles.occur_in(refusal.message.as_bytes())
        {
            refusal.message = sealer.scrub(&refusal.message);
            refusal.detail = sealer.readable(space, refusal.kind, &refusal.detail)?;
        }
        Ok(())
    });
    refusal
}

async fn compensate(flow: &Flow<'_>) {
    while let Some((number, (undo, call))) = flow.compensations.pop() {
        flow.effects.borrow_mut().begin_compensation(call);
        if number == 1 && mutant("compensation skipped") {
            continue;
        }
        flow.replay.borrow_mut().draws.begin_compensation();
        loop {
            flow.mark(Entry::new(EntryKind::Compensation, &number.to_string()));
            flow.effects.borrow_mut().begin_attempt();
            let Err(error) = undo(flow).await else { break };
            if is_skipped(flow, format!("compensation {number} has failed with {error}")).await {
                flow.effects.borrow_mut().skip_attempt();
                break;
            }
            let was_refused = |step| flow.received.borrow().was_refused(step);
            flow.replay.borrow_mut().draws.retry_compensation(was_refused);
        }
    }
}

/// Returns the event that replaces a journal by a new request and the unread signals.
fn continued(
    run: Run,
    now: Time,
    request: Vec<u8>,
    unread: impl Iterator<Item = Entry>,
) -> WorkflowAdvanced {
    let seed = xxhash_rust::xxh3::xxh3_64(&run.seed.to_le_bytes());
    let mut event = WorkflowAdvanced::of(Run {
        first: run.next,
        seed,
        bytes: 0,
        consumed: 0,
        compensations: 0,
        edition: 0,
        ..run
    });
    event.append(now, Entry { data: request, ..Entry::new(EntryKind::Start, "") });
    for input in unread.filter(|it| it.kind() == EntryKind::Signal) {
        event.append(Time(input.time), input);
    }
    event
}

async fn input(flow: &Flow<'_>, kinds: &[EntryKind]) -> Entry {
    Received::take(&flow.received, |input| kinds.contains(&input.kind())).await
}

fn run_of<'f>(flow: &'f Flow<'_>) -> RefMut<'f, Run> {
    RefMut::map(flow.replay.borrow_mut(), |replay| &mut replay.event.run)
}
