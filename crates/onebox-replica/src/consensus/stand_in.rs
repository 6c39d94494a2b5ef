//! Lets a diverged replica lead if no other replica can be elected.
//!
//! A voter refuses candidates with a shorter log. If the leader is lost and only diverged replicas
//! have its last entries, nobody else can win, and too few replicas have those entries to decide
//! whose state is correct. A diverged replica then leads as a stand-in: it executes nothing, sends
//! its log to the others, and transfers leadership to the first one that can serve.

use super::Consensus;

/// A diverged replica first waits for so many election timeouts without a leader. All other voters
/// have campaigned by then.
const LEADERLESS_TIMEOUTS: usize = 2;

/// A diverged replica that has skipped no membership change.
#[derive(Debug, Default)]
pub(super) struct StandIn {
    leaderless_ticks: usize,
}

impl Consensus {
    /// Counts a tick. Returns true if this replica may campaign as a stand-in.
    pub(super) fn tick_stand_in(&mut self) -> bool {
        let has_leader = self.has_active_leader();
        let Some(stand_in) = &mut self.stand_in else { return false };
        stand_in.leaderless_ticks = if has_leader { 0 } else { stand_in.leaderless_ticks + 1 };
        stand_in.leaderless_ticks > LEADERLESS_TIMEOUTS * self.election_ticks()
            && self.returned_index >= self.commit_index().0
            && !self.is_rejoining()
    }
}
