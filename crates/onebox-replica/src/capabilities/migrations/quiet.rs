//! Notices that a partition has no writes, so that a migration need not leave time for them.

use crate::limits::SECOND;

/// The time without a write after which a partition is quiet.
const QUIET_AFTER: u64 = SECOND;

#[derive(Debug, Default)]
pub(crate) struct Quiet {
    /// The cost of all writes at the last observation, and the uptime at which it has last grown.
    cost: u64,
    changed_at: u64,
}

impl Quiet {
    /// Returns true if the cost of all writes so far has not grown for some time.
    pub(super) fn observe(&mut self, cost: u64, uptime: u64) -> bool {
        if std::mem::replace(&mut self.cost, cost) != cost {
            self.changed_at = uptime;
        }
        uptime >= self.changed_at + QUIET_AFTER
    }
}
