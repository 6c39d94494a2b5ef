//! The requests that start, resume, signal and read runs.
//!
//! Invariant: a wake succeeds whatever the function does. Its input is then in the journal, and a
//! run that cannot continue delays no other reply or timer.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::panic::resume_unwind;

use prost::Message;
use prost::encoding::{self, bytes, string, uint64};

use super::driver::{Definition, Execution};
use super::error::FlowError;
use super::flow::Flow;
use super::replay::stop;
use super::step::data_of;
use super::wake::{Wake, WakeAction};
use super::{Workflow, WorkflowMethod, driver, inbox, opening, uncertain_keys};
use crate::author::context::RecordedEvents;
use crate::author::nested;
use crate::author::tx::Access;
use crate::storage::overlay::Overlay;
use crate::storage::person::older::Unnamed;
use crate::storage::person::sealer::Sealer;
use crate::timer::TimerSet;
use crate::values::failure::{Abort, guarded, or_abort};
use crate::workflow::journal::{
    Entry, EntryKind, Room, Run, RunOfKey, RunState, WorkflowAdvanced, WorkflowExpired,
    find_entries, find_run,
};
use crate::{
    Apply, Cause, Code, Failure, Keyspace, Outcome, Read, Reader, Reason, Refusal, Request, Sealed,
    TenantId, Time, Tx, format,
};

/// Microseconds until a run that a temporary refusal or a full outbox has parked tries again.
const RETRY_AFTER: u64 = 30_000_000;
/// The characters of a panic's message that a parked run keeps.
const PROBLEM_CHARACTERS_MAX: usize = 1_000;

/// Starts a run, and executes it up to its first wait.
///
/// # Errors
/// This build cannot read the result of the run.
pub fn start<W: Workflow>(tx: &mut Tx<'_>, request: &W::Request) -> Outcome<W::Response> {
    response_of::<W>(&start_run(&definition::<W>(), tx, request.encode_to_vec()))
}

fn definition<W: Workflow>() -> Definition<'static> {
    fn function<'f, W: Workflow>(flow: &'f Flow<'_>, start: Entry) -> Execution<'f> {
        let run = W::run(flow, data_of(&start));
        Box::pin(async move { Ok(run.await?.encode_to_vec()) })
    }
    fn clean_up<'f>(_: &'f Flow<'_>) -> Execution<'f> {
        Box::pin(async { Err(FlowError::cancelled()) })
    }
    Definition {
        request: W::Request::NAME,
        retention: W::RETENTION,
        function: &function::<W>,
        clean_up: &clean_up,
    }
}

/// Like [`start`], with an encoded request.
pub fn start_run(workflow: &Definition<'_>, tx: &mut Tx<'_>, data: Vec<u8>) -> Run {
    let cause = tx.cause();
    let keyed_request = cause.filter(|it| it.fingerprint != 0);
    if let Some(run) = keyed_request.and_then(|it| earlier_run(tx, it)) {
        return run;
    }
    let format = or_abort(format::active(tx.keyspace()));
    let caller = tx.caller();
    let mut event = WorkflowAdvanced::of(Run {
        id: tx.new_id(),
        workflow: workflow.request.to_owned(),
        caller: caller.name.clone(),
        roles: caller.roles.clone(),
        has_all_roles: caller.has_all_roles,
        started_at: tx.now().0,
        seed: tx.random(),
        format: format.0,
        has_handles: true,
        cause: cause.map(|it| it.child(&[b"run"])),
        keyed_request,
        ..Run::default()
    });
    event.append(tx.now(), Entry { data, ..Entry::new(EntryKind::Start, "") });
    let advance =
        nested::run(tx, caller, |tx| Ok::<_, Infallible>(driver::advance(workflow, tx, event)));
    let Ok(run) = advance;
    run
}

/// Returns the run of a request whose stored response has expired.
fn earlier_run(tx: &Tx<'_>, request: Cause) -> Option<Run> {
    let row = or_abort(RunOfKey::find(tx.keyspace(), tx.tenant(), request))?;
    Some(opened(tx.access(), (tx.keyspace(), tx.tenant()), find_run(tx, row.id)?))
}

fn opened(access: &Access, place: (&dyn Keyspace, TenantId), run: Run<Sealed>) -> Run {
    let fields = access.personal.as_ref().map(|it| it.sealer.borrow().fields);
    let mut sealer = fields.map(|fields| Sealer::new(fields, place.1));
    or_abort(opening::open_run(sealer.as_mut(), place, Unnamed::Show, (run, Vec::new()))).0
}

/// Executes a wake.
pub fn resume<W: Workflow>(tx: &mut Tx<'_>, wake: Wake) {
    resume_run(&definition::<W>(), tx, wake);
}

/// Like [`resume`], for a workflow without types.
pub fn resume_run(workflow: &Definition<'_>, tx: &mut Tx<'_>, wake: Wake) {
    let Some(mut run) = open_run(tx, &wake) else { return };
    let kind = match wake.action() {
        WakeAction::Expire => return,
        WakeAction::Check => return compare(workflow, tx, run),
        WakeAction::Abandon => return abandon(workflow, tx, run),
        _ if or_abort(inbox::is_waiting(tx.keyspace(), tx.tenant(), &run, WakeAction::Abandon)) => {
            return abandon(workflow, tx, run);
        }
        // The run has continued as a new one.
        WakeAction::Result if wake.step < run.first => return,
        WakeAction::Result
            if let Some(end) = uncertain_keys::postponed_end(tx, &run, wake.step) =>
        {
            let request = Some(Wake::request(&run, WakeAction::Result, wake.step));
            return tx.record(TimerSet { at: Some(end.into()), request, ..TimerSet::default() });
        }
        WakeAction::Result => Some(EntryKind::Result),
        WakeAction::Continue => None,
        WakeAction::Cancel if !inbox::can_cancel(&run) => return,
        WakeAction::Cancel => Some(EntryKind::Cancel),
        WakeAction::Retry => {
            uncertain_keys::accept(tx, &mut run);
            run.has_failed_compensation.then_some(EntryKind::Retry)
        }
        WakeAction::Skip => run.has_failed_compensation.then_some(EntryKind::Skip),
    };
    tx.begin_stored_work();
    let (caller, mut event) = (run.starter(), WorkflowAdvanced::of(run));
    if let Some(kind) = kind {
        inbox::append(tx, &mut event, wake.into_input(kind));
    }
    let advanced =
        nested::run(tx, &caller, |tx| guarded(|| Ok(driver::advance(workflow, tx, event.clone()))));
    if let Err(failure) = advanced {
        park(tx, event, failure);
    }
}

/// Executes a wake for a method that is no workflow in this build.
///
/// # Errors
/// UNIMPLEMENTED, if the run has not ended.
pub fn resume_without_code(tx: &mut Tx<'_>, wake: &Wake) -> Outcome<()> {
    let Some(Run { id, workflow, .. }) = open_run(tx, wake) else { return Ok(()) };
    let message =
        format!("{workflow} starts no workflow in this build, but run {id} has not ended");
    Err(Refusal::platform(Code::Unimplemented, message))
}

/// Returns the run of a wake unless it has ended. An ended run can only expire.
fn open_run(tx: &mut Tx<'_>, wake: &Wake) -> Option<Run> {
    let run = find_run(tx, wake.run)?;
    if run.has_ended() && wake.action() == WakeAction::Expire {
        tx.record(WorkflowExpired { run: run.id });
    }
    run.unless_ended()
}

/// Stores the input of a run whose function cannot continue.
fn park(tx: &mut Tx<'_>, mut event: WorkflowAdvanced, failure: Failure) {
    event.run.has_uncertain_keys = uncertain_keys::explains(&failure);
    let problem = match failure {
        Failure::Fault(fault) => resume_unwind(Box::new(Abort::Fault(fault))),
        Failure::Bug(bug) => format!("the code has panicked: {bug}"),
        Failure::Refused(refusal) => {
            if Reason::CallOfErasedPerson.explains(&refusal) {
                Reason::CallOfErasedPerson.name().clone_into(&mut event.run.reason);
            }
            if refusal.is_temporary() || refusal.code == Code::ResourceExhausted {
                let at = Time(tx.now().0 + RETRY_AFTER);
                tx.record(Wake::timer(&event.run, WakeAction::Continue, at));
            }
            refusal.message
        }
    };
    event.run.set_state(RunState::Parked);
    event.run.problem = problem.chars().take(PROBLEM_CHARACTERS_MAX).collect();
    event.run.has_failed_compensation = false;
    tx.record(event);
}

fn abandon(workflow: &Definition<'_>, tx: &mut Tx<'_>, mut run: Run) {
    driver::unpark(&mut run, RunState::Failed);
    Code::Aborted.name().clone_into(&mut run.refusal);
    "an operator has ended the run without its compensations".clone_into(&mut run.reason);
    let journal = find_entries(tx, run.id, run.first..run.next);
    let results = journal.iter().filter(|it| it.kind() == EntryKind::Result);
    let ended = BTreeSet::from_iter(results.map(|it| it.step));
    for sleep in journal.iter().filter(|it| it.kind() == EntryKind::Sleep) {
        if !ended.contains(&sleep.number) {
            tx.cancel_encoded(Wake::request(&run, WakeAction::Result, sleep.number));
        }
    }
    driver::store(workflow, tx, WorkflowAdvanced::of(run));
}

fn compare(workflow: &Definition<'_>, tx: &Tx<'_>, run: Run) {
    let (mut rows, mut recorded) = (Overlay::new(tx.keyspace()), RecordedEvents::default());
    let caller = run.starter();
    driver::compare(workflow, tx.fork(&mut rows, &mut recorded).with_caller(&caller), run);
}

/// Implements a method with the option `get_run`.
///
/// # Errors
/// NOT_FOUND, also for the run of another caller, unless this caller has the role `admin`.
pub fn get_run<W: WorkflowMethod>(reader: &Reader<'_>, id: u64) -> Outcome<W::Response> {
    response_of::<W>(&visible_run(reader, (W::NAME, W::Request::NAME), id)?)
}

/// Returns a run of the method with this name and request.
///
/// # Errors
/// As for [`get_run`].
pub fn visible_run(reader: &Reader<'_>, (method, request): (&str, &str), id: u64) -> Outcome<Run> {
    let caller = reader.caller();
    let is_visible = |run: &Run<Sealed>| {
        let is_own = !caller.name.is_empty() && run.caller == caller.name;
        run.workflow == request && (is_own || caller.has_role("admin"))
    };
    let opened = |run| opened(reader.access(), (reader.keyspace(), reader.tenant()), run);
    find_run(reader, id).filter(is_visible).map(opened).ok_or_else(|| {
        let message = format!("{method} has no run {id} of this caller; it may have expired");
        Refusal::platform(Code::NotFound, message)
    })
}

/// Encodes the response that describes a run, with the numbers of [`WorkflowMethod::FIELDS`].
pub fn encode_response([id, done, response, refusal, reason]: [u32; 5], run: &Run) -> Vec<u8> {
    let mut out = Vec::new();
    uint64::encode(id, &run.id, &mut out);
    encoding::bool::encode(done, &run.has_ended(), &mut out);
    match run.state() {
        RunState::Completed => bytes::encode(response, &run.response, &mut out),
        RunState::Failed => {
            string::encode(refusal, &run.refusal, &mut out);
            if reason > 0 {
                string::encode(reason, &run.reason, &mut out);
            }
        }
        RunState::Running | RunState::Compensating | RunState::Parked => {}
    }
    out
}

fn response_of<W: WorkflowMethod>(run: &Run) -> Outcome<W::Response> {
    W::Response::decode(&encode_response(W::FIELDS, run)[..]).map_err(|error| {
        let message = format!("this build cannot read the result of run {}: {error}", run.id);
        Refusal::platform(Code::Internal, message)
    })
}

impl Tx<'_> {
    /// Records an event, and passes it to a run as a signal. Returns false if the run has ended or
    /// does not exist; the event is recorded in any case.
    pub fn signal_workflow<E: Apply>(&mut self, run: u64, event: E) -> bool {
        let data = event.encode_to_vec();
        self.record(event);
        self.pass_signal(
            run,
            Entry { event: E::ID.0, data, ..Entry::new(EntryKind::Signal, E::NAME) },
        )
    }

    pub(super) fn pass_signal(&mut self, run: u64, signal: Entry) -> bool {
        let Some(run) = find_run(self, run).and_then(Run::unless_ended) else { return false };
        let mut advanced = WorkflowAdvanced::of(run);
        inbox::append(self, &mut advanced, signal);
        if advanced.run.exceeds(Room::Signals) {
            let message = format!(
                "the journal of run {} has no room for a signal; a workflow with many signals must \
                 use `flow.continue_as` (`continueAs` in TypeScript)",
                advanced.run.id
            );
            stop(Refusal::platform(Code::ResourceExhausted, message));
        }
        self.record(Wake::timer(&advanced.run, WakeAction::Continue, self.now()));
        self.record(advanced);
        true
    }

    /// Cancels a run, unless an earlier input ends it. Its compensations then run.
    /// Returns false if the run has ended or does not exist.
    pub fn cancel_workflow(&mut self, run: u64) -> bool {
        let Some(run) = find_run(self, run).and_then(Run::unless_ended) else { return false };
        self.record(Wake::timer(&run, WakeAction::Cancel, self.now()));
        true
    }
}
