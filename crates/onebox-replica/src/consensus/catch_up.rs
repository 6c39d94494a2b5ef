//! Paces the entries for a peer that is so far behind that the leader reads them from its disk.
//!
//! raft-rs fills the whole window of a peer in one turn. With the usual window, the writer would
//! read hundreds of megabytes while its requests wait.

use raft::StateRole;

use super::Consensus;
use crate::protocol::membership::PeerId;

/// The unacknowledged messages to such a peer. Each has up to `message_bytes_max` bytes.
pub(super) const CATCH_UP_MESSAGES_MAX: usize = 4;

impl Consensus {
    /// Returns true if the next entry for a peer is only on the disk.
    pub(super) fn is_catching_up(&self, peer: PeerId) -> bool {
        let cached = self.node.store().recent.front().map(|first| first.index);
        let cached = cached.unwrap_or(self.applied() + 1);
        self.node.raft.prs().get(peer.0).is_some_and(|progress| progress.next_idx < cached)
    }

    /// Sets the window of a peer. Call it before raft-rs processes a message of that peer.
    pub(super) fn adjust_window(&mut self, peer: PeerId) {
        if self.node.raft.state != StateRole::Leader {
            return;
        }
        let max = if self.is_catching_up(peer) { CATCH_UP_MESSAGES_MAX } else { usize::MAX };
        let max = max.min(self.node.raft.max_inflight);
        let Some(progress) = self.node.raft.mut_prs().get_mut(peer.0) else { return };
        // The messages beyond the new window may be lost, and a heartbeat frees only one of them.
        (max..progress.ins.count()).for_each(|_| progress.ins.free_first_one());
        progress.ins.set_cap(max);
    }
}
