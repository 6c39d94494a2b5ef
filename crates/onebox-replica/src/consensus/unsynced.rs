//! Acknowledges entries before their sync, with [`Durability::Memory`](crate::Durability::Memory).
//!
//! The log still writes and syncs one frame at a time. Only raft-rs and the peers proceed earlier.
//!
//! Invariant: a change of the term, the vote or the membership is synced before any later
//! acknowledgement.

use onebox_store::LogIndex;

use super::{Consensus, ENTRY_OVERHEAD_BYTES};

impl Consensus {
    /// Allows or forbids acknowledgements of unsynced entries.
    pub(crate) fn set_acknowledges_unsynced(&mut self, is_allowed: bool) {
        self.acknowledges_unsynced = is_allowed;
    }

    /// Returns true if a crash could now lose an entry that this process has acknowledged.
    pub(crate) fn has_acknowledged_unsynced(&self) -> bool {
        self.outbox.has_released_unsynced()
    }

    /// Returns the entry up to which the log on the disk equals the log in memory.
    pub(crate) fn synced_index(&self) -> LogIndex {
        let uncollected = self.node.raft.raft_log.unstable.offset;
        let first = self.outbox.first_unsynced().map_or(uncollected, |first| first.0);
        LogIndex(first.min(uncollected) - 1)
    }

    /// Returns true if a leader must wait for its disk before it proposes another entry. Committed
    /// entries may be unsynced, so the limit of entries in flight does not bound the next frame.
    pub(crate) fn is_disk_behind(&self) -> bool {
        let uncollected = self.node.raft.raft_log.unstable_entries().iter();
        let bytes = uncollected.map(|entry| entry.data.len() as u64 + ENTRY_OVERHEAD_BYTES);
        self.has_acknowledged_unsynced()
            && self.outbox.unsynced_bytes() + bytes.sum::<u64>() > self.unsynced_bytes_max
    }

    /// Treats all collected entries as persisted, if that is allowed now.
    pub(super) fn acknowledge_unsynced(&mut self) {
        if self.acknowledges_unsynced
            && self.outbox.unsynced_bytes() <= self.unsynced_bytes_max
            && let Some(ready) = self.outbox.release_unsynced()
        {
            self.node.on_persist_ready(ready);
        }
    }
}
