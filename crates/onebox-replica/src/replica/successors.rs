//! Passes the leadership from a slow node to a faster one, and into the preferred zone.
//! [`commit_times`](crate::health::commit_times) compares the voters.

use super::{Replica, Role};
use crate::health::ack_policy::AckPolicy;
use crate::health::commit_times::{self, Candidate};
use crate::protocol::clock::Clock;
use crate::protocol::membership::PeerId;
use crate::protocol::notice::Notice;

/// Writes wait until a successor has all entries, so it must not have applied fewer than this.
const BEHIND_MAX: u64 = 256;

impl Replica {
    /// Returns the voters to which this leader should not pass its leadership, unless it must resign.
    pub fn unwanted_leaders(&self) -> Vec<PeerId> {
        let all = if self.is_leader() { self.candidates() } else { Vec::new() };
        let wanted = commit_times::wanted(&all);
        all.iter().filter(|it| !wanted.contains(it)).map(|it| it.peer).collect()
    }

    /// Returns this leader, and the voters that can take over.
    fn candidates(&self) -> Vec<Candidate> {
        let times = &self.peers.commit_times;
        let (peer, is_preferred) = (self.consensus.id(), self.limits.prefers_to_lead);
        let others =
            self.consensus.reachable_voters().filter(|it| *it != peer && self.can_lead(*it));
        let own = Candidate { micros: times.own(), is_preferred, peer };
        others.filter_map(|it| times.of(it)).chain([own]).collect()
    }

    /// Repeated at every tick.
    pub(super) fn yield_to_better_leader(&mut self, clock: Clock) {
        if !self.is_leader() || !self.consensus.has_other_voters() || self.must_resign() {
            return;
        }
        let attempted = self.leader().and_then(|leader| leader.patience.attempted(clock.uptime));
        if let Some(to) = attempted.filter(|to| self.can_lead(*to)) {
            return drop(self.consensus.transfer_leadership(to));
        }
        let (all, own) = (self.candidates(), self.peers.commit_times.own());
        let is_slow = commit_times::is_slow(own, &all);
        let is_better = |it: &Candidate| {
            it.micros > 0
                && (is_slow || (it.is_preferred && !self.limits.prefers_to_lead))
                && self.peers.applied.of(it.peer).0 + BEHIND_MAX >= self.consensus.applied_index().0
        };
        let successor =
            commit_times::wanted(&all).into_iter().filter(is_better).min_by_key(|it| it.micros);
        let Role::Leader(leader) = &mut self.role else { return };
        if leader.patience.is_over(successor.map(|it| it.peer), clock.uptime)
            && let Some(Candidate { peer: to, micros: other, .. }) = successor
            && self.consensus.transfer_leadership(to).is_ok()
        {
            if is_slow {
                self.peers.commit_times.hold(clock.uptime);
            }
            self.effects.notices.push(match is_slow {
                true => Notice::LeaderSlow { to, own, other },
                false => Notice::LeaderOutsideZone { to },
            });
        }
    }

    pub(super) fn reported_commit_micros(&self, clock: Clock) -> u64 {
        let times = &self.peers.commit_times;
        if self.is_leader() { times.own() } else { times.reported(clock.uptime) }
    }

    pub(super) fn commit_micros_of_leader(&self) -> u64 {
        let times = &self.peers.commit_times;
        let micros = match self.consensus.leader() {
            Some(leader) if leader == self.consensus.id() => times.own(),
            leader => leader.and_then(|it| times.of(it)).map_or(0, |it| it.micros),
        };
        // The other policies wait for a second round trip.
        if self.ack_policy == AckPolicy::Committed { micros } else { micros.saturating_mul(2) }
    }
}
