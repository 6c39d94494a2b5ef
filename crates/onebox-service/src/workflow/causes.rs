//! Gives the steps of a run their [causes](Cause), and notes where a lost run may have differed.
//!
//! Invariant: a restored run computes the same causes, and no later `due` time than the lost run.
//! Its sleeps begin later than the lost ones, so only their lengths count.

use std::collections::BTreeMap;

use crate::author::causes::Places;
use crate::workflow::journal::{Entry, EntryKind, Run};
use crate::{Cause, Time};

/// The steps that draw a value, and read no row.
const DRAWS: [&str; 4] = ["now", "new_id", "random", "entropy"];

pub(super) struct StepCauses {
    /// The cause of the run, with the `due` time of its next step.
    cause: Option<Cause>,
    pub(super) due_without_signals: u64,
    /// By their entries.
    sleeps: BTreeMap<u64, Sleep>,
    places: Places,
    /// The number of the last step among those of its type.
    pub(super) place: u64,
    /// The time of the last transaction with a result.
    read_at: u64,
    /// The time of the last new id, or reading of the time.
    drawn_at: u64,
    /// The time of the last signal that has values.
    pub(super) informed_at: u64,
    /// The waits for signals and the calls, less the signals and the results.
    open_waits: i64,
    /// The beginning and the end of each sleep that has ended before a signal or a result.
    timeouts: Vec<(u64, u64)>,
    /// The earliest end of the sleeps since the last input.
    newest_deadline: Option<u64>,
    /// The end of a sleep that a signal or a result has just beaten, and the time of that input.
    beaten_deadline: Option<(u64, u64)>,
    /// For each event, its signals less the waits for them, and the time of the last signal.
    early_signals: BTreeMap<u32, (i64, u64)>,
    /// A wait since the last input has found its signal.
    pub(super) has_found_signal: bool,
    /// The time of that signal.
    found_at: u64,
}

struct Sleep {
    length: u64,
    due: u64,
    due_without_signals: u64,
}

impl StepCauses {
    pub(super) fn new(run: &Run) -> StepCauses {
        StepCauses {
            cause: run.cause,
            due_without_signals: run.cause.map_or(run.started_at, |it| it.due),
            sleeps: BTreeMap::new(),
            places: Places::default(),
            place: 0,
            read_at: 0,
            drawn_at: 0,
            informed_at: 0,
            open_waits: 0,
            timeouts: Vec::new(),
            newest_deadline: None,
            beaten_deadline: None,
            early_signals: BTreeMap::new(),
            has_found_signal: false,
            found_at: 0,
        }
    }

    pub(super) fn of_run(&self) -> Option<Cause> {
        self.cause
    }

    /// Counts a step.
    pub(super) fn take_place(&mut self, step: &Entry) {
        self.place = self.places.take(&kind_of(step), &step.name);
    }

    /// Returns the cause of the timers, messages and calls of the step that was counted last.
    pub(super) fn of_step(&self, step: &Entry) -> Option<Cause> {
        let number = self.place.to_le_bytes();
        Some(self.cause?.child(&[kind_of(step).as_bytes(), step.name.as_bytes(), &number]))
    }

    pub(super) fn note_step(&mut self, step: &Entry) {
        let kind = step.kind();
        self.open_waits += i64::from(matches!(kind, EntryKind::Call | EntryKind::Wait));
        if kind == EntryKind::Sleep {
            let (due, due_without_signals) =
                (self.cause.unwrap_or_default().due, self.due_without_signals);
            let length = step.until.saturating_sub(step.time);
            let end = due_without_signals.saturating_add(length);
            self.newest_deadline = Some(self.newest_deadline.map_or(end, |it| it.min(end)));
            self.sleeps.insert(step.number, Sleep { length, due, due_without_signals });
        } else if kind == EntryKind::Transaction && !DRAWS.contains(&&step.name[..]) {
            self.read_at = if step.data.is_empty() { self.read_at } else { step.time };
        } else if kind == EntryKind::Transaction && DRAWS[..2].contains(&&step.name[..]) {
            self.drawn_at = step.time;
        } else if kind == EntryKind::Wait {
            let (count, time) = self.early_signals.entry(step.event).or_default();
            if *count > 0 {
                (self.has_found_signal, self.found_at) = (true, self.found_at.max(*time));
            }
            *count -= 1;
        }
        if let Some(end) = self.newest_deadline.filter(|_| self.has_found_signal) {
            self.beaten_deadline = Some((end, self.found_at));
        }
    }

    pub(super) fn note_input(&mut self, input: &Entry) {
        let kind = input.kind();
        let sleep = if kind == EntryKind::Result { self.sleeps.remove(&input.step) } else { None };
        let is_rival = sleep.is_none() && matches!(kind, EntryKind::Result | EntryKind::Signal);
        // A signal for which nothing waits ends no wait.
        let is_early = kind == EntryKind::Signal
            && self.early_signals.get(&input.event).is_none_or(|(count, _)| *count >= 0);
        let deadline = self.newest_deadline.take_if(|_| !is_early);
        self.beaten_deadline = deadline.filter(|_| is_rival).zip(Some(input.time));
        self.has_found_signal = false;
        let mut due = 0;
        if let Some(sleep) = &sleep {
            due = sleep.due.saturating_add(sleep.length);
            let end = sleep.due_without_signals.saturating_add(sleep.length);
            self.due_without_signals = self.due_without_signals.max(end);
            self.timeouts
                .extend((self.open_waits > 0).then_some((sleep.due_without_signals, input.time)));
        } else {
            self.open_waits -= i64::from(is_rival);
        }
        if kind == EntryKind::Signal {
            let (count, time) = self.early_signals.entry(input.event).or_default();
            (*count, *time) = (*count + 1, input.time);
            self.informed_at = if input.data.is_empty() { self.informed_at } else { input.time };
        }
        let Some(cause) = &mut self.cause else { return };
        if matches!(kind, EntryKind::Signal | EntryKind::Cancel) {
            due = input.time;
            cause.may_be_resent = true;
        }
        cause.due = cause.due.max(due);
    }

    /// Returns true if the run has read rows, which may lack lost writes, since a restore.
    pub(super) fn has_read_since(&self, Time(restored_at): Time) -> bool {
        self.read_at > restored_at
    }

    pub(super) fn has_drawn_since(&self, Time(restored_at): Time) -> bool {
        self.drawn_at > restored_at
    }

    /// Returns true if the last input has ended a wait that the lost run may have given up.
    pub(super) fn has_beaten_deadline_before(&self, Time(restored_at): Time) -> bool {
        self.beaten_deadline.is_some_and(|(end, input)| (end..input).contains(&restored_at))
    }

    pub(super) fn has_beaten_deadline(&self) -> bool {
        self.beaten_deadline.is_some()
    }

    /// Returns true if a wait has timed out that a lost signal or result may have ended.
    pub(super) fn has_timed_out_across(&self, Time(restored_at): Time) -> bool {
        self.timeouts.iter().any(|(began, ended)| (*began..*ended).contains(&restored_at))
    }
}

/// Calls to different tenants are counted apart.
fn kind_of(step: &Entry) -> String {
    if step.kind() == EntryKind::Call { format!("to {}", step.tenant) } else { String::new() }
}
