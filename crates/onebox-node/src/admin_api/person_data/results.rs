//! Finds the values from before a mark in the results of a run's calls.
//!
//! Only the entry of a call has the type and the person of its result. The search of the log goes
//! backward, so a result waits here for its call.

use std::collections::BTreeMap;

use onebox_service::journal::{Entry, EntryKind, WorkflowAdvanced};
use onebox_service::personal::{PersonalFields, may_be_sealed};

use super::findings::{Findings, Neighbours};

/// The results of one page that wait for their steps.
pub(super) struct Results {
    /// By the id of the run and the number of the step.
    waiting: BTreeMap<(u64, u64), Entry>,
    /// True if no page has newer entries.
    is_newest_page: bool,
}

impl Results {
    pub(super) fn new(is_newest_page: bool) -> Results {
        Results { waiting: BTreeMap::new(), is_newest_page }
    }

    /// Reads the next older event.
    pub(super) fn add(
        &mut self,
        (fields, person): (&PersonalFields, &str),
        event: WorkflowAdvanced,
        findings: &mut Findings,
    ) {
        for entry in event.entries.into_iter().rev() {
            if entry.kind() == EntryKind::Result {
                self.waiting.insert((event.run.id, entry.step), entry);
                continue;
            }
            let result = self.waiting.remove(&(event.run.id, entry.number));
            if entry.kind() != EntryKind::Call {
                continue;
            }
            let response = fields.result_name(&entry.name);
            let owner = Neighbours::of(&fields.persons(&entry.name, &entry.data), person);
            match result {
                Some(result) => {
                    let name = if result.refusal.is_empty() { response } else { &result.refusal };
                    findings.count_clear((fields, person), owner, name, &result.data);
                }
                None if self.is_newest_page || !fields.has(response) => {}
                // A previous page may have had the result.
                None if owner == Neighbours::ThisPerson
                    || (owner == Neighbours::Nobody && !may_be_sealed(&entry.data)) =>
                {
                    findings.add_unsearched(response);
                }
                None => {}
            }
        }
    }
}
