//! Finds the values from before a mark in the results of a run's calls.
//!
//! Only the entry of a call has the type and the person of its result. The search of the log goes
//! backward, so a result waits here for its call.

use std::collections::BTreeMap;

use onebox_service::journal::{Entry, EntryKind, WorkflowAdvanced};
use onebox_service::personal::{Opener, Stored, may_be_sealed};
use onebox_service::{Fault, Sealed};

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
        (opener, person): (&Opener<'_>, &str),
        event: WorkflowAdvanced,
        findings: &mut Findings,
    ) -> Result<(), Fault> {
        let Some(fields) = opener.fields() else { return Ok(()) };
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
                    let result = Sealed::from_stored(&result.data[..]);
                    findings.count_clear((opener, person), owner, name, result)?;
                }
                None if self.is_newest_page || !fields.has(response) => {}
                // A previous page may have had the result.
                None if may_concern((opener, person), owner, &entry)? => {
                    findings.add_unsearched(response);
                }
                None => {}
            }
        }
        Ok(())
    }
}

/// Returns false if a call names other persons, or has only their sealed values.
fn may_concern(
    (opener, person): (&Opener<'_>, &str),
    named: Neighbours,
    call: &Entry,
) -> Result<bool, Fault> {
    if named != Neighbours::Nobody || !may_be_sealed(&call.data) {
        return Ok(named != Neighbours::OtherPersons);
    }
    let request = Sealed::from_stored(&call.data[..]);
    Ok(opener.open_for(person, Stored::Body(&call.name), request)?.is_some())
}
