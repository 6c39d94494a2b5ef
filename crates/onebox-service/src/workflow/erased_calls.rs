//! Parks a run that would fail, or lose the call of a living person, only because of an erasure.
//!
//! A call with the values of an erased person is not sent. A loop over customers without a `catch`
//! would end there, skip the remaining customers, and undo the steps of the earlier ones.
//!
//! Invariant: such a failure ends a run only after a cancellation.

use std::collections::BTreeSet;

use super::error::FlowError;
use super::flow::Flow;
use super::personal::owners_in;
use super::replay::stop;
use crate::delivery::outside_call::may_be_withdrawn;
use crate::storage::person::envelope::Header;
use crate::storage::person::sealer::Sealer;
use crate::workflow::journal::{Entry, EntryKind, Run};
use crate::{Fault, Keyspace, Reason, Sealed};

/// Ends the execution if the function has failed with the error of such a call.
pub(super) fn check(flow: &Flow<'_>, error: &FlowError) {
    let replay = flow.replay.borrow();
    if replay.is_replaying() || replay.is_cancellation_waiting() {
        return;
    }
    let received = flow.received.borrow();
    let results = received.results.values();
    let failed = results.filter(|it| (&it.refusal, &it.reason) == (&error.refusal, &error.reason));
    let steps = BTreeSet::from_iter(failed.map(|result| result.step));
    // A call of an erased person is never sent, so no provider has refused it.
    if steps.is_empty() || !may_be_withdrawn(&error.refusal) {
        return;
    }
    let run = &replay.event.run;
    let call = flow.tx.borrow().with_sealer(|it, space| Ok(harmful_call(it, space, run, &steps)?));
    if let Some(Entry { number, name, .. }) = call.flatten() {
        stop(Reason::CallOfErasedPerson.refusal(format!(
            "the call `{name}` in entry {number} has failed with {}, and concerns an erased person; \
             the run could end without its steps for other persons; catch that error in the \
             workflow and `retry` the run, or `cancel` it",
            error.refusal
        )));
    }
}

/// Returns the first call that may be for a living person and that an erasure has withdrawn,
/// among the results that the function has not received yet.
pub(super) fn doubtful_call(
    sealer: &mut Sealer,
    space: &dyn Keyspace,
    run: &Run,
    stored: &[Entry],
) -> Result<Option<u64>, Fault> {
    let new_inputs = stored.iter().filter(|it| it.is_input()).skip(run.consumed as usize);
    for result in new_inputs.filter(|it| it.kind() == EntryKind::Result) {
        let Some(call) = stored.iter().find(|it| it.number == result.step) else { continue };
        if may_be_withdrawn(&result.refusal)
            && sealer.is_doubtful_call(space, &call.name, &call.data)?
        {
            return Ok(Some(result.step));
        }
    }
    Ok(None)
}

/// Ends the execution at the result of [`doubtful_call`].
pub(super) fn stop_at_doubt(number: u64) -> ! {
    stop(Reason::CallKeysUncertain.refusal(format!(
        "an erasure has withdrawn the call in entry {number}, but that call may concern another \
         person, and a living one; the provider may have executed it, so look it up there; `retry` \
         this run by its id unless its code would call again, or else complete its work, and \
         `abandon` it"
    )))
}

/// Returns the call of an erased person among these steps.
fn harmful_call(
    sealer: &mut Sealer,
    space: &dyn Keyspace,
    run: &Run,
    steps: &BTreeSet<u64>,
) -> Result<Option<Entry>, Fault> {
    let journal = run.journal(space, sealer.tenant)?.into_iter().rev();
    for call in journal.filter(|it| it.kind() == EntryKind::Call && steps.contains(&it.number)) {
        let call = call.map(Sealed::into_stored);
        let (header, message) =
            Header::split(&call.data).unwrap_or((Header::default(), &call.data));
        let mut persons = sealer.fields.persons(&call.name, message);
        persons.extend(owners_in(&header).flatten());
        if owners_in(&header).any(|owner| owner.is_none())
            || !sealer.erased_among(space, &persons)?.is_empty()
        {
            return Ok(Some(call));
        }
    }
    Ok(None)
}
