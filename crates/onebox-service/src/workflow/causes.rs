//! Gives the steps of a run their [causes](Cause).
//!
//! Invariant: a restored run computes the same causes, and no later `due` time than the lost run.
//! Its sleeps begin later than the lost ones, so only their lengths count.

use std::collections::BTreeMap;

use crate::Cause;
use crate::author::causes::Places;
use crate::workflow::journal::{Entry, EntryKind};

pub(super) struct StepCauses {
    /// The cause of the run, with the `due` time of its next step.
    cause: Option<Cause>,
    pub(super) due_without_signals: u64,
    /// Both times at the end of each sleep, by its entry.
    sleeps: BTreeMap<u64, (u64, u64)>,
    places: Places,
}

impl StepCauses {
    pub(super) fn new(cause: Option<Cause>) -> StepCauses {
        let due_without_signals = cause.map_or(0, |it| it.due);
        let (sleeps, places) = Default::default();
        StepCauses { cause, due_without_signals, sleeps, places }
    }

    pub(super) fn of_run(&self) -> Option<Cause> {
        self.cause
    }

    /// Counts a step. A new one also gets the cause of its timers, messages and calls.
    pub(super) fn take_place(&mut self, step: &Entry, is_new: bool) -> Option<Cause> {
        let cause = self.cause?;
        let kind = if step.kind() == EntryKind::Call { "call" } else { "step" };
        let number = self.places.take(kind, &step.name).to_le_bytes();
        is_new.then(|| cause.child(&[kind.as_bytes(), step.name.as_bytes(), &number]))
    }

    pub(super) fn note_sleep(&mut self, sleep: &Entry) {
        let Some(cause) = self.cause else { return };
        let ends = |due: u64| due.saturating_add(sleep.until.saturating_sub(sleep.time));
        self.sleeps.insert(sleep.number, (ends(cause.due), ends(self.due_without_signals)));
    }

    pub(super) fn note_input(&mut self, input: &Entry) {
        let Some(cause) = &mut self.cause else { return };
        if matches!(input.kind(), EntryKind::Signal | EntryKind::Cancel) {
            cause.due = cause.due.max(input.time);
            cause.may_be_resent = true;
        } else if input.kind() == EntryKind::Result
            && let Some((due, without_signals)) = self.sleeps.remove(&input.step)
        {
            cause.due = cause.due.max(due);
            self.due_without_signals = self.due_without_signals.max(without_signals);
        }
    }
}
