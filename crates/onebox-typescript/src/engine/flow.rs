//! Runs the `async` function of a workflow inside the driver that Rust workflows use.
//!
//! Invariant: the script settles one step at a time, in the order of their inputs, and
//! then runs all reactions. Each replay of a journal therefore takes the same path.

use std::cell::RefCell;
use std::future::poll_fn;
use std::panic::resume_unwind;
use std::rc::Rc;
use std::task::Poll;

use onebox::workflow::{Flow, FlowError, FlowResult};
use onebox_quickjs::{Kind as JsKind, Stopped, Value as Js};
use onebox_service::journal::Entry as JournalEntry;
use onebox_service::workflow::untyped::{self, Definition, Execution, Lookups};
use onebox_service::{Time, To};

use super::host::{Arguments, Scope};
use super::operation::{Entry, Operation};
use super::session::Session;
use crate::message::shape::ShapeRef;

#[derive(Default)]
pub(super) struct FlowState {
    /// The type of the function's result. `None` in a compensation.
    output: Option<ShapeRef>,
    result: Option<FlowResult<Vec<u8>>>,
    /// The errors that the script has received. It can end with one of them.
    errors: Vec<FlowError>,
    pub(super) lookups: Option<Rc<RefCell<Lookups>>>,
}

impl Session {
    /// Passes the workflow of the method at a position to `drive`.
    pub(crate) fn with_workflow<T>(
        self: &Rc<Self>,
        position: usize,
        output: ShapeRef,
        drive: impl FnOnce(&Definition<'_>) -> T,
    ) -> T {
        self.flow.borrow_mut().output = Some(output);
        let retention = self
            .helper(Entry::Retention, [&self.number(position)])
            .and_then(|it| self.duration(&it));
        drive(&Definition {
            request: self.schema.info.methods[position].request,
            retention: retention.unwrap_or_else(|stopped| self.unwind(stopped)),
            function: &|flow, start| Rc::clone(self).begin(flow, position, start),
            clean_up: &|flow| Rc::clone(self).clean_up(flow),
        })
    }

    fn begin<'f>(
        self: Rc<Self>,
        flow: &'f Flow<'_>,
        position: usize,
        start: JournalEntry,
    ) -> Execution<'f> {
        self.flow.borrow_mut().lookups = Some(untyped::lookups(flow));
        untyped::mark_for_previous_release(flow);
        self.shows_handles.set(self.schema.has_handles());
        Box::pin(async move {
            let request = self.decode(&self.schema.methods[position].request, &start.data);
            let begun = request.and_then(|it| {
                let is_continued = self.machine().boolean(start.number > 0);
                self.enter(
                    Entry::Begin,
                    [&self.number(position), &it, &is_continued],
                    &mut Scope::Workflow(flow),
                )
            });
            self.finish(flow, begun.map(drop)).await
        })
    }

    /// Lets a cancelled function receive the results of its calls, and runs its `finally` blocks.
    fn clean_up<'f>(self: Rc<Self>, flow: &'f Flow<'_>) -> Execution<'f> {
        Box::pin(async move {
            let begun = self.enter(Entry::CleanUp, [], &mut Scope::Workflow(flow)).map(drop);
            self.finish(flow, begun).await
        })
    }

    /// Waits for the end of the function or of a compensation.
    async fn finish(
        self: &Rc<Self>,
        flow: &Flow<'_>,
        begun: Result<(), Stopped>,
    ) -> FlowResult<Vec<u8>> {
        poll_fn(|_| {
            begun.and_then(|()| self.advance(flow)).unwrap_or_else(|stopped| self.unwind(stopped))
        })
        .await
    }

    fn advance(self: &Rc<Self>, flow: &Flow<'_>) -> Result<Poll<FlowResult<Vec<u8>>>, Stopped> {
        let scope = &mut Scope::Workflow(flow);
        loop {
            self.run_jobs(scope)?;
            let refused = self.refusal.take().map(|refusal| Err(refusal.into()));
            if let Some(result) = refused.or_else(|| self.flow.borrow_mut().result.take()) {
                return Ok(Poll::Ready(result));
            }
            if self.enter(Entry::Advance, [], scope)?.kind() != JsKind::Boolean(true) {
                return Ok(Poll::Pending);
            }
        }
    }

    pub(super) fn take_step<'m>(
        self: &'m Rc<Self>,
        flow: &Flow<'_>,
        operation: Operation,
        arguments: &Arguments<'m>,
    ) -> Result<Js<'m>, Stopped> {
        let (machine, [first, second, third, ..]) = (self.machine(), arguments);
        match operation {
            Operation::RunId => return machine.bigint(flow.id().into()),
            Operation::Call => return machine.bigint(self.call(flow, arguments)?.into()),
            Operation::Sleep => {
                let at = self
                    .optional(second, Self::time)?
                    .map(|it| it.to_log_time().unwrap_or_default());
                let micros = if at.is_some() { 0 } else { self.duration(first)?.to_micros() };
                return machine.bigint(
                    untyped::sleep(flow, |now| at.unwrap_or(Time(now.0.saturating_add(micros))))
                        .into(),
                );
            }
            Operation::Result => {
                let shape = self.optional(second, Self::target)?.map(|target| target.response);
                return self.settled(untyped::result(flow, self.unsigned(first)?), shape);
            }
            Operation::ResultArrival => {
                return Ok(self.arrival(untyped::arrival_of_result(flow, self.unsigned(first)?)));
            }
            Operation::SignalArrival => {
                let event = &self.schema.info.events[self.event_position(first)?];
                return Ok(self.arrival(untyped::arrival_of_signal(flow, event)));
            }
            Operation::MarkDeadline => untyped::mark_deadline(flow, self.unsigned(first)?),
            Operation::DropSleep => untyped::drop_sleep(flow, self.unsigned(first)?),
            Operation::Rejections => return machine.array(machine.unhandled_rejections()),
            Operation::Transact => {
                let shape = self.optional(third, Self::shape)?;
                let returns = shape.as_deref().map_or("", |it| &it.public_full_name[..]);
                let result = untyped::transact(flow, &self.text(first)?, returns, |tx| {
                    let work = || self.enter(Entry::Work, [second], &mut Scope::Feature(tx));
                    let returned = self.with_handles(false, work);
                    self.close_scans();
                    // A unique index refuses only this step.
                    machine.unwind_if(onebox_service::untyped::is_value_taken);
                    // The engine keeps the reason of the stop.
                    returned
                        .and_then(|it| self.outcome(shape.as_deref(), &it))
                        .unwrap_or_else(|stopped| resume_unwind(Box::new(stopped)))
                });
                return self.settled(Some(result), shape);
            }
            Operation::ExpectSignal => {
                untyped::expect_signal(flow, &self.schema.info.events[self.event_position(first)?])
            }
            Operation::TakeSignal => {
                let position = self.event_position(first)?;
                let signal = untyped::take_signal(flow, &self.schema.info.events[position]);
                return self.settled(signal.map(Ok), Some(self.schema.events[position].shape));
            }
            Operation::Compensate => {
                let (session, number) = (Rc::clone(self), self.unsigned(first)? as usize);
                let call = self.optional(second, Self::unsigned)?;
                untyped::compensate(flow, call, async move |flow| {
                    session.flow.borrow_mut().output = None;
                    let begun = session
                        .enter(Entry::Undo, [&session.number(number)], &mut Scope::Workflow(flow))
                        .map(drop);
                    session.finish(flow, begun).await.map(drop)
                });
            }
            Operation::Failure => return self.settled(flow.failure().map(Err), None),
            Operation::HasChange => return Ok(machine.boolean(flow.has_change(&self.text(first)?))),
            Operation::KeepEffects => flow.keep_effects(),
            Operation::ContinueAs => untyped::continue_as(flow, &self.request(arguments)?.1),
            Operation::Complete => {
                let output = self.flow.borrow().output;
                let result = self.outcome(output.as_deref(), first)?.map_err(FlowError::from);
                self.flow.borrow_mut().result = Some(result);
            }
            Operation::Fail => {
                let (number, state) =
                    (self.unsigned(first)? as usize, &mut *self.flow.borrow_mut());
                state.result = Some(Err(state.errors[number].clone()));
            }
            other => unreachable!("{other:?} is no step"),
        }
        Ok(machine.undefined())
    }

    fn arrival(&self, entry: Option<u64>) -> Js<'_> {
        entry.map_or_else(|| self.machine().undefined(), |entry| self.number(entry as usize))
    }

    /// Takes a method, a request and a tenant. Returns the number of the step.
    fn call<'m>(&'m self, flow: &Flow<'_>, arguments: &Arguments<'m>) -> Result<u64, Stopped> {
        if let Some(endpoint) = &self.target(&arguments[0])?.endpoint {
            let (_, request) = self.request(arguments)?;
            return Ok(untyped::call_endpoint(flow, &request, |clear, reply| {
                endpoint.call(&self.schema.info, clear, reply)
            }));
        }
        let (tenant, message) = self.sent_message(arguments)?;
        Ok(untyped::call_method(
            flow,
            tenant.as_deref().map_or(To::SameTenant, To::Tenant),
            message,
        ))
    }

    /// Converts a result to the type `Settled` of `runtime/host.d.ts`.
    fn settled(
        &self,
        result: Option<FlowResult<Vec<u8>>>,
        shape: Option<ShapeRef>,
    ) -> Result<Js<'_>, Stopped> {
        let machine = self.machine();
        match result {
            None => Ok(machine.undefined()),
            Some(Ok(bytes)) => machine
                .array([shape.map_or(Ok(machine.undefined()), |it| self.decode(&it, &bytes))]),
            Some(Err(error)) => {
                let errors = &mut self.flow.borrow_mut().errors;
                let parts = [
                    machine.string(&error.refusal),
                    machine.string(&error.reason),
                    Ok(machine.boolean(error.is_outcome_unknown())),
                    Ok(self.number(errors.len())),
                ];
                errors.push(error);
                machine.array(parts)
            }
        }
    }
}
