//! Decides for which work the disks of a partition have space.
//!
//! Invariant: a leader admits a write only while a majority has room for it. The others take no entry
//! that could fill their disks, so they keep running, and catch up once they have space.

use onebox_store::LogIndex;

use super::Replica;
use crate::capabilities::seam::SpareSpace;
use crate::protocol::membership::PeerId;
use crate::protocol::peer::PeerMessage;
use crate::protocol::room::Room;

/// So many committed entries may have been in flight when the leader began to refuse writes.
const NEAR_BEHIND_MAX: u64 = 64;

impl Replica {
    /// Returns true if this node's disk is nearly full.
    pub(super) fn is_disk_low(&self) -> bool {
        self.disk_space.is_low() || self.jobs.is_flush_postponed()
    }

    /// Returns the space that the next flush and the next copy to the history will take. The host subtracts
    /// that of all its replicas from the free bytes, so that they leave the reserve untouched.
    pub fn owed_disk_bytes(&self) -> u64 {
        let history = self.jobs.unflushed_log_bytes().min(self.jobs.segment_bytes());
        self.executor.writer.state.dirty_bytes() as u64 + history
    }

    /// Returns the room on this node's disk. That of a leader also covers a majority of the voters.
    pub(super) fn room(&self) -> Room {
        // A deletion frees nothing before the postponed flush has succeeded.
        let own =
            if self.jobs.is_flush_postponed() { Room::Exhausted } else { self.room_on_disk() };
        if self.peers.rooms.is_empty() || self.consensus.leader() != Some(self.consensus.id()) {
            return own;
        }
        let of = |voter: PeerId| self.peers.rooms.get(&voter).copied().unwrap_or(Room::Enough);
        let known = self.consensus.reachable_voters().map(of).collect();
        own.max(Room::of_majority(known, self.consensus.membership().voters.len()))
    }

    /// Returns the spare space of this node and of the best majority. A disk that is not measured yet has
    /// enough, and so has that of an older release.
    pub(super) fn spare_space(&self) -> SpareSpace {
        let own = self.disk_space.spare_bytes(self.limits.disk_free_min).unwrap_or(u64::MAX);
        let of = |voter: PeerId| self.peers.spare_bytes.get(&voter).copied().unwrap_or(u64::MAX);
        let mut known = Vec::from_iter(self.consensus.reachable_voters().map(of));
        known.sort_unstable_by(|one, other| other.cmp(one));
        let of_majority = known.get(self.consensus.membership().voters.len() / 2);
        SpareSpace {
            bytes: of_majority.map_or(own, |bytes| own.min(*bytes)),
            measurement: self.disk_space.measurements(),
        }
    }

    /// Returns true if only the work that frees space is admitted, or none.
    pub(super) fn lacks_room(&self) -> bool {
        self.room() != Room::Enough
    }

    /// The upper half of `disk_free_min` is the reserve. The rest is for flushes and for the next segment of
    /// the log, without which the replica would stop.
    pub(super) fn room_on_disk(&self) -> Room {
        let kept = (self.limits.disk_free_min / 2).max(self.jobs.segment_bytes() * 9 / 8);
        match self.disk_space.is_low() {
            true if self.disk_space.is_below(kept) => Room::Exhausted,
            true => Room::Reserve,
            false => Room::Enough,
        }
    }

    /// Returns false if the entries of a leader could fill the disk. A leader without room only logs sessions
    /// and commands. It serves nothing before a majority has its log, so a follower then gives its last space.
    pub(super) fn has_room_for_entries(&self, from_leader: &PeerMessage) -> bool {
        let near = LogIndex(from_leader.applied_index.saturating_sub(NEAR_BEHIND_MAX));
        let can_catch_up = self.consensus.last_index() >= near
            || !self.disk_space.is_below(2 * self.jobs.segment_bytes());
        self.room_on_disk() != Room::Exhausted
            || (from_leader.room() == Room::Exhausted && can_catch_up)
    }
}
