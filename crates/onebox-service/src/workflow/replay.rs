//! Compares the steps of a function with its journal, and collects the new ones.
//!
//! Invariant: after each input to which an earlier execution has reacted, the function takes exactly
//! the stored steps. Any difference ends the execution before a step has an effect.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::panic::resume_unwind;
use std::rc::Rc;

use super::draws::{Draws, Purpose};
use super::legacy;
use super::lookups::Lookups;
use super::personal::{SealedCalls, is_same_request};
use crate::values::failure::Abort;
use crate::workflow::journal::{
    Entry, EntryKind, JOURNAL_BYTES_MAX, JOURNAL_ENTRIES_MAX, Room, RunState, WorkflowAdvanced,
};
use crate::{Code, Refusal, Sealed, Time, Tx};

pub(super) struct Replay {
    /// The run, and the entries that are not stored yet.
    pub(super) event: WorkflowAdvanced,
    /// The inputs that the function has not received yet.
    pub(super) inputs: VecDeque<Entry>,
    /// The stored steps that the function has not taken yet.
    steps: VecDeque<Entry>,
    /// The number of inputs that the function has received.
    pub(super) received: u64,
    pub(super) draws: Draws,
    pub(super) lookups: Rc<RefCell<Lookups>>,
    pub(super) sealed: SealedCalls,
    /// An older release has taken the stored steps.
    is_adopted: bool,
}

impl Replay {
    pub(super) fn new(
        tx: &Tx<'_>,
        mut event: WorkflowAdvanced,
        mut stored: Vec<Entry<Sealed>>,
    ) -> Replay {
        let lookups = Rc::<RefCell<Lookups>>::default();
        for entry in stored.extract_if(.., |entry| entry.kind() == EntryKind::Lookups) {
            lookups
                .borrow_mut()
                .add_stored(entry.data.as_stored())
                .expect("the rows of workflows are valid");
        }
        let is_adopted = legacy::adopt(tx, &mut event.run, &stored);
        let (sealed, entries) = SealedCalls::open(tx, &event, stored);
        let (inputs, steps) = entries.into_iter().partition(Entry::is_input);
        let draws = Draws::default();
        Replay { event, inputs, steps, received: 0, draws, lookups, sealed, is_adopted }
    }

    /// Returns true while the function repeats an earlier execution.
    pub(super) fn is_replaying(&self) -> bool {
        self.received <= self.event.run.consumed
    }

    pub(super) fn is_cancellation_waiting(&self) -> bool {
        self.inputs.iter().any(|input| input.kind() == EntryKind::Cancel)
    }

    /// Returns a random number for the next step.
    pub(super) fn draw(&mut self, name: &str) -> u64 {
        let step = self.due_step().map_or(self.event.run.next, |step| step.number);
        self.draws.draw(self.event.run.seed, step, Purpose::new(name, &[]))
    }

    /// Returns the random number for the idempotency key of the next step, and seals a new step.
    pub(super) fn draw_key(&mut self, tx: &Tx<'_>, call: &mut Entry) -> u64 {
        let is_replaying = self.is_replaying();
        let step = self.due_step().map_or(self.event.run.next, |step| step.number);
        let run = &self.event.run;
        let draw = |purpose: Purpose<'_>| match run.cause {
            // The data can have a new id, so only the number of earlier calls of the type counts.
            Some(_) => {
                self.draws.draw(0, step, Purpose { source: &[], is_by_place: true, ..purpose })
            }
            None => self.draws.draw(run.seed, step, purpose),
        };
        if is_replaying {
            self.sealed.draw_stored(self.steps.front().unwrap_or(call), draw)
        } else {
            self.sealed.draw_new(tx, call, draw)
        }
    }

    /// Ends the execution if the function waits, and has omitted a step or a compensation.
    pub(super) fn check_wait(&self, compensations: u32) {
        if self.due_step().is_some() {
            self.mismatch("waits");
        }
        let run = &self.event.run;
        if self.received == run.consumed && compensations < run.compensations {
            self.mismatch(&format!(
                "has {compensations} of its {} compensations",
                run.compensations
            ));
        }
    }

    pub(super) fn next_input(&mut self) -> Option<Entry> {
        let input = self.inputs.pop_front()?;
        self.received += 1;
        Some(input)
    }

    /// Returns true if this step is the next one of the journal.
    pub(super) fn has_next(&self, step: &Entry) -> bool {
        self.due_step().is_some_and(|stored| is_same(stored, step))
    }

    /// Gives a call the data of the stored one, if they differ only in the form of personal values.
    pub(super) fn align(&self, tx: &Tx<'_>, step: &mut Entry) {
        if let Some(stored) = self.due_step().filter(|_| step.kind() == EntryKind::Call)
            && (stored.kind, &stored.name) == (step.kind, &step.name)
            && stored.data != step.data
            && is_same_request(tx, stored, step)
        {
            step.data.clone_from(&stored.data);
        }
    }

    /// Returns the stored entry of a step, or `None` if the step is new.
    pub(super) fn stored(&mut self, step: &Entry) -> Option<Entry> {
        if !self.is_replaying() {
            return None;
        }
        if !self.has_next(step) {
            let is_similar = self.due_step().map(describe) == Some(describe(step));
            let detail = if is_similar { " with other values" } else { "" };
            self.mismatch(&format!("has {}{detail}", describe(step)));
        }
        self.steps.pop_front()
    }

    /// Appends a new step, and returns its entry.
    pub(super) fn append(&mut self, now: Time, step: Entry) -> Entry {
        self.event.append(now, Entry { inputs: self.received, ..step });
        let run = &self.event.run;
        if run.exceeds(if run.state() == RunState::Compensating {
            Room::Compensations
        } else {
            Room::Steps
        }) {
            stop(Refusal::platform(Code::FailedPrecondition, journal_is_full(run.id)));
        }
        self.event.entries.last().expect("the step was appended").clone()
    }

    /// Ends the execution, because this build does something that the journal does not have.
    pub(super) fn mismatch(&self, action: &str) -> ! {
        let stored = match self.due_step() {
            Some(step) => format!("entry {} of the journal is {}", step.number, describe(step)),
            None => format!("the run waited after its input {}", self.received),
        };
        let remedy = match self.is_adopted {
            true => legacy::REMEDY,
            false => {
                "restore the earlier code, or guard the change with `flow.has_change` (`hasChange` \
                 in TypeScript)"
            }
        };
        let message = format!("{stored}, but this build {action} there; {remedy}");
        stop(Refusal::platform(Code::FailedPrecondition, message))
    }

    pub(super) fn due_step(&self) -> Option<&Entry> {
        self.steps.front().filter(|step| step.inputs == self.received)
    }
}

/// Ends the execution. That parks a stored run, and refuses a new one.
pub(super) fn stop(refusal: Refusal) -> ! {
    resume_unwind(Box::new(Abort::Refused(refusal)))
}

fn journal_is_full(run: u64) -> String {
    format!(
        "the journal of run {run} exceeds {JOURNAL_ENTRIES_MAX} entries or {JOURNAL_BYTES_MAX} \
         bytes; a long workflow must use `flow.continue_as` (`continueAs` in TypeScript)"
    )
}

/// The length of a sleep may change, and an event may get a new name.
fn is_same(stored: &Entry, step: &Entry) -> bool {
    (stored.kind, stored.event, &stored.tenant) == (step.kind, step.event, &step.tenant)
        && (step.kind() == EntryKind::Wait || stored.name == step.name)
        && (step.kind() != EntryKind::Call || stored.data == step.data)
}

fn describe(step: &Entry) -> String {
    let kind = format!("{:?}", step.kind()).to_lowercase();
    if step.name.is_empty() { format!("a {kind}") } else { format!("the {kind} `{}`", step.name) }
}
