//! The steps of a workflow whose messages have no Rust types. They write the same journal as the
//! methods of [`Flow`], so a build in another language can continue a run.
//!
//! A step that waits returns its number. The function polls [`result`] with it after each input.

use std::cell::RefCell;
use std::rc::Rc;

pub use super::driver::{Definition, Execution};
use super::error::FlowResult;
use super::flow::{Flow, send_encoded};
pub use super::lookups::Lookups;
use super::personal::seal_result;
pub use super::requests::{encode_response, resume_run, start_run, visible_run};
use super::step::check_success;
use super::wake::Wake;
use crate::delivery::message::{MessageSent, ReplyTemplate};
use crate::delivery::outside_call::{CallEffect, EndpointCalled, prepared_request, record_call};
use crate::timer::AnyRequest;
use crate::workflow::journal::{Entry, EntryKind};
use crate::{EventInfo, Outcome, Time, To, Tx};

/// Calls a method.
pub fn call_method(flow: &Flow<'_>, to: To<'_>, message: MessageSent) -> u64 {
    let step = Entry { tenant: message.to.tenant.clone(), ..call_entry(&message.request) };
    let send = |tx: &mut Tx<'_>, reply| send_encoded(tx, to, message, reply);
    match to {
        To::SameTenant => flow.take_call(step, false, |tx, reply, _| {
            send(tx, reply);
            CallEffect::default()
        }),
        To::Tenant(_) => flow.take_step(step, |tx, run, _| send(tx, Wake::reply(run))).number,
    }
}

/// Calls an outside endpoint.
pub fn call_endpoint(
    flow: &Flow<'_>,
    request: &AnyRequest,
    call: impl Fn(AnyRequest, ReplyTemplate) -> Outcome<EndpointCalled>,
) -> u64 {
    let number = flow.take_call(call_entry(request), true, |tx, reply, key| {
        let value = prepared_request(tx, request.name(), request.value.clone());
        record_call(tx, call(AnyRequest::new(request.name(), value), reply), key)
    });
    flow.note_older_call(|| {
        CallEffect::of(&call(request.clone(), ReplyTemplate::default()).unwrap_or_default())
    });
    number
}

/// Like [`Flow::compensate`]. `call` is the one step that the compensation undoes, if that is known.
pub fn compensate(
    flow: &Flow<'_>,
    call: Option<u64>,
    undo: impl AsyncFn(&Flow<'_>) -> FlowResult<()> + 'static,
) {
    flow.compensations.add(call, undo);
}

/// Notes that the end of a sleep is the error `DEADLINE_EXCEEDED`.
pub fn mark_deadline(flow: &Flow<'_>, sleep: u64) {
    flow.effects.borrow_mut().mark_deadline(sleep);
}

/// Begins a sleep. `until` receives the current time.
pub fn sleep(flow: &Flow<'_>, until: impl FnOnce(Time) -> Time) -> u64 {
    flow.take_sleep(until)
}

/// Returns the result of a call or a sleep, if it has arrived.
pub fn result(flow: &Flow<'_>, step: u64) -> Option<FlowResult<Vec<u8>>> {
    let received = flow.received.borrow();
    received.results.get(&step).map(|entry| check_success(entry).map(|()| entry.data.clone()))
}

/// Returns the entry of the input that [`result`] would return.
pub fn arrival_of_result(flow: &Flow<'_>, step: u64) -> Option<u64> {
    flow.received.borrow().results.get(&step).map(|input| input.number)
}

/// Returns the entry of the input that [`take_signal`] would return.
pub fn arrival_of_signal(flow: &Flow<'_>, event: &EventInfo) -> Option<u64> {
    flow.received.borrow().untaken.iter().find(|it| it.event == event.id.0).map(|it| it.number)
}

/// Removes the timer of a sleep for which nothing will wait.
pub fn drop_sleep(flow: &Flow<'_>, step: u64) {
    flow.drop_sleep(step);
}

/// Returns the lookups of the run. The journal stores the new ones.
pub fn lookups(flow: &Flow<'_>) -> Rc<RefCell<Lookups>> {
    Rc::clone(&flow.replay.borrow().lookups)
}

/// Sets [`Run::edition`](crate::journal::Run::edition) for a run in TypeScript.
pub fn mark_for_previous_release(flow: &Flow<'_>) {
    flow.replay.borrow_mut().event.run.edition = 2027;
}

/// Like [`Flow::transact`]. `returns` is the full name of the result, or empty.
pub fn transact(
    flow: &Flow<'_>,
    name: &str,
    returns: &str,
    work: impl FnOnce(&mut Tx<'_>) -> Outcome<Vec<u8>>,
) -> FlowResult<Vec<u8>> {
    let work = |tx: &mut Tx<'_>| work(tx).map(|result| seal_result(tx, returns, result));
    Ok(flow.take_transaction(name, work)?.data)
}

/// Takes a step that draws entropy which callers cannot guess.
pub fn draw_entropy(flow: &Flow<'_>) -> crate::Entropy {
    flow.draw_entropy()
}

/// Notes that the function waits for a signal.
pub fn expect_signal(flow: &Flow<'_>, event: &EventInfo) {
    flow.mark(Entry { event: event.id.0, ..Entry::new(EntryKind::Wait, event.name) });
}

/// Removes the oldest signal of a type.
pub fn take_signal(flow: &Flow<'_>, event: &EventInfo) -> Option<Vec<u8>> {
    let untaken = &mut flow.received.borrow_mut().untaken;
    let position = untaken.iter().position(|input| input.event == event.id.0)?;
    Some(untaken.remove(position).data)
}

/// Like [`Flow::continue_as`]. The function must take no further step.
pub fn continue_as(flow: &Flow<'_>, request: &AnyRequest) {
    flow.set_continuation(request.name(), request.value.clone());
}

/// Like [`Tx::signal_workflow`], for an event that the request has recorded.
pub fn signal(tx: &mut Tx<'_>, run: u64, event: &EventInfo, data: Vec<u8>) -> bool {
    tx.pass_signal(
        run,
        Entry { event: event.id.0, data, ..Entry::new(EntryKind::Signal, event.name) },
    )
}

fn call_entry(request: &AnyRequest) -> Entry {
    Entry { data: request.value.clone(), ..Entry::new(EntryKind::Call, request.name()) }
}
