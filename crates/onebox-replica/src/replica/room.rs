//! Decides for which work the disks of a partition have space.
//!
//! Invariant: a leader admits a write only while a majority has room for it. The others take no entry
//! that could fill their disks, so they keep running, and catch up once they have space.

use onebox_store::LogIndex;

use super::Replica;
use crate::protocol::membership::PeerId;
use crate::protocol::peer::PeerMessage;
use crate::protocol::room::Room;

/// A follower that lacks more of the committed entries is not needed for the majority.
const NEEDED_BEHIND_MAX: u64 = 64;

impl Replica {
    /// Returns true if this node's disk is nearly full.
    pub(super) fn is_disk_low(&self) -> bool {
        self.disk_space.is_low() || self.jobs.is_flush_postponed()
    }

    /// Returns the room on this node's disk. That of a leader also covers a majority of the voters.
    pub(super) fn room(&self) -> Room {
        // A deletion frees nothing before the postponed flush has succeeded.
        let own =
            if self.jobs.is_flush_postponed() { Room::Exhausted } else { self.disk_space.room() };
        if self.peers.rooms.is_empty() || self.consensus.leader() != Some(self.consensus.id()) {
            return own;
        }
        let of = |voter: PeerId| self.peers.rooms.get(&voter).copied().unwrap_or(Room::Enough);
        let known = self.consensus.reachable_voters().map(of).collect();
        own.max(Room::of_majority(known, self.consensus.membership().voters.len()))
    }

    /// Returns true if only the work that frees space is admitted, or none.
    pub(super) fn lacks_room(&self) -> bool {
        self.room() != Room::Enough
    }

    /// Returns false if the entries of a leader could fill the disk. A leader without room only logs
    /// sessions and commands, and could respond to nobody without their commit.
    pub(super) fn has_room_for_entries(&self, from_leader: &PeerMessage) -> bool {
        let needed = LogIndex(from_leader.applied_index.saturating_sub(NEEDED_BEHIND_MAX));
        self.disk_space.room() != Room::Exhausted
            || (from_leader.room() == Room::Exhausted && self.consensus.last_index() >= needed)
    }
}
