//! Divergence: a replica's state differs from the state that the log requires. The memory of this
//! node or of the leader failed, or their builds behave differently.
//!
//! A diverged replica applies nothing more and serves no snapshot. It campaigns only if nobody else
//! wins. It continues to persist entries, so that the partition does not lose a voter. It asks all
//! voters for the digest of their state after the same entry, see
//! [`state_comparison`](crate::health::state_comparison).
//!
//! If a majority has the same state, this replica is right and the hashes in the log are wrong: the
//! memory of the leader failed. The replica writes its state to the checkpoint and reopens it. In
//! all other cases it requests the leader's state, which the leader sends after a majority has
//! confirmed it. If no rows arrive for [`NO_PROGRESS_TICKS_MAX`], the replica reopens its own
//! checkpoint and log. This repairs an error that was only in memory.

use std::collections::BTreeMap;

use onebox_service::Time;
use onebox_store::{LogIndex, Term};

use crate::protocol::membership::PeerId;
use crate::transfer::snapshot_transfer::REQUEST_RETRY_TICKS;

/// Ticks without a snapshot row after which a diverged replica reopens its own state.
const NO_PROGRESS_TICKS_MAX: u64 = 100;
/// Ticks for which a peer counts as diverged after its last snapshot request.
const DIVERGED_PEER_TICKS: u64 = 3 * REQUEST_RETRY_TICKS;

/// The divergence of this replica.
#[derive(Debug)]
pub(crate) struct Divergence {
    /// The first entry after which the state differs.
    pub(crate) at: LogIndex,
    /// The state diverged during the replay of the log. Another replay would diverge again.
    in_replay: bool,
    /// The tick of the divergence, or of the last snapshot row received since.
    progress_at: u64,
    /// Term and time of the entry, if the state after it is complete but not committed.
    pub(crate) uncommitted: Option<(Term, Time)>,
    /// A majority has the same state. The replica reopens it when it is in the checkpoint.
    pub(crate) is_confirmed: bool,
}

impl Divergence {
    pub(crate) fn new(at: LogIndex, in_replay: bool, ticks: u64) -> Divergence {
        let (uncommitted, is_confirmed) = (None, false);
        Divergence { at, in_replay, progress_at: ticks, uncommitted, is_confirmed }
    }

    /// Records that a snapshot is being received.
    pub(crate) fn record_progress(&mut self, ticks: u64) {
        self.progress_at = ticks;
    }

    /// Returns true if this replica should reopen its own state instead of waiting for a snapshot.
    ///
    /// Without a leader, this replica reopens its state in any case. The other voters may be unable
    /// to elect a leader without its vote or its log.
    pub(crate) fn should_reopen(&self, has_leader: bool, ticks: u64) -> bool {
        !self.is_confirmed
            && (!self.in_replay || !has_leader)
            && ticks - self.progress_at > NO_PROGRESS_TICKS_MAX
    }
}

/// Peers that requested a snapshot because they diverged, and the ticks of their requests.
#[derive(Debug, Default)]
pub(crate) struct DivergedPeers(BTreeMap<PeerId, u64>);

impl DivergedPeers {
    pub(crate) fn record(&mut self, peer: PeerId, ticks: u64) {
        self.0.insert(peer, ticks);
    }

    /// Removes all peers. They send their requests to the next leader.
    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    pub(crate) fn contains(&self, peer: PeerId, ticks: u64) -> bool {
        let requested_at = self.0.get(&peer);
        requested_at.is_some_and(|requested_at| ticks - requested_at <= DIVERGED_PEER_TICKS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_diverged_replica_reopens_after_a_while_unless_that_would_fail_again() {
        let late = NO_PROGRESS_TICKS_MAX + 1;
        let mut divergence = Divergence::new(LogIndex(7), false, 0);
        assert!(!divergence.should_reopen(true, late - 1));
        assert!(divergence.should_reopen(true, late));
        divergence.record_progress(late);
        assert!(!divergence.should_reopen(true, late));
        let in_replay = Divergence::new(LogIndex(7), true, 0);
        assert!(!in_replay.should_reopen(true, late));
        assert!(in_replay.should_reopen(false, late), "the others may need this voter");
    }
}
