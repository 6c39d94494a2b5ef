//! Each step of a workflow has one result, and compensations count down to the first one. When the
//! cluster has recovered, each run has ended, sleeps, or waits for a signal.
//!
//! The model reads the journals. A journal does not list the registered compensations, so only a
//! workload can notice that the newest one is missing.

use std::collections::BTreeMap;

use onebox_replica::entry::Private;
use onebox_service::journal::{Entry, EntryKind, Run, RunState, WorkflowAdvanced};
use onebox_service::{Event, Time};
use prost::Message;

use super::timers_fire_once::LATE_MAX;
use crate::report::verdict::Violation;

const STEPS_ONCE: &str = "the steps of a workflow happen once";
const COMPENSATES: &str = "compensations complete in reverse order";
const CONTINUES: &str = "no workflow is stuck";

/// The runs of a tenant that have not ended in the committed logs.
#[derive(Debug, Default)]
pub(crate) struct Runs(BTreeMap<u64, Model>);

#[derive(Debug, Default)]
struct Model {
    run: Run,
    next: u64,
    inputs: u64,
    /// The calls and sleeps without a result.
    open: BTreeMap<u64, Entry>,
    has_awaited_signal: bool,
    /// The number of the compensation that began last, or 0.
    compensation: u64,
}

impl Runs {
    /// Checks the events of a committed request.
    pub(crate) fn add(&mut self, private: &Private<'_>) -> Result<(), Violation> {
        for event in private.events().filter(|event| event.id == WorkflowAdvanced::ID) {
            let event = WorkflowAdvanced::decode(event.data.into_stored())
                .expect("a replica has applied it");
            let mut model = self.0.remove(&event.run.id).unwrap_or_default();
            model.advance(event).map_err(|(invariant, what)| (invariant, model.describe(&what)))?;
            self.0.extend((!model.run.has_ended()).then_some((model.run.id, model)));
        }
        Ok(())
    }

    pub(crate) fn open(&self) -> impl Iterator<Item = &Run> {
        self.0.values().map(|model| &model.run)
    }

    /// Checks the runs of a cluster that has recovered.
    pub(crate) fn check_waiting(
        &self,
        may_park: &dyn Fn(&Run) -> bool,
        now: Time,
    ) -> Result<(), Violation> {
        let stuck = self.0.values().find_map(|it| Some(it.describe(&it.obstacle(may_park, now)?)));
        stuck.map_or(Ok(()), |what| Err((CONTINUES, what)))
    }
}

impl Model {
    fn advance(&mut self, event: WorkflowAdvanced) -> Result<(), Violation> {
        self.run = event.run;
        if self.next > 0 && self.run.first >= self.next {
            // The run continues as a new one.
            *self = Model { next: self.run.first, run: self.run.clone(), ..Model::default() };
        }
        event.entries.into_iter().try_for_each(|entry| self.append(entry))?;
        match self.compensation {
            last @ 2.. if self.run.has_ended() => {
                Err((COMPENSATES, format!("ends without compensation {}", last - 1)))
            }
            _ => Ok(()),
        }
    }

    fn append(&mut self, entry: Entry) -> Result<(), Violation> {
        if entry.number != self.next {
            return Err((
                STEPS_ONCE,
                format!("has entry {} instead of {}", entry.number, self.next),
            ));
        }
        self.next += 1;
        self.inputs += u64::from(entry.is_input());
        match entry.kind() {
            EntryKind::Call | EntryKind::Sleep => drop(self.open.insert(entry.number, entry)),
            EntryKind::Result => {
                if self.open.remove(&entry.step).is_none_or(|step| step.until > entry.time) {
                    return Err((STEPS_ONCE, format!("ends step {} early or again", entry.step)));
                }
            }
            EntryKind::Wait => self.has_awaited_signal = true,
            EntryKind::Compensation => {
                let number = entry.name.parse().expect("a compensation has a number");
                let before = std::mem::replace(&mut self.compensation, number);
                // A retry repeats a number, and a compensation can register further ones.
                if number + 1 < before {
                    return Err((COMPENSATES, format!("has compensation {number} after {before}")));
                }
            }
            EntryKind::Start
            | EntryKind::Signal
            | EntryKind::Cancel
            | EntryKind::Retry
            | EntryKind::Skip
            | EntryKind::Transaction
            | EntryKind::Lookups
            | EntryKind::Change => {}
        }
        Ok(())
    }

    /// Returns the reason why the run should not be in its state.
    fn obstacle(&self, may_park: &dyn Fn(&Run) -> bool, now: Time) -> Option<String> {
        // Another tenant may be erased. The invariant of messages covers the calls to it.
        let is_late =
            |it: &&Entry| it.tenant.is_empty() && it.until.saturating_add(LATE_MAX) < now.0;
        if self.run.state() == RunState::Parked {
            (!may_park(&self.run)).then(|| format!("is parked: {}", self.run.problem))
        } else if let Some(step) = self.open.values().find(is_late) {
            Some(format!("has no result of step {}: {:?} {}", step.number, step.kind(), step.name))
        } else if self.run.consumed < self.inputs {
            Some("has not received all its inputs".to_owned())
        } else {
            (self.open.is_empty() && !self.has_awaited_signal).then(|| "awaits no step".to_owned())
        }
    }

    fn describe(&self, what: &str) -> String {
        format!("run {} of {} {what}", self.run.id, self.run.workflow)
    }
}
