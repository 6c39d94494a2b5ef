//! Parks a run that would fail, or lose the call of a living person, only because of an erasure.
//!
//! A call with the values of an erased person is not sent. A loop over customers without a `catch`
//! would end there, skip the remaining customers, and undo the steps of the earlier ones.
//!
//! Invariant: such a failure ends a run only after a cancellation. A run of edition 2026 also fails if
//! it has met no other person, because its code may rely on that.

use std::collections::BTreeSet;

use super::error::FlowError;
use super::flow::Flow;
use super::personal::owners_in;
use super::replay::stop;
use crate::author::personal::doubts::lacks_guessed_value;
use crate::author::personal::envelope::Header;
use crate::author::personal::legacy::named_in;
use crate::author::personal::sealer::Sealer;
use crate::platform::journal::{Entry, EntryKind, Run};
use crate::platform::outside_call::may_be_withdrawn;
use crate::{Fault, Keyspace, Reason, Sealed};

/// Ends the execution if the function has failed with the error of such a call.
pub(super) fn check(flow: &Flow<'_>, error: &FlowError) {
    let replay = flow.replay.borrow();
    if replay.is_replaying() || replay.inputs.iter().any(|it| it.kind() == EntryKind::Cancel) {
        return;
    }
    let received = flow.received.borrow();
    let results = received.results.values();
    let failed = results.filter(|it| (&it.refusal, &it.reason) == (&error.refusal, &error.reason));
    let steps = BTreeSet::from_iter(failed.map(|result| result.step));
    // With handles, a call of an erased person is never sent, so no provider has refused it.
    if steps.is_empty() || (replay.event.run.has_handles && !may_be_withdrawn(&error.refusal)) {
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

/// Returns the first call that may be for a living person and whose result an erasure has changed,
/// among the results that the function has not received yet.
pub(super) fn doubtful_call(
    sealer: &mut Sealer,
    space: &dyn Keyspace,
    run: &Run,
    stored: &[Entry],
) -> Result<Option<u64>, Fault> {
    let tenant = sealer.tenant;
    let lacks_value =
        |it: &Entry| lacks_guessed_value(space, tenant, Sealed::from_stored(&it.data));
    let new_inputs = stored.iter().filter(|it| it.is_input()).skip(run.consumed as usize);
    for result in new_inputs.filter(|it| it.kind() == EntryKind::Result) {
        let Some(call) = stored.iter().find(|it| it.number == result.step) else { continue };
        let is_doubtful = match may_be_withdrawn(&result.refusal) {
            true => sealer.is_doubtful_call(space, &call.name, &call.data)?,
            false => lacks_value(result)? && lacks_value(call)?,
        };
        if is_doubtful {
            return Ok(Some(result.step));
        }
    }
    Ok(None)
}

/// Ends the execution at the result of [`doubtful_call`].
pub(super) fn stop_at_doubt(number: u64) -> ! {
    stop(Reason::CallKeysUncertain.refusal(format!(
        "an erasure has withdrawn the call in entry {number} or emptied its result, but that call \
         may concern another person, and a living one; the provider may have executed it, so look \
         it up there; `retry` this run by its id unless its code would call again, or else \
         complete its work, and `abandon` it"
    )))
}

/// Returns the call of an erased person among these steps, unless the run is that person's own.
fn harmful_call(
    sealer: &mut Sealer,
    space: &dyn Keyspace,
    run: &Run,
    steps: &BTreeSet<u64>,
) -> Result<Option<Entry>, Fault> {
    let fields = sealer.fields;
    let mut erased = BTreeSet::new();
    let (mut has_living, mut is_own, mut found) = (false, false, None);
    let journal = run.journal(space, sealer.tenant)?.into_iter();
    let journal = Vec::from_iter(journal.map(|entry| entry.map(Sealed::into_stored)));
    for entry in &journal {
        let (header, message) =
            Header::split(&entry.data).unwrap_or((Header::default(), &entry.data));
        let mut persons = fields.persons(&fields.type_of_entry(&run.workflow, entry), message);
        persons.extend(owners_in(&header).flatten());
        let mut is_erased = owners_in(&header).any(|owner| owner.is_none());
        // A call of edition 2026 has empty values instead, and need not name its person.
        is_erased |=
            !run.has_handles && !erased.is_empty() && persons.is_empty() && fields.has(&entry.name);
        for person in persons {
            if sealer.is_erased(space, Some(&person))? {
                is_erased = true;
                erased.insert(person);
            } else {
                has_living = true;
            }
        }
        is_own |= is_erased && entry.kind() == EntryKind::Start;
        if is_erased && entry.kind() == EntryKind::Call && steps.contains(&entry.number) {
            found = Some(entry.clone());
        }
    }
    let names_erased =
        |start: &Entry| erased.is_empty() || !named_in(&erased, &start.data).is_empty();
    is_own |= journal.first().is_some_and(names_erased);
    // A run that has continued as a new one may have met other persons before.
    is_own &= run.first == 0;
    Ok(found
        .filter(|_| run.has_handles || has_living || !is_own || sealer.guesses.has_several_persons))
}
