//! The condition for sending the response to a write: its entry is committed, or a majority has
//! also applied it.
//!
//! A follower that applies an entry compares the hashes of the rows that it writes with those in
//! the entry. It reports the entry as applied only if all are equal. [`AckPolicy::Applied`]
//! therefore protects clients from a leader that computes wrong results. Reads see committed
//! entries under every policy.

use std::collections::BTreeMap;

use onebox_service::mutant::mutant;
use onebox_store::LogIndex;

use crate::protocol::membership::{Membership, PeerId};

/// The condition that an entry must meet before the responses that depend on it are sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum AckPolicy {
    /// A majority has the entry on disk.
    #[default]
    Committed,
    /// A majority has also applied the entry and computed the same state. This policy costs one
    /// more round trip. It protects clients from a leader with faulty memory or a faulty processor.
    Applied,
    /// A majority has also run the features again and computed the same events and responses.
    /// docs/operate/durability.md#confirm-results states the limits of this guarantee.
    Executed {
        /// The id of this build. A follower only applies the entries of other builds.
        build: u64,
    },
}

impl AckPolicy {
    /// Returns the id of the build if followers run the features again.
    pub(crate) fn build(self) -> Option<u64> {
        match self {
            AckPolicy::Committed | AckPolicy::Applied => None,
            AckPolicy::Executed { build } => Some(build),
        }
    }
}

/// The last entry that each peer has applied, as reported by the peer.
#[derive(Debug, Default)]
pub(crate) struct AppliedIndexes(BTreeMap<PeerId, LogIndex>);

impl AppliedIndexes {
    pub(crate) fn record(&mut self, peer: PeerId, applied: LogIndex) {
        let last = self.0.entry(peer).or_default();
        *last = (*last).max(applied);
    }

    /// Returns the last entry that a peer is known to have applied.
    pub(crate) fn of(&self, peer: PeerId) -> LogIndex {
        self.0.get(&peer).copied().unwrap_or_default()
    }

    pub(crate) fn retain(&mut self, members: &Membership) {
        self.0.retain(|peer, _| members.contains(*peer));
    }

    /// Returns the last entry that the leader may acknowledge. `own` is the leader's id, and the
    /// last entry that the leader has applied. That is also the last committed entry.
    pub(crate) fn acknowledgeable(
        &self,
        policy: AckPolicy,
        own: (PeerId, LogIndex),
        members: &Membership,
    ) -> LogIndex {
        match policy {
            AckPolicy::Committed => own.1,
            AckPolicy::Applied if mutant("ack policy ignored") => own.1,
            AckPolicy::Applied | AckPolicy::Executed { .. } => self.majority(own, members),
        }
    }

    /// Returns the last entry that a majority has applied; during a membership change, a majority
    /// of both the old and the new voters.
    pub(crate) fn majority(&self, own: (PeerId, LogIndex), members: &Membership) -> LogIndex {
        let majority_of = |voters: &[u64]| {
            let applied = |voter: &u64| match PeerId(*voter) {
                peer if peer == own.0 => own.1,
                peer => self.of(peer),
            };
            let mut applied: Vec<LogIndex> = voters.iter().map(applied).collect();
            applied.sort_unstable();
            // A majority of these voters has applied the entry at the lower median. An empty list
            // has no median.
            applied.get(applied.len().wrapping_sub(1) / 2).copied()
        };
        let majorities = [majority_of(&members.voters), majority_of(&members.voters_outgoing)];
        majorities.into_iter().flatten().min().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn during_a_membership_change_the_old_and_the_new_voters_need_a_majority() {
        let mut indexes = AppliedIndexes::default();
        let mut members = Membership::of_voters([1, 2, 3, 4].map(PeerId));
        let own = (PeerId(1), LogIndex(9));
        assert_eq!(indexes.majority(own, &members), LogIndex(0), "no peer has reported");
        for (peer, applied) in [(2, 7), (3, 5), (2, 6), (8, 9)] {
            indexes.record(PeerId(peer), LogIndex(applied));
        }
        assert_eq!(
            indexes.majority(own, &members),
            LogIndex(5),
            "three of four voters have applied entry 5"
        );
        members.voters_outgoing = vec![4, 5];
        assert_eq!(indexes.majority(own, &members), LogIndex(0), "no majority of the old voters");
        members.voters_outgoing = vec![1];
        assert_eq!(indexes.majority(own, &members), LogIndex(5));
        members.voters = vec![1];
        assert_eq!(indexes.majority(own, &members), LogIndex(9), "a single voter");
    }
}
