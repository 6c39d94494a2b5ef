//! Takes over a run that an older release began under other rules.
//!
//! The function of such a run saw clear personal values, or had the races and timers of format 4.
//!
//! Invariant: the run continues only if it has no personal values, and each stored step matches
//! under today's rules. Otherwise it is parked, and keeps its journal.

use super::replay::stop;
use super::uncertain_keys;
use crate::storage::person::envelope::tokens;
use crate::storage::person::fields::PersonalFields;
use crate::values::failure::or_abort;
use crate::workflow::journal::{Entry, EntryKind, Run};
use crate::{Cause, Code, Format, Read, Reason, Refusal, Sealed, Tx, format};

/// The remedy for a run that [`adopt`] has taken over, if a step differs.
pub(super) const REMEDY: &str = "the run began under the rules of an older release; if the code has \
    changed since, restore its steps and `retry` the run; otherwise complete its work, and `abandon` \
    it (see docs/reference/old-data.md#older-runs)";

/// Marks an older run as one of today, and returns true for such a run. Ends the execution if the
/// run cannot continue safely.
pub(super) fn adopt(tx: &Tx<'_>, run: &mut Run, stored: &[Entry<Sealed>]) -> bool {
    if run.has_handles && run.format > 0 {
        return false;
    }
    let fields = tx.with_sealer(|sealer, _| Ok(sealer.fields));
    if let Some(fields) = fields.filter(|_| !run.has_handles) {
        if has_personal_values(fields, run, stored) {
            stop(Refusal::platform(
                Code::FailedPrecondition,
                "the run began under the rules of an older release, and has seen personal values in \
                 clear text; complete its work, and `abandon` it (see \
                 docs/reference/old-data.md#older-runs)",
            ));
        }
        // An upgrade adds the id of its person to a call, and the key of the call covers that id.
        if uncertain_keys::unaccepted_restore(tx, run).is_some() {
            stop(Reason::CallKeysUncertain.refusal(
                "the run began in an older release, whose calls after the backup may have had other \
                 idempotency keys; look up the lost calls at the provider; `retry` this run by its \
                 id if there are none, or else `abandon` it",
            ));
        }
    }
    run.has_handles = true;
    run.format = run.format.max(Format::V4.0);
    true
}

/// Gives a run from before format 7 the rules of that format, when its journal begins again.
pub(super) fn first_cause(tx: &Tx<'_>, run: &mut Run) -> Option<Cause> {
    if run.format >= Format::V7.0 || or_abort(format::active(tx.keyspace())) < Format::V7 {
        return None;
    }
    run.format = Format::V7.0;
    let due = uncertain_keys::unaccepted_restore(tx, run).unwrap_or(tx.now());
    Some(Cause::new(&[b"run", &run.seed.to_le_bytes(), &run.started_at.to_le_bytes()], due))
}

/// An unread signal does not count, because an event has always declared the owners of its values.
/// The result of a call counts before it arrives, because the call has stored guessed owners for it.
fn has_personal_values(fields: &PersonalFields, run: &Run, stored: &[Entry<Sealed>]) -> bool {
    let mut inputs = 0;
    fields.types_in_journal(&run.workflow, stored).iter().zip(stored).any(|(name, entry)| {
        inputs += u64::from(entry.is_input());
        let data = entry.data.as_stored();
        let mut has_value = !tokens(data).is_empty()
            || (entry.kind() == EntryKind::Call && fields.has(fields.result_name(name)));
        fields.visit(name, data, &mut |_| has_value = true);
        has_value && (entry.kind() != EntryKind::Signal || inputs <= run.consumed)
    })
}
