//! Tracks the leadership transfers of a leader that must give up its leadership, for example
//! because its node shuts down.
//!
//! The leader repeats the request to the target at every tick. If the target does not become leader
//! in time, the next transfers use other peers. A shutdown therefore never waits for a peer that
//! does not respond.

use std::collections::BTreeMap;

use crate::protocol::membership::{Membership, PeerId};

/// The time for the target to become leader, in election timeouts.
const TRANSFER_TIMEOUTS: u64 = 10;
/// The time before a peer that failed to become leader is tried again, in election timeouts.
const RETRY_TIMEOUTS: u64 = 100;

/// The current transfer, and the peers that failed to take over.
#[derive(Debug, Default)]
pub(crate) struct LeadershipTransfer {
    /// The target, and the tick of the first request.
    target: Option<(PeerId, u64)>,
    /// Targets that did not take over in time, and the tick of the failure.
    failed: BTreeMap<PeerId, u64>,
}

impl LeadershipTransfer {
    pub(crate) fn target(&self) -> Option<PeerId> {
        self.target.map(|(peer, _)| peer)
    }

    pub(crate) fn has_failed(&self, peer: PeerId) -> bool {
        self.failed.contains_key(&peer)
    }

    /// Ends a transfer that takes too long, and forgets old failures. `ticks` is the current time,
    /// and `election_ticks` the election timeout.
    pub(crate) fn expire(&mut self, election_ticks: u64, ticks: u64) {
        self.failed.retain(|_, failed_at| ticks - *failed_at < RETRY_TIMEOUTS * election_ticks);
        let late = |(_, since): &mut (_, u64)| ticks - *since >= TRANSFER_TIMEOUTS * election_ticks;
        if let Some((target, _)) = self.target.take_if(late) {
            self.failed.insert(target, ticks);
        }
    }

    /// Records a request to `target`.
    pub(crate) fn request(&mut self, target: PeerId, ticks: u64) {
        if self.target() != Some(target) {
            self.target = Some((target, ticks));
        }
    }

    /// Removes peers that are no longer members.
    pub(crate) fn retain(&mut self, members: &Membership) {
        self.failed.retain(|peer, _| members.contains(*peer));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_target_is_skipped_for_a_while() {
        let (mut transfer, timeout) = (LeadershipTransfer::default(), 3);
        transfer.request(PeerId(2), 0);
        transfer.request(PeerId(2), 29);
        transfer.expire(timeout, 29);
        assert_eq!(transfer.target(), Some(PeerId(2)));
        transfer.expire(timeout, 30);
        assert_eq!((transfer.target(), transfer.has_failed(PeerId(2))), (None, true));
        transfer.expire(timeout, 329);
        assert!(transfer.has_failed(PeerId(2)));
        transfer.expire(timeout, 330);
        assert!(!transfer.has_failed(PeerId(2)));
    }
}
