//! Parks a restored run before an outside call that the lost run may have made with another key, or
//! may not have made at all.
//!
//! The calls of one type receive their keys by order. After a restore, results can arrive in another
//! order, and a loop can find other rows. A wait can also time out only because its signal is lost.
//!
//! Invariant: until an operator accepts the risk, a restored run sends a call only if its order and its
//! person are certain, no erasure has changed its body, and no such timeout precedes it.

use super::flow::Flow;
use super::replay::stop;
use crate::person::erased_at;
use crate::restore_time::{Interruption, RESEND_MICROS};
use crate::storage::person::envelope::{is_envelope, without_header};
use crate::storage::person::sealer::Sealer;
use crate::values::failure::or_abort;
use crate::workflow::journal::{Entry, EntryKind, Run, find_entries};
use crate::{Cause, Failure, Fault, Keyspace, Read, Reason, Sealed, Time, Tx, restore_time};

/// The longest time after `resume` for which [`postponed_end`] keeps a wait open.
const GRACE_MICROS_MAX: u64 = 3_600 * 1_000_000;

/// Ends the execution unless the key that the run has just drawn for an outside call is safe.
pub(super) fn check(flow: &Flow<'_>, tx: &Tx<'_>, call: &Entry) {
    let (replay, causes) = (flow.replay.borrow(), flow.causes.borrow());
    let run = &replay.event.run;
    let Some(restored_at) = unaccepted_restore(tx, run) else { return };
    if causes.has_timed_out_across(restored_at) {
        stop(Reason::CallKeysUncertain.refusal(format!(
            "a wait of this run has timed out, but a restore may have lost its signal, and the run \
             may have completed; `retry` this run by its id to send `{}`, or else complete its \
             work, and `abandon` it",
            call.name
        )));
    }
    if causes.due_without_signals > restored_at.0 {
        return;
    }
    let depends_on_order = match run.cause {
        Some(_) => {
            flow.effects.borrow().has_overtaken_call(replay.received, &flow.received.borrow())
                || may_be_shifted(flow, tx)
        }
        // The key of such a run depends on the body, which can have a new id.
        None => {
            replay.draws.depends_on_order
                || causes.has_drawn_since(restored_at)
                || causes.has_read_since(restored_at)
        }
    };
    if is_envelope(&call.data)
        && tx.with_sealer(|sealer, space| Ok(has_lost_a_person(sealer, space, call, restored_at)?))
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
            "the keys of the calls `{}` depend on the order of results or on rows, so a restore may have \
             swapped their idempotency keys; look up the lost calls at the provider; `retry` this \
             run by its id if there are none, or if it makes them in the same order, or else \
             `abandon` it",
            call.name
        )));
    }
}

/// Ends the execution before an input ends a wait that the lost run may have given up, with an undo of
/// its calls. A signal can also precede its wait.
pub(super) fn check_input(flow: &Flow<'_>) {
    let (replay, causes) = (flow.replay.borrow(), flow.causes.borrow());
    if causes.has_beaten_deadline()
        && !replay.is_replaying()
        && flow.effects.borrow().has_undoable_call()
        && unaccepted_restore(&flow.tx.borrow(), &replay.event.run)
            .is_some_and(|at| causes.has_beaten_deadline_before(at))
    {
        stop(Reason::CallKeysUncertain.refusal(
            "a wait of this run has ended, but the cluster before a restore may have given it up, and \
             undone its calls; look for a refund at the provider; `retry` this run by its id if there \
             is none, or else correct its rows, and `abandon` it",
        ));
    }
}

/// Returns true if the newest step repeats an earlier one of its type, in a loop that may have found
/// other rows than the lost run.
pub(super) fn may_be_shifted(flow: &Flow<'_>, tx: &Tx<'_>) -> bool {
    let causes = flow.causes.borrow();
    causes.place > 1
        && unaccepted_restore(tx, &flow.replay.borrow().event.run)
            .is_some_and(|at| causes.due_without_signals <= at.0 && causes.has_read_since(at))
}

/// Returns the cause of an outside call that follows a signal or a cancellation. A lost one may have
/// come earlier, and may have had other values, such as another customer.
pub(super) fn after_signals(
    flow: &Flow<'_>,
    (tx, run): (&Tx<'_>, &Run),
    mut cause: Cause,
) -> Cause {
    let Some(restored_at) = last_restore(tx, run).filter(|_| cause.may_be_resent) else {
        return cause;
    };
    let causes = flow.causes.borrow();
    cause.is_uncertain |= causes.informed_at > restored_at.0;
    let reopened_at = or_abort(restore_time::reopened_at(tx.keyspace(), restored_at, tx.now()));
    if cause.due < reopened_at + RESEND_MICROS {
        cause.due = cause.due.min(causes.due_without_signals);
    }
    cause
}

/// Returns the later time for the end of a sleep that competes with a signal or a call since before a
/// restore. Providers and clients need time to repeat the lost ones.
pub(super) fn postponed_end(tx: &Tx<'_>, run: &Run, sleep: u64) -> Option<Time> {
    let restored_at = last_restore(tx, run)?;
    let resumed_at = or_abort(Interruption::read(tx.keyspace())).resumed_at;
    if resumed_at < restored_at.0 || tx.now().0 >= resumed_at + GRACE_MICROS_MAX {
        return None;
    }
    let journal = find_entries(tx, run.id, run.first..run.next);
    let count =
        |kinds: &[EntryKind]| journal.iter().filter(|it| kinds.contains(&it.kind())).count();
    let is_sleep = |it: &&Entry<Sealed>| it.kind() == EntryKind::Sleep;
    let has_ended = |it: &&Entry<Sealed>| {
        journal.iter().any(|end| end.kind() == EntryKind::Result && end.step == it.number)
    };
    let ended_sleeps = journal.iter().filter(is_sleep).filter(has_ended).count();
    let has_rival = count(&[EntryKind::Call, EntryKind::Wait]) + ended_sleeps
        > count(&[EntryKind::Result, EntryKind::Signal]);
    let sleep = journal
        .iter()
        .filter(is_sleep)
        .find(|it| it.number == sleep && it.time <= restored_at.0)?;
    let end = Time(resumed_at + sleep.until.saturating_sub(sleep.time).min(GRACE_MICROS_MAX));
    (has_rival && end > tx.now()).then_some(end)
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
