//! The membership of a partition: its voters and learners, and the state of joint consensus while a
//! change is in progress.
//!
//! The encoded membership is in the log's first frame, the checkpoint and snapshots. FORMAT.md has
//! the layout.

use std::fmt;

use onebox_store::NodeId;

/// Identifies a replica within its partition: the low 63 bits of its [`NodeId`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PeerId(pub u64);

impl PeerId {
    /// Returns the id of the replicas on `node`. It is never 0, which raft-rs reserves for "none".
    pub fn of(node: NodeId) -> PeerId {
        PeerId((node.0 as u64 & (u64::MAX >> 1)).max(1))
    }
}

impl fmt::Display for PeerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}", self.0)
    }
}

/// The members of a partition, as [`PeerId`]s. Each list is in ascending order.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Membership {
    /// The voters. An entry is committed when a majority of them has it.
    pub voters: Vec<u64>,
    /// Members that replicate the log but do not vote.
    pub learners: Vec<u64>,
    /// During joint consensus: the voters before the change. Commits need their majority too.
    pub voters_outgoing: Vec<u64>,
    /// During joint consensus: outgoing voters that become learners when the change completes.
    pub learners_next: Vec<u64>,
    /// During joint consensus: the leader completes the change without a further request.
    pub auto_leave: bool,
}

/// The first byte of the layout with all lists. The older layout is a list of voters alone, whose
/// length is a multiple of 8 bytes.
const LAYOUT_ALL_LISTS: u8 = 1;
const HEADER_BYTES: usize = 6;

impl Membership {
    /// Returns true if the partition has only one member.
    pub(crate) fn is_single(&self) -> bool {
        self.voters.len() == 1 && self.voters_outgoing.is_empty() && self.learners.is_empty()
    }

    /// Returns a membership of these voters, without learners.
    pub fn of_voters(voters: impl IntoIterator<Item = PeerId>) -> Membership {
        let mut voters: Vec<u64> = voters.into_iter().map(|peer| peer.0).collect();
        voters.sort_unstable();
        voters.dedup();
        Membership { voters, ..Membership::default() }
    }

    /// Returns true if there are no members: the replica has not joined a partition yet.
    pub fn is_empty(&self) -> bool {
        self.voters.is_empty() && self.learners.is_empty()
    }

    /// Returns true if the peer is a voter, before or after a change in progress.
    pub fn is_voter(&self, peer: PeerId) -> bool {
        self.voters.contains(&peer.0) || self.voters_outgoing.contains(&peer.0)
    }

    /// Returns all members in ascending order.
    pub fn peers(&self) -> Vec<PeerId> {
        let mut peers: Vec<u64> = self.lists().into_iter().flatten().copied().collect();
        peers.sort_unstable();
        peers.dedup();
        peers.into_iter().map(PeerId).collect()
    }

    /// Returns true if the peer is a member in any role.
    pub fn contains(&self, peer: PeerId) -> bool {
        self.lists().into_iter().any(|list| list.contains(&peer.0))
    }

    /// Returns true during joint consensus.
    pub fn is_joint(&self) -> bool {
        !self.voters_outgoing.is_empty()
    }

    fn lists(&self) -> [&Vec<u64>; 4] {
        [&self.voters, &self.learners, &self.voters_outgoing, &self.learners_next]
    }

    /// Encodes the membership.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![LAYOUT_ALL_LISTS, u8::from(self.auto_leave)];
        for list in self.lists() {
            bytes.push(u8::try_from(list.len()).expect("MEMBERS_MAX is below 256"));
        }
        for peer in self.lists().into_iter().flatten() {
            bytes.extend_from_slice(&peer.to_le_bytes());
        }
        bytes
    }

    /// Decodes a membership. Returns `None` if the bytes are invalid.
    pub fn decode(bytes: &[u8]) -> Option<Membership> {
        let ids = |bytes: &[u8]| -> Vec<u64> {
            bytes.as_chunks().0.iter().copied().map(u64::from_le_bytes).collect()
        };
        if bytes.len().is_multiple_of(8) {
            return Some(Membership { voters: ids(bytes), ..Membership::default() });
        }
        let (header, members) = bytes.split_first_chunk::<HEADER_BYTES>()?;
        let [LAYOUT_ALL_LISTS, auto_leave, lengths @ ..] = header else { return None };
        let total: usize = lengths.iter().map(|length| usize::from(*length)).sum();
        if members.len() != 8 * total {
            return None;
        }
        let mut members = ids(members).into_iter();
        let mut list =
            |length: u8| members.by_ref().take(usize::from(length)).collect::<Vec<u64>>();
        Some(Membership {
            voters: list(lengths[0]),
            learners: list(lengths[1]),
            voters_outgoing: list(lengths[2]),
            learners_next: list(lengths[3]),
            auto_leave: *auto_leave == 1,
        })
    }
}

/// A membership change. Only one can be in progress at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MembershipChange {
    /// Adds a new member without a vote.
    AddLearner(PeerId),
    /// Makes a learner that has caught up a voter.
    Promote(PeerId),
    /// Removes a member.
    Remove(PeerId),
}

impl MembershipChange {
    /// Returns the member that the change adds, promotes or removes.
    pub fn peer(&self) -> PeerId {
        let (MembershipChange::AddLearner(peer)
        | MembershipChange::Promote(peer)
        | MembershipChange::Remove(peer)) = self;
        *peer
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoded_memberships_decode_to_the_same_value() {
        let joint = Membership {
            voters: vec![1, 2, 3],
            learners: vec![9],
            voters_outgoing: vec![1, 2, 7],
            learners_next: vec![7],
            auto_leave: true,
        };
        for membership in [joint.clone(), Membership::of_voters([PeerId(5)]), Membership::default()]
        {
            assert_eq!(Membership::decode(&membership.encode()), Some(membership));
        }
        assert_eq!(joint.peers(), [1, 2, 3, 7, 9].map(PeerId));
    }

    #[test]
    fn the_older_layout_of_voters_alone_decodes() {
        let bytes = [4u64, 9].map(u64::to_le_bytes).concat();
        assert_eq!(Membership::decode(&bytes), Some(Membership::of_voters([PeerId(9), PeerId(4)])));
    }

    #[test]
    fn invalid_bytes_do_not_decode() {
        let valid = Membership::of_voters([PeerId(5), PeerId(6)]).encode();
        assert_eq!(Membership::decode(&valid[..valid.len() - 1]), None);
        assert_eq!(Membership::decode(&[2, 0, 0, 0, 0, 0, 0]), None);
        assert_eq!(Membership::decode(&[1, 0, 9]), None);
    }
}
