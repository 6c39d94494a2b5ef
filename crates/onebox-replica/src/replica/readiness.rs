//! Decides whether a replica is fit to serve clients.

use onebox_service::Fault;
use onebox_store::LogIndex;

use super::{Replica, Role, Status};
use crate::capabilities::timelines;
use crate::consensus::membership_after;
use crate::log::entry::KIND_DATA;
use crate::{Membership, PeerId};

/// Entries that a follower may lack and still be ready.
const LAG_ENTRIES_MAX: u64 = 1_000;

/// The condition of a replica, for health checks and for readers of the newest events.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Readiness {
    /// Ready: it accepts writes.
    Leading,
    /// Ready: it is close behind this leader.
    Following(PeerId),
    /// A sync of the log began so many microseconds ago.
    DiskHangs(u64),
    /// A second site has replaced the cluster.
    Fenced,
    /// It is no member.
    Removed,
    /// It may have lost entries in an unclean stop.
    Rejoining,
    /// It knows no leader among the other members.
    NoLeader,
    /// It has a leader, but has not caught up since its start, needs a snapshot, or lacks many
    /// entries, or one entry for long.
    Behind,
    /// It follows a leader, but cannot look up personal fields yet. A leader in this condition
    /// transfers its leadership. If no other replica can lead, it is ready for the other requests.
    LoadingTokens,
}

impl Readiness {
    /// Returns true if the replica is ready.
    #[must_use]
    pub fn is_ready(self) -> bool {
        matches!(self, Readiness::Leading | Readiness::Following(_))
    }
}

impl Replica {
    /// Returns the condition for the present status.
    pub fn readiness(&self, status: &Status) -> Readiness {
        let (members, own) = (self.membership(), self.id());
        if let Some(micros) = status.sync_stall {
            return Readiness::DiskHangs(micros);
        }
        if let Ok(Some(_)) = timelines::fenced(self.view()) {
            return Readiness::Fenced;
        }
        if status.accepts_writes {
            return Readiness::Leading;
        }
        // A new member may have an active leader before it has applied the entry that adds it.
        if !status.has_active_leader && !status.is_joining && !members.contains(own) {
            return Readiness::Removed;
        }
        if status.is_rejoining && status.snapshot_progress.is_none() {
            return Readiness::Rejoining;
        }
        match status.leader.filter(|leader| *leader != own && members.peers().contains(leader)) {
            None => Readiness::NoLeader,
            Some(_) if self.is_behind(status) => Readiness::Behind,
            Some(_) if status.is_loading_tokens => Readiness::LoadingTokens,
            Some(leader) => Readiness::Following(leader),
        }
    }

    /// Returns true if a committed entry proves that the disk is an old copy: the replica lacks the
    /// entry, although it is the only voter at the end of its log. Call it before the first turn.
    ///
    /// # Errors
    /// The log cannot be read.
    pub fn is_old_copy(&mut self, committed: LogIndex) -> Result<bool, Fault> {
        let (mut log, own, since) = (self.entries(), self.id(), self.consensus.membership_since());
        let (mut next, last) = (self.status().applied.next(), log.last());
        let is_alone = |members: &Membership| members.voters == [own.0] && !members.is_joint();
        let mut members = self.membership().clone();
        // A replica that is placed here again passes through the members of its past.
        if committed <= last || last < self.floor || !is_alone(&members) {
            return Ok(false);
        }

        // A replica that has lost its checkpoint, and some older entries, fetches a snapshot. The
        // missing entries may have added voters.
        if next < log.first() || matches!(self.role, Role::AwaitingSnapshot(_)) {
            return Ok(false);
        }
        // The history of a restored node has the members of its former cluster.
        next = next.max(since.next());
        while next <= last && is_alone(&members) {
            for entry in log.read(next, last.next(), self.limits.entry_bytes_max as u64)? {
                next = entry.index.next();
                if entry.kind != KIND_DATA && is_alone(&members) {
                    members = membership_after(&members, &entry.data).unwrap_or_default();
                }
            }
        }
        Ok(is_alone(&members))
    }

    fn is_behind(&self, status: &Status) -> bool {
        status.applied.0 + LAG_ENTRIES_MAX < status.committed.0
            || !self.lag.has_caught_up(status.applied)
            || self.lag.is_behind()
            || status.snapshot_progress.is_some()
            || matches!(self.role, Role::AwaitingSnapshot(_))
    }

    /// Compares the progress of this replica with that of its leader. Repeated at every tick.
    pub(super) fn measure_lag(&mut self) {
        let of_leader = self.consensus.leader().map(|leader| self.peers.applied.of(leader));
        self.lag.tick(self.consensus.applied_index(), of_leader, self.ticks);
    }
}
