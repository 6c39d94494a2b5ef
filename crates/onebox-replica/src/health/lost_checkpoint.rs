//! Limits the wait of a replica that has lost its checkpoint and lacks the entries to rebuild it.
//!
//! The log stores only the members with which it began, so the replica cannot determine whether it
//! has peers. It waits for a leader. All peers may have lost their checkpoints, too. Only the archive
//! has a state then, and only a start reads that state.
//!
//! If this replica has the longest log, it refuses every candidate, and cannot lead either. Without a
//! leader, it therefore fetches the snapshot from a candidate.

use onebox_service::{Fault, FaultKind};
use onebox_store::LogIndex;

use crate::consensus::Consensus;
use crate::limits::LOST_CHECKPOINT_TICKS_MAX;
use crate::{PeerId, StopReason};

/// The operation in the fault of a replica that has no source for its state.
pub const REBUILD_CHECKPOINT: &str = "rebuild the checkpoint from";

/// A checkpoint that the history cannot rebuild.
pub(crate) struct LostCheckpoint {
    /// The entry before the log.
    last: LogIndex,
    /// The last tick with an active leader, or with a chunk of a snapshot.
    leader_at: u64,
    /// The last peer that has campaigned since there was a leader.
    pub(crate) candidate: Option<PeerId>,
}

impl LostCheckpoint {
    pub(crate) fn new(last: LogIndex) -> LostCheckpoint {
        LostCheckpoint { last, leader_at: 0, candidate: None }
    }

    pub(crate) fn record_progress(&mut self, ticks: u64) {
        self.leader_at = ticks;
    }

    /// Returns the reason to stop if no leader has been active for too long.
    pub(crate) fn check(
        &mut self,
        consensus: &Consensus,
        has_archive: bool,
        ticks: u64,
    ) -> Result<(), StopReason> {
        if consensus.has_active_leader() {
            self.leader_at = ticks;
            self.candidate = None;
        }
        let is_overdue = ticks - self.leader_at >= LOST_CHECKPOINT_TICKS_MAX;
        if is_overdue && consensus.is_sole_voter() && self.leader_at == 0 {
            let kind = if has_archive { FaultKind::Archive } else { FaultKind::Corruption };
            return Err(StopReason::Fault(self.fault(kind)));
        }
        if is_overdue && has_archive { Err(StopReason::Reopen) } else { Ok(()) }
    }

    /// Returns the fault of a replica that has no source for its state.
    pub(crate) fn fault(&self, kind: FaultKind) -> Fault {
        let detail = format!(
            "checkpoint.redb is missing, entries up to {} are missing in history/, and there is no \
             other voter with the state; start this node again when its archive is reachable, or \
             restore a backup",
            self.last
        );
        Fault::new(kind, REBUILD_CHECKPOINT, "log", detail)
    }
}
