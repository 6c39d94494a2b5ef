//! With the ack policy `Executed`, no caller receives a wrong result of a leader as a success.
//!
//! The check omits the cases that docs/operate/durability.md#confirm-results excludes from the
//! guarantee.

use onebox_replica::WRONG_RESPONSE_SUFFIX;
use onebox_service::attempt::Reply;

use crate::plan::Plan;
use crate::plan::faults::Fault;
use crate::report::verdict::Violation;

/// Checks a reply of a replica. `may_lack_dispute` is true after a restart of its machine, and
/// after a move of one of its tenants. `is_growing` is true while a restored cluster has too few
/// voters.
pub(crate) fn check(
    plan: &Plan,
    (may_lack_dispute, is_growing): (impl Fn() -> bool, bool),
    reply: &Reply,
) -> Result<(), Violation> {
    let Reply::Done { response, repeated } = reply else { return Ok(()) };
    if !response.ends_with(&WRONG_RESPONSE_SUFFIX) {
        return Ok(());
    }
    let builds_may_differ =
        plan.upgrades || plan.injections.iter().any(|injection| injection.fault == Fault::Upgrade);
    let may_be_sole_voter = plan.machines < 3 || is_growing;
    let may_have_forgotten = *repeated && may_lack_dispute();
    if builds_may_differ || may_be_sole_voter || may_have_forgotten {
        return Ok(());
    }
    Err(("wrong results fail", format!("a leader sent a wrong result as a success: {reply:?}")))
}
