//! Parks a restored run before a call whose idempotency key may differ from that of the lost call.
//!
//! The calls of one type receive their keys by order. Results can arrive in another order after a
//! restore, so two concurrent helpers could swap their keys. In a run from before format 7, this
//! concerns only the calls that differ in nothing but personal values.
//!
//! Invariant: until an operator accepts the risk, a restored run sends a call only if its order and its
//! person are certain, and no erasure has changed its body.

use super::flow::Flow;
use super::replay::stop;
use crate::person::erased_at;
use crate::storage::person::envelope::{is_envelope, without_header};
use crate::storage::person::sealer::Sealer;
use crate::values::failure::or_abort;
use crate::workflow::journal::{Entry, Run};
use crate::{Failure, Fault, Keyspace, Read, Reason, Time, Tx, restore_time};

/// Ends the execution unless the key that the run has just drawn for an outside call is safe.
pub(super) fn check(flow: &Flow<'_>, tx: &Tx<'_>, call: &Entry) {
    let replay = flow.replay.borrow();
    let run = &replay.event.run;
    if replay.is_replaying() {
        return;
    }
    let depends_on_order = match run.cause {
        Some(_) => {
            flow.effects.borrow().has_overtaken_call(replay.received, &flow.received.borrow())
        }
        None => replay.draws.depends_on_order,
    };
    if !depends_on_order && !is_envelope(&call.data) {
        return;
    }
    let causes = flow.causes.borrow();
    let is_lost = |restored_at: &Time| causes.due_without_signals <= restored_at.0;
    let Some(restored_at) = unaccepted_restore(tx, run).filter(is_lost) else { return };
    if tx.with_sealer(|sealer, space| Ok(has_lost_a_person(sealer, space, call, restored_at)?))
        == Some(true)
    {
        stop(Reason::CallKeysUncertain.refusal(format!(
            "a person of the call `{}` was erased after the backup, so a lost call may have had \
             the same idempotency key and other values; look it up at the provider; `retry` this \
             run by its id if there is none, or else `abandon` it",
            call.name
        )));
    }
    if depends_on_order {
        stop(Reason::CallKeysUncertain.refusal(format!(
            "the keys of the calls `{}` depend on the order of results, so a restore may have \
             swapped their idempotency keys; look up the lost calls at the provider; `retry` this \
             run by its id if there are none, or if it makes them in the same order, or else \
             `abandon` it",
            call.name
        )));
    }
}

/// Returns true if a call for a living person also names one whose erasure the backup lacks.
fn has_lost_a_person(
    sealer: &mut Sealer,
    space: &dyn Keyspace,
    call: &Entry,
    restored_at: Time,
) -> Result<bool, Fault> {
    let persons = sealer.fields.persons(&call.name, without_header(&call.data));
    let erased = sealer.erased_among(space, &persons)?;
    for person in erased.iter().filter(|_| erased.len() < persons.len()) {
        if erased_at(space, sealer.tenant, person)?.is_none_or(|at| at >= restored_at) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns true for the failure of [`check`].
pub(super) fn explains(failure: &Failure) -> bool {
    matches!(failure, Failure::Refused(it) if Reason::CallKeysUncertain.explains(it))
}

/// Lets a run that [`check`] has parked make all its calls, until the next restore.
pub(super) fn accept(tx: &Tx<'_>, run: &mut Run) {
    if run.has_uncertain_keys {
        tx.configure_sealer(|sealer| sealer.has_accepted_doubts = true);
        run.accepted_restore = last_restore(tx, run).unwrap_or_default().0;
    }
}

/// Returns the time of a restore since the start of a run, unless an operator has accepted it.
pub(super) fn unaccepted_restore(tx: &Tx<'_>, run: &Run) -> Option<Time> {
    last_restore(tx, run).filter(|at| at.0 != run.accepted_restore)
}

fn last_restore(tx: &Tx<'_>, run: &Run) -> Option<Time> {
    or_abort(restore_time::since(tx.keyspace(), tx.tenant(), Time(run.started_at), tx.now()))
}
