//! The steps that a workflow can take.
//!
//! Invariant: a step takes effect when the function creates it for the first time, and never in a
//! replay. The function sees a result only as the journal stores it.

use std::any::type_name;
use std::cell::{Cell, RefCell, RefMut};
use std::marker::PhantomData;
use std::pin::Pin;
use std::rc::Rc;

use prost::Message;

use super::causes::StepCauses;
use super::effects::Effects;
use super::error::{FlowError, FlowResult};
use super::personal::{open_request, seal_result};
use super::replay::{Replay, stop};
use super::step::{Received, Step, check_success, data_of};
use super::uncertain_keys;
use super::wake::{Wake, WakeAction};
use crate::author::nested;
use crate::delivery::message::{MessageSent, ReplyTemplate};
use crate::delivery::outside_call::{
    CallEffect, CallKey, EndpointCalled, EndpointRequest, record_call, typed_call,
};
use crate::simulation_hooks::mutant::mutant;
use crate::timer::TimerSet;
use crate::values::failure::{catch_value_taken, or_abort};
use crate::workflow::journal::{Entry, EntryKind, Run, RunState};
use crate::{
    Apply, Caller, Code, Duration, Event, Format, Outcome, Read, Refusal, Request, Sendable, Time,
    Timestamp, To, Tx, format,
};

/// A request that [`Flow::call`] accepts. The compiler infers `Via`.
pub trait Callable<Via>: Message + Sized {
    /// The response.
    type Response: Message + Default + 'static;
    /// The full name of the request.
    const CALL_NAME: &'static str;
    /// True for the request of an endpoint.
    #[doc(hidden)]
    const IS_OUTSIDE: bool = false;
    /// Returns the result of `send` without sending.
    #[doc(hidden)]
    fn effect(&self) -> CallEffect {
        CallEffect::default()
    }
    /// Sends the request.
    #[doc(hidden)]
    fn send(&self, tx: &mut Tx<'_>, reply: ReplyTemplate, key: CallKey) -> CallEffect;
    /// Calls another tenant. An endpoint has no tenants.
    #[doc(hidden)]
    fn call_tenant<'f>(&self, flow: &'f Flow<'_>, _tenant: &str) -> Step<'f, Self::Response> {
        flow.call(self)
    }
}

impl<R: Sendable<Response: Message + Default + 'static>> Callable<MessageSent> for R {
    type Response = R::Response;
    const CALL_NAME: &'static str = R::FULL_NAME;
    fn send(&self, tx: &mut Tx<'_>, reply: ReplyTemplate, _: CallKey) -> CallEffect {
        send_message(tx, To::SameTenant, self, reply);
        CallEffect::default()
    }
    fn call_tenant<'f>(&self, flow: &'f Flow<'_>, tenant: &str) -> Step<'f, Self::Response> {
        flow.call_tenant(tenant, self)
    }
}

impl<R: EndpointRequest> Callable<EndpointCalled> for R {
    type Response = R::Response;
    const CALL_NAME: &'static str = R::FULL_NAME;
    const IS_OUTSIDE: bool = true;
    fn effect(&self) -> CallEffect {
        CallEffect::of(&EndpointCalled::new(self, ReplyTemplate::default()).unwrap_or_default())
    }
    fn send(&self, tx: &mut Tx<'_>, reply: ReplyTemplate, key: CallKey) -> CallEffect {
        let call = typed_call(tx, self, reply);
        record_call(tx, call, key)
    }
}

fn send_message(tx: &mut Tx<'_>, to: To<'_>, request: &impl Sendable, reply: ReplyTemplate) {
    send_encoded(tx, to, MessageSent::new(to, request), reply);
}

/// Records the message of a step, which can have handles.
pub(super) fn send_encoded(
    tx: &mut Tx<'_>,
    to: To<'_>,
    mut message: MessageSent,
    reply: ReplyTemplate,
) {
    if let Some(clear) = open_request(tx, message.request.name(), &message.request.value) {
        message.request.value = clear;
    }
    tx.record_message(to, MessageSent { reply: Some(reply), ..message });
}

type Compensation =
    Box<dyn for<'f> Fn(&'f Flow<'_>) -> Pin<Box<dyn Future<Output = FlowResult<()>> + 'f>>>;

/// The compensations that have not run, in the order of their registration.
#[derive(Default)]
pub(super) struct Compensations {
    /// Each with the entry of the one call that it undoes, if that is known.
    waiting: RefCell<Vec<(Compensation, Option<u64>)>>,
    /// Includes those that have run.
    pub(super) registered: Cell<u32>,
}

impl Compensations {
    pub(super) fn add(
        &self,
        call: Option<u64>,
        undo: impl AsyncFn(&Flow<'_>) -> FlowResult<()> + 'static,
    ) {
        let undo = Rc::new(undo);
        self.registered.update(|count| count + 1);
        let undo: Compensation = Box::new(move |flow| {
            let undo = Rc::clone(&undo);
            Box::pin(async move { undo(flow).await })
        });
        self.waiting.borrow_mut().push((undo, call));
    }

    fn has_waiting(&self) -> bool {
        !self.waiting.borrow().is_empty()
    }

    /// Removes the newest compensation, and returns it with its number.
    pub(super) fn pop(&self) -> Option<(usize, (Compensation, Option<u64>))> {
        let mut all = self.waiting.borrow_mut();
        Some((all.len(), all.pop()?))
    }
}

/// The access of a workflow to everything outside of its function.
pub struct Flow<'a> {
    id: u64,
    caller: &'a Caller,
    pub(super) tx: RefCell<Tx<'a>>,
    pub(super) replay: RefCell<Replay>,
    pub(super) received: RefCell<Received>,
    pub(super) compensations: Compensations,
    pub(super) causes: RefCell<StepCauses>,
    pub(super) effects: RefCell<Effects>,
    /// The entries of all sleeps.
    pub(super) sleeps: RefCell<Vec<u64>>,
    /// Those of them for which the function has stopped waiting in this execution.
    pub(super) dropped_sleeps: RefCell<Vec<u64>>,
    /// The last reading of the time, with the number of inputs before it.
    last_time: Cell<Option<(u64, Time)>>,
    /// The encoded request with which the run continues as a new one.
    pub(super) continuation: RefCell<Option<Vec<u8>>>,
}

impl<'a> Flow<'a> {
    pub(super) fn new(tx: Tx<'a>, replay: Replay) -> Flow<'a> {
        Flow {
            id: replay.event.run.id,
            caller: tx.caller(),
            causes: RefCell::new(StepCauses::new(&replay.event.run)),
            effects: RefCell::default(),
            tx: RefCell::new(tx),
            replay: RefCell::new(replay),
            received: RefCell::default(),
            compensations: Compensations::default(),
            sleeps: RefCell::default(),
            dropped_sleeps: RefCell::default(),
            last_time: Cell::default(),
            continuation: RefCell::default(),
        }
    }

    /// Returns the id of the run. It is an id of the tenant, so it can also identify a row.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Returns the caller that started the run.
    pub fn caller(&self) -> &Caller {
        self.caller
    }

    /// Calls a method of this service, of an imported one, or of an outside endpoint. The call
    /// begins at once, so several can be under way before the first `await`.
    pub fn call<R: Callable<V>, V>(&self, request: &R) -> Step<'_, R::Response> {
        let step = call_entry(R::CALL_NAME, request);
        let number =
            self.take_call(step, R::IS_OUTSIDE, |tx, reply, key| request.send(tx, reply, key));
        self.note_older_call(|| request.effect());
        self.step(number)
    }

    /// Returns the number of the step.
    pub(super) fn take_call(
        &self,
        mut step: Entry,
        is_outside: bool,
        send: impl FnOnce(&mut Tx<'_>, ReplyTemplate, CallKey) -> CallEffect,
    ) -> u64 {
        let number = {
            let tx = self.transaction();
            self.replay.borrow_mut().draw_key(&tx, &mut step)
        };
        let entry = self.take_step(step, |tx, run, step| {
            if is_outside {
                uncertain_keys::check(self, tx, step);
            }
            let causes = self.causes.borrow();
            // The retry of a compensation draws the number of its earlier call again.
            let place = [step.name.as_bytes(), &number.to_le_bytes()];
            let mut cause = causes.of_run().map(|it| it.child(&place));
            if is_outside {
                cause = cause.map(|it| uncertain_keys::after_signals(self, (tx, run), it));
            }
            if mutant("key depends on the time of its step") {
                cause = cause.map(|it| it.child(&[&tx.now().0.to_le_bytes()]));
            }
            let key = CallKey {
                cause,
                due_without_signals: causes.due_without_signals,
                random: (Time(run.started_at), number),
            };
            let effect = send(tx, Wake::reply(run), key);
            if run.format >= Format::V7.0 {
                CallEffect { endpoint: step.endpoint, needs_undo: step.needs_undo } = effect;
            }
        });
        entry.number
    }

    /// The journal of a run from before format 7 lacks the effect of the newest call.
    pub(super) fn note_older_call(&self, effect: impl FnOnce() -> CallEffect) {
        if self.replay.borrow().event.run.format < Format::V7.0 && self.has_format_7() {
            self.effects.borrow_mut().set_newest(effect());
        }
    }

    /// Before its activation, release 0.4.0 may execute the run again, and would not park it.
    fn has_format_7(&self) -> bool {
        or_abort(format::active(self.tx.borrow().keyspace())) >= Format::V7
    }

    /// Like [`Flow::call`], for the tenant with this name.
    pub fn call_tenant<R: Sendable>(&self, tenant: &str, request: &R) -> Step<'_, R::Response> {
        let step = Entry { tenant: tenant.to_owned(), ..call_entry(R::FULL_NAME, request) };
        let entry = self.take_step(step, |tx, run, _| {
            send_message(tx, To::Tenant(tenant), request, Wake::reply(run));
        });
        Step { tenant: entry.tenant, ..self.step(entry.number) }
    }

    pub(super) fn call_to_undo<R: Callable<V>, V>(
        &self,
        tenant: &str,
        request: &R,
    ) -> Step<'_, R::Response> {
        match tenant.is_empty() {
            true => self.call(request),
            false => request.call_tenant(self, tenant),
        }
    }

    /// Runs `work` once, like a feature: it can read rows and record events. The journal stores its
    /// result, which is a message, a number, a `bool`, a `String` or `()`. A run with personal values
    /// must return text in a message of the schema, whose marks then apply.
    ///
    /// # Errors
    /// The refusal of `work`, whose events are then undone.
    pub fn transact<T: Message + Default>(
        &self,
        name: &str,
        // A closure that could change a variable would not do so in a replay.
        work: impl Fn(&mut Tx<'_>) -> Outcome<T>,
    ) -> FlowResult<T> {
        let entry = self.take_transaction(name, |tx| {
            let result = work(tx)?.encode_to_vec();
            let of = tx.with_sealer(|it, _| it.type_of_result(name, type_name::<T>(), &result));
            Ok(seal_result(tx, of.unwrap_or_default(), result))
        })?;
        Ok(data_of(&entry))
    }

    pub(super) fn take_transaction(
        &self,
        name: &str,
        work: impl FnOnce(&mut Tx<'_>) -> Outcome<Vec<u8>>,
    ) -> FlowResult<Entry> {
        let mut original = None;
        let mut entry =
            self.take_step(
                Entry::new(EntryKind::Transaction, name),
                |tx, _, step| match nested::run(tx, self.caller, |mut tx| {
                    catch_value_taken(|| work(&mut tx)).map(|result| (tx, result))
                }) {
                    Ok(result) => step.data = result,
                    Err(refusal) if refusal.is_temporary() => stop(refusal),
                    Err(refusal) => {
                        let error = FlowError::from(refusal);
                        let scrubbed = tx.with_sealer(|sealer, _| Ok(sealer.scrub(&error.reason)));
                        (step.refusal, step.reason) =
                            (error.refusal, scrubbed.unwrap_or(error.reason));
                        original = error.original;
                    }
                },
            );
        self.transaction().configure_sealer(|sealer| {
            entry.data = sealer.handles.hand_out(std::mem::take(&mut entry.data));
        });
        check_success(&entry).map(|()| entry).map_err(|error| FlowError { original, ..error })
    }

    /// Records an event once.
    pub fn record<E: Apply>(&self, event: E) {
        let step = Entry::new(EntryKind::Transaction, E::NAME);
        self.take_step(step, |tx, _, _| tx.record(event));
    }

    /// Returns the log time at which the run first reached this step.
    pub fn now(&self) -> Time {
        let inputs = self.replay.borrow().received;
        self.replay.borrow_mut().draws.has_fresh_values = true;
        let known = self.last_time.get().filter(|(at, _)| *at == inputs);
        let time =
            known.map_or_else(|| Time(self.number("now", |tx| tx.now().0)), |(_, time)| time);
        self.last_time.set(Some((inputs, time)));
        time
    }

    /// Returns a new id, as [`Tx::new_id`] does.
    pub fn new_id(&self) -> u64 {
        self.replay.borrow_mut().draws.has_fresh_values = true;
        self.number("new_id", Tx::new_id)
    }

    /// Returns a random number, as [`Tx::random`] does. A restored run draws the same numbers.
    pub fn random(&self) -> u64 {
        let random = self.replay.borrow_mut().draw("random");
        self.number("random", |_| random)
    }

    /// The journal keeps the seed, because a move gives the tenant another hash key.
    pub(super) fn draw_entropy(&self) -> crate::Entropy {
        let drawn = self.replay.borrow_mut().draw("entropy").to_le_bytes();
        let step = self.take_step(Entry::new(EntryKind::Transaction, "entropy"), |tx, _, step| {
            step.data = crate::author::unguessable::seed(tx, &drawn).to_vec();
        });
        crate::Entropy::new(&step.data)
    }

    /// Waits for a duration, from this call on.
    pub fn sleep(&self, duration: Duration) -> impl Future<Output = ()> {
        self.sleep_to(move |now| Time(now.0.saturating_add(duration.to_micros())))
    }

    /// Waits until a time.
    pub fn sleep_until(&self, at: impl Into<Timestamp>) -> impl Future<Output = ()> {
        self.sleep_to(|_| at.into().to_log_time().unwrap_or_default())
    }

    /// Waits for the next event of this type that a feature passes to [`Tx::signal_workflow`].
    /// Signals that arrive earlier are kept in their order.
    pub fn signal<E: Event>(&self) -> impl Future<Output = E> {
        self.mark(Entry { event: E::ID.0, ..Entry::new(EntryKind::Wait, E::NAME) });
        async { data_of(&Received::take(&self.received, |input| input.event == E::ID.0).await) }
    }

    /// Registers a compensation. If the run fails or is cancelled, its compensations run one after
    /// the other, the newest first. An error of a compensation parks the run.
    pub fn compensate(&self, undo: impl AsyncFn(&Flow<'_>) -> FlowResult<()> + 'static) {
        self.compensations.add(None, undo);
    }

    /// Declares that the effects so far stay, even if the run fails later. Drops the compensations
    /// that are registered.
    pub fn keep_effects(&self) {
        self.compensations.waiting.borrow_mut().clear();
        self.effects.borrow_mut().keep();
    }

    /// Returns the error with which the function has failed. Only a compensation sees one.
    pub fn failure(&self) -> Option<FlowError> {
        let run = &self.replay.borrow().event.run;
        (!run.refusal.is_empty()).then(|| FlowError::new(&run.refusal, &run.reason))
    }

    /// Returns false if the run has passed this place with a build that did not have this call.
    /// Such a run must take its old steps.
    pub fn has_change(&self, name: &str) -> bool {
        let (step, replay) = (Entry::new(EntryKind::Change, name), self.replay.borrow());
        let has_change = !replay.is_replaying() || replay.has_next(&step);
        drop(replay);
        if has_change {
            self.mark(step);
        }
        has_change
    }

    /// Begins the function again with this request and an empty journal. The run keeps its id and
    /// its unread signals, and drops the results of unfinished calls. It is parked if it has
    /// compensations, so call [`Flow::keep_effects`] first.
    ///
    /// # Errors
    /// None, because the future never completes.
    ///
    /// # Panics
    /// If the request belongs to another method, or in a compensation.
    pub async fn continue_as<R: Request, T>(&self, request: &R) -> FlowResult<T> {
        self.set_continuation(R::NAME, request.encode_to_vec());
        std::future::pending().await
    }

    pub(super) fn set_continuation(&self, name: &str, request: Vec<u8>) {
        let run = &self.replay.borrow().event.run;
        assert_eq!(name, run.workflow, "a run can continue only as its own workflow");
        assert!(run.state() == RunState::Running, "a compensation cannot continue as a new run");
        let is_cancelled = self.replay.borrow().is_cancellation_waiting();
        let is_new = !is_cancelled && !self.replay.borrow().is_replaying();
        if self.compensations.has_waiting() && is_new && self.has_format_7() {
            stop(Refusal::platform(
                Code::FailedPrecondition,
                "a new run would drop the compensations of this one; if its effects stay, call \
                 `flow.keep_effects()` before `continue_as` (`keepEffects` in TypeScript)",
            ));
        }
        self.continuation.replace(Some(request));
    }

    pub(super) fn step<T>(&self, number: u64) -> Step<'_, T> {
        let Flow { received, compensations, .. } = self;
        Step { received, compensations, number, tenant: String::new(), response: PhantomData }
    }

    /// Takes a step without an effect.
    pub(super) fn mark(&self, step: Entry) {
        self.take_step(step, |_, _, _| {});
    }

    fn number(&self, name: &str, draw: impl FnOnce(&mut Tx<'a>) -> u64) -> u64 {
        let step = Entry::new(EntryKind::Transaction, name);
        data_of(&self.take_step(step, |tx, _, step| step.data = draw(tx).encode_to_vec()))
    }

    fn sleep_to(&self, until: impl FnOnce(Time) -> Time) -> impl Future<Output = ()> {
        self.await_sleep(self.take_sleep(until))
    }

    pub(super) fn await_sleep(&self, number: u64) -> impl Future<Output = ()> {
        let sleep = Sleep { flow: self, number };
        async move {
            self.step::<()>(number).await.unwrap_or_default();
            drop(sleep);
        }
    }

    /// Removes the timer of a sleep for which nothing will wait.
    pub(super) fn drop_sleep(&self, number: u64) {
        if !self.replay.borrow().is_replaying() {
            self.dropped_sleeps.borrow_mut().push(number);
        }
    }

    /// Returns the number of the step.
    pub(super) fn take_sleep(&self, until: impl FnOnce(Time) -> Time) -> u64 {
        let entry = self.take_step(Entry::new(EntryKind::Sleep, ""), |tx, run, step| {
            let at = until(tx.now());
            step.until = at.0;
            let request = Some(Wake::request(run, WakeAction::Result, run.next));
            tx.record(TimerSet { at: Some(at.into()), request, ..TimerSet::default() });
        });
        self.sleeps.borrow_mut().push(entry.number);
        entry.number
    }

    /// Returns the entry of a step. Only a new step runs its effect, which can complete the entry.
    pub(super) fn take_step(
        &self,
        mut step: Entry,
        effect: impl FnOnce(&mut Tx<'a>, &Run, &mut Entry),
    ) -> Entry {
        let mut tx = self.transaction();
        self.replay.borrow().align(&tx, &mut step);
        let stored = self.replay.borrow_mut().stored(&step);
        self.causes.borrow_mut().take_place(&step);
        let entry = stored.unwrap_or_else(|| {
            let cause = self.causes.borrow().of_step(&step).map(|mut cause| {
                cause.is_uncertain |= uncertain_keys::may_be_shifted(self, &tx);
                cause
            });
            tx.set_cause(cause);
            effect(&mut tx, &self.replay.borrow().event.run, &mut step);
            self.replay.borrow_mut().append(tx.now(), step)
        });
        self.causes.borrow_mut().note_step(&entry);
        self.effects.borrow_mut().note_step(&entry);
        drop(tx);
        if self.causes.borrow().has_found_signal
            && matches!(entry.kind(), EntryKind::Sleep | EntryKind::Wait)
        {
            uncertain_keys::check_input(self);
        }
        entry
    }

    fn transaction(&self) -> RefMut<'_, Tx<'a>> {
        let tx = self.tx.try_borrow_mut();
        tx.expect("the closure of `transact` must use its `tx`, and not `flow`")
    }
}

struct Sleep<'f, 'a> {
    flow: &'f Flow<'a>,
    number: u64,
}

impl Drop for Sleep<'_, '_> {
    fn drop(&mut self) {
        self.flow.drop_sleep(self.number);
    }
}

fn call_entry(name: &str, request: &impl Message) -> Entry {
    Entry { data: request.encode_to_vec(), ..Entry::new(EntryKind::Call, name) }
}
