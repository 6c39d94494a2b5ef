//! One use of an engine: a request, the `apply` of one event, or a whole workload.
//!
//! Invariant: the engine returns to its program only through a reset, however the use ends.

use std::cell::{Cell, RefCell};
use std::panic::resume_unwind;
use std::rc::Rc;
use std::sync::Arc;

use onebox_intl::Collator;
use onebox_quickjs::{Cause, Machine, Stopped, Value as Js};
use onebox_service::{Code, Outcome, Read, Refusal, Rows, Tx, untyped};

use super::flow::FlowState;
use super::host::Scope;
use super::operation::{self, Entry, Operation};
use super::program::Program;
use super::row_writes::AbsentFields;
use super::stack;
use super::tables::Scans;
use crate::limits::DRY_RUN_STEPS_MAX;
use crate::message::shape::{Kind, Shape};
use crate::message::spans::InvalidBytes;
use crate::schema::LoadedSchema;

/// The fuel of WebAssembly that takes as long as a step, and as a request without steps. Tenants
/// share a partition by this cost.
const FUEL_PER_STEP: u64 = 32;
const FUEL_PER_REQUEST: u64 = 16_384;

pub(crate) struct Session {
    pub(crate) schema: &'static LoadedSchema,
    pub(super) program: Arc<Program>,
    /// `None` only during the drop.
    machine: Option<Machine>,
    is_borrowed: bool,
    /// The refusal with which the last call has ended, or that its `catch` could not undo.
    pub(super) refusal: Cell<Option<Refusal>>,
    pub(super) has_read_version: Cell<bool>,
    /// True in a workload, which refuses for the imported services.
    pub(crate) plays_others: Cell<bool>,
    pub(super) absent_fields: AbsentFields,
    /// The script has received a row of another version.
    pub(super) converts_row: Cell<bool>,
    /// The last conversion has ended at bytes that are no message, and not at a stop.
    pub(super) has_met_invalid_bytes: Cell<bool>,
    /// Buffers for the next key, message and row. A new one would not be in the cache.
    pub(super) spare_key: Cell<Vec<u8>>,
    pub(super) spare_message: Cell<Vec<u8>>,
    pub(super) spare_row: Cell<Vec<u8>>,
    pub(super) spare_row_keys: Cell<untyped::RowKeys>,
    pub(super) scans: RefCell<Scans>,
    pub(super) flow: RefCell<FlowState>,
    /// True while the messages for the script have handles in their personal fields.
    pub(super) shows_handles: Cell<bool>,
    /// Present while the messages for the script have the shapes of another version.
    pub(super) other_schema: Cell<Option<&'static LoadedSchema>>,
    /// True while the top level of the script runs. Specs have the same scope.
    pub(super) is_starting: Cell<bool>,
    /// The collator of the last comparison.
    pub(super) collator: Cell<Option<Box<Collator>>>,
}

impl Session {
    pub(super) fn new(program: &Arc<Program>, machine: Machine, is_borrowed: bool) -> Rc<Session> {
        Rc::new(Session {
            schema: program.schema,
            program: Arc::clone(program),
            machine: Some(machine),
            is_borrowed,
            refusal: Cell::default(),
            has_read_version: Cell::default(),
            plays_others: Cell::default(),
            absent_fields: AbsentFields::default(),
            converts_row: Cell::default(),
            has_met_invalid_bytes: Cell::default(),
            spare_key: Cell::default(),
            spare_message: Cell::default(),
            spare_row: Cell::default(),
            spare_row_keys: Cell::default(),
            scans: RefCell::default(),
            flow: RefCell::default(),
            shows_handles: Cell::default(),
            other_schema: Cell::default(),
            is_starting: Cell::default(),
            collator: Cell::default(),
        })
    }

    #[inline]
    pub(crate) fn machine(&self) -> &Machine {
        self.machine.as_ref().expect("the session has its engine")
    }

    pub(super) fn into_machine(self: Rc<Self>) -> Machine {
        Rc::into_inner(self).and_then(|mut it| it.machine.take()).expect("no workflow has run")
    }

    /// Calls a function of the runtime, with access to a scope.
    pub(crate) fn enter<'m, const N: usize>(
        self: &'m Rc<Self>,
        entry: Entry,
        arguments: [&Js<'m>; N],
        scope: &mut Scope<'_, '_>,
    ) -> Result<Js<'m>, Stopped> {
        // Nothing would await a promise, so its events and its refusal would be lost.
        let is_synchronous = !matches!(scope, Scope::TopLevel | Scope::Workflow(_));
        let error =
            is_synchronous.then_some("only a workflow can use async functions and promises");
        let outer = self.machine().forbid_promises(error);
        let result =
            self.machine().call(operation::of_entry(entry), arguments, &mut |number, arguments| {
                self.operate(scope, number, arguments)
            });
        self.machine().forbid_promises(outer);
        result
    }

    /// Calls a function of the runtime that needs no host.
    pub(crate) fn helper<'m, const N: usize>(
        &'m self,
        entry: Entry,
        arguments: [&Js<'m>; N],
    ) -> Result<Js<'m>, Stopped> {
        self.machine().call(operation::of_entry(entry), arguments, &mut |number, arguments| {
            match Operation::ALL[usize::from(number)] {
                Operation::ConvertText => self.convert_text(arguments),
                Operation::Load => self.load_module(&arguments[0]),
                Operation::EventCount | Operation::CheckDate => Ok(self.number(0)),
                _ => self.fail("a value of a message cannot call onebox"),
            }
        })
    }

    pub(super) fn run_jobs(self: &Rc<Self>, scope: &mut Scope<'_, '_>) -> Result<(), Stopped> {
        self.machine().run_jobs(&mut |number, arguments| self.operate(scope, number, arguments))
    }

    /// Runs the feature or the query of the method at a position.
    pub(crate) fn run(
        self: &Rc<Self>,
        position: usize,
        request: &[u8],
        scope: &mut Scope<'_, '_>,
    ) -> Result<Outcome<Vec<u8>>, Stopped> {
        let method = &self.schema.methods[position];
        let request = match self.try_decode(&method.request, request)? {
            Ok(request) => request,
            Err(problem) => return Ok(Err(Refusal::platform(Code::InvalidArgument, problem.0))),
        };
        let arguments = [&self.number(position), &request];
        self.outcome(Some(&method.response), &self.enter(Entry::Run, arguments, scope)?)
    }

    /// Runs the `apply` of the event at a position.
    pub(crate) fn apply(
        self: &Rc<Self>,
        position: usize,
        event: &[u8],
        rows: &mut Rows<'_>,
    ) -> Result<(), Stopped> {
        let shape = &self.schema.events[position].shape;
        note_new_ids(shape, event, rows).or_else(|problem| self.fail(problem.0))?;
        self.absent_fields.clear();
        self.with_handles(self.applies_with_handles(|| rows.version()), || {
            let arguments = [&self.number(position), &self.decode(shape, event)?];
            self.enter(Entry::Apply, arguments, &mut Scope::Apply(rows)).map(drop)
        })
    }

    /// Runs a function, and discards its effects. Returns true if it fits the budget and its steps.
    pub(super) fn dry_run<'m>(
        self: &'m Rc<Self>,
        tx: &mut Tx<'_>,
        work: &Js<'m>,
    ) -> Result<Js<'m>, Stopped> {
        // A scan reads ahead, so it must not cross the border of the dry run.
        let scans = std::mem::take(&mut self.scans.borrow_mut().open);
        let caught = self.refusal.take();
        let fits = tx.run_and_discard(|trial| {
            let run = || self.enter(Entry::Work, [work], &mut Scope::Feature(trial)).map(drop);
            self.machine().try_within(DRY_RUN_STEPS_MAX, run)
        });
        self.scans.borrow_mut().open = scans;
        self.refusal.set(caught);
        Ok(self.machine().boolean(fits.unwrap_or(Ok(false))?))
    }

    /// Returns the refusal of the last call, or else encodes its result.
    pub(crate) fn outcome<'m>(
        &'m self,
        shape: Option<&Shape>,
        result: &Js<'m>,
    ) -> Result<Outcome<Vec<u8>>, Stopped> {
        match self.refusal.take() {
            Some(refusal) => Ok(Err(refusal)),
            None => shape.map_or(Ok(Vec::new()), |shape| self.encode(shape, result)).map(Ok),
        }
    }

    pub(crate) fn report_use(&self, tx: &mut Tx<'_>) {
        let fuel = FUEL_PER_REQUEST + FUEL_PER_STEP * self.machine().steps().min(u32::MAX.into());
        untyped::note_use(tx, fuel, self.has_read_version.get());
    }

    pub(crate) fn fail<T>(&self, message: impl Into<String>) -> Result<T, Stopped> {
        Err(self.machine().fail(message))
    }

    /// Returns the text of a failure. The unwinding of a transaction continues instead.
    pub(crate) fn describe(&self, stopped: Stopped) -> String {
        self.failure(stopped).0
    }

    /// Ends a request as Rust code would: with a panic, or with the refusal of a limit.
    pub(crate) fn unwind(&self, stopped: Stopped) -> ! {
        self.unwind_after(stopped, || {})
    }

    /// Like [`Session::unwind`]. Calls `on_limit` first if the cause is a limit.
    pub(crate) fn unwind_after(&self, stopped: Stopped, on_limit: impl FnOnce()) -> ! {
        match self.failure(stopped) {
            (text, true) => {
                on_limit();
                untyped::abort(Refusal::platform(Code::ResourceExhausted, text))
            }
            (text, false) => resume_unwind(Box::new(text)),
        }
    }

    /// Also returns true for a limit.
    fn failure(&self, stopped: Stopped) -> (String, bool) {
        let stop = self.machine().take_stop(stopped);
        let is_limit = match stop.cause {
            Cause::Unwound(payload) if !payload.is::<String>() => resume_unwind(payload),
            Cause::Unwound(_) | Cause::Error(_) => false,
            Cause::Steps | Cause::Time | Cause::Memory | Cause::Stack => true,
        };
        (stack::describe(&stop, self.machine().limits(), &self.program.source_map), is_limit)
    }
}

fn note_new_ids(shape: &Shape, event: &[u8], rows: &mut Rows<'_>) -> Result<(), InvalidBytes> {
    if !shape.fields.iter().any(|field| field.is_new_id) {
        return Ok(());
    }
    shape.read(event, |spans| {
        for (field, span) in shape.fields.iter().zip(spans).filter(|it| it.0.is_new_id) {
            let Kind::Integer(declared) = field.kind else { continue };
            field
                .items(span)
                .for_each(|id| untyped::note_new_id(rows, id.integer(declared) as u64));
        }
    })
}

impl Drop for Session {
    fn drop(&mut self) {
        if let Some(machine) = self.machine.take().filter(|_| self.is_borrowed) {
            self.program.take_back(machine);
        }
    }
}
