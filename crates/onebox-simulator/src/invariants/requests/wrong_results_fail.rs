//! With the ack policy `Executed`, no caller receives a wrong result of a leader as a success.
//!
//! The check omits the cases that docs/operate/durability.md#confirm-results excludes from the
//! guarantee.

use std::collections::BTreeSet;

use onebox_replica::WRONG_RESPONSE_SUFFIX;
use onebox_service::Code;
use onebox_service::attempt::{Reply, RequestId};

use crate::plan::Plan;
use crate::plan::faults::Fault;
use crate::report::verdict::Violation;

/// The requests that have failed with `DATA_LOSS`.
#[derive(Debug, Default)]
pub(crate) struct FailedRequests(BTreeSet<(u64, u64)>);

impl FailedRequests {
    /// Records the reply to an attempt. Returns true if its request has failed.
    pub(crate) fn add(&mut self, id: RequestId, reply: &Reply) -> bool {
        let id = (id.session.0, id.sequence.0);
        if matches!(reply, Reply::Refused(it) if it.code == Code::DataLoss) {
            self.0.insert(id);
        }
        self.0.contains(&id)
    }
}

/// Checks a reply of a replica. `may_lack_dispute` is true after a restart of its machine or a move
/// of one of its tenants, unless the request has failed before. `is_growing` is true while a
/// restored cluster has too few voters.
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
