//! An erasure neither repeats nor drops the calls that a run makes for living persons.
//!
//! A workflow may repeat a call on purpose. A repetition therefore counts only if it follows an
//! erasure, if the journal has no other reason for it, and if no run repeats this type of call
//! without an erasure.

use std::collections::{BTreeMap, BTreeSet};

use onebox_service::journal::{Entry, EntryKind, Run, RunState, WorkflowAdvanced};
use onebox_service::personal::Stored;
use onebox_service::{Code, EventId};

use super::DELIVERED;
use super::owners::Owners;
use super::values::{Unsealer, Value};
use crate::report::verdict::Violation;

pub(super) const NOT_REPEATED: &str = "an erasure repeats no call";

/// The runs of a tenant that have not ended in the committed logs.
#[derive(Debug, Default)]
pub(crate) struct PersonalRuns {
    open: BTreeMap<u64, Journal>,
    /// The types of the calls that a run has repeated without an erasure.
    habits: BTreeSet<String>,
    /// The first repetition after an erasure, for each type of call.
    suspects: BTreeMap<String, String>,
}

#[derive(Debug, Default)]
struct Journal {
    first: u64,
    /// All persons that the entries name, or whose keys they need.
    persons: BTreeSet<String>,
    /// The owners of the values that the function has received, and has not passed to a call.
    unserved: BTreeSet<String>,
    /// How often the function has received each text.
    received: BTreeMap<Vec<u8>, usize>,
    /// The calls for living persons that have not failed, by the number of their entry.
    calls: BTreeMap<u64, Step>,
    /// An operator has given up the remaining calls.
    is_cancelled: bool,
}

#[derive(Debug)]
struct Step {
    name: String,
    request: Vec<u8>,
    persons: BTreeSet<String>,
    /// The number of the run's persons that were erased before the call.
    erased: usize,
}

impl PersonalRuns {
    pub(super) fn add(
        &mut self,
        unsealer: &Unsealer,
        owners: &Owners,
        WorkflowAdvanced { run, entries, .. }: WorkflowAdvanced,
    ) -> Result<(), Violation> {
        let kept = self.open.remove(&run.id).filter(|journal| journal.first == run.first);
        let mut journal = kept.unwrap_or(Journal { first: run.first, ..Journal::default() });
        for entry in entries {
            let name = match entry.kind() {
                EntryKind::Start => &run.workflow[..],
                EntryKind::Call => &entry.name,
                EntryKind::Signal => unsealer.event_name(EventId(entry.event)),
                _ => "",
            };
            let values = unsealer.values(Stored::Body(name), &entry.data);
            journal.persons.extend(unsealer.named(name, &entry.data));
            journal.persons.extend(values.iter().flat_map(|it| it.sealed_for.iter().cloned()));
            if entry.kind() != EntryKind::Call {
                journal.add_input(owners, &entry, values);
                continue;
            }
            let step = Step {
                request: unsealer.clear(&entry.data),
                name: entry.name,
                persons: owners.of_message(&values),
                erased: owners.count_erased(&journal.persons),
            };
            journal.unserved.retain(|person| !step.persons.contains(person));
            if !values.is_empty() && values.iter().all(|value| owners.living(value).is_some()) {
                self.note_repetition(&run, &journal, &step, &values);
                journal.calls.insert(entry.number, step);
            }
        }
        if run.has_ended() {
            return journal.check_end(owners, &run);
        }
        self.open.insert(run.id, journal);
        Ok(())
    }

    fn note_repetition(&mut self, run: &Run, journal: &Journal, step: &Step, values: &[Value]) {
        let Step { name, request, persons, erased } = step;
        let is_equal =
            |it: &&Step| (&it.name, &it.request, &it.persons) == (name, request, persons);
        let earlier = Vec::from_iter(journal.calls.values().filter(is_equal));
        let Some(last) = earlier.last() else { return };
        let received = values.iter().filter_map(|value| journal.received.get(&value.text)).max();
        if *erased == 0 {
            self.habits.insert(name.clone());
        } else if last.erased < *erased && earlier.len() >= received.copied().unwrap_or(1) {
            let what = format!(
                "run {} of {} sends {name} for the living {persons:?} again, with a new key, after \
                 the erasure of another person",
                run.id, run.workflow
            );
            self.suspects.entry(name.clone()).or_insert(what);
        }
    }

    /// Returns true if the journal of an open run has a person who is erased.
    pub(crate) fn has_erased_person(&self, owners: &Owners, run: u64) -> bool {
        self.open.get(&run).is_some_and(|journal| owners.count_erased(&journal.persons) > 0)
    }

    /// Returns true if a run waits for an operator, because an erasure has made its next step
    /// uncertain.
    pub(crate) fn is_rightly_parked(&self, owners: &Owners, run: &Run) -> bool {
        (run.has_uncertain_keys || self.has_erased_person(owners, run.id))
            && run.problem.contains("eras")
    }
}

impl Journal {
    fn add_input(&mut self, owners: &Owners, entry: &Entry, values: Vec<Value>) {
        self.is_cancelled |= entry.kind() == EntryKind::Cancel;
        if entry.kind() == EntryKind::Result && !entry.refusal.is_empty() {
            self.calls.remove(&entry.step);
        } else if matches!(entry.kind(), EntryKind::Compensation | EntryKind::Retry) {
            self.calls.clear();
        }
        for value in values {
            if entry.kind() != EntryKind::Result {
                self.unserved.extend(owners.of(&value));
            }
            *self.received.entry(value.text).or_default() += 1;
        }
    }

    fn check_end(&self, owners: &Owners, run: &Run) -> Result<(), Violation> {
        let codes = [Code::FailedPrecondition, Code::Unknown, Code::Aborted];
        let is_by_erasure = run.state() == RunState::Failed
            && codes.iter().any(|code| code.name() == run.refusal)
            && run.reason.contains("erased");
        let dropped = Vec::from_iter(self.unserved.difference(&owners.erased));
        if !is_by_erasure || self.is_cancelled || dropped.is_empty() {
            return Ok(());
        }
        let Run { id, workflow, reason, .. } = run;
        let what = format!(
            "run {id} of {workflow} fails before its calls for the living {dropped:?}, and is not \
             parked: {reason}"
        );
        Err((DELIVERED, what))
    }
}

/// Checks the repetitions in the runs of all tenants, with their names, at the end of a simulation.
pub(crate) fn check_repetitions(tenants: &[(&str, &PersonalRuns)]) -> Result<(), Violation> {
    let is_habit = |call: &String| tenants.iter().any(|(_, runs)| runs.habits.contains(call));
    for (tenant, runs) in tenants {
        if let Some((_, what)) = runs.suspects.iter().find(|(call, _)| !is_habit(call)) {
            return Err((NOT_REPEATED, format!("{tenant}: {what}")));
        }
    }
    Ok(())
}
